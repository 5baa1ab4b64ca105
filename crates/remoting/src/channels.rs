//! The channels of one client, and the one timer that times out their requests.

use std::collections::HashMap;
use std::pin::pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, AtomicUsize, Ordering};
use std::time::Duration;

use parking_lot::Mutex;
use rocketmq_env::panics::{catch_async, injection_point};
use rocketmq_env::{Clock, sleep_until};
use tokio::sync::Notify;

use crate::channel::Channel;
use crate::channel_handler::{ChannelHandler, ChannelOptions};
use crate::event_loops::EventLoops;

/// The channels of one client.
pub struct Channels<H: ChannelHandler> {
    shared: Arc<Shared<H>>,
}

/// State shared by a client's channels.
pub(crate) struct Shared<H: ChannelHandler> {
    pub(crate) handler: Arc<H>,
    pub(crate) loops: Arc<EventLoops>,
    pub(crate) clock: Arc<dyn Clock>,
    pub(crate) options: ChannelOptions,
    channels: Mutex<HashMap<String, Arc<Channel<H>>>>,
    /// Requests that wait for a response, across all channels.
    pub(crate) pending_requests: Arc<AtomicUsize>,
    pub(crate) closed: AtomicBool,
    closing: Notify,
    /// The deadline that the sweeper sleeps towards.
    sweep_at_ms: AtomicU64,
    sweep_earlier: Notify,
}

impl<H: ChannelHandler> Channels<H> {
    /// An empty set; channels are created on first use.
    pub fn new(handler: Arc<H>, loops: Arc<EventLoops>, clock: Arc<dyn Clock>, options: ChannelOptions) -> Self {
        let shared = Arc::new(Shared {
            handler,
            loops,
            clock,
            options,
            channels: Mutex::default(),
            pending_requests: Arc::default(),
            closed: AtomicBool::new(false),
            closing: Notify::new(),
            sweep_at_ms: AtomicU64::new(u64::MAX),
            sweep_earlier: Notify::new(),
        });
        shared.loops.spawn(shared.supervised(sweep(Arc::clone(&shared))));
        Self { shared }
    }

    /// The handler given to [`Channels::new`].
    pub fn handler(&self) -> &Arc<H> {
        &self.shared.handler
    }

    /// The channel to `address` (`host:port`), the same one each time.
    pub fn channel(&self, address: &str) -> Arc<Channel<H>> {
        let mut channels = self.shared.channels.lock();
        if let Some(channel) = channels.get(address) {
            return Arc::clone(channel);
        }
        let channel = Arc::new(Channel::new(address, Arc::clone(&self.shared)));
        channels.insert(address.to_owned(), Arc::clone(&channel));
        channel
    }

    /// Fails pending requests and closes every connection. Later submissions fail at once.
    pub fn close(&self) {
        self.shared.closed.store(true, Ordering::Release);
        self.shared.closing.notify_waiters();
        self.shared.sweep_earlier.notify_one();
        let channels: Vec<_> = self.shared.channels.lock().drain().map(|(_, channel)| channel).collect();
        for channel in channels {
            channel.close();
        }
    }
}

impl<H: ChannelHandler> Drop for Channels<H> {
    fn drop(&mut self) {
        self.close();
    }
}

impl<H: ChannelHandler> Shared<H> {
    /// Reports a panic of `task` to the handler.
    pub(crate) fn supervised<F: Future<Output = ()>>(&self, task: F) -> impl Future<Output = ()> + use<H, F> {
        let handler = Arc::clone(&self.handler);
        async move {
            if let Err(panic) = catch_async(pin!(task)).await {
                handler.panicked(panic);
            }
        }
    }

    /// Resolves once the client is closed.
    pub(crate) async fn ended(&self) {
        let closing = self.closing.notified();
        tokio::pin!(closing);
        // Registered before the check, so that a close in between is not missed.
        closing.as_mut().enable();
        if !self.closed.load(Ordering::Acquire) {
            closing.await;
        }
    }

    pub(crate) fn has_too_many_requests(&self) -> bool {
        self.pending_requests.load(Ordering::Relaxed) >= self.options.max_pending_requests
    }

    /// The time that the deadlines of requests refer to.
    pub(crate) fn now_ms(&self) -> u64 {
        let now = if H::SKIPS_PAUSES { self.clock.running_time() } else { self.clock.uptime() };
        now.as_millis() as u64
    }

    /// Ensures that the sweeper runs by `deadline_ms`.
    pub(crate) fn sweep_no_later_than(&self, deadline_ms: u64) {
        if self.sweep_at_ms.fetch_min(deadline_ms, Ordering::AcqRel) > deadline_ms {
            self.sweep_earlier.notify_one();
        }
    }
}

/// Times out requests: one timer for all, set to the earliest.
async fn sweep<H: ChannelHandler>(shared: Arc<Shared<H>>) {
    while !shared.closed.load(Ordering::Acquire) {
        // A virtual clock may advance before the sleep begins, and then stop. So the sleep counts from here.
        let uptime = shared.clock.uptime();
        let now = shared.now_ms();
        let at = shared.sweep_at_ms.load(Ordering::Acquire);
        if at <= now {
            injection_point("timeouts");
            shared.sweep_at_ms.store(u64::MAX, Ordering::Release);
            let channels: Vec<_> = shared.channels.lock().values().cloned().collect();
            let next = channels.iter().map(|channel| channel.expire(now)).min();
            shared.sweep_at_ms.fetch_min(next.unwrap_or(u64::MAX), Ordering::AcqRel);
            continue;
        }
        tokio::select! {
            () = shared.sweep_earlier.notified() => {}
            () = async {
                if at == u64::MAX {
                    std::future::pending::<()>().await;
                }
                sleep_until(&shared.clock, uptime.saturating_add(Duration::from_millis(at - now))).await;
            } => {}
        }
    }
}
