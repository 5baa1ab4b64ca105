//! The one writer of a log.

use std::sync::Arc;
use std::sync::atomic::Ordering;

use crate::append_window::OpenWindow;
use crate::segment::Segment;
use crate::{LogError, LogReader, Segments, SpaceAhead};

/// How space is prepared ahead of an [`Appender`].
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Space {
    /// No preparation, for a log that grows slowly.
    AsWritten,
    /// [`SpaceAhead`] reserves space if the file system supports that, and zero-fills and syncs it, which makes later
    /// syncs cheaper. For a log that is synced after each write.
    Reserved,
    /// What [`SpaceAhead`] has reserved and prepared is written through a mapping, without a system call per append.
    /// Small appends are cheaper and syncs more expensive.
    Mapped,
}

/// Appends bytes to a log and then publishes them to readers. It is the only writer: it owns the files, and writing
/// requires `&mut`.
#[derive(Debug)]
pub struct Appender {
    log: LogReader,
    space: Space,
    /// The file that is being written, and its prepared window.
    current: Option<(Arc<Segment>, OpenWindow)>,
    /// Where the next byte goes.
    at: u64,
    /// Unpublished bytes below this offset may have been written.
    touched: u64,
}

impl Appender {
    /// Appends after the last file, until [`truncate`](Appender::truncate) sets the end of the log.
    pub fn new(files: Segments, space: Space) -> Self {
        let log = LogReader::new(files);
        let end = log.end();
        Self { log, space, current: None, at: end, touched: end }
    }

    /// What reads the log.
    pub fn reader(&self) -> &LogReader {
        &self.log
    }

    /// A handle for preparing space from other threads.
    pub fn space_ahead(&self) -> SpaceAhead {
        SpaceAhead { log: self.log.clone(), space: self.space }
    }

    /// Appends bytes without publishing them. After a failure, either retry the same append or roll back with
    /// [`discard`](Appender::discard).
    pub fn append(&mut self, bytes: &[u8]) -> Result<(), LogError> {
        let segment_bytes = self.log.files().segment_bytes();
        let (mut at, mut rest) = (self.at, bytes);
        while !rest.is_empty() {
            let (segment, window) = match &mut self.current {
                // An append that is repeated may have failed in the next file.
                Some(current) if current.0.base() == at - at % segment_bytes => current,
                left => {
                    let next = self.space.enter(&self.log, at)?;
                    if let Some((left, _)) = left.take() {
                        left.end_appends();
                    }
                    left.insert(next)
                }
            };
            let in_segment = at - segment.base();
            let room = usize::try_from(segment_bytes - in_segment).unwrap_or(usize::MAX);
            let (now, later) = rest.split_at(room.min(rest.len()));
            self.touched = self.touched.max(at + now.len() as u64);
            // SAFETY: readers only see published bytes, these are unpublished, and there is no other writer.
            unsafe { segment.append(window, now, in_segment, (segment_bytes, self.space == Space::Mapped)) }?;
            at += now.len() as u64;
            rest = later;
        }
        self.at = at;
        Ok(())
    }

    /// Leaves the rest of the current file as it is: the next byte goes to the start of the next one.
    pub fn end_file(&mut self) {
        self.at = self.at.next_multiple_of(self.log.files().segment_bytes());
    }

    /// Lets readers see everything that was appended.
    pub fn publish(&mut self) {
        self.log.0.end.store(self.at, Ordering::Release);
    }

    /// Publishes the bytes up to `end` of a log that another process writes, which must not change them any more. No
    /// file is touched.
    pub fn adopt(&mut self, end: u64) {
        (self.current, self.at, self.touched) = (None, end, end);
        self.publish();
    }

    /// Rolls back everything appended since the last [`publish`](Appender::publish), restoring zeros. After a failure,
    /// nothing may be appended until a further call has succeeded.
    pub fn discard(&mut self) -> Result<(), LogError> {
        self.current = None;
        self.at = self.log.end();
        self.log.files().zero(self.at, self.touched)?;
        self.touched = self.at;
        Ok(())
    }

    /// Whether the files may have bytes that were neither published nor discarded.
    pub fn has_unpublished(&self) -> bool {
        self.touched > self.log.end()
    }

    /// Releases the current file's reserved space past the end of the log, for other writers on a full disk.
    pub fn release_reserved_space(&mut self) -> Result<(), LogError> {
        self.discard()?;
        self.log.files().zero(self.at, self.at.next_multiple_of(self.log.files().segment_bytes()))
    }

    /// Truncates the log at `end`, see [`Segments::truncate`].
    ///
    /// # Errors
    /// [`LogError::InUse`] if there are other readers than [its own](Appender::reader).
    pub fn truncate(&mut self, end: u64) -> Result<(), LogError> {
        let directory = self.log.files().directory().to_owned();
        let log = Arc::get_mut(&mut self.log.0).ok_or(LogError::InUse { directory })?;
        log.files.truncate(end)?;
        *log.end.get_mut() = end;
        (self.current, self.at, self.touched) = (None, end, end);
        Ok(())
    }

    /// Durably truncates a log that has readers; waits until they have dropped their cursors. For a log without files,
    /// `end` may be any file boundary.
    pub fn cut(&mut self, end: u64) -> Result<(), LogError> {
        let _cutting = self.log.0.uncut.write();
        (self.current, self.at, self.touched) = (None, end, end);
        self.log.0.end.store(end, Ordering::Release);
        self.log.files().segments().iter().for_each(|segment| segment.end_appends());
        self.space_ahead().remove_next_file()?;
        self.log.files().cut(end)
    }

    /// Releases all files, see [`Segments::release`].
    pub fn release(&mut self) {
        self.current = None;
        *self.log.0.next_file.lock() = None;
        self.log.files().release();
    }
}

impl Space {
    /// The file that holds `at`, which is created if missing.
    fn enter(self, log: &LogReader, at: u64) -> Result<(Arc<Segment>, OpenWindow), LogError> {
        let files = log.files();
        let segment = match files.to_write_at(at)? {
            Some(segment) => segment,
            None => {
                // Held to the end, or the same file could be preallocated concurrently.
                let mut made = log.0.next_file.lock();
                let base = at - at % files.segment_bytes();
                files.add(match made.take().filter(|made| made.base() == base) {
                    Some(made) => made,
                    None => self.create(files, base)?,
                })
            }
        };
        Ok((segment, if self == Self::AsWritten { OpenWindow::Unsupported } else { OpenWindow::None }))
    }

    /// Creates a log file for this mode.
    pub(crate) fn create(self, files: &Segments, base: u64) -> Result<Arc<Segment>, LogError> {
        let segment = files.create(base)?;
        if self != Self::AsWritten {
            // Sync now, while the file is empty. Later, syncing its length and entry would wait for all its data, which
            // blocks the next file and so the writer.
            segment.sync_entry(&*files.fs)?;
        }
        Ok(segment)
    }
}
