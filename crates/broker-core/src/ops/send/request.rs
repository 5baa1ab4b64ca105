//! What a front end passes to [`send`](super).

use std::net::SocketAddr;
use std::sync::Arc;

use crate::pipeline::sequences::Numbered;
use crate::quota::Account;

/// A message, or a batch of them, as a producer sent it.
#[derive(Debug)]
pub struct SendRequest<'a> {
    /// Its topic.
    pub topic: &'a str,
    /// Its queue; negative leaves the choice to the broker.
    pub queue_id: i32,
    /// The encoded properties.
    pub properties: &'a str,
    /// The body, or the encoded messages of a batch.
    pub body: &'a [u8],
    /// Milliseconds since the epoch at the producer.
    pub born_timestamp: i64,
    /// The producer's address.
    pub peer: SocketAddr,
    /// What a plain message does not have.
    pub options: SendOptions<'a>,
}

/// The optional parts of a [`SendRequest`]. The default is one new message to a topic that exists.
#[derive(Debug, Default)]
pub struct SendOptions<'a> {
    /// Whether the body is a batch.
    pub is_batch: bool,
    /// The user's flag.
    pub flag: i32,
    /// The bits of [`rocketmq_codec::message::sys_flag`].
    pub sys_flag: i32,
    /// Failed attempts to consume it, if a consumer sends it back.
    pub reconsume_times: i32,
    /// Replaces the group's limit for `reconsume_times`.
    pub max_reconsume_times: Option<i32>,
    /// The template from which a missing topic is created, usually `TBW102`.
    pub default_topic: &'a str,
    /// Queues of a created topic, no more than its template has.
    pub default_topic_queue_nums: i32,
    /// Whether a created topic is marked as a unit's.
    pub unit_mode: bool,
    /// An earlier attempt may have arrived, at most this long before.
    pub retry_age_ms: Option<u64>,
    /// Its place in its producer's order.
    pub numbered: Option<Numbered<'a>>,
    /// What all requests for one retry or dead letter have in common.
    pub copy_id: Option<&'a str>,
    /// Whether the sender runs no local transaction when a half message turns out to be a duplicate.
    pub skips_committed: bool,
    /// Whether authentication is on, and the sender is no super user.
    pub is_ordinary_user: bool,
    /// The account that a created topic counts for.
    pub account: Option<&'a Arc<Account>>,
}
