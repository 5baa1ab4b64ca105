//! Decides which records of a log file outlive it, and gets them into the archive before it is deleted.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use super::{History, Holds, Keep, RemovalCause, Shares};
use crate::StoreError;
use crate::archive::{LogFileCopy, Portion};
use crate::get::Boundary;
use crate::light::is_light;

/// What has been done about the log's first file.
#[derive(Debug, Default)]
pub(crate) struct Archiving {
    /// Its start.
    log_file: i64,
    /// How often the log had been truncated when the work on it began.
    truncations: u64,
    copy: Option<LogFileCopy>,
    /// Topics that need no further copy.
    done: BTreeSet<String>,
    /// Messages that are lost once it is deleted.
    damaged: BTreeMap<String, i64>,
    given_up: BTreeMap<String, (RemovalCause, i64)>,
    /// The last copy failed on a full disk.
    has_no_room: bool,
}

/// The circumstances of the deletion of the log's first file.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Deletion<'a> {
    /// The time by which messages have expired.
    pub(crate) now_ms: i64,
    /// The log's retention.
    pub(crate) of_log: Duration,
    pub(crate) holds: &'a Holds,
    pub(crate) is_disk_full: bool,
    /// Whether messages may be lost if the disk has no room for their copy.
    pub(crate) may_give_up: bool,
    /// `None` if the file has expired.
    pub(crate) shares: Option<&'a Shares>,
}

/// The result of [`Archiving::step`].
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Progress {
    /// The file may be deleted now.
    Done,
    /// Another step is needed.
    Copying,
    /// The file stays, because the disk has no room for a copy of the messages that outlive it.
    NoRoom,
}

impl Archiving {
    /// Works on the log's first file. On a full disk it may give up what it cannot copy, unless that waits for a
    /// repair.
    pub(crate) fn step(&mut self, history: &History, deletion: Deletion<'_>) -> Result<Progress, StoreError> {
        let log_file = history.log_start();
        let truncations = history.state.lock().truncations;
        // A truncation between two steps may have replaced the file's records. Going on would archive the removed ones,
        // or skip a topic as done whose new messages have no copy.
        if self.log_file != log_file || self.truncations != truncations {
            self.abandon(history);
            *self = Self { log_file, truncations, ..Self::default() };
        }
        if self.copy.is_none() {
            let wanted = self.choose(history, deletion)?;
            if std::mem::take(&mut self.has_no_room) {
                if !deletion.may_give_up && !wanted.is_empty() {
                    return Ok(Progress::NoRoom);
                }
                for portion in wanted {
                    self.give_up(portion);
                }
                return Ok(Progress::Done);
            }
            if wanted.is_empty() {
                return Ok(Progress::Done);
            }
            self.copy = Some(LogFileCopy::new(log_file, wanted));
        }
        match self.copy_on(history) {
            // A record that is being repaired must not be taken for a full disk. Otherwise the next step would give up
            // the messages of all topics that have yet to be copied, because of one damaged record.
            Err(error @ StoreError::Repairing { .. }) => return Err(error),
            Err(error) if deletion.is_disk_full || error.is_storage_full() => self.has_no_room = true,
            outcome => outcome?,
        }
        Ok(Progress::Copying)
    }

    /// Whether a full disk has refused the last copy, which the next step does not repeat.
    pub(crate) fn has_no_room(&self) -> bool {
        self.has_no_room
    }

    /// Lets the next step try again what a full disk has refused.
    pub(crate) fn try_again(&mut self) {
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
        let log_file = copy.log_file;
        let mut finished = std::mem::take(&mut copy.finished);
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

    /// Returns what is to be copied, and notes what is lost with the file.
    fn choose(&mut self, history: &History, deletion: Deletion<'_>) -> Result<Vec<Portion>, StoreError> {
        let Deletion { now_ms, of_log, holds, shares, .. } = deletion;
        let rules = history.rules();
        let mut wanted = Vec::new();
        let log_file = self.log_file;
        let is_held = |topic: &str| holds.get(topic).is_some_and(|from| *from <= log_file);
        let kept_from_ms = |topic: &str| match rules.get(topic).copied().unwrap_or(Keep::AtLeast(of_log)) {
            Keep::AtLeast(_) if is_held(topic) => i64::MIN,
            keep => history.kept_from_ms(now_ms, keep.time(of_log)),
        };
        let outliving: BTreeSet<_> = rules.keys().chain(holds.keys().filter(|topic| is_held(topic))).collect();
        // What a finished copy has left out stays lost.
        self.given_up.retain(|topic, _| self.done.contains(topic));
        let claimed: BTreeSet<_> = shares.iter().flat_map(|shares| &shares.claims).map(|claim| &claim.topic).collect();
        for topic in outliving.difference(&claimed) {
            wanted.extend(self.portion(history, topic, kept_from_ms(topic))?);
        }
        let Some(Shares { cause, claims }) = shares else { return Ok(wanted) };
        for claim in claims {
            let Some(portion) = self.portion(history, &claim.topic, kept_from_ms(&claim.topic))? else { continue };
            let (kept, lost) = claim.divide(portion, *cause);
            wanted.extend(kept);
            self.given_up.insert(claim.topic.clone(), (*cause, lost));
        }
        Ok(wanted)
    }

    fn give_up(&mut self, portion: Portion) {
        let lost = portion.count() + self.given_up.get(&portion.topic).map_or(0, |(_, count)| *count);
        self.given_up.insert(portion.topic, (RemovalCause::DiskFull, lost));
    }

    /// A topic's messages in the file, unless they have a copy or were all stored before a time.
    fn portion(&self, history: &History, topic: &str, kept_from_ms: i64) -> Result<Option<Portion>, StoreError> {
        let start = self.log_file;
        let end = start + history.log.files().segment_bytes() as i64;
        if is_light(topic) || self.done.contains(topic) || history.archive.catalog().object(topic, start).is_some() {
            return Ok(None);
        }
        let mut queues = Vec::new();
        let mut has_unexpired = false;
        for queue in history.queues.of_topic(topic).into_iter().filter(|queue| queue.max_physical_offset() > start) {
            let (min, max) = queue.offsets();
            let from = queue.first_at_or_behind(start, min.max(queue.readable().0), max)?;
            let to = queue.first_at_or_behind(end, from, max)?;
            if from < to {
                has_unexpired = has_unexpired || history.offset_by_time(&queue, kept_from_ms, Boundary::Lower)? < to;
                queues.push((queue, from..to));
            }
        }
        if !has_unexpired {
            return Ok(None);
        }
        queues.sort_by_key(|(queue, _)| queue.queue_id());
        Ok(Some(Portion { topic: topic.to_owned(), queues }))
    }

    /// Whether a copy has begun and not ended.
    pub(crate) fn is_copying(&self) -> bool {
        self.copy.is_some()
    }

    fn abandon(&mut self, history: &History) {
        let Some(mut copy) = self.copy.take() else { return };
        copy.stop(&history.archive);
        for listed in copy.finished.iter().filter_map(|(_, listed, _)| listed.as_ref()) {
            history.archive.discard(copy.log_file, listed.number);
        }
    }

    /// Reports what went with the file.
    pub(crate) fn file_deleted(&mut self, history: &History) {
        debug_assert!(!self.is_copying(), "a log file is deleted only once its copy has ended");
        let Self { damaged, given_up, .. } = std::mem::take(self);
        for (topic, count) in damaged {
            history.note_removal(&topic, RemovalCause::Damaged, count);
        }
        for (topic, (cause, count)) in given_up {
            history.note_removal(&topic, cause, count);
        }
    }
}
