//! The part of a file that is being appended to. For small appends, another thread reserves its disk space and fills
//! it with zeros in advance, so that they can go through a mapping instead of a system call each.
//!
//! Space that nobody has prepared is written with a system call. For large appends that takes half the CPU time of
//! zeros, mapping and copy together. The writer never reserves space itself, because it may be an event loop, and a
//! reservation can wait for a busy disk for a quarter of a second.
//!
//! Writing zeros is the cheapest way to populate the pages: the kernel handles them in large pieces, whereas faults on
//! a mapping read, clear and reserve page by page.
//!
//! The whole file is mapped once. Remapping parts as the writer advances would take the process's address space lock
//! each time, and any thread that takes a page fault meanwhile, including the writer, stalls until the lock holder is
//! scheduled again.
//!
//! A mapping pays off only while syncs are rare, because each makes the written pages read-only again in the page
//! tables of all cores. If every write is synced, no mapping is used and the zeros are synced in advance. Otherwise the
//! first sync of reserved but unwritten space would also have to commit the file system's journal.
//!
//! On a full disk, writing to a mapped page with no disk space behind it kills the process. The writer therefore uses
//! the mapping only within prepared space, and a full disk surfaces as the error of a system call. (`FaultFs` panics
//! on a mapped write to unreserved space.) A file system that copies on write keeps no reservation, so it gives no
//! mapping.

use std::io;
use std::ops::Range;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use rocketmq_env::{File, WriteMap};

/// Size of the first reservation. Each later one doubles the total, so that a slowly growing log takes little space.
const FIRST_BYTES: u64 = 128 * 1024;

/// Maximum size of one reservation. Reserving may read free-space metadata from a busy disk, which takes 50 to 100 ms
/// regardless of the size.
const RESERVED_BYTES: u64 = 64 * 1024 * 1024;

/// Maximum bytes prepared ahead of a writer that uses no mapping.
const UNMAPPED_AHEAD_BYTES: u64 = 4 * 1024 * 1024;

/// Maximum bytes prepared ahead of a writer that uses a mapping: about 10 ms at peak throughput, which is how long
/// another thread may wait for a CPU.
const MAPPED_AHEAD_BYTES: u64 = 16 * 1024 * 1024;

/// Zeros written at a time, in about 0.1 ms. This bounds how long others wait for the space or the CPU.
const ZEROS_BYTES: u64 = 256 * 1024;

/// Pages behind the writer are released in steps of this size.
const RELEASED_BYTES: u64 = 4 * 1024 * 1024;

/// The range that the writer may write to without taking the lock.
#[derive(Debug, Default)]
pub(crate) enum OpenWindow {
    #[default]
    None,
    Some(Window),
    /// The file system cannot reserve space.
    Unsupported,
}

#[derive(Debug)]
pub(crate) struct Window {
    range: Range<u64>,
    map: Option<Arc<WriteMap>>,
}

/// The prepared space of one file, shared by its writer and the preallocating threads.
#[derive(Debug, Default)]
pub(crate) struct Windows {
    shared: Mutex<Shared>,
}

#[derive(Debug, Default)]
struct Shared {
    space: Space,
    map: Mapping,
    /// Pages below are released.
    released_to: u64,
    /// How many times this state was reset.
    resets: u64,
}

/// What is known of the file's space.
#[derive(Debug, Default)]
enum Space {
    /// The file has no known writer, or no longer has one.
    #[default]
    Unknown,
    Reserved(Frontier),
    Unsupported,
}

/// How far a file is prepared. Nothing has been written past this.
#[derive(Debug, Clone, Copy, Default)]
struct Frontier {
    start: u64,
    /// The writer has claimed space up to here, which it writes with system calls. It need not be reserved.
    claimed_to: u64,
    /// `claimed_to..ready_to` is reserved and zero-filled, with its pages in place.
    ready_to: u64,
    /// The space from `ready_to` up to here is reserved, but may not be zero-filled or paged in.
    reserved_to: u64,
}

#[derive(Debug, Default)]
enum Mapping {
    /// Nothing was written yet.
    #[default]
    NotNeeded,
    Mapped(Arc<WriteMap>),
    Unsupported,
}

/// A file of a log, and how its space is to be used.
#[derive(Clone, Copy)]
pub(crate) struct Target<'a> {
    pub(crate) file: &'a dyn File,
    /// Its length.
    pub(crate) file_bytes: u64,
    /// Whether it is written through a mapping.
    pub(crate) mapped: bool,
}

