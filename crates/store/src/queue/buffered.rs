//! Files with an in-memory tail that buffers the newest bytes until they are written. Used for a queue's units and its
//! ext data.

use std::ops::Range;
use std::sync::Arc;

use rocketmq_log::{LogError, Segments};

/// The files and their tail.
#[derive(Debug)]
pub(super) struct BufferedSegments {
    pub(super) tail: Vec<u8>,
    /// Where the tail starts: everything below is in the files.
    pub(super) tail_position: i64,
    pub(super) synced_position: i64,
    pub(super) files: Arc<Segments>,
}

/// A piece of a tail, copied to be written while others append.
pub(super) struct Part {
    files: Arc<Segments>,
    position: i64,
    bytes: Vec<u8>,
}

impl BufferedSegments {
    /// Files that are written up to `tail_position`.
    pub(super) fn new(files: Segments, tail_position: i64) -> Self {
        Self { tail: Vec::new(), tail_position, synced_position: 0, files: Arc::new(files) }
    }

    pub(super) fn end(&self) -> i64 {
        self.tail_position + self.tail.len() as i64
    }

    /// How many bytes there are from `position` on, up to the end of a file.
    pub(super) fn left_at(&self, position: i64) -> usize {
        let segment_bytes = self.files.segment_bytes() as i64;
        let file_end = position - position % segment_bytes + segment_bytes;
        usize::try_from(file_end.min(self.end()) - position).unwrap_or(0)
    }

    /// Copies what the tail has of the bytes at `position`. Returns how many before that are to be read from the files.
    pub(super) fn copy(&self, position: i64, buffer: &mut [u8]) -> usize {
        let in_files = usize::try_from(self.tail_position - position).unwrap_or(0).min(buffer.len());
        let (_, from_tail) = buffer.split_at_mut(in_files);
        if !from_tail.is_empty() {
            let tail_from = usize::try_from(position + in_files as i64 - self.tail_position).unwrap_or(0);
            let tail = self.tail.get(tail_from..).unwrap_or_default();
            from_tail.copy_from_slice(tail.get(..from_tail.len()).unwrap_or_default());
        }
        in_files
    }

    /// The start of the tail, `max_bytes` of it at most.
    pub(super) fn part(&self, max_bytes: usize) -> Part {
        let bytes = self.tail.get(..max_bytes).unwrap_or(&self.tail).to_owned();
        Part { files: Arc::clone(&self.files), position: self.tail_position, bytes }
    }

    /// The part is in the files.
    pub(super) fn written(&mut self, part: &Part) {
        self.tail.drain(..part.bytes.len());
        if self.tail.is_empty() {
            // Free the buffer: with 40,000 queues most are idle for long periods.
            self.tail = Vec::new();
        }
        self.tail_position += part.bytes.len() as i64;
    }

    /// The files, the range of them to sync, and the position up to which they are on disk after that.
    pub(super) fn unsynced(&self) -> (Arc<Segments>, Range<u64>, i64) {
        let (from, to) = (self.synced_position, self.tail_position);
        // A truncation at the start of a file must be synced too, although the file is empty.
        (Arc::clone(&self.files), from as u64..(from + 1).max(to) as u64, to)
    }

    /// The files are on disk up to `position`.
    pub(super) fn synced(&mut self, position: i64) {
        self.synced_position = self.synced_position.max(position);
    }

    /// The files, for truncation; there must be no readers.
    pub(super) fn files_mut(&mut self) -> Result<&mut Segments, LogError> {
        let directory = self.files.directory().to_owned();
        Arc::get_mut(&mut self.files).ok_or(LogError::InUse { directory })
    }

    /// Truncates at `end`.
    pub(super) fn truncate(&mut self, end: i64) -> Result<(), LogError> {
        self.tail.truncate(usize::try_from(end - self.tail_position).unwrap_or(0));
        if self.tail.is_empty() && end != self.tail_position {
            self.files_mut()?.truncate(end as u64)?;
            (self.tail_position, self.synced_position) = (end, self.synced_position.min(end));
        }
        Ok(())
    }

    /// Removes everything.
    pub(super) fn clear(&mut self) -> Result<(), LogError> {
        self.files_mut()?.clear()?;
        self.forget();
        Ok(())
    }

    /// Forgets everything; the files are to be removed.
    pub(super) fn forget(&mut self) -> Arc<Segments> {
        self.tail = Vec::new();
        (self.tail_position, self.synced_position) = (0, 0);
        Arc::clone(&self.files)
    }
}

impl Part {
    pub(super) fn is_empty(&self) -> bool {
        self.bytes.is_empty()
    }

    /// Writes the part. `before_file` is called before another file is started, with its start.
    pub(super) fn write(
        &self,
        mut before_file: impl FnMut(&Segments, u64) -> Result<(), LogError>,
    ) -> Result<(), LogError> {
        let segment_bytes = self.files.segment_bytes();
        let (mut at, mut rest) = (self.position as u64, self.bytes.as_slice());
        while !rest.is_empty() {
            let room = segment_bytes - at % segment_bytes;
            let (now, later) = rest.split_at(usize::try_from(room).map_or(rest.len(), |room| room.min(rest.len())));
            if at.is_multiple_of(segment_bytes) && at > 0 {
                before_file(&self.files, at)?;
            }
            self.files.write(at, now)?;
            at += now.len() as u64;
            rest = later;
        }
        Ok(())
    }
}
