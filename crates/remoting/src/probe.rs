//! Finds out whether event loops get to run, without waiting for them or keeping them alive.

use tokio::runtime::Handle;
use tokio::sync::mpsc::{Sender, channel};

/// Pings a task on each loop that it watches.
#[derive(Debug, Default)]
pub struct LoopProbe {
    loops: Vec<Sender<()>>,
}

impl LoopProbe {
    /// Adds a loop.
    pub fn watch(&mut self, event_loop: &Handle) {
        let (sender, mut pings) = channel(1);
        event_loop.spawn(async move { while pings.recv().await.is_some() {} });
        self.loops.push(sender);
    }

    /// Wakes every loop.
    pub fn ping(&self) {
        for sender in &self.loops {
            // It fails only if the loop has stopped, or has yet to take the previous ping.
            let _ = sender.try_send(());
        }
    }

    /// Whether every loop has run or stopped since the last ping.
    pub fn have_all_run(&self) -> bool {
        self.loops.iter().all(|sender| sender.capacity() > 0 || sender.is_closed())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_ping_is_open_until_every_loop_has_run_or_stopped() {
        let [running, stopping] = [(); 2].map(|()| tokio::runtime::Builder::new_current_thread().build().unwrap());
        let mut probe = LoopProbe::default();
        probe.watch(running.handle());
        probe.watch(stopping.handle());
        probe.ping();
        drop(stopping);
        assert!(!probe.have_all_run());
        running.block_on(tokio::task::yield_now());
        assert!(probe.have_all_run());
    }
}
