//! Waiters that are called by their number. Those of lite topics wait here, and the lite topics know whom an arrival concerns.

use std::collections::HashMap;
use std::mem;
use std::sync::OnceLock;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Duration;

use parking_lot::Mutex;

use super::{Interest, QueueWaiters, Waiter};

#[derive(Default)]
pub(super) struct Numbered {
    waiters: Mutex<HashMap<u64, Box<dyn Waiter>>>,
    last_number: AtomicU64,
    called: Mutex<Vec<u64>>,
    has_called: AtomicBool,
    /// Calls the waiters of the arrivals before a position. It is asked while it has any.
    announcer: OnceLock<Box<dyn Fn(i64) + Send + Sync>>,
    has_arrivals: AtomicBool,
}

impl Numbered {
    pub(super) fn extract_if(&self, is_selected: impl Fn(&Interest) -> bool, woken: &mut Vec<Box<dyn Waiter>>) {
        woken.extend(self.waiters.lock().extract_if(|_, waiter| is_selected(waiter.interest())).map(|(_, it)| it));
    }

    pub(super) fn first_deadline(&self) -> Option<Duration> {
        self.waiters.lock().values().map(|waiter| waiter.interest().deadline).min()
    }
}

impl QueueWaiters {
    pub(crate) fn set_announcer(&self, announce: impl Fn(i64) + Send + Sync + 'static) {
        self.numbered.announcer.get_or_init(|| Box::new(announce));
    }

    /// Says whether the announcer has arrivals.
    pub(crate) fn set_has_arrivals(&self, has_arrivals: bool) {
        self.numbered.has_arrivals.store(has_arrivals, Ordering::SeqCst);
    }

    pub(crate) fn next_number(&self) -> u64 {
        self.numbered.last_number.fetch_add(1, Ordering::Relaxed)
    }

    pub(crate) fn wait_for_call(&self, number: u64, waiter: Box<dyn Waiter>) {
        let deadline = waiter.interest().deadline;
        self.count.fetch_add(1, Ordering::SeqCst);
        let replaced = self.numbered.waiters.lock().insert(number, waiter);
        debug_assert!(replaced.is_none(), "a number has one waiter");
        self.lines.lock().wake_by(deadline);
    }

    /// Takes the numbers. Their waiters run in the next [`wake_called`](Self::wake_called), so the caller may hold locks.
    pub(crate) fn call(&self, numbers: &mut Vec<u64>) {
        if !numbers.is_empty() {
            self.numbered.called.lock().append(numbers);
            self.numbered.has_called.store(true, Ordering::SeqCst);
        }
    }

    /// Wakes those that were called, and those that they call. The caller holds no lock.
    pub(crate) fn wake_called(&self, buffer: &mut Vec<u8>) {
        let Numbered { waiters, called, has_called, announcer, has_arrivals, .. } = &self.numbered;
        loop {
            if has_arrivals.load(Ordering::SeqCst) {
                announcer.get().inspect(|announce| announce(self.confirmed()));
            }
            if !has_called.load(Ordering::SeqCst) {
                return;
            }
            has_called.store(false, Ordering::SeqCst);
            let numbers = mem::take(&mut *called.lock());
            let woken = {
                let mut waiters = waiters.lock();
                numbers.iter().filter_map(|number| waiters.remove(number)).collect()
            };
            self.wake(woken, buffer);
        }
    }
}
