//! Reads a store beside its writer, which may be in another process. It takes no lock, and writes no file.
//!
//! The writer's checkpoint has the position up to which the log is on disk. That is the end of a whole batch, and
//! neither a failed write nor a crash takes back what lies before it. So a reader opens a **view**: the store as
//! recovery would find it after a crash at that position, with all repairs in memory. When the position has advanced,
//! the view takes over the new records. After any other change, such as a deletion, the reader opens a new view.

use std::io;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::RwLock;
use rocketmq_env::{Clock, Fs, OpenMode, OverlayFs, Parker};

use crate::checkpoint::CheckpointValues;
use crate::directory::{abort_is_ours, io_at, was_clean};
use crate::store::{Growth, WrittenLog};
use crate::{FileSizes, MessageStore, StoreConfig, StoreError};

/// A view keeps the queue entries and keys of the records that it has taken over in memory. So it is replaced once the
/// writer's own queues on disk cover this much more of the log.
const RENEWED_AFTER_BYTES: i64 = 256 * 1024 * 1024;

/// How often a view is opened if the writer deletes or creates files meanwhile.
const ATTEMPTS: usize = 20;

/// How long the first view waits for a writer that is recovering, and how often it looks.
const WAIT_FOR_RECOVERY: Duration = Duration::from_secs(30);
const RECOVERY_CHECK_INTERVAL: Duration = Duration::from_millis(20);

const MAX_FILE_BYTES: u64 = 1 << 30;

const APACHE: &str = "Apache's broker runs on it, which does not record where its last whole message ends";
const RECOVERING: &str = "its writer is still recovering";
const REPLICA: &str = "a replica runs on it, which may take back its last messages after a failover";

/// What a [`StoreReader`] reads.
#[derive(Debug)]
pub struct ReadSource {
    /// Its file sizes count only if neither `sizes` nor the directory has any.
    pub config: StoreConfig,
    /// The sizes that the caller requires.
    pub sizes: FileSizes,
    /// Whether the directory belongs to a replica. It can then be read only while that is stopped.
    pub is_replica: bool,
    /// The file system, which is only read.
    pub fs: Arc<dyn Fs>,
    /// For the threads of the views.
    pub clock: Arc<dyn Clock>,
}

/// A read-only store that can follow a writer. It has all messages of a stopped store, and the flushed ones of a
/// running store.
#[derive(Debug)]
pub struct StoreReader {
    source: ReadSource,
    view: RwLock<View>,
}

#[derive(Debug, Clone)]
struct View {
    store: Arc<MessageStore>,
    /// The directory just before the view was opened.
    opened_at: Arc<Observation>,
    /// Whether it can take over further records.
    can_grow: bool,
}

/// A step towards the writer, which [`StoreReader::advance`] takes.
#[derive(Debug)]
pub struct Advance(Step);

#[derive(Debug)]
enum Step {
    Grow(Growth),
    Replace(View),
}

/// The files by which a reader notices what the writer has done. A missing file is `None`.
#[derive(Debug, PartialEq, Eq)]
struct Observation {
    is_locked: bool,
    /// Whether the abort file is Apache's.
    is_of_apache: bool,
    cutoffs: Option<Vec<u8>>,
    deletions: Option<Vec<u8>>,
    checksums: Option<Vec<u8>>,
    checkpoint: Option<Vec<u8>>,
}

impl StoreReader {
    /// Opens the first view. Blocks while that recovers.
    ///
    /// # Errors
    /// [`StoreError::UnsafeWriter`] if Apache's broker or a replica is running on the directory, or if the writer's
    /// recovery takes too long. Otherwise the errors of [`MessageStore::open_read_only`] except [`StoreError::Locked`].
    pub fn open(mut source: ReadSource) -> Result<Self, StoreError> {
        let deadline = source.clock.uptime() + WAIT_FOR_RECOVERY;
        let view = loop {
            if let Some(view) = source.open_view()? {
                break RwLock::new(view);
            }
            if source.clock.uptime() >= deadline {
                return Err(source.unsafe_writer(RECOVERING));
            }
            Parker::new(&source.clock).park_for(RECOVERY_CHECK_INTERVAL);
        };
        // Its owner has stopped waiting for progress.
        source.config.on_recovery = None;
        Ok(Self { source, view })
    }

