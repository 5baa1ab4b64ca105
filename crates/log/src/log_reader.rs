//! Concurrent reads of a log that is being appended to.

use std::ops::Range;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use parking_lot::{Mutex, RecursiveRwLock, RecursiveRwLockReadGuard};

use crate::segment::Segment;
use crate::{LogError, Segments};

/// Ranges that are closer than this are requested as one, because a request costs more than these bytes.
const JOINED_GAP_BYTES: u64 = 8 * 1024;
/// Ranges that are closer than this are probed as one, because a system call costs more than these pages.
const PROBED_GAP_BYTES: u64 = 64 * 1024;
/// Of a longer range, the kernel's own read-ahead fetches the rest. A damaged size must not load a whole file.
const MAX_REQUEST_BYTES: u64 = 8 * 1024 * 1024;

/// What the handles of one log share.
#[derive(Debug)]
pub(crate) struct Log {
    pub(crate) files: Segments,
    /// Bytes below this are published: only truncation and repairs change them, and readers see no others.
    pub(crate) end: AtomicU64,
    /// The next file, created in advance.
    pub(crate) next_file: Mutex<Option<Arc<Segment>>>,
    /// Read-locked while bytes are read or space is prepared, write-locked to cut or repair.
    pub(crate) uncut: RecursiveRwLock<()>,
}

/// The published bytes of a log. Clones read the same log.
#[derive(Debug, Clone)]
pub struct LogReader(pub(crate) Arc<Log>);

impl LogReader {
    /// Reads files that have no writer, up to the end of the last; the files of an [`Appender`](crate::Appender) are
    /// read by [its reader](crate::Appender::reader).
    pub fn new(mut files: Segments) -> Self {
        files.is_shared = true;
        let end = AtomicU64::new(files.end_of_files());
        Self(Arc::new(Log { files, end, next_file: Mutex::default(), uncut: RecursiveRwLock::default() }))
    }

    /// Its files. Bytes past [`end`](LogReader::end) may still change.
    pub fn files(&self) -> &Segments {
        &self.0.files
    }

    /// Where its first file starts. A log without files starts at its end, which is not 0 if it is about to continue another.
    pub fn start(&self) -> u64 {
        // First, because the first append may create a file meanwhile.
        let end = self.end();
        self.files().first_offset().unwrap_or(end)
    }

    /// End of what is published.
    pub fn end(&self) -> u64 {
        self.0.end.load(Ordering::Acquire)
    }

    /// Durably replaces published bytes of one file, to repair them. Waits until readers have dropped their cursors. Does nothing if the
    /// file was removed.
    pub fn overwrite(&self, offset: u64, bytes: &[u8]) -> Result<(), LogError> {
        let Some(segment) = self.files().segment_at(offset) else { return Ok(()) };
        // With a handle of its own, so that it takes no error that is meant for a flush.
        let own = Segment::open(&*self.files().fs, segment.path().to_owned(), segment.base(), None)?;
        let no_readers = self.0.uncut.write();
        own.write(bytes, offset - segment.base())?;
        drop(no_readers);
        own.sync(&*self.files().fs)
    }

    /// A cursor over the currently published bytes.
    pub fn cursor(&self) -> Cursor<'_> {
        let _uncut = self.0.uncut.read();
        Cursor { _uncut, log: self, end: self.end(), current: None, scratch: Vec::new() }
    }
}

/// Reads one file at a time, and caches the last one, so that nearby reads skip the lookup.
#[derive(Debug)]
pub struct Cursor<'l> {
    log: &'l LogReader,
    _uncut: RecursiveRwLockReadGuard<'l, ()>,
    end: u64,
    current: Option<Arc<Segment>>,
    scratch: Vec<u8>,
}

