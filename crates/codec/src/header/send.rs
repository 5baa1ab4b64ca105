//! Sending: 10, 310, 320, and sending back: 36.

use std::borrow::Cow;

use super::headers;

headers! {
    /// Request header of SEND_MESSAGE (10), `SendMessageRequestHeader.java`.
    pub struct SendMessageRequestHeader<'a> {
        /// Group of the producer.
        producer_group: Cow<'a, str> = "producerGroup" or Cow::Borrowed(""),
        /// Topic.
        topic: Cow<'a, str> = "topic",
        /// Template for automatic creation of the topic, usually `TBW102`.
        default_topic: Cow<'a, str> = "defaultTopic" or Cow::Borrowed(""),
        /// Queues of an automatically created topic, no more than its template has.
        default_topic_queue_nums: i32 = "defaultTopicQueueNums" or i32::MAX,
        /// Queue; negative leaves the choice to the broker.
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
        unit_mode: Option<bool> = "unitMode",
        /// Whether the body is a batch.
        batch: Option<bool> = "batch",
        /// Limit for `reconsume_times` of a retried message.
        max_reconsume_times: Option<i32> = "maxReconsumeTimes",
    }

    /// Request header of SEND_MESSAGE_V2 (310) and SEND_BATCH_MESSAGE (320): the same with one-letter names,
    /// `SendMessageRequestHeaderV2.java`.
    pub struct SendMessageRequestHeaderV2<'a> {
        /// Group of the producer.
        producer_group: Cow<'a, str> = "a" or Cow::Borrowed(""),
        /// Topic.
        topic: Cow<'a, str> = "b",
        /// Template for automatic creation of the topic, usually `TBW102`.
        default_topic: Cow<'a, str> = "c" or Cow::Borrowed(""),
        /// Queues of an automatically created topic, no more than its template has.
        default_topic_queue_nums: i32 = "d" or i32::MAX,
        /// Queue; negative leaves the choice to the broker.
        queue_id: i32 = "e",
        /// System flag bits, see [`crate::message::sys_flag`].
        sys_flag: i32 = "f",
        /// Milliseconds since the epoch at the producer.
        born_timestamp: i64 = "g",
        /// The user's flag.
        flag: i32 = "h",
        /// Property string.
        properties: Option<Cow<'a, str>> = "i",
        /// The number of failed consume attempts.
        reconsume_times: Option<i32> = "j",
        /// Unit mode.
        unit_mode: Option<bool> = "k",
        /// Limit for `reconsume_times` of a retried message.
        max_reconsume_times: Option<i32> = "l",
        /// Whether the body is a batch.
        batch: Option<bool> = "m",
        /// The broker the message is for, by name.
        broker_name: Option<Cow<'a, str>> = "n",
        /// An extension: the id of that broker's data, by the client's route.
        store_id: Option<Cow<'a, str>> = "storeId",
        /// An extension: an earlier attempt may have arrived, at most this many milliseconds before.
        retry_age: Option<i64> = "retryAge",
        /// An extension: the same in all requests for one retry or dead letter.
        copy_id: Option<Cow<'a, str>> = "copyId",
        /// An extension: with `producer_id`, the attempt's [`Sequence`](crate::message::Sequence).
        series: Option<i32> = "series",
        /// An extension: the random id of a producer that obeys [`Waits`](crate::Waits), and may number its attempts.
        producer_id: Option<Cow<'a, str>> = "producerId",
    }

    /// Request header of SEND_MESSAGES, which has the fields that its [entries](crate::message::sends) share.
    pub struct SendMessagesRequestHeader<'a> {
        /// Group of the producer.
        producer_group: Cow<'a, str> = "a" or Cow::Borrowed(""),
        /// Template for automatic creation of a topic, usually `TBW102`.
        default_topic: Cow<'a, str> = "c" or Cow::Borrowed(""),
        /// Queues of an automatically created topic, no more than its template has.
        default_topic_queue_nums: i32 = "d" or i32::MAX,
        /// Unit mode.
        unit_mode: bool = "k" or false,
        /// The broker the messages are for, by name.
        broker_name: Option<Cow<'a, str>> = "n",
        /// As in [`SendMessageRequestHeaderV2`].
        store_id: Option<Cow<'a, str>> = "storeId",
        /// As in [`SendMessageRequestHeaderV2`].
        producer_id: Option<Cow<'a, str>> = "producerId",
    }

    /// Response header of 10, 310 and 320, `SendMessageResponseHeader.java`. The Java client also reads the ext fields `MSG_REGION`
    /// and `TRACE_ON`.
    pub struct SendMessageResponseHeader<'a> {
        /// Offset message id; of a batch all of them, joined by commas.
        msg_id: Cow<'a, str> = "msgId",
        /// Queue the message is in.
        queue_id: i32 = "queueId",
        /// Offset in that queue; of a batch the first.
        queue_offset: i64 = "queueOffset",
        /// The client's unique id.
        transaction_id: Option<Cow<'a, str>> = "transactionId",
        /// Id of an inner batch.
        batch_uniq_id: Option<Cow<'a, str>> = "batchUniqId",
        /// The handle for recalling a timer message.
        recall_handle: Option<Cow<'a, str>> = "recallHandle",
        /// An extension, if a message was a duplicate: JSON with `[queueId, "queueOffset"]` for each message. One that repeats another
        /// send has the unique id of its first copy as a third element.
        positions: Option<Cow<'a, str>> = "positions",
    }

    /// Request header of RECALL_MESSAGE (370), `RecallMessageRequestHeader.java`.
    pub struct RecallMessageRequestHeader<'a> {
        /// Topic of the message.
        topic: Cow<'a, str> = "topic",
        /// The handle from the send response.
        recall_handle: Cow<'a, str> = "recallHandle",
        /// Producer group.
        producer_group: Option<Cow<'a, str>> = "producerGroup",
    }

    /// Response header of 370, `RecallMessageResponseHeader.java`.
    pub struct RecallMessageResponseHeader<'a> {
        /// Unique id of the message.
        msg_id: Cow<'a, str> = "msgId",
    }

    /// Request header of CONSUMER_SEND_MSG_BACK (36), `ConsumerSendMsgBackRequestHeader.java`.
    pub struct ConsumerSendMsgBackRequestHeader<'a> {
        /// Commit log offset of the message.
        offset: i64 = "offset",
        /// Consumer group.
        group: Cow<'a, str> = "group",
        /// Delay level; 0 lets the broker choose, negative means dead letter queue.
        delay_level: i32 = "delayLevel",
        /// The message's own id.
        origin_msg_id: Option<Cow<'a, str>> = "originMsgId",
        /// The message's topic.
        origin_topic: Option<Cow<'a, str>> = "originTopic",
        /// Unit mode.
        unit_mode: bool = "unitMode" or false,
        /// Limit before the dead letter queue.
        max_reconsume_times: Option<i32> = "maxReconsumeTimes",
        /// Why the consumer failed, to be stored in the `__FAILURE` property. An extension that Apache's broker ignores.
        failure: Option<Cow<'a, str>> = "failure",
        /// As in [`SendMessageRequestHeaderV2`].
        retry_age: Option<i64> = "retryAge",
        /// As in [`SendMessageRequestHeaderV2`].
        copy_id: Option<Cow<'a, str>> = "copyId",
        /// An extension: the exact delay of the retry, in milliseconds. It replaces a positive `delay_level`.
        delay_ms: Option<i64> = "delayMs",
    }
}

impl<'a> From<SendMessageRequestHeader<'a>> for SendMessageRequestHeaderV2<'a> {
    /// `SendMessageRequestHeaderV2.java#createSendMessageRequestHeaderV2`, without the broker's name.
    fn from(long: SendMessageRequestHeader<'a>) -> Self {
        Self {
            producer_group: long.producer_group,
            topic: long.topic,
            default_topic: long.default_topic,
            default_topic_queue_nums: long.default_topic_queue_nums,
            queue_id: long.queue_id,
            sys_flag: long.sys_flag,
            born_timestamp: long.born_timestamp,
            flag: long.flag,
            properties: long.properties,
            reconsume_times: long.reconsume_times,
            unit_mode: long.unit_mode,
            max_reconsume_times: long.max_reconsume_times,
            batch: long.batch,
            broker_name: None,
            store_id: None,
            retry_age: None,
            copy_id: None,
            series: None,
            producer_id: None,
        }
    }
}