    /// The current view. It changes only in [`advance`](Self::advance).
    pub fn store(&self) -> Arc<MessageStore> {
        Arc::clone(&self.view.read().store)
    }

    /// Reads what the writer has done since the last step; `None` if there is nothing. Blocks, while the view stays
    /// readable. The step has to be taken or dropped before the next call.
    ///
    /// # Errors
    /// As [`open`](Self::open).
    pub fn prepare(&self) -> Result<Option<Advance>, StoreError> {
        let View { store, opened_at, can_grow } = self.view.read().clone();
        let now = self.source.observe()?;
        let end = store.max_physical_offset();
        let has_lost_nothing = now.cutoffs == opened_at.cutoffs
            && now.deletions == opened_at.deletions
            && self.source.still_has_first_file(&store)?;
        if has_lost_nothing && (now.checkpoint == opened_at.checkpoint || now.flushed() == Some(end)) {
            return Ok(None);
        }
        let is_recent = now.queues_flushed() - opened_at.queues_flushed() < RENEWED_AFTER_BYTES;
        if let Some(flushed) = now.flushed()
            && (can_grow && has_lost_nothing && is_recent)
            && (1..RENEWED_AFTER_BYTES).contains(&(flushed - end))
        {
            match store.read_growth(flushed as u64) {
                Ok(growth) => return Ok(Some(Advance(Step::Grow(growth)))),
                // Recovery deals with damage, and reports any failure that lasts.
                Err(error) => tracing::debug!(cause = %error, "a reader opens its store again"),
            }
        }
        let Some(next) = self.source.open_view()? else { return Ok(None) };
        // A writer that recovers from a crash has not yet flushed all that the view of its stopped store has.
        Ok((next.store.max_physical_offset() >= end).then_some(Advance(Step::Replace(next))))
    }

    /// Takes a step. It reads no file, so a caller that also reads on this thread never sees half a step.
    pub fn advance(&self, Advance(step): Advance) {
        match step {
            Step::Grow(growth) => self.store().grow(&growth),
            Step::Replace(view) => *self.view.write() = view,
        }
    }
}

impl ReadSource {
    /// `None` while the writer recovers from a checkpoint without a position. It records one before its first put.
    fn open_view(&self) -> Result<Option<View>, StoreError> {
        let mut attempts_left = ATTEMPTS;
        loop {
            let before = Arc::new(self.observe()?);
            if before.is_locked && !before.is_of_apache && !self.is_replica && before.flushed().is_none() {
                return Ok(None);
            }
            let opened = if before.is_locked { self.open_running(&before) } else { self.open_stopped(&before) };
            let after = self.observe()?;
            let is_undisturbed = match (&opened, before.is_locked) {
                // Also without a lock, because a writer may have come and gone meanwhile.
                (Err(error), _) if is_changed_file(error) => false,
                (_, false) => after == *before,
                (Err(_), true) => true,
                (Ok(view), true) => {
                    // A writer that rebuilds its queues withdraws their checkpoint first.
                    after.deletions == before.deletions
                        && after.queues_flushed() >= before.queues_flushed()
                        && self.still_has_first_file(&view.store)?
                }
            };
            attempts_left -= 1;
            if is_undisturbed || attempts_left == 0 && opened.is_err() {
                return opened.map(Some);
            }
            if attempts_left == 0 {
                return Err(self.unsafe_writer("its writer keeps deleting files"));
            }
        }
    }

    fn open_stopped(&self, observed: &Arc<Observation>) -> Result<View, StoreError> {
        let config = self.config.clone().with_file_sizes(self.sizes, &*self.fs)?;
        let store = MessageStore::open_read_only(config, Arc::clone(&self.fs), Arc::clone(&self.clock))?;
        Ok(View { store, opened_at: Arc::clone(observed), can_grow: false })
    }

