//! Who may set the properties that the broker or a tool acts on. `internals/protocol.md` lists them, and a test sends each.
//!
//! One that its sender may not set is left out rather than refused: an application that forwards a received message sends
//! them all.

use std::borrow::Cow;

use rocketmq_codec::message::properties::{self, name};

use crate::names;

/// In descending trust.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Setter {
    Broker,
    /// Whoever sends a failed message to a retry or dead letter topic.
    Consumer,
    /// Without authentication any other sender, and with it a super user.
    Producer,
    User,
}

impl Setter {
    /// As whom a client sends to a topic.
    #[inline]
    pub(crate) fn of_send(topic: &str, is_ordinary_user: bool) -> Self {
        match names::holds_failed_messages(topic) {
            true => Self::Consumer,
            false if is_ordinary_user => Self::User,
            false => Self::Producer,
        }
    }

    #[inline(always)]
    pub(crate) fn may_set(self, property: &str) -> bool {
        let least_trusted = match property {
            name::CLUSTER
            | name::MSG_REGION
            | name::TRACE_SWITCH
            | name::POP_CK
            | name::ORIGIN_GROUP
            | name::REAL_TOPIC
            | name::REAL_QUEUE_ID
            | name::TRANSACTION_PREPARED_QUEUE_OFFSET
            | name::TRANSACTION_CHECK_TIMES
            | name::TIMER_ROLL_TIMES
            | name::RETRIED
            | name::COPY_ID
            | name::FIRST_POSITION
            | name::DEFERRALS
            | name::SCHEDULE_CLAIMED
            | name::INNER_MULTI_QUEUE_OFFSET => Self::Broker,
            name::RETRY_TOPIC | name::DLQ_ORIGIN_TOPIC | name::DLQ_ORIGIN_MESSAGE_ID => Self::Consumer,
            name::SCHEDULE | name::SCHEDULE_DUE_MS | name::SCHEDULE_MISSED => Self::Producer,
            _ => Self::User,
        };
        self <= least_trusted
    }

    /// The properties without those that it may not set.
    pub(crate) fn permitted(self, text: &str) -> Cow<'_, str> {
        if properties::iter(text).all(|(name, _)| self.may_set(name)) {
            return text.into();
        }
        let mut kept = String::with_capacity(text.len());
        for (name, value) in properties::iter(text).filter(|(name, _)| self.may_set(name)) {
            properties::append(&mut kept, name, value);
        }
        kept.into()
    }
}

/// The properties in which a failed message names the topic that it comes from. A replay sends it there.
pub(crate) fn claimed_origins(text: &str) -> impl Iterator<Item = (&str, &str)> {
    properties::iter(text).filter(|(name, _)| [name::RETRY_TOPIC, name::DLQ_ORIGIN_TOPIC].contains(name))
}
