//! The history of each topic: its records in the archive and in the log, from its cutoff on.

mod archiving;
mod expiry;
mod ledger;
mod read;
mod shares;

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::ops::Range;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use parking_lot::{Mutex, RwLock};
use rocketmq_env::Fs;
use rocketmq_log::LogReader;

use crate::StoreError;
use crate::archive::{Archive, Description, Listed};
use crate::cold::ColdReads;
use crate::cutoffs::{COPIES_SUFFIX, Cutoffs, copies_of, name_of_queue, scope_of};
use crate::deletion::DeletedTopics;
use crate::integrity::Integrity;
use crate::queue::Queue;
use crate::queues::Queues;
pub(crate) use archiving::{Archiving, Deletion, Progress};
pub(crate) use expiry::ExpiryRound;
pub use expiry::{Expiry, ExpiryLimits};
use ledger::Ledger;
pub use ledger::TopicSize;
pub use read::TopicUsage;
pub use shares::ReadOffsets;
pub(crate) use shares::{Remedy, Shares, Shortage};

/// How long a topic's messages are kept after they were stored.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Keep {
    /// No shorter and no longer, whatever becomes of their log file.
    Exactly(Duration),
    /// For this time, or as long as the log keeps them if that is longer.
    AtLeast(Duration),
}

impl Keep {
    /// The time, given that of the log's files.
    pub fn time(self, of_log: Duration) -> Duration {
        match self {
            Self::Exactly(time) => time,
            Self::AtLeast(time) => time.max(of_log),
        }
    }
}

/// The topics that have a retention of their own.
pub type RetentionRules = Arc<BTreeMap<String, Keep>>;

/// By topic: the start of the log file with the oldest message that a reader has yet to finish. From there on the
/// topic's messages do not expire, unless it has an [exact](Keep::Exactly) retention.
pub type Holds = Arc<BTreeMap<String, i64>>;

type Source<T> = RwLock<Option<Box<dyn Fn() -> T + Send + Sync>>>;

/// Why messages were removed before their topic's retention had ended.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum RemovalCause {
    /// To make room.
    DiskFull,
    /// The log had reached its size limit, and they were unread.
    LogTooLarge,
    /// Their records could not be copied from the log.
    Damaged,
    /// Their file was not in the archive when the store was opened.
    FileMissing,
}

impl std::fmt::Display for RemovalCause {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(match self {
            Self::DiskFull => "the disk is full; free space, or shorten the retention of large topics",
            Self::LogTooLarge => {
                "they were unread when the commit log reached commitLogMaxBytes; raise that, or give the topic a retention of its own"
            }
            Self::Damaged => "their records in the commit log were damaged; check the disk",
            Self::FileMissing => "their file is missing from archive/",
        })
    }
}

/// The parts that hold it, and the changes that span them.
pub(crate) struct History {
    log: LogReader,
    pub(crate) integrity: Integrity,
    pub(crate) cold: ColdReads,
    queues: Arc<Queues>,
    deleted_topics: Arc<DeletedTopics>,
    pub(crate) archive: Archive,
    pub(crate) cutoffs: Arc<Cutoffs>,
    /// Held during every change. It is taken after the locks of deletion and of housekeeping.
    state: Mutex<State>,
    pub(crate) rules: Source<RetentionRules>,
    pub(crate) expiry: Source<Expiry>,
    pub(crate) read_offsets: Source<ReadOffsets>,
    pub(crate) holds: Source<Holds>,
    /// Counts that the store's owner has not taken yet.
    pub(crate) removals: Mutex<BTreeMap<(String, RemovalCause), i64>>,
    /// The topics with objects that no manifest listed at the start.
    pub(crate) rescued: BTreeSet<String>,
    pub(crate) ledger: Ledger,
}

#[derive(Debug, Default)]
struct State {
    /// By topic: a store time that none of its readable messages precedes.
    oldest_ms: HashMap<String, i64>,
    /// How often the log was truncated.
    truncations: u64,
    /// The uptime at which expiry last saved the cutoffs, with its time and its rules then.
    saved: Option<(Duration, i64, RetentionRules)>,
}

impl std::fmt::Debug for History {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("History").field("cutoffs", &self.cutoffs).finish_non_exhaustive()
    }
}

