//! The lite topics as the driver sees them.

use std::io::{self, Write};
use std::sync::atomic::Ordering;
use std::time::Duration;

use rocketmq_env::Unparker;

use super::reading::horizon;
use super::state::State;
use super::{Lite, checkpoint};
use crate::error::Attempt;
use crate::persist::checkpoint::{CheckpointFile, Reach, Saved};
use crate::persist::follower::{Follower, Install};

/// The checkpoint follows the log in steps of this size, or of eight times its own.
const CHECKPOINT_BYTES: i64 = 256 << 20;
const ROUND: Duration = Duration::from_millis(500);

impl Lite {
    /// Whether its checkpoint lacks a part of the log before this position.
    pub(crate) fn is_unsaved_before(&self, position: i64) -> bool {
        self.is_active() && self.checkpoint.position() < position
    }

    /// Whether this log cannot tell the state.
    pub(crate) fn needs_snapshot(&self) -> bool {
        self.needs_snapshot_before.load(Ordering::Acquire) < self.store.min_physical_offset()
    }
}

impl Follower for Lite {
    fn set_service(&self, service: Unparker) {
        self.follower.get_or_init(|| service);
    }

    fn apply(&self) -> Attempt<Duration> {
        self.activate()?;
        if !self.is_active() {
            return Ok(Duration::MAX);
        }
        Ok(if self.follow(false)? { ROUND } else { Duration::ZERO })
    }

    fn rewind(&self, end: i64) -> Attempt {
        let _following = self.following.lock();
        let Some(files) = &mut *self.index_files.lock() else { return Ok(()) };
        let mut state = self.state.lock();
        if end < self.store.min_physical_offset() {
            *state = State { needs_snapshot: true, ..State::default() };
        } else {
            self.store.walk_log(end, u64::MAX, |record| {
                state.undo(record, end);
                true
            })?;
        }
        state.applied = Some(state.applied.unwrap_or(end).min(end));
        self.publish(&mut state);
        drop(state);
        Ok(files.rewind(&self.index, end)?)
    }

    fn write_index(&self, is_last: bool) -> Attempt {
        let parents: Vec<_> = self.state.lock().parents.keys().cloned().collect();
        let needed = parents.iter().map(|parent| self.store.stored_from(parent));
        // The archive's records may be in the index before the state knows their parent.
        let needed = if self.index.lock().facts.gap_end > 0 { 0 } else { needed.min().unwrap_or(0) };
        let Some(files) = &mut *self.index_files.lock() else { return Ok(()) };
        let written = files.maintain(&self.index, &self.store, horizon(needed), self.clock.uptime(), is_last);
        Ok(written.map_err(|error| format!("the files in lite/ cannot be written: {error}"))?)
    }

    fn checkpoint(&self) -> Option<&CheckpointFile> {
        self.is_active().then_some(&self.checkpoint)
    }

    fn is_due(&self, is_last: bool) -> bool {
        let (Saved { reach, bytes, .. }, wanted) = (self.checkpoint.saved(), self.store.wanted_log_start());
        let position = self.state.lock().applied.unwrap_or_else(|| self.store.max_physical_offset());
        let step = if is_last { 1 } else { CHECKPOINT_BYTES.max(8 * bytes as i64) };
        reach.is_none_or(|Reach { from, .. }| position - from >= step || (from + 1..=position).contains(&wanted))
    }

    fn write(&self, out: &mut dyn Write) -> io::Result<Reach> {
        checkpoint::write(&self.state, &self.store, self.waiters.confirmed().min(self.store.max_physical_offset()), out)
    }

    fn read_snapshot(&self, bytes: &[u8]) -> io::Result<(Reach, Install<'_>)> {
        let (mut state, reach) = checkpoint::read(bytes)?;
        let install = move || {
            // Exact at once, so that a truncation can take it back.
            state.apply_log(&self.store, reach.to)?;
            state.needs_snapshot = false;
            let replaced = std::mem::replace(&mut *self.state.lock(), state);
            drop(replaced);
            let saved = self.checkpoint.save(&self.store, |out| self.write(out));
            let state = &mut *self.state.lock();
            state.needs_snapshot |= saved.is_err();
            self.publish(state);
            Ok(saved?)
        };
        Ok((reach, Box::new(install)))
    }
}
