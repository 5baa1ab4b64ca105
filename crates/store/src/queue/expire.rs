//! Deletes a queue's files: those that point only to expired records, or all when the topic is deleted.

use std::sync::Arc;

use rocketmq_log::LogError;

use super::Queue;
use super::ext::Ext;
use crate::unit::UNIT_BYTES;

impl Queue {
    /// Moves the min offset to the first message at or after `log_start`, and removes the files below it, never the
    /// last. For the housekeeping thread. (`ConsumeQueue#deleteExpiredFile`)
    pub(crate) fn remove_expired(&self, log_start: i64) -> Result<(), LogError> {
        self.correct_min_offset(log_start)?;
        let (files, min_position) = {
            let state = self.state.lock();
            (Arc::clone(&state.units.files), state.min_position as u64)
        };
        let segment_bytes = files.segment_bytes();
        if files.first_offset().is_none_or(|first| first + segment_bytes > min_position) {
            return Ok(());
        }
        // The new first file must be on disk with a unit, or a power cut could reset the offsets.
        self.sync()?;
        let _nobody_writes = self.writing.lock();
        let last_synced = (self.state.lock().units.synced_position as u64).saturating_sub(UNIT_BYTES as u64);
        files.remove_before(min_position.min(last_synced - last_synced % segment_bytes))?;
        let ext = self.state.lock().ext.as_ref().map(|ext| Arc::clone(&ext.units.files));
        if let Some(ext) = ext
            && let Some(first) = self.unit_at(self.min_offset())?
        {
            Ext::remove_before(&ext, first.tags_code)?;
        }
        Ok(())
    }

    /// Whether it had messages, and all that have their units are before `log_start`.
    pub(crate) fn has_only_expired(&self, log_start: i64) -> bool {
        let state = self.state.lock();
        state.units.end() > 0 && state.max_physical_offset <= log_start
    }

    /// Forgets all units and removes the files, for a queue that is closed. Readers find nothing more. After a failure it
    /// can be called again.
    pub(crate) fn destroy(&self) -> Result<(), LogError> {
        let (_nobody_writes, _nor_syncs) = (self.writing.lock(), self.syncing.lock());
        let (files, ext) = {
            let mut state = self.state.lock();
            state.is_destroyed = true;
            (state.min_position, state.max_physical_offset) = (0, -1);
            (state.units.forget(), state.ext.as_mut().map(|ext| ext.units.forget()))
        };
        // An interrupted deletion is resumed only if the queue's files exist, so delete them last.
        ext.map_or(Ok(()), |ext| ext.destroy())?;
        files.destroy()
    }
}
