//! The process of a node, as the `broker` command runs it.

use std::sync::{Arc, mpsc};
use std::time::Duration;

use parking_lot::Mutex;
use rocketmq_log::with_causes;
use rocketmq_remoting::PoolLimits;
use rocketmq_server::{Drained, Node, NodeConfig, NodeError, NodeThreads};

use crate::client::until;
use crate::kernel;

const EVENT_LOOPS: usize = 2;

/// How a process is asked to end.
#[derive(Debug, Clone, Copy)]
pub(crate) enum Stop {
    /// `SIGTERM`.
    Signal,
    /// `server.shutdown()`, which a node also gets when it has failed.
    Shutdown,
}

/// What the processes of a node have printed.
#[derive(Clone, Default)]
pub(crate) struct Log(Arc<Mutex<Vec<String>>>);

impl Log {
    pub(crate) fn add(&self, line: String) {
        kernel::trace(&line);
        self.0.lock().push(line);
    }

    /// Whether one line has all these texts.
    pub(crate) fn has(&self, texts: &[&str]) -> bool {
        self.0.lock().iter().any(|line| texts.iter().all(|text| line.contains(text)))
    }

    pub(crate) fn await_line(&self, texts: &[&str]) {
        until(|| if self.has(texts) { Ok(()) } else { Err(format!("no line of the log has {texts:?}")) });
    }

    pub(crate) fn clear(&self) {
        self.0.lock().clear();
    }
}

pub(crate) struct Process {
    pub(crate) config: NodeConfig,
    pub(crate) limits: PoolLimits,
    pub(crate) log: Log,
}

impl Process {
    /// Serves until `stops` has a request. The node sends one to `own_stop` when it learns that another site has taken
    /// over.
    pub(crate) fn run(self, own_stop: mpsc::Sender<Stop>, stops: &mpsc::Receiver<Stop>) -> Result<(), NodeError> {
        let node = Node::start(self.config, NodeThreads::start(EVENT_LOOPS, self.limits)?, drop)?;
        node.threads().on_failure(move |_| _ = own_stop.send(Stop::Shutdown));
        if let Ok(Stop::Signal) = stops.recv() {
            match node.drain(Duration::ZERO, |awaited| self.log.add(format!("waits for {awaited}"))) {
                Ok(Drained { handed_over, kept }) => {
                    self.log.add(format!("has handed over {handed_over:?}, and kept {kept:?}"))
                }
                Err(error) => self.log.add(format!("stops without a complete hand-over: {}", with_causes(&error))),
            }
        }
        node.shutdown().map(drop)
    }
}
