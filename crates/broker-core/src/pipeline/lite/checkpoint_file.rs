//! `config/liteTopics.jsonl` and its `.bak`.
//!
//! The backup is a copy, not the previous version: that one would need log that retention has deleted, or that a truncation has replaced.

use std::io::{self, BufRead, BufReader, BufWriter, Read, Write};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use parking_lot::Mutex;
use rocketmq_env::{File, Fs, OpenMode};
use rocketmq_store::MessageStore;

use super::checkpoint::{Reach, read, write};
use super::state::State;

pub(super) const FILE: &str = "config/liteTopics.jsonl";
const BUFFER_BYTES: usize = 1 << 20;

#[derive(Debug)]
pub(super) struct CheckpointFile {
    fs: Arc<dyn Fs>,
    path: PathBuf,
    backup: PathBuf,
    /// `None` without a usable file.
    pub(super) reach: Option<Reach>,
    pub(super) bytes: u64,
    /// Why the backup was loaded instead of the file.
    pub(super) fallback: Option<String>,
    /// The two files differed when they were loaded, and have not been saved since.
    pub(super) lacks_copy: bool,
    /// Those that could not be read. They are set aside before they are replaced.
    damaged: Vec<PathBuf>,
}

impl CheckpointFile {
    pub(super) fn new(fs: &Arc<dyn Fs>, root: &Path) -> Self {
        let (reach, bytes, fallback, lacks_copy, damaged) = Default::default();
        let (path, backup) = (root.join(FILE), root.join(format!("{FILE}.bak")));
        Self { fs: Arc::clone(fs), path, backup, reach, bytes, fallback, lacks_copy, damaged }
    }

    /// `None` if there is neither file. Writes nothing.
    pub(super) fn load(&mut self, store: &MessageStore) -> io::Result<Option<State>> {
        let loaded = self.load_from(self.path.clone());
        if let Ok(Some(_)) = loaded {
            self.lacks_copy = !matches!(self.are_equal(), Ok(true));
            return loaded;
        }
        let Some(state) = self.load_from(self.backup.clone())? else { return loaded };
        let cause = loaded.err().map_or_else(|| "it is missing".to_owned(), |error| error.to_string());
        // A release that keeps no backup may have used the directory since.
        if self.reach.take_if(|reach| reach.from < store.min_physical_offset()).is_some() {
            return Err(io::Error::other(format!("{cause}, and its .bak is older than the commit log")));
        }
        self.fallback = Some(cause);
        self.lacks_copy = true;
        Ok(Some(state))
    }

    fn load_from(&mut self, path: PathBuf) -> io::Result<Option<State>> {
        if !self.fs.exists(&path)? {
            return Ok(None);
        }
        let loaded = self.reader(&path).and_then(|mut text| Ok((read(&mut text)?, text.get_ref().position)));
        let ((state, reach), bytes) = loaded.inspect_err(|_| self.damaged.push(path))?;
        (self.reach, self.bytes) = (Some(reach), bytes);
        Ok(Some(state))
    }

    fn reader(&self, path: &Path) -> io::Result<BufReader<Stream>> {
        Ok(BufReader::with_capacity(BUFFER_BYTES, Stream { file: self.fs.open(path, OpenMode::Read)?, position: 0 }))
    }

    fn are_equal(&self) -> io::Result<bool> {
        let (mut file, mut backup) = (self.reader(&self.path)?, self.reader(&self.backup)?);
        loop {
            let (left, right) = (file.fill_buf()?, backup.fill_buf()?);
            let count = left.len().min(right.len());
            if count == 0 || left[..count] != right[..count] {
                return Ok(left == right);
            }
            file.consume(count);
            backup.consume(count);
        }
    }

    pub(super) fn save(&mut self, state: &Mutex<State>, store: &MessageStore) -> io::Result<()> {
        let (temporary, directory) = (self.path.with_extension("tmp"), self.path.parent().unwrap_or(&self.path));
        self.fs.create_dir_all_durably(directory)?;
        let reach = self.write_durably(&temporary, |out| write(state, store, 0, out))?;
        // What a power cut takes from the log is replaced by other records.
        store.flush().map_err(io::Error::other)?;
        while let Some(damaged) = self.damaged.last() {
            let mut aside = damaged.clone();
            aside.as_mut_os_string().push(".damaged");
            if self.fs.exists(damaged)? {
                self.fs.rename(damaged, &aside)?;
            }
            self.damaged.pop();
        }
        // If one of the next calls fails, either version may be the one that a start finds.
        self.reach = self.reach.map(|old| Reach { from: old.from.min(reach.from), to: old.to.max(reach.to), ..old });
        self.fs.rename(&temporary, &self.path)?;
        self.fs.sync_dir(directory)?;
        let bytes = self.write_durably(&temporary, |out| io::copy(&mut self.reader(&self.path)?, out))?;
        self.fs.rename(&temporary, &self.backup)?;
        self.fs.sync_dir(directory)?;
        (self.reach, self.bytes, self.lacks_copy) = (Some(reach), bytes, false);
        Ok(())
    }

    fn write_durably<T>(
        &self,
        path: &Path,
        fill: impl FnOnce(&mut BufWriter<Stream>) -> io::Result<T>,
    ) -> io::Result<T> {
        let stream = Stream { file: self.fs.open(path, OpenMode::CreateTruncate)?, position: 0 };
        let mut out = BufWriter::with_capacity(BUFFER_BYTES, stream);
        let written = fill(&mut out).and_then(|value| {
            out.flush()?;
            out.get_ref().file.sync_all().map(|()| value)
        });
        drop(out);
        // On a full disk its space is needed. If this fails too, the next attempt reuses the name.
        written.inspect_err(|_| drop(self.fs.remove_file(path)))
    }
}

struct Stream {
    file: Arc<dyn File>,
    position: u64,
}

impl Read for Stream {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        self.file.read_at(buffer, self.position).inspect(|count| self.position += *count as u64)
    }
}

impl Write for Stream {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.file.write_at(bytes, self.position).inspect(|count| self.position += *count as u64)
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}
