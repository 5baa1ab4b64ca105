//! Selects the index files to keep at startup. (`IndexService#load`)

use std::path::{Path, PathBuf};
use std::sync::Arc;

use rocketmq_env::{Fs, OpenMode};
use rocketmq_log::{LogError, LogReader, io_failed, sync_failed};

use super::active::ActiveFile;
use super::file::IndexFile;
use super::layout::Layout;
use super::mark::Mark;
use super::scan::Scanner;
use super::sums::{self, SavedSums, Sums};
use crate::checkpoint::{INDEX_DISCARDED, StoreCheckpoint};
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
    /// The next file, if its first items can be kept. The indexer continues it.
    pub(super) shortened: Option<ActiveFile>,
    /// The rest: the first that is inconsistent, and all after it.
    bad: Vec<PathBuf>,
    /// Files of other names, which are left alone.
    pub(crate) strays: Vec<PathBuf>,
    /// Number of items of the last indexed message in these files.
    pub(super) items_of_last: usize,
}

impl IndexFiles {
    /// Reads the headers of all files, and the items of one that an unclean stop left unfinished. Changes nothing.
    pub(crate) fn load(fs: Arc<dyn Fs>, config: &StoreConfig, context: &CheckContext<'_>) -> Result<Self, StoreError> {
        let (directory, layout) = (config.root.join("index"), Layout::of(config));
        let (paths, strays) = list(&*fs, &directory)?;
        let (mut good, mut shortened) = (Vec::<Arc<IndexFile>>::new(), None);
        for path in &paths {
            let Some(mut file) = open(&*fs, path, layout, OpenMode::ReadWrite)? else { break };
            let before = good.last().map(|file| &**file);
            let overlaps =
                before.is_some_and(|before| file.header.begin_physical_offset < before.header.end_physical_offset);
            if overlaps || config.message_index_enable && context.follows_gap(&file, before)? {
                break;
            }
            let saved = SavedSums::load(&*fs, path, layout);
            let sums = saved.as_ref().map_or_else(|| Some(Sums::default()), |saved| saved.of_file_with(&file.header));
            match sums {
                Some(sums) if context.is_good(&file, before)? => file.sums = sums,
                _ => {
                    shortened = context.restore(file, &saved.map(|saved| saved.sums).unwrap_or_default())?;
                    break;
                }
            }
            good.push(Arc::new(file));
        }
        let bad = paths[good.len() + usize::from(shortened.is_some())..].to_vec();
        Ok(Self { fs, directory, layout, good, shortened, bad, strays, items_of_last: 0 })
    }

    /// Durably removes the items of the messages at or after `end`, from these files and from the `active` one.
    pub(super) fn cut(
        &mut self,
        active: Option<ActiveFile>,
        (log, end): (&LogReader, i64),
        checkpoint: &StoreCheckpoint,
    ) -> Result<(), StoreError> {
        let kept = self.good.iter().take_while(|file| file.header.end_physical_offset < end).count();
        let reaching = self.good.split_off(kept);
        let files = reaching.iter().map(|file| &**file).chain(active.as_ref().map(ActiveFile::file));
        let mut paths: Vec<_> = files.map(|file| file.path.clone()).collect();
        let shorten = || {
            let first = reaching.first().map(|file| ActiveFile::resume(IndexFile::clone(file))).transpose()?.or(active);
            let first = first.filter(|first| first.header().begin_physical_offset < end);
            first.map_or(Ok(None), |first| first.cut_to(end, log))
        };
        self.shortened = match shorten() {
            Err(damage @ StoreError::IndexDamaged { .. }) => {
                report(&damage);
                None
            }
            shortened => shortened?,
        };
        self.bad.extend(paths.drain(usize::from(self.shortened.is_some())..));
        self.settle(checkpoint)?;
        checkpoint.sync()
    }

    /// Durably removes the files from the one at `first` on, the `active` one among them.
    pub(super) fn discard_from(
        &mut self,
        first: &Path,
        active: Option<ActiveFile>,
        checkpoint: &StoreCheckpoint,
    ) -> Result<(), StoreError> {
        let kept = self.good.iter().take_while(|file| file.path != first).count();
        self.bad.extend(self.good.drain(kept..).map(|file| file.path.clone()));
        self.bad.extend(active.map(|active| active.file().path.clone()));
        self.settle(checkpoint)?;
        checkpoint.sync()
    }

