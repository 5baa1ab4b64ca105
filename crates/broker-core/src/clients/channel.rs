//! The core's protocol-independent interface to a client's connection.

use std::collections::BTreeMap;
use std::fmt;
use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::AtomicBool;

use rocketmq_auth::{Actions, Holder, Resource};
use rocketmq_codec::body::MessageQueueKey;
use rocketmq_codec::header::{
    CheckTransactionStateRequestHeader, NotifyUnsubscribeLiteRequestHeader, ResetOffsetRequestHeader,
};
use rocketmq_codec::{Refusal, excerpt, response_code};

use crate::quota::Account;

/// A client with more unread bytes than this is sent nothing more for now.
pub const CONGESTED_BYTES: usize = 4 * 1024 * 1024;

/// A connection to a client. A front end downcasts it to its own connection type.
pub trait ClientChannel: std::any::Any + Send + Sync + fmt::Debug {
    /// Unique within the process.
    fn id(&self) -> u64;
    /// The client's address.
    fn peer(&self) -> SocketAddr;
    /// Whom its share of a pool counts for.
    fn holder(&self) -> Holder;
    /// False once it is closed.
    fn is_open(&self) -> bool;
    /// Set once it is closed.
    fn closed_flag(&self) -> Arc<AtomicBool>;
    /// Bytes that the client has not read yet.
    fn outbound_bytes(&self) -> usize;
    /// Closes it.
    fn close(&self, reason: &str);
    /// Sends a notification, which has no response.
    fn notify(&self, notification: &Notification<'_>);
    /// Checks the credentials that the channel was created with against the current users and policies.
    fn authorize(&self, resource: Resource<'_>, actions: Actions) -> Result<(), Refusal>;
    /// Whether its user may still be a member of a group. A new password alone evicts nobody, so that rotating it causes no
    /// rebalance.
    fn may_stay_in(&self, group: &str) -> bool;

    /// The user that the channel was created for; `None` without authentication.
    fn user(&self) -> Option<&str> {
        None
    }

    /// The account of the user that the channel was created for, if quotas can apply to it.
    fn account(&self) -> Option<&Arc<Account>> {
        None
    }

    /// Whether it acts on [`Notification::MembersChanged`].
    fn rebalances(&self) -> bool;

    /// A pop has taken messages for it, which follow when their checkpoint is durable.
    fn expect_messages(&self) {}

    /// Whether the client has so much unread data that it should be sent nothing more for now.
    fn is_congested(&self) -> bool;
}

/// Requests that the broker initiates to clients.
#[derive(Debug)]
pub enum Notification<'a> {
    /// The members of this group changed: rebalance.
    MembersChanged(&'a str),
    /// Asks for the outcome of a transaction; has the half message as a record.
    CheckTransaction(CheckTransactionStateRequestHeader<'a>, &'a [u8]),
    /// Another member of an exclusive group has taken a lite topic.
    LiteTopicTaken(NotifyUnsubscribeLiteRequestHeader<'a>),
    /// Continue at other offsets.
    ResetOffsets {
        /// The administrator's request.
        reset: &'a ResetOffsetRequestHeader<'a>,
        /// The new offsets.
        offsets: &'a BTreeMap<MessageQueueKey, i64>,
        /// The request marks the members as C++ clients, which need a different format.
        for_cpp: bool,
    },
}

/// One client on one connection (`broker/client/ClientChannelInfo.java`).
#[derive(Debug, Clone)]
pub struct ClientChannelInfo {
    /// Its connection.
    pub connection: Arc<dyn ClientChannel>,
    /// Its self-assigned id, such as `10.0.0.1@12345#7`.
    pub client_id: String,
    /// Language code.
    pub language: u8,
    /// Protocol version.
    pub version: i32,
    /// Wall time of its last heartbeat on the connection clock, in milliseconds.
    pub last_update_ms: i64,
}

/// Refuses a request on `channel` in the name of a group's member that another user has connected as `member`.
pub(crate) fn refuse_id_of_another_user(
    member: Option<&Arc<dyn ClientChannel>>,
    channel: &dyn ClientChannel,
    (group, client_id): (&str, &str),
) -> Result<(), Refusal> {
    // A client may change its credentials while it is connected.
    if !member.is_some_and(|member| member.user() != channel.user() && member.id() != channel.id() && member.is_open())
    {
        return Ok(());
    }
    let group = excerpt(group);
    let client_id = excerpt(client_id);
    let remark = format!(
        "another user's member of group {group} has the client id {client_id}; give this client another instanceName"
    );
    Err(Refusal::new(response_code::ILLEGAL_OPERATION, remark))
}

/// Fails if any of the clients is too old to support the request.
pub fn refuse_older_than(version: i32, clients: &[ClientChannelInfo]) -> Result<(), Refusal> {
    let Some(client) = clients.iter().find(|client| client.version < version) else { return Ok(()) };
    let (client_id, has) = (&client.client_id, client.version);
    let remark = format!("the client {client_id} does not support this feature. version={has}, needed is {version}");
    Err(Refusal::new(response_code::SYSTEM_ERROR, remark))
}
