//! The files of one log as one stream of bytes.

use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use parking_lot::RwLock;
use rocketmq_env::{FilePool, Fs, open_files_of_pool};

use crate::listed::ListedFiles;
use crate::segment::Segment;
use crate::{LogError, io_failed, sync_failed};

/// Longer ranges are written back in parts before the sync.
const WRITTEN_BACK_BYTES: u64 = 16 * 1024 * 1024;

/// Maximum number of open files that are no longer written, in a long log.
const OLD_FILES: usize = 16;

/// A directory of equally sized files. Its owner tracks the write position and is the only writer; a log with
/// concurrent readers uses an [`Appender`](crate::Appender).
#[derive(Debug)]
pub struct Segments {
    pub(crate) fs: Arc<dyn Fs>,
    /// Opens the files that are no longer written, if there may be many.
    old_fs: Option<Arc<dyn Fs>>,
    directory: PathBuf,
    segment_bytes: u64,
    /// In order.
    files: RwLock<Vec<Arc<Segment>>>,
    /// The log has concurrent readers, so only an appender may write.
    pub(crate) is_shared: bool,
    /// See [`ListedFiles::strays`].
    strays: Vec<PathBuf>,
}

impl Segments {
    /// Opens the files in `directory` (none if it does not exist). A last one that is empty, left by a crash between
    /// creation and extension, is extended; foreign files are ignored ([`take_strays`](Segments::take_strays)); a file
    /// of the wrong length is refused (`MappedFileQueue#doLoad`).
    pub fn open(fs: Arc<dyn Fs>, directory: PathBuf, segment_bytes: u64) -> Result<Self, LogError> {
        let listed = ListedFiles::of(&*fs, &directory, segment_bytes)?.without_faults()?;
        Self::of_files(fs, None, directory, segment_bytes, listed)
    }

    /// As [`open`](Segments::open), for a log that may have more files than a process may open: only a few of the files
    /// that are no longer written stay open.
    pub fn open_long(fs: Arc<dyn Fs>, directory: PathBuf, segment_bytes: u64) -> Result<Self, LogError> {
        Self::open_before(fs, directory, segment_bytes, u64::MAX)
    }

    /// As [`open_long`](Segments::open_long), without the files that begin at or after `end`.
    pub fn open_before(fs: Arc<dyn Fs>, directory: PathBuf, segment_bytes: u64, end: u64) -> Result<Self, LogError> {
        let mut listed = ListedFiles::of(&*fs, &directory, segment_bytes)?.without_faults()?;
        listed.files.retain(|(base, ..)| *base < end);
        let old_fs = Some(pool(&fs, &directory));
        Self::of_files(fs, old_fs, directory, segment_bytes, listed)
    }

    /// Adds the files up to `end` that another process has created. Must not be called concurrently.
    pub fn adopt_files(&self, end: u64) -> Result<(), LogError> {
        let fs = self.old_fs.as_ref().unwrap_or(&self.fs);
        while self.end_of_files() < end {
            let base = self.end_of_files();
            self.add(Arc::new(Segment::open_to_read(&**fs, self.path_of(base), base)?));
        }
        Ok(())
    }

    fn path_of(&self, base: u64) -> PathBuf {
        self.directory.join(format!("{base:020}"))
    }

    /// As [`open_long`](Segments::open_long), but skips and returns the invalid files, for inspecting a possibly
    /// damaged log.
    pub fn open_undamaged(
        fs: Arc<dyn Fs>,
        directory: PathBuf,
        segment_bytes: u64,
    ) -> Result<(Self, Vec<LogError>), LogError> {
        let mut listed = ListedFiles::of(&*fs, &directory, segment_bytes)?;
        let faults = std::mem::take(&mut listed.faults);
        listed.files.retain(|(_, path, _)| !faults.iter().any(|fault| fault.place().0 == path));
        let old_fs = Some(pool(&fs, &directory));
        Ok((Self::of_files(fs, old_fs, directory, segment_bytes, listed)?, faults))
    }

