//! An accepted connection that begins with a [tunnel](crate::tunnel)'s message: this server is its entry, or its
//! target.

use std::io::{self, ErrorKind};
use std::sync::atomic::Ordering;
use std::time::Duration;

use futures_util::StreamExt;
use futures_util::stream::FuturesUnordered;
use rocketmq_auth::{NodeProofs, Party};
use rocketmq_codec::excerpt;
use rocketmq_env::{Descriptor, sleep};
use tokio::net::TcpStream;

use super::{CloseKind, Connection, Service, Trust, uptime_ms};
use crate::admission::{Admission, Reservation};
use crate::resolver::{Resolver, name_in};
use crate::tunnel::Destination;
use crate::tunnel::copy::{copy, stalled};
use crate::tunnel::message::{Message, origin_statement, unexpected};

/// Shorter than a client waits for a connection, so that it learns the cause.
const TARGET_TIMEOUT: Duration = Duration::from_secs(2);
const IF_CLOSED: &str = "it closed the connection without a response: it is stopping, or its release has no tunnels";

/// The entry's connection to the target.
struct Onward {
    socket: TcpStream,
    /// What the server has said about the target.
    has_broker: Option<bool>,
    _descriptor: Option<Descriptor>,
}

/// One connection while its tunnel is opened.
pub(super) struct Opening<'a, S> {
    pub(super) connection: &'a Connection,
    pub(super) stream: &'a TcpStream,
    pub(super) service: &'a S,
    pub(super) admission: &'a Admission,
    pub(super) reservation: &'a mut Option<Reservation>,
}

fn refusal(cause: impl Into<String>) -> io::Error {
    io::Error::new(ErrorKind::PermissionDenied, cause.into())
}

