//! Requests from HTTP/2 bodies, and responses to them.

use std::sync::Arc;

use bytes::{Buf, BufMut, Bytes};
use futures_util::{Stream, StreamExt, stream};
use http_body_util::{BodyExt, StreamBody};
use hyper::HeaderMap;
use hyper::body::{Body as _, Frame, Incoming};
use hyper::header::{CONTENT_TYPE, HeaderValue};
use tonic::body::Body;
use tonic::codec::{BufferSettings, EncodeBody};
use tonic::metadata::GRPC_CONTENT_TYPE;
use tonic_prost::ProstEncoder;

use super::context::{Call, Connection};
use super::proto::{Code, Status};
use super::status::{Outcome, ensure};

pub(super) type Response = hyper::Response<Body>;

/// The limit of every request but a send. A list of empty entries takes forty times its size once it is decoded.
pub(super) const MAX_REQUEST_BYTES: usize = 1024 * 1024;
/// A request or response of this size is not counted: it costs about as much as its stream, and acks must get through.
const SMALL_BYTES: usize = 4 * 1024;
/// A response is encoded and handed to the connection in pieces of about this size.
const FRAME_BYTES: usize = 64 * 1024;
/// A flag for compression, and the length.
const PREFIX_BYTES: usize = 5;

/// Reads the one message of a request. Unlike tonic's reader, it takes memory only for bytes that have arrived, none for a request
/// of one frame, and reports failures by the protocol's statuses.
pub(super) async fn read_message(call: &Call, mut body: Incoming, limit: usize) -> Outcome<Bytes> {
    let (mut first, mut joined) = (Bytes::new(), Vec::new());
    let (account, mut share, mut length, mut is_crowded) = (&call.connection.requests, None, 0usize, false);
    while let Some(frame) = body.frame().await {
        let frame =
            frame.map_err(|error| Status::new(Code::BadRequest, format!("the request is cut short: {error}")))?;
        let Ok(data) = frame.into_data() else { continue };
        length = length.saturating_add(data.len());
        // The rest is discarded rather than left unread: some clients lose a response that overtakes their request.
        if length > limit + PREFIX_BYTES || is_crowded {
            (first, joined, share) = Default::default();
            continue;
        }
        if data.is_empty() {
            continue;
        }
        if length > SMALL_BYTES && !body.is_end_stream() {
            account.progressed();
            is_crowded = account.is_full();
            share.get_or_insert_with(|| account.share(0)).add(data.len());
        }
        if length == data.len() {
            first = data;
        } else {
            joined.extend_from_slice(&std::mem::take(&mut first));
            joined.extend_from_slice(&data);
        }
    }
    ensure!(length <= limit + PREFIX_BYTES, PayloadTooLarge, "the request has {length} bytes; the limit is {limit}");
    if is_crowded {
        return Err(call.incomplete_requests());
    }
    if length > SMALL_BYTES {
        call.check_reading()?;
    }
    unframe(if joined.is_empty() { first } else { joined.into() })
}

/// The one message of a body.
pub(super) fn unframe(mut message: Bytes) -> Outcome<Bytes> {
    ensure!(message.len() >= PREFIX_BYTES, BadRequest, "the request has no message");
    ensure!(message.get_u8() == 0, Unsupported, "this broker does not accept compressed gRPC requests");
    ensure!(message.get_u32() as usize == message.len(), BadRequest, "the request must have exactly one whole message");
    Ok(message)
}

pub(super) fn decode<M: prost::Message + Default>(message: Bytes) -> Outcome<M> {
    M::decode(message).map_err(|error| Status::new(Code::BadRequest, error.to_string()))
}

/// A response with one message.
pub(super) fn unary(connection: &Connection, message: &impl prost::Message) -> Response {
    with_pieces(connection, false, [encoded(message)].into_iter())
}