    /// Opens an unwritten log: it has no files, or an all-zero first one that another process may have created.
    pub fn open_new(fs: Arc<dyn Fs>, directory: PathBuf, segment_bytes: u64) -> Result<Self, LogError> {
        let mut opened = Self::open(fs, directory, segment_bytes)?;
        for segment in opened.files.get_mut() {
            if segment.base() > 0 || !segment.is_zero(segment_bytes)? {
                return Err(io_failed("create", segment.path(), 0)(io::ErrorKind::AlreadyExists.into()));
            }
        }
        Ok(opened)
    }

    fn of_files(
        fs: Arc<dyn Fs>,
        old_fs: Option<Arc<dyn Fs>>,
        directory: PathBuf,
        segment_bytes: u64,
        listed: ListedFiles,
    ) -> Result<Self, LogError> {
        let (mut files, last) = (Vec::new(), listed.files.len().saturating_sub(1));
        for (index, (base, path, len)) in listed.files.into_iter().enumerate() {
            files.push(Arc::new(match &old_fs {
                Some(old_fs) if index < last => Segment::open_to_read(&**old_fs, path, base)?,
                _ => Segment::open(&*fs, path, base, (len == 0).then_some(segment_bytes))?,
            }));
        }
        let (files, strays) = (RwLock::new(files), listed.strays);
        Ok(Self { fs, old_fs, directory, segment_bytes, files, is_shared: false, strays })
    }

    /// Takes the foreign files found in the directory ([`ListedFiles::strays`]); later calls return none.
    pub fn take_strays(&mut self) -> Vec<PathBuf> {
        std::mem::take(&mut self.strays)
    }

    /// Their directory.
    pub fn directory(&self) -> &Path {
        &self.directory
    }

    /// Length of each file.
    pub fn segment_bytes(&self) -> u64 {
        self.segment_bytes
    }

    /// Offset of the first byte that is kept; `None` without files.
    pub fn first_offset(&self) -> Option<u64> {
        self.files.read().first().map(|first| first.base())
    }

    /// End of the last file, written or not; 0 without files.
    pub fn end_of_files(&self) -> u64 {
        self.files.read().last().map_or(0, |last| last.base() + self.segment_bytes)
    }

    /// The files as they are now, in order.
    pub fn segments(&self) -> Vec<Arc<Segment>> {
        self.files.read().clone()
    }

    /// The file that holds `offset`.
    pub fn segment_at(&self, offset: u64) -> Option<Arc<Segment>> {
        let files = self.files.read();
        let after = files.partition_point(|segment| segment.base() <= offset);
        let segment = files.get(after.checked_sub(1)?)?;
        (offset < segment.base() + self.segment_bytes).then(|| Arc::clone(segment))
    }

    /// The file and byte position of an offset; the directory and the offset if no file holds it.
    pub fn place(&self, offset: u64) -> (PathBuf, u64) {
        self.segment_at(offset).map_or_else(
            || (self.directory.clone(), offset),
            |segment| (segment.path().to_owned(), offset - segment.base()),
        )
    }

    /// Releases the mapped pages of every file from which more than `bytes` were read since the last release.
    pub fn release_maps(&self, bytes: u64) {
        for segment in self.files.read().iter() {
            segment.release_map(bytes);
        }
    }

    /// Sets whether to expect random reads of the file that holds `offset`.
    pub fn expect_random_reads(&self, offset: u64, random: bool) -> Result<(), LogError> {
        self.segment_at(offset).map_or(Ok(()), |segment| segment.expect_random_reads(random))
    }

    /// Whether there may be non-zero bytes at or after `offset` in its file. Queries the file system, because reading a
    /// hole would fill memory with zeros.
    pub fn may_have_data(&self, offset: u64) -> Result<bool, LogError> {
        let segment = self.segment_at(offset);
        segment.map_or(Ok(false), |segment| segment.may_have_data(offset - segment.base()))
    }

