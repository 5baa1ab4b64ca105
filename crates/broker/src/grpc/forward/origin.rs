//! Whose call a forwarded call is. It has the client's own signature; the node that forwards it vouches only for the client's address.

use std::net::SocketAddr;

use hyper::HeaderMap;
use hyper::header::{HeaderName, HeaderValue};
use rocketmq_auth::{Actions, Resource, User};

use crate::grpc::context::{Call, Grpc, credentials, header};
use crate::grpc::proto::{ClientType, Code, Status};
use crate::grpc::status::Outcome;

const CLIENT: &str = "x-mq-forwarded-for";
const BROKER: &str = "x-mq-forwarded-to";
const NODE: &str = "x-mq-forwarded-by";
/// A master that has not seen a consumer's settings would create an ordinary group for it.
const LITE: &str = "x-mq-forwarded-lite";
const TIMEOUT: &str = "grpc-timeout";
/// A timeout has at most eight digits.
const MAX_TIMEOUT_MS: u128 = 99_999_999;

/// No header can have a line break, so the signature of this is good for nothing else.
fn vouched(client: &str, headers: &HeaderMap) -> String {
    format!("forwarded for\n{client}\n{}", header(headers, "authorization").unwrap_or_default())
}

/// The headers with which a call goes to the master of `broker`.
pub(super) fn headers(call: &Call, method: &str, broker: &str) -> Result<HeaderMap, hyper::http::Error> {
    let (mut headers, client) = (call.headers.clone(), call.peer.to_string());
    let node = call.grpc.dialer.outgoing.signer.as_ref().map(|signer| {
        let signature = signer.sign_hex(vouched(&client, &headers).as_bytes());
        format!("MQv2-HMAC-SHA1 Credential={}, Signature={signature}", signer.access_key())
    });
    let time_left = call.time_left().filter(|_| method == call.method);
    let timeout = time_left.map(|left| format!("{}m", left.as_millis().min(MAX_TIMEOUT_MS)));
    let own = [(CLIENT, Some(client)), (BROKER, Some(broker.to_owned())), (NODE, node), (TIMEOUT, timeout)];
    let lite = (method == "ReceiveMessage" && is_lite_caller(call)).then(|| "true".to_owned());
    for (name, value) in own.into_iter().chain([(LITE, lite), ("content-length", None)]) {
        match value {
            Some(value) => headers.insert(HeaderName::from_static(name), HeaderValue::try_from(value)?),
            None => headers.remove(name),
        };
    }
    Ok(headers)
}

/// The broker for which another node has forwarded a call; `None` for a client's own call.
pub(in crate::grpc) fn addressee(headers: &HeaderMap) -> Option<&str> {
    header(headers, BROKER)
}

/// Whether the caller has said that it is a lite consumer, here or to the node that forwards the call.
pub(in crate::grpc) fn is_lite_caller(call: &Call) -> bool {
    let client_type = call.grpc.clients.get(&call.client).and_then(|client| client.state.lock().client_type);
    call.headers.contains_key(LITE) || client_type.is_some_and(ClientType::is_lite)
}

/// The address of the client of a call that came from `peer`. `user` has signed the call.
///
/// # Errors
/// If the user's permissions depend on that address, and no node with Update on the cluster vouches for it.
pub(in crate::grpc) fn client_address(
    grpc: &Grpc,
    headers: &HeaderMap,
    peer: SocketAddr,
    user: Option<&User>,
) -> Outcome<SocketAddr> {
    let Some(client) = header(headers, CLIENT) else { return Ok(peer) };
    let is_vouched = || {
        let ((node, signature), users) = (credentials(header(headers, NODE).unwrap_or_default()), grpc.access.users());
        let node = users.authenticate(node, |key| key.verify_hex(vouched(client, headers).as_bytes(), signature));
        let config = grpc.core.config();
        let cluster = Resource::cluster(&config.broker_cluster_name);
        node.is_ok_and(|node| node.authorize(cluster, Actions::UPDATE, peer.ip()).is_ok())
    };
    match user {
        Some(user) if !is_vouched() => {
            if !(user.depends_on_address() && grpc.access.config().authorization_enabled) {
                return Ok(peer);
            }
            let message = format!(
                "the policies of User:{} name addresses, and broker {} does not trust the node at {} that forwarded the call; \
                 give both the same innerClientAuthenticationCredentials",
                user.name(),
                grpc.broker_name,
                peer.ip()
            );
            Err(Status::new(Code::Unauthorized, message))
        }
        _ => client.parse().map_err(|_error| Status::new(Code::BadRequest, format!("{CLIENT} must be ip:port"))),
    }
}
