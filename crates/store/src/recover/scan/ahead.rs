//! Parallel scan of long logs: worker threads decode and check upcoming records, one chunk each.
//!
//! A worker finds the first record of its chunk by matching stored physical offsets. That is speculative: its units are
//! used only if the preceding records end exactly where they start. At anything but plain records the scan continues
//! sequentially.

use std::sync::mpsc::{Receiver, Sender, channel};
use std::thread;

use rocketmq_codec::message::MessageRecord;

use super::Scanner;
use crate::StoreError;
use crate::integrity::{Checker, StoredLog};
use crate::record::likely_record_starts;
use crate::recover::units::{Run, Units};

/// A shorter log is scanned faster than the threads start.
const MIN_PARALLEL_BYTES: u64 = 16 * 1024 * 1024;

/// Length of a chunk; the last record that begins in it may go further.
const CHUNK_BYTES: u64 = 1024 * 1024;

/// Chunks queued per worker, as input or output; each holds at most about 1 MiB of units.
const CHUNKS_PER_THREAD: usize = 2;

/// A part of one file.
#[derive(Debug, Clone, Copy)]
struct Chunk {
    start: u64,
    end: u64,
    /// A record begins at its start.
    is_aligned: bool,
}

/// A thread: chunks go in, and come out in the same order; `None` for one that is not all plain records.
struct Worker {
    chunks: Sender<Chunk>,
    runs: Receiver<Result<Option<Run>, StoreError>>,
}

impl Scanner<'_> {
    /// Scans as far as there are plain records that are on disk.
    pub(super) fn run_ahead(&mut self) -> Result<(), StoreError> {
        // Possibly unflushed records need the full check of `is_out_of_order`.
        let flushed = self.records.flushed_position().filter(|_| !self.records.was_clean);
        let until = flushed.unwrap_or(self.until);
        if until.saturating_sub(self.scan.end) < MIN_PARALLEL_BYTES {
            return Ok(());
        }
        let records = self.records;
        let units = self.units.clone();
        let threads = thread::available_parallelism().map_or(1, usize::from);
        thread::scope(|scope| {
            let workers: Vec<Worker> = (0..threads)
                .map(|_| {
                    let (chunks, todo) = channel();
                    let (done, runs) = channel();
                    let units = &units;
                    scope.spawn(move || {
                        let mut checker = records.checker();
                        while let Ok(chunk) = todo.recv() {
                            if done.send(check(&records, units, &mut checker, chunk)).is_err() {
                                return;
                            }
                        }
                    });
                    Worker { chunks, runs }
                })
                .collect();
            self.dispatch(&workers, until)
        })
    }

    fn dispatch(&mut self, workers: &[Worker], until: u64) -> Result<(), StoreError> {
        let panicked = || StoreError::Poisoned { reason: "a thread that read the commit log panicked".to_owned() };
        let mut checker = self.records.checker();
        let segment_bytes = self.records.log.files().segment_bytes();
        let from = self.scan.end;
        let mut next = from;
        let (mut given, mut taken) = (workers.iter().cycle(), workers.iter().cycle());
        let mut waiting = 0;
        while !self.scan.gap {
            while waiting < CHUNKS_PER_THREAD * workers.len()
                && next < until
                && let Some(worker) = given.next()
            {
                let end = (next + CHUNK_BYTES).min(checker.log.next_segment(next)).min(until);
                let is_aligned = next == from || next.is_multiple_of(segment_bytes);
                worker.chunks.send(Chunk { start: next, end, is_aligned }).map_err(|_gone| panicked())?;
                next = end;
                waiting += 1;
            }
            let Some(worker) = taken.next().filter(|_| waiting > 0) else { return Ok(()) };
            let run = worker.runs.recv().map_err(|_gone| panicked())??;
            waiting -= 1;
            let Some(run) = run else { return Ok(()) };
            let is_empty = run.start == run.end;
            let is_passed = is_empty && run.start <= self.scan.end;
            if !is_passed && run.start != self.scan.end && !self.is_blank_up_to(run.start, &mut checker)? {
                return Ok(());
            }
            // Chunks inside a long record or a blank are empty.
            if !is_empty {
                self.append(&run)?;
            }
        }
        Ok(())
    }

    /// Whether the file that is being scanned holds nothing more, and the next one starts at `start`.
    fn is_blank_up_to(&self, start: u64, checker: &mut Checker<'_>) -> Result<bool, StoreError> {
        let at = self.scan.end;
        Ok(checker.log.next_segment(at) == start && checker.is_blank_at(at)?)
    }
}

/// The units of the records that begin in a chunk.
fn check(
    records: &StoredLog<'_>,
    units: &Units<'_>,
    checker: &mut Checker<'_>,
    chunk: Chunk,
) -> Result<Option<Run>, StoreError> {
    let mut run = Run::new();
    let len = usize::try_from(chunk.end - chunk.start).unwrap_or(0);
    let added = checker.log.with_bytes(chunk.start, len, |bytes| {
        let first = if chunk.is_aligned { Some(0) } else { likely_record_starts(bytes, chunk.start).next() };
        let mut rest = bytes.get(first.unwrap_or(len)..).unwrap_or_default();
        run.start = chunk.end - rest.len() as u64;
        run.end = run.start;
        while let Some(record) = records.plain_record(&mut checker.slots, rest, run.end)? {
            units.add(&record, &mut run)?;
            rest = &rest[record.total_size..];
        }
        Ok::<_, StoreError>(())
    })?;
    if added.transpose()?.is_none() {
        return Ok(None);
    }
    // The last one may end in the next chunk, and a blank may follow it.
    while run.end < chunk.end && !checker.is_blank_at(run.end)? {
        let at = run.end;
        let add = |record: &MessageRecord<'_>, _: &[u8]| units.add(record, &mut run);
        if records.with_record(checker, at, add)?.transpose()?.is_none() {
            return Ok(None);
        }
    }
    Ok(Some(run))
}
