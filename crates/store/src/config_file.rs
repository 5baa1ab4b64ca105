//! Configuration files (JSON under `config/`): replaced atomically, another version beside them as `.bak`.
//! (`ConfigManager#persist`, `#load`)

use std::error::Error;
use std::io::{self, BufRead, BufReader, BufWriter, Read, Write};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use parking_lot::Mutex;
use rocketmq_env::{File, Fs, OpenMode};

/// Most bytes a configuration file may have.
const MAX_BYTES: u64 = 1 << 30;
const BUFFER_BYTES: usize = 64 << 10;

/// A configuration file with its `.bak`. At all times one of the two is complete and up to date.
#[derive(Debug)]
pub struct ConfigFile {
    fs: Arc<dyn Fs>,
    path: PathBuf,
    state: Mutex<State>,
}

/// What this process knows of both files.
#[derive(Debug)]
struct State {
    newest: Newest,
    /// Length of the file when it was written last.
    len: u64,
    /// Whether the `.bak` has the same content.
    backup_is_current: bool,
    /// Whether the `.bak` was rejected on load, and is still in its place.
    backup_is_refused: bool,
}

/// The state of the file at the path, which decides what happens to it on replacement.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Newest {
    /// A complete version, which becomes the `.bak`.
    Whole,
    /// Nothing, or a part of a version: the `.bak` stays as it is.
    Partial,
    /// A version that was rejected on load; it is kept as `.damaged`. (Apache's broker deletes it.)
    Refused,
}

/// What a [`ConfigFile`] held.
#[derive(Debug)]
pub struct Loaded<T> {
    /// The parsed contents.
    pub value: T,
    /// The error in the newest version, if the previous one was loaded instead.
    pub fallback: Option<String>,
}

impl<T> Loaded<T> {
    fn of(value: Option<T>, found: Option<Loaded<()>>) -> Option<Self> {
        Some(Self { value: value?, fallback: found?.fallback })
    }
}

/// One of the two versions that could not be loaded.
struct Unusable {
    why: String,
    /// It is there and not empty.
    is_damaged: bool,
}

impl ConfigFile {
    /// The file at `path`, which need not exist.
    pub fn new(fs: Arc<dyn Fs>, path: PathBuf) -> Self {
        let state = State { newest: Newest::Whole, len: 0, backup_is_current: false, backup_is_refused: false };
        Self { fs, path, state: Mutex::new(state) }
    }

    /// Where the file is.
    pub fn path(&self) -> &Path {
        &self.path
    }

    /// Parses the file, or its `.bak` if the file is missing, empty or rejected by `parse`; `None` if neither exists.
    /// Writes nothing.
    ///
    /// # Errors
    /// `InvalidData`, with advice, if no readable version is left; otherwise the I/O error.
    pub fn load<T, E: Error>(&self, parse: impl Fn(&[u8]) -> Result<T, E>) -> io::Result<Option<Loaded<T>>> {
        let mut value = None;
        let found = self.find_bytes(&mut |bytes| {
            value = Some(parse(bytes).map_err(|error| error.to_string())?);
            Ok(())
        })?;
        Ok(Loaded::of(value, found))
    }

    /// As [`load`](Self::load), without holding the file in memory. `read` also gets whether it reads the `.bak`, and rejects a
    /// version with an error that [`is_damage`].
    pub fn load_stream<T>(
        &self,
        read: impl Fn(&mut dyn BufRead, bool) -> io::Result<T>,
    ) -> io::Result<Option<Loaded<T>>> {
        let mut value = None;
        let found = self.find(&mut |text, is_backup| {
            value = Some(read(text, is_backup)?);
            Ok(())
        })?;
        Ok(Loaded::of(value, found))
    }

    fn find_bytes(&self, accept: &mut dyn FnMut(&[u8]) -> Result<(), String>) -> io::Result<Option<Loaded<()>>> {
        let found = self.find(&mut |text, _| {
            let mut bytes = Vec::new();
            text.take(MAX_BYTES).read_to_end(&mut bytes)?;
            accept(&bytes).map_err(damaged)
        });
        let advice = "Bring either back from a copy, or move both away to start without what they held";
        found.map_err(|error| if is_damage(&error) { damaged(format!("{error}. {advice}")) } else { error })
    }

