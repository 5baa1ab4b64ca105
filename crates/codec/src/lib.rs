//! Bytes to values and back: remoting frames, headers, JSON bodies, message records, ids and compression.
//!
//! No I/O, no clock, no async. Every decoder treats its input as untrusted: lengths are checked against the available
//! bytes before anything is read or allocated, nesting is bounded, inflation is capped, and no input panics.
//!
//! - [`frame_length`] finds the end of a frame in a read buffer, [`Command::decode`] reads it, [`FrameWriter`] writes one;
//! - [`header`] has the typed `extFields` of each request and response code, [`body`] the JSON bodies, [`json`] Apache's JSON dialect;
//! - [`message`] has the stored record, batch bodies, properties and message ids; [`compression`] inflates and deflates bodies.
#![deny(clippy::indexing_slicing)]

pub mod body;
mod bytes;
mod codes;
pub mod compression;
mod excerpt;
mod frame;
pub mod header;
pub mod invalid_value;
pub mod json;
pub mod level;
pub mod message;
pub mod operation;
pub mod properties;
mod refusal;
mod waits;

pub use bytes::{i32_at, i64_at};
pub use codes::{language_code, request_code, response_code};
pub use excerpt::{excerpt, with_excerpts};
pub use frame::{
    Command, ExtFields, FLAG_ONEWAY, FLAG_PARTIAL, FLAG_RESPONSE, FrameError, FrameWriter, Head, MAX_FRAME_BYTES,
    SerializeType, Signer, VERSION, frame_length,
};
pub use header::{EncodeHeader, Header, HeaderError};
pub use refusal::{Cause, Refusal};
pub use waits::Waits;
