//! Whose a connection is, by its first request.

use std::net::{IpAddr, SocketAddr};

use rocketmq_auth::{Actions, Party, Resource};
use rocketmq_codec::{Command, request_code};
use rocketmq_remoting::Connection;

use super::context::Front;
use super::link::CLIENT_FIELD;

/// The party and the client's address. `None` if the gate will refuse the request's credentials.
pub(super) fn sender(front: &Front, connection: &Connection, request: &Command<'_>) -> Option<(Party, IpAddr)> {
    let (config, users, address) = (front.access.config(), front.access.users(), connection.peer().ip());
    let mut user = None;
    if config.authentication_enabled {
        let Ok(signer) = users.authenticate(request.access_key(), |key| key.verify(request)) else {
            // Controllers do not sign their hint.
            let is_open = request.code == request_code::NOTIFY_BROKER_ROLE_CHANGED
                || config.authentication_whitelist.contains(&request.code);
            return is_open.then_some((Party::Address(address), address));
        };
        user = Some(signer);
    }
    let may_be_node = || {
        let settings = front.core.config();
        let cluster = Resource::cluster(&settings.broker_cluster_name);
        let checked = user.filter(|_| config.authorization_enabled);
        checked.is_none_or(|user| user.authorize(cluster, Actions::UPDATE, address).is_ok())
    };
    if request.code == request_code::FORWARD_FOR_CLIENT && may_be_node() {
        let client: SocketAddr = request.ext.get(CLIENT_FIELD)?.parse().ok()?;
        return Some((Party::Address(client.ip()), client.ip()));
    }
    let is_node = is_of_nodes(request.code) && may_be_node();
    Some((if is_node { Party::Nodes } else { Party::of(user.map(|user| user.name()), address) }, address))
}

/// The requests with which another replica or a controller may begin.
fn is_of_nodes(code: i32) -> bool {
    use request_code::*;
    matches!(
        code,
        EXCHANGE_BROKER_HA_INFO
            | NOTIFY_BROKER_ROLE_CHANGED
            | PREPARE_HAND_OVER
            | GET_ALL_TOPIC_CONFIG
            | GET_ALL_SUBSCRIPTIONGROUP_CONFIG
            | GET_ALL_CONSUMER_OFFSET
            | GET_ALL_DELAY_OFFSET
            | GET_ALL_MESSAGE_REQUEST_MODE
            | GET_TIMER_CHECK_POINT
            | AUTH_LIST_USER
    )
}
