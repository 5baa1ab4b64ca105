//! Locks on queues that orderly consumers hold (`broker/client/rebalance/RebalanceLockManager.java`).
//!
//! Unlike Apache's broker, this one keeps them in `config/queueLocks.json`. Members keep consuming what they have
//! fetched while the broker restarts, so a lost lock lets two members consume one queue.

use std::collections::HashMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicI64, Ordering};
use std::time::Duration;

use parking_lot::Mutex;
use rocketmq_codec::body::MessageQueue;
use rocketmq_codec::json;
use rocketmq_env::Clock;
use serde::{Deserialize, Serialize};

use crate::persist::table_file::TableFile;
use crate::persist::{Table, Written};

/// A lock that is not renewed for this long is free (`rocketmq.broker.rebalance.lockMaxLiveTime`).
const LEASE: Duration = Duration::from_secs(60);
/// How long clients trust a lock after its last renewal (`rocketmq.client.rebalance.lockMaxLiveTime`).
const CLIENT_LEASE_MS: i64 = 30_000;
/// Renewals alone rewrite the file at most this often.
const RENEWAL_WRITE_MS: i64 = 5_000;

#[derive(Debug)]
struct LockEntry {
    client_id: String,
    /// Uptime, so that a step of the wall clock frees no lock.
    expires: Duration,
}

#[derive(Default, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
struct LocksFile {
    /// No lock was renewed more than [`RENEWAL_WRITE_MS`] after this time.
    renewed_ms: i64,
    /// Group, queue and client id.
    locks: Vec<(String, MessageQueue, String)>,
}

/// Which client of a group holds which queue.
#[derive(Debug)]
pub struct RebalanceLockManager {
    clock: Arc<dyn Clock>,
    groups: Mutex<HashMap<String, HashMap<MessageQueue, LockEntry>>>,
    renewed_ms: AtomicI64,
    file: TableFile,
}

impl RebalanceLockManager {
    /// Restores the locks for as long as their holders may still trust them.
    pub(crate) fn load(clock: Arc<dyn Clock>, file: TableFile) -> Self {
        let LocksFile { renewed_ms, locks } = file.file().load_or_reset();
        let left_ms = renewed_ms.saturating_add(RENEWAL_WRITE_MS + CLIENT_LEASE_MS - clock.now_ms());
        let mut groups: HashMap<_, HashMap<_, _>> = HashMap::new();
        if let Ok(left_ms) = u64::try_from(left_ms.min(CLIENT_LEASE_MS)) {
            let expires = clock.uptime() + Duration::from_millis(left_ms);
            for (group, queue, client_id) in locks {
                groups.entry(group).or_default().insert(queue, LockEntry { client_id, expires });
            }
        }
        Self { clock, groups: Mutex::new(groups), renewed_ms: renewed_ms.into(), file: file.loaded() }
    }

    /// Takes or renews the locks and returns the queues that `client_id` now holds, in the order requested.
    pub fn try_lock_batch(&self, group: &str, mut queues: Vec<MessageQueue>, client_id: &str) -> Vec<MessageQueue> {
        let (now, now_ms) = (self.clock.uptime(), self.clock.now_ms());
        let mut groups = self.groups.lock();
        let locks = groups.entry(group.to_owned()).or_default();
        queues.retain(|queue| locks.get(queue).is_none_or(|lock| lock.client_id == client_id || lock.expires < now));
        let mut is_changed = !(0..RENEWAL_WRITE_MS).contains(&(now_ms - self.renewed_ms.load(Ordering::Relaxed)));
        for queue in &queues {
            let before =
                locks.insert(queue.clone(), LockEntry { client_id: client_id.to_owned(), expires: now + LEASE });
            is_changed |= before.is_none_or(|before| before.client_id != client_id);
        }
        if is_changed && !queues.is_empty() {
            self.renewed_ms.store(now_ms, Ordering::Relaxed);
            self.file.changed("", false);
        }
        queues
    }

    /// Runs `then` when all changes so far are on disk, or could not be written.
    pub fn when_written(&self, then: Written) {
        self.file.when_written(then);
    }

