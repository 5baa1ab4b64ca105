//! A remoting connection as the core sees it (`broker/client/net/Broker2Client.java`).

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicI32, Ordering};

use rocketmq_auth::{Actions, Holder, Resource, User};
use rocketmq_broker_core::clients::channel::{CONGESTED_BYTES, ClientChannel, Notification};
use rocketmq_broker_core::quota::Account;
use rocketmq_codec::body::MessageQueueKey;
use rocketmq_codec::header::{NotifyConsumerIdsChangedRequestHeader, ResetOffsetRequestHeader};
use rocketmq_codec::{EncodeHeader, FLAG_ONEWAY, FrameWriter, Head, Refusal, SerializeType, json, request_code};
use rocketmq_remoting::Connection;
use serde::Serialize;

use crate::identity::Identity;

/// The core's handle of a connection.
#[derive(Debug)]
pub(crate) struct RemotingChannel {
    connection: Arc<Connection>,
    /// `None` without authentication.
    identity: Option<Identity>,
}

impl RemotingChannel {
    pub(super) fn of(connection: &Arc<Connection>) -> Arc<dyn ClientChannel> {
        Arc::new(Self { connection: Arc::clone(connection), identity: None })
    }

    pub(super) fn with_identity(connection: &Arc<Connection>, identity: Identity) -> Arc<dyn ClientChannel> {
        Arc::new(Self { connection: Arc::clone(connection), identity: Some(identity) })
    }

    /// `None` for a channel of another front end.
    pub(super) fn connection_of(channel: &dyn ClientChannel) -> Option<&Arc<Connection>> {
        Some(&(channel as &dyn std::any::Any).downcast_ref::<Self>()?.connection)
    }

    fn send_oneway(&self, code: i32, header: &impl EncodeHeader, body: &[u8]) {
        let mut request = Vec::with_capacity(256 + body.len());
        let head = Head { flag: FLAG_ONEWAY, ..Head::request(code, next_opaque()) };
        let mut frame = FrameWriter::begin(&mut request, SerializeType::Json, head);
        frame.header(header);
        frame.begin_body().extend_from_slice(body);
        match frame.finish() {
            Ok(()) => self.connection.send(&request),
            Err(error) => {
                tracing::warn!(code, peer = %self.connection.peer(), %error, "a request to a client cannot be encoded")
            }
        }
    }
}

impl ClientChannel for RemotingChannel {
    fn id(&self) -> u64 {
        self.connection.id()
    }

    fn peer(&self) -> SocketAddr {
        self.connection.peer()
    }

    fn holder(&self) -> Holder {
        self.connection.holder()
    }

    fn is_open(&self) -> bool {
        self.connection.is_open()
    }

    fn outbound_bytes(&self) -> usize {
        self.connection.outbound_bytes()
    }

    fn is_congested(&self) -> bool {
        self.outbound_bytes() > CONGESTED_BYTES || self.connection.exceeds_share()
    }

    fn close(&self, reason: &str) {
        self.connection.close(reason);
    }

    fn closed_flag(&self) -> Arc<AtomicBool> {
        self.connection.closed_flag()
    }

    fn rebalances(&self) -> bool {
        true
    }

    fn authorize(&self, resource: Resource<'_>, actions: Actions) -> Result<(), Refusal> {
        self.identity.as_ref().map_or(Ok(()), |identity| Ok(identity.authorize(resource, actions, self.peer().ip())?))
    }

    fn user(&self) -> Option<&str> {
        self.identity.as_ref()?.user.as_deref().map(User::name)
    }

    fn account(&self) -> Option<&Arc<Account>> {
        self.identity.as_ref()?.account.as_ref()
    }

    fn may_stay_in(&self, group: &str) -> bool {
        self.identity.as_ref().is_none_or(|identity| identity.may_keep(Resource::group(group), self.peer().ip()))
    }

    fn notify(&self, notification: &Notification<'_>) {
        match *notification {
            Notification::MembersChanged(group) => {
                let header = NotifyConsumerIdsChangedRequestHeader { consumer_group: group.into() };
                self.send_oneway(request_code::NOTIFY_CONSUMER_IDS_CHANGED, &header, &[]);
            }
            Notification::CheckTransaction(ref header, record) => {
                self.send_oneway(request_code::CHECK_TRANSACTION_STATE, header, record)
            }
            Notification::LiteTopicTaken(ref header) => {
                self.send_oneway(request_code::NOTIFY_UNSUBSCRIBE_LITE, header, &[])
            }
            Notification::ResetOffsets { reset, offsets, for_cpp } => {
                let body = if for_cpp {
                    let entries = offsets.iter().map(|(MessageQueueKey(queue), &offset)| MessageQueueForC {
                        broker_name: &queue.broker_name,
                        offset,
                        queue_id: queue.queue_id,
                        topic: &queue.topic,
                    });
                    json::to_vec(&ResetOffsetBodyForC { offset_table: entries.collect() })
                } else {
                    json::to_vec(&ResetOffsetBody { offset_table: offsets })
                };
                let header = ResetOffsetRequestHeader { queue_id: -1, offset: None, is_force: false, ..reset.clone() };
                self.send_oneway(request_code::RESET_CONSUMER_CLIENT_OFFSET, &header, &body);
            }
        }
    }
}

/// The opaque of the next request to a client.
pub(super) fn next_opaque() -> i32 {
    static NEXT: AtomicI32 = AtomicI32::new(0);
    NEXT.fetch_add(1, Ordering::Relaxed) & i32::MAX
}

/// Body of 220 and of the response to 222 (`ResetOffsetBody.java`).
#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct ResetOffsetBody<'a> {
    pub(super) offset_table: &'a BTreeMap<MessageQueueKey, i64>,
}

/// The same in the format of C++ clients (`ResetOffsetBodyForC.java`).
#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct ResetOffsetBodyForC<'a> {
    offset_table: Vec<MessageQueueForC<'a>>,
}

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct MessageQueueForC<'a> {
    broker_name: &'a str,
    offset: i64,
    queue_id: i32,
    topic: &'a str,
}
