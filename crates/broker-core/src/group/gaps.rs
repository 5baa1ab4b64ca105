//! Messages that a group has missed, because they expired, were purged or are damaged. A pull sees that by its offsets. For a pop the
//! broker moves the offsets, so it keeps each gap until a member asks.

use std::collections::HashMap;
use std::fmt;
use std::ops::Range;
use std::sync::Arc;

use parking_lot::Mutex;
use rocketmq_store::{GetResult, MessageStore, StoreError};
use smol_str::SmolStr;

use crate::event::BrokerEvent;
use crate::meta::attributes::{RETRIES_LOST, UNTOLD_PREFIX};
use crate::meta::topic::Topic;
use crate::names;
use crate::pipeline::writer::Writer;

/// Further gaps of a group in a topic are only counted.
const MAX_LISTED: usize = 64;
/// The queue of the gap that counts them.
const OTHERS: i32 = -1;

/// Consecutive messages of one queue or lite topic.
#[derive(Debug, Clone)]
pub struct Gap {
    /// It may be a retry topic.
    pub(crate) topic: SmolStr,
    pub(crate) queue_id: i32,
    pub(crate) lite_topic: Option<SmolStr>,
    pub(crate) offsets: Range<i64>,
    pub(crate) is_damaged: bool,
    /// Whether [`UNTOLD_PREFIX`] counts it.
    is_stored: bool,
}

impl Gap {
    pub(crate) fn expired(topic: &str, queue_id: i32, offsets: Range<i64>) -> Self {
        Self { topic: topic.into(), queue_id, lite_topic: None, offsets, is_damaged: false, is_stored: false }
    }

    pub(crate) fn in_lite_topic(parent: &str, name: &str, offsets: Range<i64>) -> Self {
        Self { lite_topic: Some(name.into()), ..Self::expired(parent, 0, offsets) }
    }

    /// What a get from `offset` has passed, if anything.
    pub(crate) fn passed(topic: &str, queue_id: i32, offset: i64, result: &GetResult) -> Option<Self> {
        let gap = || Self {
            is_damaged: result.is_damaged,
            ..Self::expired(topic, queue_id, offset..result.next_begin_offset)
        };
        (result.is_damaged || result.is_expired()).then(gap)
    }

    fn continues(&self, other: &Self) -> bool {
        (&self.topic, self.queue_id, &self.lite_topic, self.is_damaged, self.offsets.start)
            == (&other.topic, other.queue_id, &other.lite_topic, other.is_damaged, other.offsets.end)
    }
}

/// As in a response: `expired|damaged topic queueId from to [liteTopic]`.
impl fmt::Display for Gap {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { topic, queue_id, offsets: Range { start, end }, .. } = self;
        write!(f, "{} {topic} {queue_id} {start} {end}", if self.is_damaged { "damaged" } else { "expired" })?;
        self.lite_topic.iter().try_for_each(|name| write!(f, " {name}"))
    }
}

pub(crate) struct Gaps {
    writer: Arc<Writer>,
    /// By group and the topic that it pops.
    untold: Mutex<HashMap<SmolStr, HashMap<SmolStr, Vec<Gap>>>>,
}

impl Gaps {
    pub(super) fn new(writer: Arc<Writer>) -> Self {
        Self { writer, untold: Mutex::default() }
    }

    /// Logs a gap that the reader sees by itself.
    pub(crate) fn report(&self, group: &str, gap: &Gap) {
        let (Writer { store, meta, clock, .. }, queue_id) = (&*self.writer, gap.queue_id);
        // The status of a message rests on its retries, so it has to know from when on none is missing.
        if names::pull_owner(&gap.topic).is_some() && !gap.is_damaged {
            let lost_ms =
                complete_from_ms(store, &gap.topic, queue_id).ok().flatten().unwrap_or_else(|| clock.now_ms());
            meta.topics.edit(&gap.topic, |config| {
                let known_ms = config.attributes.get(RETRIES_LOST).and_then(|time| time.parse().ok()).unwrap_or(0);
                config.attributes.insert(RETRIES_LOST.to_owned(), lost_ms.max(known_ms).to_string());
            });
        }
        let (topic, group, offsets) = (gap.topic.to_string(), group.to_owned(), gap.offsets.clone());
        meta.config().events.emit(match gap.is_damaged {
            true => BrokerEvent::MessagesDamaged { topic, group, queue_id, offsets },
            false => BrokerEvent::MessagesExpired { topic, group, count: offsets.end - offsets.start },
        });
    }

    /// Logs a gap, and keeps it for the group's next pop.
    pub(crate) fn report_to_members(&self, group: &str, gap: Gap) {
        self.report(group, &gap);
        self.keep(group, gap);
    }

