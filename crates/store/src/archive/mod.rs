//! The archive: records that outlive their commit log file, in `archive/`. Apache's store ignores it.
//!
//! An object holds the records that one topic had in one log file, byte for byte, with their index. It is written once, from start
//! to end, and read by ranges. A log file's manifest lists its objects. It is written after them and replaced as a whole.
//! So object storage could hold these files.

mod catalog;
mod copy;
mod folder;
mod format;
mod get;
mod layout;
mod object;
mod summary;
mod unlisted;
mod writer;

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};

use parking_lot::{Mutex, RwLock, RwLockReadGuard};
use rocketmq_codec::message::RecordParts;
use rocketmq_env::{FilePool, Fs, OpenMode, open_files_of_pool};
use rocketmq_log::LogReader;

use crate::StoreError;
use crate::directory::io_at;
use crate::error::ignore_disk_full;
use crate::integrity;
use crate::keys::IndexKey;
use crate::queues::Queues;
use crate::record::begins_at;
use catalog::Catalog;
pub(crate) use copy::{LogFileCopy, Portion};
pub(crate) use folder::Folder;
pub use format::Description;
pub(crate) use format::{Listed, Name, Run, Stamp};
pub use layout::{ListedRecord, RunLayout, listed_records};
pub(crate) use object::{Object, intact_record};
use summary::Summary;
pub(crate) use writer::Draft;

/// Maximum number of objects that are open for reading.
const OPEN_OBJECTS: usize = 16;

/// The archive of an open store. Its owner makes one change at a time.
#[derive(Debug)]
pub(crate) struct Archive {
    folder: Folder,
    pool: FilePool,
    catalog: RwLock<Catalog>,
    backlog: Mutex<Backlog>,
    /// It is locked while the backlog is, and before the catalog.
    summary: Mutex<Summary>,
    next_number: AtomicU64,
    is_incomplete: AtomicBool,
    /// Spares reads the lock of the catalog.
    has_objects: AtomicBool,
}

/// What the directory has yet to follow the catalog in.
#[derive(Debug, Default)]
struct Backlog {
    /// Log files whose manifests are out of date.
    manifests: BTreeSet<i64>,
    /// Files to delete, each with the object that readers may still hold.
    garbage: BTreeMap<PathBuf, Option<Arc<Object>>>,
}

/// What opening the archive has found besides its objects.
#[derive(Debug, Default)]
pub(crate) struct Findings {
    pub(crate) strays: Vec<PathBuf>,
    /// Objects that a manifest lists and the directory lacks.
    pub(crate) missing: Vec<Description>,
    /// The manifests are gone too, and `missing` has what the [`summary`] says of each topic.
    pub(crate) is_all_missing: bool,
    /// Objects that are in the catalog although no manifest listed them.
    pub(crate) rescued: Vec<Description>,
    /// Unlisted objects that do not fit their queues, such as those of a deleted topic.
    pub(crate) foreign: Vec<(PathBuf, Listed)>,
    /// Unlisted objects that fail their checksum.
    pub(crate) damaged: Vec<PathBuf>,
}

