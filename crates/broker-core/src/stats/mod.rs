//! The broker's statistics, under Apache's names (`store/stats/BrokerStatsManager.java`,
//! `store/StoreStatsService.java`). Requests update counters stored with their topic, and a thread samples them
//! periodically to compute rates.

pub(crate) mod half_messages;
pub mod health;
pub mod history;
pub(crate) mod holds;
pub(crate) mod item;
pub(crate) mod measures;
pub(crate) mod page;
pub(crate) mod put_times;
pub(crate) mod puts;
mod spread;
pub mod timers;
pub(crate) mod topic;

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use parking_lot::Mutex;
use rocketmq_env::Clock;
use rocketmq_store::{GetResult, GetStatus, PutBatch};

use crate::config::{BrokerConfig, MetricsExporterType};
use crate::deletion::{Deleted, Deletion, Holder};
use crate::persist::config_file::ConfigFile;
use crate::persist::snapshot::Snapshot;
use half_messages::HalfMessages;
use health::Health;
use history::{History, Totals};
use holds::HoldReports;
use item::{Sample, Sampler, StatsItem};
use measures::Measures;
use put_times::PutTimes;
use puts::Puts;
use timers::TimerStats;
use topic::TopicStats;

/// Broker-wide statistics; the counters of topics and groups are in [`topic::TopicStats`].
#[derive(Debug)]
pub struct BrokerStats {
    clock: Arc<dyn Clock>,
    store: StoreCounters,
    /// Counters of the whole broker.
    pub(crate) broker: BrokerItems,
    /// How long puts took.
    pub(crate) put_times: PutTimes,
    pub(crate) half_messages: Snapshot<HalfMessages>,
    /// Counters of timer messages.
    pub(crate) timers: TimerStats,
    /// Dropped messages and stalled services.
    pub health: Health,
    pub(crate) holds: HoldReports,
    /// Histograms; kept only while metrics are served.
    pub(crate) measures: Option<Arc<Measures>>,
    /// When the counters were sampled.
    pub(crate) sampler: Mutex<Sampler>,
    /// Totals over time.
    pub(crate) history: History,
}

/// Store operations from any source.
#[derive(Debug, Default)]
struct StoreCounters {
    messages_put: AtomicU64,
    bytes_put: AtomicU64,
    failed_puts: AtomicU64,
    failures_put: AtomicU64,
    messages_got: AtomicU64,
    gets_found: AtomicU64,
    gets_missed: AtomicU64,
    longest_get_ms: AtomicU64,
}

/// Broker-wide counters.
#[derive(Debug, Default)]
pub struct BrokerItems {
    /// Messages received, excluding some of the broker's internal records.
    pub puts: StatsItem,
    /// The same, excluding system topics.
    pub(crate) user_puts: StatsItem,
    /// Messages delivered to consumers.
    pub gets: StatsItem,
    /// The same, excluding system topics.
    pub(crate) user_gets: StatsItem,
    /// How many milliseconds it took to register consumers.
    pub(crate) consumer_registrations: StatsItem,
    /// How many milliseconds it took to register producers.
    pub(crate) producer_registrations: StatsItem,
    /// Connections opened, connections closed, and of those the ones that failed or were idle.
    pub connects: StatsItem,
    pub(crate) closes: StatsItem,
    pub(crate) exceptions: StatsItem,
    pub(crate) idles: StatsItem,
}

