//! Appends open checkpoints again, so that the records before them are no longer needed.

use rocketmq_codec::Refusal;

use super::in_flight::{Place, PopCheckpoint, SourceName};
use super::replay::{Scope, has_timers, read_log};
use super::revive_log::{CHECKPOINT_LEAD_MS, Records};
use super::{State, uptime_ms};
use crate::group::retries;
use crate::message::queue_entries::{first_offset_from, is_before};
use crate::names;
use crate::pipeline::delivery::CHUNK;
use crate::pipeline::writer::Writer;
use crate::services::runner::Attempt;

/// A checkpoint is carried forward when more records follow it than this plus 8 for each open one. That bounds a
/// replay.
const REPLAY_RECORDS: i64 = 200_000;
/// A checkpoint that is due sooner than this causes little delay in Apache's broker.
const MIN_TIMER_COPY_MS: i64 = 5_000;

/// Carries one batch of checkpoints that make a replay long or block retention; false if there is none.
pub(super) fn carry_forward(writer: &Writer, state: &mut State) -> Attempt<bool> {
    let (store, window) = (&writer.store, REPLAY_RECORDS + 8 * state.in_flight.len() as i64);
    // As in `hand_over`, no checkpoint may move behind an ack that is not applied yet.
    if !read_log(writer, &mut state.log, &mut state.in_flight, Scope::Foreign)? {
        return Ok(true);
    }
    for (index, start) in state.log.replay_starts(&state.in_flight).into_iter().enumerate() {
        let revive_queue = &state.log.revive_queues[index];
        let keep_from = if start == revive_queue.next {
            continue;
        } else if is_before(store, &revive_queue.topic, revive_queue.queue_id, start, store.wanted_log_start())? {
            first_offset_from(store, &revive_queue.topic, revive_queue.queue_id, store.wanted_log_start())?
                .min(revive_queue.next)
        } else if revive_queue.next - start > window {
            revive_queue.next - window
        } else {
            continue;
        };
        let checkpoints = state.in_flight.before(index, keep_from, CHUNK);
        carry(writer, state, index, checkpoints, false)?;
        return Ok(true);
    }
    Ok(false)
}

/// Prepares the directory for whichever broker opens it next. Apache's revives each queue strictly in order, so a checkpoint that is due
/// in an hour would hold up all later ones. It gets a copy in the timer wheel instead, and a record in the queue that only this broker reads.
pub(super) fn hand_over(writer: &Writer, mut state: State) -> Attempt {
    // The timers may just have delivered an ack. A replay would open its checkpoint again if that moved behind it.
    while !read_log(writer, &mut state.log, &mut state.in_flight, Scope::Foreign)? {}
    let ends: Vec<_> = state.log.revive_queues.iter().map(|revive_queue| revive_queue.next).collect();
    for (revive_queue, end) in ends.iter().enumerate() {
        for checkpoints in state.in_flight.before(revive_queue, *end, usize::MAX).chunks(CHUNK) {
            carry(writer, &mut state, revive_queue, checkpoints.to_vec(), true)?;
        }
    }
    state.log.save_progress(writer, &state.in_flight);
    rewind_to_hidden(writer, &state, &ends);
    Ok(())
}

/// A checkpoint for `%RETRY%<group>` would stop all redeliveries on Apache's broker, so a hand-over hides it.
fn is_hidden(checkpoint: &PopCheckpoint) -> bool {
    retries::is_own_topic(&checkpoint.source.name.topic, &checkpoint.source.name.group)
}

/// The group's offset, unless a reset is about to replace it.
fn settled_offset(writer: &Writer, SourceName { group, topic, queue_id }: &SourceName) -> Option<i64> {
    let (offset, reset, _) = writer.meta.offsets.entry(group, topic, *queue_id);
    if reset.is_some() { None } else { offset }
}

/// Moves the groups' offsets back to the messages of hidden checkpoints, so that Apache's broker delivers those again.
/// This broker restores the offsets from the records after `ends`, as it does after a crash.
fn rewind_to_hidden(writer: &Writer, State { log, in_flight, .. }: &State, ends: &[i64]) {
    if !in_flight.iter().any(is_hidden) {
        return;
    }
    for (revive_queue, end) in log.revive_queues.iter().zip(ends).filter(|(_, end)| **end > 0) {
        revive_queue.commit(writer, names::POP_OFFSETS_GROUP, *end);
    }
    for checkpoint in in_flight.iter().filter(|checkpoint| is_hidden(checkpoint)) {
        let source = &checkpoint.source.name;
        if let Some(offset) = settled_offset(writer, source) {
            let first_open = checkpoint.offsets(checkpoint.pending).fold(offset, i64::min);
            writer.meta.offsets.commit(&source.group, &source.topic, source.queue_id, first_open);
        }
    }
}

fn carry(
    writer: &Writer,
    state: &mut State,
    revive_queue: usize,
    mut checkpoints: Vec<PopCheckpoint>,
    is_hand_over: bool,
) -> Result<(), Refusal> {
    let (State { log, in_flight, .. }, config) = (state, writer.meta.config());
    let (mut records, now_ms) = (Records::new(writer), writer.clock.now_ms());
    let timer_range = MIN_TIMER_COPY_MS..config.timer_max_delay_sec.saturating_mul(1_000);
    // The timers may be behind, and a copy that is still in the wheel needs an ack that follows it.
    let left_wheel_ms = if has_timers(writer) { writer.stats.timers.progress.lock().delivered_ms } else { now_ms };
    for checkpoint in &mut checkpoints {
        let left_ms = checkpoint.due_ms.saturating_sub(uptime_ms(writer)).max(0);
        let invisible_time = now_ms.saturating_sub(checkpoint.pop_time).max(0).saturating_add(left_ms);
        // A copy that has left the wheel may lie before the new record, where Apache's broker would not look for it.
        checkpoint.set_timer_copy(checkpoint.timer_copy().filter(|due_ms| due_ms - CHECKPOINT_LEAD_MS > left_wheel_ms));
        if is_hand_over && is_hidden(checkpoint) {
            let next_offset = settled_offset(writer, &checkpoint.source.name);
            records.hidden_checkpoint(log, revive_queue, checkpoint, invisible_time, next_offset)?;
            continue;
        }
        if is_hand_over
            && config.timer_wheel_enable
            && timer_range.contains(&left_ms)
            && checkpoint.timer_copy().is_none()
        {
            // First, so that no record claims a copy that a crash has lost.
            records.timer_copy(log, revive_queue, checkpoint, now_ms + left_ms)?;
            checkpoint.set_timer_copy(Some(now_ms + left_ms));
        }
        records.checkpoint(log, revive_queue, checkpoint, invisible_time, None)?;
    }
    let stored = records.store()?;
    for checkpoint in checkpoints {
        in_flight.end(&checkpoint.source.name, checkpoint.start_offset, checkpoint.pop_time, u32::MAX);
        let is_replayed = checkpoint.timer_copy().is_some();
        in_flight.insert(Place { is_replayed, ..log.place(revive_queue) }, checkpoint);
    }
    log.skip(&stored);
    Ok(())
}