impl Archive {
    /// Reads the manifests, and writes nothing.
    pub(crate) fn load(
        fs: &Arc<dyn Fs>,
        root: &Path,
        log: &LogReader,
        queues: &Queues,
    ) -> Result<(Self, Findings), StoreError> {
        let folder = Folder::of(fs, root);
        let mut listing = folder.list()?;
        let numbers = listing.names.iter().map(|name| if let Name::Object { number, .. } = name { *number } else { 0 });
        let archive = Self {
            pool: FilePool::new(Arc::clone(fs), root.to_owned(), open_files_of_pool(OPEN_OBJECTS)),
            next_number: AtomicU64::new(numbers.max().unwrap_or(0).saturating_add(1)),
            is_incomplete: AtomicBool::new(listing.is_incomplete),
            has_objects: AtomicBool::new(false),
            catalog: RwLock::default(),
            backlog: Mutex::default(),
            summary: Mutex::new(Summary::load(fs, root)?),
            folder,
        };
        let mut findings = Findings { strays: std::mem::take(&mut listing.strays), ..Findings::default() };
        if listing.names.is_empty() && !listing.is_incomplete {
            // What the log still has is archived again.
            let has_left_log = |topic: &Description| topic.first_physical_offset() < log.start() as i64;
            findings.missing.extend(archive.summary.lock().topics().filter(has_left_log));
            findings.is_all_missing = true;
        }
        for log_file in listing.manifests().collect::<Vec<_>>() {
            let name = Name::Manifest { log_file };
            listing.names.remove(&name);
            let damaged = || StoreError::DamagedManifest { file: archive.folder.path(name) };
            for listed in archive.folder.manifest(log_file)?.ok_or_else(damaged)? {
                archive.next_number.fetch_max(listed.number.saturating_add(1), Ordering::Relaxed);
                if listing.names.remove(&Name::Object { log_file, number: listed.number }) {
                    archive.catalog.write().insert(archive.open(listed)?);
                } else {
                    archive.backlog.lock().manifests.insert(log_file);
                    findings.missing.push(listed.description);
                }
            }
        }
        // A new replica gets all objects from its master.
        if !listing.is_incomplete {
            archive.rescue(&mut listing.names, log, queues, &mut findings)?;
        }
        archive.backlog.lock().garbage = listing.names.iter().map(|name| (archive.folder.path(*name), None)).collect();
        archive.has_objects.store(archive.catalog().bytes > 0, Ordering::Release);
        if !listing.names.is_empty() || archive.has_objects() {
            // A process that was killed may have left its last manifest only in the page cache.
            archive.folder.sync()?;
        }
        Ok((archive, findings))
    }

    fn open(&self, Listed { number, description }: Listed) -> Result<Arc<Object>, StoreError> {
        let path = self.folder.path(Name::Object { log_file: description.log_file, number });
        let file = self.pool.open(&path, OpenMode::Read).map_err(io_at("open", &path))?;
        Ok(Arc::new(Object { number, description, path, file }))
    }

