//! Pulls and pops of old messages, which may have to come from the disk.

use std::sync::Arc;

use rocketmq_codec::{Refusal, response_code};

use crate::clients::channel::ClientChannel;
use crate::context::Core;

/// The end of the log that counts as cached. Older messages may be cached too, but asking the kernel costs more than a thread switch, and
/// their large responses would hold up the event loop as well.
const RECENT_BYTES: i64 = 64 * 1024 * 1024;

/// Messages before this position of the log are old.
fn recent_from(core: &Core) -> i64 {
    (core.store.max_physical_offset() - RECENT_BYTES).min(core.waiters.confirmed())
}

/// Whether the message at a queue offset is old. An error is left to the request's own read.
pub(super) fn is_old(core: &Core, topic: &str, queue_id: i32, offset: i64) -> bool {
    let recent = recent_from(core);
    recent > 0
        && core.store.entries(topic, queue_id, offset, 1).is_ok_and(|entries| {
            entries.first().is_some_and(|first| first.queue_offset == offset && first.physical_offset < recent)
        })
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
pub(super) fn read_in_background<R: FnOnce(&Arc<Core>, &mut Vec<u8>) + Send + 'static>(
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

pub(super) fn overload(cause: &str) -> Refusal {
    Refusal::new(response_code::SYSTEM_BUSY, format!("[OVERLOAD]system busy, {cause}"))
}
