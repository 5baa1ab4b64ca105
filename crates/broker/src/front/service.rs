//! Serves the requests of a connection: table, gate, handler.

use std::net::IpAddr;
use std::sync::Arc;

use rocketmq_auth::{AuditKind, Party};
use rocketmq_broker_core::event::BrokerEvent;
use rocketmq_broker_core::ops::backlog::would_block;
use rocketmq_broker_core::ops::clients::heartbeat::forget_clients;
use rocketmq_broker_core::ops::send::wake_consumers;
use rocketmq_broker_core::ops::traffic::{self, RequestTimer};
use rocketmq_codec::{Command, language_code, request_code};
use rocketmq_env::sleep_until;
use rocketmq_remoting::{Acceptance, Burst, CloseKind, Connection, Identity, Service, coalescing};

use super::blocking::{serve_in_lane, serve_in_order};
use super::channel::RemotingChannel;
use super::context::{Call, Front, ReplyTo, Session};
use super::drain::note_client;
use super::forward::{Forwarding, Routing, routing};
use super::gate::admit;
use super::pop_ack::record_acks;
use super::reply_message::store_replies;
use super::send::store_batch;
use super::send_reply::refuse_send;
use super::served::served;
use super::table::{Class, row_of};

impl Front {
    fn serve_burst(&self, connection: &Arc<Connection>, session: &mut Session, burst: &mut Burst<'_>) {
        let core = &self.core;
        let timer = RequestTimer::start(core);
        session.is_measured = timer.is_some();
        let mut blocked = None;
        while let Some(request) = &burst.next_command() {
            if request.is_response() {
                self.client_calls.answered(connection, request);
                continue;
            }
            // Its client will send it again, so it must have no effect.
            if connection.is_half_closed() && !request.is_oneway() {
                continue;
            }
            let row = row_of(request);
            let is_send = row.as_ref().is_some_and(|row| row.class == Class::Send);
            // Any other request sees what was sent before it.
            if (!is_send || session.batch.is_full()) && !store_batch(self, connection, session, burst.reply) {
                burst.repeat();
                break;
            }
            let is_forwardable = || row.as_ref().is_some_and(|row| row.is_forwarded);
            let forwarding = match routing(self, connection, session, request, is_forwardable) {
                Routing::Local => None,
                Routing::Forward(master) => Some(Forwarding { master, frame: burst.last_frame() }),
                Routing::Wait => {
                    burst.defer(self.master.pause());
                    break;
                }
            };
            let (before, is_local) = (burst.reply.len(), forwarding.is_none());
            if request.code == request_code::HEART_BEAT || is_forwardable() {
                note_client(core, connection, session, request, is_local);
            }
            let call = Call { front: self, core, connection, session, request, out: burst.reply, user: None };
            let mut handled = admit(call, row.as_ref(), forwarding);
            // What a send costs follows from its bytes, which one read bounds.
            if !is_send {
                burst.pause_if_turn_is_over();
            }
            if let Some(lane) = session.lane.take() {
                handled = serve_in_lane(self, connection, lane, burst);
                if handled.is_ok() {
                    continue;
                }
            }
            if std::mem::take(&mut session.is_unfinished) {
                burst.repeat();
                break;
            }
            if let Some(until) = session.quotas.pause.take() {
                burst.defer(sleep_until(core.connection_clock(), until));
                break;
            }
            if is_leaving_producer(request) {
                self.refused_oneways.notices.flush(connection);
                // The master may have refused what was forwarded to it, so the response has to follow its notices.
                if session.link.as_ref().is_some_and(|link| link.push(request, burst.last_frame()).is_ok()) {
                    burst.reply.truncate(before);
                    handled = Ok(());
                }
            }
            if handled.is_err() || request.is_oneway() {
                burst.reply.truncate(before);
            }
            if would_block(&handled) || session.blocked_entry.is_some() {
                (blocked, handled) = (Some(burst.last_frame()), Ok(()));
                burst.pause();
            }
            if let Err(refusal) = &handled {
                tracing::debug!(request = request.code, peer = %connection.peer(), code = refusal.code, "request refused");
                if request.is_oneway() {
                    self.refused_oneways.note_request(connection, request, refusal);
                } else if is_send {
                    refuse_send(core, connection, session, refusal, ReplyTo::of(request), burst.reply);
                } else {
                    refusal.write(burst.reply, request.serialize_type, request.opaque);
                }
            }
            if timer.is_some() && is_local {
                session.served.extend(served(request, &handled, burst.reply.get(before..).unwrap_or_default()));
            }
        }
        record_acks(core, connection, session, burst.reply);
        store_replies(self, connection, session);
        if blocked.is_some() || !store_batch(self, connection, session, burst.reply) {
            burst.wait_for(serve_in_order(self, connection, session, blocked));
        }
        if let Some(timer) = timer {
            timer.record(&session.served);
            session.served.clear();
        }
    }
}

