//! Requests that wait for a message to arrive in a queue (`broker/longpolling/PullRequestHoldService.java`).

mod lines;
mod numbered;
pub(crate) mod throttle;

use std::collections::HashMap;
use std::hash::{BuildHasher, BuildHasherDefault, DefaultHasher};
use std::mem;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicI64, AtomicUsize, Ordering, fence};
use std::time::Duration;

use parking_lot::Mutex;
use rocketmq_auth::{Actions, Resource, Shares};
use rocketmq_codec::Refusal;
use rocketmq_store::{Arrival, MessageFilter, MessageStore, Queue, QueueHandle};
use smol_str::SmolStr;

use crate::clients::channel::ClientChannel;
use crate::subscription::Subscription;
use lines::Lines;
pub(crate) use lines::{LineKey, Recheck};
use numbered::Numbered;

/// What a waiter waits for.
#[derive(Debug)]
pub struct Interest {
    /// The client.
    pub channel: Arc<dyn ClientChannel>,
    /// Its group; empty for a reader without one.
    pub group: SmolStr,
    /// The topic, and which of its messages wake it.
    pub subscription: Arc<Subscription>,
    /// Messages before this queue offset do not wake it.
    pub offset: i64,
    /// The uptime at which it is woken anyway.
    pub deadline: Duration,
}

impl Interest {
    /// The same number for a request and its repetition.
    pub(crate) fn reader(&self) -> u64 {
        let reader = (self.channel.id(), &self.group, &self.subscription.data.topic, self.offset);
        BuildHasherDefault::<DefaultHasher>::default().hash_one(reader)
    }

    /// Checks that the client still has the rights that it had when it began to wait.
    pub(crate) fn authorize(&self) -> Result<(), Refusal> {
        self.channel.authorize(Resource::topic(&self.subscription.data.topic), Actions::SUB)?;
        if self.group.is_empty() { Ok(()) } else { self.channel.authorize(Resource::group(&self.group), Actions::SUB) }
    }
}

/// A request that waits for a queue.
pub(crate) trait Waiter: Send {
    fn interest(&self) -> &Interest;
    /// Called once, outside all locks. `buffer` is memory to reuse. Returns whether the next in its line may find something too.
    fn wake(self: Box<Self>, buffer: &mut Vec<u8>) -> bool;
    /// Instead of [`wake`](Self::wake), for one in a line whose client wants nothing more.
    fn end(self: Box<Self>);
    /// A message has arrived that its filter rejects.
    fn pass_over(&mut self);
}

/// Why a waiter was not added.
pub(crate) enum NotWaiting {
    /// The queue has grown since the waiter read it.
    Arrived,
    /// Too many wait, which this says.
    Full(String),
}

type Queues = HashMap<i32, Vec<Box<dyn Waiter>>>;

/// All waiters by topic and queue, and the arrivals that have not been matched against them yet.
#[derive(Default)]
pub struct QueueWaiters {
    /// Counts the resets of offsets.
    resets: AtomicUsize,
    topics: Mutex<HashMap<SmolStr, Queues>>,
    lines: Mutex<Lines>,
    numbered: Numbered,
    count: AtomicUsize,
    limit: usize,
    /// Each held request has one.
    pub(crate) shares: Shares,
    arrivals: Mutex<Vec<PendingArrival>>,
    has_arrivals: AtomicBool,
    /// Consumers see the commit log up to here: a failover may still truncate the rest. `i64::MAX` if they see all of it.
    confirmed: AtomicI64,
    /// Waiters whose next message is stored but not confirmed, with its position.
    unconfirmed: Mutex<Vec<(i64, Box<dyn Waiter>)>>,
}

/// Messages with the same tags that arrived in one queue.
#[derive(Debug)]
struct PendingArrival {
    queue: Arc<Queue>,
    tags_code: i64,
    max_queue_offset: i64,
}

impl QueueWaiters {
    pub(crate) fn new(limit: usize) -> Self {
        Self { limit, confirmed: AtomicI64::new(i64::MAX), ..Self::default() }
    }

