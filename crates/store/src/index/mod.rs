//! Finding messages by key: index files beside the log, in Apache's format, and the thread that writes them.
//! (`IndexService`)
//!
//! The indexer follows the writers with its own position in the commit log, so puts never wait for it: an index that
//! cannot be written lags, and reads the log later for the keys that were not handed over.
//! It polls every [`INTERVAL`]. A query first lets it catch up, and fails if it cannot.
//!
//! A file is synced when it is full, and then the checkpoint advances. The file being written has [its own](mark)
//! checkpoint. After an unclean stop it keeps the items that this covers, and the rest is indexed again from the log in
//! the background. So is any file that is inconsistent with the log, or has a page that does not match [its
//! checksum](sums).

mod active;
mod check;
mod file;
mod layout;
mod load;
mod mark;
mod scan;
mod sizes;
mod sums;
#[cfg(test)]
mod tests;

use std::io;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, OnceLock};
use std::thread;
use std::time::Duration;

use chrono::DateTime;
use parking_lot::{Mutex, RwLock};
use rocketmq_env::{Clock, Parker, Worker};
use rocketmq_log::{LogError, LogReader, io_failed};

use crate::append_cache::AppendCaches;
use crate::checkpoint::StoreCheckpoint;
use crate::commit_log::MAPPED_READ_BYTES;
use crate::health::Health;
use crate::history::History;
use crate::keys::{Entry, IndexKey};
use crate::{StoreConfig, StoreError};
use active::ActiveFile;
pub(crate) use check::{IndexCheck, IndexFault};
use file::{IndexFile, Search};
use layout::Header;
pub(crate) use layout::Layout;
pub(crate) use load::{CheckContext, IndexFiles};
use scan::Scanner;
pub(crate) use sizes::layout_on_disk;

/// How often the indexer looks for new messages.
const INTERVAL: Duration = Duration::from_millis(200);
/// The most bytes of the log that a query or a clean shutdown waits for the indexer to read.
const CATCH_UP_BYTES: u64 = 512 * 1024 * 1024;
/// How many damaged files one operation has rebuilt before it gives up, as on a disk that damages each new file.
const MAX_REBUILDS: usize = 3;

/// The result of a key lookup. (`QueryOffsetResult`)
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct QueryResult {
    /// Where in the commit log the messages begin, ascending.
    pub physical_offsets: Vec<i64>,
    /// Store timestamp of the last message that is indexed, 0 without any.
    pub index_last_update_timestamp: i64,
    /// Its place in the commit log.
    pub index_last_update_phy_offset: i64,
}

/// The index of a running store.
#[derive(Debug)]
pub(crate) struct Index {
    clock: Arc<dyn Clock>,
    log: LogReader,
    history: Arc<History>,
    append_caches: Arc<AppendCaches>,
    checkpoint: Arc<StoreCheckpoint>,
    health: Arc<Health>,
    max_count: usize,
    /// Written by a truncation, which reuses the numbers of items. Read by whoever uses a file without `state`.
    uncut: RwLock<()>,
    state: Mutex<State>,
    stopping: AtomicBool,
    /// Nothing may be written yet.
    is_held: AtomicBool,
    /// The indexer, unless messages are not to be indexed.
    worker: OnceLock<Worker>,
}

#[derive(Debug)]
struct State {
    /// The inactive files. The last may not be full.
    files: IndexFiles,
    /// The file being written, after them.
    active: Option<ActiveFile>,
    scanner: Scanner,
    /// Entries that were scanned and are in no file yet.
    pending: Vec<Entry>,
    /// Place of the last message that earlier runs indexed.
    resumed: i64,
    /// The directory may belong to another store already.
    is_released: bool,
}

