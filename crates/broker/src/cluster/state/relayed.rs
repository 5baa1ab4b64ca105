//! Changes of the cluster's state that one node passes on to another. Tools send a change to every master, so the
//! keeper gets it several times.

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use rocketmq_auth::Change;
use rocketmq_codec::{Refusal, response_code};
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

/// Requests that wait for another node.
const MAX_IN_FLIGHT: usize = 1024;
/// Tools send a change to every replica of every group within this time.
const REPETITION_WINDOW: Duration = Duration::from_secs(60);
const MAX_REVOCATIONS: usize = 1024;

pub(crate) struct RelayedChanges {
    in_flight: Arc<Semaphore>,
    /// The latest deletions of policies, each with its uptime.
    revocations: Mutex<VecDeque<(String, Duration)>>,
}

impl RelayedChanges {
    pub(crate) fn new() -> Self {
        Self { in_flight: Arc::new(Semaphore::new(MAX_IN_FLIGHT)), revocations: Mutex::default() }
    }

    /// To be held while a request waits for another node.
    pub(crate) fn take_slot(&self) -> Result<OwnedSemaphorePermit, Refusal> {
        Arc::clone(&self.in_flight).try_acquire_owned().map_err(|_full| {
            Refusal::new(
                response_code::SYSTEM_BUSY,
                format!("{MAX_IN_FLIGHT} requests about the cluster's state are in flight: retry later"),
            )
        })
    }

    /// Records a change that was applied.
    pub(crate) fn applied(&self, change: &Change, now: Duration) {
        if matches!(change, Change::DeleteAcl { .. }) {
            let mut revocations = self.revocations.lock();
            revocations.truncate(MAX_REVOCATIONS - 1);
            revocations.push_front((change.to_string(), now));
        }
    }

    /// Whether this deletion of policies finds none because it has just been applied, and not because of a typo.
    pub(crate) fn has_revoked(&self, change: &Change, now: Duration) -> bool {
        let text = change.to_string();
        self.revocations.lock().iter().any(|(revoked, at)| *revoked == text && now < *at + REPETITION_WINDOW)
    }
}
