//! Blocking jobs that run one after another, off the event loops.

use std::sync::Arc;

use rocketmq_codec::{Refusal, response_code};
use rocketmq_remoting::reply::Handled;
use rocketmq_remoting::task::{spawn, spawn_blocking};
use tokio::sync::{Mutex, Semaphore};

const CAPACITY: u32 = 1024;

pub(crate) struct SerialQueue {
    slots: Arc<Semaphore>,
    /// Fair, so jobs keep their order.
    turn: Arc<Mutex<()>>,
}

impl SerialQueue {
    pub(super) fn new() -> Self {
        Self { slots: Arc::new(Semaphore::new(CAPACITY as usize)), turn: Arc::default() }
    }

    /// Must be called on an event loop.
    pub(super) fn push(&self, job: impl FnOnce() + Send + 'static) -> Handled {
        let Ok(slot) = Arc::clone(&self.slots).try_acquire_owned() else {
            return Err(Refusal::new(
                response_code::SYSTEM_BUSY,
                format!("{CAPACITY} changes are waiting for the disk: retry later"),
            ));
        };
        let turn = Arc::clone(&self.turn).lock_owned();
        spawn(async move {
            let held = (turn.await, slot);
            spawn_blocking(move || {
                job();
                drop(held);
            });
        });
        Ok(())
    }

    /// Waits until all jobs have run.
    pub(crate) async fn drained(&self) {
        drop(self.slots.acquire_many(CAPACITY).await);
    }
}
