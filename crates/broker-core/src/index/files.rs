//! The directory of an index: its runs, and a manifest that lists them and says up to where they cover the log.
//!
//! A run is durable before the manifest names it, and is deleted after the manifest has dropped it.

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;
use std::{io, mem};

use parking_lot::Mutex;
use rocketmq_codec::json;
use rocketmq_env::{Fs, OpenMode};
use rocketmq_store::config_file::ConfigFile;
use rocketmq_store::{MessageStore, StoreError};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

use super::run::{Entry, Run, Summary, merged};
use super::{Index, Restoration};
use crate::event::{BrokerEvent, EventSink};

const MANIFEST: &str = "manifest.json";
/// The manifest follows the log in steps of this size, which bounds what a start has to read. At a stop the step is smaller.
const CHECKPOINT_BYTES: i64 = 256 << 20;
const LAST_CHECKPOINT_BYTES: i64 = 16 << 20;
/// No entry stays in the table for longer. A table that only its size limits would grow for hours at a modest rate.
const MAX_TABLE_AGE: Duration = Duration::from_secs(600);
/// Memory for filters. A run without one costs each lookup a few reads.
const MAX_FILTER_BYTES: u64 = 64 << 20;
/// This many runs of similar size are merged, unless the result would have more entries than the limit.
const MERGED_RUNS: usize = 4;
const MAX_RUN_ENTRIES: u64 = 32_000_000;

#[derive(Default, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
struct Manifest<T> {
    position: i64,
    #[serde(rename = "note")]
    facts: T,
    runs: Vec<Summary>,
}

#[derive(Debug)]
pub(crate) struct Files<T> {
    fs: Arc<dyn Fs>,
    directory: PathBuf,
    manifest: ConfigFile,
    /// The index's runs cover the log up to here, and with its sealed table up to `sealed_position`.
    position: i64,
    sealed_position: i64,
    /// The index's facts at those two moments.
    facts: T,
    sealed_facts: T,
    /// Whether the manifest differs from that.
    is_outdated: bool,
    last_number: u64,
    /// The uptime at which the table was first seen with an entry.
    filling_since: Option<Duration>,
}

/// Reads every entry of a stopped broker's index.
pub(crate) fn verify(fs: &Arc<dyn Fs>, root: &Path, name: &str) -> io::Result<()> {
    // A start replaces an index that it cannot load.
    let Ok(Some(index)) = Files::<i64>::new(fs, root.join(name)).read() else { return Ok(()) };
    index.runs.iter().flat_map(Run::entries).try_for_each(|entry| entry.map(drop))
}

/// Makes the next start build an index again, which then deletes its runs.
pub(crate) fn discard(fs: &dyn Fs, directory: &Path) -> io::Result<()> {
    let mut manifests =
        fs.read_dir(directory)?.into_iter().filter(|it| it.name.to_string_lossy().starts_with(MANIFEST));
    manifests.try_for_each(|entry| fs.remove_file(&directory.join(entry.name)))?;
    fs.sync_dir(directory)
}

impl<T: Copy + Default + Ord + Serialize + DeserializeOwned> Files<T> {
    fn new(fs: &Arc<dyn Fs>, directory: PathBuf) -> Self {
        let (fs, manifest) = (Arc::clone(fs), ConfigFile::new(Arc::clone(fs), directory.join(MANIFEST)));
        let (position, sealed_position, facts, sealed_facts, is_outdated, last_number) = Default::default();
        Self {
            fs,
            directory,
            manifest,
            position,
            sealed_position,
            facts,
            sealed_facts,
            is_outdated,
            last_number,
            filling_since: None,
        }
    }

