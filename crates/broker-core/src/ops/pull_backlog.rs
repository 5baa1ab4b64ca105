//! Pulls of old messages, which may have to come from the disk.

use std::sync::Arc;

use super::pull::{OnPulled, PullRequest, read_again};
use crate::clients::channel::ClientChannel;
use crate::context::Core;

/// The end of the log that counts as cached. Older messages may be cached too, but asking the kernel costs more than a thread switch, and
/// their large responses would hold up the event loop as well.
const RECENT_BYTES: i64 = 64 * 1024 * 1024;

/// Whether the pull begins with an old message. An error is left to the pull's own read.
pub(super) fn is_backlog(core: &Core, PullRequest { header, .. }: &PullRequest<'_>) -> bool {
    let recent = (core.store.max_physical_offset() - RECENT_BYTES).min(core.waiters.confirmed());
    recent > 0
        && core.store.entries(&header.topic, header.queue_id, header.queue_offset, 1).is_ok_and(|entries| {
            entries
                .first()
                .is_some_and(|first| first.queue_offset == header.queue_offset && first.physical_offset < recent)
        })
}

/// Reads an accepted pull on another thread. False if too many wait for that.
pub(super) fn read_backlog(
    core: &Arc<Core>,
    channel: &Arc<dyn ClientChannel>,
    request: PullRequest<'_>,
    later: impl FnOnce() -> OnPulled,
) -> bool {
    core.backlog_readers.submit(channel, || {
        let (core, request, mut respond) = (Arc::downgrade(core), request.into_owned(), later());
        Box::new(move |records| {
            if let Some(core) = core.upgrade() {
                respond(read_again(&core, &request, usize::MAX, records), records);
            }
        })
    })
}
