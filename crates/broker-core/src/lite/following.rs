//! Derives the state and the index from the log: at the start, on a slave, and before a broker serves as the master.

use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::Ordering;

use parking_lot::Mutex;
use rocketmq_codec::message::RecordParts;
use rocketmq_env::{Clock, Fs, Unparker};
use rocketmq_store::{LitePlace, MessageStore, StoreError};

use super::reading::index_entry;
use super::state::State;
use super::{Coverage, INDEX, Lite, checkpoint};
use crate::error::{Attempt, BrokerError};
use crate::index::{Files, Index, Restoration};
use crate::meta::Meta;
use crate::names;
use crate::persist::follower::Follower;
use crate::waiters::QueueWaiters;

/// How much of the log is read under a lock.
pub(super) const STEP_BYTES: u64 = 4 << 20;
/// A broker takes up writing only once it has read its log, unless more than this is missing.
const MAX_AWAITED_BYTES: i64 = 1 << 30;

fn add_to_index(index: &mut Index<Coverage>, record: &RecordParts<'_>) {
    if let Some(place) = LitePlace::of(record) {
        index.insert(index_entry(place, record.physical_offset()), 0);
    }
}

impl Lite {
    pub(crate) fn open(
        fs: &Arc<dyn Fs>,
        clock: Arc<dyn Clock>,
        store: Arc<MessageStore>,
        meta: Arc<Meta>,
        waiters: Arc<QueueWaiters>,
    ) -> Result<Arc<Self>, BrokerError> {
        let (file, loaded) = checkpoint::open(fs, &store)?;
        let (has_state, state) = (loaded.is_some() || file.damage.is_some(), loaded.unwrap_or_default());
        let lite = Arc::new(Self {
            fs: Arc::clone(fs),
            clock,
            store,
            meta,
            waiters,
            following: Mutex::default(),
            index_files: Mutex::default(),
            checkpoint: file,
            state: state.into(),
            index: Mutex::default(),
            archive_copies: Arc::default(),
            is_active: false.into(),
            is_writer: false.into(),
            serving_since: None.into(),
            needs_snapshot_before: i64::MAX.into(),
            count: 0.into(),
            follower: Default::default(),
            server: Mutex::default(),
        });
        let weak = Arc::downgrade(&lite);
        lite.waiters.set_announcer(move |confirmed| {
            if let Some(lite) = weak.upgrade() {
                let mut state = lite.state.lock();
                state.announce(confirmed);
                lite.publish(&mut state);
            }
        });
        if has_state || lite.meta.topics.has_had_lite() {
            lite.load_index()?;
        }
        Ok(lite)
    }

    /// No record before this position concerns a lite topic.
    fn first_position(&self) -> Result<i64, StoreError> {
        // The end first: a record that is not in its queue yet is one of this broker's, and so of no lite topic.
        let mut position = self.store.max_physical_offset();
        for topic in self.parents().iter().map(String::as_str).chain([names::LITE_TOPIC_LOG]) {
            for queue in self.store.queues_of(topic) {
                let first = self.store.entries(topic, queue.queue_id(), 0, 1)?;
                position = first.iter().fold(position, |least, entry| least.min(entry.physical_offset));
            }
        }
        Ok(position.max(self.store.min_physical_offset()))
    }

    /// Those of the topic table, and those that have had lite topics.
    fn parents(&self) -> Vec<String> {
        let topics = self.meta.topics.all();
        let mut parents: Vec<_> = topics.iter().filter(|it| it.is_lite()).map(|it| it.name().to_owned()).collect();
        parents.extend(self.state.lock().parents.keys().map(ToString::to_string));
        parents.sort_unstable();
        parents.dedup();
        parents
    }

    fn load_index(&self) -> Result<(), StoreError> {
        let mut files = self.index_files.lock();
        if files.is_some() {
            return Ok(());
        }
        let (first, log_start) = (self.first_position()?, self.store.min_physical_offset());
        let begin = |index: &mut Index<Coverage>| {
            index.facts.gap_end = log_start;
            Ok(first)
        };
        let (loaded, mut index) = Files::load(&self.fs, INDEX, (&self.store, &self.meta.config().events), begin)?;
        let mut state = self.state.lock();
        if state.applied.is_none() {
            (state.applied, state.needs_snapshot, index.facts.gap_end) = (Some(first), log_start > 0, log_start);
        }
        (*self.index.lock(), *files) = (index, Some(loaded));
        self.is_active.store(true, Ordering::Release);
        self.publish(&mut state);
        Ok(())
    }

