//! Decides which records of a log file outlive it, and gets them into the archive before it is deleted.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use super::expiry::kept_from_ms;
use super::{History, Keep, RemovalCause};
use crate::StoreError;
use crate::archive::{LogFileCopy, Portion};
use crate::get::Boundary;
use crate::light::is_light;

/// What has been done about the log's first file.
#[derive(Debug, Default)]
pub(crate) struct Archiving {
    /// Its start, and the number of truncations before.
    of: (i64, u64),
    copy: Option<LogFileCopy>,
    /// Topics that need no further copy.
    done: BTreeSet<String>,
    /// Messages that are lost once it is deleted.
    damaged: BTreeMap<String, i64>,
    given_up: BTreeMap<String, i64>,
    /// The last copy failed on a full disk.
    has_no_room: bool,
}

/// The result of [`Archiving::step`].
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Progress {
    /// The file may be deleted now.
    Done,
    /// Another step is needed.
    Copying,
}

impl Archiving {
    /// Works on the log's first file. If the disk `is_full`, it keeps only topics whose retention is longer than the log's, and gives
    /// up what it cannot copy.
    pub(crate) fn step(
        &mut self,
        history: &History,
        now_ms: i64,
        of_log: Duration,
        is_full: bool,
    ) -> Result<Progress, StoreError> {
        let of = (history.log_start(), history.state.lock().truncations);
        if self.of != of {
            self.abandon(history);
            *self = Self { of, ..Self::default() };
        }
        if self.copy.is_none() {
            let has_no_room = std::mem::take(&mut self.has_no_room);
            let (mut wanted, mut given_up) = (Vec::new(), BTreeMap::new());
            for (portion, keep) in self.portions(history, now_ms, of_log)? {
                if has_no_room || is_full && keep.time(of_log) <= of_log {
                    given_up.insert(portion.topic.clone(), portion.count());
                } else {
                    wanted.push(portion);
                }
            }
            if wanted.is_empty() {
                self.given_up = given_up;
                return Ok(Progress::Done);
            }
            self.copy = Some(LogFileCopy::new(of.0, wanted));
        }
        match self.copy_on(history) {
            Err(error) if is_full || error.is_storage_full() => self.has_no_room = true,
            outcome => outcome?,
        }
        Ok(Progress::Copying)
    }

    /// Lets the next step try again what a full disk has refused.
    pub(crate) fn begin_round(&mut self) {
        self.has_no_room = false;
    }

    /// One step of the copy. The objects that are complete are committed at its end, even if that is a failure.
    fn copy_on(&mut self, history: &History) -> Result<(), StoreError> {
        let Some(copy) = &mut self.copy else { return Ok(()) };
        let copied = copy.step(&history.integrity, &history.archive);
        if matches!(copied, Ok(false)) {
            return Ok(());
        }
        copy.stop(&history.archive);
        let (log_file, mut finished) = (copy.log_file, std::mem::take(&mut copy.finished));
        self.copy = None;
        // First, because it may free the space that the manifest needs.
        let tidied = history.archive.tidy();
        let objects = finished.iter_mut().filter_map(|(_, listed, _)| listed.take()).collect();
        let state = &mut *history.state.lock();
        history.commit(state, log_file, objects)?;
        for (topic, _, left_out) in finished {
            // A topic that was deleted meanwhile has lost nothing.
            if !history.deleted_topics.covers(&topic, log_file + history.log.files().segment_bytes() as i64 - 1) {
                self.damaged.insert(topic.clone(), left_out);
            }
            self.done.insert(topic);
        }
        copied.and(tidied)
    }

    /// The messages in the file that have not expired and have no copy, with the rule of their topic.
    fn portions(&self, history: &History, now_ms: i64, of_log: Duration) -> Result<Vec<(Portion, Keep)>, StoreError> {
        let (start, mut portions) = (self.of.0, Vec::new());
        let end = start + history.log.files().segment_bytes() as i64;
        for (topic, keep) in history.rules().iter().filter(|(topic, _)| !is_light(topic)) {
            if self.done.contains(topic) || history.archive.catalog().object(topic, start).is_some() {
                continue;
            }
            let (mut queues, mut is_kept) = (Vec::new(), false);
            for queue in history.queues.of_topic(topic).into_iter().filter(|queue| queue.max_physical_offset() > start)
            {
                let (min, max) = queue.offsets();
                let from = queue.first_at_or_behind(start, min.max(queue.readable().0), max)?;
                let to = queue.first_at_or_behind(end, from, max)?;
                if from < to {
                    let kept_from_ms = kept_from_ms(now_ms, keep.time(of_log));
                    is_kept = is_kept || history.offset_by_time(&queue, kept_from_ms, Boundary::Lower)? < to;
                    queues.push((queue, from..to));
                }
            }
            if is_kept {
                queues.sort_by_key(|(queue, _)| queue.queue_id());
                portions.push((Portion { topic: topic.clone(), queues }, *keep));
            }
        }
        Ok(portions)
    }

    /// Whether a copy has begun and not ended.
    pub(crate) fn is_copying(&self) -> bool {
        self.copy.is_some()
    }

    fn abandon(&mut self, history: &History) {
        if let Some(mut copy) = self.copy.take() {
            copy.stop(&history.archive);
            let objects = copy.finished.iter().filter_map(|(_, listed, _)| listed.as_ref());
            objects.for_each(|listed| history.archive.discard(copy.log_file, listed.number));
        }
    }

    /// Reports what went with the file.
    pub(crate) fn file_deleted(&mut self, history: &History) {
        let Self { damaged, given_up, .. } = std::mem::take(self);
        damaged.iter().for_each(|(topic, count)| history.note_removal(topic, RemovalCause::Damaged, *count));
        given_up.iter().for_each(|(topic, count)| history.note_removal(topic, RemovalCause::DiskFull, *count));
    }
}
