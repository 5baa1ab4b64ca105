//! POP: 200050 to 200055, and 200070 to 200073 for lite topics.

use std::borrow::Cow;

use super::headers;

headers! {
    /// Request header of POP_MESSAGE (200050), `PopMessageRequestHeader.java`. PEEK_MESSAGE (200052), NOTIFICATION (200054) and
    /// POLLING_INFO (200055) each have a part of its fields.
    pub struct PopMessageRequestHeader<'a> {
        /// Consumer group.
        consumer_group: Cow<'a, str> = "consumerGroup",
        /// Topic.
        topic: Cow<'a, str> = "topic",
        /// Queue; negative for all.
        queue_id: i32 = "queueId" or 0,
        /// Maximum number of messages.
        max_msg_nums: i32 = "maxMsgNums" or 0,
        /// Milliseconds until an unacknowledged message is redelivered.
        invisible_time: i64 = "invisibleTime" or 0,
        /// How long the broker may hold the request, in milliseconds.
        poll_time: i64 = "pollTime" or 0,
        /// When the request was sent, in milliseconds since the epoch; 0 means now.
        born_time: i64 = "bornTime" or 0,
        /// Where a new group starts: 0 at the first message, 1 at the last.
        init_mode: i32 = "initMode" or 0,
        /// `TAG` or `SQL92`.
        exp_type: Option<Cow<'a, str>> = "expType",
        /// Filter expression.
        exp: Option<Cow<'a, str>> = "exp",
        /// A queue delivers nothing more until its last batch is acknowledged.
        order: bool = "order" or false,
        /// An orderly pop with the id of the previous one gets the same batch again.
        attempt_id: Option<Cow<'a, str>> = "attemptId",
        /// The client renews the invisible time of its messages. This and the later fields are extensions that Apache's
        /// broker ignores.
        renews: Option<bool> = "renews",
        /// How long the client waits for the response, in milliseconds.
        timeout: Option<i64> = "timeout",
        /// First ends the pops of this group and topic that are held for the connection.
        ends_held: Option<bool> = "endsHeld",
        /// The response is to list the messages that the group has missed.
        reports_gaps: Option<bool> = "reportsGaps",
        /// A pop that goes by priority and does not wait takes no message below this one.
        min_priority: Option<i32> = "minPriority",
        /// The tags for which the client has handlers, if `exp` selects more than those.
        handles: Option<Cow<'a, str>> = "handles",
        /// Cancels `order`, which the client sets only for brokers that cannot pop this topic without it.
        any_order: Option<bool> = "anyOrder",
        /// Messages of this group and topic that a pop which does not wait acknowledges first. For each checkpoint
        /// `retryKind queueId startOffset popTime invisibleTime reviveQid offset,offset`, separated by `;`.
        acks: Option<Cow<'a, str>> = "acks",
    }

    /// Request header of POP_LITE_MESSAGE (200070), `PopLiteMessageRequestHeader.java`.
    pub struct PopLiteMessageRequestHeader<'a> {
        /// The member, whose subscriptions select the lite topics.
        client_id: Cow<'a, str> = "clientId",
        /// Consumer group.
        consumer_group: Cow<'a, str> = "consumerGroup",
        /// The parent topic.
        topic: Cow<'a, str> = "topic",
        /// Maximum number of messages.
        max_msg_num: i32 = "maxMsgNum",
        /// Milliseconds until an unacknowledged message is redelivered.
        invisible_time: i64 = "invisibleTime",
        /// How long the broker may hold the request, in milliseconds.
        poll_time: i64 = "pollTime" or 0,
        /// A pop with the id of the previous one gets the same messages again.
        attempt_id: Option<Cow<'a, str>> = "attemptId",
        /// Not Apache's: the member has subscribed to names, and is to be told if the broker knows none.
        has_names: bool = "hasNames" or false,
        /// Not Apache's: the member can start this many names at once, and takes the messages of each one after the other.
        max_names: Option<i32> = "maxNames",
        /// Not Apache's: the most messages of one name.
        max_per_name: Option<i32> = "maxPerName",
        /// Not Apache's: the member waits for an acknowledgement only after the messages that the response marks in
        /// `suspects`.
        runs_ahead: Option<bool> = "runsAhead",
        /// As in [`PopMessageRequestHeader`].
        reports_gaps: Option<bool> = "reportsGaps",
        /// As in [`PopMessageRequestHeader`].
        renews: Option<bool> = "renews",
        /// As in [`PopMessageRequestHeader`].
        ends_held: Option<bool> = "endsHeld",
    }

    /// Request header of NOTIFY_UNSUBSCRIBE_LITE (200073), `NotifyUnsubscribeLiteRequestHeader.java`.
    pub struct NotifyUnsubscribeLiteRequestHeader<'a> {
        /// The member that has lost the lite topic.
        client_id: Cow<'a, str> = "clientId",
        /// Its group.
        consumer_group: Cow<'a, str> = "consumerGroup",
        /// The lite topic.
        lite_topic: Cow<'a, str> = "liteTopic",
    }

    /// Response header of 200050 and 200052, `PopMessageResponseHeader.java`.
    pub struct PopMessageResponseHeader<'a> {
        /// Milliseconds since the epoch.
        pop_time: i64 = "popTime",
        /// Milliseconds.
        invisible_time: i64 = "invisibleTime",
        /// Revive queue.
        revive_qid: i32 = "reviveQid",
        /// Messages left in the queues.
        rest_num: i64 = "restNum",
        /// For each queue `retryKind queueId startOffset`, separated by `;`.
        start_offset_info: Option<Cow<'a, str>> = "startOffsetInfo",
        /// For each queue `retryKind queueId offset,offset`.
        msg_offset_info: Option<Cow<'a, str>> = "msgOffsetInfo",
        /// Redeliveries of an orderly pop: `retryKind queueId count` and `retryKind qo<queueId>%<offset> count`.
        order_count_info: Option<Cow<'a, str>> = "orderCountInfo",
    }

    /// Request header of ACK_MESSAGE (200051), `AckMessageRequestHeader.java`. CHANGE_MESSAGE_INVISIBLETIME (200053) adds the last
    /// seven fields.
    pub struct AckMessageRequestHeader<'a> {
        /// Consumer group.
        consumer_group: Cow<'a, str> = "consumerGroup",
        /// Topic; for a redelivered message the retry topic.
        topic: Cow<'a, str> = "topic",
        /// Queue.
        queue_id: i32 = "queueId",
        /// The receipt handle.
        extra_info: Cow<'a, str> = "extraInfo",
        /// Queue offset of the message.
        offset: i64 = "offset",
        /// Lite topic.
        lite_topic: Option<Cow<'a, str>> = "liteTopic",
        /// Milliseconds from now until the message is redelivered.
        invisible_time: Option<i64> = "invisibleTime",
        /// The redelivery does not count as an attempt.
        suspend: bool = "suspend" or false,
        /// Why the consumer failed, to be stored with the redelivered message. An extension that Apache's broker ignores.
        failure: Option<Cow<'a, str>> = "failure",
        /// The consumer has failed, whether or not it says why. An extension too.
        failed: Option<bool> = "failed",
        /// The client will change the invisible time again before it ends. An extension too.
        renews: Option<bool> = "renews",
        /// The attempts that a message of a lite topic has used in all. It overrides `suspend`. An extension too.
        used_attempts: Option<i32> = "usedAttempts",
        /// The member gives back this message of a lite topic, and the later ones of its batch. An extension too.
        hands_back: Option<bool> = "handsBack",
        /// The client may send this change again if it gets no response. An extension too.
        repeatable: Option<bool> = "repeatable",
    }

    /// Response header of 200053, `ChangeInvisibleTimeResponseHeader.java`: the fields of the new handle.
    pub struct ChangeInvisibleTimeResponseHeader {
        /// Milliseconds since the epoch.
        pop_time: i64 = "popTime",
        /// Milliseconds.
        invisible_time: i64 = "invisibleTime",
        /// Revive queue.
        revive_qid: i32 = "reviveQid",
    }
}
