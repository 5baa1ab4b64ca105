//! Opening and closing: the lock, recovery, the threads.

use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU32, Ordering};
use std::time::Duration;

use parking_lot::{Mutex, RwLock};
use rocketmq_env::panics::{FaultDomain, catch};
use rocketmq_env::{Clock, File, FilePool, Fs, OverlayFs, Parker, Worker, open_files_of_pool};
use rocketmq_log::{Appender, Flusher, FlusherOptions, Segments, Space, sync_failed, with_causes};

use super::MessageStore;
use super::fresh_copy::FreshCopy;
use crate::background::Background;
use crate::checkpoint::StoreCheckpoint;
use crate::commit_log::CommitLog;
use crate::deletion::DeletedTopics;
use crate::directory::{check_stopped, io_at, lock, make_root, was_clean};
use crate::disk::Disk;
use crate::dispatch::Dispatcher;
use crate::error::ignore_disk_full;
use crate::health::End;
use crate::history::History;
use crate::index::{CheckContext, Index, IndexFiles};
use crate::integrity::{DamageFile, Integrity, StoredChecksums};
use crate::pending_writes::PendingWrites;
use crate::preallocator::Preallocator;
use crate::queue_syncer::QueueSyncer;
use crate::queues::Queues;
use crate::recover::{FormerEnd, Losses, Recovered, Recovery};
use crate::size_limits::SizeLimits;
use crate::slot_tables::{Hints, NextOffsets};
use crate::{FlushDiskType, StoreConfig, StoreError};

/// Maximum number of open index files.
const INDEX_FILES: usize = 16;

/// A log without checksums gets them for at least this much of its end. The first flush waits for that.
const FIRST_CHECKSUMS_BYTES: u64 = 64 * 1024 * 1024;

/// A log to which another process appends.
pub(crate) struct WrittenLog {
    /// Unlike the store's other file system, it shows the files that the writer creates later.
    pub(crate) fs: Arc<dyn Fs>,
    /// The bytes before this position no longer change.
    pub(crate) end: u64,
}

impl MessageStore {
    /// Locks the directory (created if missing), recovers what is in it, and starts the threads. On a full disk
    /// messages can be read; puts are refused until there is space for the startup writes. Damaged records stay in the
    /// log, and [`damage`](Self::damage) lists them.
    ///
    /// # Errors
    /// [`StoreError::Locked`] if another process or another store has it open, [`StoreError::Log`] for files that are
    /// not those of a store with this configuration.
    pub fn open(config: StoreConfig, fs: Arc<dyn Fs>, clock: Arc<dyn Clock>) -> Result<Arc<Self>, StoreError> {
        Self::open_with_ends(config, fs, clock, Vec::new())
    }

    /// The same after the files of queues with these ends were removed.
    pub(crate) fn open_with_ends(
        config: StoreConfig,
        fs: Arc<dyn Fs>,
        clock: Arc<dyn Clock>,
        former_ends: Vec<FormerEnd>,
    ) -> Result<Arc<Self>, StoreError> {
        FaultDomain::current().run(|| Self::open_in_domain(config, fs, clock, former_ends, None))
    }

    fn open_in_domain(
        mut config: StoreConfig,
        fs: Arc<dyn Fs>,
        clock: Arc<dyn Clock>,
        former_ends: Vec<FormerEnd>,
        written_log: Option<WrittenLog>,
    ) -> Result<Arc<Self>, StoreError> {
        config.check()?;
        let root = config.root.as_path();
        make_root(&*fs, &config)?;
        let lock = lock(&*fs, root)?;
        // Only the holder of the lock may ask: a store that is still closing has yet to remove its abort file.
        let was_clean = was_clean(&*fs, root)?;
        let (mut parts, checksums) = Parts::recover(&config, &fs, &*clock, was_clean, former_ends, written_log)?;
        let index_msg_timestamp = parts.checkpoint.values().index_msg_timestamp;
        // There may be more of them than a process may open.
        let capacity = open_files_of_pool(INDEX_FILES);
        let index_fs: Arc<dyn Fs> = Arc::new(FilePool::new(Arc::clone(&fs), config.root.clone(), capacity));
        let context = CheckContext { log: parts.log.reader(), was_clean, index_msg_timestamp };
        let mut index = IndexFiles::load(index_fs, &config, &context)?;
        parts.strays.append(&mut index.strays);
        // The checkpoint is written again with the pending writes.
        ignore_disk_full(index.settle(&parts.checkpoint))?;

        // The history is loaded for the recovered log, because it lowers the cutoffs to the end of that.
        let integrity = parts.resume_checks(&config, &fs, checksums)?;
        let queues = Arc::clone(&parts.queues);
        let deleted_topics = Arc::clone(&parts.deleted_topics);
        let history = History::load(&fs, root, integrity, queues, Arc::clone(&deleted_topics), &mut parts.strays)?;
        let history = Arc::new(history);

        // What recovery has decided must be on disk before the first put. Suppose that a crash has taken the end of the
        // log, and a topic's deletion or cutoff lies beyond the new end. If messages were stored there and the process
        // crashed again before the lowered position was saved, the next start would count them as deleted.
        let writes = PendingWrites {
            fs: Arc::clone(&fs),
            root: root.to_owned(),
            deleted_topics,
            history: Arc::clone(&history),
            recovered: parts.recovered,
        };
        let pending_writes = match writes.write(parts.log.reader(), &parts.queues, &parts.checkpoint) {
            Ok(()) => None,
            // The store starts, so that retention can make room, and refuses puts until the writes have succeeded.
            Err(error) if error.is_storage_full() => Some((writes, with_causes(&error))),
            Err(error) => return Err(error),
        };
        Self::start(config, fs, clock, parts, (index, history), pending_writes, lock)
    }