impl Service for Front {
    type Session = Session;

    fn serve(&self, connection: &Arc<Connection>, session: &mut Session, burst: &mut Burst<'_>) {
        // The replies of a burst reach each requester with one write.
        coalescing(|| self.serve_burst(connection, session, burst));
    }

    fn after_burst(&self, _: &Arc<Connection>, session: &mut Session) {
        coalescing(|| wake_consumers(&self.core, &mut session.records));
    }

    fn sender(&self, connection: &Connection, request: &Command<'_>) -> Option<(Party, IpAddr)> {
        super::sender::sender(self, connection, request)
    }

    fn identity(&self) -> Option<Identity> {
        let config = self.core.config();
        let host = config.advertised_host();
        let mut peers = config.replication.controllers.clone();
        // A peer's machine may forward the outside port. Its name then leads here by design.
        if let Some(outside) = &config.outside_address {
            let is_gateway = |name: &str| name.eq_ignore_ascii_case(&outside.host) && !name.eq_ignore_ascii_case(&host);
            peers.retain(|peer| !peer.rsplit_once(':').is_some_and(|(name, _)| is_gateway(name)));
        }
        Some(Identity { host: Some(host), peers })
    }

    fn allows_compression(&self) -> bool {
        self.core.config().wire_compression
    }

    fn acceptance(&self, change: Acceptance) {
        self.core.config().events.emit(match change {
            Acceptance::Refused { cause } => BrokerEvent::ConnectionsRefused { cause },
            Acceptance::Resumed => BrokerEvent::ConnectionsResumed,
        });
    }

    fn connected(&self, connection: &Arc<Connection>) {
        tracing::debug!(peer = %connection.peer(), "connection opened");
        traffic::connected(&self.core);
    }

    fn disconnected(&self, connection: &Arc<Connection>, reason: &str) {
        let (peer, kind) = (connection.peer(), connection.close_kind());
        tracing::debug!(%peer, reason, "connection closed");
        traffic::disconnected(
            &self.core,
            kind == CloseKind::Idle,
            matches!(kind, CloseKind::IoError | CloseKind::MalformedFrame),
        );
        self.client_calls.disconnected(connection);
        self.snapshots.disconnected(connection);
        forget_clients(&self.core, &*RemotingChannel::of(connection));
        if kind == CloseKind::MalformedFrame && self.audit.admits(AuditKind::Refusal) {
            self.core
                .config()
                .events
                .emit(BrokerEvent::ConnectionRefused { peer: peer.to_string(), cause: reason.to_owned() });
        }
    }
}

/// Whether a producer of this package's client unregisters. After the response it takes no more notices.
#[inline]
fn is_leaving_producer(request: &Command<'_>) -> bool {
    request.code == request_code::UNREGISTER_CLIENT
        && request.language == language_code::NODE_JS
        && request.ext.get("producerGroup").is_some()
}
