//! The revive service: finds the messages whose invisible time has passed, and keeps the revive topic short
//! (`PopReviveService.java`).

use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;

use rocketmq_env::Unparker;
use rocketmq_store::{MessageStore, StoreError};

use super::carry::carry_forward;
use super::in_flight::{InFlight, PopCheckpoint};
use super::replay::{Scope, has_timers, read_log};
use super::revival::revive;
use super::{Checkpoints, State, uptime_ms};
use crate::message::queue_entries::first_offset_from;
use crate::pipeline::delivery::CHUNK;
use crate::pipeline::writer::Writer;
use crate::services::runner::Attempt;

/// How often progress is committed.
const INTERVAL_MS: i64 = 1_000;
/// Revivals that are due within this time share a round.
const MIN_PAUSE_MS: i64 = 5;
/// How long retention waits for messages in flight before they are revived early.
const RETENTION_GRACE_MS: i64 = 3_600_000;

/// The state of the service.
pub(crate) struct Reviver {
    checkpoints: Arc<Checkpoints>,
    unparker: Unparker,
    next_upkeep_ms: i64,
    /// Since when messages in flight keep retention from deleting a file.
    blocks_retention_since_ms: Option<i64>,
}

impl Reviver {
    /// `unparker` wakes the service's thread.
    pub(crate) fn new(checkpoints: Arc<Checkpoints>, unparker: Unparker) -> Self {
        Self { checkpoints, unparker, next_upkeep_ms: 0, blocks_retention_since_ms: None }
    }

    /// Revives one batch, and returns the time until the next is due.
    pub(crate) fn round(&mut self, is_last: bool) -> Attempt<Duration> {
        if is_last {
            return Ok(Duration::MAX);
        }
        let checkpoints = Arc::clone(&self.checkpoints);
        let writer = &*checkpoints.writer;
        checkpoints.load(&self.unparker)?;
        let now_ms = uptime_ms(writer);
        // Read before the topic: an ack that the timers have delivered by now is then applied before its checkpoint is due.
        let replayed_ms = timers_reached_ms(writer);
        let due = {
            let State { log, in_flight, reviver_wakes_ms, .. } = &mut *checkpoints.lock()?;
            *reviver_wakes_ms = 0;
            let is_read = read_log(writer, log, in_flight, Scope::Foreign)?;
            let replayed_ms = if is_read { replayed_ms } else { i64::MIN };
            let mut due = in_flight.due(|is_replayed| if is_replayed { replayed_ms } else { now_ms }, CHUNK / 8);
            due.retain(|checkpoint| {
                let Some(left) = checkpoint.time_to_renew(&*writer.connection_clock) else { return true };
                in_flight.reschedule(checkpoint, now_ms + (left.as_millis() as i64).clamp(1, INTERVAL_MS));
                false
            });
            due
        };
        let revived = revive(&checkpoints, &due);
        let mut state = checkpoints.lock()?;
        if now_ms >= self.next_upkeep_ms {
            let has_more = carry_forward(writer, &mut state)?;
            self.next_upkeep_ms = now_ms + if has_more { MIN_PAUSE_MS } else { INTERVAL_MS };
            self.release_retention(writer, &mut state.in_flight, now_ms)?;
            state.log.save_progress(writer, &state.in_flight);
            state.in_flight.shrink();
        }
        let (own, replayed) = (state.in_flight.earliest_ms(false), state.in_flight.earliest_ms(true));
        // Read again under the lock: timers that caught up during this round saw no `awaits_timers`, and woke nobody.
        let awaits_timers = replayed <= now_ms && replayed > timers_reached_ms(writer);
        let next_ms = own.min(if awaits_timers { i64::MAX } else { replayed }).min(self.next_upkeep_ms);
        let has_backlog = next_ms <= now_ms || state.log.has_unread(&writer.store);
        let least_ms = if due.is_empty() { 0 } else { MIN_PAUSE_MS };
        let pause_ms = if has_backlog { 0 } else { (next_ms - now_ms).max(least_ms) };
        state.reviver_wakes_ms = now_ms + pause_ms;
        state.awaits_timers = awaits_timers;
        revived.map(|()| Duration::from_millis(pause_ms.unsigned_abs()))
    }

    /// Revives messages early rather than let them fill the disk or be deleted.
    fn release_retention(&mut self, writer: &Writer, in_flight: &mut InFlight, now_ms: i64) -> Attempt {
        let (store, wanted) = (&writer.store, writer.store.wanted_log_start());
        let is_wanted = wanted > store.min_physical_offset();
        if !is_wanted || with_messages_before(store, in_flight, wanted, 1)?.is_empty() {
            self.blocks_retention_since_ms = None;
        } else if now_ms - *self.blocks_retention_since_ms.get_or_insert(now_ms) >= RETENTION_GRACE_MS
            || store.writable().is_err()
            || store.lacks_space()?
        {
            for checkpoint in with_messages_before(store, in_flight, wanted, 64 * CHUNK)? {
                in_flight.reschedule(&checkpoint, now_ms.min(checkpoint.due_ms));
                in_flight.forget_renewer(&checkpoint);
            }
        }
        Ok(())
    }
}

/// The uptime up to which the timer service has delivered everything.
fn timers_reached_ms(writer: &Writer) -> i64 {
    let now_ms = uptime_ms(writer);
    if !has_timers(writer) {
        return now_ms;
    }
    let delivered_ms = writer.stats.timers.progress.lock().delivered_ms;
    let behind_ms = writer.clock.now_ms() - delivered_ms;
    // Wall time and uptime may be rounded a millisecond apart.
    if behind_ms > 0 { now_ms - behind_ms - 1 } else { now_ms }
}

/// At most `limit` checkpoints with an unacknowledged message in the commit log before a position. One that is in the archive
/// needs no log file.
pub(super) fn with_messages_before(
    store: &MessageStore,
    in_flight: &InFlight,
    position: i64,
    limit: usize,
) -> Result<Vec<PopCheckpoint>, StoreError> {
    let (mut bounds, mut found) = (HashMap::new(), Vec::new());
    for checkpoint in in_flight.iter() {
        let (source, key) = (&checkpoint.source.name, Arc::as_ptr(&checkpoint.source));
        let first_from = |position| first_offset_from(store, &source.topic, source.queue_id, position);
        let (from, to) = match bounds.get(&key) {
            Some(bound) => *bound,
            None => *bounds.entry(key).or_insert((first_from(store.min_physical_offset())?, first_from(position)?)),
        };
        if checkpoint.offsets(checkpoint.pending).any(|offset| (from..to).contains(&offset)) {
            found.push(checkpoint.clone());
            if found.len() == limit {
                break;
            }
        }
    }
    Ok(found)
}
