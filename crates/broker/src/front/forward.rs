//! Passes the requests that need the master on to it. Apache's clients learn of a new master only when they refresh their routes.
//!
//! Each client connection gets a connection of its own to the master, which the node opens in the client's name. Frames pass through
//! unchanged, so the master checks the client's own signature, keeps their order, and alone responds.

use std::sync::Arc;

use rocketmq_broker_core::ops::quotas::sends::release_responses;
use rocketmq_codec::{Command, Refusal, language_code, request_code, response_code};
use rocketmq_remoting::Connection;
use rocketmq_remoting::reply::{Handled, Responder, field, succeed_empty};
use rocketmq_remoting::task::spawn;

use super::context::{Call, Front, Session};
use super::link::{self, Link};
use crate::cluster::master_location::Place;

/// What becomes of a request.
pub(super) enum Routing {
    /// This broker serves or refuses it.
    Local,
    /// It waits, and so does everything behind it on its connection.
    Wait,
    Forward(Arc<str>),
}

#[inline]
pub(super) fn routing(
    front: &Front,
    connection: &Connection,
    session: &mut Session,
    request: &Command<'_>,
    is_forwardable: impl FnOnce() -> bool,
) -> Routing {
    let place = if connection.is_forwarded() { front.master.place_of_forwarded() } else { front.master.place() };
    if place == Place::Here && session.link.is_none() || !is_forwardable() {
        return Routing::Local;
    }
    // Our client finds a new master at once. What it then sends there would overtake what was forwarded.
    // The master may also be of a release that has no shared frames, and cannot check a session proof.
    let is_from_our_client = request.language == language_code::NODE_JS && !request.is_oneway();
    let follows_masters = is_from_our_client || request.code == request_code::SEND_MESSAGES;
    if front.is_closing() || follows_masters && place != Place::Changing {
        return Routing::Local;
    }
    if let Some(link) = &session.link {
        match &place {
            Place::At(address) if link.leads_to(address) => {
                return if link.has_room() { Routing::Forward(Arc::clone(address)) } else { Routing::Wait };
            }
            // Nothing may overtake the requests on it.
            _ if link.awaits_responses() => return Routing::Wait,
            _ => session.link = None,
        }
    }
    match place {
        Place::Here | Place::Nowhere => Routing::Local,
        Place::Changing => Routing::Wait,
        Place::At(address) => Routing::Forward(address),
    }
}

/// Where a request goes, and its bytes.
pub(super) struct Forwarding<'a> {
    pub(super) master: Arc<str>,
    pub(super) frame: &'a [u8],
}

pub(super) fn forward(call: Call<'_>, Forwarding { master, frame }: Forwarding<'_>) -> Handled {
    let Call { front, connection, session, request, .. } = call;
    let Front { core, refused_oneways, outgoing, .. } = front;
    let open = || Link::open(connection, &core.config().broker_name, master, &front.master, refused_oneways, outgoing);
    session.link.get_or_insert_with(open).push(request, frame)
}

/// The first request of a link: the connection stands for the client at this address from now on.
pub(super) fn forward_for_client(Call { connection, request, out, .. }: Call<'_>) -> Handled {
    let invalid = |remark| Refusal::new(response_code::INVALID_PARAMETER, remark);
    let client = field(request, link::CLIENT_FIELD)?.parse().map_err(|_error| invalid("client must be ip:port"))?;
    if !connection.forward_for(client) {
        return Err(invalid("this connection stands for a client already"));
    }
    succeed_empty(request, out)
}

/// The controller is about to elect another master. The response tells it that nothing would fail or repeat by that.
pub(super) fn prepare_hand_over(Call { front, connection, request, .. }: Call<'_>) -> Handled {
    let (responder, drained) = (Responder::of(connection, request), front.master.yield_role(&front.core));
    release_responses(&front.core);
    spawn(async move {
        match drained.await {
            true => responder.send(&responder.frame(response_code::SUCCESS, None, |_| {})),
            false => responder.refuse(&Refusal::new(response_code::SYSTEM_BUSY, "requests are still in flight")),
        }
    });
    Ok(())
}
