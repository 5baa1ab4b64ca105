//! One file of a log.

use std::io;
use std::ops::Range;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, OnceLock};

use rocketmq_env::{DriveId, File, Fs, Map, OpenMode};

use crate::append_window::{OpenWindow, Prepared, Target, Windows};
use crate::{LogError, io_failed, sync_failed};

/// The usual file system block size.
const BLOCK_BYTES: usize = 4096;

/// Bytes written back at a time.
const WRITE_BACK_BYTES: u64 = 8 * 1024 * 1024;

/// Bytes read at a time to find what has to be overwritten with zeros.
const ERASED_BYTES: u64 = 1024 * 1024;

/// One file of a log, open for reading and writing.
#[derive(Debug)]
pub struct Segment {
    base: u64,
    path: PathBuf,
    file: Arc<dyn File>,
    /// Created by the first read; `None` inside where the file system cannot map.
    map: OnceLock<Option<Map>>,
    /// Bytes read through the mapping since its pages were last released.
    mapped_reads: AtomicU64,
    /// The space prepared for the appender.
    windows: Windows,
    /// Whether the file's length and directory entry are known to be on disk.
    entry_synced: AtomicBool,
    /// The file may be closed between calls, so it must not be written: a sync would miss a failed write.
    pub(crate) is_read_only: bool,
}

impl Segment {
    fn new(base: u64, path: PathBuf, file: Arc<dyn File>, windows: Windows) -> Self {
        Self {
            base,
            path,
            file,
            map: OnceLock::new(),
            mapped_reads: AtomicU64::new(0),
            windows,
            // The process that created the file may have crashed before syncing the directory.
            entry_synced: AtomicBool::new(false),
            is_read_only: false,
        }
    }

    /// Opens an existing file, extending it if asked to.
    pub(crate) fn open(fs: &dyn Fs, path: PathBuf, base: u64, extend_to: Option<u64>) -> Result<Self, LogError> {
        let file = fs.open(&path, OpenMode::ReadWrite).map_err(io_failed("open", &path, 0))?;
        if let Some(len) = extend_to {
            file.set_len(len).map_err(io_failed("extend", &path, len))?;
        }
        Ok(Self::new(base, path, file, Windows::default()))
    }

    /// Opens a file through an `fs` that may close it at any time.
    pub(crate) fn open_to_read(fs: &dyn Fs, path: PathBuf, base: u64) -> Result<Self, LogError> {
        Ok(Self { is_read_only: true, ..Self::open(fs, path, base, None)? })
    }

    /// Creates a file at its full length; leaves none on failure. An existing file is adopted if it is empty, or of
    /// that length and all zero. An Apache broker started on the same directory leaves such a file before it finds the
    /// lock.
    pub(crate) fn create(fs: &dyn Fs, path: PathBuf, base: u64, len: u64) -> Result<Self, LogError> {
        let file = match fs.open(&path, OpenMode::CreateNew) {
            Err(error) if error.kind() == io::ErrorKind::AlreadyExists => {
                let exists = io_failed("create", &path, 0)(error);
                let found = Self::open(fs, path, base, None)?;
                let have = found.file.len().map_err(io_failed("stat", &found.path, 0))?;
                if have == 0 {
                    found.file.set_len(len).map_err(io_failed("extend", &found.path, len))?;
                }
                return if have == 0 || have == len && found.is_zero(len)? { Ok(found) } else { Err(exists) };
            }
            file => file.map_err(io_failed("create", &path, 0))?,
        };
        if let Err(source) = file.set_len(len) {
            let error = io_failed("extend", &path, len)(source);
            // A file of the wrong length would stop the next start (a last one of length 0 does not).
            return match fs.remove_file(&path) {
                Ok(()) => Err(error),
                Err(_) => file.set_len(0).map_err(io_failed("empty", &path, 0)).and(Err(error)),
            };
        }
        Ok(Self::new(base, path, file, Windows::untouched()))
    }

    /// Offset in the log of its first byte.
    pub fn base(&self) -> u64 {
        self.base
    }

