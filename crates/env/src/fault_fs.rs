//! A file system in memory that fails on command: the n-th call, short transfers, a full disk, a power cut.
//!
//! The model is the strict reading of POSIX. Written bytes are durable after an fsync of the file, directory entries after
//! an fsync of the directory. A power cut keeps any subset of the sectors written since (a sector may be torn), and any
//! prefix of each directory's unsynced changes. What survives is chosen by a seed, so a run can be repeated.
//!
//! A failed sync behaves as on Linux: the dirty data stays readable but is never written, later syncs succeed, and the
//! next sync on each other handle of the file fails too.
//!
//! With a [drive cache](FaultFs::set_drive_cache), what was sent to the drive survives by chance like anything unsynced,
//! until any file is synced.
//!
//! Writes through a mapping are like any others: the pages are dirty until the file is synced. A mapped write to
//! unreserved space panics, because a real process would get SIGBUS on a full disk.

mod handle;
mod world;

use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use parking_lot::{Mutex, MutexGuard};

use crate::Clock;
use crate::fs::{DirEntry, DiskSpace, File, Fs, Metadata, OpenMode};
use crate::syncs::Syncs;
pub(crate) use handle::FaultMap;
use handle::Handle;
use world::World;

/// The file system; clones share their files. This value is the test's view, which outlives power cuts. The code under
/// test gets a [`process`](FaultFs::process) view, which does not.
#[derive(Debug, Clone, Default)]
pub struct FaultFs {
    world: Arc<Mutex<World>>,
    /// The machine boot in which this view is valid; `None` for any.
    epoch: Option<u64>,
    before: BeforeCall,
}

type Hook = dyn Fn(Operation, &Path) + Send + Sync;

/// See [`FaultFs::process_with`].
#[derive(Clone, Default)]
struct BeforeCall(Option<Arc<Hook>>, Arc<Syncs>);

impl BeforeCall {
    fn run(&self, operation: Operation, path: &Path) {
        let run = || self.0.iter().for_each(|hook| hook(operation, path));
        if matches!(operation, Operation::Sync | Operation::SyncDir) { self.1.count(run) } else { run() }
    }
}

impl std::fmt::Debug for BeforeCall {
    fn fmt(&self, formatter: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        formatter.write_str("BeforeCall")
    }
}

/// The kinds of calls that can be made to fail.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
#[expect(missing_docs, reason = "named after the calls")]
pub enum Operation {
    Open,
    /// Creating a file; follows an [`Operation::Open`].
    Create,
    Read,
    Write,
    SetLen,
    ZeroRange,
    /// `sync_data` and `sync_all`.
    Sync,
    /// As [`Operation::Sync`], but what was written back is not durable.
    WriteBack,
    /// Of a file or a directory.
    SendToDrive,
    SyncDir,
    CreateDir,
    Remove,
    Rename,
    Allocate,
    MapForWriting,
    /// Populating the pages of a mapping.
    BringIn,
    /// A write through a mapping, which cannot fail. A crash interrupts it midway.
    MappedWrite,
}

/// One planned failure.
#[derive(Debug, Clone)]
pub struct Fault {
    /// Which calls.
    pub operation: Operation,
    /// Only calls on paths that contain this text.
    pub path_contains: String,
    /// How many such calls succeed first.
    pub after: u64,
    /// How many fail from then on.
    pub times: u64,
    /// The operating system's error number they fail with. For [`Operation::Write`] and [`Operation::Read`], `None` makes
    /// the transfer short instead (half of the bytes, at least one); for [`Operation::Allocate`],
    /// [`Operation::MapForWriting`] and [`Operation::BringIn`] it makes them unsupported.
    pub os_error: Option<i32>,
}

impl FaultFs {
    /// The size of the default disk.
    pub const DISK_BYTES: u64 = 1 << 40;

    /// Evicts all pages that are on the disk, as a power cut does too. A read or write brings a page back.
    pub fn drop_caches(&self) {
        self.world.lock().drop_caches();
    }

    /// The files of which an event loop has read an evicted page since the last call.
    pub fn take_cold_reads_of_event_loops(&self) -> Vec<PathBuf> {
        std::mem::take(&mut self.world.lock().read_cold_on_event_loops).into_iter().collect()
    }