    /// Without usable files the index is built from the position that `begin` returns.
    pub(crate) fn load(
        fs: &Arc<dyn Fs>,
        name: &'static str,
        (store, events): (&MessageStore, &EventSink),
        begin: impl FnOnce(&mut Index<T>) -> Result<i64, StoreError>,
    ) -> Result<(Self, Index<T>), StoreError> {
        let mut files = Self::new(fs, store.config().root.join(name));
        let (loaded, damage) = files.read().map_or_else(|error| (None, Some(error.to_string())), |it| (it, None));
        let (mut index, end) = (loaded.unwrap_or_default(), store.max_physical_offset());
        let position = index.followed.map_or_else(|| begin(&mut index), Ok)?;
        files.facts = index.facts;
        (files.position, files.is_outdated) = (position.min(end), position > end || damage.is_some());
        files.last_number = index.runs.iter().map(|run| run.summary.number).max().unwrap_or_default();
        if let Some(damage) = damage {
            events.emit(BrokerEvent::Repaired {
                files: name,
                cause: format!("{damage}; the index is read from the log again"),
            });
        }
        index.followed = Some(files.position);
        Ok((files, index))
    }

    fn read(&self) -> io::Result<Option<Index<T>>> {
        let Some(loaded) = self.manifest.load(json::from_slice::<Manifest<T>>)? else { return Ok(None) };
        let Manifest { position, facts, runs } = loaded.value;
        let open = |summary: Summary| Run::open(self.fs.open(&self.path(summary.number), OpenMode::Read)?, summary);
        let mut runs = runs.into_iter().map(open).collect::<io::Result<Vec<_>>>()?;
        choose_filters(&mut runs)?;
        Ok(Some(Index { runs, followed: Some(position), facts, ..Index::default() }))
    }

    fn path(&self, number: u64) -> PathBuf {
        self.directory.join(format!("{number:020}"))
    }

    /// Does what is due of writing the table, merging and deleting. `index` is locked only for moments.
    pub(crate) fn maintain(
        &mut self,
        index: &Mutex<Index<T>>,
        store: &MessageStore,
        horizon: u32,
        uptime: Duration,
        is_last: bool,
    ) -> io::Result<()> {
        let (sealed, mut runs) = {
            let index = &mut *index.lock();
            // What a power cut takes from the log is replaced by other records.
            let position = index.position(store).min(store.flushed_physical_offset());
            let step = if is_last { LAST_CHECKPOINT_BYTES } else { CHECKPOINT_BYTES };
            if index.table.len() > 0 {
                self.filling_since.get_or_insert(uptime);
            }
            let is_old = self.filling_since.is_some_and(|since| uptime >= since + MAX_TABLE_AGE);
            let is_due = index.should_be_written() || is_old || position - self.position >= step;
            if is_due && index.sealed.is_none() {
                self.filling_since = None;
                (index.sealed, self.sealed_position) = (Some(Arc::new(mem::take(&mut index.table))), position);
                self.sealed_facts = index.facts;
            }
            (index.sealed.clone(), index.runs.clone())
        };
        let count = runs.len();
        runs.retain(|run| run.summary.until > horizon);
        if let Some(table) = sealed {
            let mut entries: Vec<_> = table.entries().filter(|entry| entry.until > horizon).collect();
            entries.sort_unstable_by_key(|entry| entry.key);
            if !entries.is_empty() {
                runs.push(self.write(entries.len() as u64, entries.into_iter().map(Ok))?);
            }
            self.install(index, runs.clone())?;
            (index.lock().sealed, self.position, self.facts) = (None, self.sealed_position, self.sealed_facts);
        } else if runs.len() < count {
            self.install(index, runs.clone())?;
        }
        self.save(index)?;
        let parts = if is_last { Vec::new() } else { due_for_merge(&runs) };
        if parts.len() > 1 {
            let needed = merged(&parts).filter(|entry| entry.as_ref().ok().is_none_or(|entry| entry.until > horizon));
            runs.retain(|run| parts.iter().all(|part| part.summary.number != run.summary.number));
            runs.push(self.write(parts.iter().map(|part| part.summary.count).sum(), needed)?);
            self.install(index, runs)?;
        }
        self.save(index)
    }

    /// Replaces a damaged run, unless it has been dropped meanwhile. Returns the path of its file.
    pub(crate) fn restore(&mut self, index: &Mutex<Index<T>>, mut restoration: Restoration) -> io::Result<PathBuf> {
        let (mut runs, number) = (index.lock().runs.clone(), restoration.number());
        if let Some(damaged) = runs.iter_mut().find(|run| run.summary.number == number) {
            let (most, entries) = restoration.entries();
            *damaged = self.write(most, entries)?;
            self.install(index, runs)?;
        }
        self.save(index).map(|()| self.path(number))
    }

