//! A thread with one task.

use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread::{self, JoinHandle};
use std::time::Duration;

use parking_lot::Mutex;

use crate::panics::{FaultDomain, injection_point};
use crate::{Parker, Unparker};

/// A thread that runs when it is woken or its timer expires. It stops when this is dropped.
#[derive(Debug)]
pub struct Worker {
    unparker: Unparker,
    stopping: Arc<AtomicBool>,
    thread: Mutex<Option<JoinHandle<()>>>,
}

impl Worker {
    /// Starts a named thread that sleeps on `parker`. It calls `work` after `first`, then after each delay that `work`
    /// returns (`Duration::MAX`: only when woken), or as soon as it is woken. It calls `work` one last time on stop,
    /// with true.
    pub fn start(
        name: &str,
        parker: Parker,
        first: Duration,
        work: impl FnMut(bool) -> Duration + Send + 'static,
    ) -> io::Result<Self> {
        Self::start_boxed(name, parker, first, Box::new(work))
    }

    /// Not generic, so that the code to start a thread is compiled once and not for each worker.
    fn start_boxed(
        name: &str,
        parker: Parker,
        first: Duration,
        mut work: Box<dyn FnMut(bool) -> Duration + Send>,
    ) -> io::Result<Self> {
        let unparker = parker.unparker();
        let stopping = Arc::new(AtomicBool::new(false));
        let stop = Arc::clone(&stopping);
        let (mut rest_from, mut pause) = (parker.uptime(), first);
        let (join_domain, place) = (FaultDomain::inherit(), name.to_owned());
        let thread = thread::Builder::new().name(name.to_owned()).spawn(move || {
            #[cfg(debug_assertions)]
            let mut late = crate::lateness::LateWake::default();
            join_domain();
            loop {
                if pause == Duration::MAX {
                    parker.park();
                } else {
                    parker.park_until(rest_from.saturating_add(pause));
                }
                #[cfg(debug_assertions)]
                late.delay();
                // Read before the work, so that the last run covers everything before the stop.
                let is_last = stop.load(Ordering::Acquire);
                rest_from = parker.uptime();
                injection_point(&place);
                pause = work(is_last);
                if is_last {
                    return;
                }
                // Work that takes longer than the pause must still leave the disk to others. But a virtual clock may
                // have advanced during the work and then stopped.
                if !parker.is_virtual() {
                    rest_from = parker.uptime();
                }
            }
        })?;
        Ok(Self { unparker, stopping, thread: Mutex::new(Some(thread)) })
    }

    /// What wakes it.
    pub fn unparker(&self) -> &Unparker {
        &self.unparker
    }

    /// Stops the thread after its last run; false if it panicked. Idempotent.
    pub fn stop(&self) -> bool {
        self.stopping.store(true, Ordering::Release);
        self.unparker.unpark();
        let thread = self.thread.lock().take();
        // The thread itself may drop the last reference, and cannot join itself.
        let thread = thread.filter(|thread| thread.thread().id() != thread::current().id());
        thread.is_none_or(|thread| thread.join().is_ok())
    }
}

impl Drop for Worker {
    fn drop(&mut self) {
        self.stop();
    }
}

#[cfg(test)]
mod tests {
    use std::sync::mpsc;

    use super::*;
    use crate::{Clock, SystemClock};

    #[test]
    fn it_works_when_it_is_woken_and_once_more_when_it_is_to_stop() {
        let clock: Arc<dyn Clock> = Arc::new(SystemClock::new());
        let (done, works) = mpsc::channel();
        let work = move |is_last| {
            done.send(is_last).unwrap();
            Duration::MAX
        };
        let worker = Worker::start("test", Parker::new(&clock), Duration::MAX, work).unwrap();
        worker.unparker().unpark();
        assert_eq!(works.recv(), Ok(false));
        assert!(worker.stop() && worker.stop());
        assert_eq!(works.iter().collect::<Vec<_>>(), [true]);
    }

    #[test]
    fn it_rests_between_works_that_take_longer_than_its_pause() {
        const PAUSE: Duration = Duration::from_millis(20);
        let clock: Arc<dyn Clock> = Arc::new(SystemClock::new());
        let (done, works) = mpsc::channel();
        let at = Arc::clone(&clock);
        let work = move |_| {
            let began = at.uptime();
            // Longer than the pause, by the clock.
            while at.uptime() < began + 2 * PAUSE {
                thread::yield_now();
            }
            done.send((began, at.uptime())).unwrap();
            PAUSE
        };
        let _worker = Worker::start("test", Parker::new(&clock), Duration::ZERO, work).unwrap();
        let (first, second) = (works.recv().unwrap(), works.recv().unwrap());
        assert!(second.0 >= first.1 + PAUSE, "{first:?} {second:?}");
    }

    #[test]
    fn a_panic_is_told_at_the_stop() {
        let clock: Arc<dyn Clock> = Arc::new(SystemClock::new());
        let worker = Worker::start("test", Parker::new(&clock), Duration::ZERO, |_| panic!("as planned")).unwrap();
        assert!(!worker.stop());
    }
}