    /// Whether a [`read`](Segments::read) at `offset` would not wait for the disk.
    pub fn is_cached(&self, offset: u64) -> bool {
        self.segment_at(offset).is_none_or(|segment| segment.is_cached_unmapped(offset - segment.base()))
    }

    /// Reads by a system call, not through a mapping. False if the range is not (all) in the files.
    pub fn read(&self, offset: u64, buffer: &mut [u8]) -> Result<bool, LogError> {
        let mut at = offset;
        let mut rest = buffer;
        while !rest.is_empty() {
            let Some(segment) = self.segment_at(at) else { return Ok(false) };
            let in_segment = at - segment.base();
            let here = usize::try_from(self.segment_bytes - in_segment).map_or(rest.len(), |left| left.min(rest.len()));
            let (head, tail) = rest.split_at_mut(here);
            if let Err(error) = segment.read(head, in_segment) {
                // A file that was removed meanwhile cannot be opened again.
                return if self.holds(&segment) { Err(error) } else { Ok(false) };
            }
            at += here as u64;
            rest = tail;
        }
        Ok(true)
    }

    /// Writes bytes, which must not cross the end of a file. The file is created if missing.
    ///
    /// # Panics
    /// If the files are those of an [`Appender`](crate::Appender).
    pub fn write(&self, offset: u64, bytes: &[u8]) -> Result<(), LogError> {
        assert!(!self.is_shared, "only its appender writes to a log that others read");
        let segment = match self.to_write_at(offset)? {
            Some(segment) => segment,
            None => self.add(self.create(offset - offset % self.segment_bytes)?),
        };
        segment.write(bytes, offset - segment.base())
    }

    /// The file that holds `offset`, open for writing; `None` if there is none yet.
    pub(crate) fn to_write_at(&self, offset: u64) -> Result<Option<Arc<Segment>>, LogError> {
        self.segment_at(offset).map(|segment| self.to_be_written(segment)).transpose()
    }

    /// The segment with a file that stays open.
    fn to_be_written(&self, segment: Arc<Segment>) -> Result<Arc<Segment>, LogError> {
        if !segment.is_read_only {
            return Ok(segment);
        }
        let segment = Arc::new(Segment::open(&*self.fs, segment.path().to_owned(), segment.base(), None)?);
        self.replace(Arc::clone(&segment));
        Ok(segment)
    }

    fn replace(&self, segment: Arc<Segment>) {
        if let Some(held) = self.files.write().iter_mut().find(|held| held.base() == segment.base()) {
            *held = segment;
        }
    }

    /// Creates the file that starts at `base`, which is not part of the log before it is [`added`](Segments::add).
    pub(crate) fn create(&self, base: u64) -> Result<Arc<Segment>, LogError> {
        let last = self.files.read().last().cloned();
        match last {
            // A power cut may leave files with unsynced entries empty, and only the last file may be empty on open.
            Some(last) => last.sync_entry(&*self.fs)?,
            None => {
                let made = self.fs.create_dir_all_durably(&self.directory);
                made.map_err(io_failed("create directory", &self.directory, 0))?;
            }
        }
        Ok(Arc::new(Segment::create(&*self.fs, self.path_of(base), base, self.segment_bytes)?))
    }

    /// Adds a file after the last one.
    pub(crate) fn add(&self, segment: Arc<Segment>) -> Arc<Segment> {
        self.files.write().push(Arc::clone(&segment));
        segment
    }

    /// Closes the files entirely below `synced`, except for reads: they are on disk and no longer written. Does nothing
    /// unless the log was [`opened`](Segments::open_long) as a long one.
    pub fn close_before(&self, synced: u64) -> Result<(), LogError> {
        let Some(old_fs) = &self.old_fs else { return Ok(()) };
        let is_left = |segment: &&Arc<Segment>| !segment.is_read_only && segment.base() + self.segment_bytes <= synced;
        for segment in self.segments().iter().rev().skip(1).filter(is_left) {
            let path = segment.path().to_owned();
            self.replace(Arc::new(Segment::open_to_read(&**old_fs, path, segment.base())?));
        }
        Ok(())
    }

