//! The seam for files: what the log and the store need of a file system, no more.

use std::ffi::OsString;
use std::fmt::{self, Debug};
use std::io;
use std::ops::Range;
use std::path::Path;
use std::sync::Arc;

#[cfg(any(test, feature = "fault-fs"))]
use crate::fault_fs::FaultMap;
use crate::map_pages;
use crate::prefetch::prefetch_bytes;
use crate::random_reads::FallibleMap;

/// The unit in which zeros are written. A file system with large folios allocates that many pages at once; larger allocations
/// come from memory that a hypervisor may have reclaimed, which costs ten times as much.
static ZEROS: [u8; 32 * 1024] = [0; 32 * 1024];

/// Beyond this length the CPU's own prefetcher keeps up with a copy.
const PREFETCHED_WRITE_BYTES: usize = 2_048;

/// Whether a call failed because the disk is full, or the user's quota is exceeded.
pub fn is_out_of_space(error: &io::Error) -> bool {
    matches!(error.kind(), io::ErrorKind::StorageFull | io::ErrorKind::QuotaExceeded)
}

/// A file system.
pub trait Fs: Send + Sync + Debug {
    /// Opens the file at `path`.
    fn open(&self, path: &Path, mode: OpenMode) -> io::Result<Arc<dyn File>>;

    /// Creates a file that must not exist yet and that only its owner can read. Where files have no mode (Windows), it
    /// inherits the permissions of its directory.
    fn create_private(&self, path: &Path) -> io::Result<Arc<dyn File>> {
        self.open(path, OpenMode::CreateNew)
    }

    /// Creates a directory and its missing parents, which only their owner can enter. An existing directory keeps
    /// its mode.
    fn create_dir_all(&self, path: &Path) -> io::Result<()>;

    /// The entries of a directory, in no particular order.
    fn read_dir(&self, path: &Path) -> io::Result<Vec<DirEntry>>;

    /// Removes a file.
    fn remove_file(&self, path: &Path) -> io::Result<()>;

    /// Removes an empty directory.
    fn remove_dir(&self, path: &Path) -> io::Result<()>;

    /// Renames a file, replacing the target.
    fn rename(&self, from: &Path, to: &Path) -> io::Result<()>;

    /// Gives a file a second name, which must not exist yet. Not every file system can.
    fn hard_link(&self, _from: &Path, _to: &Path) -> io::Result<()> {
        Err(io::ErrorKind::Unsupported.into())
    }

    /// Makes the directory's entries (creations, renames, removals) durable. Without effect where directories cannot be
    /// synced (Windows).
    fn sync_dir(&self, path: &Path) -> io::Result<()>;

    /// As [`File::send_to_drive`], for the directory's entries. Where that is not supported, it syncs them.
    fn send_dir_to_drive(&self, path: &Path) -> io::Result<()> {
        self.sync_dir(path)
    }

    /// Size, time and kind of a file.
    fn metadata(&self, path: &Path) -> io::Result<Metadata>;

    /// The space of the file system that holds `path`, which must exist.
    fn disk_space(&self, path: &Path) -> io::Result<DiskSpace>;

    /// Creates `path` if missing and takes the exclusive operating system lock on its byte 0, the one Apache's
    /// `DefaultMessageStore#start` takes (`FileChannel.tryLock(0, 1, false)`). `None` if this or another process holds it.
    /// The lock lives as long as the returned file.
    fn try_lock(&self, path: &Path) -> io::Result<Option<Arc<dyn File>>>;

    /// Whether any process holds the lock that [`try_lock`](Fs::try_lock) takes. Creates no file.
    fn is_locked(&self, path: &Path) -> io::Result<bool> {
        Ok(self.exists(path)? && self.try_lock(path)?.is_none())
    }

    /// When a file was created, in nanoseconds since 1970. A rename keeps it, and a copy has another. `None` where that is unknown.
    fn created_ns(&self, _path: &Path) -> Option<u64> {
        None
    }

    /// While syncs are in progress, how many others have ended. So the same number at two times means that none has ended in between.
    /// [`OsFs`](crate::OsFs) counts those of the whole process.
    fn awaited_sync(&self) -> Option<u64> {
        None
    }

    /// Whether file names follow the rules of Windows, which reserve some characters and device names.
    fn has_windows_names(&self) -> bool {
        cfg!(windows)
    }

