//! Answers to requests, in the encoding of the request, and what a server reads in these.

use std::sync::Arc;

pub use rocketmq_codec::Refusal;
use rocketmq_codec::header::Header;
use rocketmq_codec::{Command, EncodeHeader, FrameWriter, Head, SerializeType, json, response_code};
use serde::Serialize;
use serde::de::DeserializeOwned;

use crate::connection::Connection;

/// How a request was dealt with: answered in the output buffer or by others later, or to be refused.
pub type Handled = Result<(), Refusal>;

/// Hears that what was asked for is on disk, or why not.
pub type Written = Box<dyn FnOnce(Result<(), String>) + Send>;

/// Appends to `out` what `process` answers there, or its refusal; of one-way requests nothing.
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

/// Answers with whatever `fill` adds.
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

/// Answers SUCCESS with whatever `fill` adds.
pub fn succeed(request: &Command<'_>, out: &mut Vec<u8>, fill: impl FnOnce(&mut FrameWriter<'_>)) -> Handled {
    answer(request, out, Head::response(response_code::SUCCESS, request.opaque), fill)
}

/// Answers SUCCESS with nothing.
pub fn succeed_empty(request: &Command<'_>, out: &mut Vec<u8>) -> Handled {
    succeed(request, out, |_| {})
}

/// Answers SUCCESS with header fields.
pub fn succeed_with_header(request: &Command<'_>, out: &mut Vec<u8>, header: &impl EncodeHeader) -> Handled {
    succeed(request, out, |frame| frame.header(header))
}

/// Answers SUCCESS with a body.
pub fn succeed_with_body(request: &Command<'_>, out: &mut Vec<u8>, body: &[u8]) -> Handled {
    succeed(request, out, |frame| frame.begin_body().extend_from_slice(body))
}

/// Answers SUCCESS with a JSON body.
pub fn succeed_with_json(request: &Command<'_>, out: &mut Vec<u8>, body: &impl Serialize) -> Handled {
    succeed_with_body(request, out, &json::to_vec(body))
}

/// Answers SUCCESS with nothing, or SYSTEM_ERROR, as soon as `when` runs what it is given.
pub fn succeed_when(when: impl FnOnce(Written), connection: &Arc<Connection>, request: &Command<'_>) -> Handled {
    succeed_when_filled(when, connection, request, |_| {})
}

/// As [`succeed_when`], with whatever `fill` adds.
pub fn succeed_when_filled(
    when: impl FnOnce(Written),
    connection: &Arc<Connection>,
    request: &Command<'_>,
    fill: impl FnOnce(&mut FrameWriter<'_>),
) -> Handled {
    let asker = Asker::of(connection, request);
    let answer = asker.frame(response_code::SUCCESS, None, fill);
    when(Box::new(move |written| match written {
        Ok(()) => asker.send(&answer),
        Err(remark) => asker.refuse(&Refusal::system_error(remark)),
    }));
    Ok(())
}

/// The client that asked, for an answer that comes later.
#[derive(Debug)]
pub struct Asker {
    connection: Arc<Connection>,
    serialize_type: SerializeType,
    opaque: i32,
    is_oneway: bool,
}

impl Asker {
    /// Whoever sent the request.
    pub fn of(connection: &Arc<Connection>, request: &Command<'_>) -> Self {
        Self {
            connection: Arc::clone(connection),
            serialize_type: request.serialize_type,
            opaque: request.opaque,
            is_oneway: request.is_oneway(),
        }
    }

    /// An answer with whatever `fill` adds.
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

    /// Whether no answer is wanted.
    pub fn is_oneway(&self) -> bool {
        self.is_oneway
    }

    /// Sends an answer, unless none is wanted.
    pub fn send(&self, frame: &[u8]) {
        if !self.is_oneway {
            self.connection.send(frame);
        }
    }

    /// Sends a refusal.
    pub fn refuse(&self, refusal: &Refusal) {
        self.send(&self.frame(refusal.code, Some(&refusal.remark), |_| {}));
    }
}

/// The typed header of a request.
pub fn header<'c, H: Header<'c>>(request: &'c Command<'_>) -> Result<H, Refusal> {
    request.header().map_err(Refusal::system_error)
}

/// A header field that must be there, of a header too small for a type.
pub fn field<'c>(request: &'c Command<'_>, name: &str) -> Result<&'c str, Refusal> {
    needed(request.ext.get(name), name)
}

/// A header field that must be there in this case.
pub fn needed<T>(value: Option<T>, name: &str) -> Result<T, Refusal> {
    value.ok_or_else(|| Refusal::system_error(format_args!("the custom field <{name}> is null")))
}

/// The JSON body of a request.
pub fn json_body<T: DeserializeOwned>(request: &Command<'_>) -> Result<T, Refusal> {
    json::from_slice(request.body).map_err(Refusal::system_error)
}
