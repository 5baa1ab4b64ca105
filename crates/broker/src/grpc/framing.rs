//! Requests from HTTP/2 bodies, and responses to them.

use std::sync::atomic::{AtomicUsize, Ordering};

use bytes::{Buf, Bytes};
use futures_util::{Stream, stream};
use http_body_util::BodyExt;
use hyper::body::{Body as _, Incoming};
use hyper::header::CONTENT_TYPE;
use tonic::body::Body;
use tonic::codec::{BufferSettings, EncodeBody};
use tonic::metadata::GRPC_CONTENT_TYPE;
use tonic_prost::ProstEncoder;

use super::proto::{Code, Status};
use super::status::{Outcome, ensure};

pub(super) type Response = hyper::Response<Body>;

/// The limit of every request but a send. A list of empty entries takes forty times its size once it is decoded.
pub(super) const MAX_REQUEST_BYTES: usize = 1024 * 1024;
/// What the incomplete requests of one connection may hold.
const MAX_PARTIAL_BYTES: usize = 256 * 1024 * 1024;
/// A flag for compression, and the length.
const PREFIX_BYTES: usize = 5;

/// One request's share of [`MAX_PARTIAL_BYTES`].
struct Share<'a> {
    total: &'a AtomicUsize,
    bytes: usize,
}

impl Drop for Share<'_> {
    fn drop(&mut self) {
        self.total.fetch_sub(self.bytes, Ordering::Relaxed);
    }
}

/// Reads the one message of a request. Unlike tonic's reader, it takes memory only for bytes that have arrived, none for a request
/// of one frame, and reports failures by the protocol's statuses.
pub(super) async fn read_message(mut body: Incoming, limit: usize, partial_bytes: &AtomicUsize) -> Outcome<Bytes> {
    let (mut first, mut joined) = (Bytes::new(), Vec::new());
    let (mut share, mut length, mut is_crowded) = (Share { total: partial_bytes, bytes: 0 }, 0usize, false);
    while let Some(frame) = body.frame().await {
        let frame =
            frame.map_err(|error| Status::new(Code::BadRequest, format!("the request is cut short: {error}")))?;
        let Ok(data) = frame.into_data() else { continue };
        length = length.saturating_add(data.len());
        // The rest is discarded rather than left unread: some clients lose a response that overtakes their request.
        if length > limit + PREFIX_BYTES || is_crowded || data.is_empty() {
            continue;
        }
        if !body.is_end_stream() {
            share.bytes += data.len();
            is_crowded = partial_bytes.fetch_add(data.len(), Ordering::Relaxed) > MAX_PARTIAL_BYTES;
        }
        if length == data.len() {
            first = data;
        } else {
            joined.extend_from_slice(&std::mem::take(&mut first));
            joined.extend_from_slice(&data);
        }
    }
    ensure!(length <= limit + PREFIX_BYTES, PayloadTooLarge, "the request has {length} bytes; the limit is {limit}");
    ensure!(
        !is_crowded,
        TooManyRequests,
        "the connection has more than {MAX_PARTIAL_BYTES} bytes of requests in flight"
    );
    let mut message = if joined.is_empty() { first } else { joined.into() };
    ensure!(message.len() >= PREFIX_BYTES, BadRequest, "the request has no message");
    ensure!(message.get_u8() == 0, Unsupported, "this broker does not accept compressed gRPC requests");
    ensure!(message.get_u32() as usize == message.len(), BadRequest, "the request must have exactly one whole message");
    Ok(message)
}

pub(super) fn decode<M: prost::Message + Default>(message: Bytes) -> Outcome<M> {
    M::decode(message).map_err(|error| Status::new(Code::BadRequest, error.to_string()))
}

/// A response with one message.
pub(super) fn unary<M: prost::Message + 'static>(message: M) -> Response {
    let bytes = PREFIX_BYTES + message.encoded_len();
    respond(stream::iter([Ok(message)]), bytes)
}

/// A response with a stream of messages. The stream is polled as fast as the client reads.
pub(super) fn streaming<M: prost::Message + 'static>(
    messages: impl Stream<Item = Result<M, tonic::Status>> + Send + 'static,
) -> Response {
    respond(messages, 2_048)
}

fn respond<M: prost::Message + 'static>(
    messages: impl Stream<Item = Result<M, tonic::Status>> + Send + 'static,
    buffer_bytes: usize,
) -> Response {
    let encoder = ProstEncoder::new(BufferSettings::new(buffer_bytes, 64 * 1024));
    let body = EncodeBody::new_server(encoder, messages, None, Default::default(), None);
    let mut response = Response::new(Body::new(body));
    response.headers_mut().insert(CONTENT_TYPE, GRPC_CONTENT_TYPE);
    response
}