impl Index {
    /// Resumes where the files end, at the start of the log if there are none; if `is_held`, not before
    /// [`advance`](Index::advance).
    pub(crate) fn start(
        clock: Arc<dyn Clock>,
        config: &StoreConfig,
        (history, append_caches): (Arc<History>, Arc<AppendCaches>),
        checkpoint: Arc<StoreCheckpoint>,
        health: Arc<Health>,
        files: IndexFiles,
        is_held: bool,
    ) -> io::Result<Arc<Self>> {
        let mut state = State {
            files,
            active: None,
            scanner: Scanner::default(),
            pending: Vec::new(),
            resumed: 0,
            is_released: false,
        };
        state.resume();
        let index = Arc::new(Self {
            clock,
            log: history.integrity.log.clone(),
            history,
            append_caches,
            checkpoint,
            health,
            max_count: config.max_msgs_num_batch,
            uncut: RwLock::default(),
            state: Mutex::new(state),
            stopping: AtomicBool::new(false),
            is_held: AtomicBool::new(is_held),
            worker: OnceLock::new(),
        });
        if config.message_index_enable {
            let worker = Worker::start("rocketmq-index", Parker::new(&index.clock), INTERVAL, {
                let index = Arc::clone(&index);
                move |_| {
                    index.work();
                    INTERVAL
                }
            })?;
            // Set once.
            let _ = index.worker.set(worker);
        }
        Ok(index)
    }

    fn work(&self) {
        let is_stopping = || self.stopping.load(Ordering::Acquire);
        // Failures are retried, and reported at the latest on a clean shutdown.
        while !is_stopping() && !self.is_held() && matches!(self.rebuilding(|| self.step()), Ok(Some(_))) {
            // Housekeeping does this too, but may be busy writing the tails of many queues.
            self.log.files().release_maps(MAPPED_READ_BYTES);
            // Yield: the indexer works in long bursts, while other threads run briefly but depend on each other.
            thread::yield_now();
        }
    }

    fn is_held(&self) -> bool {
        self.is_held.load(Ordering::Acquire)
    }

    /// Files may be written from now on.
    pub(crate) fn advance(&self) {
        self.is_held.store(false, Ordering::Release);
    }

    /// Stops the indexer.
    pub(crate) fn stop(&self) {
        self.stopping.store(true, Ordering::Release);
        if let Some(worker) = self.worker.get() {
            worker.stop();
        }
    }

    /// Indexes what is left, and makes all files durable.
    pub(crate) fn close(&self) -> Result<(), StoreError> {
        match self.rebuilding(|| self.catch_up(CATCH_UP_BYTES)) {
            // The next start resumes from here.
            Ok(()) | Err(StoreError::IndexBehind { .. }) => self.seal(&mut self.state.lock()),
            Err(error) => Err(error),
        }
    }

    /// Makes the items of the file being written durable, so that a power cut does not lose them. One thread calls this.
    pub(crate) fn sync_items(&self) -> Result<(), StoreError> {
        let _uncut = self.uncut.read();
        let mut state = self.state.lock();
        let fs = Arc::clone(&state.files.fs);
        let Some(active) = &mut state.active else { return Ok(()) };
        let Some(covered) = active.begin_sync()? else { return Ok(()) };
        active.save_sums(&*fs);
        let file = active.file().clone();
        // Neither the indexer nor queries wait for the disk.
        drop(state);
        file.sync(&*fs).inspect_err(|error| self.health.require_recovery(error))?;
        // After an earlier failure, a sync proves nothing.
        self.health.trusted()?;
        let mut state = self.state.lock();
        let same_file = state.active.as_mut().filter(|active| active.file().path == file.path);
        Ok(same_file.map_or(Ok(()), |active| active.end_sync(&covered))?)
    }

    /// Releases the files. A query in flight can no longer create any.
    pub(crate) fn release(&self) {
        let mut state = self.state.lock();
        state.is_released = true;
        state.files.good.clear();
        state.active = None;
    }

    /// See [`RandomReads::release_pages`](rocketmq_env::RandomReads::release_pages). It does not wait for the indexer.
    pub(crate) fn release_pages(&self) {
        let Some(state) = self.state.try_lock() else { return };
        let files = state.files.good.iter().map(|file| &**file).chain(state.active.as_ref().map(ActiveFile::file));
        files.for_each(|file| file.reads.release_pages());
    }

