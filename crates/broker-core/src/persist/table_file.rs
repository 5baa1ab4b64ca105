//! Tables that change entry by entry, and their files: `config/topics.json`, `config/subscriptionGroup.json`.

use std::collections::BTreeMap;
use std::fmt;
use std::io;
use std::sync::atomic::{AtomicU64, Ordering};

use parking_lot::Mutex;
use rocketmq_codec::Refusal;
use rocketmq_env::Unparker;

use super::Written;
use super::config_file::ConfigFile;

/// The file of a table that changes entry by entry. A dedicated thread writes it, so no event loop waits for the disk,
/// and changes during one write are batched into the next. Failed writes are retried until they succeed.
///
/// New entries are inserted at the end of the table in the file, so the cost is independent of the table's size. Any
/// other change rewrites the file. The text must come from [`rocketmq_codec::json::to_vec_pretty`], with the table as
/// the second-to-last member, followed only by the version.
pub struct TableFile {
    file: ConfigFile,
    /// Number of the table's newest version.
    newest: AtomicU64,
    /// The one in the file.
    written: AtomicU64,
    /// Unwritten changes, by entry name.
    unwritten: Mutex<BTreeMap<String, Change>>,
    /// Where in the file the table ends; `None` when all of it has to be written.
    table_end: Mutex<Option<usize>>,
    waiting: Mutex<Vec<(u64, Written)>>,
    writer: Unparker,
}

/// The last change to an entry of a table.
#[derive(Debug)]
struct Change {
    version: u64,
    /// The file has no entry of this name.
    is_new: bool,
}

/// What has to be written.
#[derive(Debug)]
pub struct PendingWrite {
    /// Version that will be in the file.
    version: u64,
    /// The entries to add, if that is all there is to do.
    pub added: Option<Vec<String>>,
}

impl TableFile {
    /// `writer` is woken to write.
    pub fn new(file: ConfigFile, writer: Unparker) -> Self {
        Self {
            file,
            newest: AtomicU64::new(1),
            written: AtomicU64::new(0),
            unwritten: Mutex::default(),
            table_end: Mutex::default(),
            waiting: Mutex::default(),
            writer,
        }
    }

    /// For a table that matches its file, and needs no file while it is empty.
    pub fn loaded(self) -> Self {
        self.written.store(1, Ordering::Release);
        self
    }

    /// The file to load from.
    pub fn file(&self) -> &ConfigFile {
        &self.file
    }

    /// Whether the file holds that version of the table or a later one; the one that was loaded is 1.
    pub fn is_written(&self, version: u64) -> bool {
        self.written.load(Ordering::Acquire) >= version
    }

    /// Whether the file holds every change so far.
    pub fn is_up_to_date(&self) -> bool {
        self.is_written(self.newest.load(Ordering::Acquire))
    }

    /// Records that an entry was changed, added or removed, and schedules a write. Returns the table's new version.
    pub fn changed(&self, name: &str, is_new: bool) -> u64 {
        let mut unwritten = self.unwritten.lock();
        let version = self.newest.fetch_add(1, Ordering::AcqRel) + 1;
        let is_new = is_new && !unwritten.contains_key(name);
        unwritten.insert(name.to_owned(), Change { version, is_new });
        drop(unwritten);
        self.writer.unpark();
        version
    }

    /// The pending write for the table's current state. The table must not change concurrently.
    pub fn due(&self) -> PendingWrite {
        let unwritten = self.unwritten.lock();
        let adds = self.table_end.lock().is_some() && unwritten.values().all(|change| change.is_new);
        let added = adds.then(|| unwritten.keys().cloned().collect());
        PendingWrite { version: self.newest.load(Ordering::Acquire), added }
    }

    /// Runs `then` when the table as it is now was written, or could not be: at once, or on the thread that writes.
    pub fn when_written(&self, then: Written) {
        let newest = self.newest.load(Ordering::Acquire);
        let mut waiting = self.waiting.lock();
        if self.is_written(newest) {
            drop(waiting);
            return then(Ok(()));
        }
        waiting.push((newest, then));
    }

    /// Writes the pending changes. `text` renders the whole file or, for additions, one with only the new entries.
    /// Returns whether everything is written. Must not be called concurrently.
    pub fn write(&self, text: impl Fn() -> (PendingWrite, Vec<u8>)) -> bool {
        if self.is_up_to_date() {
            return true;
        }
        let (version, outcome) = loop {
            let (due, text) = text();
            if due.added.is_none() {
                break (due.version, self.replace(&text));
            }
            // If that fails, the next text is that of the whole file.
            if self.add(&text).is_ok() {
                break (due.version, Ok(()));
            }
        };
        let mut waiting = self.waiting.lock();
        if outcome.is_ok() {
            self.unwritten.lock().retain(|_, change| change.version > version);
            self.written.store(version, Ordering::Release);
        }
        let (due, later) = std::mem::take(&mut *waiting).into_iter().partition(|(awaited, _)| *awaited <= version);
        *waiting = later;
        drop(waiting);
        let due: Vec<(u64, Written)> = due;
        due.into_iter().for_each(|(_, then)| then(outcome.clone().map_err(Refusal::system_error)));
        outcome.is_ok()
    }

    fn replace(&self, text: &[u8]) -> Result<(), String> {
        *self.table_end.lock() = None;
        self.file.persist(text)?;
        self.file.ensure_backup();
        *self.table_end.lock() = table_end(text);
        Ok(())
    }

    /// Adds the entries of a text to the file.
    fn add(&self, text: &[u8]) -> io::Result<()> {
        let malformed = || io::Error::new(io::ErrorKind::InvalidData, "a text without a table");
        let at = self.table_end.lock().take().ok_or_else(malformed)?;
        let end = table_end(text).ok_or_else(malformed)?;
        // The table's line is the last one before its entries that has one tab.
        let line = position_last(text.get(..end).unwrap_or_default(), b"\n\t\"").ok_or_else(malformed)?;
        let begin = text.iter().skip(line).position(|byte| *byte == b'{').ok_or_else(malformed)? + line + 1;
        let added = [b",", text.get(begin..).unwrap_or_default()].concat();
        self.file.replace_end(at as u64, &added)?;
        *self.table_end.lock() = Some(at + 1 + end - begin);
        Ok(())
    }

    /// The changed entries that are missing from the file, if the last write failed.
    pub fn unsaved_changes(&self, kind: &str) -> Option<String> {
        const NAMED: usize = 10;
        let unwritten = self.unwritten.lock();
        let names: Vec<&str> = unwritten.keys().map(String::as_str).take(NAMED).collect();
        let more = match unwritten.len() - names.len() {
            0 => String::new(),
            more => format!(" and {more} more"),
        };
        let what = format!("the last changes of {kind} {}{more}", names.join(", "));
        self.file.unsaved_changes(&what).filter(|_| !names.is_empty())
    }
}

/// Where the table ends in a text; `None` for one without entries.
fn table_end(text: &[u8]) -> Option<usize> {
    position_last(text, b"\n\t},\n\t\"dataVersion\":")
}

fn position_last(text: &[u8], part: &[u8]) -> Option<usize> {
    text.windows(part.len()).rposition(|window| window == part)
}

impl fmt::Debug for TableFile {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("TableFile").field("file", &self.file).field("newest", &self.newest).finish_non_exhaustive()
    }
}