    /// An empty file system that does not fail.
    pub fn new() -> Self {
        Self::default()
    }

    /// The view of a process started now: dead after the next power cut or kill.
    pub fn process(&self) -> Arc<dyn Fs> {
        self.process_with(|_, _| ())
    }

    /// The same, with a function that runs before a file is opened, read, written, resized, synced, renamed or removed, and before
    /// a directory is created. It may block, as a slow disk does.
    pub fn process_with(&self, before: impl Fn(Operation, &Path) + Send + Sync + 'static) -> Arc<dyn Fs> {
        let epoch = Some(self.world.lock().epoch());
        Arc::new(Self {
            world: Arc::clone(&self.world),
            epoch,
            before: BeforeCall(Some(Arc::new(before)), Arc::default()),
        })
    }

    /// An independent copy of the current state.
    pub fn fork(&self) -> Self {
        Self { world: Arc::new(Mutex::new(self.world.lock().clone())), ..self.clone() }
    }

    fn world(&self) -> io::Result<MutexGuard<'_, World>> {
        let world = self.world.lock();
        match self.epoch {
            Some(epoch) if epoch != world.epoch() => Err(io::Error::other("this process is dead")),
            _ => Ok(world),
        }
    }

    fn handle(&self, path: &Path, (inode, epoch): (u64, u64), is_lock: bool) -> Handle {
        let failures_told = self.world.lock().failed_write_backs(inode).into();
        let Self { world, before, .. } = self.clone();
        Handle { world, before, path: path.to_owned(), inode, epoch, is_lock, failures_told }
    }

    /// Plans a failure.
    ///
    /// # Panics
    /// For [`Operation::MappedWrite`].
    pub fn inject(&self, fault: Fault) {
        assert!(fault.operation != Operation::MappedWrite, "a write through a mapping cannot fail");
        self.world.lock().faults.push(fault);
    }

    /// The call at which the crash happened, if any, and its path.
    pub fn last_call(&self) -> Option<(Operation, PathBuf)> {
        self.world.lock().last_call.clone()
    }

    /// Whether an injected fault has not yet fired as often as planned.
    pub fn has_failures_left(&self) -> bool {
        self.world.lock().faults.iter().any(|fault| fault.times > 0)
    }

    /// Removes all injected faults.
    pub fn heal(&self) {
        self.world.lock().faults.clear();
    }

    /// Every read and write transfers one byte.
    pub fn set_one_byte_transfers(&self, enabled: bool) {
        self.world.lock().one_byte = enabled;
    }

    /// Whether sector writes are atomic in a power cut; otherwise some are torn.
    pub fn set_whole_sectors(&self, enabled: bool) {
        self.world.lock().whole_sectors = enabled;
    }

    /// Whether [`File::send_to_drive`] is supported, as on macOS.
    pub fn set_drive_cache(&self, enabled: bool) {
        self.world.lock().has_drive_cache = enabled;
    }

    /// How many bytes of new sectors may still be written or reserved before the disk is full (`None` = unlimited).
    /// Holes and removed files free them. A write that does not fit is short; if nothing fits, it fails with ENOSPC. So
    /// does a reservation that does not fit entirely, and the part that fits stays reserved (as on ext4 and XFS).
    pub fn set_free_bytes(&self, free: Option<u64>) {
        self.world.lock().free_bytes = free;
    }

    /// Whether a full disk also refuses to overwrite a sector and to punch a hole, as btrfs does. Mappings are not
    /// affected, because a real file system of that kind gives none.
    pub fn set_copy_on_write(&self, enabled: bool) {
        self.world.lock().copies_on_write = enabled;
    }

    /// What [`Fs::disk_space`] returns from now on (`None`, the default: an empty disk of 1 TiB). Unlike
    /// [`set_free_bytes`](FaultFs::set_free_bytes), it does not limit writes.
    pub fn set_disk_space(&self, space: Option<DiskSpace>) {
        self.world.lock().disk_space = space;
    }

    /// The directories whose files take space from the default disk of [`Fs::disk_space`]. That does not limit writes.
    pub fn set_measured_dirs(&self, directories: Vec<PathBuf>) {
        self.world.lock().measured_dirs = directories;
    }

    /// Sets the clock for modification times; without one they are 0.
    pub fn set_clock(&self, clock: Arc<dyn Clock>) {
        self.world.lock().clock = Some(clock);
    }

    /// How many mutating calls (writes, syncs, creations, renames, removals, reservations) were made so far.
    pub fn calls(&self) -> u64 {
        self.world.lock().calls
    }

    /// How many calls of a kind were made so far, those that failed included.
    pub fn calls_of(&self, operation: Operation) -> u64 {
        self.world.lock().calls_of.get(&operation).copied().unwrap_or(0)
    }

    /// Crashes at the mutating call with this number (as [`calls`](FaultFs::calls) counts): it takes effect, but it and
    /// every later call fails, until [`power_cut`](FaultFs::power_cut) decides what survives, or
    /// [`kill_process`](FaultFs::kill_process) keeps everything.
    pub fn power_off_at(&self, call: u64) {
        self.world.lock().power_off_at = Some(call);
    }

    /// Crashes, as [`power_off_at`](FaultFs::power_off_at) does, at a mutating call of one kind on a path that contains
    /// a text, after `after` such calls; or at the call chosen there, if that comes first.
    pub fn power_off_in(&self, operation: Operation, path_contains: &str, after: u64) {
        self.world.lock().power_off_in = Some((operation, path_contains.to_owned(), after));
    }

    /// The machine restarts: `seed` chooses which unsynced changes survive. Files and locks opened before are dead.
    /// Injected faults are removed.
    pub fn power_cut(&self, seed: u64) {
        self.world.lock().power_cut(seed);
    }

    /// The process dies but the machine does not: everything written survives, locks and open files are gone.
    pub fn kill_process(&self) {
        self.world.lock().kill_process();
    }

    /// Flips the bits of `mask` in one byte, in the durable content as well.
    pub fn corrupt(&self, path: &Path, offset: u64, mask: u8) -> io::Result<()> {
        self.world.lock().corrupt(path, offset, mask)
    }
}

