//! Reads of old messages, which may have to come from the disk.

use std::sync::Arc;

use rocketmq_codec::{Refusal, response_code};

use super::pop_check::PopRequest;
use crate::clients::channel::ClientChannel;
use crate::context::Core;
use crate::group::retries;

/// The end of the log that counts as cached. Older messages may be cached too, but asking the kernel costs more than a thread switch, and
/// their large responses would hold up the event loop as well.
const RECENT_BYTES: i64 = 64 * 1024 * 1024;

/// Messages before this position of the log are old.
pub(super) fn recent_from(core: &Core) -> i64 {
    (core.store.max_physical_offset() - RECENT_BYTES).min(core.waiters.confirmed())
}

/// Whether the message at a queue offset is old. An error is left to the request's own read.
pub(super) fn is_old(core: &Core, topic: &str, queue_id: i32, offset: i64) -> bool {
    if core.store.is_archived(topic, queue_id, offset) {
        return true;
    }
    let recent = recent_from(core);
    recent > 0
        && core.store.entries(topic, queue_id, offset, 1).is_ok_and(|entries| {
            entries.first().is_some_and(|first| first.queue_offset == offset && first.physical_offset < recent)
        })
}

/// Whether any message is in the archive.
pub fn has_archive(core: &Core) -> bool {
    core.store.has_archive()
}

/// Whether a topic has messages in the archive.
pub fn is_topic_archived(core: &Core, topic: &str) -> bool {
    core.store.has_archive() && core.store.archived_bytes(topic) > 0
}

/// Whether only the archive can have the record at a commit log offset.
pub fn is_archived_at(core: &Core, physical_offset: i64) -> bool {
    physical_offset < core.store.min_physical_offset()
}

/// Whether a pop may read the archive. It reads no file itself.
pub(super) fn pops_archive(core: &Core, request: &PopRequest) -> bool {
    let is_behind_in = |topic: &str, only: Option<i32>| {
        let Some(selected) = core.meta.topics.select(topic).filter(|_| is_topic_archived(core, topic)) else {
            return false;
        };
        only.map_or(0..selected.config().read_queue_nums, |id| id..id.saturating_add(1)).any(|queue_id| {
            let (committed, reset, _) = core.meta.offsets.entry(&request.group, topic, queue_id);
            core.store.is_archived(topic, queue_id, reset.or(committed).unwrap_or(0))
        })
    };
    core.store.has_archive()
        && (is_behind_in(request.topic(), request.queue_id)
            || retries::pop_topics(&core.meta, &request.group, request.topic())
                .any(|(of, _)| is_behind_in(of.name(), None)))
}

/// Whether a group's next message is old in the queue of a topic where it has the largest lag.
pub(super) fn is_group_behind(core: &Core, group: &str, topic: &str) -> bool {
    let Some(selected) = core.meta.topics.select(topic).filter(|_| recent_from(core) > 0) else { return false };
    let lag = |(queue_id, offset): (i32, i64)| {
        let (_, max) = core.store.offsets(&*selected.queue(&core.store, queue_id).ok()?);
        (offset < max).then_some((max - offset, queue_id, offset))
    };
    let offsets = core.meta.offsets.on_topic(group, topic).into_iter();
    let readable = offsets.filter(|(queue_id, _)| *queue_id < selected.config().read_queue_nums);
    readable.filter_map(lag).max().is_some_and(|(_, queue_id, offset)| is_old(core, topic, queue_id, offset))
}

/// Runs the read that `make` returns on another thread, unless too many wait for that. The read gets memory for its records.
pub fn read_in_background<R: FnOnce(&Arc<Core>, &mut Vec<u8>) + Send + 'static>(
    core: &Arc<Core>,
    channel: &Arc<dyn ClientChannel>,
    make: impl FnOnce() -> R,
) -> Result<(), Refusal> {
    let is_queued = core.backlog_readers.submit(channel, || {
        let (core, read) = (Arc::downgrade(core), make());
        Box::new(move |records| {
            if let Some(core) = core.upgrade() {
                read(&core, records);
            }
        })
    });
    if is_queued { Ok(()) } else { Err(overload("too many requests wait for the disk")) }
}

/// Gives a held request its next `turn` on another thread, and then wakes the requests that this has called. If too many wait for that,
/// the request comes back with the refusal.
pub(super) fn turn_in_background<H: Send + 'static>(
    core: &Arc<Core>,
    channel: &Arc<dyn ClientChannel>,
    held: H,
    turn: fn(H, &Arc<Core>, &mut Vec<u8>),
) -> Option<(H, Refusal)> {
    let mut held = Some(held);
    let queued = read_in_background(core, channel, || {
        let held = held.take();
        move |core, records| {
            held.into_iter().for_each(|held| turn(held, core, records));
            core.waiters.wake_called(records);
        }
    });
    held.zip(queued.err())
}

pub(super) fn overload(cause: &str) -> Refusal {
    Refusal::new(response_code::SYSTEM_BUSY, format!("[OVERLOAD]system busy, {cause}"))
}