    fn open_running(&self, observed: &Arc<Observation>) -> Result<View, StoreError> {
        if self.is_replica {
            return Err(self.unsafe_writer(REPLICA));
        }
        let Some(end) = observed.flushed() else { return Err(self.unsafe_writer(APACHE)) };
        let overlay = OverlayFs::frozen(Arc::clone(&self.fs));
        // Recovery has to see these as they were, and the abort file makes it distrust the newer queue entries.
        for (name, bytes) in
            [("checkpoint", &observed.checkpoint), ("checksums.json", &observed.checksums), ("abort", &None)]
        {
            let path = self.config.root.join(name);
            let file = overlay.open(&path, OpenMode::CreateTruncate).map_err(io_at("copy", &path))?;
            file.write_all_at(bytes.as_deref().unwrap_or_default(), 0).map_err(io_at("copy", &path))?;
        }
        let config = self.config.clone().with_file_sizes(self.sizes, &overlay)?;
        let log = WrittenLog { fs: Arc::new(OverlayFs::new(Arc::clone(&self.fs))), end: end as u64 };
        let store = MessageStore::open_view(config, overlay, Arc::clone(&self.clock), Some(log))?;
        // A cutoff or a deletion beyond the end was lowered to it, and would not cover the next records.
        let positions = store.deletions().into_values().chain(store.cutoffs().values().copied()).max();
        let can_grow = positions.unwrap_or(0) < end;
        Ok(View { store, opened_at: Arc::clone(observed), can_grow })
    }

    fn unsafe_writer(&self, writer: &'static str) -> StoreError {
        StoreError::UnsafeWriter { root: self.config.root.clone(), writer }
    }

    fn observe(&self) -> Result<Observation, StoreError> {
        let lock = self.config.root.join("lock");
        let is_locked = self.fs.is_locked(&lock).map_err(io_at("ask for the lock", &lock))?;
        let is_of_apache = !was_clean(&*self.fs, &self.config.root)? && !abort_is_ours(&*self.fs, &self.config.root)?;
        let cutoffs = self.read("config/topicCutoffs.json")?;
        let deletions = self.read("config/deletedTopics.json")?;
        // Before the checkpoint, so that it names no record beyond the flushed position.
        let checksums = self.read("checksums.json")?;
        // A read during a write may return parts of two versions.
        let mut checkpoint = self.read("checkpoint")?;
        loop {
            let again = self.read("checkpoint")?;
            if again == checkpoint {
                return Ok(Observation { is_locked, is_of_apache, cutoffs, deletions, checksums, checkpoint });
            }
            checkpoint = again;
        }
    }

    fn read(&self, name: &str) -> Result<Option<Vec<u8>>, StoreError> {
        let path = self.config.root.join(name);
        match self.fs.read(&path, MAX_FILE_BYTES) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
            bytes => bytes.map(Some).map_err(io_at("read", &path)),
        }
    }

    /// Retention and truncations delete the first file before any other.
    fn still_has_first_file(&self, store: &MessageStore) -> Result<bool, StoreError> {
        let exists = |path: &Path| self.fs.exists(path).map_err(io_at("stat", path));
        store.first_log_file().as_deref().map_or(Ok(true), exists)
    }
}

impl Observation {
    fn values(&self) -> CheckpointValues {
        CheckpointValues::of(self.checkpoint.as_deref().unwrap_or_default())
    }

    /// Up to where the log is on disk; `None` if Apache's store has flushed it last, or a power cut has torn the file.
    fn flushed(&self) -> Option<i64> {
        let values = self.values();
        values.flushed_position.or((values.physic_msg_timestamp == 0).then_some(0))
    }

    /// The last record whose queue entry is on disk.
    fn queues_flushed(&self) -> i64 {
        self.values().logics_physical_offset
    }
}

/// Whether a file has vanished or appeared since it was looked for.
fn is_changed_file(error: &(dyn std::error::Error + 'static)) -> bool {
    let mut causes = std::iter::successors(Some(error), |error| error.source());
    let is_change = |error: &io::Error| matches!(error.kind(), io::ErrorKind::NotFound | io::ErrorKind::AlreadyExists);
    causes.any(|cause| cause.downcast_ref().is_some_and(is_change))
}
