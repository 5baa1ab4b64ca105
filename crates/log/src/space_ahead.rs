//! Preallocates a log's files and space ahead of its appender.

use crate::append_window::Prepared;
use crate::{LogError, LogReader, Space, io_failed};

/// A file is fully reserved in advance only if the disk has room for this many files.
const MIN_FREE_FILES: u64 = 8;

/// Prepares files and space on background threads. The appender does not depend on it if it falls behind.
#[derive(Debug, Clone)]
pub struct SpaceAhead {
    pub(crate) log: LogReader,
    pub(crate) space: Space,
}

impl SpaceAhead {
    /// Length of each file.
    pub fn segment_bytes(&self) -> u64 {
        self.log.files().segment_bytes()
    }

    /// Whether the zeros are there to make syncs cheaper, which they do for appends of any size.
    pub fn is_synced_after_each_write(&self) -> bool {
        self.space == Space::Reserved
    }

    /// Reserves the space after the part that is being written, in the next file too if that was created, and writes
    /// some of its zeros; true if there are more to be written.
    pub fn prepare(&self) -> Result<bool, LogError> {
        let _uncut = self.log.0.uncut.read();
        let files = self.log.files();
        let Some(last) = files.segments().pop().filter(|_| self.space != Space::AsWritten) else { return Ok(false) };
        let (end, how) = (self.log.end(), (files.segment_bytes(), self.space == Space::Mapped));
        let mut prepared = last.reserve_ahead(&*files.fs, how, end, 0)?;
        // Not in the condition, which would hold the lock up to the end of the block.
        let next = self.log.0.next_file.lock().clone();
        if prepared == Prepared::EndOfFile
            && let Some(next) = next
        {
            // The log will continue in this file as fast as it filled the last.
            prepared = next.reserve_ahead(&*files.fs, how, end, files.segment_bytes())?;
        }
        Ok(prepared == Prepared::Zeros)
    }

    /// Creates the next file, if missing, so that the appender does not wait for it. Reserves its space once a quarter
    /// of the last file is written, because reserving blocks on a busy disk and then also blocks writes to the same
    /// file. Nothing is reserved if the disk is low on space.
    pub fn prepare_next_file(&self) -> Result<(), LogError> {
        let _uncut = self.log.0.uncut.read();
        let files = self.log.files();
        let Some(last) = files.segments().pop() else { return Ok(()) };
        let segment_bytes = files.segment_bytes();
        let base = last.base() + segment_bytes;
        last.sync_entry(&*files.fs)?;
        let next = {
            let mut made = self.log.0.next_file.lock();
            // Meanwhile the appender may have created that file itself, and even filled it, and retention removed it.
            if files.end_of_files() != base {
                return Ok(());
            }
            match &*made {
                Some(made) if made.base() == base => made.clone(),
                _ => made.insert(self.space.create(files, base)?).clone(),
            }
        };
        if self.space == Space::AsWritten || self.log.end() < last.base() + segment_bytes / 4 {
            return Ok(());
        }
        let space = files.fs.disk_space(files.directory());
        let space = space.map_err(io_failed("ask for the free space of", files.directory(), 0))?;
        if space.available_bytes / MIN_FREE_FILES < segment_bytes { Ok(()) } else { next.reserve_all(segment_bytes) }
    }

    /// Removes the preallocated file, at a clean stop (Apache does too).
    pub fn remove_next_file(&self) -> Result<(), LogError> {
        let Some(next) = self.log.0.next_file.lock().take() else { return Ok(()) };
        let files = self.log.files();
        files.fs.remove_file(next.path()).map_err(io_failed("remove", next.path(), 0))?;
        files.sync_directory()
    }
}
