//! All files of a kind have the same length, so a directory reveals the settings it was written with.

use std::path::Path;

use rocketmq_env::Fs;
use rocketmq_log::segment_base;

use crate::directory::{entries, io_at};
use crate::index::{Layout, layout_on_disk};
use crate::{StoreConfig, StoreError};

/// File sizes that a caller has chosen, in bytes.
#[derive(Debug, Clone, Copy, Default)]
pub struct FileSizes {
    /// `mappedFileSizeCommitLog`.
    pub commit_log: Option<u64>,
    /// `mappedFileSizeConsumeQueue`.
    pub consume_queue: Option<u64>,
}

impl StoreConfig {
    /// These settings with the `chosen` sizes, and otherwise with the sizes of the existing files.
    ///
    /// # Errors
    /// [`StoreError::Io`] if a directory cannot be read.
    pub fn with_file_sizes(mut self, chosen: FileSizes, fs: &dyn Fs) -> Result<Self, StoreError> {
        self.take_file_sizes_from_disk(fs)?;
        self.commit_log_segment_bytes = chosen.commit_log.unwrap_or(self.commit_log_segment_bytes);
        self.consume_queue_segment_bytes = chosen.consume_queue.unwrap_or(self.consume_queue_segment_bytes);
        Ok(self)
    }

    /// Sets the commit log, consume queue and ext file sizes, and the index slot and item counts, from the existing
    /// files, if any. Enables ext files if some exist. If files differ the majority wins, so that the damaged ones are
    /// reported on open.
    ///
    /// # Errors
    /// [`StoreError::Io`] if a directory cannot be read.
    pub fn take_file_sizes_from_disk(&mut self, fs: &dyn Fs) -> Result<(), StoreError> {
        if let Some(bytes) = usual_length(fs, &self.commit_log_dir, 0)? {
            self.commit_log_segment_bytes = bytes;
        }
        if let Some(bytes) = usual_length(fs, &self.root.join("consumequeue"), 2)? {
            self.consume_queue_segment_bytes = bytes;
        }
        if let Some(bytes) = usual_length(fs, &self.root.join("consumequeue_ext"), 2)? {
            self.consume_queue_ext_segment_bytes = bytes;
            self.enable_consume_queue_ext = true;
        }
        if let Some(found) = layout_on_disk(fs, &self.root.join("index"), Layout::of(self))? {
            self.max_hash_slot_num = found.slots;
            self.max_index_num = found.items;
        }
        Ok(())
    }
}

/// This many files of equal length decide the length of all.
const ENOUGH: usize = 3;

/// The most common length of the offset-named files `down` directories deep. Ties go to the longest, since truncation
/// is more common than growth. A length that divides the file names takes precedence.
fn usual_length(fs: &dyn Fs, directory: &Path, down: u32) -> Result<Option<u64>, StoreError> {
    let mut files = Vec::new();
    collect(fs, directory, down, &mut files)?;
    let fits = |length: u64| files.iter().all(|(base, _)| base % length == 0);
    let lengths = files.iter().map(|(_, length)| *length);
    Ok(lengths.max_by_key(|length| (fits(*length), count_of(&files, *length), *length)))
}

/// Collects first offset and length of files that are not empty, until enough of them have the same.
fn collect(fs: &dyn Fs, directory: &Path, down: u32, files: &mut Vec<(u64, u64)>) -> Result<(), StoreError> {
    for entry in entries(fs, directory)? {
        let path = directory.join(&entry.name);
        if down > 0 && entry.is_dir {
            collect(fs, &path, down - 1, files)?;
        } else if down == 0
            && !entry.is_dir
            && let Some(base) = segment_base(&entry.name)
        {
            let length = fs.metadata(&path).map_err(io_at("stat", &path))?.len;
            files.extend((length > 0).then_some((base, length)));
        }
        if files.last().is_some_and(|(_, length)| count_of(files, *length) >= ENOUGH) {
            break;
        }
    }
    Ok(())
}

fn count_of(files: &[(u64, u64)], length: u64) -> usize {
    files.iter().filter(|(_, other)| *other == length).count()
}