    /// Places of the newest messages of a topic that may have a key, may be stored between `begin` and `end`, and are `is_match`.
    /// (`IndexService#queryOffset`)
    pub(crate) fn query(
        &self,
        (topic, key): (&str, IndexKey<'_>),
        max_count: usize,
        (begin, end): (i64, i64),
        is_match: &mut dyn FnMut(i64) -> Result<bool, LogError>,
    ) -> Result<QueryResult, StoreError> {
        rocketmq_env::event_loop::assert_outside("the key index");
        let max_count = max_count.min(self.max_count);
        let hash = key.hash(topic);
        let mut search = Search { hash, begin, end, max_count, log_start: 0, is_match, found: Vec::new() };
        let last = self.rebuilding(|| self.search(&mut search))?;
        let mut physical_offsets = search.found;
        physical_offsets.sort_unstable();
        Ok(QueryResult {
            physical_offsets,
            index_last_update_timestamp: last.map_or(0, |last| last.end_timestamp),
            index_last_update_phy_offset: last.map_or(0, |last| last.end_physical_offset),
        })
    }

    /// Searches the files, the newest first. Returns the last header.
    fn search(&self, search: &mut Search<'_>) -> Result<Option<Header>, StoreError> {
        let _uncut = self.uncut.read();
        self.catch_up_for_query()?;
        search.log_start = self.log.start() as i64;
        let (last, files) = self.search_active(search)?;
        for file in files.iter().rev() {
            let searched = file.search(search);
            // Retention may have removed the file during the search, because its messages have left the log.
            if file.header.end_physical_offset < self.log.start() as i64 {
                break;
            }
            searched?;
            if !search.continues_in_older_file(&file.header) {
                break;
            }
        }
        Ok(last)
    }

    /// Runs `attempt`, and again after discarding a damaged file that it has met. The caller holds no lock.
    fn rebuilding<T>(&self, mut attempt: impl FnMut() -> Result<T, StoreError>) -> Result<T, StoreError> {
        let mut rebuilds = 0;
        loop {
            let outcome = attempt();
            let Err(damage) = &outcome else { return outcome };
            if !matches!(damage, StoreError::IndexDamaged { .. }) || rebuilds == MAX_REBUILDS {
                return outcome;
            }
            self.discard(damage)?;
            rebuilds += 1;
        }
    }

    /// Removes a damaged file and all later ones, whose keys the indexer then takes from the log again.
    fn discard(&self, damage: &StoreError) -> Result<(), StoreError> {
        let _alone = self.uncut.write();
        let state = &mut *self.state.lock();
        let (path, _) = damage.place(&state.files.directory);
        let path = path.to_owned();
        let is_active = state.active.as_ref().is_some_and(|active| active.file().path == path);
        // Another query may have met the same damage first.
        if !is_active && state.files.good.iter().all(|file| file.path != path) {
            return Ok(());
        }
        load::report(damage);
        let outcome = state.files.discard_from(&path, state.active.take(), &self.checkpoint);
        // Also after a failure, so that the indexer knows what the files lack.
        state.resume();
        outcome
    }

    /// Searches the file being written. Returns the last header, and the other files if they are to be searched.
    fn search_active(&self, search: &mut Search<'_>) -> Result<(Option<Header>, Vec<Arc<IndexFile>>), StoreError> {
        let state = self.state.lock();
        if let Some(active) = &state.active {
            active.search(search)?;
            if !search.continues_in_older_file(active.header()) {
                return Ok((Some(*active.header()), Vec::new()));
            }
        }
        Ok((state.last_header(), state.files.good.clone()))
    }

    /// Removes the files, never the last, that only index messages before `physical_offset`.
    /// (`IndexService#deleteExpiredFile`)
    pub(crate) fn remove_before(&self, physical_offset: i64) -> Result<(), StoreError> {
        let mut state = self.state.lock();
        let kept = usize::from(state.active.is_none());
        let IndexFiles { fs, good, .. } = &mut state.files;
        let is_expired = |file: &&Arc<IndexFile>| file.header.end_physical_offset < physical_offset;
        let expired = good.iter().take(good.len().saturating_sub(kept)).take_while(is_expired).count();
        let mut removed = 0;
        let outcome = good.iter().take(expired).try_for_each(|file| {
            fs.remove_file(&file.path).map_err(io_failed("remove", &file.path, 0))?;
            removed += 1;
            Ok(())
        });
        good.drain(..removed);
        if removed > 0 {
            state.files.remove_unused_sums(state.active.as_ref());
        }
        outcome.map_err(|error: LogError| error.into())
    }

    /// Follows a log truncation.
    pub(crate) fn cut(&self, end: i64) -> Result<(), StoreError> {
        let _alone = self.uncut.write();
        let state = &mut *self.state.lock();
        if state.last_header().is_none_or(|last| last.end_physical_offset < end) {
            state.pending.retain(|entry| entry.physical_offset < end);
            state.scanner.at = state.scanner.at.min(end as u64);
            return Ok(());
        }
        let outcome = state.files.cut(state.active.take(), (&self.log, end), &self.checkpoint);
        // Also after a failure, so that the indexer knows what the files lack.
        state.resume();
        outcome
    }

    /// Indexes all that the log has now.
    pub(crate) fn build(&self) -> Result<(), StoreError> {
        self.rebuilding(|| self.catch_up(u64::MAX))
    }

    /// Fails unless all that the log has now is indexed, because a query would miss messages.
    fn catch_up_for_query(&self) -> Result<(), StoreError> {
        // A read-only store has stopped its indexer, so a later query would find the index as far behind.
        let max_bytes = if self.stopping.load(Ordering::Acquire) { u64::MAX } else { CATCH_UP_BYTES };
        self.catch_up(max_bytes).map_err(|error| match error {
            StoreError::IndexBehind { .. } | StoreError::IndexDamaged { .. } | StoreError::Closed => error,
            error => StoreError::IndexStalled { source: Box::new(error) },
        })
    }

    /// Indexes what the log has now. Fails at once if that means reading more than `max_bytes` of it.
    fn catch_up(&self, max_bytes: u64) -> Result<(), StoreError> {
        let end = self.log.end();
        if self.worker.get().is_none() || self.state.lock().covers(end) {
            return Ok(());
        }
        // The first step precedes the limit, because it takes all keys that were handed over without reading the log.
        while let Some(at) = self.step()?.filter(|at| *at < end) {
            let bytes = end.saturating_sub(at.max(self.log.start()));
            if bytes > max_bytes {
                return Err(StoreError::IndexBehind { bytes });
            }
        }
        Ok(())
    }

    /// Indexes the keys that were handed over, or about a thousand from the log. Returns the offset up to which indexing is complete, if there may be more to
    /// index.
    fn step(&self) -> Result<Option<u64>, StoreError> {
        let mut state = self.state.lock();
        let state = &mut *state;
        if state.is_released {
            return Err(StoreError::Closed);
        }
        let mut more = true;
        if state.pending.is_empty() {
            more = state.scanner.advance(&self.history.integrity, &self.append_caches.keys, &mut state.pending)?;
            state.drop_resumed();
        }
        while !state.pending.is_empty() {
            // A start on a full disk may still fill the memory of its last file.
            if self.is_held() && !state.has_room() {
                let reason = "the key index has to write a file".to_owned();
                return Err(StoreError::NoRoomToStart { reason });
            }
            self.ensure_capacity(state)?;
            let State { active, pending, .. } = state;
            let taken = active.as_mut().map_or(0, |active| active.append_all(pending));
            pending.drain(..taken);
            if state.active.as_ref().is_some_and(ActiveFile::is_full) && !self.is_held() {
                self.seal(state)?;
            }
        }
        Ok(more.then_some(state.scanner.at))
    }

    /// Ensures that there is an active file with room for an item.
    fn ensure_capacity(&self, state: &mut State) -> Result<(), StoreError> {
        if state.active.as_ref().is_some_and(ActiveFile::is_full) {
            self.seal(state)?;
        }
        let mut active = match state.active.take() {
            Some(active) => active,
            None => self.next_file(state)?,
        };
        let written = if active.tail_is_full() { active.write_items() } else { Ok(()) };
        state.active = Some(active);
        Ok(written?)
    }

    fn next_file(&self, state: &mut State) -> Result<ActiveFile, StoreError> {
        let IndexFiles { fs, directory, layout, good, .. } = &mut state.files;
        let last = good.last().map(|last| &**last);
        if let Some(last) = last.filter(|last| !last.is_full()) {
            let active = ActiveFile::resume(last.clone())?;
            good.pop();
            return Ok(active);
        }
        let path = directory.join(self.name_behind(last));
        Ok(ActiveFile::create(&**fs, path, *layout, last.map(|last| last.header))?)
    }

    /// Local time as `yyyyMMddHHmmssSSS`, or a little more: names must ascend, whatever the clock does.
    /// (`UtilAll#timeMillisToHumanString`)
    fn name_behind(&self, last: Option<&IndexFile>) -> String {
        let now = self.clock.now_ms();
        let local = DateTime::from_timestamp_millis(now + self.clock.utc_offset_ms(now)).unwrap_or_default();
        let name = local.format("%Y%m%d%H%M%S%3f").to_string();
        let next = last
            .and_then(|last| last.path.file_name()?.to_str()?.parse::<u64>().ok())
            .map(|last| format!("{:017}", last + 1));
        next.filter(|next| *next > name).unwrap_or(name)
    }

    /// Makes the file that is being written durable, and updates the checkpoint if it is full.
    fn seal(&self, state: &mut State) -> Result<(), StoreError> {
        state.active.as_mut().map_or(Ok(()), ActiveFile::write)?;
        let Some(active) = state.active.take() else { return Ok(()) };
        active.save_sums(&*state.files.fs);
        if let Err(error) = active.file().sync(&*state.files.fs) {
            // Its state on disk is unknown. It still serves queries, and the next start checks its items.
            self.health.require_recovery(&error);
        }
        let file = active.into_file();
        let (is_full, end_timestamp) = (file.is_full(), file.header.end_timestamp);
        state.files.good.push(file);
        if is_full && self.health.trusted().is_ok() {
            self.checkpoint.index_flushed(end_timestamp)?;
        }
        Ok(())
    }
}

impl State {
    /// Continues where the files end, after a start or a truncation.
    fn resume(&mut self) {
        self.active = self.files.shortened.take();
        self.pending.clear();
        // From the last message itself on: the files may lack some of its keys.
        self.resumed = self.last_header().map_or(0, |last| last.end_physical_offset);
        self.scanner = Scanner::new(u64::try_from(self.resumed).unwrap_or(0));
    }

    /// Whether all messages before `end` are indexed.
    fn covers(&self, end: u64) -> bool {
        self.scanner.at >= end && self.pending.is_empty() && !self.is_released
    }

    /// Whether an item can be added without a write.
    fn has_room(&self) -> bool {
        match &self.active {
            Some(active) => !active.is_full() && !active.tail_is_full(),
            None => self.files.good.last().is_some_and(|last| !last.is_full()),
        }
    }

    fn last_header(&self) -> Option<Header> {
        let active = self.active.as_ref().map(|active| *active.header());
        active.or_else(|| self.files.good.last().map(|file| file.header))
    }

    /// Drops the entries of the first message that the files have already.
    fn drop_resumed(&mut self) {
        let resumed = self.pending.iter().take(self.files.items_of_last);
        let first = resumed.take_while(|entry| entry.physical_offset == self.resumed).count();
        self.pending.drain(..first);
        if first > 0 || !self.pending.is_empty() {
            self.files.items_of_last = 0;
        }
    }
}
