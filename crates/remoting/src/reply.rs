//! Writes responses in the encoding of their request, and parses request headers and bodies.

use std::sync::Arc;

pub use rocketmq_codec::Refusal;
use rocketmq_codec::header::Header;
use rocketmq_codec::{Command, EncodeHeader, FrameWriter, Head, SerializeType, json, response_code};
use serde::Serialize;
use serde::de::DeserializeOwned;

use crate::connection::Connection;

/// A handler's result: the response is in the output buffer or will be sent later, or the request is rejected.
pub type Handled = Result<(), Refusal>;

/// Callback for when the requested change is on disk, or has failed.
pub type Written = Box<dyn FnOnce(Result<(), Refusal>) + Send>;

/// Appends the response of `process`, or its refusal, to `out`; nothing for oneway requests.
pub fn respond(request: &Command<'_>, out: &mut Vec<u8>, process: impl FnOnce(&mut Vec<u8>) -> Handled) -> Handled {
    let before = out.len();
    let handled = process(out);
    if request.is_oneway() {
        out.truncate(before);
    } else if let Err(refusal) = &handled {
        out.truncate(before);
        refusal.write(out, request.serialize_type, request.opaque);
    }
    handled
}

/// Responds with whatever `fill` adds.
pub fn answer(
    request: &Command<'_>,
    out: &mut Vec<u8>,
    head: Head<'_>,
    fill: impl FnOnce(&mut FrameWriter<'_>),
) -> Handled {
    let mut frame = FrameWriter::begin(out, request.serialize_type, head);
    fill(&mut frame);
    frame.finish().map_err(Refusal::system_error)
}

/// Responds SUCCESS with whatever `fill` adds.
pub fn succeed(request: &Command<'_>, out: &mut Vec<u8>, fill: impl FnOnce(&mut FrameWriter<'_>)) -> Handled {
    answer(request, out, Head::response(response_code::SUCCESS, request.opaque), fill)
}

/// Responds with an empty SUCCESS.
pub fn succeed_empty(request: &Command<'_>, out: &mut Vec<u8>) -> Handled {
    succeed(request, out, |_| {})
}

/// Responds SUCCESS with header fields.
pub fn succeed_with_header(request: &Command<'_>, out: &mut Vec<u8>, header: &impl EncodeHeader) -> Handled {
    succeed(request, out, |frame| frame.header(header))
}

/// Responds SUCCESS with a body.
pub fn succeed_with_body(request: &Command<'_>, out: &mut Vec<u8>, body: &[u8]) -> Handled {
    succeed(request, out, |frame| frame.begin_body().extend_from_slice(body))
}

/// Responds SUCCESS with a JSON body.
pub fn succeed_with_json(request: &Command<'_>, out: &mut Vec<u8>, body: &impl Serialize) -> Handled {
    succeed_with_body(request, out, &json::to_vec(body))
}

/// Responds with an empty SUCCESS, or SYSTEM_ERROR, when the callback passed to `when` runs.
pub fn succeed_when(when: impl FnOnce(Written), connection: &Arc<Connection>, request: &Command<'_>) -> Handled {
    let responder = Responder::of(connection, request);
    let answer = responder.frame(response_code::SUCCESS, None, |_| {});
    when(Box::new(move |written| match written {
        Ok(()) => responder.send(&answer),
        Err(refusal) => responder.refuse(&refusal),
    }));
    Ok(())
}

/// The requesting client, for a deferred response.
#[derive(Debug)]
pub struct Responder {
    connection: Arc<Connection>,
    serialize_type: SerializeType,
    opaque: i32,
    is_oneway: bool,
}

impl Responder {
    /// The sender of the request.
    pub fn of(connection: &Arc<Connection>, request: &Command<'_>) -> Self {
        Self {
            connection: Arc::clone(connection),
            serialize_type: request.serialize_type,
            opaque: request.opaque,
            is_oneway: request.is_oneway(),
        }
    }

    /// A response with whatever `fill` adds.
    pub fn frame(&self, code: i32, remark: Option<&str>, fill: impl FnOnce(&mut FrameWriter<'_>)) -> Vec<u8> {
        let mut out = Vec::new();
        let head = Head { remark, ..Head::response(code, self.opaque) };
        let mut frame = FrameWriter::begin(&mut out, self.serialize_type, head);
        fill(&mut frame);
        if let Err(error) = frame.finish() {
            Refusal::system_error(error).write(&mut out, self.serialize_type, self.opaque);
        }
        out
    }

    /// Whether the request expects no response.
    pub fn is_oneway(&self) -> bool {
        self.is_oneway
    }

    /// Sends a response, unless the request is oneway.
    pub fn send(&self, frame: &[u8]) {
        if !self.is_oneway {
            self.connection.send(frame);
        }
    }

    /// Sends a refusal.
    pub fn refuse(&self, refusal: &Refusal) {
        self.send(&self.frame(refusal.code, Some(&refusal.remark), |frame| refusal.write_fields(frame)));
    }
}

/// The typed header of a request.
pub fn header<'c, H: Header<'c>>(request: &'c Command<'_>) -> Result<H, Refusal> {
    request.header().map_err(Refusal::system_error)
}

/// A required field of a header that is too small to have its own type.
pub fn field<'c>(request: &'c Command<'_>, name: &str) -> Result<&'c str, Refusal> {
    needed(request.ext.get(name), name)
}

/// An optional header field that is required in this case.
pub fn needed<T>(value: Option<T>, name: &str) -> Result<T, Refusal> {
    value.ok_or_else(|| Refusal::system_error(format_args!("the custom field <{name}> is null")))
}

/// The JSON body of a request, of at most [`json::MAX_REQUEST_ELEMENTS`].
pub fn json_body<T: DeserializeOwned>(request: &Command<'_>) -> Result<T, Refusal> {
    json::from_request(request.body).map_err(Refusal::system_error)
}