    pub(crate) fn confirmed(&self) -> i64 {
        self.confirmed.load(Ordering::SeqCst)
    }

    /// Moves the confirm offset. The caller calls [`wake_confirmed`](Self::wake_confirmed) once it holds no lock.
    pub(crate) fn set_confirmed(&self, position: i64) {
        self.confirmed.store(position, Ordering::SeqCst);
    }

    /// The log is cut at `end`. What replaces a waiter's message may lie before where that was.
    pub(crate) fn log_truncated(&self, end: i64) {
        self.set_confirmed(self.confirmed().min(end));
        self.unconfirmed.lock().iter_mut().for_each(|(at, _)| *at = end.min(*at));
    }

    pub(crate) fn wake_confirmed(&self) {
        let confirmed = self.confirmed();
        let woken =
            self.unconfirmed.lock().extract_if(.., |(at, _)| *at < confirmed).map(|(_, waiter)| waiter).collect();
        self.wake(woken, &mut Vec::new());
        self.serve_confirmed(confirmed);
        self.wake_called(&mut Vec::new());
    }

    /// Where the message at `offset` is, if the confirm offset may hide it. An error is left to the pull's own read.
    fn position_of(&self, store: &MessageStore, queue: &QueueHandle, offset: i64) -> Option<i64> {
        if self.confirmed() == i64::MAX {
            return None;
        }
        Some(store.entries(queue.topic(), queue.queue_id(), offset, 1).ok()?.first()?.physical_offset)
    }

    /// Whether a client may have one more request held. The error says why not.
    pub(crate) fn check_room(&self, channel: &dyn ClientChannel) -> Result<(), String> {
        let used = self.count.load(Ordering::SeqCst);
        if used < self.limit {
            Ok(())
        } else {
            self.shares.check(&channel.holder(), (used, self.limit), "held requests")
        }
    }