    /// Whether there is a file or directory at `path`.
    fn exists(&self, path: &Path) -> io::Result<bool> {
        match self.metadata(path) {
            Ok(_) => Ok(true),
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(false),
            Err(error) => Err(error),
        }
    }

    /// Creates a directory and its missing parents so that they survive a power cut. The entry of one that exists is
    /// synced as well: its creator may have crashed before that.
    fn create_dir_all_durably(&self, path: &Path) -> io::Result<()> {
        let mut made = Vec::new();
        for path in path.ancestors().take_while(|path| !path.as_os_str().is_empty()) {
            if self.exists(path)? {
                break;
            }
            made.push(path);
        }
        if made.is_empty() {
            made.push(path);
        } else {
            self.create_dir_all(path)?;
        }
        for parent in made.iter().filter_map(|path| path.parent()) {
            self.sync_dir(if parent.as_os_str().is_empty() { Path::new(".") } else { parent })?;
        }
        Ok(())
    }

    /// The whole content of a file; a file above `max_bytes` is refused before memory is allocated for it.
    fn read(&self, path: &Path, max_bytes: u64) -> io::Result<Vec<u8>> {
        let file = self.open(path, OpenMode::Read)?;
        let len = file.len()?;
        if len > max_bytes {
            let what = format!("file of {len} bytes is above the limit of {max_bytes}");
            return Err(io::Error::new(io::ErrorKind::InvalidData, what));
        }
        let mut bytes = vec![0; usize::try_from(len).map_err(io::Error::other)?];
        file.read_exact_at(&mut bytes, 0)?;
        Ok(bytes)
    }
}

/// How [`Fs::open`] opens.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum OpenMode {
    /// An existing file, for reading; or a directory, to [`sync its file system`](File::sync_file_system), where
    /// directories can be opened.
    Read,
    /// An existing file, for reading and writing.
    ReadWrite,
    /// A file that must not exist yet, for reading and writing.
    CreateNew,
    /// A new or emptied file, for reading and writing.
    CreateTruncate,
}

/// One entry of a directory.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct DirEntry {
    /// File name without its directory.
    pub name: OsString,
    /// Whether it is a directory.
    pub is_dir: bool,
}

/// The result of [`Fs::metadata`].
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Metadata {
    /// Length in bytes.
    pub len: u64,
    /// Last modification, milliseconds since the Unix epoch (0 where unknown).
    pub modified_ms: i64,
    /// Whether it is a directory.
    pub is_dir: bool,
}

/// The result of [`Fs::disk_space`].
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct DiskSpace {
    /// Size of the file system in bytes, or on Windows the user's quota if that is less.
    pub total_bytes: u64,
    /// The unused part of that size.
    pub free_bytes: u64,
    /// Bytes that this process may use: free bytes minus those reserved for the superuser.
    pub available_bytes: u64,
}

/// The result of [`File::send_to_drive`]. Files with equal ids are on the same drive.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct DriveId(pub(crate) u64);

/// An open file with positioned reads and writes; may be used by several threads at once.
#[expect(clippy::len_without_is_empty, reason = "a file's length is an I/O call, emptiness is no idea of its own")]
pub trait File: Send + Sync + Debug {
    /// Reads at most `buffer.len()` bytes at `offset`; 0 at the end of the file.
    fn read_at(&self, buffer: &mut [u8], offset: u64) -> io::Result<usize>;

    /// Writes at most `bytes.len()` bytes at `offset` and returns how many.
    fn write_at(&self, bytes: &[u8], offset: u64) -> io::Result<usize>;

    /// Length in bytes.
    fn len(&self) -> io::Result<u64>;

    /// Truncates or extends (with a hole) the file.
    fn set_len(&self, len: u64) -> io::Result<()>;

    /// Makes the content durable (fdatasync). Metadata that reading does not need may lag.
    fn sync_data(&self) -> io::Result<()>;

    /// Makes content and metadata durable (fsync).
    fn sync_all(&self) -> io::Result<()>;

    /// Hands content and metadata to the drive, and does not wait until they have left its cache. They are durable after
    /// the next sync of any file on the drive that is returned. `None`, and no effect, where that is not supported.
    fn send_to_drive(&self) -> io::Result<Option<DriveId>> {
        Ok(None)
    }

    /// Starts writeback of `range`, so that a sync has less to do, and waits for it if `wait`. The data is durable only
    /// after a sync, which may no longer report an error that was returned here. A no-op where unsupported.
    fn write_back(&self, _range: Range<u64>, _wait: bool) -> io::Result<()> {
        Ok(())
    }

