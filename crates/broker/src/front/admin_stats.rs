//! Runtime status for administrators: 28, 61, 202, 203, 204, 300, 315, 328, 908.

use std::collections::{BTreeMap, BTreeSet};

use rocketmq_broker_core::clients::channel::ClientChannelInfo;
use rocketmq_broker_core::context::Core;
use rocketmq_broker_core::metrics::lookup::stats_data;
use rocketmq_broker_core::metrics::runtime_info::runtime_info;
use rocketmq_codec::body::{ConsumeFromWhere, ConsumeType, KVTable, MessageModel, MessageQueueKey, SubscriptionData};
use rocketmq_codec::{MAX_FRAME_BYTES, Refusal, language_code, response_code};
use rocketmq_remoting::reply::{Handled, field, succeed_empty, succeed_with_json};
use serde::Serialize;

use super::context::Call;

/// Above this many queues a response with an entry for each, of at least 96 bytes, does not fit into a frame.
pub(super) const MAX_RESPONSE_QUEUES: i64 = (MAX_FRAME_BYTES / 96) as i64;

/// `remoting/protocol/body/Connection.java`.
#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct ClientConnection {
    client_addr: String,
    client_id: String,
    language: &'static str,
    version: i32,
}

impl From<ClientChannelInfo> for ClientConnection {
    fn from(client: ClientChannelInfo) -> Self {
        Self {
            client_addr: client.connection.peer().to_string(),
            client_id: client.client_id,
            language: language_code::name(client.language),
            version: client.version,
        }
    }
}

/// `ProducerConnection.java`.
#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct ProducerConnection {
    connection_set: Vec<ClientConnection>,
}

/// `ProducerTableInfo.java`.
#[derive(Serialize)]
struct ProducerTableInfo {
    data: BTreeMap<String, Vec<ProducerInfo>>,
}

/// `ProducerInfo.java`.
#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct ProducerInfo {
    client_id: String,
    language: &'static str,
    last_update_timestamp: i64,
    #[serde(rename = "remoteIP")]
    remote_ip: String,
    version: i32,
}

/// `ConsumerConnection.java`.
#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct ConsumerConnection {
    connection_set: Vec<ClientConnection>,
    #[serde(skip_serializing_if = "Option::is_none")]
    consume_from_where: Option<ConsumeFromWhere>,
    #[serde(skip_serializing_if = "Option::is_none")]
    consume_type: Option<ConsumeType>,
    #[serde(skip_serializing_if = "Option::is_none")]
    message_model: Option<MessageModel>,
    subscription_table: BTreeMap<String, SubscriptionData>,
}

/// `remoting/protocol/admin/TopicStatsTable.java`.
#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct TopicStatsTable {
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

/// `GroupList.java`.
#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct GroupList {
    group_list: BTreeSet<String>,
}

pub(super) fn get_topic_stats_info(Call { core, request, out, .. }: Call<'_>) -> Handled {
    let name = field(request, "topic")?;
    let Some(topic) = core.meta.topics.select(name) else {
        let remark = format!("topic[{name}] not exist");
        return Err(Refusal::new(response_code::TOPIC_NOT_EXIST, remark));
    };
    let queue_nums = topic.config().write_queue_nums.max(topic.config().read_queue_nums);
    check_stats_queues(queue_nums.into())?;
    let mut offset_table = BTreeMap::new();
    for queue_id in 0..queue_nums {
        let max_offset = core.store.max_offset(name, queue_id).map_err(Refusal::system_error)?;
        let offset = TopicOffset {
            last_update_timestamp: store_time(core, name, queue_id, max_offset - 1)?,
            max_offset,
            min_offset: core.store.min_offset(name, queue_id).map_err(Refusal::system_error)?,
        };
        offset_table.insert(core.meta.queue_key(name, queue_id), offset);
    }
    let topic_put_tps = topic.stats().puts.tps(&core.stats.sampler.lock());
    succeed_with_json(request, out, &TopicStatsTable { offset_table, topic_put_tps })
}

