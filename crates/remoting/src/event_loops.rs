//! Threads that each run one single-threaded tokio runtime, as Netty's event loops do: a connection lives on one of
//! them, so its state is not passed between cores.

use std::future::Future;
use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::thread::JoinHandle;

use rocketmq_env::event_loop;
use rocketmq_env::panics::FaultDomain;
use tokio::runtime::{Builder, Handle};
use tokio::sync::watch;

use crate::pool::{ConnectionPool, PoolLimits};
use crate::probe::LoopProbe;

/// A fixed set of event loops. Dropping it stops them; tasks that are still on them are dropped at their await points.
#[derive(Debug)]
pub struct EventLoops {
    handles: Vec<Handle>,
    threads: Vec<JoinHandle<()>>,
    stop: watch::Sender<bool>,
    next: AtomicUsize,
    pool: Arc<ConnectionPool>,
}

impl EventLoops {
    /// Starts `count` loops (at least one) in threads called `name-0`, `name-1`, ... They join the caller's [`FaultDomain`].
    pub fn new(count: usize, name: &str) -> io::Result<Arc<Self>> {
        Self::with_limits(count, name, PoolLimits::default())
    }

    /// As [`new`](Self::new), with other limits for the connections that servers accept on them.
    pub fn with_limits(count: usize, name: &str, limits: PoolLimits) -> io::Result<Arc<Self>> {
        Self::start(count, name, limits, event_loop::begin_turn)
    }

    /// Starts one loop that serves no clients, so that its tasks may wait for the disk.
    pub fn for_blocking_work(name: &str) -> io::Result<Arc<Self>> {
        Self::start(1, name, PoolLimits::default(), || {})
    }

    fn start(count: usize, name: &str, limits: PoolLimits, begin_turn: fn()) -> io::Result<Arc<Self>> {
        let ((stop, _), pool) = (watch::channel(false), ConnectionPool::new(limits));
        let mut loops = Self { handles: Vec::new(), threads: Vec::new(), stop, next: AtomicUsize::new(0), pool };
        for index in 0..count.max(1) {
            let runtime = Builder::new_current_thread()
                .enable_io()
                .on_thread_start(FaultDomain::inherit())
                .on_thread_unpark(begin_turn)
                .build()?;
            let join_domain = FaultDomain::inherit();
            let mut stopped = loops.stop.subscribe();
            loops.handles.push(runtime.handle().clone());
            loops.threads.push(std::thread::Builder::new().name(format!("{name}-{index}")).spawn(move || {
                join_domain();
                begin_turn();
                runtime.block_on(async move {
                    // An error means that the set is gone, which is a stop as well.
                    let _ = stopped.wait_for(|stop| *stop).await;
                });
            })?);
        }
        Ok(Arc::new(loops))
    }

    /// How many event loops suit this machine: one per core, at most eight.
    pub fn default_count() -> usize {
        std::thread::available_parallelism().map_or(1, usize::from).min(8)
    }

    /// The loop that the next outgoing connection should live on (round robin).
    pub fn next(&self) -> &Handle {
        let index = self.next.fetch_add(1, Ordering::Relaxed) % self.handles.len();
        &self.handles[index]
    }

    /// A function that gives the loop for each connection of one port (round robin). Ports share no count, because each
    /// client connects to the name server and then to the broker, which would so get only every second loop.
    pub fn for_port(&self) -> impl FnMut() -> Handle + use<> {
        let (handles, mut count) = (self.handles.clone(), self.next.fetch_add(1, Ordering::Relaxed));
        move || {
            let index = count % handles.len();
            count = index + 1;
            handles[index].clone()
        }
    }

    /// What the connections share that are accepted on these loops, whatever their port and protocol.
    pub fn pool(&self) -> &Arc<ConnectionPool> {
        &self.pool
    }

    /// The first loop, for background tasks that are not tied to a connection.
    pub fn first(&self) -> &Handle {
        &self.handles[0]
    }

    /// Has `probe` watch every loop.
    pub fn add_to(&self, probe: &mut LoopProbe) {
        self.handles.iter().for_each(|handle| probe.watch(handle));
    }

    /// Runs `task` on the first loop.
    pub fn spawn(&self, task: impl Future<Output = ()> + Send + 'static) {
        self.first().spawn(crate::task::boxed(task));
    }
}

impl Drop for EventLoops {
    fn drop(&mut self) {
        let _ = self.stop.send(true);
        for thread in self.threads.drain(..) {
            // The last owner may be a task on one of these very threads, which cannot wait for itself.
            if thread.thread().id() != std::thread::current().id() {
                let _ = thread.join();
            }
        }
    }
}
