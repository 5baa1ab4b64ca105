//! Serves the queues of every broker, as Apache's proxy does: a call for another master goes to that master's gRPC port, with the
//! caller's own credentials.

pub(super) mod origin;
pub(super) mod presence;
mod request;

use std::time::Duration;

use bytes::Bytes;
use http_body_util::{BodyExt, Full, Limited};
use hyper::body::Incoming;
use rocketmq_env::sleep;
use smol_str::SmolStr;
use tonic::body::Body;

use super::context::Call;
use super::framing::{self, MAX_REQUEST_BYTES, Response, decode, encoded, unframe};
use super::proto::{Code, Status};
use super::status::Outcome;
use crate::cluster::master_location::{PATIENCE, Place};
use request::Missed;

/// How often a call without a master tries again, and how old the routes may be then.
const RETRY: Duration = Duration::from_millis(20);
/// An ack's response repeats its request, with a status for each entry.
const MAX_RESPONSE_BYTES: usize = 8 * MAX_REQUEST_BYTES;

/// Who has served a call.
pub(super) struct Served<T> {
    pub(super) broker: SmolStr,
    /// `None` if the caller has to serve it here.
    pub(super) response: Option<T>,
}

/// The broker that a handle or an id names. If there is no such broker it is this one, which refuses the handle.
pub(super) async fn issuer<'a>(call: &'a Call, named: Option<&'a str>) -> &'a str {
    let own = &*call.grpc.broker_name;
    match named {
        Some(named) if named != own && call.grpc.directory.has(named).await => named,
        _ => own,
    }
}

/// The response of the master of `broker`; `None` if that is this one.
pub(super) async fn to_broker<R: prost::Message + Default>(
    call: &Call,
    broker: &str,
    request: &impl prost::Message,
) -> Outcome<Option<R>> {
    Ok(to_any(call, &[broker.into()], request).await?.response)
}

/// Passes a call to the first of `brokers` whose master takes it.
pub(super) async fn to_any<R: prost::Message + Default>(
    call: &Call,
    brokers: &[SmolStr],
    request: &impl prost::Message,
) -> Outcome<Served<R>> {
    let Served { broker, response } = reach(call, brokers, request).await?;
    let Some(body) = response else { return Ok(Served { broker, response: None }) };
    let body = Limited::new(body, MAX_RESPONSE_BYTES).collect().await.map_err(|error| lost(&broker, &error))?;
    Ok(Served { response: Some(decode(unframe(body.to_bytes())?)?), broker })
}

/// As [`to_broker`], for a response with many messages, which pass through as the client reads them.
pub(super) async fn streaming(call: &Call, broker: &str, request: &impl prost::Message) -> Outcome<Option<Response>> {
    let response = reach(call, &[broker.into()], request).await?.response;
    Ok(response.map(|body| framing::passed_on(&call.connection, body)))
}

/// Waits for a master as long as a failover takes. A request that a master may have got is never sent again.
async fn reach(call: &Call, brokers: &[SmolStr], request: &impl prost::Message) -> Outcome<Served<Incoming>> {
    let (grpc, mut message, mut gives_up_at) = (&call.grpc, None, None);
    if call.is_forwarded {
        return Ok(Served { broker: grpc.broker_name.clone(), response: None });
    }
    loop {
        let (mut cause, mut may_pass) = (String::new(), false);
        for broker in brokers {
            let place = (*broker == grpc.broker_name).then(|| grpc.master.place());
            let missed = match (&place, master_of(call, broker, place.as_ref(), gives_up_at.is_some()).await) {
                (Some(Place::Here), _) => return Ok(Served { broker: broker.clone(), response: None }),
                (_, Ok(address)) => {
                    let message = message.get_or_insert_with(|| Bytes::from(encoded(request))).clone();
                    let _counted = call.hold_request(message.len())?;
                    match request::send(call, call.method, broker, &address, Body::new(Full::new(message))).await {
                        Ok(body) => return Ok(Served { broker: broker.clone(), response: Some(body) }),
                        Err(Missed::Lost(error)) => return Err(lost(broker, &error)),
                        Err(Missed::NotTaken(why)) => format!("its master at {address} cannot be used: {why}"),
                    }
                }
                (_, Err(why)) => why.to_owned(),
            };
            may_pass |= place.is_some() || grpc.directory.has(broker).await;
            cause = format!("broker {broker} cannot serve the call now: {missed}");
        }
        let now = grpc.connection_clock.uptime();
        let patience = call.time_left().map_or(PATIENCE, |left| PATIENCE.min(left * 2 / 3));
        if !may_pass || now >= *gives_up_at.get_or_insert(now + patience) {
            return Err(Status::new(Code::HaNotAvailable, cause));
        }
        sleep(&grpc.connection_clock, RETRY).await;
    }
}

/// The gRPC address of a master other than this one, or why there is none. `place` is given for this broker's own group.
async fn master_of(call: &Call, broker: &str, place: Option<&Place>, is_urgent: bool) -> Result<SmolStr, &'static str> {
    if matches!(place, Some(Place::Here | Place::Changing)) {
        return Err("its master is changing; retry");
    }
    let address = call.grpc.directory.master_of(broker, is_urgent.then_some(RETRY)).await;
    address.filter(|address| *address != call.grpc.address).ok_or("no name server knows a master of it with grpcPort")
}

fn lost(broker: &str, error: &dyn std::fmt::Display) -> Status {
    let message = format!("the master of broker {broker} did not respond, and may have served the call: {error}");
    Status::new(Code::HaNotAvailable, message)
}
