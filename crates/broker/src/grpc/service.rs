//! The method table, and the gate that every call passes: identity, connections, client id, shutdown. Handlers check permissions and find the
//! master, because the resources are in the request's message.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use futures_util::FutureExt;
use futures_util::future::BoxFuture;
use hyper::body::Incoming;
use hyper::{HeaderMap, Request};
use rocketmq_broker_core::limits::MAX_CLIENT_ID_BYTES;
use rocketmq_broker_core::ops::admin::cluster::check_admitted;
use rocketmq_codec::language_code;

use super::client::ClientKey;
use super::context::{Call, Connection, Grpc, SERVICE, credentials, header};
use super::forward::origin;
use super::framing::{MAX_REQUEST_BYTES, Response, decode, read_message, unary};
use super::proto::StatusResponse;
use super::status::{Outcome, ensure};
use super::{ack, lite, membership, receive, route, send, telemetry, transaction};
use crate::cluster::master_location::Place;
use crate::identity::Identity;

#[derive(Clone, Copy, PartialEq, Eq)]
enum Class {
    /// Moves messages. Refused during a shutdown.
    Data,
    /// Served by any broker until the connection closes.
    Control,
}

type Handler = fn(Call, Class, Incoming) -> BoxFuture<'static, Outcome<Response>>;

/// A handler that reads a request and responds to it.
macro_rules! handler {
    ($read:path, |$call:ident, $request:ident| $respond:expr) => {
        |$call, class, body| {
            async move {
                let $request = $read(&$call, body).await?;
                // The role may have begun to change while the request arrived.
                match check_addressee(&$call.grpc, class, &$call.headers) {
                    Ok(()) => $respond,
                    Err(refusal) => Ok(refusal.into_http()),
                }
            }
            .boxed()
        }
    };
}

/// A handler for a function from a request message to a response message.
macro_rules! unary {
    ($function:path) => {
        unary!(read, $function)
    };
    ($read:path, $function:path) => {
        handler!($read, |call, request| Ok(unary(&call.connection, &$function(&call, request).await?)))
    };
}

const METHODS: &[(&str, Class, Handler)] = &[
    ("SendMessage", Class::Data, unary!(send::read, send::send)),
    ("AckMessage", Class::Data, unary!(ack::ack)),
    ("ReceiveMessage", Class::Data, handler!(read, |call, request| receive::receive(&call, request).await)),
    ("ChangeInvisibleDuration", Class::Data, unary!(ack::change_invisible_duration)),
    ("ForwardMessageToDeadLetterQueue", Class::Data, unary!(ack::forward_to_dead_letter_queue)),
    ("EndTransaction", Class::Data, unary!(transaction::end)),
    ("RecallMessage", Class::Data, unary!(send::recall)),
    ("SyncLiteSubscription", Class::Data, unary!(lite::sync)),
    ("QueryRoute", Class::Control, unary!(route::query_route)),
    ("QueryAssignment", Class::Control, unary!(route::query_assignment)),
    ("Heartbeat", Class::Control, unary!(membership::heartbeat)),
    ("NotifyClientTermination", Class::Control, unary!(membership::terminate)),
    ("Telemetry", Class::Control, |call, _, body| async move { telemetry::open(call, body) }.boxed()),
];

/// These finish what a client has begun, so no quota refuses them.
const FINISHING: [&str; 5] = [
    "AckMessage",
    "ChangeInvisibleDuration",
    "ForwardMessageToDeadLetterQueue",
    "EndTransaction",
    "NotifyClientTermination",
];

static CALLS: AtomicU64 = AtomicU64::new(0);

async fn read<M: prost::Message + Default>(call: &Call, body: Incoming) -> Outcome<M> {
    decode(read_message(call, body, MAX_REQUEST_BYTES).await?)
}

/// The headers are checked at once, so that no message of an unauthenticated client is read.
pub(super) fn serve(
    grpc: &Arc<Grpc>,
    connection: &Arc<Connection>,
    request: Request<Incoming>,
) -> impl Future<Output = Response> + use<> {
    let (head, body) = request.into_parts();
    let name = head.uri.path().strip_prefix(SERVICE);
    // Apache's proxy does the same for PullMessage and the three methods about offsets.
    let unknown = || tonic::Status::unimplemented("this broker does not have this method");
    let found = METHODS.iter().find(|(method, ..)| Some(*method) == name).ok_or_else(unknown);
    let handled = found.and_then(|&(method, class, handler)| {
        check_addressee(grpc, class, &head.headers)?;
        Ok((method, admit(grpc, connection, method, class, head.headers).map(|call| handler(call, class, body))))
    });
    let connection = Arc::clone(connection);
    async move {
        let (method, handled) = match handled {
            Ok(handled) => handled,
            Err(refusal) => return refusal.into_http(),
        };
        async { handled?.await }.await.unwrap_or_else(|status| {
            tracing::debug!(method, peer = %connection.peer, code = status.code, "call refused");
            unary(&connection, &StatusResponse { status: Some(status) })
        })
    }
}