    /// Opens a stopped store read-only: puts fail with [`StoreError::ReadOnly`], and nothing in its directory is
    /// written, created or locked, so any number of these may be open, on a read-only file system too. Recovery runs
    /// over an [`OverlayFs`]: repairs after an unclean stop happen in memory, and the index is built when a query needs
    /// it.
    ///
    /// # Errors
    /// [`StoreError::Locked`] if a broker, or a store opened for writing, runs on the directory, which needs a
    /// [`StoreReader`](crate::StoreReader). A broker started later does no harm, but what it deletes can no longer be
    /// read. Otherwise the errors of [`open`](MessageStore::open), and [`StoreError::Io`] if there is no commit log.
    pub fn open_read_only(
        config: StoreConfig,
        fs: Arc<dyn Fs>,
        clock: Arc<dyn Clock>,
    ) -> Result<Arc<Self>, StoreError> {
        check_stopped(&*fs, &config)?;
        Self::open_view(config, OverlayFs::new(fs), clock, None)
    }

    /// Opens a store that takes no puts, and whose repairs stay in `overlay`.
    pub(crate) fn open_view(
        config: StoreConfig,
        overlay: OverlayFs,
        clock: Arc<dyn Clock>,
        written_log: Option<WrittenLog>,
    ) -> Result<Arc<Self>, StoreError> {
        let open = || Self::open_in_domain(config, Arc::new(overlay), clock, Vec::new(), written_log);
        let store = FaultDomain::current().run(open)?;
        store.continue_archived_queues(|_| true)?;
        store.queues.health.end(End::ReadOnly);
        store.background.keeps_files.store(true, Ordering::Release);
        store.background.index.stop();
        // It would keep the checksums of all records that the store takes over in memory.
        store.background.flusher.stop().map_err(|error| StoreError::Poisoned { reason: error.to_string() })?;
        Ok(store)
    }