impl BrokerStats {
    pub(crate) fn load(
        config: &BrokerConfig,
        clock: &Arc<dyn Clock>,
        file: impl Fn(&'static str) -> ConfigFile,
    ) -> Self {
        let halves = file("transactionMetrics");
        Self {
            clock: Arc::clone(clock),
            store: StoreCounters::default(),
            broker: BrokerItems::default(),
            put_times: PutTimes::default(),
            half_messages: Snapshot::new(halves.load_or_reset(), halves, None),
            timers: TimerStats::load(file("timermetrics")),
            health: Health::new(config.events.clone()),
            holds: HoldReports::default(),
            measures: (config.metrics_exporter_type == MetricsExporterType::Prom)
                .then(|| Arc::new(Measures::new(clock))),
            sampler: Mutex::new(Sampler::new(uptime_ms(&**clock))),
            history: History::new(&**clock),
        }
    }

    /// Counts messages that are in the commit log.
    pub(crate) fn stored(&self, batch: &PutBatch) {
        self.store.messages_put.fetch_add(batch.len() as u64, Ordering::Relaxed);
        self.store.bytes_put.fetch_add(batch.byte_len() as u64, Ordering::Relaxed);
    }

    /// Counts requests whose messages could not be stored.
    pub(crate) fn refused(&self, requests: usize) {
        self.store.failed_puts.fetch_add(requests as u64, Ordering::Relaxed);
    }

    /// Counts successful puts that began at `began_ms`, since the epoch, and are about to be acknowledged.
    /// `exists` says whether a topic still does.
    pub(crate) fn count(&self, puts: &Puts, began_ms: i64, exists: impl Fn(&str) -> bool) {
        let took_ms = self.since(began_ms);
        let (mut requests, mut messages, mut user_messages) = (0, 0, 0);
        let mut queue_ids = puts.queue_ids.iter();
        for run in &puts.runs {
            let topic = &run.topic;
            topic.puts.add(run.requests as u64, run.messages, run.bytes);
            topic.add_sizes(&run.sizes);
            for queue_id in queue_ids.by_ref().take(run.requests) {
                topic.add_put_latency(*queue_id, took_ms);
            }
            if let Some(queue_id) = run.level_queue {
                topic.add_level_puts(queue_id, run.requests as u64, run.messages, run.bytes);
            }
            requests += run.requests;
            messages += run.messages;
            user_messages += if topic.is_system { 0 } else { run.messages };
            if topic.holds_failures {
                self.store.failures_put.fetch_add(run.messages, Ordering::Relaxed);
            }
        }
        self.broker.puts.add(0, messages, 0);
        self.broker.user_puts.add(0, user_messages, 0);
        self.put_times.add(took_ms, requests);
        for topic in &puts.halves {
            self.count_half(topic, 1, || exists(topic));
        }
    }

    /// Adjusts a topic's count of waiting half messages, if the topic that the message is for still exists.
    pub(crate) fn count_half(&self, topic: &str, change: i64, exists: impl FnOnce() -> bool) {
        let mut halves = self.half_messages.lock();
        if exists() {
            halves.add(topic, change, self.clock.now_ms());
        }
    }

    /// The topics that have a count in a file.
    pub(crate) fn saved_topics(&self) -> Vec<String> {
        let mut topics = Vec::from_iter(self.timers.waiting().timing_count.into_keys());
        topics.extend(self.half_messages.lock().counts().into_iter().map(|(topic, _)| topic));
        topics
    }

    /// Counts a get of a group, which began at `began_ms`, since the epoch.
    pub(crate) fn got(&self, topic: &TopicStats, group: &str, queue_id: i32, result: &GetResult, began_ms: i64) {
        let took_ms = self.since(began_ms);
        if took_ms > self.store.longest_get_ms.load(Ordering::Relaxed) {
            self.store.longest_get_ms.fetch_max(took_ms, Ordering::Relaxed);
        }
        let is_found = result.status == GetStatus::Found;
        let (messages, bytes) = (result.count as u64, result.bytes as u64);
        // A request for a queue that never had a message takes no memory.
        if result.max_offset > 0 {
            topic.count_queue(group, queue_id, |group, queue| {
                queue.note_pulled_to(result.next_begin_offset);
                if is_found {
                    group.gets.add(1, messages, bytes);
                    queue.get_latency.add(1, took_ms, 0);
                }
            });
        }
        if !is_found {
            self.store.gets_missed.fetch_add(1, Ordering::Relaxed);
            return;
        }
        self.store.gets_found.fetch_add(1, Ordering::Relaxed);
        self.store.messages_got.fetch_add(messages, Ordering::Relaxed);
        self.broker.gets.add(0, messages, 0);
        if !topic.is_system {
            self.broker.user_gets.add(0, messages, 0);
        }
    }

    /// Milliseconds since a time, as the difference of two wall clock readings, like Apache's broker. Some
    /// sub-millisecond durations count as 1, so the average is right.
    pub fn since(&self, began_ms: i64) -> u64 {
        u64::try_from(self.clock.now_ms() - began_ms).unwrap_or(0)
    }

    /// All that was counted since the start.
    pub fn totals(&self) -> Totals {
        let timers = self.timers.progress.lock();
        let total = |counter: &AtomicU64| counter.load(Ordering::Relaxed);
        Totals {
            messages_put: total(&self.store.messages_put),
            messages_got: total(&self.store.messages_got),
            gets_found: total(&self.store.gets_found),
            gets_missed: total(&self.store.gets_missed),
            user_messages_put: self.broker.user_puts.total(),
            user_messages_got: self.broker.user_gets.total(),
            timers_entered: timers.entered,
            timers_left: timers.left,
        }
    }

    /// Bytes of the messages stored.
    pub(crate) fn bytes_put(&self) -> u64 {
        self.store.bytes_put.load(Ordering::Relaxed)
    }

    /// The retries and dead letters among the messages that were put to the topics of users.
    pub(crate) fn failures_put(&self) -> u64 {
        self.store.failures_put.load(Ordering::Relaxed)
    }

    /// Requests whose messages could not be stored.
    pub(crate) fn failed_puts(&self) -> u64 {
        self.store.failed_puts.load(Ordering::Relaxed)
    }

    /// The longest time that a get took, in milliseconds.
    pub(crate) fn longest_get_ms(&self) -> u64 {
        self.store.longest_get_ms.load(Ordering::Relaxed)
    }

    /// Samples the counters if that is due. The caller passes the sample on to the counters of the topics.
    pub(crate) fn sample(&self) -> Option<Sample> {
        let sample = self.sampler.lock().next(uptime_ms(&*self.clock))?;
        self.broker.items().iter().for_each(|item| item.sample(&sample));
        Some(sample)
    }
}

impl Holder for BrokerStats {
    fn forget(&self, deletion: Deletion<'_>) {
        let Self {
            half_messages,
            timers,
            health,
            // These are of the whole broker. What is counted by topic or group belongs into `TopicStats`.
            clock: _,
            store: _,
            broker: _,
            put_times: _,
            measures: _,
            sampler: _,
            history: _,
            // It is made anew every few seconds.
            holds: _,
        } = self;
        let Deleted::Topic(topic) = deletion.of else { return };
        half_messages.lock().forget(topic);
        timers.forget(topic);
        health.forget(topic);
    }
}

impl BrokerItems {
    /// Counts the end of a connection (`ClientHousekeepingService.java`).
    pub fn disconnected(&self, was_idle: bool, has_failed: bool) {
        self.closes.add(1, 1, 0);
        if was_idle {
            self.idles.add(1, 1, 0);
        }
        if has_failed {
            self.exceptions.add(1, 1, 0);
        }
    }

    fn items(&self) -> [&StatsItem; 10] {
        let Self { puts, user_puts, gets, user_gets, consumer_registrations, producer_registrations, .. } = self;
        let Self { connects, closes, exceptions, idles, .. } = self;
        [
            puts,
            user_puts,
            gets,
            user_gets,
            consumer_registrations,
            producer_registrations,
            connects,
            closes,
            exceptions,
            idles,
        ]
    }
}

fn uptime_ms(clock: &dyn Clock) -> i64 {
    i64::try_from(clock.uptime().as_millis()).unwrap_or(i64::MAX)
}
