//! Converts a stored record to a message for a client (`proxy/grpc/v2/common/GrpcConverter.java`).

use bytes::Bytes;
use md5::{Digest as _, Md5};
use rocketmq_broker_core::names::DLQ_GROUP_TOPIC_PREFIX;
use rocketmq_codec::compression;
use rocketmq_codec::message::properties::{self, name};
use rocketmq_codec::message::{MessageRecord, decode_record};

use super::proto::{
    Command, DeadLetterQueue, Digest, DigestType, Encoding, Message, MessageType, RecoverOrphanedTransactionCommand,
    Resource, SystemProperties, Timestamp,
};

pub(super) const BORN_HOST: &str = "__BORNHOST";
pub(super) const PRIORITY: &str = "_SYS_MSG_PRIORITY_";
pub(super) const TRACE_CONTEXT: &str = "TRACE_CONTEXT";

/// The limit of a body once it is decompressed.
const MAX_BODY_BYTES: usize = 128 * 1024 * 1024;

/// The names that a producer cannot set, and that a consumer does not get as user properties (`MessageConst.STRING_HASH_SET`).
#[rustfmt::skip]
pub(super) fn is_system_property(name: &str) -> bool {
    matches!(
        name,
        "1ST_POP_TIME" | "ARRIVE_TIME" | "BORN_TIMESTAMP" | "BUYER_ID" | "CLUSTER" | "CONSUME_START_TIME"
            | "CORRECTION_FLAG" | "CORRELATION_ID" | "DELAY" | "DLQ_ORIGIN_MESSAGE_ID" | "DLQ_ORIGIN_TOPIC" | "DUP_INFO"
            | "EXTEND_UNIQ_INFO" | "INNER_MULTI_QUEUE_OFFSET" | "INSTANCE_ID" | "KEYS" | "MAX_OFFSET"
            | "MAX_RECONSUME_TIMES" | "MIN_OFFSET" | "MQ2_FLAG" | "MSG_REGION" | "MSG_TYPE" | "ORIGIN_GROUP"
            | "ORIGIN_MESSAGE_ID" | "PGROUP" | "POP_CK" | "POP_CK_OFFSET" | "PUSH_REPLY_TIME" | "REAL_QID" | "REAL_TOPIC"
            | "RECONSUME_TIME" | "REPLY_TO_CLIENT" | "RETRY_TOPIC" | "TAGS" | "TIMER_DELAY_LEVEL" | "TIMER_DELAY_MS"
            | "TIMER_DELAY_SEC" | "TIMER_DELIVER_MS" | "TIMER_DEL_UNIQKEY" | "TIMER_DEQUEUE_MS" | "TIMER_ENQUEUE_MS"
            | "TIMER_OUT_MS" | "TIMER_ROLL_TIMES" | "TRACE_ON" | "TRANSFER_FLAG" | "TRAN_MSG"
            | "TRAN_PREPARED_QUEUE_OFFSET" | "TTL" | "UNIQ_KEY" | "WAIT" | "_SYS_MSG_PRIORITY_" | "__BORNHOST"
            | "__CRC32#" | "__LITE_TOPIC" | name::FIRST_POSITION | name::DEFERRALS | name::SCHEDULE_CLAIMED
    )
}