    /// Begins to keep lite topics, if there is a parent.
    pub(crate) fn activate(&self) -> Attempt {
        if !self.is_active() && self.meta.topics.has_had_lite() {
            // Another caller may be doing the same, and is waited for.
            self.load_index()?;
            self.wake_follower();
        }
        Ok(())
    }

    /// Names the master's service, which is woken when this broker begins to serve.
    pub(crate) fn set_server(&self, service: Option<Unparker>) {
        *self.server.lock() = service;
    }

    pub(crate) fn wake_follower(&self) {
        self.follower.get().inspect(|service| service.unpark());
    }

    /// Says whether all records come through [`put`](Self::put) and the state from now on.
    pub(crate) fn set_writer(&self, is_writer: bool) {
        {
            let mut state = self.state.lock();
            self.is_writer.store(is_writer, Ordering::Release);
            if !is_writer && self.serving_since.write().take().is_some() {
                state.applied = Some(self.store.max_physical_offset());
                self.index.lock().resume_following(&self.store);
                state.resign();
                self.publish(&mut state);
            }
        }
        // The service continues after a failure, and reports it.
        let _ = self.activate().and_then(|()| self.catch_up(MAX_AWAITED_BYTES));
        self.wake_follower();
    }

    /// Lets a writer serve at once, unless it has more than `max_bytes` to read.
    pub(super) fn catch_up(&self, max_bytes: i64) -> Attempt {
        if !self.is_active() || !self.is_writer.load(Ordering::Acquire) {
            return Ok(());
        }
        let (applied, end) = (self.state.lock().applied, self.store.max_physical_offset());
        let (indexed, lacks_archive) = {
            let index = self.index.lock();
            (index.position(&self.store), index.facts.gap_end > 0)
        };
        let is_archived = |parent: &String| self.store.archived_bytes(parent) > 0;
        if end - indexed.min(applied.unwrap_or(end)) > max_bytes
            || lacks_archive && self.parents().iter().any(is_archived)
        {
            return Ok(());
        }
        while !self.follow(true)? {}
        Ok(())
    }

    /// Reads the next records, and returns whether none are left. A writer then begins to serve.
    pub(super) fn follow(&self, only_as_writer: bool) -> Attempt<bool> {
        let _following = self.following.lock();
        // The driver keeps only its own calls away from a truncation.
        if only_as_writer && !self.is_writer.load(Ordering::Acquire) {
            return Ok(true);
        }
        let (is_full, lacks_archive) = {
            let index = self.index.lock();
            (index.is_full(), index.facts.gap_end > 0)
        };
        if is_full {
            self.write_index(false)?;
        }
        let is_copying = self.store.is_archive_incomplete() || Arc::strong_count(&self.archive_copies) > 1;
        let is_complete = !is_copying || self.is_writer.load(Ordering::Acquire);
        if lacks_archive && is_complete {
            self.read_archive()?;
        }
        let state = &mut *self.state.lock();
        let Some(from) = state.applied else { return Ok(true) };
        let (index, store, end) = (&mut *self.index.lock(), &*self.store, self.store.max_physical_offset());
        let indexed_from = index.position(store);
        state.apply_log(store, end.min(from + STEP_BYTES as i64))?;
        let is_indexed = index.follow(store, (STEP_BYTES, false), add_to_index)?;
        let log_start = store.min_physical_offset();
        if indexed_from < log_start {
            index.facts.gap_end = log_start;
        }
        state.forget_deleted(store);
        let is_done = is_indexed && state.applied >= Some(end) && (index.facts.gap_end == 0 || !is_complete);
        // A writer appends nothing for lite topics until it serves them.
        if is_done && self.is_writer.load(Ordering::Acquire) && index.facts.gap_end == 0 {
            index.stop_following();
            self.begin_serving(state);
        }
        self.publish(state);
        Ok(is_done)
    }

