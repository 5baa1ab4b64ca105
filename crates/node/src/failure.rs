//! Errors of the crates below as JavaScript gets them.

use std::fmt::Write as _;

use napi::{Error, Status};
use rocketmq_codec::with_excerpts;
use rocketmq_store::StoreError;

/// An error with all its causes in one line.
pub fn failure(error: &dyn std::error::Error) -> Error {
    with_status(Status::GenericFailure, error)
}

/// The same for what the caller gave.
pub fn invalid(error: &dyn std::error::Error) -> Error {
    with_status(Status::InvalidArg, error)
}

/// An error of the store. It is an invalid argument if the caller has caused it.
pub fn store_failure(error: &StoreError) -> Error {
    match error {
        StoreError::IllegalTopic { .. } | StoreError::Config { .. } | StoreError::NoRecord { .. } => invalid(error),
        StoreError::BatchTooLarge { .. } | StoreError::BeyondQueue { .. } => invalid(error),
        _ => failure(error),
    }
}

fn with_status(status: Status, error: &dyn std::error::Error) -> Error {
    let mut text = error.to_string();
    let mut source = error.source();
    while let Some(cause) = source {
        let _ = write!(text, ": {cause}");
        source = cause.source();
    }
    Error::new(status, with_excerpts(text))
}