    /// Maps the whole file, at its current length, shared and read-only. `None` where that is not supported.
    fn map(&self) -> io::Result<Option<Map>>;

    /// As [`map`](File::map), for reads that fail instead of killing the process if the file has shrunk or cannot be
    /// read.
    fn map_guarded(&self) -> io::Result<Option<Box<dyn FallibleMap>>> {
        Ok(None)
    }

    /// Reserves disk space for `len` bytes from `offset`, which must lie within the file, and changes nothing that can be
    /// read. Syncing writes there costs less, and they cannot run out of space, unless the file system copies on write.
    /// False where that is not supported.
    fn allocate(&self, _offset: u64, _len: u64) -> io::Result<bool> {
        Ok(false)
    }

    /// Maps the whole file, at its current length, for writing. What is written must have been reserved by
    /// [`allocate`](File::allocate): where a page has no space and the disk is full, a write to it kills the process.
    /// `None` where that is not supported, or where the file system may need new space for a reserved page.
    fn map_for_writing(&self) -> io::Result<Option<WriteMap>> {
        Ok(None)
    }

    /// Whether there may be non-zero bytes at or after `offset`; true if only reading could tell. Outside Linux, the
    /// answer false costs a sync.
    fn may_have_data(&self, _offset: u64) -> io::Result<bool> {
        Ok(true)
    }

    /// Whether a read of the byte at `offset` would not wait for the disk. True where the system cannot tell.
    fn is_cached(&self, _offset: u64) -> bool {
        true
    }

    /// Whether a read of a whole range would not wait for the disk. False where the system cannot tell.
    fn is_known_cached(&self, _range: Range<u64>) -> bool {
        false
    }

    /// Advises the OS whether reads are random, which disables readahead until it is reset.
    fn expect_random_reads(&self, _random: bool) -> io::Result<()> {
        Ok(())
    }

    /// Syncs the whole file system that holds this file, including directory entries, and fails if any write was lost
    /// since this file was opened. Returns false where unsupported.
    fn sync_file_system(&self) -> io::Result<bool> {
        Ok(false)
    }

    /// Makes `len` bytes from `offset` read as zero. Punches a hole if the file system supports it, otherwise writes
    /// zeros. Either can fail on a full disk, even if the range is zero already.
    fn zero_range(&self, offset: u64, len: u64) -> io::Result<()> {
        self.overwrite_nonzero(offset, len)
    }

    /// Reads the range and writes zeros only over the parts that hold data, so that a sparse file stays sparse.
    fn overwrite_nonzero(&self, offset: u64, len: u64) -> io::Result<()> {
        let end = offset.saturating_add(len).min(self.len()?);
        let mut buffer = ZEROS.to_vec();
        for at in (offset..end).step_by(ZEROS.len()) {
            buffer.truncate(usize::try_from(end - at).unwrap_or(usize::MAX));
            self.read_exact_at(&mut buffer, at)?;
            if !ZEROS.starts_with(&buffer) {
                self.write_zeros(at, buffer.len() as u64)?;
            }
        }
        Ok(())
    }

    /// Writes `len` zeros from `offset` on, not beyond the end of the file. Later writes there already have their
    /// blocks, so syncing them updates no metadata.
    fn write_zeros(&self, offset: u64, len: u64) -> io::Result<()> {
        let end = offset.saturating_add(len).min(self.len()?);
        let mut at = offset;
        while at < end {
            let chunk = usize::try_from(end - at).map_or(ZEROS.len(), |left| left.min(ZEROS.len()));
            self.write_all_at(ZEROS.get(..chunk).unwrap_or_default(), at)?;
            at += chunk as u64;
        }
        Ok(())
    }

    /// Rewrites `len` bytes at `offset` with their own contents. After a failed sync the OS treats unwritten pages as
    /// clean, even for the next process, whose syncs then succeed without writing them.
    fn write_again(&self, offset: u64, len: u64) -> io::Result<()> {
        let mut buffer = vec![0; 256 * 1024];
        let mut at = offset;
        while at < offset + len {
            let left = usize::try_from(offset + len - at).unwrap_or(usize::MAX).min(buffer.len());
            let bytes = buffer.get_mut(..left).unwrap_or_default();
            self.read_exact_at(bytes, at)?;
            self.write_all_at(bytes, at)?;
            at += left as u64;
        }
        Ok(())
    }

