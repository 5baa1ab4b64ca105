//! The one writer of a log.

use std::mem;
use std::sync::Arc;
use std::sync::atomic::Ordering;

use crate::append_window::OpenWindow;
use crate::segment::Segment;
use crate::{LogError, LogReader, Segments, SpaceAhead};

/// How the space is got ready that an [`Appender`] comes to.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Space {
    /// Not at all: for a log that grows a little now and then.
    AsWritten,
    /// It is reserved where the file system can, and [`SpaceAhead`] writes zeros there and syncs them: syncs cost less then. For
    /// a log that is synced after each write.
    Reserved,
    /// It is reserved as well, and written to through a mapping, without a system call for each append. That makes appends
    /// cheaper, and each sync dearer.
    Mapped,
}

/// Puts bytes at the end of a log, and then lets everybody see them. There is no other writer: it has the files, and it is no
/// use to anybody without `&mut`.
#[derive(Debug)]
pub struct Appender {
    log: LogReader,
    space: Space,
    /// The file that is being written, and what is ready of it.
    current: Option<(Arc<Segment>, OpenWindow)>,
    /// Where the next byte goes.
    at: u64,
    /// What is neither published nor behind this may have been written to.
    touched: u64,
}

impl Appender {
    /// Appends behind the last of the files, until [`truncate`](Appender::truncate) tells where the log ends.
    pub fn new(files: Segments, space: Space) -> Self {
        let log = LogReader::new(files);
        let end = log.end();
        Self { log, space, current: None, at: end, touched: end }
    }

    /// What reads the log.
    pub fn reader(&self) -> &LogReader {
        &self.log
    }

    /// What gets its space ready from other threads.
    pub fn space_ahead(&self) -> SpaceAhead {
        SpaceAhead { log: self.log.clone(), space: self.space }
    }

    /// Adds bytes behind those that were appended before. Nobody sees them yet. After a failure the same can be appended again,
    /// or everything is taken back ([`discard`](Appender::discard)).
    pub fn append(&mut self, bytes: &[u8]) -> Result<(), LogError> {
        let segment_bytes = self.log.files().segment_bytes();
        let (mut at, mut rest) = (self.at, bytes);
        while !rest.is_empty() {
            let (segment, window) = match &mut self.current {
                Some(current) if at < current.0.base() + segment_bytes => current,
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
            // SAFETY: readers see published bytes only, these are not, and nobody else writes.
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

    /// Takes back what was appended since the last [`publish`](Appender::publish): there are zeros again.
    pub fn discard(&mut self) -> Result<(), LogError> {
        self.current = None;
        self.at = self.log.end();
        self.log.files().zero(self.at, mem::replace(&mut self.touched, self.at))
    }

    /// Gives back what is reserved of the current file behind the end of the log, on a full disk on which others need it more.
    pub fn release_reserved_space(&mut self) -> Result<(), LogError> {
        self.touched = self.touched.max(self.at.next_multiple_of(self.log.files().segment_bytes()));
        self.discard()
    }

    /// Cuts the log at `end`, see [`Segments::truncate`].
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

    /// Durably cuts a log that others read; waits until they have dropped their cursors. A log without files may be given any
    /// start of a file as its `end`.
    pub fn cut(&mut self, end: u64) -> Result<(), LogError> {
        let _cutting = self.log.0.uncut.write();
        (self.current, self.at, self.touched) = (None, end, end);
        self.log.0.end.store(end, Ordering::Release);
        self.log.files().segments().iter().for_each(|segment| segment.end_appends());
        self.space_ahead().remove_next_file()?;
        self.log.files().cut(end)
    }

    /// Lets go of all files, see [`Segments::release`].
    pub fn release(&mut self) {
        self.current = None;
        *self.log.0.next_file.lock() = None;
        self.log.files().release();
    }
}

impl Space {
    /// The file that holds `at`, which is made if missing.
    fn enter(self, log: &LogReader, at: u64) -> Result<(Arc<Segment>, OpenWindow), LogError> {
        let files = log.files();
        let segment = match files.to_write_at(at)? {
            Some(segment) => segment,
            None => {
                // Held to the end, or the same file would be made ahead meanwhile.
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

    /// Makes a file of a log that is appended to like this.
    pub(crate) fn create(self, files: &Segments, base: u64) -> Result<Arc<Segment>, LogError> {
        let segment = files.create(base)?;
        if self != Self::AsWritten {
            // Now, as nothing is in it. Once it is, its length and entry wait until all of that is on disk, and the next file
            // waits for them, and the writer for that.
            segment.sync_entry(&*files.fs)?;
        }
        Ok(segment)
    }
}
