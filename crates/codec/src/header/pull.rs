//! Pulling: 11 and 361.

use std::borrow::Cow;

use super::headers;

/// Bits of [`PullMessageRequestHeader::sys_flag`] (`PullSysFlag.java`).
pub mod pull_sys_flag {
    /// `commit_offset` is to be stored.
    pub const COMMIT_OFFSET: i32 = 0x1;
    /// The broker may hold the request until a message comes.
    pub const SUSPEND: i32 = 0x2;
    /// `subscription` is given.
    pub const SUBSCRIPTION: i32 = 0x4;
    /// A filter class is in use.
    pub const CLASS_FILTER: i32 = 0x8;
    /// The request comes from a lite pull consumer.
    pub const LITE_PULL_MESSAGE: i32 = 0x10;
    /// Ours, which Apache's broker ignores: the consumer is behind, and takes more messages than the broker's usual count.
    pub const CATCH_UP: i32 = 0x100;
    /// Ours, which Apache's broker ignores: a held pull may deliver its count of messages in several responses, as they arrive.
    pub const STREAM: i32 = 0x200;
}

headers! {
    /// Request header of PULL_MESSAGE (11) and LITE_PULL_MESSAGE (361), `PullMessageRequestHeader.java`.
    pub struct PullMessageRequestHeader<'a> {
        /// Consumer group.
        consumer_group: Cow<'a, str> = "consumerGroup",
        /// Topic.
        topic: Cow<'a, str> = "topic",
        /// Lite topic.
        lite_topic: Option<Cow<'a, str>> = "liteTopic",
        /// Queue.
        queue_id: i32 = "queueId",
        /// First offset wanted.
        queue_offset: i64 = "queueOffset",
        /// Maximum number of messages.
        max_msg_nums: i32 = "maxMsgNums",
        /// [`pull_sys_flag`] bits.
        sys_flag: i32 = "sysFlag",
        /// Offset to store for the group.
        commit_offset: Option<i64> = "commitOffset",
        /// How long the broker may hold the request, in milliseconds.
        suspend_timeout_millis: i64 = "suspendTimeoutMillis" or 0,
        /// Filter expression.
        subscription: Option<Cow<'a, str>> = "subscription",
        /// The subscription's version: its creation time in milliseconds. 0 accepts any.
        sub_version: i64 = "subVersion" or 0,
        /// `TAG` or `SQL92`.
        expression_type: Option<Cow<'a, str>> = "expressionType",
        /// Bytes wanted at most.
        max_msg_bytes: Option<i32> = "maxMsgBytes",
        /// Absent for an SDK, otherwise the kind of proxy.
        request_source: Option<i32> = "requestSource",
        /// Client behind a proxy (the spelling is Apache's).
        proxy_froward_client_id: Option<Cow<'a, str>> = "proxyFrowardClientId",
        /// The generation under which the member reads the queue. An extension that Apache's broker ignores.
        generation: Option<i64> = "generation",
        /// The commit log offset of the last message that a reader without a group has got. An extension too.
        after: Option<i64> = "after",
    }

    /// Response header of 11 and 361, `PullMessageResponseHeader.java`.
    pub struct PullMessageResponseHeader {
        /// Broker id to pull from next.
        suggest_which_broker_id: i64 = "suggestWhichBrokerId",
        /// Offset to pull next.
        next_begin_offset: i64 = "nextBeginOffset",
        /// First offset there is.
        min_offset: i64 = "minOffset",
        /// Offset the next message will get.
        max_offset: i64 = "maxOffset",
        /// To add to the offsets of the messages.
        offset_delta: Option<i64> = "offsetDelta",
        /// Flags of the topic.
        topic_sys_flag: Option<i32> = "topicSysFlag",
        /// Flags of the group.
        group_sys_flag: Option<i32> = "groupSysFlag",
        /// Why a pull is forbidden.
        forbidden_type: Option<i32> = "forbiddenType",
        /// With a reset, for a pull that has a generation: the one that the member continues under.
        generation: Option<i64> = "generation",
    }
}