impl History {
    /// Loads cutoffs and archive for a recovered log. Files that do not belong to it are added to `strays`.
    pub(crate) fn load(
        fs: &Arc<dyn Fs>,
        root: &Path,
        integrity: Integrity,
        queues: Arc<Queues>,
        deleted_topics: Arc<DeletedTopics>,
        strays: &mut Vec<PathBuf>,
    ) -> Result<Self, StoreError> {
        let log = integrity.log.clone();
        let cutoffs = Arc::new(Cutoffs::load(Arc::clone(fs), root, log.end() as i64)?);
        let (archive, mut findings) = Archive::load(fs, root, &log, &queues)?;
        let (state, rules, expiry, read_offsets, removals, rescued, ledger) = Default::default();
        let mut history = Self {
            log,
            integrity,
            queues,
            deleted_topics,
            archive,
            cutoffs,
            state,
            rules,
            expiry,
            read_offsets,
            holds: Source::default(),
            removals,
            cold: ColdReads::default(),
            rescued,
            ledger,
        };
        strays.append(&mut findings.strays);
        strays.append(&mut findings.damaged);
        for (path, Listed { number, description }) in findings.foreign {
            match history.is_obsolete(&description) {
                true => history.archive.discard(description.log_file, number),
                false => strays.push(path),
            }
        }
        for description in findings.missing.iter().filter(|description| !history.is_obsolete(description)) {
            let count = description.runs.iter().map(|run| i64::from(run.count)).sum();
            history.note_removal(&description.topic, RemovalCause::FileMissing, count);
        }
        for topic in history.archived_topics() {
            history.archive.remove_while(&topic, |description| history.is_obsolete(description));
            if !history.continues_archive(&topic)? {
                strays.append(&mut history.archive.detach(&topic)?);
            }
        }
        findings.rescued.retain(|it| history.archive.catalog().object(&it.topic, it.log_file).is_some());
        history.rescued = findings.rescued.into_iter().map(|description| description.topic).collect();
        history.refresh_all()?;
        Ok(history)
    }

    pub(crate) fn archived_topics(&self) -> Vec<String> {
        let mut topics: Vec<_> = self.archive.catalog().topics().map(|(topic, _)| topic.to_owned()).collect();
        topics.sort_unstable();
        topics
    }

    fn log_start(&self) -> i64 {
        self.log.start() as i64
    }

    /// The deleted topics that have no record, copy or cutoff left from before their deletion.
    /// What other topics have archived does not count, or one long retention would keep every deletion for as long.
    pub(crate) fn obsolete_deletions(&self) -> Vec<String> {
        // The log first: what leaves it meanwhile is in the archive by then.
        let log_start = self.log_start();
        let copy_topics = self.archived_topics().into_iter().filter(|topic| holds_copies(topic));
        let copies_start = copy_topics.filter_map(|topic| self.archive.start_of(&topic)).min();
        let common_start = [copies_start, self.archive.removed_start()].into_iter().flatten().fold(log_start, i64::min);
        let is_obsolete = |topic: &String, end: &mut i64| {
            let start = self.archive.start_of(topic).map_or(common_start, |own| own.min(common_start));
            // Expiry drops such a cutoff, and needs the deletion for that.
            let has_old_cutoff =
                [topic, &copies_of(topic)].iter().any(|name| (1..=*end).contains(&self.cutoffs.of(name)));
            *end <= start && !has_old_cutoff
        };
        let mut deletions = self.deleted_topics.all().topic_table;
        deletions.retain(is_obsolete);
        deletions.into_keys().collect()
    }

    /// Whether an object's topic was deleted, or all its messages are before the cutoff.
    pub(crate) fn is_obsolete(&self, description: &Description) -> bool {
        let (topic, last) = (&description.topic, description.last_physical_offset());
        last < self.cutoffs.of(topic) || self.deleted_topics.covers(topic, last)
    }

    /// Queue id and offsets of each run of an object, without the messages that have expired or were purged.
    fn readable_runs(&self, description: &Description) -> impl Iterator<Item = (i32, Range<i64>)> {
        description.runs.iter().map(|run| {
            let from = self.queues.find(&description.topic, run.queue_id).map_or(0, |queue| queue.readable().0);
            (run.queue_id, from.clamp(run.first_offset, run.end_offset())..run.end_offset())
        })
    }