    /// Adds a waiter, or returns it with the reason.
    pub(crate) fn wait<W: Waiter + 'static>(
        &self,
        store: &MessageStore,
        queue: &QueueHandle,
        waiter: Box<W>,
    ) -> Result<(), (Box<W>, NotWaiting)> {
        if let Err(cause) = self.check_room(&*waiter.interest().channel) {
            return Err((waiter, NotWaiting::Full(cause)));
        }
        self.count.fetch_add(1, Ordering::SeqCst);
        fence(Ordering::SeqCst);
        let mut topics = self.topics.lock();
        // Under the lock, so that a later arrival finds the waiter.
        if store.offsets(queue).1 > waiter.interest().offset {
            drop(topics);
            if let Some(position) = self.position_of(store, queue, waiter.interest().offset) {
                let mut unconfirmed = self.unconfirmed.lock();
                if position >= self.confirmed() {
                    unconfirmed.push((position, waiter));
                    return Ok(());
                }
            }
            self.count.fetch_sub(1, Ordering::SeqCst);
            return Err((waiter, NotWaiting::Arrived));
        }
        topics.entry(queue.topic().into()).or_default().entry(queue.queue_id()).or_default().push(waiter);
        Ok(())
    }

    /// Records arrivals. Called on every put, so it is nearly free when there are no waiters.
    pub(crate) fn note_arrivals<'q, 'a>(&self, arrivals: impl Iterator<Item = (&'q Arc<Queue>, &'a Arrival)>) {
        // Pairs with the fence in `wait`: either this sees the waiter, or the waiter sees the queue's new end.
        fence(Ordering::SeqCst);
        if self.count.load(Ordering::SeqCst) == 0 {
            return;
        }
        let mut pending = self.arrivals.lock();
        for (queue, arrival) in arrivals {
            // A burst usually has few queues and tags; beyond a few, searching would cost more than a longer list.
            let known = pending
                .iter_mut()
                .rev()
                .take(64)
                .find(|known| known.tags_code == arrival.tags_code && Arc::ptr_eq(&known.queue, queue));
            match known {
                Some(known) => known.max_queue_offset = known.max_queue_offset.max(arrival.queue_offset),
                None => pending.push(PendingArrival {
                    queue: Arc::clone(queue),
                    tags_code: arrival.tags_code,
                    max_queue_offset: arrival.queue_offset,
                }),
            }
        }
        self.has_arrivals.store(true, Ordering::Release);
    }

    /// Wakes the waiters for which messages have arrived. The appender calls it, after responding to its own client.
    pub fn wake_arrived(&self, buffer: &mut Vec<u8>) {
        self.wake_called(buffer);
        if !self.has_arrivals.load(Ordering::Acquire) {
            return;
        }
        let arrivals = {
            let mut arrivals = self.arrivals.lock();
            self.has_arrivals.store(false, Ordering::Release);
            mem::take(&mut *arrivals)
        };
        let (mut woken, mut lines) = (Vec::new(), Vec::new());
        {
            let all = self.lines.lock();
            arrivals
                .iter()
                .for_each(|arrival| all.waiting_for(arrival.queue.topic(), arrival.queue.queue_id(), &mut lines));
        }
        let mut topics = self.topics.lock();
        for PendingArrival { queue, tags_code, max_queue_offset } in arrivals {
            let Some(waiters) = topics.get_mut(queue.topic()).and_then(|queues| queues.get_mut(&queue.queue_id()))
            else {
                continue;
            };
            woken.extend(waiters.extract_if(.., |waiter| {
                let Interest { offset, subscription, .. } = waiter.interest();
                if max_queue_offset < *offset {
                    return false;
                }
                let is_wanted = subscription.filter().is_none_or(|filter| filter.matches(tags_code));
                if !is_wanted {
                    waiter.pass_over();
                }
                is_wanted
            }));
        }
        drop(topics);
        self.wake(woken, buffer);
        self.serve(lines, buffer);
    }

    /// The offset at which a group's pull waits for a queue. Its filter has rejected the messages from there on.
    pub(crate) fn waiting_at(&self, group: &str, topic: &str, queue_id: i32) -> Option<i64> {
        let topics = self.topics.lock();
        let interests = topics.get(topic)?.get(&queue_id)?.iter().map(|waiter| waiter.interest());
        interests.filter(|interest| interest.group == group).map(|interest| interest.offset).max()
    }

    /// A request that reads the same number before it looks for a reset and after it has begun to wait has missed none.
    pub(crate) fn resets(&self) -> usize {
        self.resets.load(Ordering::SeqCst)
    }

    /// Wakes the waiters of a group whose offsets in a topic have been reset.
    pub(crate) fn wake_after_reset(&self, group: &str, topic: &str) {
        self.resets.fetch_add(1, Ordering::SeqCst);
        self.wake_if(|interest| interest.group == group && interest.subscription.data.topic == topic);
    }

    /// Wakes the selected waiters although nothing has arrived, and returns how many they were.
    pub fn wake_if(&self, is_selected: impl Fn(&Interest) -> bool) -> usize {
        let mut woken = Vec::new();
        woken.extend(
            self.unconfirmed
                .lock()
                .extract_if(.., |(_, waiter)| is_selected(waiter.interest()))
                .map(|(_, waiter)| waiter),
        );
        self.topics.lock().retain(|_, queues| {
            queues.retain(|_, waiters| {
                woken.extend(waiters.extract_if(.., |waiter| is_selected(waiter.interest())));
                !waiters.is_empty()
            });
            !queues.is_empty()
        });
        self.numbered.extract_if(&is_selected, &mut woken);
        self.lines.lock().extract_if(is_selected, &mut woken);
        let count = self.wake(woken, &mut Vec::new());
        self.wake_called(&mut Vec::new());
        count
    }

    fn wake(&self, woken: Vec<Box<dyn Waiter>>, buffer: &mut Vec<u8>) -> usize {
        let count = woken.len();
        let counted = self.count.fetch_sub(count, Ordering::SeqCst);
        debug_assert!(counted >= count, "every waiter is counted, or arrivals would not be noted");
        woken.into_iter().for_each(|waiter| _ = waiter.wake(buffer));
        count
    }
}