    fn begin_serving(&self, state: &mut State) {
        let (now, State { parents, called, .. }) = (self.clock.uptime(), &mut *state);
        for group in parents.values_mut().flat_map(|parent| parent.groups.values_mut()) {
            group.members.values_mut().for_each(|member| member.seen = now);
            group.offer_all(called);
        }
        (state.applied, state.needs_snapshot, *self.serving_since.write()) = (None, false, Some(now));
        self.server.lock().iter().for_each(Unparker::unpark);
    }

    /// Indexes the archived records that were not seen in the log. A state that is rebuilt gets them too.
    fn read_archive(&self) -> Attempt {
        let before = self.index.lock().facts.gap_end;
        let add = |record: &RecordParts<'_>| {
            if let Some(place) = LitePlace::of(record) {
                let mut state = self.state.lock();
                if state.needs_snapshot {
                    state.apply_archived(place, record.physical_offset());
                }
                add_to_index(&mut self.index.lock(), record);
            }
        };
        self.each_archived(before, add, || {
            let is_due = self.index.lock().should_be_written();
            if is_due { self.write_index(false) } else { Ok(()) }
        })?;
        let mut index = self.index.lock();
        index.facts.gap_end = if index.facts.gap_end == before { 0 } else { index.facts.gap_end };
        Ok(())
    }

    /// Shows `visit` the archived records of all parents that were before a position of the log, and calls `pause` after each batch.
    fn each_archived(
        &self,
        before: i64,
        mut visit: impl FnMut(&RecordParts<'_>),
        pause: impl Fn() -> Attempt,
    ) -> Attempt {
        let store = &*self.store;
        for (parent, queue) in
            self.parents().iter().flat_map(|it| store.queues_of(it).into_iter().map(move |of| (it, of)))
        {
            let (mut offset, mut is_past) = (0, false);
            while !is_past && store.is_archived(parent, queue.queue_id(), offset) {
                let read = store.get_each(parent, queue.queue_id(), offset, 1_024, usize::MAX, None, |record| {
                    is_past = record.physical_offset() >= before;
                    if !is_past {
                        visit(record);
                    }
                })?;
                offset = read.next_begin_offset.max(offset + 1);
                pause()?;
            }
        }
        Ok(())
    }

    pub(crate) fn has_index_files(&self) -> bool {
        self.index.lock().has_files()
    }

    /// Checks a part of the index, and restores a file that is damaged. Returns its path. Blocks until that is done, or `is_stopping`.
    pub(crate) fn restore_index(&self, is_stopping: impl Fn() -> bool) -> Attempt<Option<PathBuf>> {
        let Some(mut restoration) = Restoration::find(&self.index)? else { return Ok(None) };
        let offer = |restoration: &mut Restoration, record: &RecordParts<'_>| {
            LitePlace::of(record)
                .into_iter()
                .for_each(|place| restoration.offer(index_entry(place, record.physical_offset())));
        };
        // The log first: what leaves it meanwhile is in the archive by then.
        if !restoration.read_log(&self.store, self.first_position()?, offer, &is_stopping)? {
            return Ok(None);
        }
        let pause = || if is_stopping() { Err("the broker is stopping".into()) } else { Ok(()) };
        self.each_archived(i64::MAX, |record| offer(&mut restoration, record), pause)?;
        Ok(self.index_files.lock().as_mut().map(|files| files.restore(&self.index, restoration)).transpose()?)
    }

    /// Runs `restore`, which makes archived records readable, and has them indexed afterwards. `before` returns the position before
    /// which a parent gets records back. That is saved first, so that a restart in between does not skip them.
    pub(crate) fn restoring(
        &self,
        before: impl Fn(&str) -> Option<i64>,
        restore: impl FnOnce() -> Result<(), StoreError>,
    ) -> Attempt {
        self.activate()?;
        let Some(before) = self.parents().iter().filter_map(|parent| before(parent)).max() else {
            return Ok(restore()?);
        };
        // Otherwise a concurrent read of the archive could miss the records and still close the gap.
        let _following = self.following.lock();
        if let Some(files) = &mut *self.index_files.lock() {
            let saved = files.raise_facts(&self.index, Coverage { gap_end: before });
            saved.map_err(|error| format!("the files in lite/ cannot be written: {error}"))?;
        }
        Ok(restore()?)
    }

    /// A slave does not index its archive until the result is dropped.
    pub(crate) fn defer_archive(&self) -> Arc<()> {
        Arc::clone(&self.archive_copies)
    }
}