    fn count_readable(&self, description: &Description) -> i64 {
        self.readable_runs(description).map(|(_, offsets)| offsets.end - offsets.start).sum()
    }

    /// False if the log was lost, or Apache's broker has recreated the topic, which it does not record.
    fn continues_archive(&self, topic: &str) -> Result<bool, StoreError> {
        let catalog = self.archive.catalog();
        for queue_id in catalog.queue_ids(topic) {
            let Some((_, run)) = catalog.runs_from(topic, queue_id, 0).next_back() else { continue };
            let (queue, last) = (self.queues.find(topic, queue_id), run.last.physical_offset);
            let Some(queue) = queue.filter(|queue| queue.max_offset() > 0) else {
                if last >= self.log.end() as i64 {
                    return Ok(false);
                }
                continue;
            };
            let is_other = queue.unit_at(run.end_offset() - 1)?.is_some_and(|unit| unit.physical_offset != last);
            if is_other || queue.max_offset() < run.end_offset() {
                return Ok(false);
            }
        }
        Ok(true)
    }

    fn note_removal(&self, topic: &str, cause: RemovalCause, count: i64) {
        if count > 0 {
            *self.removals.lock().entry((topic.to_owned(), cause)).or_default() += count;
        }
    }

    /// The offset of a queue's first message at or after a log position.
    fn first_offset_from(&self, queue: &Queue, position: i64) -> Result<i64, StoreError> {
        if position <= 0 {
            return Ok(0);
        }
        let (min, max) = queue.offsets();
        let in_log = queue.first_at_or_behind(position, min, max)?;
        let archived =
            self.archive.first_where(queue.topic(), queue.queue_id(), |it| it.physical_offset >= position)?;
        // Before the log's first message, a replica may get more from its master.
        let is_open = in_log == min && position < self.log_start();
        Ok(archived.unwrap_or(if is_open { queue.archive_end() } else { in_log }))
    }

    /// Lets a topic's queues follow the archive. It reads no file.
    fn refresh_archived(&self, topic: &str) -> Result<(), StoreError> {
        let queue_ids = self.archive.catalog().queue_ids(topic);
        queue_ids.into_iter().try_for_each(|queue_id| self.queues.get(topic, queue_id).map(drop))?;
        for queue in self.queues.of_topic(topic) {
            queue.set_archived(self.archive.catalog().offsets(topic, queue.queue_id()));
        }
        Ok(())
    }

    /// Sets the cutoff of a topic or queue in memory, and removes the objects before it. After a failure it can be
    /// repeated.
    fn set_cutoff(&self, name: &str, position: i64) -> Result<(), StoreError> {
        let (topic, only) = scope_of(name);
        self.refresh_archived(topic)?;
        for queue in self.queues.of_topic(topic) {
            let other = match only {
                None => self.cutoffs.of(&name_of_queue(topic, queue.queue_id())),
                Some(queue_id) if queue_id == queue.queue_id() => self.cutoffs.of(topic),
                Some(_) => continue,
            };
            queue.set_cutoff(self.first_offset_from(&queue, position.max(other))?);
        }
        self.cutoffs.set(name, position);
        self.archive.remove_while(topic, |description| self.is_obsolete(description));
        self.refresh_archived(topic)
    }

    fn refresh(&self, topic: &str) -> Result<(), StoreError> {
        self.set_cutoff(topic, self.cutoffs.of(topic))
    }

    fn refresh_all(&self) -> Result<(), StoreError> {
        let mut topics: BTreeSet<_> = self.cutoffs.all().keys().map(|name| scope_of(name).0.to_owned()).collect();
        topics.extend(self.archived_topics());
        topics.iter().try_for_each(|topic| self.refresh(topic))
    }

    /// Raises the cutoff of a topic or queue in memory, at most to the end of the log.
    pub(crate) fn raise_cutoff(&self, topic: &str, position: i64) -> Result<(), StoreError> {
        let (_changing, position) = (self.state.lock(), position.min(self.log.end() as i64));
        if position > self.cutoffs.of(topic) { self.set_cutoff(topic, position) } else { Ok(()) }
    }

