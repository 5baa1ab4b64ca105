//! Copies records from a log file into objects, in steps, so that the housekeeping thread's other work continues in between.

use std::collections::VecDeque;
use std::ops::Range;
use std::sync::Arc;

use super::writer::ObjectWriter;
use super::{Archive, Listed};
use crate::StoreError;
use crate::integrity::{Integrity, Suspect};
use crate::queue::Queue;
use crate::unit::Unit;

const STEP_BYTES: usize = 8 * 1024 * 1024;
/// What the sync of an object counts for in a step.
const OBJECT_BYTES: usize = 512 * 1024;
const CHUNK_UNITS: usize = 256;

/// The messages that one topic has in a log file.
#[derive(Debug)]
pub(crate) struct Portion {
    pub(crate) topic: String,
    /// By queue id; none is empty.
    pub(crate) queues: Vec<(Arc<Queue>, Range<i64>)>,
}

impl Portion {
    pub(crate) fn count(&self) -> i64 {
        self.queues.iter().map(|(_, offsets)| offsets.end - offsets.start).sum()
    }
}

/// A copy in progress.
#[derive(Debug)]
pub(crate) struct LogFileCopy {
    pub(crate) log_file: i64,
    /// The first is being written.
    portions: VecDeque<Portion>,
    /// With the queue and the offset that are next in it.
    writing: Option<(ObjectWriter, usize, i64)>,
    /// Each topic that is complete, with its object unless it had no intact record, and the number of records left out.
    pub(crate) finished: Vec<(String, Option<Listed>, i64)>,
}

impl LogFileCopy {
    /// Small topics come first, so that a disk that runs full costs as few topics as possible.
    pub(crate) fn new(log_file: i64, mut portions: Vec<Portion>) -> Self {
        portions.sort_by_key(Portion::count);
        Self { log_file, portions: portions.into(), writing: None, finished: Vec::new() }
    }

    /// Copies some megabytes. Returns whether all is written.
    pub(crate) fn step(&mut self, integrity: &Integrity, archive: &Archive) -> Result<bool, StoreError> {
        let mut bytes = 0;
        while let Some(portion) = self.portions.front().filter(|_| bytes < STEP_BYTES) {
            let (writer, index, offset) = match &mut self.writing {
                Some(writing) => writing,
                none => none.insert((
                    ObjectWriter::new(archive.create(self.log_file)?, &portion.topic, self.log_file),
                    0,
                    0,
                )),
            };
            if let Some((queue, offsets)) = portion.queues.get(*index) {
                let from = offsets.start.max(*offset);
                let to = offsets.end.min(from + CHUNK_UNITS as i64);
                (*offset, bytes) = copy_records(integrity, queue, from..to, writer, bytes)?;
                if *offset == offsets.end {
                    (*index, *offset) = (*index + 1, 0);
                }
                continue;
            }
            let listed = if writer.is_empty() { None } else { Some(writer.finish()?) };
            let runs = listed.iter().flat_map(|listed| &listed.description.runs);
            let copied: i64 = runs.map(|run| i64::from(run.count)).sum();
            if listed.is_none() {
                archive.discard_draft(&writer.draft);
            }
            self.finished.push((portion.topic.clone(), listed, portion.count() - copied));
            (self.writing, bytes) = (None, bytes + OBJECT_BYTES);
            self.portions.pop_front();
        }
        Ok(self.portions.is_empty())
    }

    /// Discards the object that is being written, if there is one.
    pub(crate) fn stop(&mut self, archive: &Archive) {
        self.writing.take().iter().for_each(|(writer, ..)| archive.discard_draft(&writer.draft));
    }
}

/// Copies the intact records at some offsets until the step's `bytes` are used up. Returns the next offset and the new `bytes`.
fn copy_records(
    integrity: &Integrity,
    queue: &Queue,
    offsets: Range<i64>,
    writer: &mut ObjectWriter,
    mut bytes: usize,
) -> Result<(i64, usize), StoreError> {
    let mut checker = integrity.checker();
    for entry in queue.entries(offsets.start, (offsets.end - offsets.start) as usize)? {
        let offset = entry.queue_offset;
        if bytes >= STEP_BYTES || offset >= offsets.end {
            return Ok((offset.min(offsets.end), bytes));
        }
        let unit = Unit { physical_offset: entry.physical_offset, size: entry.size, tags_code: 0 };
        match checker.with_message((queue, offset), unit, |record| writer.add(queue.queue_id(), offset, record))? {
            Some(added) => added.map(|()| bytes += entry.size as usize)?,
            None => integrity.findings.meet(Suspect::entry(queue, offset), Some(unit.physical_offset))?,
        }
    }
    Ok((offsets.end, bytes))
}