    /// Makes `from..to` zero again.
    pub(crate) fn zero(&self, from: u64, to: u64) -> Result<(), LogError> {
        for segment in self.segments() {
            let (start, end) = (from.max(segment.base()), to.min(segment.base() + self.segment_bytes));
            if start < end {
                segment.zero(start - segment.base(), end - start)?;
            }
        }
        Ok(())
    }

    /// Makes `from..to` durable. An empty range syncs its file, to persist a truncation there.
    pub fn sync(&self, from: u64, to: u64) -> Result<(), LogError> {
        self.for_each_between(from, to.max(from + 1), |segment| self.sync_part(segment, from, to))
    }

    /// Runs `work` on the files of `from..to`. It may fail on one that was removed meanwhile.
    pub(crate) fn for_each_between(
        &self,
        from: u64,
        to: u64,
        mut work: impl FnMut(&Arc<Segment>) -> Result<(), LogError>,
    ) -> Result<(), LogError> {
        for segment in self.segments() {
            if segment.base() < to
                && segment.base() + self.segment_bytes > from
                && let Err(error) = work(&segment)
                && self.holds(&segment)
            {
                return Err(error);
            }
        }
        Ok(())
    }

    pub(crate) fn sync_part(&self, segment: &Segment, from: u64, to: u64) -> Result<(), LogError> {
        let (from, to) = (from.saturating_sub(segment.base()), (to - segment.base()).min(self.segment_bytes));
        if to.saturating_sub(from) > WRITTEN_BACK_BYTES {
            segment.write_back(from, to)?;
        }
        segment.sync(&*self.fs)
    }

    /// Writes `from..to` over itself, so that the next sync makes it durable even if one of an earlier process failed
    /// ([`File::write_again`](rocketmq_env::File::write_again)).
    pub fn write_again(&self, from: u64, to: u64) -> Result<(), LogError> {
        for segment in self.segments() {
            let (start, end) = (from.max(segment.base()), to.min(segment.base() + self.segment_bytes));
            if start < end {
                self.to_be_written(Arc::clone(&segment))?.write_again(start - segment.base(), end - start)?;
            }
        }
        Ok(())
    }

    pub(crate) fn holds(&self, segment: &Segment) -> bool {
        self.files.read().iter().any(|held| held.base() == segment.base())
    }

    /// Truncates the log at `end`: removes later files and zeroes the rest of the file that holds `end`, if needed, so
    /// that no old record can reappear after a new, shorter tail.
    pub fn truncate(&mut self, end: u64) -> Result<(), LogError> {
        self.remove_behind(end)?;
        self.zero_from(end)
    }

    /// As [`truncate`](Segments::truncate), but each step is durable before the next, so that a power cut leaves no gap.
    pub(crate) fn cut(&self, end: u64) -> Result<(), LogError> {
        for last in self.segments().into_iter().rev().take_while(|last| last.base() >= end) {
            self.fs.remove_file(last.path()).map_err(io_failed("remove", last.path(), 0))?;
            self.files.write().pop();
            self.sync_directory()?;
        }
        self.zero_from(end)?;
        self.sync(end, end)
    }

    fn zero_from(&self, end: u64) -> Result<(), LogError> {
        let last = self.files.read().last().cloned();
        if let Some(last) = last {
            let last = self.to_be_written(last)?;
            let in_segment = end.saturating_sub(last.base()).min(self.segment_bytes);
            if !last.is_known_zero(in_segment, self.segment_bytes)? {
                last.zero(in_segment, self.segment_bytes - in_segment)?;
            }
        }
        Ok(())
    }

    /// Removes the files after `end`. The rest of the file with `end` in it must be zero.
    pub fn remove_behind(&mut self, end: u64) -> Result<(), LogError> {
        self.remove_last_while(|last| last.base() > 0 && last.base() >= end)
    }