    fn start(
        config: StoreConfig,
        fs: Arc<dyn Fs>,
        clock: Arc<dyn Clock>,
        parts: Parts,
        (index, history): (IndexFiles, Arc<History>),
        pending_writes: Option<(PendingWrites, String)>,
        lock: Arc<dyn File>,
    ) -> Result<Arc<Self>, StoreError> {
        let Parts { log, queues, deleted_topics, checkpoint, recovered, strays, has_lost_flushed_records, .. } = parts;
        let fresh_copy = FreshCopy::load(&fs, &config.root)?;
        let health = Arc::clone(&queues.health);
        let disk = Disk::new(Arc::clone(&fs), &config, Arc::clone(&health));
        let (pending_writes, reason) = pending_writes.unzip();
        let not_measured = disk.check().err().map(|error| with_causes(&error));
        health.change(|reasons| (reasons.pending_writes, reasons.cleaning) = (reason, not_measured));
        let parker = Parker::new(&clock);
        let root = config.root.clone();
        let no_thread = |source| io_at("start the threads of", &root)(source);
        let checkpoint = Arc::new(checkpoint);
        queues.start(parker.unparker())?;
        let last_store_timestamp = recovered.progress.store_timestamp;
        let offsets = NextOffsets::of_all(&queues.slots());
        let hints = Hints { offsets: offsets.hint(), entries: queues.slots().hint() };
        let ahead = Preallocator::start(log.space_ahead(), &clock).map_err(no_thread)?;
        let commit_log =
            Arc::new(CommitLog::new(log, Arc::clone(&clock), last_store_timestamp, offsets, Arc::clone(&health)));
        let log = commit_log.log.clone();
        let dispatcher = Arc::new(Dispatcher::new(Arc::clone(&queues), recovered.progress));
        let options = FlusherOptions {
            clock: Arc::clone(&clock),
            interval: config.flush_interval_commit_log,
            before_flush: Box::new({
                let (commit_log, history) = (Arc::clone(&commit_log), Arc::clone(&history));
                move || {
                    history.integrity.checksums.extend(&commit_log.log, &commit_log.append_caches.checksums);
                    commit_log.last_store_timestamp()
                }
            }),
            after_flush: Box::new({
                let (checkpoint, health) = (Arc::clone(&checkpoint), Arc::clone(&health));
                move |store_timestamp, flushed| match flushed {
                    Ok(end) => health.require_recovery_on_error(checkpoint.log_flushed(store_timestamp, end as i64)),
                    Err(reason) => health.end(End::Poisoned(reason.to_owned())),
                }
            }),
        };
        let flusher = Flusher::start(log, options).map_err(no_thread)?;
        let index = Index::start(
            Arc::clone(&clock),
            &config,
            (Arc::clone(&history), Arc::clone(&commit_log.append_caches)),
            Arc::clone(&checkpoint),
            health,
            index,
            pending_writes.is_some(),
        )
        .map_err(no_thread)?;
        let syncer = QueueSyncer::start(&clock, &queues, &checkpoint, Arc::clone(&index)).map_err(no_thread)?;
        let background = Arc::new(Background {
            clock: Arc::clone(&clock),
            commit_log: Arc::clone(&commit_log),
            flusher,
            queues: Arc::clone(&queues),
            dispatcher: Arc::clone(&dispatcher),
            checkpoint,
            syncer,
            interval: config.flush_interval_consume_queue,
            thorough_interval: config.flush_consume_queue_thorough_interval,
            retention: RwLock::new(config.retention.clone()),
            disk,
            index,
            history: Arc::clone(&history),
            keeps_files: AtomicBool::new(false),
            manual_rounds: AtomicU32::new(0),
            retention_guard: Default::default(),
            written_to: Mutex::default(),
            pending_writes: Mutex::new(pending_writes),
        });
        let task = Arc::clone(&background).task();
        let housekeeper = Worker::start("rocketmq-store", parker, Duration::ZERO, task).map_err(no_thread)?;
        Ok(Arc::new(Self {
            limits: SizeLimits::new(&config),
            config,
            fs,
            commit_log,
            queues,
            dispatcher,
            history,
            hints,
            ahead,
            background,
            housekeeper,
            closed: AtomicBool::new(false),
            deleted_topics,
            fresh_copy,
            strays,
            has_lost_flushed_records,
            deleting: Mutex::default(),
            lock: Mutex::new(Some(lock)),
        }))
    }

    /// Closes the store cleanly: rejects puts, dispatches, flushes everything, advances the checkpoint, removes the
    /// abort file, releases all files and mappings (even if references to the store or its queues remain) and unlocks
    /// the directory. In-flight deletions and reads finish first, or fail with [`StoreError::Closed`]. Idempotent.
    ///
    /// # Errors
    /// Any flush error; the abort file then stays, so the next start recovers. It also stays if the disk was too full
    /// for the consume queues and index, which is not an error, because the messages are on disk.
    pub fn close(&self) -> Result<(), StoreError> {
        ignore_disk_full(self.close_whole())
    }

    /// The same, but a full disk is an error.
    pub(crate) fn close_whole(&self) -> Result<(), StoreError> {
        let Some(lock) = self.lock.lock().take() else { return Ok(()) };
        self.commit_log.close();
        self.closed.store(true, Ordering::Release);
        let deletion_ended = self.deleting.lock();
        // A panic must not unlock the directory while the threads run. `stop_threads` reports it.
        let _ = catch(|| self.dispatcher.drain());
        let flushed = self.stop_threads();
        let outcome = flushed.and_then(|()| self.finish());
        drop(deletion_ended);
        self.release();
        drop(lock);
        outcome
    }

    fn release(&self) {
        self.commit_log.release();
        self.queues.release();
        self.history.archive.release();
        self.history.integrity.checksums.release();
        self.background.index.release();
        self.background.checkpoint.release();
    }

    fn stop_threads(&self) -> Result<(), StoreError> {
        self.ahead.stop();
        self.housekeeper.stop();
        self.background.syncer.stop();
        self.background.index.stop();
        let flushed = self.background.flusher.stop();
        self.queues.health.ensure_no_panic()?;
        flushed.map_err(|error| StoreError::Poisoned { reason: error.to_string() })
    }

