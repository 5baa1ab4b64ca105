//! What Apache's broker left waiting in the store's directory and this one does not deliver. The operator hears of it at the
//! start: nothing else would tell that these messages are there.

use std::path::Path;

use rocketmq_codec::json;
use rocketmq_env::Fs;
use rocketmq_store::{MessageStore, QueueHandle};
use serde::de::DeserializeOwned;

use crate::config::BrokerConfig;
use crate::event::BrokerEvent;
use crate::meta::offsets::ConsumerOffsetManager;
use crate::names;
use crate::stats::timers::TimerMetrics;

/// Where it is noted what POP consumers took and acknowledged, and whose offsets say what was made of it
/// (`PopAckConstants.java`).
const REVIVE_TOPIC_PREFIX: &str = "rmq_sys_REVIVE_LOG_";
const REVIVE_GROUP: &str = "CID_RMQ_SYS_REVIVE_GROUP";
/// Most bytes that are read of a file.
const MAX_FILE_BYTES: u64 = 64 * 1024 * 1024;

/// Where it is looked for.
struct Places<'a> {
    store: &'a MessageStore,
    offsets: &'a ConsumerOffsetManager,
    system_queues: Vec<QueueHandle>,
}

/// Tells of each kind of messages that wait. Writes nothing; a file that cannot be read counts as missing.
pub(crate) fn report(store: &MessageStore, offsets: &ConsumerOffsetManager, fs: &dyn Fs, config: &BrokerConfig) {
    let mut system_queues = store.queues();
    system_queues.retain(|queue| names::is_system_topic(queue.topic()));
    let places = Places { store, offsets, system_queues };
    let directory = config.store.root.join("config");
    let timed: TimerMetrics = read_json(fs, &directory.join("timermetrics"));
    // What is in the wheel is in the timer topic as well, until it expires.
    let not_expired = places.behind(names::TIMER_TOPIC, |_| None);
    let in_wheel = |is_pop: bool| {
        let counted = timed.timing_count.iter().filter(|(topic, _)| topic.starts_with(REVIVE_TOPIC_PREFIX) == is_pop);
        counted.map(|(_, metric)| metric.count.max(0)).sum::<i64>().min(not_expired)
    };
    let read_by_wheel = timer_queue_offset(fs, &directory.join("timercheck"));
    let timed = places.behind(names::TIMER_TOPIC, |_| read_by_wheel) + in_wheel(false);
    let waiting = [
        ("timed messages", names::TIMER_TOPIC, if config.timer_wheel_enable { 0 } else { timed }),
        (
            "notes of messages that POP consumers took and may not have acknowledged",
            REVIVE_TOPIC_PREFIX,
            places.behind(REVIVE_TOPIC_PREFIX, |queue| places.committed(REVIVE_GROUP, queue)) + in_wheel(true),
        ),
    ];
    for (what, topic, count) in waiting {
        if count > 0 {
            config.events.emit(BrokerEvent::LeftOver { what, topic, count });
        }
    }
}

impl Places<'_> {
    /// How many messages are in the queues of the topics of that prefix from where `done` says on.
    fn behind(&self, topic_prefix: &str, done: impl Fn(&QueueHandle) -> Option<i64>) -> i64 {
        let queues = self.system_queues.iter().filter(|queue| queue.topic().starts_with(topic_prefix));
        queues.map(|queue| self.rest(queue, done(queue))).map(|rest| rest.end - rest.start).sum()
    }

    /// The offsets of a queue from `done` on.
    fn rest(&self, queue: &QueueHandle, done: Option<i64>) -> std::ops::Range<i64> {
        let (min, max) = self.store.offsets(queue);
        done.unwrap_or(min).max(min).min(max)..max
    }

    fn committed(&self, group: &str, queue: &QueueHandle) -> Option<i64> {
        self.offsets.query(group, queue.topic(), queue.queue_id())
    }
}

fn read_json<T: DeserializeOwned + Default>(fs: &dyn Fs, path: &Path) -> T {
    fs.read(path, MAX_FILE_BYTES).ok().and_then(|bytes| json::from_slice(&bytes).ok()).unwrap_or_default()
}

/// How far the timer wheel has read its topic (`TimerCheckpoint.java`).
fn timer_queue_offset(fs: &dyn Fs, path: &Path) -> Option<i64> {
    let bytes = fs.read(path, MAX_FILE_BYTES).ok()?;
    Some(i64::from_be_bytes(*bytes.get(16..)?.first_chunk()?))
}