/// The result of preparing space ahead of the writer.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Prepared {
    /// Some zeros were written; more may be needed.
    Zeros,
    /// Nothing is left to be done for now.
    Nothing,
    /// What comes next lies in the next file.
    EndOfFile,
}

impl OpenWindow {
    /// Writes `bytes` at `offset`, through the mapping where there is one.
    ///
    /// # Safety
    /// The range must not be read or written concurrently.
    pub(crate) unsafe fn write(
        &mut self,
        windows: &Windows,
        target: Target<'_>,
        bytes: &[u8],
        offset: u64,
    ) -> io::Result<()> {
        let mut offset = offset;
        let mut rest = bytes;
        while !rest.is_empty() {
            let room = self.enter(windows, target, (offset, offset + rest.len() as u64))?;
            // A write that crosses the end of the prepared space is split.
            let (part, behind) = rest.split_at_checked(room).unwrap_or((rest, &[]));
            // SAFETY: the caller guarantees exclusive access to the range.
            unsafe { self.write_part(target.file, part, offset) }?;
            offset += part.len() as u64;
            rest = behind;
        }
        Ok(())
    }

    /// Advances the window if it does not contain `from`. Returns how many bytes of the range are inside it.
    fn enter(&mut self, windows: &Windows, target: Target<'_>, (from, to): (u64, u64)) -> io::Result<usize> {
        if self.remaining_at(from) == 0 {
            *self = Self::None;
            // Waits if another thread is writing zeros ahead.
            *self = windows.lock().window_at(target, (from, to));
        }
        let wanted = usize::try_from(to - from).map_err(io::Error::other)?;
        // A range that extends past the file does not fit into any window.
        Ok(Some(self.remaining_at(from)).filter(|room| *room > 0).unwrap_or(wanted))
    }

    /// # Safety
    /// As for [`write`](OpenWindow::write); the part must lie in the window.
    unsafe fn write_part(&mut self, file: &dyn File, part: &[u8], offset: u64) -> io::Result<()> {
        if let Self::Some(Window { map: Some(map), .. }) = self
            && let Ok(at) = usize::try_from(offset)
            // SAFETY: guaranteed by this function's caller.
            && unsafe { map.write(at, part) }
        {
            return Ok(());
        }
        file.write_all_at(part, offset)
    }

    /// How many bytes from `offset` on can be written without advancing the window.
    fn remaining_at(&self, offset: u64) -> usize {
        match self {
            Self::Some(Window { range, .. }) if range.contains(&offset) => {
                usize::try_from(range.end - offset).unwrap_or(usize::MAX)
            }
            Self::Some(_) | Self::None => 0,
            Self::Unsupported => usize::MAX,
        }
    }
}

impl Windows {
    /// The state of a newly created file.
    pub(crate) fn untouched() -> Self {
        Self { shared: Mutex::new(Shared { space: Space::Reserved(Frontier::default()), ..Shared::default() }) }
    }

    fn lock(&self) -> MutexGuard<'_, Shared> {
        self.shared.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Prepares the next piece of space so that the writer, which is at `written_to`, does not wait for it. Works ahead
    /// by as much as has been written, or `at_least`, within limits. A writer that catches up makes system calls.
    pub(crate) fn prepare_next(&self, target: Target<'_>, written_to: u64, at_least: u64) -> io::Result<Prepared> {
        self.release_behind(written_to);
        // Held while zeros are written: the writer must not get ahead of them, or they would overwrite its data.
        let mut shared = self.lock();
        let Space::Reserved(frontier) = shared.space else { return Ok(Prepared::Nothing) };
        if frontier.ready_to >= target.file_bytes {
            return Ok(Prepared::EndOfFile);
        }
        let most = if target.mapped { MAPPED_AHEAD_BYTES } else { UNMAPPED_AHEAD_BYTES };
        let ahead = written_to.saturating_sub(frontier.start).max(at_least).clamp(FIRST_BYTES, most);
        if frontier.ready_to >= written_to + ahead {
            return Ok(Prepared::Nothing);
        }
        if frontier.ready_to < frontier.reserved_to {
            shared.prepare(target, frontier)?;
            return Ok(Prepared::Zeros);
        }
        let len = (frontier.ready_to - frontier.start).clamp(FIRST_BYTES, RESERVED_BYTES);
        self.reserve(shared, target.file, (frontier.ready_to + len).min(target.file_bytes))?;
        // The writer may have moved meanwhile.
        self.prepare_next(target, written_to, at_least)
    }