/// The message of a record that lies in `buffer`, under the name `topic`. The error says why its body cannot be read.
pub(super) fn to_message(buffer: &Bytes, record: &MessageRecord<'_>, topic: &str) -> Result<Message, String> {
    let body = plain_body(buffer, record).map_err(|error| error.to_string())?;
    let mut system = Box::new(SystemProperties {
        // The SDKs disagree on how a CRC32 is written.
        body_digest: Some(Digest {
            r#type: DigestType::Md5.into(),
            checksum: base16ct::upper::encode_string(&Md5::digest(&body)),
        }),
        body_encoding: Encoding::Identity.into(),
        born_timestamp: Some(Timestamp::from_ms(record.born_timestamp)),
        store_timestamp: Some(Timestamp::from_ms(record.store_timestamp)),
        store_host: record.store_host.to_string(),
        queue_id: record.queue_id,
        queue_offset: Some(record.queue_offset),
        delivery_attempt: Some(record.reconsume_times.saturating_add(1)),
        ..SystemProperties::default()
    });
    let mut message = Message { topic: Some(resource(topic)), body, ..Message::default() };
    let (mut is_transaction, mut is_delayed, mut origin_topic, mut origin_id) = (false, false, None, None);
    for (key, value) in properties::iter(&record.properties) {
        match key {
            name::UNIQ_KEY => system.message_id = value.to_owned(),
            name::TAGS => system.tag = Some(value.to_owned()),
            name::KEYS => system.keys = value.split(' ').filter(|key| !key.is_empty()).map(str::to_owned).collect(),
            name::SHARDING_KEY => system.message_group = Some(value.to_owned()),
            name::TRANSACTION_PREPARED => is_transaction = value == "true",
            name::TIMER_DELIVER_MS => {
                (is_delayed, system.delivery_timestamp) = (true, value.parse().ok().map(Timestamp::from_ms));
            }
            name::DELAY | name::TIMER_DELAY_MS | name::TIMER_DELAY_SEC => {
                is_delayed |= value.parse().is_ok_and(|delay: i64| delay > 0);
            }
            name::DLQ_ORIGIN_TOPIC => origin_topic = Some(value),
            name::RETRY_TOPIC => origin_topic = origin_topic.or(Some(value)),
            name::DLQ_ORIGIN_MESSAGE_ID => origin_id = Some(value),
            name::LITE_TOPIC => system.lite_topic = Some(value.to_owned()),
            name::INNER_MULTI_DISPATCH => {}
            BORN_HOST => system.born_host = value.to_owned(),
            PRIORITY => system.priority = value.parse().ok(),
            TRACE_CONTEXT => system.trace_context = Some(value.to_owned()),
            _ if is_system_property(key) => {}
            _ => drop(message.user_properties.insert(key.to_owned(), value.to_owned())),
        }
    }
    if system.message_id.is_empty() {
        system.message_id = record.offset_message_id().as_str().to_owned();
    }
    if system.born_host.is_empty() {
        system.born_host = record.born_host.to_string();
    }
    if let Some(origin) = origin_topic.filter(|_| topic.starts_with(DLQ_GROUP_TOPIC_PREFIX)) {
        let message_id = origin_id.unwrap_or(&system.message_id).to_owned();
        system.dead_letter_queue = Some(DeadLetterQueue { topic: origin.to_owned(), message_id });
    }
    let types = [
        (is_transaction, MessageType::Transaction),
        (is_delayed, MessageType::Delay),
        (system.message_group.is_some(), MessageType::Fifo),
        (system.priority.is_some(), MessageType::Priority),
        (system.lite_topic.is_some(), MessageType::Lite),
    ];
    system.set_message_type(types.into_iter().find(|(is, _)| *is).map_or(MessageType::Normal, |(_, kind)| kind));
    message.system_properties = Some(system);
    Ok(message)
}

fn resource(name: &str) -> Resource {
    Resource { resource_namespace: String::new(), name: name.to_owned() }
}

/// No SDK reads LZ4 or zstd, and the one for Node.js reads no zlib.
fn plain_body(buffer: &Bytes, record: &MessageRecord<'_>) -> Result<Bytes, compression::CompressionError> {
    Ok(match compression::from_sys_flag(record.sys_flag)? {
        None => buffer.slice_ref(record.body),
        Some(kind) => compression::decompress(kind, record.body, MAX_BODY_BYTES)?.into(),
    })
}

/// The id of a transaction is the commit log offset of its half message, so it stays valid after a restart or a failover.
pub(super) fn transaction_id(physical_offset: i64) -> String {
    format!("{physical_offset:016X}")
}

/// The id of a transaction for a client that uses several brokers through one node.
pub(super) fn with_broker(transaction_id: &str, broker: &str) -> String {
    format!("{transaction_id}@{broker}")
}

/// The command that asks a producer about a half message, whose record has its real topic.
pub(super) fn check_command(record: &[u8]) -> Result<Command, String> {
    let buffer = Bytes::copy_from_slice(record);
    let (half, _) = decode_record(&buffer, false).map_err(|error| error.to_string())?;
    Ok(Command::RecoverOrphanedTransactionCommand(RecoverOrphanedTransactionCommand {
        message: Some(to_message(&buffer, &half, &half.topic)?),
        transaction_id: transaction_id(half.physical_offset),
    }))
}