impl Fs for FaultFs {
    fn open(&self, path: &Path, mode: OpenMode) -> io::Result<Arc<dyn File>> {
        self.before.run(Operation::Open, path);
        let opened = self.world()?.open(path, mode)?;
        Ok(Arc::new(self.handle(path, opened, false)))
    }

    fn create_dir_all(&self, path: &Path) -> io::Result<()> {
        self.before.run(Operation::CreateDir, path);
        self.world()?.create_dir_all(path)
    }

    fn read_dir(&self, path: &Path) -> io::Result<Vec<DirEntry>> {
        self.world()?.read_dir(path)
    }

    fn remove_file(&self, path: &Path) -> io::Result<()> {
        self.before.run(Operation::Remove, path);
        self.world()?.remove(path, false)
    }

    fn remove_dir(&self, path: &Path) -> io::Result<()> {
        self.world()?.remove(path, true)
    }

    fn rename(&self, from: &Path, to: &Path) -> io::Result<()> {
        self.before.run(Operation::Rename, to);
        self.world()?.rename(from, to)
    }

    fn sync_dir(&self, path: &Path) -> io::Result<()> {
        self.before.run(Operation::SyncDir, path);
        self.world()?.sync_dir(path)
    }

    fn awaited_sync(&self) -> Option<u64> {
        self.before.1.awaited()
    }

    fn send_dir_to_drive(&self, path: &Path) -> io::Result<()> {
        self.world()?.send_dir_to_drive(path)
    }

    fn metadata(&self, path: &Path) -> io::Result<Metadata> {
        self.world()?.metadata(path)
    }

    fn disk_space(&self, path: &Path) -> io::Result<DiskSpace> {
        self.world()?.disk_space(path)
    }

    fn try_lock(&self, path: &Path) -> io::Result<Option<Arc<dyn File>>> {
        let Some(locked) = self.world()?.try_lock(path)? else { return Ok(None) };
        Ok(Some(Arc::new(self.handle(path, locked, true))))
    }
}

#[cfg(test)]
mod tests;
