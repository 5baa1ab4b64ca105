//! Selects the index files to keep at startup. (`IndexService#load`)

use std::path::{Path, PathBuf};
use std::sync::Arc;

use rocketmq_env::{Fs, OpenMode};
use rocketmq_log::{LogError, LogReader, io_failed, sync_failed};

use super::file::IndexFile;
use super::layout::Layout;
use super::scan::Scanner;
use crate::checkpoint::StoreCheckpoint;
use crate::directory::entries;
use crate::record::record_head;
use crate::{StoreConfig, StoreError};

/// What startup needs to validate index files.
#[derive(Debug)]
pub(crate) struct CheckContext<'a> {
    /// The recovered log.
    pub(crate) log: &'a LogReader,
    /// Whether the last stop was clean.
    pub(crate) was_clean: bool,
    /// `indexMsgTimestamp` of the checkpoint.
    pub(crate) index_msg_timestamp: i64,
}

/// The index files that a start found.
#[derive(Debug)]
pub(crate) struct IndexFiles {
    pub(super) fs: Arc<dyn Fs>,
    pub(super) directory: PathBuf,
    pub(super) layout: Layout,
    /// Those that agree with the log, in order.
    pub(super) good: Vec<Arc<IndexFile>>,
    /// The rest: the first that is inconsistent, and all after it.
    bad: Vec<PathBuf>,
    /// Files of other names, which are left alone.
    pub(crate) strays: Vec<PathBuf>,
    /// Number of items of the last indexed message in these files.
    pub(super) items_of_last: usize,
}

impl IndexFiles {
    /// Reads the headers of all files, changes nothing.
    pub(crate) fn load(fs: Arc<dyn Fs>, config: &StoreConfig, context: &CheckContext<'_>) -> Result<Self, StoreError> {
        let (directory, layout) = (config.root.join("index"), Layout::of(config));
        let (paths, strays) = list(&*fs, &directory)?;
        let (mut good, mut bad) = (Vec::<Arc<IndexFile>>::new(), Vec::new());
        for path in paths {
            if bad.is_empty()
                && let Some(file) = open(&*fs, &path, layout, OpenMode::ReadWrite)?
                && context.is_good(&file, good.last().map(|file| &**file))?
                && !(config.message_index_enable && context.follows_gap(&file, good.last().map(|file| &**file))?)
            {
                good.push(Arc::new(file));
            } else {
                bad.push(path);
            }
        }
        let items_of_last = items_of_last(&good)?;
        Ok(Self { fs, directory, layout, good, bad, strays, items_of_last })
    }

    /// Durably removes the files that index a message at or after `end`, and empty ones.
    pub(super) fn cut(&mut self, end: i64, checkpoint: &StoreCheckpoint) -> Result<(), StoreError> {
        let kept = self
            .good
            .iter()
            .take_while(|file| file.header.end_physical_offset < end && file.header.next_item > 1)
            .count();
        self.bad.extend(self.good.drain(kept..).map(|file| file.path.clone()));
        self.items_of_last = items_of_last(&self.good)?;
        self.settle(checkpoint)?;
        checkpoint.sync()
    }

    /// Durably removes the unusable files and rewinds the checkpoint accordingly.
    pub(crate) fn settle(&mut self, checkpoint: &StoreCheckpoint) -> Result<(), StoreError> {
        // Newest first, so that a crash leaves a contiguous sequence of files.
        while let Some(path) = self.bad.last() {
            self.fs.remove_file(path).map_err(io_failed("remove", path, 0))?;
            self.bad.pop();
            if self.bad.is_empty() {
                self.fs.sync_dir(&self.directory).map_err(sync_failed(&self.directory))?;
            }
        }
        let on_disk = self.good.iter().rev().find(|file| file.is_full());
        checkpoint.index_flushed(on_disk.map_or(0, |file| file.header.end_timestamp))
    }
}

fn items_of_last(files: &[Arc<IndexFile>]) -> Result<usize, LogError> {
    let last = files.last().map(|last| last.header.end_physical_offset);
    files
        .iter()
        .rev()
        .filter(|file| Some(file.header.end_physical_offset) == last)
        .map(|file| file.items_of_last_message())
        .sum()
}

/// The files that are named by a time, `yyyyMMddHHmmssSSS`, in order, and the others.
pub(super) fn list(fs: &dyn Fs, directory: &Path) -> Result<(Vec<PathBuf>, Vec<PathBuf>), StoreError> {
    let is_time = |path: &PathBuf| {
        let name = path.file_name().and_then(|name| name.to_str()).unwrap_or_default();
        name.len() == 17 && name.bytes().all(|byte| byte.is_ascii_digit())
    };
    let files =
        entries(fs, directory)?.into_iter().filter(|entry| !entry.is_dir).map(|entry| directory.join(entry.name));
    let (mut paths, strays): (Vec<_>, _) = files.partition(is_time);
    paths.sort();
    Ok((paths, strays))
}

/// `None` if the file has another length than the configured one.
pub(super) fn open(fs: &dyn Fs, path: &Path, layout: Layout, mode: OpenMode) -> Result<Option<IndexFile>, LogError> {
    let len = fs.metadata(path).map_err(io_failed("stat", path, 0))?.len;
    if len != layout.file_bytes() {
        return Ok(None);
    }
    let file = fs.open(path, mode).map_err(io_failed("open", path, 0))?;
    IndexFile::load(path.to_owned(), file, layout).map(Some)
}

impl CheckContext<'_> {
    /// Whether the file after `before` is usable. An empty one is not: it would hide earlier files from queries.
    fn is_good(&self, file: &IndexFile, before: Option<&IndexFile>) -> Result<bool, LogError> {
        let header = &file.header;
        let is_sane = header.next_item > 1
            && header.next_item <= file.layout.items
            && header.begin_physical_offset <= header.end_physical_offset
            && before.is_none_or(|before| before.header.end_physical_offset <= header.begin_physical_offset);
        Ok(is_sane && self.is_on_disk(file, before) && self.is_of_log(header.end_physical_offset)?)
    }

    /// Whether a file is missing between the two, as the first keys after `before` show.
    fn follows_gap(&self, file: &IndexFile, before: Option<&IndexFile>) -> Result<bool, LogError> {
        let (after, mut entries) = (before.map(|before| before.header.end_physical_offset), Vec::new());
        let start = after.unwrap_or(0).cast_unsigned().max(self.log.start());
        Scanner::new(start).scan(self.log, &mut entries, |_| false)?;
        let next = entries.iter().map(|entry| entry.physical_offset).find(|position| Some(*position) > after);
        Ok(next.is_some_and(|next| next < file.header.begin_physical_offset))
    }

    /// A file that ends past the log's end points to missing messages, or to offsets that will be reused. One that does
    /// not end at a message belongs to another log.
    fn is_of_log(&self, end_physical_offset: i64) -> Result<bool, LogError> {
        let is_expired = self.log.files().first_offset().is_some_and(|first| end_physical_offset < first as i64);
        Ok(is_expired || record_head(&mut self.log.cursor(), end_physical_offset)?.is_some())
    }

    /// After an unclean stop only files covered by the checkpoint are known to be on disk: full files, and only the
    /// first of those that end in the same millisecond.
    pub(super) fn is_on_disk(&self, file: &IndexFile, before: Option<&IndexFile>) -> bool {
        let end = file.header.end_timestamp;
        let is_claimed = end < self.index_msg_timestamp
            || end == self.index_msg_timestamp && before.is_none_or(|before| before.header.end_timestamp < end);
        self.was_clean || (file.is_full() && is_claimed)
    }
}
