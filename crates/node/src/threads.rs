//! Event loops, and the clock beside them. All clients of this process share theirs.

use std::sync::{Arc, Weak};

use napi::Result;
use parking_lot::Mutex;
use rocketmq_env::{Clock, SystemClock};
use rocketmq_remoting::EventLoops;

use crate::failure::failure;

/// Threads that start with their first user and end with the last.
pub struct SharedThreads {
    name: &'static str,
    running: Mutex<Option<Running>>,
}

type Running = (Weak<EventLoops>, Weak<dyn Clock>);

impl SharedThreads {
    pub const fn new(name: &'static str) -> Self {
        Self { name, running: Mutex::new(None) }
    }

    /// Those that run, or `count` new ones. They run until whoever got them has dropped them.
    pub fn get(&self, count: usize) -> Result<(Arc<EventLoops>, Arc<dyn Clock>)> {
        let mut running = self.running.lock();
        if let Some((loops, clock)) = &*running
            && let (Some(loops), Some(clock)) = (loops.upgrade(), clock.upgrade())
        {
            return Ok((loops, clock));
        }
        let loops = EventLoops::new(count, self.name).map_err(|error| failure(&error))?;
        let clock: Arc<dyn Clock> = Arc::new(SystemClock::new());
        *running = Some((Arc::downgrade(&loops), Arc::downgrade(&clock)));
        Ok((loops, clock))
    }
}