impl<S: Service> Opening<'_, S> {
    /// Returns with the connection open if this server is to serve what follows. Otherwise it returns when the tunnel
    /// has ended.
    pub(super) async fn run(mut self) {
        let Self { connection, stream, admission, .. } = self;
        let opened = tokio::select! {
            opened = self.open() => opened,
            () = sleep(&connection.clock, admission.limits.handshake_timeout) => {
                Err(refusal("it was not opened within tlsHandshakeTimeoutMillis"))
            }
        };
        match opened {
            Ok(None) => {}
            Ok(Some(onward)) => self.carry(&onward.socket).await,
            Err(error) => {
                // Best effort: the connection ends either way.
                let _ = Message::Refused { cause: error.to_string() }.write(stream).await;
                // A target that is down is no matter for the audit log.
                let is_refused = matches!(error.kind(), ErrorKind::PermissionDenied | ErrorKind::InvalidData);
                let kind = if is_refused { CloseKind::Refused } else { CloseKind::IoError };
                connection.close_as(kind, &format!("no tunnel: {error}"));
            }
        }
    }

    async fn open(&mut self) -> io::Result<Option<Onward>> {
        let onward = match Message::read(self.stream).await? {
            Message::Open { target } => self.enter(target.as_deref()).await?,
            Message::Relay { target } => {
                self.arrive(&target).await?;
                None
            }
            _ => return Err(unexpected()),
        };
        Message::Opened.write(self.stream).await?;
        Ok(onward)
    }

    /// As the entry.
    async fn enter(&self, target: Option<&str>) -> io::Result<Option<Onward>> {
        let (address, owners) = match self.service.destination(target).map_err(refusal)? {
            Destination::At(address) => (address, None),
            Destination::AtBrokerOf(owners) => (target.unwrap_or_default().to_owned(), Some(owners)),
            Destination::Here { advertised } => {
                Message::Entered { advertised }.write(self.stream).await?;
                return Ok(None);
            }
        };
        // The entry never sees a request, so the tunnel counts for its address, as a lookup does.
        let client = self.connection.peer().ip();
        if let Some(slot) = self.connection.slot() {
            slot.admit(Some((Party::Address(client), client))).map_err(refusal)?;
        }
        Message::Entered { advertised: None }.write(self.stream).await?;
        let connected = async {
            if let Some(owners) = owners {
                self.find_owner(&owners, &address).await?;
            }
            self.connect(&address, target.unwrap_or(&address)).await
        };
        let onward = tokio::select! {
            onward = connected => onward,
            () = sleep(&self.connection.clock, TARGET_TIMEOUT) => Err(ErrorKind::TimedOut.into()),
        };
        match onward {
            Ok(onward) => Ok(Some(onward)),
            Err(error) => Err(io::Error::new(error.kind(), format!("the entry cannot connect to the server: {error}"))),
        }
    }

    /// Succeeds as soon as one of the name servers `owners` runs the broker `target`.
    async fn find_owner(&self, owners: &[String], target: &str) -> io::Result<()> {
        let mut responses: FuturesUnordered<_> = owners.iter().map(|owner| self.connect(owner, target)).collect();
        let mut failure = None;
        while let Some(response) = responses.next().await {
            match response {
                Ok(Onward { has_broker: Some(false), .. }) => {}
                // A node of 0.6.0 does not say, and its brokers have to stay reachable during an upgrade.
                Ok(_) => return Ok(()),
                Err(error) => failure = Some(error),
            }
        }
        Err(failure.unwrap_or_else(|| refusal("no node of the cluster runs a broker at that address")))
    }

    /// Only the client port of one of our servers responds with a challenge, so no other port gets a byte of the
    /// client's.
    async fn connect(&self, address: &str, target: &str) -> io::Result<Onward> {
        let socket = Resolver::system().connect(address).await?.socket;
        let descriptor = self.connection.slot().map(|slot| slot.afford(Descriptor::of(&socket)));
        let descriptor = descriptor.transpose().map_err(refusal)?;
        let relay = Message::Relay { target: target.to_owned() };
        let Message::Challenge { nonce, has_broker } = relay.begin(&socket, IF_CLOSED).await? else {
            return Err(unexpected());
        };
        let client = self.connection.peer();
        let proofs = self.admission.node_proofs.prove(&origin_statement(&nonce, target, client));
        Message::Origin { client, proofs }.write(&socket).await?;
        Message::expect_opened(&socket).await?;
        Ok(Onward { socket, has_broker, _descriptor: descriptor })
    }

    /// As the target.
    async fn arrive(&mut self, target: &str) -> io::Result<()> {
        if let Some((name, _)) = name_in(target)
            && self.service.identity().is_some_and(|identity| identity.is_of_peer(&name))
        {
            return Err(refusal(format!("another server has its address; check the DNS record of {}", excerpt(&name))));
        }
        let nonce = NodeProofs::challenge().ok_or_else(|| io::Error::other("the system has no random numbers"))?;
        let has_broker = Some(self.service.has_broker_at(target));
        Message::Challenge { nonce: nonce.clone(), has_broker }.write(self.stream).await?;
        let Message::Origin { client, proofs } = Message::read(self.stream).await? else { return Err(unexpected()) };
        if !self.admission.node_proofs.verify(&origin_statement(&nonce, target, client), &proofs) {
            // Under the entry's address, the client would get what policies allow that node.
            if self.admission.requires_authentication {
                return Err(refusal("it does not accept the entry as a node: give both the same namesrvCredentials"));
            }
            return Ok(());
        }
        if let Some(reservation) = self.reservation {
            reservation.move_to(client.ip()).map_err(refusal)?;
        }
        self.connection.tunneled_from.get_or_init(|| client);
        if let Some(slot) = self.connection.slot() {
            slot.count_for(Party::Address(client.ip()), client.ip());
        }
        Ok(())
    }

    /// Copies bytes until either side ends.
    async fn carry(self, target: &TcpStream) {
        let Self { connection, stream, admission, reservation, .. } = self;
        let clock = &connection.clock;
        // The entry cannot see whether the client authenticates. By this time the target has closed one that had to and
        // did not.
        connection.raise_trust(Trust::Anonymous);
        let release = async {
            sleep(clock, admission.limits.timeout).await;
            *reservation = None;
            std::future::pending().await
        };
        let requests =
            copy(stream, target, clock, |_| connection.last_read_ms.store(uptime_ms(clock), Ordering::Relaxed));
        let responses = copy(target, stream, clock, |unread_bytes| {
            connection.last_write_ms.store(uptime_ms(clock), Ordering::Relaxed);
            connection.slot().inspect(|slot| slot.set_unread(unread_bytes));
        });
        let ended = tokio::select! {
            biased;
            () = stalled(clock) => Err(io::Error::other("this process was paused, so its requests may be outdated")),
            ended = requests => ended,
            ended = responses => ended,
            never = release => never,
        };
        match ended {
            Ok(()) => connection.close("one end has closed the tunnel"),
            Err(error) => connection.close_as(CloseKind::IoError, &format!("the tunnel failed: {error}")),
        }
    }
}
