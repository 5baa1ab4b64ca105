//! One call to a master.

use hyper::Request;
use hyper::body::Incoming;
use rocketmq_log::with_causes;
use smol_str::SmolStr;
use tonic::body::Body;

use super::origin;
use crate::grpc::context::{Call, SERVICE};

/// Why a call got no response.
pub(super) enum Missed {
    /// It had no effect.
    NotTaken(String),
    Lost(String),
}

/// Calls `method` on the master of `broker` as the caller of `call`, and returns the body of the response.
pub(super) async fn send(
    call: &Call,
    method: &str,
    broker: &SmolStr,
    address: &SmolStr,
    body: Body,
) -> Result<Incoming, Missed> {
    let mut sender = call.connection.links.get(&call.grpc.dialer, broker, address).await.map_err(Missed::NotTaken)?;
    let unsendable = |error: hyper::http::Error| Missed::NotTaken(error.to_string());
    let mut request = Request::post(format!("http://broker{SERVICE}{method}")).body(body).map_err(unsendable)?;
    *request.headers_mut() = origin::headers(call, method, broker).map_err(unsendable)?;
    let response = sender.try_send_request(request).await.map_err(|mut failed| match failed.take_message() {
        Some(_) => Missed::NotTaken("it has closed the connection".to_owned()),
        None => Missed::Lost(match failed.into_error() {
            error if error.is_user() || error.is_canceled() => "another replica has taken its role".to_owned(),
            error => with_causes(&error),
        }),
    })?;
    // Statuses of the protocol are in the body, so this one is from before the method.
    match tonic::Status::from_header_map(response.headers()) {
        Some(refusal) => Err(Missed::NotTaken(refusal.message().to_owned())),
        None => Ok(response.into_body()),
    }
}
