//! Why a server refuses a request.

use std::fmt::Display;

use crate::{FrameWriter, Head, SerializeType, response_code};

/// An error response.
#[derive(Debug, Clone, thiserror::Error)]
#[error("{remark}")]
pub struct Refusal {
    /// Response code.
    pub code: i32,
    /// A human-readable explanation.
    pub remark: String,
    /// Why a pull is forbidden (`ForbiddenType.java`).
    pub forbidden_type: Option<i32>,
}

impl Refusal {
    /// A refusal with that code and remark.
    pub fn new(code: i32, remark: impl Into<String>) -> Self {
        Self { code, remark: remark.into(), forbidden_type: None }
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
        if let Some(forbidden_type) = self.forbidden_type {
            frame.ext_i32("forbiddenType", forbidden_type);
        }
        // A remark is far below the frame limit, so this cannot fail.
        let _ = frame.finish();
    }
}