    fn write(&mut self, most: u64, entries: impl Iterator<Item = io::Result<Entry>>) -> io::Result<Run> {
        self.fs.create_dir_all_durably(&self.directory)?;
        let (number, path) = (self.last_number + 1, self.path(self.last_number + 1));
        let run = Run::write(self.fs.open(&path, OpenMode::CreateTruncate)?, number, most, entries);
        // On a full disk its space is needed. If this fails too, the next attempt reuses the name.
        let run = run.inspect_err(|_| drop(self.fs.remove_file(&path)))?;
        self.fs.sync_dir(&self.directory)?;
        self.last_number = number;
        Ok(run)
    }

    fn install(&mut self, index: &Mutex<Index<T>>, mut runs: Vec<Run>) -> io::Result<()> {
        choose_filters(&mut runs)?;
        mem::swap(&mut index.lock().runs, &mut runs);
        self.is_outdated = true;
        Ok(())
    }

    /// Writes the manifest, and deletes the runs that it does not list.
    fn save(&mut self, index: &Mutex<Index<T>>) -> io::Result<()> {
        if !self.is_outdated {
            return Ok(());
        }
        let runs = index.lock().runs.iter().map(|run| run.summary).collect();
        let manifest = Manifest { position: self.position, facts: self.facts, runs };
        self.fs.create_dir_all_durably(&self.directory)?;
        // The previous version may name deleted runs, or cover records that were truncated.
        self.manifest.persist_twice(|out| out.write_all(&json::to_vec(&manifest)))?;
        for entry in self.fs.read_dir(&self.directory)? {
            let number = entry.name.to_str().and_then(|name| name.parse().ok());
            let number = number.filter(|number| self.path(*number).ends_with(&entry.name));
            if let Some(number) = number.filter(|number| manifest.runs.iter().all(|run| run.number != *number)) {
                self.fs.remove_file(&self.path(number))?;
            }
        }
        self.is_outdated = false;
        Ok(())
    }

    /// Durably raises the index's facts, without waiting for the table to be written.
    pub(crate) fn raise_facts(&mut self, index: &Mutex<Index<T>>, facts: T) -> io::Result<()> {
        self.is_outdated |= self.facts < facts;
        for own in [&mut index.lock().facts, &mut self.sealed_facts, &mut self.facts] {
            *own = facts.max(*own);
        }
        self.save(index)
    }

    /// To be called before the log is truncated, so that no start skips the records that replace its end.
    pub(crate) fn rewind(&mut self, index: &Mutex<Index<T>>, end: i64) -> io::Result<()> {
        self.sealed_position = self.sealed_position.min(end);
        index.lock().followed.iter_mut().for_each(|followed| *followed = end.min(*followed));
        (self.position, self.is_outdated) = (self.position.min(end), self.is_outdated || end < self.position);
        self.save(index)
    }
}

/// Keeps the filters of the smallest runs in memory, because each run costs a lookup the same without one.
fn choose_filters(runs: &mut [Run]) -> io::Result<()> {
    runs.sort_by_key(|run| run.summary.count);
    let mut bytes = 0;
    for run in runs {
        bytes += run.summary.filter_bytes;
        if bytes > MAX_FILTER_BYTES {
            run.filter = None;
        } else if run.filter.is_none() {
            run.filter = Some(Arc::new(run.read_filter()?));
        }
    }
    Ok(())
}

fn due_for_merge(runs: &[Run]) -> Vec<Run> {
    let tier = |run: &Run| (run.summary.count >> 16).max(1).ilog(MERGED_RUNS as u64);
    let is_crowded = |wanted: &u32| runs.iter().filter(|run| tier(run) == *wanted).count() >= MERGED_RUNS;
    let (lowest, mut entries) = (runs.iter().map(tier).filter(is_crowded).min(), 0);
    let fits = |run: &&Run| {
        entries += run.summary.count;
        entries <= MAX_RUN_ENTRIES
    };
    runs.iter().filter(|run| Some(tier(run)) == lowest).take_while(fits).cloned().collect()
}