impl Cursor<'_> {
    /// The published end at the time the cursor was created.
    pub fn end(&self) -> u64 {
        self.end
    }

    /// Start of the file after the one that holds `offset`.
    pub fn next_segment(&self, offset: u64) -> u64 {
        let segment_bytes = self.log.files().segment_bytes();
        offset - offset % segment_bytes + segment_bytes
    }

    /// Prefetches `len` bytes at `offset`.
    #[inline]
    pub fn prefetch(&mut self, offset: u64, len: usize) {
        self.move_to(offset);
        if let Some(segment) = &self.current {
            segment.prefetch(offset - segment.base(), len);
        }
    }

    /// Whether a read at `offset` would not wait for the disk. It takes a system call to know.
    pub fn is_cached(&mut self, offset: u64) -> bool {
        if offset >= self.end {
            return true;
        }
        self.move_to(offset);
        self.current.as_ref().is_none_or(|segment| segment.is_cached(offset - segment.base()))
    }

    /// Whether reads of these ranges are known not to wait for the disk. Each lies within one file. A page between two
    /// close ones may have to be cached too.
    pub fn are_known_cached(&mut self, ranges: impl IntoIterator<Item = Range<u64>>) -> bool {
        let mut ranges = ranges.into_iter().peekable();
        while let Some(mut range) = ranges.next() {
            while let Some(next) = ranges.next_if(|next| self.may_join(&range, next, PROBED_GAP_BYTES)) {
                range.end = range.end.max(next.end);
            }
            if range.end > self.end.min(self.next_segment(range.start)) {
                return false;
            }
            self.move_to(range.start);
            let Some(segment) = &self.current else { return false };
            if !segment.is_known_cached(range.start - segment.base()..range.end - segment.base()) {
                return false;
            }
        }
        true
    }

    /// Starts to read the pages of these ranges from the disk, and hardly any others. Each lies within one file.
    pub fn request(&mut self, ranges: impl IntoIterator<Item = Range<u64>>) {
        let mut pending: Option<Range<u64>> = None;
        for range in ranges {
            match &mut pending {
                Some(last) if self.may_join(last, &range, JOINED_GAP_BYTES) => last.end = last.end.max(range.end),
                _ => pending.replace(range).into_iter().for_each(|last| self.request_range(last)),
            }
        }
        pending.into_iter().for_each(|last| self.request_range(last));
    }

    fn may_join(&self, first: &Range<u64>, second: &Range<u64>, gap_bytes: u64) -> bool {
        let reach = first.end.saturating_add(gap_bytes).min(self.next_segment(first.start));
        (first.start..reach).contains(&second.start)
    }

    fn request_range(&mut self, range: Range<u64>) {
        let end = range.end.min(self.end).min(range.start.saturating_add(MAX_REQUEST_BYTES));
        self.move_to(range.start);
        if let Some(segment) = self.current.as_ref().filter(|segment| end > segment.base()) {
            segment.request(range.start - segment.base()..end - segment.base());
        }
    }

    /// Makes the file that holds `offset` the current one, if there is one.
    #[inline]
    fn move_to(&mut self, offset: u64) {
        let files = self.log.files();
        let holds =
            |segment: &Arc<Segment>| segment.base() <= offset && offset - segment.base() < files.segment_bytes();
        if !self.current.as_ref().is_some_and(holds) {
            self.current = files.segment_at(offset);
        }
    }

    /// Runs `read` on `len` bytes at `offset`. `None` if they are not all published, in one file, and still there.
    pub fn with_bytes<R>(
        &mut self,
        offset: u64,
        len: usize,
        read: impl FnOnce(&[u8]) -> R,
    ) -> Result<Option<R>, LogError> {
        if offset.checked_add(len as u64).is_none_or(|end| end > self.end) {
            return Ok(None);
        }
        let files = self.log.files();
        let segment_bytes = files.segment_bytes();
        self.move_to(offset);
        let Some(segment) = &self.current else { return Ok(None) };
        let in_segment = offset - segment.base();
        if in_segment + len as u64 > segment_bytes {
            return Ok(None);
        }
        // SAFETY: the range is published, so no append touches it, and truncation and repairs wait for this cursor.
        match unsafe { segment.with_bytes(in_segment, len, &mut self.scratch, read) } {
            // Its file was removed before it was opened.
            Err(_) if !files.holds(segment) => Ok(None),
            outcome => outcome.map(Some),
        }
    }
}
