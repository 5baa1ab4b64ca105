//! Keeps the filters of a group whose members differ across a restart. Otherwise an older member that reconnects first
//! would skip the messages that wait for a newer one.

use std::collections::BTreeMap;
use std::time::Duration;

use parking_lot::Mutex;
use rocketmq_codec::body::SubscriptionData;
use rocketmq_codec::json;

use super::{Groups, deferred};
use crate::clients::Clients;
use crate::persist::config_file::ConfigFile;
use crate::services::runner::Attempt;

const INTERVAL: Duration = Duration::from_secs(1);
/// An older filter stops the pops of its group for only this long after a start. Its member may have been replaced
/// during the outage, and a worker that still runs reconnects sooner.
const OLDER_MEMBERS_MS: i64 = 5_000;

/// `config/currentFilters.json`, by group.
#[derive(Debug)]
pub(crate) struct ContestedFilters {
    file: ConfigFile,
    written: Mutex<BTreeMap<String, Vec<SubscriptionData>>>,
    loaded_ms: i64,
}

impl ContestedFilters {
    /// Their members count as connected until `until_ms`, like ones that have fallen silent.
    pub(crate) fn load(file: ConfigFile, clients: &Clients, until_ms: i64) -> Self {
        let written: BTreeMap<_, _> = file.load_or_reset();
        clients.consumers.expect_filters(&written, until_ms);
        Self { loaded_ms: file.now_ms(), file, written: Mutex::new(written) }
    }
}

/// Gives up on the members that have not returned, and saves the filters if they have changed. Returns the pause.
pub(crate) fn round(groups: &Groups) -> Attempt<Duration> {
    let (consumers, ContestedFilters { file, written, loaded_ms }) = (&groups.clients.consumers, &groups.contested);
    let mut given_up = consumers.stop_expecting(file.now_ms());
    if file.now_ms() - loaded_ms >= OLDER_MEMBERS_MS {
        given_up.extend(consumers.stop_expecting_older());
    }
    for group in given_up {
        groups.writer.waiters.serve_group(&group);
    }
    deferred::prune(groups);
    let (current, mut written) = (consumers.contested_filters(), written.lock());
    if current != *written {
        file.persist(&json::to_vec(&current))?;
        *written = current;
    }
    Ok(INTERVAL)
}
