//! Lets a read-only store take over what a writer has appended to its files.

use std::collections::HashMap;
use std::sync::Arc;

use super::MessageStore;
use super::copy::{is_blank, piece_len, whole_record};
use crate::StoreError;
use crate::message::Arrival;
use crate::recover::{Run, Units};

/// Bytes of one read, unless a record is longer.
const CHUNK_BYTES: u64 = 1024 * 1024;

/// Records behind the end of a store's log, which were read and checked.
#[derive(Debug)]
pub(crate) struct Growth {
    end: u64,
    last_store_timestamp: i64,
    arrivals: Vec<Arrival>,
}

impl MessageStore {
    /// Reads the records from the end of the log up to `end`. No reader sees them before [`grow`](Self::grow). Must not
    /// be called concurrently.
    ///
    /// # Errors
    /// [`StoreError::BadCopy`] if a record is damaged, or does not continue its queue.
    pub(crate) fn read_growth(&self, end: u64) -> Result<Growth, StoreError> {
        let run = self.read_units(end)?;
        self.dispatcher.drain();
        let mut next_offsets = HashMap::new();
        for (queue, pending) in run.units() {
            let next = next_offsets.entry(Arc::as_ptr(queue)).or_insert_with(|| queue.max_offset());
            if pending.queue_offset != *next {
                let position = pending.unit.physical_offset;
                return Err(StoreError::BadCopy { position, why: "the record does not continue its queue" });
            }
            *next += 1;
        }
        Ok(Growth { end, last_store_timestamp: run.last.store_timestamp, arrivals: run.arrivals() })
    }

    fn read_units(&self, end: u64) -> Result<Run, StoreError> {
        let files = self.commit_log.log.files();
        files.adopt_files(end)?;
        let deleted_topics = self.deleted_topics.all();
        let units = Units { queues: &self.queues, deleted_topics, dispatched_to: -1, config: &self.config };
        let damaged = |at: u64| StoreError::BadCopy { position: at as i64, why: "no intact record starts there" };
        let mut run = Run::new();
        let mut bytes = Vec::new();
        let mut at = self.commit_log.log.end();
        let mut wanted = CHUNK_BYTES;
        while at < end {
            let start = at;
            let left = (at + 1).next_multiple_of(files.segment_bytes()).min(end) - at;
            bytes.resize(wanted.min(left) as usize, 0);
            if !files.read(at, &mut bytes)? {
                return Err(damaged(at));
            }
            let mut rest = &bytes[..];
            while let Some(len) = piece_len(at as i64, rest)? {
                if is_blank(rest) {
                    at += len as u64;
                    break;
                }
                let Some((record, behind)) = rest.split_at_checked(len) else {
                    wanted = CHUNK_BYTES.max(len as u64);
                    break;
                };
                units.add(&whole_record(record, at).ok_or_else(|| damaged(at))?, &mut run)?;
                at += len as u64;
                rest = behind;
            }
            if at == start && bytes.len() as u64 == left {
                return Err(damaged(at));
            }
        }
        Ok(run)
    }

    /// Makes the records readable. It reads no file.
    pub(crate) fn grow(&self, growth: &Growth) {
        self.commit_log.adopt(growth.end, growth.last_store_timestamp, &growth.arrivals, &self.dispatcher);
    }
}
