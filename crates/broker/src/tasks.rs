//! Background tasks on the event loops.

use std::sync::Arc;

use rocketmq_broker_core::stats::BrokerStats;
use rocketmq_env::panics::injection_point;
use rocketmq_remoting::EventLoops;
use rocketmq_remoting::task::{Boxed, boxed, spawn};
use tokio::sync::watch;

/// Runs tasks until it is stopped or dropped, and reports one that panics.
pub(crate) struct Tasks {
    pub(crate) loops: Arc<EventLoops>,
    stats: Arc<BrokerStats>,
    stop: watch::Sender<bool>,
}

impl Tasks {
    pub(crate) fn new(loops: Arc<EventLoops>, stats: Arc<BrokerStats>) -> Self {
        Self { loops, stats, stop: watch::Sender::new(false) }
    }

    pub(crate) fn spawn(&self, name: &'static str, task: impl Future<Output = ()> + Send + 'static) {
        self.supervise(name, boxed(task));
    }

    fn supervise(&self, name: &'static str, task: Boxed<()>) {
        let (mut stopped, stats) = (self.stop.subscribe(), Arc::clone(&self.stats));
        self.loops.spawn(async move {
            injection_point(name);
            let mut task = spawn(task);
            tokio::select! {
                Err(panic) = &mut task => stats.health.round_ended(name, Some(format!("{panic}; restart the broker"))),
                _ = stopped.wait_for(|stop| *stop) => task.abort(),
            }
        });
    }

    pub(crate) fn stop(&self) {
        self.stop.send_replace(true);
    }
}
