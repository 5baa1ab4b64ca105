//! Dispatches from the commit log to the consume queues, without a dedicated thread.
//!
//! An appending thread tries to become the dispatcher while still under the append lock, and then dispatches its own
//! messages. If another thread is the dispatcher, it leaves them in a pending list, which that thread drains before it
//! stops (flat combining). So an idle store makes a message readable before its put returns, and a busy one dispatches
//! in batches.
//!
//! Without an arrival listener, readers drain the list first, so a few messages may stay pending. With 40,000 queues
//! none is in the CPU cache, and this allows prefetching a whole batch at once.

use std::sync::atomic::{AtomicI64, AtomicUsize, Ordering, fence};
use std::sync::{Arc, OnceLock};

use parking_lot::{Mutex, MutexGuard};
use rocketmq_env::panics::injection_point;

use crate::message::Arrival;
use crate::queue::{Queue, TAIL_FULL_BYTES, TAIL_LIMIT_BYTES};
use crate::queues::Queues;

/// Above this many pending messages a writer waits for the dispatcher instead of adding more.
const PENDING_LIMIT: usize = 65_536;

/// Dispatch batch size when there is no arrival listener.
const RUN: usize = 32;

/// Prefetch distance for a queue and its tail, in messages.
const EXPECTED: usize = 8;

/// Callback of [`MessageStore::set_arrival_listener`](crate::MessageStore::set_arrival_listener).
pub type ArrivalListener = Arc<dyn Fn(&mut dyn Iterator<Item = (&Arc<Queue>, &Arrival)>) + Send + Sync>;

/// Appends units and notifies the listener.
pub(crate) struct Dispatcher {
    queues: Arc<Queues>,
    pending: Mutex<Vec<Arrival>>,
    pending_len: AtomicUsize,
    /// Held by the dispatcher. Every holder must check for pending messages after releasing it
    /// ([`finish`](Dispatcher::finish)), because other threads leave theirs while it is held.
    running: Mutex<Running>,
    /// Separate from `running`, so that reading it never keeps a writer from dispatching. Only truncation lowers the
    /// values, and each is valid on its own.
    progress: (AtomicI64, AtomicI64),
    listener: OnceLock<ArrivalListener>,
}

/// The dispatcher's reusable buffer for pending messages.
type Running = Vec<Arrival>;

/// The dispatcher role. Its holder dispatches its messages with [`Dispatcher::finish`].
pub(crate) type Claim<'d> = MutexGuard<'d, Running>;

/// The last message whose unit was appended; all before it have theirs.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub(crate) struct Progress {
    pub(crate) physical_offset: i64,
    pub(crate) store_timestamp: i64,
}

impl std::fmt::Debug for Dispatcher {
    fn fmt(&self, formatter: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        formatter.debug_struct("Dispatcher").field("pending", &self.pending_len).finish_non_exhaustive()
    }
}

impl Dispatcher {
    pub(crate) fn new(queues: Arc<Queues>, progress: Progress) -> Self {
        Self {
            queues,
            pending: Mutex::default(),
            pending_len: AtomicUsize::new(0),
            running: Mutex::default(),
            progress: (progress.physical_offset.into(), progress.store_timestamp.into()),
            listener: OnceLock::new(),
        }
    }

    /// Sets the arrival listener; later calls have no effect.
    pub(crate) fn set_listener(&self, listener: ArrivalListener) {
        let _ = self.listener.set(listener);
        // Pairs with the writers' fence: either this sees their pending messages, or they see the listener and leave
        // none.
        fence(Ordering::SeqCst);
        self.drain();
    }

    pub(crate) fn progress(&self) -> Progress {
        let (physical_offset, store_timestamp) = &self.progress;
        Progress {
            physical_offset: physical_offset.load(Ordering::Acquire),
            store_timestamp: store_timestamp.load(Ordering::Acquire),
        }
    }

    /// The log was truncated after this record.
    pub(crate) fn rewind(&self, physical_offset: i64) {
        self.progress.0.fetch_min(physical_offset, Ordering::AcqRel);
    }

    /// Log offset of the first pending message.
    pub(crate) fn first_pending(&self) -> Option<i64> {
        self.pending.lock().first().map(|arrival| arrival.physical_offset)
    }

    /// How many messages may stay pending unless a reader needs them.
    fn may_wait(&self) -> usize {
        if self.listener.get().is_some() { 0 } else { RUN - 1 }
    }

