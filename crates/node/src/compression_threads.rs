//! The threads on which all producers of this process compress, round-robin, and the buffers that they reuse.

use std::collections::VecDeque;
use std::sync::{Arc, LazyLock, Weak};
use std::thread::{self, ThreadId};

use napi::Result;
use parking_lot::{Condvar, Mutex};

use crate::failure::failure;

/// The other cores are left to the application.
static MAX_THREADS: LazyLock<usize> = LazyLock::new(|| thread::available_parallelism().map_or(1, usize::from).min(4));
/// Enough for 1,024 bodies of 8 KiB in flight.
const MAX_SPARE_BYTES: usize = 16 * 1024 * 1024;

static CURRENT: Mutex<Weak<CompressionThreads>> = Mutex::new(Weak::new());

/// One turn. It catches its own panics.
pub type Job = Box<dyn FnOnce() + Send>;

/// Each of JavaScript's threads numbers its producers.
type Producer = (ThreadId, u32);

/// A thread starts when a job finds none idle, and all end when this is dropped. Nobody waits for that: napi keeps the
/// addon loaded, even after the worker thread that loaded it has ended.
#[derive(Default)]
pub struct CompressionThreads {
    shared: Arc<Shared>,
    spare: Mutex<Spare>,
}

#[derive(Default)]
struct Shared {
    state: Mutex<State>,
    changed: Condvar,
}

#[derive(Default)]
struct State {
    /// The producers that have jobs, in the order of their turns.
    turns: VecDeque<(Producer, VecDeque<Job>)>,
    threads: usize,
    is_ended: bool,
}

#[derive(Default)]
struct Spare {
    buffers: Vec<Vec<u8>>,
    bytes: usize,
}

impl CompressionThreads {
    pub fn get() -> Arc<Self> {
        let mut current = CURRENT.lock();
        let threads = current.upgrade().unwrap_or_default();
        *current = Arc::downgrade(&threads);
        threads
    }

    /// The jobs of a producer start in order, and may run in parallel. Fails if there is no thread and none can start.
    pub fn run(self: &Arc<Self>, producer: u32, job: Job) -> Result<()> {
        let producer = (thread::current().id(), producer);
        let threads = Arc::clone(self);
        let job = Box::new(move || {
            job();
            // Until here, because the last client may close while the job waits.
            drop(threads);
        });
        let mut state = self.shared.state.lock();
        if !self.shared.changed.notify_one() && state.threads < *MAX_THREADS {
            let shared = Arc::clone(&self.shared);
            match thread::Builder::new().name("rocketmq-compress".to_owned()).spawn(move || shared.work()) {
                Ok(_) => state.threads += 1,
                Err(error) if state.threads == 0 => return Err(failure(&error)),
                Err(error) => tracing::warn!("cannot start another compression thread: {error}"),
            }
        }
        match state.turns.iter_mut().find(|(waiting, _)| *waiting == producer) {
            Some((_, jobs)) => jobs.push_back(job),
            None => state.turns.push_back((producer, VecDeque::from([job as Job]))),
        }
        Ok(())
    }

    /// An empty buffer. A new one of a batch's size would cost a page fault for every 4 KiB.
    pub fn take_buffer(&self) -> Vec<u8> {
        let mut spare = self.spare.lock();
        let buffer = spare.buffers.pop().unwrap_or_default();
        spare.bytes -= buffer.capacity();
        buffer
    }

    pub fn reuse(&self, mut buffer: Vec<u8>) {
        buffer.clear();
        let mut spare = self.spare.lock();
        if spare.bytes + buffer.capacity() <= MAX_SPARE_BYTES {
            spare.bytes += buffer.capacity();
            spare.buffers.push(buffer);
        }
    }
}

impl Drop for CompressionThreads {
    fn drop(&mut self) {
        self.shared.state.lock().is_ended = true;
        self.shared.changed.notify_all();
    }
}

impl Shared {
    fn work(&self) {
        while let Some(job) = self.next_job() {
            job();
        }
    }

    fn next_job(&self) -> Option<Job> {
        let mut state = self.state.lock();
        self.changed.wait_while(&mut state, |state| state.turns.is_empty() && !state.is_ended);
        let (producer, mut jobs) = state.turns.pop_front()?;
        let job = jobs.pop_front();
        if !jobs.is_empty() {
            state.turns.push_back((producer, jobs));
        }
        job
    }
}
