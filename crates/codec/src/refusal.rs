//! Why a server refuses a request.

use std::fmt::Display;

use crate::{FrameWriter, Head, SerializeType, Waits, response_code, with_excerpts};

/// Why a request was refused, where code has to decide by that and the response code does not tell.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Cause {
    /// This replica is not the master, or has stopped being it. A change may have been made, but is not confirmed.
    NotMaster,
    /// The operation has to be repeated on a thread that may block. Front ends do that, so no client gets it.
    WouldBlock,
    /// A limit of a quota is reached.
    Quota,
    /// What the request would create exists already.
    Exists,
    /// What the request names does not exist.
    NotFound,
    /// No message begins at the position that the request names.
    NoMessage,
    /// A numbered attempt would overtake one that is not stored, or be stored behind a later one.
    OutOfSequence,
}

impl Cause {
    /// The field of a response that has the cause. Apache's clients ignore it.
    pub const FIELD: &str = "cause";

    /// The value of that field, which `ts/causes.ts` reads.
    pub fn name(self) -> &'static str {
        match self {
            Self::NotMaster => "notMaster",
            Self::WouldBlock => "wouldBlock",
            Self::Quota => "quota",
            Self::Exists => "exists",
            Self::NotFound => "notFound",
            Self::NoMessage => "noMessage",
            Self::OutOfSequence => "outOfSequence",
        }
    }
}

/// An error response.
#[derive(Debug, Clone, thiserror::Error)]
#[error("{remark}")]
pub struct Refusal {
    /// Response code.
    pub code: i32,
    /// A human-readable explanation.
    pub remark: String,
    /// What code decides by. The remark is for people, and may be reworded.
    pub cause: Option<Cause>,
    /// Why a pull is forbidden (`ForbiddenType.java`).
    pub forbidden_type: Option<i32>,
    /// What the rate that has refused a send asks of a client that obeys waits.
    pub waits: Waits,
}

impl Refusal {
    /// A refusal with that code and remark. The remark keeps only [the beginning](with_excerpts) of a large input.
    pub fn new(code: i32, remark: impl Into<String>) -> Self {
        Self { code, remark: with_excerpts(remark.into()), cause: None, forbidden_type: None, waits: Waits::default() }
    }

    /// The same refusal with a cause.
    #[must_use]
    pub fn because(self, cause: Cause) -> Self {
        Self { cause: Some(cause), ..self }
    }

    /// SERVICE_NOT_AVAILABLE for what only a master does. Clients retry it with a fresh route.
    pub fn not_master(remark: impl Into<String>) -> Self {
        Self::new(response_code::SERVICE_NOT_AVAILABLE, remark).because(Cause::NotMaster)
    }

    /// SYSTEM_ERROR, where Apache's servers respond with an exception's text.
    pub fn system_error(error: impl Display) -> Self {
        Self::new(response_code::SYSTEM_ERROR, error.to_string())
    }

    /// The refusal of an unsupported request code.
    pub fn not_supported(request_code: i32) -> Self {
        Self::new(response_code::REQUEST_CODE_NOT_SUPPORTED, format!(" request type {request_code} not supported"))
    }

    /// Appends it as the response to the request with that opaque.
    pub fn write(&self, out: &mut Vec<u8>, serialize_type: SerializeType, opaque: i32) {
        let head = Head { remark: Some(&self.remark), ..Head::response(self.code, opaque) };
        let mut frame = FrameWriter::begin(out, serialize_type, head);
        self.write_fields(&mut frame);
        // A remark is far below the frame limit, so this cannot fail.
        let _ = frame.finish();
    }

    /// Adds its typed fields to a response that has its code and remark.
    pub fn write_fields(&self, frame: &mut FrameWriter<'_>) {
        if let Some(cause) = self.cause {
            frame.ext_str(Cause::FIELD, cause.name());
        }
        if let Some(forbidden_type) = self.forbidden_type {
            frame.ext_i32("forbiddenType", forbidden_type);
        }
        self.waits.write(frame);
    }
}
