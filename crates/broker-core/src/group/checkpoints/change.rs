//! Changes the invisible time of a message, which moves it to a checkpoint of its own.
//!
//! Apache's change is not safe to repeat: each one adds a checkpoint, and each checkpoint is a delivery. A repeatable
//! change gives its checkpoint a key that follows from the old handle, so a repeat finds what the first one has done.

use std::sync::Arc;

use rocketmq_codec::Refusal;
use rocketmq_codec::message::ReceiptHandle;

use super::in_flight::{PopCheckpoint, SourceName};
use super::revive_log::Records;
use super::{Checkpoints, Receipt, State, uptime_ms};
use crate::clients::channel::ClientChannel;

/// How a message is revived after a change of its invisible time.
#[derive(Clone, Copy, Default)]
pub(crate) struct Redelivery<'a> {
    /// It does not count as an attempt.
    pub(crate) is_suspended: bool,
    /// Its consumer has failed, so the invisible time is the delay of a retry.
    pub(crate) has_failed: bool,
    /// Why its consumer failed.
    pub(crate) failure: Option<&'a str>,
    /// The client that will renew it again.
    pub(crate) renewed_by: Option<&'a Arc<dyn ClientChannel>>,
    /// The client may make the change again with the same handle, if it gets no response.
    pub(crate) is_repeatable: bool,
}

/// The key that a repeatable change gives a message. `successorOf` in `ts/consumer/pop/requests.ts` has the same rule.
pub(super) fn successor<'a>(handle: &ReceiptHandle<'a>) -> ReceiptHandle<'a> {
    ReceiptHandle { start_offset: handle.queue_offset, pop_time: handle.pop_time.saturating_add(1), ..*handle }
}

/// Where the new checkpoint of a message goes.
struct Target {
    pop_time: i64,
    revive_queue: usize,
    /// Set if it replaces a checkpoint that has a copy in the timer wheel.
    timer_copy: Option<i64>,
}

impl State {
    /// The checkpoint of an earlier change with this handle. It keeps its revive queue, because a replay has an order
    /// only within each queue.
    fn earlier_target(&self, source: &SourceName, handle: &ReceiptHandle<'_>) -> Option<Target> {
        let ReceiptHandle { start_offset, pop_time, .. } = successor(handle);
        let (revive_queue, earlier) = self.in_flight.find(source, start_offset, pop_time)?;
        let is_of_change = earlier.pending == 1 && !self.is_open(source, handle);
        is_of_change.then(|| Target { pop_time, revive_queue, timer_copy: earlier.timer_copy() })
    }
}

impl Checkpoints {
    /// Moves a message to a checkpoint of its own, which is due `invisible_time` from now.
    pub(crate) fn renew(
        &self,
        source: SourceName,
        handle: &ReceiptHandle<'_>,
        invisible_time: i64,
        redelivery: Redelivery<'_>,
    ) -> Result<Receipt, Refusal> {
        let (writer, mut state) = (&*self.writer, self.lock()?);
        let (now_ms, is_repeatable) = (writer.clock.now_ms(), redelivery.is_repeatable);
        // Records and handles count from the pop time.
        let since_pop = |pop_time: i64| now_ms.saturating_sub(pop_time).max(0).saturating_add(invisible_time);
        let earlier = state.earlier_target(&source, handle).filter(|_| is_repeatable);
        let gives_up = redelivery.has_failed || redelivery.is_suspended;
        let has_left_flight = earlier.is_none() && !state.is_open(&source, handle);
        // Unless it was skipped, the message has been revived meanwhile, which is all that its consumer asks for.
        if has_left_flight && (is_repeatable && gives_up || state.is_skipped(&source, handle)) {
            let ReceiptHandle { pop_time, revive_queue_id, .. } = successor(handle);
            return Ok(Receipt {
                pop_time,
                invisible_time: since_pop(pop_time),
                revive_queue_id,
                ticket: Records::new(writer).store()?.ticket,
            });
        }
        if state.in_flight.find(&source, handle.start_offset, handle.pop_time).is_none() {
            state.check_room()?;
        }
        let Target { pop_time, revive_queue, timer_copy } = earlier.unwrap_or_else(|| {
            // Within one millisecond the new handle could equal an older one, whose ack would then end the message.
            let follows_handle = is_repeatable || (now_ms..now_ms + 1_000).contains(&handle.pop_time);
            let earliest = if follows_handle { successor(handle).pop_time } else { now_ms };
            let pop_time = state.unused_pop_time(earliest, std::iter::once((&source, handle.queue_offset)));
            Target { pop_time, revive_queue: state.log.revive_queue_for(invisible_time), timer_copy: None }
        });
        let due_ms = uptime_ms(writer).saturating_add(invisible_time);
        let mut checkpoint =
            PopCheckpoint::new(state.in_flight.source(&source), &[handle.queue_offset], pop_time, due_ms)
                .suspended(redelivery.is_suspended)
                .renewed_by(self.renewer(redelivery.renewed_by), invisible_time)
                .failed(redelivery.has_failed, redelivery.failure.filter(|_| state.in_flight.has_room_for_failures()));
        checkpoint.set_timer_copy(timer_copy);
        let invisible_time = since_pop(pop_time);
        let mut records = Records::new(writer);
        // First, so that a crash between the two records duplicates the message instead of losing it.
        records.checkpoint(&state.log, revive_queue, &checkpoint, invisible_time, None)?;
        let ticket =
            self.store_with_acks(&mut state, records, &[(source, *handle)], Some((revive_queue, checkpoint)))?;
        Ok(Receipt { pop_time, invisible_time, revive_queue_id: state.log.queue_id(revive_queue), ticket })
    }
}