    /// Durably lowers the cutoffs that are above those given.
    pub(crate) fn lower_cutoffs(&self, limits: &BTreeMap<String, i64>) -> Result<(), StoreError> {
        let mut state = self.state.lock();
        let deletions = self.deleted_topics.all().topic_table;
        for (topic, &own) in &*self.cutoffs.all() {
            // The other replica forgets the cutoff of a deleted topic's retries when its own log has lost them.
            let deleted_to = topic.strip_suffix(COPIES_SUFFIX).and_then(|origin| deletions.get(origin));
            let limit = limits.get(topic).max(deleted_to).copied().unwrap_or(0);
            if limit < own {
                state.oldest_ms.remove(topic);
                self.set_cutoff(topic, limit)?;
            }
        }
        self.cutoffs.save()
    }

    /// Durably adds finished objects of one log file, unless they have become obsolete.
    fn commit(&self, state: &mut State, log_file: i64, mut objects: Vec<Listed>) -> Result<(), StoreError> {
        for obsolete in objects.extract_if(.., |listed| self.is_obsolete(&listed.description)) {
            self.archive.discard(log_file, obsolete.number);
        }
        let topics: Vec<_> = objects.iter().map(|listed| listed.description.topic.clone()).collect();
        let _move = rocketmq_env::event_loop::Move::begin();
        if !objects.is_empty() {
            self.archive.commit(log_file, objects)?;
        }
        for topic in &topics {
            state.oldest_ms.remove(topic);
            self.refresh_archived(topic)?;
        }
        Ok(())
    }

    /// Adds a finished object that was copied from another replica.
    pub(crate) fn install(&self, listed: Listed) -> Result<(), StoreError> {
        let (state, topic) = (&mut *self.state.lock(), listed.description.topic.clone());
        self.commit(state, listed.description.log_file, vec![listed])?;
        // It may fill a gap, which no offset of its queues shows.
        self.refresh(&topic).map(|()| self.ledger.forget(&topic))
    }

    /// Follows the deletion of a topic.
    pub(crate) fn forget_deleted(&self, topic: &str) -> Result<(), StoreError> {
        let _changing = self.state.lock();
        self.archive.remove_while(topic, |description| self.is_obsolete(description));
        self.ledger.forget(topic);
        self.refresh_archived(topic)?;
        // Retention repeats and reports a failure, and the next start finds the objects obsolete.
        let _ = self.archive.tidy();
        Ok(())
    }

    /// Takes a topic out of the archive, and returns the files in which its records stay.
    pub(crate) fn detach(&self, topic: &str) -> Result<Vec<PathBuf>, StoreError> {
        let _changing = self.state.lock();
        let files = self.archive.detach(topic)?;
        self.refresh_archived(topic).map(|()| files)
    }

    /// Durably follows a truncation of the log at `end`, before that happens.
    pub(crate) fn before_cut(&self, end: i64) -> Result<(), StoreError> {
        let mut state = self.state.lock();
        (state.truncations, state.oldest_ms) = (state.truncations + 1, HashMap::new());
        let log_file = end - end % self.log.files().segment_bytes() as i64;
        for topic in self.archived_topics() {
            let starts: Vec<_> = self.archive.catalog().objects_of(&topic).map(|it| it.description.log_file).collect();
            starts.into_iter().filter(|start| *start >= log_file).for_each(|start| self.archive.remove(&topic, start));
            self.refresh_archived(&topic)?;
        }
        self.archive.tidy()
    }

    /// Durably follows a truncation of the log and its queues.
    pub(crate) fn after_cut(&self) -> Result<(), StoreError> {
        let (_changing, end) = (self.state.lock(), self.log.end() as i64);
        self.ledger.forget_all();
        for (topic, _) in self.cutoffs.all().iter().filter(|(_, position)| **position > end) {
            self.set_cutoff(topic, end)?;
        }
        self.cutoffs.save()
    }
}

/// Whether a topic has a group's retries or dead letters, which are copies of the messages of other topics.
fn holds_copies(topic: &str) -> bool {
    topic.starts_with("%RETRY%") || topic.starts_with("%DLQ%")
}