    /// Where it is.
    pub fn path(&self) -> &Path {
        &self.path
    }

    /// Writes at `offset` of this file.
    pub(crate) fn write(&self, bytes: &[u8], offset: u64) -> Result<(), LogError> {
        self.file.write_all_at(bytes, offset).map_err(io_failed("write", &self.path, offset))
    }

    /// See [`File::write_again`].
    pub(crate) fn write_again(&self, offset: u64, len: u64) -> Result<(), LogError> {
        self.file.write_again(offset, len).map_err(io_failed("write", &self.path, offset))
    }

    /// Writes at `offset` of this file of `segment_bytes`, as its only writer, using `window`. If `mapped`, prepared
    /// space is written through a mapping.
    ///
    /// # Safety
    /// These bytes must not be read or written concurrently.
    pub(crate) unsafe fn append(
        &self,
        window: &mut OpenWindow,
        bytes: &[u8],
        offset: u64,
        (segment_bytes, mapped): (u64, bool),
    ) -> Result<(), LogError> {
        // SAFETY: passed on to the caller.
        let written = unsafe { window.write(&self.windows, self.target(segment_bytes, mapped), bytes, offset) };
        written.map_err(io_failed("write", &self.path, offset))
    }

    fn target(&self, file_bytes: u64, mapped: bool) -> Target<'_> {
        Target { file: &*self.file, file_bytes, mapped }
    }

    /// Runs one step of preparing space for upcoming appends, `at_least` this far ahead if the limits allow. The log
    /// ends at `log_end`.
    pub(crate) fn reserve_ahead(
        &self,
        fs: &dyn Fs,
        (segment_bytes, mapped): (u64, bool),
        log_end: u64,
        at_least: u64,
    ) -> Result<Prepared, LogError> {
        let target = self.target(segment_bytes, mapped);
        let prepared = self.windows.prepare_next(target, log_end.saturating_sub(self.base), at_least);
        let prepared = prepared.map_err(io_failed("reserve space in", &self.path, 0))?;
        if prepared == Prepared::Zeros && !mapped {
            self.open_separate_handle(fs)?.sync_data().map_err(sync_failed(&self.path))?;
        }
        Ok(prepared)
    }

    /// Reserves all `segment_bytes` of this file for its future writer.
    pub(crate) fn reserve_all(&self, segment_bytes: u64) -> Result<(), LogError> {
        let reserved = self.windows.reserve_all(self.target(segment_bytes, false));
        reserved.map_err(io_failed("reserve space in", &self.path, 0))
    }

    /// A separate handle for background syncs. The OS reports a writeback error once per handle and then treats the
    /// pages as written, so a shared handle could consume an error meant for the flush that others wait on (Linux:
    /// `errseq_t`).
    fn open_separate_handle(&self, fs: &dyn Fs) -> Result<Arc<dyn File>, LogError> {
        fs.open(&self.path, OpenMode::ReadWrite).map_err(io_failed("open", &self.path, 0))
    }

    /// Releases the append mapping once the file takes no more appends.
    pub(crate) fn end_appends(&self) {
        self.windows.close();
    }

    /// Makes `len` bytes at `offset` of this file zero again.
    pub(crate) fn zero(&self, offset: u64, len: u64) -> Result<(), LogError> {
        match self.windows.zero(&*self.file, offset, len).map_err(io_failed("zero", &self.path, offset)) {
            // A hole needs space on btrfs and XFS. A write that a full disk has refused has often left nothing to
            // erase.
            Err(error) if error.is_storage_full() => self.overwrite_nonzero(offset, offset + len),
            outcome => outcome,
        }
    }

    /// As [`File::overwrite_nonzero`], but the hole at the end of the file is not read.
    fn overwrite_nonzero(&self, from: u64, to: u64) -> Result<(), LogError> {
        let mut at = from;
        while at < to && self.may_have_data(at)? {
            let len = ERASED_BYTES.min(to - at);
            self.file.overwrite_nonzero(at, len).map_err(io_failed("zero", &self.path, at))?;
            at += len;
        }
        Ok(())
    }

    /// Whether everything from `offset` to `len` is known to be zero without reading it all.
    pub(crate) fn is_known_zero(&self, offset: u64, len: u64) -> Result<bool, LogError> {
        // Only whole blocks are known to be holes.
        let block_end = offset.next_multiple_of(BLOCK_BYTES as u64).min(len);
        if !self.is_zero_between(offset, block_end)? {
            return Ok(false);
        }
        Ok(block_end == len || !self.may_have_data(block_end)?)
    }

    /// Whether there may be non-zero bytes at or after `offset`.
    pub(crate) fn may_have_data(&self, offset: u64) -> Result<bool, LogError> {
        self.file.may_have_data(offset).map_err(io_failed("seek data in", &self.path, offset))
    }

    /// See [`File::expect_random_reads`].
    pub(crate) fn expect_random_reads(&self, random: bool) -> Result<(), LogError> {
        self.file.expect_random_reads(random).map_err(io_failed("advise on", &self.path, 0))
    }

    pub(crate) fn is_zero(&self, len: u64) -> Result<bool, LogError> {
        let mut at = 0;
        while at < len && !self.is_known_zero(at, len)? {
            let end = (at + BLOCK_BYTES as u64).min(len);
            if !self.is_zero_between(at, end)? {
                return Ok(false);
            }
            at = end;
        }
        Ok(true)
    }

    /// Within one block.
    fn is_zero_between(&self, from: u64, end: u64) -> Result<bool, LogError> {
        let mut block = [0; BLOCK_BYTES];
        let len = usize::try_from(end - from).map_or(BLOCK_BYTES, |len| len.min(BLOCK_BYTES));
        let bytes = block.get_mut(..len).unwrap_or_default();
        self.read(bytes, from)?;
        Ok(bytes.iter().all(|byte| *byte == 0))
    }

    /// Makes what was written durable; a new file's length and directory entry first.
    pub(crate) fn sync(&self, fs: &dyn Fs) -> Result<(), LogError> {
        if self.entry_synced.load(Ordering::Acquire) {
            return self.file.sync_data().map_err(sync_failed(&self.path));
        }
        self.sync_entry_by(&*self.file, fs)
    }

    /// Writes back `from..to` of this file in small steps, so that concurrent disk reads and syncs wait for at most one
    /// step.
    pub(crate) fn write_back(&self, from: u64, to: u64) -> Result<(), LogError> {
        let (mut at, mut in_flight) = (from, None);
        while at < to {
            let part = at..at.saturating_add(WRITE_BACK_BYTES).min(to);
            at = part.end;
            self.file.write_back(part.clone(), false).map_err(sync_failed(&self.path))?;
            if let Some(before) = in_flight.replace(part) {
                self.file.write_back(before, true).map_err(sync_failed(&self.path))?;
            }
        }
        Ok(())
    }

    /// Makes a new file's length and directory entry durable, independently of the flushes of its data.
    pub(crate) fn sync_entry(&self, fs: &dyn Fs) -> Result<(), LogError> {
        if self.entry_synced.load(Ordering::Acquire) {
            Ok(())
        } else {
            self.sync_entry_by(&*self.open_separate_handle(fs)?, fs)
        }
    }

    fn sync_entry_by(&self, file: &dyn File, fs: &dyn Fs) -> Result<(), LogError> {
        file.sync_all().map_err(sync_failed(&self.path))?;
        if let Some(directory) = self.path.parent() {
            fs.sync_dir(directory).map_err(sync_failed(directory))?;
        }
        self.set_entry_synced();
        Ok(())
    }

    pub(crate) fn set_entry_synced(&self) {
        self.entry_synced.store(true, Ordering::Release);
    }

    /// Sends to the drive what [`sync`](Segment::sync) makes durable: see [`File::send_to_drive`].
    pub(crate) fn send_to_drive(&self, fs: &dyn Fs) -> Result<Option<DriveId>, LogError> {
        let drive = self.file.send_to_drive().map_err(sync_failed(&self.path))?;
        if drive.is_some()
            && !self.entry_synced.load(Ordering::Acquire)
            && let Some(directory) = self.path.parent()
        {
            fs.send_dir_to_drive(directory).map_err(sync_failed(directory))?;
        }
        Ok(drive)
    }

    /// Makes everything durable that was sent to the drive of this file.
    pub(crate) fn flush_drive(&self) -> io::Result<()> {
        self.file.sync_all()
    }

    /// Runs `read` on `len` bytes at `offset` of this file, straight from the mapping where there is one.
    ///
    /// # Safety
    /// These bytes must not be written concurrently.
    pub(crate) unsafe fn with_bytes<R>(
        &self,
        offset: u64,
        len: usize,
        scratch: &mut Vec<u8>,
        read: impl FnOnce(&[u8]) -> R,
    ) -> Result<R, LogError> {
        if let (Some(map), Ok(offset)) = (self.map()?, usize::try_from(offset)) {
            // SAFETY: the caller keeps writers away from the range; segments are never shortened.
            if let Some(bytes) = unsafe { map.bytes(offset, len) } {
                self.mapped_reads.fetch_add(len as u64, Ordering::Relaxed);
                return Ok(read(bytes));
            }
        }
        scratch.resize(len, 0);
        self.file.read_exact_at(scratch, offset).map_err(io_failed("read", &self.path, offset))?;
        Ok(read(scratch))
    }

    /// Prefetches these bytes.
    pub(crate) fn prefetch(&self, offset: u64, len: usize) {
        if let (Some(Some(map)), Ok(offset)) = (self.map.get(), usize::try_from(offset)) {
            map.prefetch(offset, len);
        }
    }

    /// Whether a read at `offset` of this file would not wait for the disk. An error is left to that read.
    pub(crate) fn is_cached(&self, offset: u64) -> bool {
        match (self.map(), usize::try_from(offset)) {
            (Ok(Some(map)), Ok(offset)) => map.is_cached(offset),
            _ => self.is_cached_unmapped(offset),
        }
    }

    /// The same for [`read`](Segment::read).
    pub(crate) fn is_cached_unmapped(&self, offset: u64) -> bool {
        self.file.is_cached(offset)
    }

    /// See [`File::is_known_cached`].
    pub(crate) fn is_known_cached(&self, range: Range<u64>) -> bool {
        match (self.map(), range.start.try_into(), range.end.try_into()) {
            (Ok(Some(map)), Ok(start), Ok(end)) => map.is_known_cached(start..end),
            _ => self.file.is_known_cached(range),
        }
    }

    /// See [`Map::request`]. Without a mapping, a read takes no more than its pages anyway.
    pub(crate) fn request(&self, range: Range<u64>) {
        if let (Ok(Some(map)), Ok(start), Ok(end)) = (self.map(), range.start.try_into(), range.end.try_into()) {
            map.request(start..end);
        }
    }

    /// Releases the mapped pages once more than `bytes` were read since the last release, so that resident memory does
    /// not include every page ever read.
    pub(crate) fn release_map(&self, bytes: u64) {
        if self.mapped_reads.load(Ordering::Relaxed) > bytes
            && let Some(Some(map)) = self.map.get()
        {
            self.mapped_reads.store(0, Ordering::Relaxed);
            map.release();
        }
    }

    /// Reads without the mapping: for small, rarely read files, of which there may be more than mappings allowed.
    pub(crate) fn read(&self, buffer: &mut [u8], offset: u64) -> Result<(), LogError> {
        self.file.read_exact_at(buffer, offset).map_err(io_failed("read", &self.path, offset))
    }

    fn map(&self) -> Result<Option<&Map>, LogError> {
        if let Some(map) = self.map.get() {
            return Ok(map.as_ref());
        }
        let map = self.file.map().map_err(io_failed("map", &self.path, 0))?;
        Ok(self.map.get_or_init(|| map).as_ref())
    }
}