    /// Fills `buffer` from `offset`; `UnexpectedEof` if the file ends before.
    fn read_exact_at(&self, mut buffer: &mut [u8], mut offset: u64) -> io::Result<()> {
        while !buffer.is_empty() {
            match self.read_at(buffer, offset) {
                Ok(0) => return Err(io::ErrorKind::UnexpectedEof.into()),
                Ok(read) => {
                    buffer = buffer.get_mut(read..).unwrap_or_default();
                    offset += read as u64;
                }
                Err(error) if error.kind() == io::ErrorKind::Interrupted => {}
                Err(error) => return Err(error),
            }
        }
        Ok(())
    }

    /// Writes all of `bytes` at `offset`, continuing after short writes.
    fn write_all_at(&self, mut bytes: &[u8], mut offset: u64) -> io::Result<()> {
        while !bytes.is_empty() {
            match self.write_at(bytes, offset) {
                Ok(0) => return Err(io::ErrorKind::WriteZero.into()),
                Ok(written) => {
                    bytes = bytes.get(written..).unwrap_or_default();
                    offset += written as u64;
                }
                Err(error) if error.kind() == io::ErrorKind::Interrupted => {}
                Err(error) => return Err(error),
            }
        }
        Ok(())
    }
}

/// A read-only mapping of a file, which may still be appended to past the part that is being read.
pub struct Map {
    raw: memmap2::MmapRaw,
}

impl Map {
    pub(crate) fn new(raw: memmap2::MmapRaw) -> Self {
        Self { raw }
    }

    /// Length of the mapping in bytes.
    pub fn len(&self) -> usize {
        self.raw.len()
    }

    /// Whether the mapped file was empty.
    pub fn is_empty(&self) -> bool {
        self.raw.len() == 0
    }

    /// Releases the mapped pages. They no longer count as this process's memory, but stay in the page cache for the
    /// next read. A no-op where unsupported.
    pub fn release(&self) {
        #[cfg(unix)]
        // SAFETY: the mapping is shared and read-only, so dropping its pages loses nothing; slices of it stay valid and are
        // faulted in again. A failure leaves the pages where they are.
        let _ = unsafe { self.raw.unchecked_advise(memmap2::UncheckedAdvice::DontNeed) };
    }

    /// See [`File::is_cached`]. More file systems can answer this, and it starts no read.
    pub fn is_cached(&self, offset: usize) -> bool {
        map_pages::is_cached(&self.raw, offset)
    }

    /// See [`File::is_known_cached`]. A real file can tell that only through its mapping.
    pub fn is_known_cached(&self, range: Range<usize>) -> bool {
        map_pages::is_known_cached(&self.raw, range)
    }

    /// Starts to read exactly the pages of a range from the disk, so that a read of them causes no read-ahead.
    pub fn request(&self, range: Range<usize>) {
        map_pages::request(&self.raw, range);
    }

    /// Prefetches `len` bytes at `offset`, where supported.
    pub fn prefetch(&self, offset: usize, len: usize) {
        let len = len.min(self.raw.len().saturating_sub(offset));
        prefetch_bytes(self.raw.as_ptr().wrapping_add(offset), len);
    }

    /// `len` bytes from `offset`; `None` if they are not within the mapping.
    ///
    /// # Safety
    /// While the slice lives these bytes of the file must not be written (writing others is fine) or truncated. An
    /// append-only log guarantees that for all bytes below its published end.
    pub unsafe fn bytes(&self, offset: usize, len: usize) -> Option<&[u8]> {
        let end = offset.checked_add(len)?;
        if end > self.raw.len() {
            return None;
        }
        // SAFETY: the range lies within the mapping, which lives as long as `self`; the caller keeps writers away from it.
        Some(unsafe { std::slice::from_raw_parts(self.raw.as_ptr().add(offset), len) })
    }
}

/// A file that can be written without a system call.
pub struct WriteMap {
    pages: Pages,
}

enum Pages {
    Mapped(memmap2::MmapRaw),
    /// The pages of [`FaultFs`](crate::FaultFs), boxed to keep the real variant small.
    #[cfg(any(test, feature = "fault-fs"))]
    Simulated(Box<FaultMap>),
}

impl WriteMap {
    /// Pages start at multiples of this on every platform.
    pub const ALIGNMENT: u64 = 64 * 1024;