/// A message with its prefix.
pub(super) fn encoded(message: &impl prost::Message) -> Vec<u8> {
    let mut encoded = Vec::new();
    encode(message, &mut encoded);
    encoded
}

/// The response of another broker. It is read only while the connection has room for unread responses.
pub(super) fn passed_on(connection: &Connection, body: Incoming) -> Response {
    let frames = stream::unfold((Arc::clone(&connection.responses), body), |(account, mut body)| async move {
        account.room().await;
        let count = |data: Bytes| {
            account.progressed();
            if data.len() > SMALL_BYTES { account.hold(data.into()) } else { data }
        };
        let frame = body.frame().await?.map(|frame| frame.map_data(count)).unwrap_or_else(|error| {
            let mut trailers = HeaderMap::new();
            // Its text is a valid header.
            let _ =
                tonic::Status::unavailable(format!("the master did not respond: {error}")).add_header(&mut trailers);
            Frame::trailers(trailers)
        });
        Some((Ok::<_, tonic::Status>(frame), (account, body)))
    });
    with_body(Body::new(StreamBody::new(frames)))
}

/// A response with several messages, which are encoded as fast as the client reads. If they `may_inflate`, they also wait while
/// other responses are unread.
pub(super) fn listing<M: prost::Message>(
    connection: &Connection,
    may_inflate: bool,
    messages: impl Iterator<Item = M> + Send + 'static,
) -> Response {
    let mut messages = messages.fuse();
    let pieces = std::iter::from_fn(move || {
        let mut piece = Vec::new();
        while piece.len() < FRAME_BYTES
            && let Some(message) = messages.next()
        {
            encode(&message, &mut piece);
        }
        (!piece.is_empty()).then_some(piece)
    });
    with_pieces(connection, may_inflate, pieces)
}

fn encode(message: &impl prost::Message, out: &mut Vec<u8>) {
    let length = message.encoded_len();
    out.reserve(PREFIX_BYTES + length);
    out.put_u8(0);
    out.put_u32(length as u32);
    // A vector has room for everything.
    let _ = message.encode(out);
}

/// Each piece counts toward the connection's unread responses until all of it is written to the socket.
fn with_pieces(
    connection: &Connection,
    needs_room: bool,
    pieces: impl Iterator<Item = Vec<u8>> + Send + 'static,
) -> Response {
    let state = (Arc::clone(&connection.responses), pieces, Bytes::new());
    let data = stream::unfold(state, move |(account, mut pieces, mut rest)| async move {
        if rest.is_empty() {
            if needs_room {
                account.room().await;
            }
            let piece = pieces.next()?;
            rest = if piece.len() > SMALL_BYTES { account.hold(piece) } else { piece.into() };
        }
        if rest.len() > SMALL_BYTES {
            account.progressed();
        }
        let frame = if rest.len() > 2 * FRAME_BYTES { rest.split_to(FRAME_BYTES) } else { std::mem::take(&mut rest) };
        Some((Frame::data(frame), (account, pieces, rest)))
    });
    let trailers = HeaderMap::from_iter([(tonic::Status::GRPC_STATUS, HeaderValue::from_static("0"))]);
    let frames = StreamExt::map(data.chain(stream::iter([Frame::trailers(trailers)])), Ok::<_, tonic::Status>);
    with_body(Body::new(StreamBody::new(frames)))
}

/// A response whose messages arise while it is open.
pub(super) fn streaming<M: prost::Message + 'static>(
    messages: impl Stream<Item = Result<M, tonic::Status>> + Send + 'static,
) -> Response {
    let encoder = ProstEncoder::new(BufferSettings::new(2_048, FRAME_BYTES));
    with_body(Body::new(EncodeBody::new_server(encoder, messages, None, Default::default(), None)))
}

fn with_body(body: Body) -> Response {
    let mut response = Response::new(body);
    response.headers_mut().insert(CONTENT_TYPE, GRPC_CONTENT_TYPE);
    response
}