    /// Offers the versions to `accept`, the newest first. It is not generic, because dozens of types are loaded.
    fn find(&self, accept: &mut dyn FnMut(&mut dyn BufRead, bool) -> io::Result<()>) -> io::Result<Option<Loaded<()>>> {
        let Err(newest) = self.version(&self.path, |text| accept(text, false))? else {
            return Ok(Some(Loaded { value: (), fallback: None }));
        };
        self.state.lock().newest = if newest.is_damaged { Newest::Refused } else { Newest::Partial };
        let backup = self.with_suffix(".bak");
        let Err(previous) = self.version(&backup, |text| accept(text, true))? else {
            return Ok(Some(Loaded { value: (), fallback: Some(newest.why) }));
        };
        if !newest.is_damaged && !previous.is_damaged {
            return Ok(None);
        }
        self.state.lock().backup_is_refused = previous.is_damaged;
        Err(damaged(format!(
            "{}; nor can its previous version be used, {}: {}",
            newest.why,
            backup.display(),
            previous.why
        )))
    }

    fn version(
        &self,
        path: &Path,
        read: impl FnOnce(&mut dyn BufRead) -> io::Result<()>,
    ) -> io::Result<Result<(), Unusable>> {
        let nothing = |why: &str| Ok(Err(Unusable { why: why.to_owned(), is_damaged: false }));
        let mut text = match self.reader(path) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => return nothing("it is missing"),
            text => text?,
        };
        if text.fill_buf()?.is_empty() {
            return nothing("it is empty");
        }
        match read(&mut text) {
            Err(error) if is_damage(&error) => Ok(Err(Unusable { why: error.to_string(), is_damaged: true })),
            value => value.map(Ok),
        }
    }

    /// Replaces the file by `bytes`. A crash at any point leaves the old or the new content. The old one becomes the
    /// `.bak`, but never one that was rejected on load. Directories are created as needed.
    pub fn persist(&self, bytes: &[u8]) -> io::Result<()> {
        self.replace(true, |out| out.write_all(bytes))
    }

    /// As [`persist`](Self::persist), for a file whose previous version would undo something: the `.bak` then becomes a copy.
    pub fn persist_with_copy(&self, bytes: &[u8]) -> io::Result<()> {
        self.persist(bytes).map(|()| self.try_copy())
    }

    /// Copies a file that was written only once, and so has no previous version.
    pub fn ensure_backup(&self) {
        if self.fs.exists(&self.with_suffix(".bak")).is_ok_and(|exists| !exists) {
            self.try_copy();
        }
    }

    /// The change is on disk, so a failure must not make it look refused. A start that needs the missing copy reports that.
    fn try_copy(&self) {
        if let Err(error) = self.copy_to_backup() {
            tracing::warn!(file = %self.path.display(), cause = %error, "cannot write the .bak of a file");
        }
    }

    /// Replaces the file by what `fill` writes, unless that fails, and then makes the `.bak` a copy of it. Also returns the length.
    pub fn persist_twice<T>(&self, fill: impl FnOnce(&mut dyn Write) -> io::Result<T>) -> io::Result<(T, u64)> {
        Ok((self.replace(false, fill)?, self.copy_to_backup()?))
    }

    fn replace<T>(&self, keeps_previous: bool, fill: impl FnOnce(&mut dyn Write) -> io::Result<T>) -> io::Result<T> {
        let directory = self.directory();
        self.fs.create_dir_all_durably(directory)?;
        let (value, len) = self.write_durably(&self.with_suffix(".tmp"), fill)?;
        let mut state = self.state.lock();
        state.backup_is_current = false;
        let keep_as = |path: &Path, suffix| match self.fs.rename(path, &self.with_suffix(suffix)) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
            renamed => renamed,
        };
        if state.backup_is_refused {
            keep_as(&self.with_suffix(".bak"), ".bak.damaged")?;
            state.backup_is_refused = false;
        }
        match state.newest {
            Newest::Whole if keeps_previous => keep_as(&self.path, ".bak")?,
            Newest::Whole | Newest::Partial => {}
            Newest::Refused => keep_as(&self.path, ".damaged")?,
        }
        // Until the new file is in place, `path` is missing and the `.bak` would be loaded.
        state.newest = Newest::Partial;
        self.fs.rename(&self.with_suffix(".tmp"), &self.path)?;
        (state.newest, state.len) = (Newest::Whole, len);
        self.fs.sync_dir(directory).map(|()| value)
    }

    fn copy_to_backup(&self) -> io::Result<u64> {
        let copy = self.with_suffix(".bak.tmp");
        let (_, len) = self.write_durably(&copy, |out| io::copy(&mut self.reader(&self.path)?, out))?;
        self.fs.rename(&copy, &self.with_suffix(".bak"))?;
        self.fs.sync_dir(self.directory()).map(|()| len)
    }

    /// The length of the file, if the `.bak` can be read and is a copy of it.
    pub fn copied_len(&self) -> Option<u64> {
        let (mut file, mut backup) = (self.reader(&self.path).ok()?, self.reader(&self.with_suffix(".bak")).ok()?);
        loop {
            let (left, right) = (file.fill_buf().ok()?, backup.fill_buf().ok()?);
            let count = left.len().min(right.len());
            if count == 0 || left[..count] != right[..count] {
                return (left == right).then(|| file.get_ref().position);
            }
            file.consume(count);
            backup.consume(count);
        }
    }

    /// Replaces what follows byte `at` by `end`, which must reach further than it. Costs no more for a large file than for a
    /// small one, except after [`persist`](ConfigFile::persist). A crash at any point leaves the old or the new content, in the
    /// `.bak` if the file itself is torn.
    ///
    /// # Errors
    /// The I/O error, or `InvalidData` if the file was modified externally. The whole file must then be rewritten.
    pub fn replace_end(&self, at: u64, end: &[u8]) -> io::Result<()> {
        let mut state = self.state.lock();
        let backup = self.with_suffix(".bak");
        if !state.backup_is_current {
            self.copy_to_backup()?;
        }
        let [twin, file] = [&backup, &self.path].map(|path| self.fs.open(path, OpenMode::ReadWrite));
        let (twin, file) = (twin?, file?);
        if twin.len()? != state.len || file.len()? != state.len {
            return Err(io::Error::new(io::ErrorKind::InvalidData, "somebody else has changed the file"));
        }
        let overwrite = |file: &dyn File| file.write_all_at(end, at).and_then(|()| file.sync_data());
        state.backup_is_current = false;
        overwrite(&*twin)?;
        state.newest = Newest::Partial;
        overwrite(&*file)?;
        *state = State { newest: Newest::Whole, len: at + end.len() as u64, backup_is_current: true, ..*state };
        Ok(())
    }

    fn directory(&self) -> &Path {
        self.path.parent().unwrap_or(Path::new("."))
    }

    fn reader(&self, path: &Path) -> io::Result<BufReader<Stream>> {
        Ok(BufReader::with_capacity(BUFFER_BYTES, Stream { file: self.fs.open(path, OpenMode::Read)?, position: 0 }))
    }

    /// Also returns the length.
    fn write_durably<T>(
        &self,
        path: &Path,
        fill: impl FnOnce(&mut dyn Write) -> io::Result<T>,
    ) -> io::Result<(T, u64)> {
        let stream = Stream { file: self.fs.open(path, OpenMode::CreateTruncate)?, position: 0 };
        let mut out = BufWriter::with_capacity(BUFFER_BYTES, stream);
        let written = fill(&mut out).and_then(|value| {
            out.flush()?;
            out.get_ref().file.sync_all().map(|()| (value, out.get_ref().position))
        });
        drop(out.into_parts());
        // On a full disk its space is needed. If this fails too, the next attempt reuses the name.
        written.inspect_err(|_| drop(self.fs.remove_file(path)))
    }

    fn with_suffix(&self, suffix: &str) -> PathBuf {
        let mut name = self.path.as_os_str().to_owned();
        name.push(suffix);
        name.into()
    }
}

