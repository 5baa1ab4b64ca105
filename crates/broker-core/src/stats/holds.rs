//! The latest finding of which groups keep messages on the disk. `role/holds.rs` makes it.

use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use arc_swap::ArcSwapOption;
use parking_lot::Mutex;
use rocketmq_store::Holds;
use serde::Serialize;

use crate::names;

/// A group with unfinished messages in a topic.
#[derive(Debug, Clone, Serialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct Backlog {
    pub(crate) group: String,
    pub(crate) topic: String,
    /// What the topic has from the log file with the oldest of them on; 0 if that file is still being written.
    pub(crate) bytes: u64,
    /// The age of the oldest, if it is kept only for a group.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) overdue_age_ms: Option<i64>,
    /// The time left until the group is forgotten, if it is absent and not declared.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) forgotten_in_ms: Option<i64>,
}

impl fmt::Display for Backlog {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { group, topic, bytes, .. } = self;
        let remedy = if *topic == names::dlq_topic(group) {
            "replay or discard its dead letters"
        } else {
            "let it catch up, reset its offsets, or delete it"
        };
        write!(f, "{} MiB of topic {topic} are kept for group {group}: {remedy}", bytes.div_ceil(1 << 20))
    }
}

#[derive(Debug)]
pub(crate) struct HoldReport {
    /// When it was made, in milliseconds since the epoch.
    pub(crate) at_ms: i64,
    pub(crate) holds: Holds,
    /// The largest first. A slave has none.
    pub(crate) backlogs: Vec<Backlog>,
    /// The start of the log's last file then; `None` if the report must not be used again.
    pub(crate) last_file: Option<i64>,
}

#[derive(Debug, Default)]
pub(crate) struct HoldReports {
    pub(crate) latest: ArcSwapOption<HoldReport>,
    /// The uptime of this master's last look at its groups, or of its start. Locked while a report is made.
    pub(crate) looked_at: Mutex<Option<Duration>>,
}

impl HoldReports {
    pub(crate) fn get(&self) -> Option<Arc<HoldReport>> {
        self.latest.load_full()
    }

    /// The backlog that takes the most space, if any takes some.
    pub(crate) fn largest(&self) -> Option<Backlog> {
        self.get()?.backlogs.first().filter(|backlog| backlog.bytes > 0).cloned()
    }
}
