//! The deduplication ids that a purge frees: those of the messages that no group has received. That is decided once, because the groups
//! soon move past the gap.

use std::collections::BTreeMap;
use std::ops::Range;

use rocketmq_codec::message::RecordParts;
use rocketmq_store::Boundary;

use super::waiting_copies;
use crate::context::Core;
use crate::deduplication::marks::key_if_holding_id;
use crate::deduplication::release;
use crate::error::Attempt;
use crate::message::batch::Batch;
use crate::message::origin::Origin;
use crate::message::queue_entries::visit_entries;

/// By queue, the offset before which a group has received or skipped the messages.
pub(super) type Received = BTreeMap<i32, i64>;

/// The messages that hold an id: queue, offset and [key](release::key).
pub(super) struct Holders(Vec<(i32, i64, u64)>);

pub(super) fn received(core: &Core, topic: &str) -> Received {
    let (Core { store, meta, .. }, found) = (core, core.meta.topics.select(topic));
    let mut groups = meta.offsets.groups_of(topic);
    // A broadcasting group has no offsets here.
    if let Some(stats) = found.as_ref().and_then(|topic| topic.known_stats()) {
        stats.each_group(|group, _| _ = groups.insert(group.to_owned()));
    }
    // Their offsets are not those of the queues.
    let has_lite_groups = meta.groups.lite_groups().iter().any(|(_, parent)| parent == topic);
    let of_queue = |queue_id| {
        let pulled_to = |group: &str| Some(found.as_ref()?.known_stats()?.pulled_to(group, queue_id));
        let reached =
            groups.iter().filter_map(|group| meta.offsets.query(group, topic, queue_id).max(pulled_to(group)));
        (queue_id, if has_lite_groups { i64::MAX } else { reached.fold(0, i64::max) })
    };
    store.queues_of(topic).iter().map(|queue| of_queue(queue.queue_id())).collect()
}

impl Holders {
    /// Those before a position of the commit log that no group has received so far. Blocks.
    pub(super) fn before(core: &Core, topic: &str, position: i64) -> Attempt<Self> {
        let (store, now_ms, mut holders) = (&core.store, core.clock.now_ms(), Vec::new());
        let Some(window_ms) = window_ms(core, topic) else { return Ok(Self(holders)) };
        for (queue_id, received) in received(core, topic) {
            let in_window = store.offset_by_time(topic, queue_id, now_ms.saturating_sub(window_ms), Boundary::Lower)?;
            visit_entries(store, (topic, queue_id), received.max(in_window), |entry| {
                let is_purged = entry.physical_offset < position;
                let key = store.with_log_record(entry.physical_offset, |record| key_if_holding_id(record, now_ms))?;
                holders.extend(key.flatten().filter(|_| is_purged).map(|key| (queue_id, entry.queue_offset, key)));
                Ok(is_purged)
            })?;
        }
        Ok(Self(holders))
    }

    /// Frees their ids once they are purged, and those of the delayed messages at the positions `waiting`. `before` is from just before
    /// the purge. Blocks.
    pub(super) fn release(self, core: &Core, topic: &str, before: &Received, waiting: Range<i64>) -> Attempt {
        let (store, now_ms) = (&*core.store, core.clock.now_ms());
        let Some(window_ms) = window_ms(core, topic) else { return Ok(()) };
        let mut reached = received(core, topic);
        for (queue_id, offset) in &mut reached {
            // A group has jumped the gap since.
            if *offset >= store.min_offset(topic, *queue_id)? {
                *offset = before.get(queue_id).copied().unwrap_or(0);
            }
        }
        let is_unseen = |(queue_id, offset, _): &(i32, i64, u64)| reached.get(queue_id).is_none_or(|to| offset >= to);
        let mut keys = Vec::from_iter(self.0.into_iter().filter(is_unseen).map(|(.., key)| key));
        if !waiting.is_empty() {
            waiting_copies::visit(core, topic, waiting, usize::MAX, |record, bytes| {
                let parts = RecordParts::of(bytes).ok().filter(|_| Origin::of(record).place == topic);
                keys.extend(parts.and_then(|parts| key_if_holding_id(&parts, now_ms)));
            })?;
        }
        for keys in keys.chunks(64 * 1024) {
            let mut batch = Batch::default();
            batch.records.use_disk_reserve();
            release::add_to(&mut batch, (store, core.meta.advertised().store_host), keys, (now_ms, window_ms))?;
            core.writer.append(&mut batch).map_err(|refusal| {
                format!(
                    "topic {topic} is purged, but its deduplication ids stay taken until their window ends: {}",
                    refusal.remark
                )
            })?;
        }
        Ok(())
    }
}

/// The topic's window; `None` if no message of the broker holds an id.
fn window_ms(core: &Core, topic: &str) -> Option<i64> {
    let has_ids = core.writer.deduplication.may_have_ids(core.store.max_physical_offset());
    core.meta.topics.select(topic).filter(|_| has_ids).map(|topic| topic.deduplication().window_ms)
}