    /// Releases the locks that `client_id` holds; those of others stay.
    pub fn unlock_batch(&self, group: &str, queues: &[MessageQueue], client_id: &str) {
        let mut groups = self.groups.lock();
        let Some(locks) = groups.get_mut(group) else { return };
        for queue in queues {
            if locks.get(queue).is_some_and(|entry| entry.client_id == client_id) {
                locks.remove(queue);
                self.file.changed("", false);
            }
        }
        if locks.is_empty() {
            groups.remove(group);
        }
    }

    /// Whether no member of the group holds a queue now (`RebalanceLockManager#isLockAllExpired`).
    pub fn is_lock_all_expired(&self, group: &str) -> bool {
        let now = self.clock.uptime();
        self.groups.lock().get(group).is_none_or(|locks| locks.values().all(|entry| entry.expires < now))
    }
}

impl Table for RebalanceLockManager {
    fn persist(&self) -> bool {
        self.file.write(|| {
            let (now, mut groups, mut locks) = (self.clock.uptime(), self.groups.lock(), Vec::new());
            groups.retain(|group, held| {
                held.retain(|_, lock| lock.expires >= now);
                locks.extend(held.iter().map(|(queue, lock)| (group.clone(), queue.clone(), lock.client_id.clone())));
                !held.is_empty()
            });
            (self.file.due(), json::to_vec(&LocksFile { renewed_ms: self.renewed_ms.load(Ordering::Relaxed), locks }))
        })
    }

    fn unsaved_changes(&self) -> Option<String> {
        self.file.unsaved_changes("queue locks")
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use rocketmq_env::{FaultFs, Parker, VirtualClock};

    use super::*;
    use crate::persist::config_file::ConfigFile;

    fn load(fs: &FaultFs, clock: Arc<dyn Clock>) -> RebalanceLockManager {
        let file = ConfigFile::new(&fs.process(), &clock, &Default::default(), "/store".as_ref(), "queueLocks.json");
        RebalanceLockManager::load(Arc::clone(&clock), TableFile::new(file, Parker::new(&clock).unparker()))
    }

    #[test]
    fn a_lock_survives_a_restart_and_a_clock_step_while_its_holder_trusts_it() {
        let (fs, clock) = (FaultFs::new(), Arc::new(VirtualClock::new(1_000_000)));
        let before = load(&fs, clock.clone());
        before.try_lock_batch("G", vec![queue(0), queue(1)], "a");
        assert!(before.persist());
        let locks = load(&fs, clock.clone());
        clock.set_wall_ms(9_000_000);
        assert!(locks.try_lock_batch("G", vec![queue(0), queue(1)], "b").is_empty());
        assert_eq!(locks.try_lock_batch("G", vec![queue(0)], "a"), [queue(0)]);
        clock.advance(Duration::from_secs(31));
        assert_eq!(locks.try_lock_batch("G", vec![queue(0), queue(1)], "b"), [queue(1)]);
    }

    fn queue(id: i32) -> MessageQueue {
        MessageQueue { topic: "T".to_owned(), broker_name: "b".to_owned(), queue_id: id }
    }

    #[test]
    fn a_queue_belongs_to_one_client_until_it_is_unlocked() {
        let locks = load(&FaultFs::new(), Arc::new(VirtualClock::new(1_000)));
        assert_eq!(locks.try_lock_batch("G", vec![queue(0), queue(1)], "a"), [queue(0), queue(1)]);
        assert_eq!(locks.try_lock_batch("G", vec![queue(1), queue(2)], "b"), [queue(2)]);
        locks.unlock_batch("G", &[queue(1)], "b");
        assert!(locks.try_lock_batch("G", vec![queue(1)], "b").is_empty(), "only the holder unlocks");
        locks.unlock_batch("G", &[queue(1)], "a");
        assert_eq!(locks.try_lock_batch("G", vec![queue(1)], "b"), [queue(1)]);
    }

    #[test]
    fn a_lock_that_is_not_renewed_expires_after_a_minute() {
        let clock = Arc::new(VirtualClock::new(1_000));
        let locks = load(&FaultFs::new(), clock.clone());
        locks.try_lock_batch("G", vec![queue(0)], "a");
        clock.advance(Duration::from_secs(60));
        assert!(!locks.is_lock_all_expired("G"));
        assert!(locks.try_lock_batch("G", vec![queue(0)], "b").is_empty());
        clock.advance(Duration::from_millis(1));
        assert!(locks.is_lock_all_expired("G"));
        assert_eq!(locks.try_lock_batch("G", vec![queue(0)], "b"), [queue(0)]);
    }
}
