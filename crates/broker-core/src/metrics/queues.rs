//! The queues of a topic: their offsets and times (`broker/processor/AdminBrokerProcessor.java`).

use std::collections::BTreeMap;
use std::sync::Arc;

use rocketmq_codec::body::{MessageQueue, MessageQueueKey};
use rocketmq_codec::message::lite;
use rocketmq_codec::{Refusal, excerpt, response_code};
use rocketmq_store::Boundary;
use serde::Serialize;

use crate::context::Core;
use crate::error::store_error;
use crate::limits::MAX_RESPONSE_QUEUES;
use crate::meta::topic::Topic;

/// `remoting/protocol/admin/TopicStatsTable.java`.
#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
pub struct TopicStatsTable {
    offset_table: BTreeMap<MessageQueueKey, TopicOffset>,
    topic_put_tps: f64,
}

/// `TopicOffset.java`.
#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct TopicOffset {
    last_update_timestamp: i64,
    max_offset: i64,
    min_offset: i64,
}

/// `QueueTimeSpan.java`; times are in milliseconds since the epoch, -1 where there is no message.
#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
pub struct QueueTimeSpan {
    consume_time_stamp: i64,
    /// For how many milliseconds the next message has waited.
    delay_time: i64,
    max_time_stamp: i64,
    message_queue: MessageQueue,
    min_time_stamp: i64,
}

/// A place in a queue.
#[derive(Debug, Clone, Copy)]
pub enum Position {
    /// Its first message.
    Start,
    /// After its last message.
    End,
    /// The message for a store time, in milliseconds since the epoch.
    Time(i64, Boundary),
}

/// The queue offset of a position.
pub fn offset_at(core: &Core, topic: &str, queue_id: i32, position: Position) -> Result<i64, Refusal> {
    if let Some((parent, name)) = lite::split_queue_name(topic) {
        let span = core.writer.lite.view(|state| state.span(parent, name)).unwrap_or_default();
        let mut reader = core.writer.lite.reader(parent, name, span);
        return match position {
            Position::Start => reader.min_offset(),
            Position::End => Ok(span.next),
            Position::Time(ms, Boundary::Lower) => reader.first_at(ms),
            Position::Time(ms, Boundary::Upper) => {
                Ok((reader.first_at(ms.saturating_add(1))? - 1).max(reader.min_offset()?))
            }
        };
    }
    let offset = match position {
        Position::Start => core.store.min_offset(topic, queue_id),
        Position::End => core.store.max_offset(topic, queue_id),
        Position::Time(ms, boundary) => core.store.offset_by_time(topic, queue_id, ms, boundary),
    };
    offset.map_err(store_error)
}

/// When the first message of a queue was stored, if it has one.
pub fn earliest_time(core: &Core, topic: &str, queue_id: i32) -> Result<Option<i64>, Refusal> {
    core.store.earliest_time(topic, queue_id).map_err(store_error)
}

/// The offsets of each queue of a topic, and its rate of sends.
pub fn topic_stats(core: &Core, name: &str) -> Result<TopicStatsTable, Refusal> {
    let topic = existing(core, name)?;
    let queue_nums = topic.config().write_queue_nums.max(topic.config().read_queue_nums);
    check_stats_queues(queue_nums.into())?;
    let mut offset_table = BTreeMap::new();
    for queue_id in topic.own_queues(&core.meta, 0..queue_nums) {
        let max_offset = core.store.max_offset(name, queue_id).map_err(store_error)?;
        let offset = TopicOffset {
            last_update_timestamp: store_time(core, name, queue_id, max_offset - 1)?,
            max_offset,
            min_offset: core.store.min_offset(name, queue_id).map_err(store_error)?,
        };
        offset_table.insert(core.meta.queue_key(name, queue_id), offset);
    }
    let topic_put_tps = topic.stats().puts.tps(&core.stats.sampler.lock());
    Ok(TopicStatsTable { offset_table, topic_put_tps })
}

/// When the first and the last message of each queue were stored, and the last one that the group consumed.
pub fn time_spans(core: &Core, name: &str, group: &str) -> Result<Vec<QueueTimeSpan>, Refusal> {
    let topic = existing(core, name)?;
    let time = |queue_id, offset| {
        let time = core.store.store_timestamp_at(name, queue_id, offset).map_err(store_error)?;
        Ok::<_, Refusal>(time.unwrap_or(-1))
    };
    let queue_nums = topic.config().read_queue_nums;
    check_stats_queues(queue_nums.into())?;
    let mut spans = Vec::new();
    for queue_id in topic.own_queues(&core.meta, 0..queue_nums) {
        let min = core.store.min_offset(name, queue_id).map_err(store_error)?;
        let max = core.store.max_offset(name, queue_id).map_err(store_error)?;
        let next = core.groups.backlog_start(group, name, queue_id)?.unwrap_or(min).max(min);
        let min_time_stamp = time(queue_id, min)?;
        spans.push(QueueTimeSpan {
            consume_time_stamp: if next > min { time(queue_id, next - 1)? } else { min_time_stamp },
            delay_time: if next < max { core.clock.now_ms() - time(queue_id, next)? } else { 0 },
            max_time_stamp: if max > min { time(queue_id, max - 1)? } else { -1 },
            message_queue: core.meta.queue_key(name, queue_id).0,
            min_time_stamp,
        });
    }
    Ok(spans)
}

fn existing(core: &Core, name: &str) -> Result<Arc<Topic>, Refusal> {
    let missing =
        || Refusal::new(response_code::TOPIC_NOT_EXIST, format!("topic[{name}] not exist", name = excerpt(name)));
    core.meta.topics.select(name).ok_or_else(missing)
}

/// When the message was stored; 0 when there is none.
pub(super) fn store_time(core: &Core, topic: &str, queue_id: i32, offset: i64) -> Result<i64, Refusal> {
    if offset < 0 {
        return Ok(0);
    }
    let time = core.store.store_timestamp_at(topic, queue_id, offset).map_err(store_error)?;
    Ok(time.unwrap_or(0))
}

/// Clients control a topic's queue count, so reject an oversized response before building it.
pub(super) fn check_stats_queues(count: i64) -> Result<(), Refusal> {
    if count > MAX_RESPONSE_QUEUES {
        let remark = format!("too many queues for one response: {count}, the limit is {MAX_RESPONSE_QUEUES}");
        return Err(Refusal::system_error(remark));
    }
    Ok(())
}