    fn finish(&self) -> Result<(), StoreError> {
        // First, because it frees space.
        let spare_removed = self.ahead.log.remove_next_file();
        self.commit_log.finish_rollback()?;
        self.background.sync_queues()?;
        if !self.background.keeps_files.load(Ordering::Acquire) {
            self.background.index.close()?;
        }
        self.history.cutoffs.save()?;
        self.background.save_checksums();
        self.background.checkpoint.closed(self.queues.totals())?;
        self.background.checkpoint.sync()?;
        self.queues.health.trusted()?;
        spare_removed?;
        let root = self.config.root.as_path();
        self.fs.remove_file(&root.join("abort")).map_err(io_at("remove", &root.join("abort")))?;
        Ok(self.fs.sync_dir(root).map_err(sync_failed(root))?)
    }
}

impl Drop for MessageStore {
    fn drop(&mut self) {
        if self.lock.lock().is_some() {
            self.commit_log.close();
            // There is no caller to report a failure to, and the abort file makes the next start recover.
            let _ = self.stop_threads();
        }
    }
}

/// The parts of a store that recovery makes consistent.
#[derive(Debug)]
pub(crate) struct Parts {
    pub(crate) log: Appender,
    pub(crate) queues: Arc<Queues>,
    deleted_topics: Arc<DeletedTopics>,
    checkpoint: StoreCheckpoint,
    recovered: Recovered,
    pub(crate) losses: Losses,
    /// See [`MessageStore::stray_files`].
    strays: Vec<PathBuf>,
    has_lost_flushed_records: bool,
}

impl Parts {
    /// Opens and recovers them, with the checksums that it returns. The caller has exclusive access to the directory.
    pub(crate) fn recover(
        config: &StoreConfig,
        fs: &Arc<dyn Fs>,
        clock: &dyn Clock,
        was_clean: bool,
        former_ends: Vec<FormerEnd>,
        written_log: Option<WrittenLog>,
    ) -> Result<(Self, StoredChecksums), StoreError> {
        let (log_dir, root) = (config.commit_log_dir.clone(), config.root.as_path());
        let (log_fs, log_end) = written_log.as_ref().map_or((fs, u64::MAX), |log| (&log.fs, log.end));
        let mut files = Segments::open_before(Arc::clone(log_fs), log_dir, config.commit_log_segment_bytes, log_end)?;
        let mut queues = Queues::load(Arc::clone(fs), config)?;
        let mut strays = files.take_strays();
        strays.append(&mut queues.strays);
        let checkpoint = StoreCheckpoint::open(&**fs, root)?;
        let deleted_topics = DeletedTopics::load(Arc::clone(fs), root)?;
        let mut log = Appender::new(
            files,
            match config.flush_disk_type {
                FlushDiskType::AsyncFlush => Space::Mapped,
                FlushDiskType::SyncFlush => Space::Reserved,
            },
        );
        if written_log.is_some() {
            log.adopt(log_end.min(log.reader().end()));
        }
        let checksums = StoredChecksums::open(fs, config, log.reader(), checkpoint.values(), was_clean)?;
        let recovery = Recovery {
            config,
            log: &mut log,
            checksums: &checksums,
            queues: &queues,
            deleted_topics: &deleted_topics,
            checkpoint: &checkpoint,
            clock,
            was_clean,
            has_writer: written_log.is_some(),
            former_ends: Mutex::new(former_ends),
        };
        let (recovered, losses) = recovery.run()?;
        let end = log.reader().end() as i64;
        let has_lost_flushed_records = checkpoint.values().flushed_position.is_some_and(|flushed| flushed > end);
        let (queues, deleted_topics) = (Arc::new(queues), Arc::new(deleted_topics));
        let parts =
            Self { log, queues, deleted_topics, checkpoint, recovered, losses, strays, has_lost_flushed_records };
        Ok((parts, checksums))
    }

    /// Continues the checksums for the recovered log, and notes the damage that is known in it.
    fn resume_checks(
        &self,
        config: &StoreConfig,
        fs: &Arc<dyn Fs>,
        checksums: StoredChecksums,
    ) -> Result<Integrity, StoreError> {
        let log = self.log.reader().clone();
        let scanned_from = self.recovered.scanned_from;
        // Of the last file, what recovery has read is still in memory.
        let in_memory = scanned_from.max(log.end() - log.end() % config.commit_log_segment_bytes);
        let from = in_memory.min(log.end().saturating_sub(FIRST_CHECKSUMS_BYTES)).max(log.start());
        let checksums = checksums.resume(&log, from, scanned_from, &self.losses.ranges)?;
        let damage_file = DamageFile::load(fs, &config.root)?;
        let integrity = Integrity::new(log, checksums, damage_file, &config.message_delay_levels);
        integrity.note_known_damage(scanned_from, &self.losses.ranges, self.losses.unidentified())?;
        Ok(integrity)
    }
}