    /// Enqueues at most `count` stored messages in log order; called under the append lock. After releasing it, the
    /// caller must call [`finish`](Dispatcher::finish) with the same messages.
    pub(crate) fn enqueue<'a>(&self, arrivals: impl Iterator<Item = &'a Arrival>, count: usize) -> Option<Claim<'_>> {
        // Pending ones come from appends before this one, and only appends add to them.
        if count > self.may_wait()
            && self.pending_len.load(Ordering::Acquire) == 0
            && let Some(running) = self.running.try_lock()
        {
            return Some(running);
        }
        let mut pending = self.pending.lock();
        pending.extend(arrivals.cloned());
        self.pending_len.store(pending.len(), Ordering::Release);
        None
    }

    /// Dispatches the messages if the claim was acquired, then any pending ones unless another thread is dispatching.
    pub(crate) fn finish<'a>(&self, claim: Option<Claim<'_>>, arrivals: impl Iterator<Item = &'a Arrival> + Clone) {
        if let Some(claim) = claim {
            self.dispatch(claim, arrivals);
        }
        self.finish_pending();
    }

    fn finish_pending(&self) {
        loop {
            // Either the dispatcher that is about to stop sees our messages, or we see that it has stopped.
            fence(Ordering::SeqCst);
            let waiting = self.pending_len.load(Ordering::Acquire);
            if waiting <= self.may_wait() {
                return;
            }
            let running = if waiting > PENDING_LIMIT { Some(self.running.lock()) } else { self.running.try_lock() };
            let Some(running) = running else { return };
            self.dispatch_pending(running);
        }
    }

    /// Makes all earlier puts visible to the calling reader.
    pub(crate) fn catch_up(&self) {
        // The listener runs on the writers' threads.
        if self.may_wait() == 0 {
            return;
        }
        // Messages that another thread is dispatching are no longer pending, but not yet in their queues.
        if self.pending_len.load(Ordering::Acquire) > 0 || self.running.is_locked() {
            self.dispatch_pending(self.running.lock());
        }
    }

    /// Waits until everything enqueued before is dispatched.
    pub(crate) fn drain(&self) {
        self.dispatch_pending(self.running.lock());
        self.finish_pending();
    }

    fn dispatch_pending(&self, mut running: MutexGuard<'_, Running>) {
        let mut run = std::mem::take(&mut *running);
        {
            let mut pending = self.pending.lock();
            std::mem::swap(&mut run, &mut *pending);
            self.pending_len.store(0, Ordering::Release);
        }
        self.dispatch(running, run.iter());
        run.clear();
        // Reuse the buffer, unless another dispatcher has allocated one by now.
        if let Some(mut running) = self.running.try_lock()
            && running.capacity() == 0
        {
            *running = run;
        }
    }

    fn dispatch<'a>(&self, running: MutexGuard<'_, Running>, arrivals: impl Iterator<Item = &'a Arrival> + Clone) {
        let domain = &self.queues.health.domain;
        // A panic may have dropped earlier units. Recovery dispatches them again, and must find no gap.
        if domain.failure().is_some() {
            return;
        }
        let _critical = domain.critical_section();
        let slots = self.queues.slots();
        // A queue has its slot until it has all its units.
        let with_queues = arrivals.clone().filter_map(|arrival| Some((slots.get(arrival.slot)?, arrival)));
        let mut ahead = arrivals.clone();
        ahead.by_ref().take(EXPECTED).for_each(|arrival| slots.prefetch(arrival.slot));
        let (mut last, mut long) = (None, Vec::new());
        let mut rest = with_queues.clone();
        let mut next = rest.next();
        while let Some((queue, first)) = next {
            injection_point("dispatch");
            // Consecutive messages for one queue, as in a batch send, take its lock once.
            let mut appends = queue.appends();
            while let Some((_, arrival)) = next.filter(|(_, next)| next.slot == first.slot) {
                if let Some(later) = ahead.next() {
                    slots.prefetch(later.slot);
                }
                // Next offsets are assigned by this process, in order: there are no gaps except before the first unit.
                appends.append(arrival.queue_offset, arrival.unit(), arrival.store_timestamp, true);
                last = Some(arrival);
                next = rest.next();
            }
            let grown = appends.end();
            slots.note_tail_end(first.slot, grown.end);
            if self.queues.tail_grew(queue, &grown) {
                long.push(Arc::clone(queue));
            }
        }
        let Some(last) = last else { return };
        let (physical_offset, store_timestamp) = &self.progress;
        physical_offset.store(last.physical_offset, Ordering::Release);
        store_timestamp.store(last.store_timestamp, Ordering::Release);
        drop(running);
        if let Some(listener) = self.listener.get() {
            listener(&mut with_queues.clone());
        }
        // The write may block on the disk; do not block other threads meanwhile.
        drop(slots);
        long.iter().for_each(|queue| drop(self.queues.write_long_tail(queue)));
    }
}

const _: () = assert!(TAIL_FULL_BYTES < TAIL_LIMIT_BYTES);

#[cfg(test)]
mod tests;
