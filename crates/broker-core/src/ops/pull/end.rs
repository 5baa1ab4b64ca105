//! What a pull that finds no message may be told, for queues and lite topics alike. See [`verdict`].

use std::sync::Arc;

use rocketmq_codec::{Refusal, response_code};

use super::{OnPulled, PullRequest, Pulled};
use crate::context::Core;
use crate::ops::verdict;

/// How long a pull that does not ask to be held waits for a message to be confirmed, instead of being refused. That takes a moment
/// after every failover, and clients pause after an error.
pub(in crate::ops) const CONFIRMATION_WAIT_MS: i64 = 1_000;

/// Whether the result is empty only because its message is not confirmed, although the reader may have been promised it.
pub(in crate::ops) fn is_withheld(core: &Core, pull: &PullRequest<'_>, Pulled { code, header, .. }: &Pulled) -> bool {
    *code == response_code::PULL_NOT_FOUND
        && header.next_begin_offset < header.max_offset
        && core.writer.has_controller()
        && (pull.is_probe() || verdict::is_in_doubt(core))
}

/// The last result of a held pull that has found nothing.
pub(in crate::ops) fn after_waiting(core: &Core, pull: &PullRequest<'_>, empty: Pulled) -> Result<Pulled, Refusal> {
    if is_withheld(core, pull, &empty) { Err(verdict::unconfirmed(core, &pull.header.topic)) } else { Ok(empty) }
}

/// Returns the result, unless it says that the queue ends before what the reader has read. Then the reader moves back, and a replaced
/// master lacks all that its successor has stored. So the callback that `later` creates gets it when the slaves have confirmed the role.
pub(in crate::ops) fn respond_or_confirm(
    core: &Arc<Core>,
    pull: &PullRequest<'_>,
    pulled: Pulled,
    later: impl FnOnce() -> OnPulled,
) -> Result<Option<Pulled>, Refusal> {
    // A probe asks for the last message that was read, and any other pull for the one after it.
    let read_until = pull.header.queue_offset.saturating_add(i64::from(pull.is_probe()));
    let moves_back = read_until > pulled.header.max_offset && pulled.status != super::OFFSET_RESET;
    if !moves_back || !core.writer.has_controller() || !core.meta.is_master() {
        return Ok(Some(pulled));
    }
    verdict::check_empty(core, &pull.header.topic)?;
    core.writer.acks.check_capacity()?;
    let mut respond = later();
    verdict::when_still_master(core, &pull.header.topic, move |outcome| respond(outcome.map(|()| pulled), &[]));
    Ok(None)
}
