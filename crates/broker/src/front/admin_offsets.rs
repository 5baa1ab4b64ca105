//! What groups have consumed, for administrators: 43, 45, 222, 303, 308, 314, 343, 345 (`broker/processor/AdminBrokerProcessor.java`).

use std::collections::BTreeMap;

use rocketmq_broker_core::ops;
use rocketmq_codec::body::{ConsumerOffsetSerializeWrapper, MessageQueue, SubscriptionData, TopicList};
use rocketmq_codec::{Refusal, json, language_code, response_code};
use rocketmq_remoting::reply::{Handled, field, header, succeed_with_json};
use serde::Serialize;

use super::admin_stats::check_stats_queues;
use super::channel::ResetOffsetBody;
use super::context::Call;
use super::deferred::{respond_when_written, respond_with_when_written};

/// `QuerySubscriptionResponseBody.java`.
#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct QuerySubscriptionResponseBody<'a> {
    group: &'a str,
    #[serde(skip_serializing_if = "Option::is_none")]
    subscription_data: Option<&'a SubscriptionData>,
    topic: &'a str,
}

/// `QueryConsumeTimeSpanBody.java`.
#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct QueryConsumeTimeSpanBody {
    consume_time_span_set: Vec<QueueTimeSpan>,
}

/// `QueueTimeSpan.java`; times are in milliseconds since the epoch, -1 where there is no message.
#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct QueueTimeSpan {
    consume_time_stamp: i64,
    /// For how many milliseconds the next message has waited.
    delay_time: i64,
    max_time_stamp: i64,
    message_queue: MessageQueue,
    min_time_stamp: i64,
}

/// `QueryCorrectionOffsetBody.java`.
#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct QueryCorrectionOffsetBody {
    correction_offsets: BTreeMap<i32, i64>,
}

pub(super) fn get_all_consumer_offset(Call { core, request, out, .. }: Call<'_>) -> Handled {
    let (offset_table, data_version) = core.meta.offsets.snapshot();
    let body = ConsumerOffsetSerializeWrapper { data_version: Some(data_version), offset_table };
    succeed_with_json(request, out, &body)
}

/// How far the delay levels are delivered.
pub(super) fn get_all_delay_offset(Call { core, request, out, .. }: Call<'_>) -> Handled {
    succeed_with_json(request, out, &*core.meta.delay_offsets.lock())
}

pub(super) fn query_topics_by_consumer(Call { core, request, out, .. }: Call<'_>) -> Handled {
    let topics = core.meta.offsets.topics_of(field(request, "group")?);
    let advertised = core.meta.advertised();
    let broker_addr = Some(advertised.address());
    succeed_with_json(request, out, &TopicList { broker_addr, topic_list: topics.into_iter().collect() })
}

pub(super) fn query_subscription_by_consumer(Call { core, request, out, .. }: Call<'_>) -> Handled {
    let (group, topic) = (field(request, "group")?, field(request, "topic")?);
    let subscription = core.clients.consumers.subscription(group, topic).ok();
    let subscription_data = subscription.as_ref().map(|subscription| &subscription.data);
    succeed_with_json(request, out, &QuerySubscriptionResponseBody { group, subscription_data, topic })
}

/// When the first and the last message of each queue were stored, and the last one that the group consumed.
pub(super) fn query_consume_time_span(Call { core, request, out, .. }: Call<'_>) -> Handled {
    let (name, group) = (field(request, "topic")?, field(request, "group")?);
    let Some(topic) = core.meta.topics.select(name) else {
        return Err(Refusal::new(response_code::TOPIC_NOT_EXIST, format!("topic[{name}] not exist")));
    };
    let time = |queue_id, offset| {
        let time = core.store.store_timestamp_at(name, queue_id, offset).map_err(Refusal::system_error)?;
        Ok::<_, Refusal>(time.unwrap_or(-1))
    };
    let queue_nums = topic.config().read_queue_nums;
    check_stats_queues(queue_nums.into())?;
    let mut consume_time_span_set = Vec::new();
    for queue_id in 0..queue_nums {
        let min = core.store.min_offset(name, queue_id).map_err(Refusal::system_error)?;
        let max = core.store.max_offset(name, queue_id).map_err(Refusal::system_error)?;
        let next = core.meta.offsets.query(group, name, queue_id).unwrap_or(min).max(min);
        let min_time_stamp = time(queue_id, min)?;
        consume_time_span_set.push(QueueTimeSpan {
            consume_time_stamp: if next > min { time(queue_id, next - 1)? } else { min_time_stamp },
            delay_time: if next < max { core.clock.now_ms() - time(queue_id, next)? } else { 0 },
            max_time_stamp: if max > min { time(queue_id, max - 1)? } else { -1 },
            message_queue: core.meta.queue_key(name, queue_id).0,
            min_time_stamp,
        });
    }
    succeed_with_json(request, out, &QueryConsumeTimeSpanBody { consume_time_span_set })
}

/// The slowest group's offset in each queue; `i64::MAX` where the group `compareGroup` is behind it.
pub(super) fn query_correction_offset(Call { core, request, out, .. }: Call<'_>) -> Handled {
    let topic = field(request, "topic")?;
    let left_out = request.ext.get("filterGroups").unwrap_or_default();
    let mut correction_offsets: BTreeMap<i32, i64> = BTreeMap::new();
    for group in core.meta.offsets.groups_of(topic) {
        if left_out.split(',').any(|other| other == group) {
            continue;
        }
        for (queue_id, offset) in core.meta.offsets.on_topic(&group, topic) {
            // Offsets below the start of the queue are ignored.
            if offset >= core.store.min_offset(topic, queue_id).map_err(Refusal::system_error)? {
                let slowest = correction_offsets.entry(queue_id).or_insert(offset);
                *slowest = offset.min(*slowest);
            }
        }
    }
    for (queue_id, offset) in core.meta.offsets.on_topic(request.ext.get("compareGroup").unwrap_or_default(), topic) {
        if let Some(slowest) = correction_offsets.get_mut(&queue_id).filter(|slowest| **slowest > offset) {
            *slowest = i64::MAX;
        }
    }
    succeed_with_json(request, out, &QueryCorrectionOffsetBody { correction_offsets })
}

/// Copies one group's offsets to another, for one topic or for all. (`#cloneGroupOffset`)
pub(super) fn clone_group_offset(Call { core, connection, request, .. }: Call<'_>) -> Handled {
    let (source, target) = (field(request, "srcGroup")?, field(request, "destGroup")?);
    let topic = request.ext.get("topic").filter(|topic| !topic.trim().is_empty());
    let is_offline = request.ext.get("offline").is_some_and(|flag| flag.eq_ignore_ascii_case("true"));
    ops::offsets::clone_group(core, source, target, topic, is_offline, respond_when_written(connection, request))
}

pub(super) fn reset_offset(Call { core, connection, request, .. }: Call<'_>) -> Handled {
    let offset_table = &ops::reset_offset::reset(core, &header(request)?, request.language == language_code::CPP)?;
    let body = json::to_vec(&ResetOffsetBody { offset_table });
    ops::reset_offset::when_saved(core, respond_with_when_written(connection, request, body));
    Ok(())
}