    /// Must not be held during a change.
    pub(crate) fn catalog(&self) -> RwLockReadGuard<'_, Catalog> {
        self.catalog.read()
    }

    pub(crate) fn has_objects(&self) -> bool {
        self.has_objects.load(Ordering::Acquire)
    }

    /// The first log file of which the catalog has records of a topic.
    pub(crate) fn start_of(&self, topic: &str) -> Option<i64> {
        self.catalog().objects_of(topic).next().map(|first| first.description.log_file)
    }

    /// The first log file of which the directory may still hold records that have left the catalog.
    pub(crate) fn removed_start(&self) -> Option<i64> {
        let Backlog { manifests, garbage } = &*self.backlog.lock();
        let removed = garbage.values().flatten().map(|object| object.description.log_file);
        removed.chain(manifests.first().copied()).min()
    }

    /// Begins an object. Unless it is [committed](Self::commit), it has to be [discarded](Self::discard).
    pub(crate) fn create(&self, log_file: i64) -> Result<Draft, StoreError> {
        self.folder.create()?;
        let number = self.next_number.fetch_add(1, Ordering::Relaxed);
        let path = self.folder.path(Name::Object { log_file, number });
        let file = self.folder.fs.open(&path, OpenMode::CreateNew).map_err(io_at("create", &path))?;
        Ok(Draft { number, path, file, len: 0 })
    }

    /// Leaves an object that no manifest lists to [`tidy`](Self::tidy).
    pub(crate) fn discard(&self, log_file: i64, number: u64) {
        self.backlog.lock().garbage.insert(self.folder.path(Name::Object { log_file, number }), None);
    }

    pub(crate) fn discard_draft(&self, draft: &Draft) {
        self.backlog.lock().garbage.insert(draft.path.clone(), None);
    }

    /// Durably adds finished objects of one log file, in place of those of the same topics. After a failure they are discarded.
    pub(crate) fn commit(&self, log_file: i64, added: Vec<Listed>) -> Result<(), StoreError> {
        let numbers: Vec<_> = added.iter().map(|listed| listed.number).collect();
        let mut backlog = self.backlog.lock();
        let write = || {
            let added = added.into_iter().map(|listed| self.open(listed)).collect::<Result<Vec<_>, _>>()?;
            let topics: BTreeSet<_> = added.iter().map(|object| &object.description.topic).collect();
            let mut all = self.objects_of_log_file(log_file);
            all.retain(|object| !topics.contains(&object.description.topic));
            all.extend(added.iter().cloned());
            self.folder.sync()?;
            self.write_manifest(log_file, &all)?;
            self.folder.sync().map(|()| added)
        };
        let added = write().inspect_err(|_| {
            backlog.manifests.insert(log_file);
            let objects = numbers.into_iter().map(|number| Name::Object { log_file, number });
            backlog
                .garbage
                .extend(objects.chain([Name::Draft { log_file }]).map(|name| (self.folder.path(name), None)));
        })?;
        self.summary.lock().is_outdated = true;
        let mut catalog = self.catalog.write();
        self.has_objects.store(true, Ordering::Release);
        let replaced = added.into_iter().filter_map(|object| catalog.insert(object));
        backlog.garbage.extend(replaced.map(|object| (object.path.clone(), Some(object))));
        drop(catalog);
        // A new replica adds its objects one by one, and saves it after the last. `tidy` repeats and reports a failure.
        if !self.is_incomplete() {
            let _ = self.save_summary();
        }
        Ok(())
    }

    /// On a full disk it is left for the next call, because the removals that it precedes make room.
    fn save_summary(&self) -> Result<(), StoreError> {
        ignore_disk_full(self.summary.lock().save(&self.catalog))
    }

    fn objects_of_log_file(&self, log_file: i64) -> Vec<Arc<Object>> {
        self.catalog().by_log_file.get(&log_file).cloned().unwrap_or_default()
    }

    fn write_manifest(&self, log_file: i64, objects: &[Arc<Object>]) -> Result<(), StoreError> {
        let listed = objects.iter().map(|object| Listed { number: object.number, description: &object.description });
        self.folder.write_manifest(log_file, &listed.collect::<Vec<_>>())
    }

    /// Takes an object out of the catalog. [`tidy`](Self::tidy) makes that durable.
    pub(crate) fn remove(&self, topic: &str, log_file: i64) {
        let mut backlog = self.backlog.lock();
        self.summary.lock().is_outdated = true;
        let mut catalog = self.catalog.write();
        if let Some(object) = catalog.remove(topic, log_file) {
            self.has_objects.store(catalog.bytes > 0, Ordering::Release);
            backlog.manifests.insert(log_file);
            backlog.garbage.insert(object.path.clone(), Some(object));
        }
    }

    /// Removes the oldest objects of a topic while they are `is_gone`.
    pub(crate) fn remove_while(&self, topic: &str, mut is_gone: impl FnMut(&Description) -> bool) {
        let oldest = || self.catalog().objects_of(topic).next().cloned();
        while let Some(object) = oldest().filter(|object| is_gone(&object.description)) {
            self.remove(topic, object.description.log_file);
        }
    }

    /// Takes the objects of a topic out of the archive, and keeps their files under other names. Returns those.
    pub(crate) fn detach(&self, topic: &str) -> Result<Vec<PathBuf>, StoreError> {
        let objects: Vec<_> = self.catalog().objects_of(topic).cloned().collect();
        let mut kept = Vec::new();
        for object in objects {
            let mut path = object.path.with_extension("detached");
            // A later object may get the number of one that was detached.
            while self.folder.fs.exists(&path).map_err(io_at("stat", &path))? {
                path.as_mut_os_string().push("_");
            }
            self.folder.fs.rename(&object.path, &path).map_err(io_at("rename", &object.path))?;
            self.remove(topic, object.description.log_file);
            kept.push(path);
        }
        Ok(kept)
    }

    /// Brings the directory up to date with the catalog. What fails stays for the next call.
    pub(crate) fn tidy(&self) -> Result<(), StoreError> {
        let Backlog { manifests, garbage } = &mut *self.backlog.lock();
        let mut write_manifests = || {
            self.save_summary()?;
            if !manifests.is_empty() {
                manifests.iter().try_for_each(|file| self.write_manifest(*file, &self.objects_of_log_file(*file)))?;
                self.folder.sync()?;
                manifests.clear();
            }
            Ok::<_, StoreError>(())
        };
        // A full disk has no room for a manifest until the objects are gone.
        ignore_disk_full(write_manifests())?;
        let is_unread = |object: &Option<Arc<Object>>| object.as_ref().is_none_or(|held| Arc::strong_count(held) == 1);
        let unread: Vec<_> =
            garbage.iter().filter(|(_, object)| is_unread(object)).map(|(path, _)| path.clone()).collect();
        if !unread.is_empty() {
            unread.iter().try_for_each(|path| self.folder.remove(path))?;
            // An object that a power cut brought back would be rescued.
            self.folder.sync()?;
            unread.iter().for_each(|path| drop(garbage.remove(path)));
        }
        write_manifests()
    }

    /// Whether this store is a new replica that may lack objects of its master.
    pub(crate) fn is_incomplete(&self) -> bool {
        self.is_incomplete.load(Ordering::Acquire)
    }

    /// Durable when it returns.
    pub(crate) fn set_incomplete(&self, is_incomplete: bool) -> Result<(), StoreError> {
        self.folder.set_incomplete(is_incomplete)?;
        self.is_incomplete.store(is_incomplete, Ordering::Release);
        let _no_change = self.backlog.lock();
        self.save_summary()
    }

    /// The offset of a queue's first message that `is_reached`, if the archive has one.
    pub(crate) fn first_where(
        &self,
        topic: &str,
        queue_id: i32,
        is_reached: impl Fn(Stamp) -> bool,
    ) -> Result<Option<i64>, StoreError> {
        let span = self.catalog().find(topic, queue_id, 0, &is_reached);
        span.map(|(object, run)| object.first_where(&run, is_reached)).transpose()
    }

    /// Reads the record that had a commit log offset into `out`. Returns false if there is none.
    pub(crate) fn record_at(
        &self,
        findings: &integrity::Findings,
        physical_offset: i64,
        out: &mut Vec<u8>,
    ) -> Result<bool, StoreError> {
        let starts = 0..physical_offset.saturating_add(1);
        let objects = self.catalog().log_files(starts).next_back().map(|(_, objects)| objects.clone());
        for object in objects.unwrap_or_default() {
            let description = &object.description;
            if (description.first_physical_offset()..=description.last_physical_offset()).contains(&physical_offset) {
                for number in object.look_up(&description.places, (physical_offset - description.log_file) as u32)? {
                    if object.record(findings, number, out)? && begins_at(out, physical_offset) {
                        return Ok(true);
                    }
                }
            }
        }
        Ok(false)
    }

    /// Commit log offsets of the newest `max_count` messages that may have a key and are `is_match`, ascending. Only objects with
    /// messages between the two times are searched.
    pub(crate) fn query(
        &self,
        findings: &integrity::Findings,
        (topic, key): (&str, IndexKey<'_>),
        max_count: usize,
        (begin_ms, end_ms): (i64, i64),
        mut is_match: impl FnMut(&RecordParts<'_>) -> bool,
    ) -> Result<Vec<i64>, StoreError> {
        let overlaps = |run: &Run| run.last.store_timestamp >= begin_ms && run.first.store_timestamp <= end_ms;
        let is_in_time = |object: &&Arc<Object>| object.description.runs.iter().any(overlaps);
        let objects: Vec<_> = self.catalog().objects_of(topic).rev().filter(is_in_time).cloned().collect();
        let (mut found, mut record) = (Vec::new(), Vec::new());
        for object in objects {
            if found.len() >= max_count {
                break;
            }
            let numbers = object.look_up(&object.description.keys, key.hash(topic).cast_unsigned())?;
            // Numbers ascend with time only within a run, so each run may have the newest.
            for run in object.description.runs.iter().filter(|run| overlaps(run)) {
                let [from, to] = [0, run.count].map(|more| numbers.partition_point(|n| *n < run.first_number + more));
                let limit = found.len().saturating_add(max_count);
                for number in numbers[from..to].iter().rev() {
                    if found.len() >= limit {
                        break;
                    }
                    if object.record(findings, *number, &mut record)? {
                        found
                            .extend(RecordParts::of(&record).ok().filter(&mut is_match).map(|it| it.physical_offset()));
                    }
                }
            }
        }
        found.sort_unstable();
        Ok(found.split_off(found.len().saturating_sub(max_count)))
    }

    /// Releases the files after closing.
    pub(crate) fn release(&self) {
        *self.backlog.lock() = Backlog::default();
        *self.catalog.write() = Catalog::default();
    }
}
