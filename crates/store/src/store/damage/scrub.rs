//! The background pass over all that is stored, which finds damage before a reader does, and before a second copy fails.

use std::sync::{Arc, Weak};

use crate::archive::Object;
use crate::integrity::{AtDamage, LogCursor};
use crate::queue::Queue;
use crate::unit::UNIT_BYTES;
use crate::{MessageStore, StoreError};

/// What opening a queue or an object counts for.
const VISIT_BYTES: u64 = 4_096;
/// What an entry counts for: it is compared with a checksum that lies elsewhere.
const ENTRY_BYTES: u64 = 4 * UNIT_BYTES as u64;

/// One pass. It covers what was stored when it began.
#[derive(Debug)]
pub struct Scrub {
    /// What is left of the log.
    log: std::ops::Range<u64>,
    /// With the offsets that are left.
    queues: Vec<(Weak<Queue>, i64, i64)>,
    objects: Vec<Weak<Object>>,
    /// How much of the last object was read, and the CRC of that.
    object: (u64, crc32fast::Hasher),
}

impl MessageStore {
    /// Begins a pass.
    pub fn begin_scrub(&self) -> Scrub {
        let queues = self.queues.all().into_iter().map(|queue| (Arc::downgrade(&queue), 0, queue.max_offset()));
        let catalog = self.history.archive.catalog();
        let objects = catalog.log_files(0..i64::MAX).flat_map(|(_, objects)| objects.iter().map(Arc::downgrade));
        let (objects, log) = (objects.collect(), 0..self.commit_log.log.end());
        drop(catalog);
        Scrub { log, queues: queues.collect(), objects, object: Default::default() }
    }

    /// Checks about `max_bytes` more, and notes what fails. Returns whether anything is left. Blocks.
    pub fn scrub(&self, pass: &mut Scrub, max_bytes: u64) -> Result<bool, StoreError> {
        let mut done = 0;
        while done < max_bytes {
            let left = max_bytes - done;
            done += self.while_open(|| {
                if !pass.log.is_empty() {
                    self.scrub_log(pass, left)
                } else if !pass.queues.is_empty() {
                    self.scrub_queue(pass, left)
                } else {
                    self.scrub_object(pass, left)
                }
            })?;
            if pass.log.is_empty() && pass.queues.is_empty() && pass.objects.is_empty() {
                return Ok(false);
            }
        }
        Ok(true)
    }

    fn scrub_log(&self, Scrub { log, .. }: &mut Scrub, max_bytes: u64) -> Result<u64, StoreError> {
        let (integrity, mut checker) = (&self.history.integrity, self.history.integrity.checker());
        *log = log.start.max(integrity.log.start())..log.end.min(checker.log.end());
        let from = log.start;
        let mut cursor = LogCursor::new(&mut checker, from, AtDamage::Note(integrity));
        while cursor.at < log.end.min(from + max_bytes) {
            cursor.skip()?;
        }
        log.start = cursor.at;
        Ok(log.start - from)
    }

    fn scrub_queue(&self, Scrub { queues, .. }: &mut Scrub, max_bytes: u64) -> Result<u64, StoreError> {
        let Some((queue, next, end)) = queues.pop() else { return Ok(0) };
        let Some(held) = queue.upgrade() else { return Ok(0) };
        let count = (max_bytes / ENTRY_BYTES).min(end.abs_diff(next)).max(1);
        let entries = held.entries(next, count as usize)?;
        let mut checker = self.history.integrity.checker();
        for entry in &entries {
            // The pass does not wait for the repair.
            match self.history.integrity.check_entry(&mut checker, &held, entry) {
                Err(StoreError::Repairing { .. }) => {}
                checked => checked?,
            }
        }
        queues
            .extend(entries.last().map(|last| (queue, last.queue_offset + 1, end)).filter(|(_, next, _)| *next < end));
        Ok(VISIT_BYTES + entries.len() as u64 * ENTRY_BYTES)
    }

    fn scrub_object(&self, pass: &mut Scrub, max_bytes: u64) -> Result<u64, StoreError> {
        let (position, mut crc) = std::mem::take(&mut pass.object);
        let Some(object) = pass.objects.pop().and_then(|object| object.upgrade()) else { return Ok(0) };
        let (description, mut bytes) = (&object.description, Vec::new());
        let len = max_bytes.min(description.bytes - position);
        object.read(position, len as usize, &mut bytes)?;
        crc.update(&bytes);
        if position + len < description.bytes {
            pass.objects.push(Arc::downgrade(&object));
            pass.object = (position + len, crc);
        } else if crc.finalize() != description.crc {
            // The pass does not wait for the repair.
            let _ = object.suspect(&self.history.integrity.findings);
        }
        Ok(VISIT_BYTES + len)
    }
}
