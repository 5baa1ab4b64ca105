//! The messages of `apache/rocketmq/v2/definition.proto`.

use std::collections::BTreeMap;

use bytes::Bytes;

use super::enums::*;
use super::time::{Duration, Timestamp};

#[derive(Clone, PartialEq, prost::Message)]
pub(crate) struct FilterExpression {
    #[prost(enumeration = "FilterType", tag = "1")]
    pub(crate) r#type: i32,
    #[prost(string, tag = "2")]
    pub(crate) expression: String,
}

#[derive(Clone, PartialEq, prost::Message)]
pub(crate) struct RetryPolicy {
    #[prost(int32, tag = "1")]
    pub(crate) max_attempts: i32,
    #[prost(oneof = "Strategy", tags = "2, 3")]
    pub(crate) strategy: Option<Strategy>,
}

#[derive(Clone, PartialEq, prost::Oneof)]
pub(crate) enum Strategy {
    #[prost(message, tag = "2")]
    ExponentialBackoff(ExponentialBackoff),
    #[prost(message, tag = "3")]
    CustomizedBackoff(CustomizedBackoff),
}

#[derive(Clone, PartialEq, prost::Message)]
pub(crate) struct ExponentialBackoff {
    #[prost(message, optional, tag = "1")]
    pub(crate) initial: Option<Duration>,
    #[prost(message, optional, tag = "2")]
    pub(crate) max: Option<Duration>,
    #[prost(float, tag = "3")]
    pub(crate) multiplier: f32,
}

#[derive(Clone, PartialEq, prost::Message)]
pub(crate) struct CustomizedBackoff {
    #[prost(message, repeated, tag = "1")]
    pub(crate) next: Vec<Duration>,
}

#[derive(Clone, PartialEq, prost::Message)]
pub(crate) struct Resource {
    #[prost(string, tag = "1")]
    pub(crate) resource_namespace: String,
    #[prost(string, tag = "2")]
    pub(crate) name: String,
}

#[derive(Clone, PartialEq, prost::Message)]
pub(crate) struct SubscriptionEntry {
    #[prost(message, optional, tag = "1")]
    pub(crate) topic: Option<Resource>,
    #[prost(message, optional, tag = "2")]
    pub(crate) expression: Option<FilterExpression>,
}

#[derive(Clone, PartialEq, prost::Message)]
pub(crate) struct Address {
    #[prost(string, tag = "1")]
    pub(crate) host: String,
    #[prost(int32, tag = "2")]
    pub(crate) port: i32,
}

#[derive(Clone, PartialEq, prost::Message)]
pub(crate) struct Endpoints {
    #[prost(enumeration = "AddressScheme", tag = "1")]
    pub(crate) scheme: i32,
    #[prost(message, repeated, tag = "2")]
    pub(crate) addresses: Vec<Address>,
}

#[derive(Clone, PartialEq, prost::Message)]
pub(crate) struct Broker {
    #[prost(string, tag = "1")]
    pub(crate) name: String,
    #[prost(int32, tag = "2")]
    pub(crate) id: i32,
    #[prost(message, optional, tag = "3")]
    pub(crate) endpoints: Option<Endpoints>,
}

#[derive(Clone, PartialEq, prost::Message)]
pub(crate) struct MessageQueue {
    #[prost(message, optional, tag = "1")]
    pub(crate) topic: Option<Resource>,
    #[prost(int32, tag = "2")]
    pub(crate) id: i32,
    #[prost(enumeration = "Permission", tag = "3")]
    pub(crate) permission: i32,
    #[prost(message, optional, tag = "4")]
    pub(crate) broker: Option<Broker>,
    #[prost(enumeration = "MessageType", repeated, tag = "5")]
    pub(crate) accept_message_types: Vec<i32>,
}

#[derive(Clone, PartialEq, prost::Message)]
pub(crate) struct Digest {
    #[prost(enumeration = "DigestType", tag = "1")]
    pub(crate) r#type: i32,
    #[prost(string, tag = "2")]
    pub(crate) checksum: String,
}

#[derive(Clone, PartialEq, prost::Message)]
pub(crate) struct SystemProperties {
    #[prost(string, optional, tag = "1")]
    pub(crate) tag: Option<String>,
    #[prost(string, repeated, tag = "2")]
    pub(crate) keys: Vec<String>,
    #[prost(string, tag = "3")]
    pub(crate) message_id: String,
    #[prost(message, optional, tag = "4")]
    pub(crate) body_digest: Option<Digest>,
    #[prost(enumeration = "Encoding", tag = "5")]
    pub(crate) body_encoding: i32,
    #[prost(enumeration = "MessageType", tag = "6")]
    pub(crate) message_type: i32,
    #[prost(message, optional, tag = "7")]
    pub(crate) born_timestamp: Option<Timestamp>,
    #[prost(string, tag = "8")]
    pub(crate) born_host: String,
    #[prost(message, optional, tag = "9")]
    pub(crate) store_timestamp: Option<Timestamp>,
    #[prost(string, tag = "10")]
    pub(crate) store_host: String,
    #[prost(message, optional, tag = "11")]
    pub(crate) delivery_timestamp: Option<Timestamp>,
    #[prost(string, optional, tag = "12")]
    pub(crate) receipt_handle: Option<String>,
    #[prost(int32, tag = "13")]
    pub(crate) queue_id: i32,
    #[prost(int64, optional, tag = "14")]
    pub(crate) queue_offset: Option<i64>,
    #[prost(message, optional, tag = "15")]
    pub(crate) invisible_duration: Option<Duration>,
    #[prost(int32, optional, tag = "16")]
    pub(crate) delivery_attempt: Option<i32>,
    #[prost(string, optional, tag = "17")]
    pub(crate) message_group: Option<String>,
    #[prost(string, optional, tag = "18")]
    pub(crate) trace_context: Option<String>,
    #[prost(message, optional, tag = "19")]
    pub(crate) orphaned_transaction_recovery_duration: Option<Duration>,
    #[prost(message, optional, tag = "20")]
    pub(crate) dead_letter_queue: Option<DeadLetterQueue>,
    #[prost(string, optional, tag = "21")]
    pub(crate) lite_topic: Option<String>,
    #[prost(int32, optional, tag = "22")]
    pub(crate) priority: Option<i32>,
}