    /// Removes all files.
    pub fn clear(&mut self) -> Result<(), LogError> {
        self.remove_last_while(|_| true)
    }

    fn remove_last_while(&mut self, is_removed: impl Fn(&Segment) -> bool) -> Result<(), LogError> {
        let files = self.files.get_mut();
        let before = files.len();
        while let Some(last) = files.last().filter(|last| is_removed(last)) {
            self.fs.remove_file(last.path()).map_err(io_failed("remove", last.path(), 0))?;
            files.pop();
        }
        if files.len() < before { self.sync_directory() } else { Ok(()) }
    }

    /// Removes the files entirely below `offset`, oldest first, each durably before the next, so that a crash leaves no
    /// gap. The last file always stays. Readers of a removed file can continue. Returns how many were removed; a file
    /// that could not be is still part of the log. Must not be called concurrently.
    pub fn remove_before(&self, offset: u64) -> Result<usize, LogError> {
        let mut removed = 0;
        while let Some(first) = self.take_first_before(offset) {
            match self.fs.remove_file(first.path()) {
                Err(source) if source.kind() != io::ErrorKind::NotFound => {
                    let error = io_failed("remove", first.path(), 0)(source);
                    self.files.write().insert(0, first);
                    return Err(error);
                }
                _ => {}
            }
            self.sync_directory()?;
            removed += 1;
        }
        Ok(removed)
    }

    fn take_first_before(&self, offset: u64) -> Option<Arc<Segment>> {
        let mut files = self.files.write();
        let is_below = files.first().is_some_and(|first| first.base() + self.segment_bytes <= offset);
        (is_below && files.len() > 1).then(|| files.remove(0))
    }

    pub(crate) fn sync_directory(&self) -> Result<(), LogError> {
        self.fs.sync_dir(&self.directory).map_err(sync_failed(&self.directory))
    }

    /// Removes all files, oldest first, and the directory unless it holds foreign files, for a log that is not used any
    /// more. Durable once the directory's parent is synced. After a failure it can be called again.
    pub fn destroy(&self) -> Result<(), LogError> {
        let ignore_missing = |outcome: io::Result<()>| match outcome {
            Err(error) if matches!(error.kind(), io::ErrorKind::NotFound | io::ErrorKind::DirectoryNotEmpty) => Ok(()),
            outcome => outcome,
        };
        let mut files = self.files.write();
        while let Some(first) = files.first() {
            let removed = ignore_missing(self.fs.remove_file(first.path()));
            removed.map_err(io_failed("remove", first.path(), 0))?;
            files.remove(0);
        }
        let removed = ignore_missing(self.fs.remove_dir(&self.directory));
        removed.map_err(io_failed("remove", &self.directory, 0))
    }

    /// Releases all files and mappings; later reads find nothing. A read in flight keeps its file until it finishes.
    pub fn release(&self) {
        self.files.write().clear();
    }

    /// Fails if files are missing between the first and the last.
    pub fn check_whole(&self) -> Result<(), LogError> {
        let Some((before, behind)) = self.last_gap() else { return Ok(()) };
        Err(LogError::SegmentMissing { missing: self.path_of(before + self.segment_bytes), next: self.path_of(behind) })
    }

    /// The files on both sides of the last place where files are missing, by their first offsets.
    pub fn last_gap(&self) -> Option<(u64, u64)> {
        let files = self.files.read();
        let mut pairs = files.windows(2).filter_map(|pair| match pair {
            [before, behind] => Some((before.base(), behind.base())),
            _ => None,
        });
        pairs.rfind(|(before, behind)| before + self.segment_bytes != *behind)
    }
}

fn pool(fs: &Arc<dyn Fs>, directory: &Path) -> Arc<dyn Fs> {
    Arc::new(FilePool::new(Arc::clone(fs), directory.to_owned(), open_files_of_pool(OLD_FILES)))
}
