//! What pulls have left for members with other filters (`ops/pull/defer.rs`). It is only in memory: without it, a
//! message can be duplicated or waited for again, but not lost.

use std::collections::{BTreeMap, HashMap};
use std::ops::Range;
use std::time::Duration;

use parking_lot::RwLock;
use smol_str::SmolStr;

use super::{Groups, QueueOf};

/// For each queue. Only a member that reads on without committing reaches it.
const MAX_REMEMBERED: usize = 100_000;

/// Group, topic and queue id.
type Key = (SmolStr, SmolStr, i32);

#[derive(Debug, Default)]
struct OfQueue {
    /// By offset, the log positions of the messages that have a copy, and that the group has not committed yet.
    copied: BTreeMap<i64, i64>,
    /// The uptime at which a pull first stopped, since the filters began to differ.
    stopped_at: Option<Duration>,
}

#[derive(Debug, Default)]
pub(crate) struct Deferred {
    queues: RwLock<HashMap<Key, OfQueue>>,
}

fn key(QueueOf { group, topic, queue_id, .. }: QueueOf<'_>) -> Key {
    (group.into(), topic.into(), queue_id)
}

impl Deferred {
    /// The ascending log positions of the messages at these offsets that have a copy. An offset alone may be from a
    /// deleted topic.
    pub(crate) fn copied(&self, queue: QueueOf<'_>, offsets: Range<i64>) -> Vec<i64> {
        let queues = self.queues.read();
        if queues.is_empty() || offsets.is_empty() {
            return Vec::new();
        }
        queues.get(&key(queue)).iter().flat_map(|of| of.copied.range(offsets.clone())).map(|(_, at)| *at).collect()
    }

    /// Call it only once the copy is stored, because other pulls leave the message out from then on.
    pub(crate) fn note_copy(&self, queue: QueueOf<'_>, offset: i64, position: i64) {
        let mut queues = self.queues.write();
        let copied = &mut queues.entry(key(queue)).or_default().copied;
        copied.insert(offset, position);
        if copied.len() > MAX_REMEMBERED {
            copied.pop_first();
        }
    }

    /// Notes that a pull stops at the uptime `now`, and returns how long ago the first one did.
    pub(crate) fn note_stop(&self, queue: QueueOf<'_>, now: Duration) -> Duration {
        now.saturating_sub(*self.queues.write().entry(key(queue)).or_default().stopped_at.get_or_insert(now))
    }

    /// Forgets the selected pairs of group and topic.
    pub(crate) fn forget(&self, is_selected: impl Fn(&str, &str) -> bool) {
        self.queues.write().retain(|(group, topic, _), _| !is_selected(group, topic));
    }
}

/// Forgets the messages that were committed, and the stops of groups whose filters agree again.
pub(super) fn prune(Groups { deferred, clients, writer, .. }: &Groups) {
    let keys: Vec<Key> = deferred.queues.read().keys().cloned().collect();
    for key in keys {
        let (group, topic, queue_id) = &key;
        let without_offset = || if clients.consumers.subscribes(group, topic) { 0 } else { i64::MAX };
        let committed = writer.meta.offsets.query(group, topic, *queue_id).unwrap_or_else(without_offset);
        let differs = clients.consumers.filters_differ(group, topic);
        let mut queues = deferred.queues.write();
        let Some(of) = queues.get_mut(&key) else { continue };
        of.copied = of.copied.split_off(&committed);
        of.stopped_at = of.stopped_at.filter(|_| differs);
        if of.copied.is_empty() && of.stopped_at.is_none() {
            queues.remove(&key);
        }
    }
}