    /// Reserves the whole file.
    pub(crate) fn reserve_all(&self, target: Target<'_>) -> io::Result<()> {
        self.reserve(self.lock(), target.file, target.file_bytes)
    }

    /// Reserves the space ahead of the writer up to `to`. The lock is released meanwhile, so that the writer goes on.
    fn reserve(&self, shared: MutexGuard<'_, Shared>, file: &dyn File, to: u64) -> io::Result<()> {
        let (Space::Reserved(frontier), resets) = (&shared.space, shared.resets) else { return Ok(()) };
        // The mapping takes whole pages, and so also the one in which the writer is.
        let from = frontier.reserved_to.max(frontier.ready_to - frontier.ready_to % WriteMap::ALIGNMENT);
        drop(shared);
        if from >= to {
            return Ok(());
        }
        let is_supported = file.allocate(from, to - from)?;
        let mut shared = self.lock();
        // A reset may have punched a hole into the new reservation.
        if shared.resets != resets {
            return Ok(());
        }
        match &mut shared.space {
            Space::Reserved(frontier) if is_supported => frontier.reserved_to = frontier.reserved_to.max(to),
            space => *space = Space::Unsupported,
        }
        Ok(())
    }

    /// Releases the mapped pages behind the writer, so that syncs need not scan them.
    fn release_behind(&self, written_to: u64) {
        let mut shared = self.lock();
        let Mapping::Mapped(map) = &shared.map else { return };
        let (from, to) = (shared.released_to, written_to - written_to % WriteMap::ALIGNMENT);
        if to < from + RELEASED_BYTES {
            return;
        }
        let map = Arc::clone(map);
        shared.released_to = to;
        drop(shared);
        map.release(from..to);
    }

    /// Resets the state after the writer has left the file.
    pub(crate) fn close(&self) {
        self.lock().forget();
    }

    /// Resets the state and punches a hole, which may drop reservations. The writer must have left its window, and no
    /// new one may be opened concurrently.
    pub(crate) fn zero(&self, file: &dyn File, offset: u64, len: u64) -> io::Result<()> {
        let mut shared = self.lock();
        shared.forget();
        file.zero_range(offset, len)
    }
}

impl Shared {
    fn forget(&mut self) {
        *self = Self { resets: self.resets + 1, ..Self::default() };
    }

    /// The window for a write to this range, or for its first part.
    fn window_at(&mut self, target: Target<'_>, (from, to): (u64, u64)) -> OpenWindow {
        let frontier = match self.space {
            Space::Unsupported => return OpenWindow::Unsupported,
            Space::Reserved(frontier) if (frontier.start..=frontier.ready_to).contains(&from) => frontier,
            Space::Reserved(_) | Space::Unknown => {
                self.resets += 1;
                let start = from - from % WriteMap::ALIGNMENT;
                Frontier { start, claimed_to: start, ready_to: start, reserved_to: start }
            }
        };
        if from >= frontier.ready_to {
            return self.claim(target, frontier, (from, to));
        }
        // An append that has failed is repeated in the space that it has claimed.
        if from < frontier.claimed_to {
            return OpenWindow::Some(Window { range: from..frontier.claimed_to, map: None });
        }
        let map = if let Mapping::Mapped(map) = &self.map { Some(Arc::clone(map)) } else { None };
        OpenWindow::Some(Window { range: from..frontier.ready_to, map })
    }

    /// Moves `frontier` past a write to space that is not prepared, so that no zeros are written over it.
    fn claim(&mut self, target: Target<'_>, frontier: Frontier, (from, to): (u64, u64)) -> OpenWindow {
        // A writer with a mapping takes no more than it needs, because the next write may find its space prepared.
        let spare_to = if target.mapped { to } else { frontier.reserved_to.min(from + UNMAPPED_AHEAD_BYTES) };
        let claimed_to = to.max(spare_to);
        self.space = Space::Reserved(Frontier { claimed_to, ready_to: claimed_to, ..frontier });
        OpenWindow::Some(Window { range: from..claimed_to, map: None })
    }