    /// Removes the checksums of the files that are gone.
    pub(super) fn remove_unused_sums(&self, active: Option<&ActiveFile>) {
        let files = self.good.iter().map(|file| &**file).chain(active.map(ActiveFile::file));
        sums::remove_others(&*self.fs, &self.directory, files.map(|file| file.path.as_path()));
    }

    /// Durably removes the unusable items and files, and rewinds the checkpoint accordingly.
    pub(crate) fn settle(&mut self, checkpoint: &StoreCheckpoint) -> Result<(), StoreError> {
        if let Some(mut file) = self.shortened.take() {
            match file.save_cut(&*self.fs) {
                Ok(()) => self.shortened = Some(file),
                // Removing it takes no space.
                Err(error) if error.is_storage_full() => self.bad.insert(0, file.file().path.clone()),
                Err(error) => return Err(error.into()),
            }
        }
        self.items_of_last = self.count_items_of_last()?;
        // Newest first, so that a crash leaves a contiguous sequence of files.
        while let Some(path) = self.bad.last() {
            self.fs.remove_file(path).map_err(io_failed("remove", path, 0))?;
            self.bad.pop();
            if self.bad.is_empty() {
                self.fs.sync_dir(&self.directory).map_err(sync_failed(&self.directory))?;
            }
        }
        self.remove_unused_sums(self.shortened.as_ref());
        let on_disk = self.good.iter().rev().find(|file| file.is_full());
        checkpoint.index_flushed(on_disk.map_or(0, |file| file.header.end_timestamp))?;
        // A clean stop has synced this file. If that was Apache's or an earlier release's, no mark says so yet.
        if let Some(last) = self.good.last().filter(|last| !last.is_full()) {
            Mark::synced_to(last.header.next_item).write(last)?;
        }
        Ok(())
    }

    fn count_items_of_last(&self) -> Result<usize, LogError> {
        let files = || self.good.iter().map(|file| &**file).chain(self.shortened.as_ref().map(ActiveFile::file));
        let last = files().next_back().map(|last| last.header.end_physical_offset);
        files().filter(|file| Some(file.header.end_physical_offset) == last).map(IndexFile::items_of_last_message).sum()
    }
}

/// Logs the damage for which files are discarded.
pub(super) fn report(damage: &StoreError) {
    tracing::warn!(event = "index_damaged", "{damage}");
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
    /// Whether the file after `before` is usable as it is. An empty one is not: it would hide earlier files from queries.
    fn is_good(&self, file: &IndexFile, before: Option<&IndexFile>) -> Result<bool, LogError> {
        let header = &file.header;
        let is_sane = header.next_item > 1
            && header.next_item <= file.layout.items
            && header.begin_physical_offset <= header.end_physical_offset;
        Ok(is_sane && self.is_on_disk(file, before) && self.is_of_log(header.end_physical_offset)?)
    }

    /// The file with the items that its mark covers and the log still has, if there are any.
    fn restore(&self, file: IndexFile, saved: &Sums) -> Result<Option<ActiveFile>, StoreError> {
        let Some(mark) = self.mark_of(&file)? else { return Ok(None) };
        let Some(restored) = ActiveFile::restore(file, mark, saved)? else { return Ok(None) };
        match restored.cut_to(self.log.end() as i64, self.log) {
            // A reader sees this if the writer beside it truncates the file between the two passes.
            Err(StoreError::IndexDamaged { .. }) => Ok(None),
            shortened => shortened,
        }
    }

    /// The file's mark, unless a rebuild has discarded the index.
    pub(super) fn mark_of(&self, file: &IndexFile) -> Result<Option<Mark>, LogError> {
        if self.index_msg_timestamp == INDEX_DISCARDED { Ok(None) } else { Mark::read(file) }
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

    /// After an unclean stop only files covered by the checkpoint are known to be whole on disk: full files, and only
    /// the first of those that end in the same millisecond.
    pub(super) fn is_on_disk(&self, file: &IndexFile, before: Option<&IndexFile>) -> bool {
        let end = file.header.end_timestamp;
        let is_claimed = end < self.index_msg_timestamp
            || end == self.index_msg_timestamp && before.is_none_or(|before| before.header.end_timestamp < end);
        self.was_clean || (file.is_full() && is_claimed)
    }
}
