//! `config/lastBackup.json`: how recent the newest complete backup of this broker is.

use serde::{Deserialize, Serialize};

#[derive(Debug, Default, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct LastBackup {
    /// When its state was read. It has every message that was acknowledged before.
    pub(crate) time_ms: Option<i64>,
}