    /// Prepares one more step of the reserved space past `frontier`.
    fn prepare(&mut self, Target { file, mapped, .. }: Target<'_>, mut frontier: Frontier) -> io::Result<()> {
        // Syncs that come in between would each write some of the zeros and commit the journal for that.
        let step = if mapped { ZEROS_BYTES } else { UNMAPPED_AHEAD_BYTES };
        // The kernel takes aligned steps in larger pieces.
        let end = frontier.reserved_to.min((frontier.ready_to + 1).next_multiple_of(step));
        file.write_zeros(frontier.ready_to, end - frontier.ready_to)?;
        if mapped {
            self.bring_in(file, frontier.ready_to - frontier.ready_to % WriteMap::ALIGNMENT..end)?;
        }
        // Only after everything succeeded: the next caller writes zeros from `ready_to` on.
        frontier.ready_to = end;
        self.space = Space::Reserved(frontier);
        Ok(())
    }

    fn bring_in(&mut self, file: &dyn File, range: Range<u64>) -> io::Result<()> {
        if matches!(self.map, Mapping::NotNeeded) {
            let map = file.map_for_writing()?;
            self.map = map.map_or(Mapping::Unsupported, |map| Mapping::Mapped(Arc::new(map)));
            self.released_to = range.start;
        }
        if let Mapping::Mapped(map) = &self.map
            && !map.bring_in(range)?
        {
            self.map = Mapping::Unsupported;
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use std::sync::atomic::{AtomicBool, Ordering};
    use std::thread;

    use parking_lot::Mutex;
    use rocketmq_env::Map;

    use super::*;

    const FILE_BYTES: u64 = 1 << 20;

    /// An in-memory file that lets other threads write while zeros are being written.
    #[derive(Debug)]
    struct Memory {
        bytes: Mutex<Vec<u8>>,
        zeroing: AtomicBool,
        reserving: AtomicBool,
        /// A reservation waits for this lock.
        disk: Mutex<()>,
    }

    impl Memory {
        fn new() -> Self {
            let bytes = Mutex::new(vec![9; FILE_BYTES as usize]);
            Self { bytes, zeroing: AtomicBool::new(false), reserving: AtomicBool::new(false), disk: Mutex::new(()) }
        }
    }

    impl File for Memory {
        fn read_at(&self, _: &mut [u8], _: u64) -> io::Result<usize> {
            Err(io::ErrorKind::Unsupported.into())
        }

        fn write_at(&self, bytes: &[u8], offset: u64) -> io::Result<usize> {
            if bytes.iter().all(|byte| *byte == 0) {
                self.zeroing.store(true, Ordering::Release);
                (0..1_000).for_each(|_| thread::yield_now());
            }
            self.bytes.lock()[offset as usize..][..bytes.len()].copy_from_slice(bytes);
            Ok(bytes.len())
        }

        fn len(&self) -> io::Result<u64> {
            Ok(FILE_BYTES)
        }

        fn set_len(&self, _: u64) -> io::Result<()> {
            Err(io::ErrorKind::Unsupported.into())
        }

        fn sync_data(&self) -> io::Result<()> {
            Ok(())
        }

        fn sync_all(&self) -> io::Result<()> {
            Ok(())
        }

        fn map(&self) -> io::Result<Option<Map>> {
            Ok(None)
        }

        fn allocate(&self, _: u64, _: u64) -> io::Result<bool> {
            self.reserving.store(true, Ordering::Release);
            drop(self.disk.lock());
            Ok(true)
        }
    }

    /// A file whose writer writes sevens.
    struct Written {
        file: Memory,
        windows: Windows,
        window: OpenWindow,
        mapped: bool,
    }

    impl Written {
        fn new(windows: Windows, mapped: bool) -> Self {
            Self { file: Memory::new(), windows, window: OpenWindow::None, mapped }
        }

        fn target(&self) -> Target<'_> {
            Target { file: &self.file, file_bytes: FILE_BYTES, mapped: self.mapped }
        }

        fn write(&mut self, at: u64, len: u64) {
            let target = Target { file: &self.file, file_bytes: FILE_BYTES, mapped: self.mapped };
            // SAFETY: nobody reads the file, and one thread writes to it.
            unsafe { self.window.write(&self.windows, target, &vec![7; len as usize], at) }.unwrap();
        }

        fn prepare(&self, written_to: u64, at_least: u64) -> Prepared {
            self.windows.prepare_next(self.target(), written_to, at_least).unwrap()
        }

        /// Whether each byte of the range is this one.
        fn is(&self, byte: u8, range: Range<u64>) -> bool {
            self.file.bytes.lock()[range.start as usize..range.end as usize].iter().all(|found| *found == byte)
        }
    }

    #[test]
    fn a_file_whose_content_nobody_knows_is_left_alone_until_the_writer_is_there_and_before_its_window() {
        for mapped in [false, true] {
            let mut file = Written::new(Windows::default(), mapped);
            assert_eq!(file.prepare(0, FILE_BYTES), Prepared::Nothing);
            let written = WriteMap::ALIGNMENT + 1_024..WriteMap::ALIGNMENT + 2_048;
            file.write(written.start, 1_024);
            while file.prepare(written.end, 2 * FIRST_BYTES) == Prepared::Zeros {}
            assert!(file.is(9, 0..written.start) && file.is(7, written.clone()), "mapped {mapped}");
            assert!(file.is(0, written.end..written.end + 2 * FIRST_BYTES), "mapped {mapped}");
        }
    }

    #[test]
    fn a_writer_writes_no_zeros_itself() {
        let mut file = Written::new(Windows::untouched(), true);
        (0..3).for_each(|index| file.write(index * 100_000, 100_000));
        assert!(file.is(7, 0..300_000) && file.is(9, 300_000..FILE_BYTES));
    }

    #[test]
    fn a_file_that_was_just_made_is_prepared_from_its_start_as_far_ahead_as_is_wanted() {
        for mapped in [false, true] {
            let mut file = Written::new(Windows::untouched(), mapped);
            assert_eq!(file.prepare(0, 0), Prepared::Zeros);
            assert_eq!(file.prepare(0, 0), Prepared::Nothing, "the least is there");
            assert!(file.is(0, 0..FIRST_BYTES) && file.is(9, FIRST_BYTES..FILE_BYTES));
            while file.prepare(0, FILE_BYTES) == Prepared::Zeros {}
            assert_eq!(file.prepare(0, FILE_BYTES), Prepared::EndOfFile);
            assert!(file.is(0, 0..FILE_BYTES));
            file.write(0, FILE_BYTES);
            file.windows.close();
            assert_eq!(file.prepare(0, FILE_BYTES), Prepared::Nothing, "the writer has left it");
            assert!(file.is(7, 0..FILE_BYTES), "mapped {mapped}");
        }
    }

    #[test]
    fn a_writer_that_comes_before_the_zeros_goes_on_by_itself_and_they_follow_behind_it() {
        for mapped in [false, true] {
            let mut file = Written::new(Windows::untouched(), mapped);
            file.write(0, 1_024);
            let len = 2 * FIRST_BYTES + 1_024;
            file.write(1_024, len);
            let end = 1_024 + len;
            while file.prepare(end, FIRST_BYTES) == Prepared::Zeros {}
            assert!(file.is(7, 0..end), "mapped {mapped}");
            let bytes = file.file.bytes.lock().clone();
            let zeros = bytes.iter().rposition(|byte| *byte == 0).unwrap() as u64;
            assert!(zeros > end + FIRST_BYTES, "mapped {mapped}: {zeros}");
        }
    }

    #[test]
    fn a_writer_goes_on_while_space_is_being_reserved() {
        let Written { file, windows, mut window, .. } = Written::new(Windows::untouched(), true);
        let target = Target { file: &file, file_bytes: FILE_BYTES, mapped: true };
        thread::scope(|scope| {
            let _busy = file.disk.lock();
            scope.spawn(|| windows.prepare_next(target, 0, 0).unwrap());
            while !file.reserving.load(Ordering::Acquire) {
                thread::yield_now();
            }
            assert!(windows.shared.try_lock().is_ok(), "the writer would wait");
            // SAFETY: nobody reads the file, and one thread at a time writes to a range.
            unsafe { window.write(&windows, target, &[7; 1_024], 0) }.unwrap();
        });
        assert_eq!(file.bytes.lock()[1_023..1_025], [7, 0]);
    }

    #[test]
    fn a_write_into_the_space_that_is_being_prepared_comes_after_its_zeros() {
        let mut file = Written::new(Windows::untouched(), false);
        file.write(0, 1_024);
        let (target, windows, window) =
            (Target { file: &file.file, file_bytes: FILE_BYTES, mapped: false }, &file.windows, &mut file.window);
        thread::scope(|scope| {
            let ahead = Target { ..target };
            scope.spawn(move || windows.prepare_next(ahead, 1_024, 0).unwrap());
            while !file.file.zeroing.load(Ordering::Acquire) {
                thread::yield_now();
            }
            // SAFETY: nobody reads the file, and one thread at a time writes to a range.
            unsafe { window.write(windows, target, &[7; 1_024], 1_024) }.unwrap();
        });
        assert!(file.is(7, 0..2_048));
        assert!(file.is(0, 2_048..FIRST_BYTES), "no zeros ahead");
    }
}
