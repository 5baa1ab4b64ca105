//! What a server does with the first frames of a connection, before its service gets them.

use std::sync::Arc;

use rocketmq_codec::{Refusal, response_code};
use rocketmq_env::panics::injection_point;

use crate::burst::Burst;
use crate::connection::{Connection, Service};
use crate::identity::{Identity, asks_for_compression, is_greeting};
use crate::pool::Slot;
use crate::tunnel::Destination;

/// Passes on the connections that meant this server and have a place in its pool.
pub(crate) struct Reception<S>(pub(crate) Arc<S>);

#[derive(Debug, Clone, Default)]
pub(crate) enum Stage {
    /// Its first frame has not arrived.
    #[default]
    New,
    /// Its first request has not arrived.
    Greeted,
    Served,
    /// Its requests are dropped until it closes the connection. Closing it here would reset it, and could lose the verdict.
    Misdirected,
    /// The requests that have arrived get this response, and then it is closed.
    Refused(Refusal),
}

impl<S: Service> Reception<S> {
    /// Responds to the first frame of a connection if it is a [greeting](crate::identity).
    fn greet(&self, connection: &Connection, burst: &mut Burst<'_>) -> Stage {
        let Some(first) = burst.next_command() else { return Stage::New };
        if !is_greeting(&first) {
            burst.put_back();
            return Stage::Greeted;
        }
        if asks_for_compression(&first) && self.0.allows_compression() {
            connection.start_compression();
        }
        match self.0.identity().map(|identity| identity.judge(&first, burst.reply)) {
            Some(Ok(false)) => Stage::Misdirected,
            // A verdict that does not fit a frame is none.
            None | Some(Ok(true) | Err(_)) => Stage::Greeted,
        }
    }

    fn admit(&self, connection: &Arc<Connection>, burst: &mut Burst<'_>) -> Stage {
        let Some(request) = burst.next_command() else { return Stage::Greeted };
        burst.put_back();
        let was_admitted = is_admitted(connection);
        if let Some(Err(cause)) = connection.slot().map(|slot| slot.admit(self.0.sender(connection, &request))) {
            connection.finish();
            return Stage::Refused(Refusal::new(response_code::SYSTEM_BUSY, cause));
        }
        if !was_admitted {
            self.0.connected(connection);
        }
        Stage::Served
    }
}

fn is_admitted(connection: &Connection) -> bool {
    connection.slot().is_none_or(Slot::is_admitted)
}

impl<S: Service> Service for Reception<S> {
    type Session = (Stage, S::Session);

    fn serve(&self, connection: &Arc<Connection>, (stage, session): &mut Self::Session, burst: &mut Burst<'_>) {
        injection_point("request");
        if matches!(stage, Stage::New) {
            *stage = self.greet(connection, burst);
        }
        if matches!(stage, Stage::Greeted) {
            *stage = self.admit(connection, burst);
        }
        match stage {
            Stage::New | Stage::Greeted => {}
            Stage::Served => self.0.serve(connection, session, burst),
            Stage::Misdirected => while burst.next_command().is_some() {},
            Stage::Refused(refusal) => {
                while let Some(request) = burst.next_command() {
                    if !request.is_oneway() && !request.is_response() {
                        refusal.write(burst.reply, request.serialize_type, request.opaque);
                    }
                }
            }
        }
    }

    fn after_burst(&self, connection: &Arc<Connection>, (stage, session): &mut Self::Session) {
        if matches!(stage, Stage::Served) {
            self.0.after_burst(connection, session);
        }
    }

    fn identity(&self) -> Option<Identity> {
        self.0.identity()
    }

    fn destination(&self, target: Option<&str>) -> Result<Destination, String> {
        self.0.destination(target)
    }

    fn has_broker_at(&self, address: &str) -> bool {
        self.0.has_broker_at(address)
    }

    fn connected(&self, connection: &Arc<Connection>) {
        if is_admitted(connection) {
            self.0.connected(connection);
        }
    }

    fn disconnected(&self, connection: &Arc<Connection>, reason: &str) {
        if is_admitted(connection) {
            self.0.disconnected(connection, reason);
        }
    }
}
