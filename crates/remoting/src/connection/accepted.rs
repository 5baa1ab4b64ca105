//! The start of a connection that a server accepted: a tunnel, plain or TLS, and the deadlines until the peer has
//! authenticated.

use std::convert::Infallible;
use std::pin::pin;
use std::sync::Arc;
use std::sync::atomic::Ordering;

use rocketmq_env::panics::contain_async;
use rocketmq_env::sleep_until;
use tokio::net::TcpStream;

use super::tunneled::Opening;
use super::{CloseKind, Connection, Limits, Service};
use crate::admission::{Admission, Reservation};
use crate::tunnel::message::MARK;

/// What a server knows about the peer of a connection. It only lifts limits: every request is still checked on its own.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Trust {
    /// A request that needs no credentials was accepted. The connection has no deadline, but still counts against its address.
    Anonymous = 1,
    /// A request had a valid signature.
    Authenticated = 2,
}

impl Connection {
    /// Records what a request has proved. Cheap enough to call for every request.
    pub fn raise_trust(&self, trust: Trust) {
        if !self.has_trust(trust) {
            self.trust.fetch_max(trust as u8, Ordering::Relaxed);
        }
    }

    pub(super) fn has_trust(&self, trust: Trust) -> bool {
        self.trust.load(Ordering::Relaxed) >= trust as u8
    }

    /// As [`Connection::run`], under the rules of `admission`.
    pub(crate) async fn run_accepted<S: Service>(
        self: Arc<Self>,
        service: Arc<S>,
        limits: Limits,
        admission: &Admission,
        mut reservation: Option<Reservation>,
    ) {
        let Some(socket) = self.socket() else { return };
        service.connected(&self);
        let serve = pin!(async {
            let stream = &*socket.stream;
            let begin = async {
                let mut first_byte = self.peek(stream).await;
                if first_byte == Some(MARK) {
                    let opening = Opening {
                        connection: &self,
                        stream,
                        service: &*service,
                        admission,
                        reservation: &mut reservation,
                    };
                    // Boxed, so that other connections do not pay for its state.
                    Box::pin(opening.run()).await;
                    first_byte = self.peek(stream).await;
                }
                if let Some(first_byte) = first_byte {
                    self.detect_tls(stream, first_byte, admission).await;
                }
            };
            tokio::select! {
                () = begin => {}
                // No frame was sent yet, so this is a close or a shutdown.
                () = self.changed.notified() => self.close("the server is shutting down"),
            }
            let pre_auth = reservation
                .take()
                .map(|reservation| PreAuth { reservation, ends_with_handshake: !admission.requires_authentication });
            tokio::select! {
                biased;
                never = self.handshake_deadline(admission) => match never {},
                reason = self.serve(stream, &*service, limits, pre_auth) => reason,
            }
        });
        let reason = tokio::select! {
            biased;
            never = self.authentication_deadline(admission) => match never {},
            // Contained, or a request that hits a bug would stop each server that its client retries it on.
            served = contain_async(serve) => served.unwrap_or_else(|panic| {
                self.close_as(CloseKind::Refused, &panic);
                panic
            }),
        };
        if self.close_kind() == CloseKind::Refused {
            admission.log_refusal(self.peer, &reason);
        }
        service.disconnected(&self, &reason);
    }

    /// Waits for the next byte and leaves it in the socket. `None` if the connection is closed.
    async fn peek(&self, stream: &TcpStream) -> Option<u8> {
        if !self.is_open() {
            return None;
        }
        let mut next = [0];
        match stream.peek(&mut next).await {
            Ok(0) => self.close(super::PEER_CLOSED_UNHEARD),
            Err(error) => self.close_as(CloseKind::IoError, &format!("read failed: {error}")),
            Ok(_) => return Some(next[0]),
        }
        None
    }

    /// Tells TLS from plain text (`NettyRemotingServer.HandshakeHandler`). Closes the connection unless its kind is
    /// allowed.
    async fn detect_tls(&self, stream: &TcpStream, first_byte: u8, admission: &Admission) {
        match admission.tls.accept(first_byte).await {
            Ok(session) => {
                self.encrypted.store(session.is_some(), Ordering::Release);
                self.outbound.lock().tls = session.map(Box::new);
            }
            Err(cause) => {
                // Closing with unread bytes would reset the connection, which clients report as a network failure.
                let _ = stream.try_read(&mut vec![0; 64 * 1024]);
                self.close_as(CloseKind::Refused, &cause);
            }
        }
    }

    async fn handshake_deadline(&self, admission: &Admission) -> Infallible {
        if self.is_encrypted() {
            sleep_until(&self.clock, self.clock.uptime().saturating_add(admission.limits.handshake_timeout)).await;
            if self.is_handshaking() {
                self.close_as(CloseKind::Refused, "its TLS handshake exceeded tlsHandshakeTimeoutMillis");
            }
        }
        std::future::pending().await
    }

    async fn authentication_deadline(&self, admission: &Admission) -> Infallible {
        if admission.is_restricted() {
            sleep_until(&self.clock, self.clock.uptime().saturating_add(admission.limits.timeout)).await;
            if !self.has_trust(Trust::Anonymous) {
                self.close_as(CloseKind::Refused, "it did not authenticate within unauthenticatedTimeoutMillis");
            }
        }
        std::future::pending().await
    }

    fn is_handshaking(&self) -> bool {
        self.outbound.lock().tls.as_ref().is_some_and(|tls| tls.is_handshaking())
    }
}

/// The limits of a connection that has not authenticated.
pub(super) struct PreAuth {
    reservation: Reservation,
    /// The server has no users, so TLS is all that it requires.
    ends_with_handshake: bool,
}

impl PreAuth {
    /// Accounts for the connection's buffers. Returns `None` once the limits no longer apply; the error says which is exceeded.
    pub(super) fn check(mut self, connection: &Connection, buffered_bytes: usize) -> Result<Option<Self>, String> {
        if self.ends_with_handshake && !connection.is_handshaking() {
            connection.raise_trust(Trust::Authenticated);
        }
        if connection.has_trust(Trust::Authenticated) {
            return Ok(None);
        }
        self.reservation.resize(buffered_bytes)?;
        Ok(Some(self))
    }
}
