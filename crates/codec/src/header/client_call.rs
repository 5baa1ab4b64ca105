//! Requests from a broker to its clients, and admin requests that it forwards: 220 to 223, 326.

use std::borrow::Cow;

use super::headers;

headers! {
    /// Request header of INVOKE_BROKER_TO_RESET_OFFSET (222) and RESET_CONSUMER_CLIENT_OFFSET (220), `ResetOffsetRequestHeader.java`.
    pub struct ResetOffsetRequestHeader<'a> {
        /// Consumer group.
        group: Cow<'a, str> = "group",
        /// Topic.
        topic: Cow<'a, str> = "topic",
        /// Queue; negative for all.
        queue_id: i32 = "queueId" or -1,
        /// The queue's new offset; if absent or -1, the timestamp decides.
        offset: Option<i64> = "offset",
        /// The time to consume from, in milliseconds since the epoch; negative for new messages only.
        timestamp: i64 = "timestamp" or 0,
        /// Whether the reset may skip messages.
        is_force: bool = "isForce" or false,
    }

    /// Request header of INVOKE_BROKER_TO_GET_CONSUMER_STATUS (223) and GET_CONSUMER_STATUS_FROM_CLIENT (221),
    /// `GetConsumerStatusRequestHeader.java`.
    pub struct GetConsumerStatusRequestHeader<'a> {
        /// Topic.
        topic: Cow<'a, str> = "topic",
        /// Consumer group.
        group: Cow<'a, str> = "group",
        /// Id of the one client to query; all of the group when absent or blank.
        client_addr: Option<Cow<'a, str>> = "clientAddr",
    }

    /// Request header of PUSH_REPLY_MESSAGE_TO_CLIENT (326): that of the reply when it was sent, and where and when it came in,
    /// `ReplyMessageRequestHeader.java`.
    pub struct ReplyMessageRequestHeader<'a> {
        /// Group of the producer that replied.
        producer_group: Cow<'a, str> = "producerGroup",
        /// Reply topic.
        topic: Cow<'a, str> = "topic",
        /// Template of that topic.
        default_topic: Cow<'a, str> = "defaultTopic",
        /// The requested queue count.
        default_topic_queue_nums: i32 = "defaultTopicQueueNums",
        /// Queue.
        queue_id: i32 = "queueId",
        /// System flag bits, see [`crate::message::sys_flag`].
        sys_flag: i32 = "sysFlag",
        /// Milliseconds since the epoch at the producer.
        born_timestamp: i64 = "bornTimestamp",
        /// The user's flag.
        flag: i32 = "flag",
        /// Property string.
        properties: Option<Cow<'a, str>> = "properties",
        /// The number of failed consume attempts.
        reconsume_times: Option<i32> = "reconsumeTimes",
        /// Unit mode.
        unit_mode: bool = "unitMode" or false,
        /// The producer, `host:port`.
        born_host: Cow<'a, str> = "bornHost",
        /// The broker, `host:port`.
        store_host: Cow<'a, str> = "storeHost",
        /// Milliseconds since the epoch at the broker.
        store_timestamp: i64 = "storeTimestamp",
    }
}