    /// As [`report_to_members`](Self::report_to_members), for a gap that no pop has found. The next may come after a restart or a
    /// failover, so its size is stored.
    pub(crate) fn store_for_members(&self, group: &str, gap: Gap) {
        let (key, count) = (untold_key(names::pop_origin(&gap.topic, group).0), gap.offsets.end - gap.offsets.start);
        self.writer.meta.topics.edit(&names::retry_topic(group), |config| {
            let known = config.attributes.get(&key).and_then(|count| count.parse().ok()).unwrap_or(0_i64);
            config.attributes.insert(key, known.saturating_add(count).to_string());
        });
        self.report_to_members(group, Gap { is_stored: true, ..gap });
    }

    /// Keeps a gap that the caller logs.
    pub(crate) fn keep(&self, group: &str, gap: Gap) {
        let (mut untold, popped) = (self.untold.lock(), SmolStr::from(names::pop_origin(&gap.topic, group).0));
        let listed = untold.entry(group.into()).or_default().entry(popped.clone()).or_default();
        let (count, has_room) = (gap.offsets.end - gap.offsets.start, listed.len() < MAX_LISTED);
        match listed.last_mut().filter(|last| last.queue_id == OTHERS || gap.continues(last)) {
            Some(last) => {
                (last.offsets.end, last.is_stored) = (last.offsets.end + count, last.is_stored || gap.is_stored)
            }
            None if has_room => listed.push(gap),
            None => listed.push(Gap { is_stored: gap.is_stored, ..Gap::expired(&popped, OTHERS, 0..count) }),
        }
    }

    /// The gaps of which no member was told yet.
    pub(crate) fn take(&self, group: &str, topic: &str) -> Vec<Gap> {
        let mut gaps = self.untold.lock().get_mut(group).and_then(|topics| topics.remove(topic)).unwrap_or_default();
        let (topics, mut stored) = (&self.writer.meta.topics, None);
        let has_count = |retries: &Arc<Topic>| {
            retries.config().attributes.keys().any(|key| key.strip_prefix(UNTOLD_PREFIX) == Some(topic))
        };
        if let Some(retries) = topics.select(&names::retry_topic(group)).filter(has_count) {
            topics.edit(retries.name(), |config| stored = config.attributes.remove(&untold_key(topic)));
        }
        let listed: i64 = gaps.iter().filter(|gap| gap.is_stored).map(|gap| gap.offsets.end - gap.offsets.start).sum();
        let earlier = stored.and_then(|count| count.parse().ok()).unwrap_or(0) - listed;
        gaps.extend((earlier > 0).then(|| Gap::expired(topic, OTHERS, 0..earlier)));
        gaps
    }

    /// Forgets those for which `is_deleted(group, topic)` holds.
    pub(super) fn forget(&self, is_deleted: impl Fn(&str, &str) -> bool) {
        self.untold.lock().retain(|group, topics| {
            topics.retain(|topic, _| !is_deleted(group, topic));
            !topics.is_empty()
        });
    }

    /// Forgets the counts that [`store_for_members`](Self::store_for_members) has left for the selected topics.
    pub(super) fn forget_stored(&self, group: &str, is_deleted: impl Fn(&str) -> bool) {
        self.writer.meta.topics.edit(&names::retry_topic(group), |config| {
            config.attributes.retain(|key, _| !key.strip_prefix(UNTOLD_PREFIX).is_some_and(&is_deleted));
        });
    }

    /// The time before which a retry topic has lost retries that a group had not finished; `None` if it has lost none.
    pub(crate) fn retries_lost_before_ms(&self, group: &str, topic: &str) -> Result<Option<i64>, StoreError> {
        let Writer { store, meta, clock, .. } = &*self.writer;
        let mut lost_ms =
            meta.topics.select(topic).and_then(|it| it.config().attributes.get(RETRIES_LOST)?.parse().ok());
        // Those that the group has yet to notice.
        for queue in store.queues_of(topic) {
            if meta.offsets.query(group, topic, queue.queue_id()).unwrap_or(0) < store.offsets(&queue).0 {
                lost_ms = lost_ms.max(complete_from_ms(store, topic, queue.queue_id())?.or(Some(clock.now_ms())));
            }
        }
        Ok(lost_ms)
    }
}

fn untold_key(topic: &str) -> String {
    format!("{UNTOLD_PREFIX}{topic}")
}

/// What a queue has lost was stored before this time; `None` if it is empty.
fn complete_from_ms(store: &MessageStore, topic: &str, queue_id: i32) -> Result<Option<i64>, StoreError> {
    Ok(store.earliest_time(topic, queue_id)?.map(|time_ms| time_ms + 1))
}
