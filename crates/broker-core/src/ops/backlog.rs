//! Reads of old messages, which may have to come from the disk.

use rocketmq_codec::{Refusal, response_code};

use crate::context::Core;
pub use crate::lanes::blocking::{check_may_block, would_block};

/// Messages before this position of the log are old. They may be cached too, but their large responses would hold up
/// an event loop as well.
pub(super) fn recent_from(core: &Core) -> i64 {
    core.store.recent_from().min(core.waiters.confirmed())
}

/// Whether the message at a queue offset is old. An error is left to the request's own read.
pub(super) fn is_old(core: &Core, topic: &str, queue_id: i32, offset: i64) -> bool {
    core.store.is_old(topic, queue_id, offset, core.waiters.confirmed())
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

pub(super) fn overload(cause: &str) -> Refusal {
    Refusal::new(response_code::SYSTEM_BUSY, format!("[OVERLOAD]system busy, {cause}"))
}
