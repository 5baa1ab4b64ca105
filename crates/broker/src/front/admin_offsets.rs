//! What groups have consumed, for administrators: 43, 45, 222, 303, 308, 314, 343, 345, 21060
//! (`broker/processor/AdminBrokerProcessor.java`).

use std::collections::BTreeMap;

use rocketmq_broker_core::metrics::clients::subscription;
use rocketmq_broker_core::metrics::consume_stats::{correction_offsets, topics_of};
use rocketmq_broker_core::metrics::queues::{QueueTimeSpan, time_spans};
use rocketmq_broker_core::metrics::tables;
use rocketmq_broker_core::ops;
use rocketmq_codec::body::{SubscriptionData, TopicList};
use rocketmq_codec::{json, language_code};
use rocketmq_remoting::reply::{Handled, field, header, succeed_with_json};
use serde::Serialize;

use super::channel::ResetOffsetBody;
use super::context::Call;
use super::deferred::{respond_when_written, respond_with_when_written};

/// `QuerySubscriptionResponseBody.java`.
#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct QuerySubscriptionResponseBody<'a> {
    group: &'a str,
    #[serde(skip_serializing_if = "Option::is_none")]
    subscription_data: Option<SubscriptionData>,
    topic: &'a str,
}

/// `QueryConsumeTimeSpanBody.java`.
#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct QueryConsumeTimeSpanBody {
    consume_time_span_set: Vec<QueueTimeSpan>,
}

/// `QueryCorrectionOffsetBody.java`.
#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct QueryCorrectionOffsetBody {
    correction_offsets: BTreeMap<i32, i64>,
}

pub(super) fn get_all_consumer_offset(Call { core, request, out, .. }: Call<'_>) -> Handled {
    succeed_with_json(request, out, &tables::consumer_offsets(core))
}

/// How far the delay levels are delivered.
pub(super) fn get_all_delay_offset(Call { core, request, out, .. }: Call<'_>) -> Handled {
    succeed_with_json(request, out, &tables::delay_offsets(core))
}

pub(super) fn query_topics_by_consumer(Call { core, request, out, .. }: Call<'_>) -> Handled {
    let topics = topics_of(core, field(request, "group")?);
    let advertised = core.advertised();
    let broker_addr = Some(advertised.address());
    succeed_with_json(request, out, &TopicList { broker_addr, topic_list: topics.into_iter().collect() })
}

pub(super) fn query_subscription_by_consumer(Call { core, request, out, .. }: Call<'_>) -> Handled {
    let (group, topic) = (field(request, "group")?, field(request, "topic")?);
    let subscription_data = subscription(core, group, topic);
    succeed_with_json(request, out, &QuerySubscriptionResponseBody { group, subscription_data, topic })
}

pub(super) fn query_consume_time_span(Call { core, request, out, .. }: Call<'_>) -> Handled {
    let (topic, group) = (field(request, "topic")?, field(request, "group")?);
    let consume_time_span_set = time_spans(core, topic, group)?;
    succeed_with_json(request, out, &QueryConsumeTimeSpanBody { consume_time_span_set })
}

pub(super) fn query_correction_offset(Call { core, request, out, .. }: Call<'_>) -> Handled {
    let topic = field(request, "topic")?;
    let [left_out, compared] = ["filterGroups", "compareGroup"].map(|name| request.ext.get(name).unwrap_or_default());
    let correction_offsets = correction_offsets(core, topic, left_out, compared)?;
    succeed_with_json(request, out, &QueryCorrectionOffsetBody { correction_offsets })
}

/// Copies one group's offsets to another, for one topic or for all. (`#cloneGroupOffset`)
pub(super) fn clone_group_offset(Call { core, connection, request, .. }: Call<'_>) -> Handled {
    let (source, target) = (field(request, "srcGroup")?, field(request, "destGroup")?);
    let topic = request.ext.get("topic").filter(|topic| !topic.trim().is_empty());
    let is_offline = request.ext.get("offline").is_some_and(|flag| flag.eq_ignore_ascii_case("true"));
    ops::clients::offsets::clone_group(
        core,
        source,
        target,
        topic,
        is_offline,
        respond_when_written(connection, request),
    )
}

pub(super) fn reset_offset(Call { core, connection, request, .. }: Call<'_>) -> Handled {
    let (offsets, ticket) =
        ops::admin::reset_offset::reset(core, &header(request)?, request.language == language_code::CPP)?;
    let body = json::to_vec(&ResetOffsetBody { offset_table: &offsets });
    ops::admin::reset_offset::when_saved(core, ticket, respond_with_when_written(connection, request, body));
    Ok(())
}

pub(super) fn count_retries(Call { core, request, out, .. }: Call<'_>) -> Handled {
    let group = field(request, "consumerGroup")?;
    let topic = field(request, "topic")?;
    succeed_with_json(request, out, &ops::admin::retry_count::count(core, group, topic)?)
}