#[derive(Clone, PartialEq, prost::Message)]
pub(crate) struct DeadLetterQueue {
    #[prost(string, tag = "1")]
    pub(crate) topic: String,
    #[prost(string, tag = "2")]
    pub(crate) message_id: String,
}

#[derive(Clone, PartialEq, prost::Message)]
pub(crate) struct Message {
    #[prost(message, optional, tag = "1")]
    pub(crate) topic: Option<Resource>,
    #[prost(btree_map = "string, string", tag = "2")]
    pub(crate) user_properties: BTreeMap<String, String>,
    #[prost(message, optional, tag = "3")]
    pub(crate) system_properties: Option<Box<SystemProperties>>,
    #[prost(bytes = "bytes", tag = "4")]
    pub(crate) body: Bytes,
}

#[derive(Clone, PartialEq, prost::Message)]
pub(crate) struct Assignment {
    #[prost(message, optional, tag = "1")]
    pub(crate) message_queue: Option<MessageQueue>,
}

#[derive(Clone, PartialEq, prost::Message)]
pub(crate) struct Ua {
    #[prost(enumeration = "Language", tag = "1")]
    pub(crate) language: i32,
    #[prost(string, tag = "2")]
    pub(crate) version: String,
    #[prost(string, tag = "3")]
    pub(crate) platform: String,
    #[prost(string, tag = "4")]
    pub(crate) hostname: String,
}

#[derive(Clone, PartialEq, prost::Message)]
pub(crate) struct Settings {
    #[prost(enumeration = "ClientType", optional, tag = "1")]
    pub(crate) client_type: Option<i32>,
    #[prost(message, optional, tag = "2")]
    pub(crate) access_point: Option<Endpoints>,
    #[prost(message, optional, tag = "3")]
    pub(crate) backoff_policy: Option<RetryPolicy>,
    #[prost(message, optional, tag = "4")]
    pub(crate) request_timeout: Option<Duration>,
    #[prost(oneof = "PubSub", tags = "5, 6")]
    pub(crate) pub_sub: Option<PubSub>,
    #[prost(message, optional, tag = "7")]
    pub(crate) user_agent: Option<Ua>,
    #[prost(message, optional, tag = "8")]
    pub(crate) metric: Option<Metric>,
}

#[derive(Clone, PartialEq, prost::Oneof)]
pub(crate) enum PubSub {
    #[prost(message, tag = "5")]
    Publishing(Publishing),
    #[prost(message, tag = "6")]
    Subscription(Subscription),
}

#[derive(Clone, PartialEq, prost::Message)]
pub(crate) struct Publishing {
    #[prost(message, repeated, tag = "1")]
    pub(crate) topics: Vec<Resource>,
    #[prost(int32, tag = "2")]
    pub(crate) max_body_size: i32,
    #[prost(bool, tag = "3")]
    pub(crate) validate_message_type: bool,
}

#[derive(Clone, PartialEq, prost::Message)]
pub(crate) struct Subscription {
    #[prost(message, optional, tag = "1")]
    pub(crate) group: Option<Resource>,
    #[prost(message, repeated, tag = "2")]
    pub(crate) subscriptions: Vec<SubscriptionEntry>,
    #[prost(bool, optional, tag = "3")]
    pub(crate) fifo: Option<bool>,
    #[prost(int32, optional, tag = "4")]
    pub(crate) receive_batch_size: Option<i32>,
    #[prost(message, optional, tag = "5")]
    pub(crate) long_polling_timeout: Option<Duration>,
    #[prost(int32, optional, tag = "6")]
    pub(crate) lite_subscription_quota: Option<i32>,
    #[prost(int32, optional, tag = "7")]
    pub(crate) max_lite_topic_size: Option<i32>,
}

#[derive(Clone, PartialEq, prost::Message)]
pub(crate) struct Metric {
    #[prost(bool, tag = "1")]
    pub(crate) on: bool,
    #[prost(message, optional, tag = "2")]
    pub(crate) endpoints: Option<Endpoints>,
}

#[derive(Clone, Copy, PartialEq, prost::Message)]
pub(crate) struct OffsetOption {
    #[prost(oneof = "OffsetType", tags = "1, 2, 3, 4")]
    pub(crate) offset_type: Option<OffsetType>,
}

#[derive(Clone, Copy, PartialEq, prost::Oneof)]
pub(crate) enum OffsetType {
    #[prost(enumeration = "Policy", tag = "1")]
    Policy(i32),
    #[prost(int64, tag = "2")]
    Offset(i64),
    #[prost(int64, tag = "3")]
    TailN(i64),
    #[prost(int64, tag = "4")]
    Timestamp(i64),
}