/// The error for contents that cannot be used.
pub fn damaged(why: impl Into<String>) -> io::Error {
    io::Error::new(io::ErrorKind::InvalidData, why.into())
}

/// Whether the contents are at fault, and not the disk.
pub fn is_damage(error: &io::Error) -> bool {
    matches!(error.kind(), io::ErrorKind::InvalidData | io::ErrorKind::UnexpectedEof)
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

#[cfg(test)]
mod tests {
    use rocketmq_env::{Fault, FaultFs, Operation};

    use super::*;

    const PATH: &str = "/store/config/topics.json";

    /// The file as a process started now sees it.
    fn file(fs: &FaultFs) -> ConfigFile {
        ConfigFile::new(Arc::new(fs.clone()), PATH.into())
    }

    fn persist(fs: &FaultFs, bytes: &[u8]) -> io::Result<()> {
        file(fs).persist(bytes)
    }

    fn load(fs: &FaultFs) -> Option<String> {
        load_with(&file(fs)).unwrap().map(|loaded| loaded.value)
    }

    fn load_with(file: &ConfigFile) -> io::Result<Option<Loaded<String>>> {
        file.load(|bytes| String::from_utf8(bytes.to_vec()))
    }

    fn damage(fs: &FaultFs, path: &str) {
        fs.open(Path::new(path), OpenMode::ReadWrite).unwrap().write_all_at(&[0xFF, 0xFF], 0).unwrap();
    }

    #[test]
    fn a_power_cut_at_any_call_leaves_the_old_or_the_new_content() {
        for call in 1..30 {
            for seed in 0..5 {
                let fs = FaultFs::new();
                persist(&fs, b"one").unwrap();
                persist(&fs, b"two").unwrap();
                fs.power_off_at(fs.calls() + call);
                let outcome = persist(&fs, b"three");
                fs.power_cut(seed);
                let found = load(&fs).unwrap();
                assert!(found == "three" || (outcome.is_err() && found == "two"), "call {call} seed {seed}: {found}");
                persist(&fs, b"four").unwrap();
                assert_eq!(load(&fs).unwrap(), "four");
            }
        }
    }

    #[test]
    fn whichever_call_fails_the_old_or_the_new_content_is_there() {
        use Operation::{CreateDir, Open, Rename, SetLen, Sync, SyncDir, Write};
        for operation in [CreateDir, Open, Rename, SetLen, Sync, SyncDir, Write] {
            for times in [1, u64::MAX] {
                for after in 0.. {
                    let fs = FaultFs::new();
                    persist(&fs, b"one").unwrap();
                    persist(&fs, b"two").unwrap();
                    fs.inject(Fault { operation, path_contains: String::new(), after, times, os_error: Some(5) });
                    let outcome = persist(&fs, b"three");
                    let context = format!("{operation:?} number {after}, {times} times: {outcome:?}");
                    let happened = times == u64::MAX || !fs.has_failures_left();
                    fs.heal();
                    fs.power_cut(after);
                    let found = load(&fs).unwrap();
                    assert!(found == "three" || (outcome.is_err() && found == "two"), "{context}: {found}");
                    persist(&fs, b"four").unwrap();
                    assert_eq!(load(&fs).unwrap(), "four", "{context}");
                    if !happened || outcome.is_ok() {
                        break;
                    }
                }
            }
        }
    }

    /// What is in the file, whose texts are in brackets, and whether it came from the `.bak`.
    fn load_bracketed(fs: &FaultFs) -> (String, bool) {
        let whole = |bytes: &[u8]| {
            let text = std::str::from_utf8(bytes).ok().and_then(|text| text.strip_prefix('[')?.strip_suffix(']'));
            text.filter(|text| !text.contains(['[', ']', '\0'])).map(str::to_owned).ok_or(io::Error::other("torn"))
        };
        let loaded = file(fs).load(whole).unwrap().unwrap();
        (loaded.value, loaded.fallback.is_some())
    }

    #[test]
    fn wherever_everything_ends_while_the_end_is_replaced_one_whole_version_has_the_old_or_the_new_one() {
        let (mut ends, mut fallbacks) = (0, 0);
        // Longer than a sector.
        let [two, three] = ["2", "3"].map(|text| format!(",{}]", text.repeat(700)));
        for call in 1..100 {
            let mut ended = false;
            for seed in 0..12 {
                let fs = FaultFs::new();
                let process = ConfigFile::new(fs.process(), PATH.into());
                process.persist(b"[1]").unwrap();
                fs.power_off_at(fs.calls() + call);
                let outcomes = [process.replace_end(2, two.as_bytes()), process.replace_end(703, three.as_bytes())];
                ended |= outcomes[1].is_err();
                // The last seed stands for a kill, which loses nothing.
                if seed == 11 {
                    fs.kill_process()
                } else {
                    fs.power_cut(seed)
                }
                let (found, is_fallback) = load_bracketed(&fs);
                fallbacks += u32::from(is_fallback);
                let texts = found.split(',').count();
                let acknowledged = 1 + outcomes.iter().filter(|outcome| outcome.is_ok()).count();
                assert!((acknowledged..=acknowledged + 1).contains(&texts), "call {call} seed {seed}: {texts}");
            }
            if !ended {
                break;
            }
            ends = call;
        }
        assert!((9..90).contains(&ends) && fallbacks > 0, "{ends} places, {fallbacks} fallbacks");
    }

    #[test]
    fn an_end_that_cannot_be_replaced_leaves_a_whole_version_until_all_of_it_is_written() {
        for after in 0..4 {
            let fs = FaultFs::new();
            let process = ConfigFile::new(fs.process(), PATH.into());
            process.persist(b"[1]").unwrap();
            process.replace_end(2, b",2]").unwrap();
            let operation = if after < 2 { Operation::Write } else { Operation::Sync };
            fs.inject(Fault {
                operation,
                path_contains: String::new(),
                after: after % 2,
                times: 1,
                os_error: Some(28),
            });
            assert!(process.replace_end(4, b",3]").is_err(), "{after}");
            assert!(["1,2", "1,2,3"].contains(&&*load_bracketed(&fs).0), "{after}");
            process.persist(b"[1,2,3]").unwrap();
            process.replace_end(6, b",4]").unwrap();
            assert_eq!(load_bracketed(&fs), ("1,2,3,4".to_owned(), false), "{after}");
        }
    }

    #[test]
    fn the_end_of_a_file_that_somebody_else_has_changed_is_not_replaced() {
        let fs = FaultFs::new();
        let process = ConfigFile::new(fs.process(), PATH.into());
        process.persist(b"[1]").unwrap();
        for text in [b"[by hand]".as_slice(), b"[]"] {
            fs.open(Path::new(PATH), OpenMode::CreateTruncate).unwrap().write_all_at(text, 0).unwrap();
            assert_eq!(process.replace_end(2, b",2]").unwrap_err().kind(), io::ErrorKind::InvalidData);
            assert_eq!(fs.read(Path::new(PATH), MAX_BYTES).unwrap(), text);
        }
    }

    /// "one" as `.bak` of a file with damage, all of it on disk.
    fn with_damage() -> FaultFs {
        let fs = FaultFs::new();
        persist(&fs, b"one").unwrap();
        persist(&fs, b"two").unwrap();
        damage(&fs, PATH);
        fs.open(Path::new(PATH), OpenMode::ReadWrite).unwrap().sync_all().unwrap();
        fs
    }

    #[test]
    fn an_unreadable_file_falls_back_to_its_previous_version() {
        let fs = FaultFs::new();
        assert_eq!(load(&fs), None);
        let fs = with_damage();
        let loaded = load_with(&file(&fs)).unwrap().unwrap();
        assert_eq!(loaded.value, "one");
        let why = loaded.fallback.unwrap();
        assert!(why.contains("invalid utf-8"), "{why}");
    }

    #[test]
    fn wherever_everything_ends_after_a_fallback_a_readable_version_is_there() {
        let mut ends = 0;
        for call in 1.. {
            let mut ended = false;
            for seed in 0..6 {
                let fs = with_damage();
                fs.power_off_at(fs.calls() + call);
                let process = file(&fs);
                let first = load_with(&process).unwrap().unwrap();
                assert_eq!(first.value, "one");
                let outcomes = [process.persist(b"three"), process.persist(b"four")];
                ended |= outcomes[1].is_err();
                // The last seed stands for a kill, which loses nothing.
                if seed == 5 {
                    fs.kill_process()
                } else {
                    fs.power_cut(seed)
                }
                let found = load(&fs);
                let possible = match outcomes {
                    [Err(_), _] => ["one", "three"].as_slice(),
                    [Ok(()), Err(_)] => &["three", "four"],
                    [Ok(()), Ok(())] => &["four"],
                };
                assert!(found.as_deref().is_some_and(|found| possible.contains(&found)), "call {call}: {found:?}");
                persist_after_load(&fs, b"five");
                assert_eq!(load(&fs).unwrap(), "five");
            }
            if !ended {
                break;
            }
            ends = call;
        }
        assert!(ends > 10, "only {ends} places");
    }

    fn persist_after_load(fs: &FaultFs, bytes: &[u8]) {
        let next = file(fs);
        load_with(&next).unwrap();
        next.persist(bytes).unwrap();
    }

    #[test]
    fn a_damaged_file_is_kept_and_never_replaces_its_previous_version() {
        let fs = with_damage();
        persist_after_load(&fs, b"three");
        let content = |suffix: &str| fs.read(Path::new(&format!("{PATH}{suffix}")), MAX_BYTES).unwrap();
        assert_eq!((content(""), content(".bak")), (b"three".to_vec(), b"one".to_vec()));
        assert_eq!(content(".damaged"), [0xFF, 0xFF, b'o']);
    }

    #[test]
    fn without_any_readable_version_the_error_says_what_to_do() {
        let fs = with_damage();
        fs.remove_file(Path::new("/store/config/topics.json.bak")).unwrap();
        let error = load_with(&file(&fs)).unwrap_err();
        assert_eq!(error.kind(), io::ErrorKind::InvalidData);
        let text = error.to_string();
        assert!(text.contains("topics.json.bak: it is missing. Bring either back"), "{text}");
        assert!(text.contains("move both away"), "{text}");
    }
}