/// A counter's growth over a minute, an hour and a day (`#ViewBrokerStatsData`).
pub(super) fn view_broker_stats_data(Call { core, request, out, .. }: Call<'_>) -> Handled {
    let (name, key) = (field(request, "statsName")?, field(request, "statsKey")?);
    let data = stats_data(core, name, key);
    let data = data.ok_or_else(|| Refusal::system_error(format_args!("The stats <{name}> <{key}> not exist")))?;
    succeed_with_json(request, out, &data)
}

/// The number of pending timer messages by topic.
pub(super) fn get_timer_metrics(Call { core, request, out, .. }: Call<'_>) -> Handled {
    if !core.meta.config().timer_wheel_enable {
        return Err(Refusal::system_error("The timer message store is null"));
    }
    let metrics = core.stats.timers.metrics.lock().clone();
    succeed_with_json(request, out, &metrics)
}

/// When the message was stored; 0 when there is none.
pub(super) fn store_time(core: &Core, topic: &str, queue_id: i32, offset: i64) -> Result<i64, Refusal> {
    if offset < 0 {
        return Ok(0);
    }
    let time = core.store.store_timestamp_at(topic, queue_id, offset).map_err(Refusal::system_error)?;
    Ok(time.unwrap_or(0))
}

pub(super) fn get_consumer_connection_list(Call { core, request, out, .. }: Call<'_>) -> Handled {
    let group = field(request, "consumerGroup")?;
    let Some(view) = core.clients.consumers.view(group) else {
        let remark = format!("the consumer group[{group}] not online");
        return Err(Refusal::new(response_code::CONSUMER_NOT_ONLINE, remark));
    };
    let body = ConsumerConnection {
        connection_set: view.channels.into_iter().map(Into::into).collect(),
        consume_from_where: view.consume_from_where,
        consume_type: view.consume_type,
        message_model: view.message_model,
        subscription_table: view.subscriptions,
    };
    succeed_with_json(request, out, &body)
}

pub(super) fn get_producer_connection_list(Call { core, request, out, .. }: Call<'_>) -> Handled {
    let group = field(request, "producerGroup")?;
    let Some(channels) = core.clients.producers.channels(group) else {
        return Err(Refusal::system_error(format_args!("the producer group[{group}] not exist")));
    };
    let connection_set = channels.into_iter().map(Into::into).collect();
    succeed_with_json(request, out, &ProducerConnection { connection_set })
}

pub(super) fn get_all_producer_info(Call { core, request, out, .. }: Call<'_>) -> Handled {
    let info = |client: ClientChannelInfo| ProducerInfo {
        // With a slash, as Java writes an address.
        remote_ip: format!("/{}", client.connection.peer()),
        client_id: client.client_id,
        language: language_code::name(client.language),
        last_update_timestamp: client.last_update_ms,
        version: client.version,
    };
    let groups = core.clients.producers.all().into_iter();
    let data = groups.map(|(group, clients)| (group, clients.into_iter().map(info).collect())).collect();
    succeed_with_json(request, out, &ProducerTableInfo { data })
}

pub(super) fn query_topic_consume_by_who(Call { core, request, out, .. }: Call<'_>) -> Handled {
    let topic = field(request, "topic")?;
    let mut group_list = core.meta.offsets.groups_of(topic);
    group_list.extend(core.clients.consumers.groups_subscribing(topic));
    succeed_with_json(request, out, &GroupList { group_list })
}

/// Clients control a topic's queue count, so reject an oversized response before building it.
pub(super) fn check_stats_queues(count: i64) -> Handled {
    if count > MAX_RESPONSE_QUEUES {
        let remark =
            format!("the statistics of {count} queues do not fit into an answer, those of {MAX_RESPONSE_QUEUES} do");
        return Err(Refusal::system_error(remark));
    }
    Ok(())
}

pub(super) fn get_broker_runtime_info(Call { core, request, out, .. }: Call<'_>) -> Handled {
    succeed_with_json(request, out, &KVTable { table: runtime_info(core)? })
}

/// It is meant for slaves; Apache's master does nothing either.
pub(super) fn reset_master_flush_offset(Call { request, out, .. }: Call<'_>) -> Handled {
    succeed_empty(request, out)
}