/// Turns back a forwarded call that this broker cannot serve now. The node that forwarded it tries again.
fn check_addressee(grpc: &Grpc, class: Class, headers: &HeaderMap) -> Result<(), tonic::Status> {
    let can_serve = || grpc.master.place() == Place::Here && !grpc.core.is_stopping();
    match origin::addressee(headers) {
        Some(broker) if broker != grpc.broker_name => Err(tonic::Status::unavailable("it is another broker")),
        Some(_) if class == Class::Data && !can_serve() => Err(tonic::Status::unavailable("it is not the master now")),
        _ => Ok(()),
    }
}

fn admit(
    grpc: &Arc<Grpc>,
    connection: &Arc<Connection>,
    method: &'static str,
    class: Class,
    headers: HeaderMap,
) -> Outcome<Call> {
    let header = |name| header(&headers, name);
    let (core, config) = (&grpc.core, grpc.access.config());
    check_admitted(core)?;
    let identity = if config.authentication_enabled {
        let (access_key, signature) = credentials(header("authorization").unwrap_or_default());
        let signed = header("x-mq-date-time").unwrap_or_default().as_bytes();
        let users = grpc.access.users();
        let user = users.authenticate(access_key, |key| key.verify_hex(signed, signature));
        let user = user.map_err(|denied| grpc.deny(method, connection.peer, &denied))?;
        connection.is_authenticated.store(true, Ordering::Relaxed);
        let mut users = connection.users.lock();
        let account = users.admit(core, user, || FINISHING.contains(&method)).map(Option::<&_>::cloned);
        if account.is_err() && users.is_empty() {
            connection.refused.notify_one();
        }
        let (access, user) = (Arc::clone(&grpc.access), Some(Arc::clone(user)));
        Some(Identity { access, user, needs_permission: config.authorization_enabled, account: account? })
    } else {
        None
    };
    let id = header("x-mq-client-id").unwrap_or_default();
    let is_valid = (1..=MAX_CLIENT_ID_BYTES).contains(&id.len());
    ensure!(is_valid, ClientIdRequired, "the metadata x-mq-client-id must have 1 to {MAX_CLIENT_ID_BYTES} bytes");
    // Clients of different namespaces would take each other's messages.
    ensure!(
        header("x-mq-namespace").is_none_or(str::is_empty),
        BadRequest,
        "this broker has no namespaces for gRPC: remove the client's namespace, and keep applications apart by the \
         names of their topics and groups"
    );
    ensure!(class != Class::Data || !core.is_stopping(), InternalServerError, "the broker is shutting down");
    let user = identity.as_ref().and_then(|identity| identity.user.as_deref());
    let timeout = header("grpc-timeout").and_then(parse_timeout);
    let peer = origin::client_address(grpc, &headers, connection.peer, user)?;
    connection.identify(user, peer)?;
    Ok(Call {
        grpc: Arc::clone(grpc),
        connection: Arc::clone(connection),
        method,
        number: CALLS.fetch_add(1, Ordering::Relaxed),
        peer,
        is_forwarded: origin::addressee(&headers).is_some(),
        client: ClientKey { user: user.map_or("", |user| user.name()).into(), id: id.into() },
        language: language_code::from_name(header("x-mq-language").unwrap_or_default()),
        version: header("x-mq-client-version").and_then(parse_version),
        deadline: timeout.map(|timeout| grpc.connection_clock.uptime().saturating_add(timeout)),
        identity,
        headers,
    })
}

fn parse_version(text: &str) -> Option<(u32, u32, u32)> {
    let mut numbers = text.split(['.', '-', '+']).map(|number| number.parse().ok());
    Some((numbers.next()??, numbers.next()??, numbers.next().flatten().unwrap_or(0)))
}

fn parse_timeout(text: &str) -> Option<Duration> {
    let (count, unit) = text.split_at_checked(text.len().checked_sub(1)?)?;
    let unit = match unit {
        "H" => Duration::from_secs(3_600),
        "M" => Duration::from_secs(60),
        "S" => Duration::from_secs(1),
        "m" => Duration::from_millis(1),
        "u" => Duration::from_micros(1),
        "n" => Duration::from_nanos(1),
        _ => return None,
    };
    unit.checked_mul(count.parse().ok()?)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_credentials_of_every_sdk_are_read() {
        let of = |key| format!("MQv2-HMAC-SHA1 Credential={key}, SignedHeaders=x-mq-date-time, Signature=AB");
        assert_eq!(credentials(&of("ann")), (Some("ann"), "AB"));
        assert_eq!(credentials(&of("ann//Rocketmq")), (Some("ann"), "AB"));
        assert_eq!(credentials(&of("")), (None, "AB"));
        assert_eq!(credentials(""), (None, ""));
    }

    #[test]
    fn timeouts_have_units_and_may_be_decades() {
        assert_eq!(parse_timeout("2999500u"), Some(Duration::from_micros(2_999_500)));
        assert_eq!(parse_timeout("525600H"), Some(Duration::from_secs(525_600 * 3_600)));
        for malformed in ["", "S", "5", "-1S", "5\u{e9}"] {
            assert_eq!(parse_timeout(malformed), None, "{malformed}");
        }
    }
}