    #[cfg_attr(not(target_os = "linux"), expect(dead_code, reason = "only Linux writes through a mapping"))]
    pub(crate) fn new(raw: memmap2::MmapRaw) -> Self {
        Self { pages: Pages::Mapped(raw) }
    }

    #[cfg(any(test, feature = "fault-fs"))]
    pub(crate) fn simulated(map: FaultMap) -> Self {
        Self { pages: Pages::Simulated(Box::new(map)) }
    }

    fn len(&self) -> usize {
        match &self.pages {
            Pages::Mapped(raw) => raw.len(),
            #[cfg(any(test, feature = "fault-fs"))]
            Pages::Simulated(map) => map.len(),
        }
    }

    /// Populates the pages of a range that starts at a multiple of [`ALIGNMENT`](WriteMap::ALIGNMENT), so that writes
    /// do not fault. Returns false where unsupported, and the mapping should then not be written: a disk read failure
    /// is an error here, but would be a signal during a write.
    pub fn bring_in(&self, range: Range<u64>) -> io::Result<bool> {
        match &self.pages {
            Pages::Mapped(raw) => bring_in(raw, range),
            #[cfg(any(test, feature = "fault-fs"))]
            Pages::Simulated(map) => map.bring_in(range),
        }
    }

    /// Releases the pages of a range that starts and ends at multiples of [`ALIGNMENT`](WriteMap::ALIGNMENT). Data
    /// written to them stays in the file. A no-op where unsupported.
    #[cfg_attr(not(unix), expect(unused_variables, reason = "there is no such call"))]
    pub fn release(&self, range: Range<u64>) {
        #[cfg(unix)]
        if let (Pages::Mapped(raw), Ok(start), Ok(end)) =
            (&self.pages, usize::try_from(range.start), usize::try_from(range.end))
        {
            let len = end.min(raw.len()).saturating_sub(start);
            // SAFETY: the mapping is shared, so dropping its pages loses nothing: a later write faults them in again. A
            // failure leaves them where they are.
            let _ = unsafe { raw.unchecked_advise_range(memmap2::UncheckedAdvice::DontNeed, start, len) };
        }
    }

    /// Copies `bytes` to `offset` of the file; false if they do not lie within it.
    ///
    /// # Safety
    /// This range of the file must not be read or written concurrently.
    pub unsafe fn write(&self, offset: usize, bytes: &[u8]) -> bool {
        if offset.checked_add(bytes.len()).is_none_or(|end| end > self.len()) {
            return false;
        }
        match &self.pages {
            // SAFETY: the range lies within the mapping, which is writable and lives as long as `self`; the caller
            // guarantees exclusive access.
            Pages::Mapped(raw) => unsafe {
                std::ptr::copy_nonoverlapping(bytes.as_ptr(), raw.as_mut_ptr().add(offset), bytes.len());
                // The next append is likely to be as long, and its copy would stall on lines that no cache has.
                prefetch_bytes(raw.as_ptr().add(offset + bytes.len()), bytes.len().min(PREFETCHED_WRITE_BYTES));
            },
            #[cfg(any(test, feature = "fault-fs"))]
            Pages::Simulated(map) => map.write(offset, bytes),
        }
        true
    }
}

#[cfg(target_os = "linux")]
fn bring_in(raw: &memmap2::MmapRaw, range: Range<u64>) -> io::Result<bool> {
    let start = usize::try_from(range.start).map_err(io::Error::other)?;
    let len = usize::try_from(range.end - range.start).map_err(io::Error::other)?;
    match raw.advise_range(memmap2::Advice::PopulateWrite, start, len) {
        Ok(()) => Ok(true),
        // Kernels before 5.14 cannot populate pages before they are written.
        Err(error) if error.raw_os_error() == Some(libc::EINVAL) => Ok(false),
        // A write to the page would raise a signal.
        Err(error) if error.raw_os_error() == Some(libc::EFAULT) => {
            Err(io::Error::other("the disk is full, or failed: it has no place for a page of this file"))
        }
        Err(error) => Err(error),
    }
}

#[cfg(not(target_os = "linux"))]
fn bring_in(_raw: &memmap2::MmapRaw, _range: Range<u64>) -> io::Result<bool> {
    Ok(false)
}

impl Debug for WriteMap {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.debug_struct("WriteMap").field("len", &self.len()).finish()
    }
}

impl Debug for Map {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.debug_struct("Map").field("len", &self.len()).finish()
    }
}
