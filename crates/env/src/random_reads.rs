//! Small reads at random places of a file, without a system call for each where that is safe.

use std::io;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, OnceLock};

use crate::File;

/// A read may bring in 64 KiB of pages, so these are about 16 MiB.
const READS_BEFORE_RELEASE: usize = 256;

/// A mapping whose reads can fail, see [`File::map_guarded`].
pub trait FallibleMap: Send + Sync + std::fmt::Debug {
    /// Fills `buffer` from `offset`. If it returns false, the file has to be read instead.
    fn read(&self, buffer: &mut [u8], offset: u64) -> bool;

    /// See [`Map::release`](crate::Map::release).
    fn release(&self);
}

/// Reads a file that keeps its length. If it shrinks all the same, or the disk fails, a read is an error.
#[derive(Debug)]
pub struct RandomReads {
    file: Arc<dyn File>,
    /// Created by the first read.
    map: OnceLock<Option<Box<dyn FallibleMap>>>,
    reads: AtomicUsize,
}

impl RandomReads {
    /// It takes no memory before its first read.
    pub fn new(file: Arc<dyn File>) -> Self {
        Self { file, map: OnceLock::new(), reads: AtomicUsize::new(0) }
    }

    /// As [`File::read_exact_at`].
    pub fn read_exact_at(&self, buffer: &mut [u8], offset: u64) -> io::Result<()> {
        // A file that cannot be mapped can still be read.
        let map = self.map.get_or_init(|| self.file.map_guarded().unwrap_or(None));
        if !map.as_ref().is_some_and(|map| map.read(buffer, offset)) {
            return self.file.read_exact_at(buffer, offset);
        }
        // The count may miss a read of another thread, which costs less than an atomic addition.
        self.reads.store(self.reads.load(Ordering::Relaxed).saturating_add(1), Ordering::Relaxed);
        Ok(())
    }

    /// Releases the mapped pages after many reads, so that resident memory does not include every page ever read.
    pub fn release_pages(&self) {
        if self.reads.load(Ordering::Relaxed) > READS_BEFORE_RELEASE
            && let Some(Some(map)) = self.map.get()
        {
            self.reads.store(0, Ordering::Relaxed);
            map.release();
        }
    }
}
