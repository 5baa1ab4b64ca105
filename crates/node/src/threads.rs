//! Event loops, and the clock beside them. All clients of this process share theirs, and each server has its own.

use std::sync::{Arc, Weak};

use napi::{Error, Result};
use parking_lot::Mutex;
use rocketmq_env::panics::{FaultDomain, catch};
use rocketmq_env::{Clock, SystemClock};
use rocketmq_remoting::EventLoops;

use crate::failure::failure;

/// The threads of a name server, a broker, or all parts of one `startServer()`. No other server uses them, so the thread that
/// panics identifies the server to stop.
#[derive(Clone)]
pub struct ServerThreads {
    pub loops: Arc<EventLoops>,
    pub real_time: Arc<SystemClock>,
    pub domain: FaultDomain,
}

impl ServerThreads {
    pub fn start() -> Result<Self> {
        let domain = FaultDomain::default();
        let loops = domain.run(|| EventLoops::new(EventLoops::default_count(), "rocketmq-server"));
        let threads =
            Self { loops: loops.map_err(|error| failure(&error))?, real_time: Arc::new(SystemClock::new()), domain };
        threads.on_panic(|reason| tracing::error!(event = "panic", "stopping: {reason}"));
        Ok(threads)
    }

    /// Calls `report` with the first panic, even if that has happened already.
    pub fn on_panic(&self, report: impl FnOnce(String) + Send + 'static) {
        let domain = self.domain.clone();
        self.loops.spawn(async move { report(domain.failed().await) });
    }

    /// Blocks until `task` has finished or the server has panicked.
    pub fn wait_for<T>(&self, task: impl Future<Output = T>) -> Result<T> {
        let wait = || self.loops.first().block_on(self.domain.unless_failed(task));
        catch(|| self.domain.run(wait)).and_then(|outcome| outcome).map_err(Error::from_reason)
    }
}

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
