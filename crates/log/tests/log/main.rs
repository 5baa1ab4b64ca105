//! Integration tests, linked as one binary.
#![allow(clippy::unwrap_used, reason = "a failed unwrap fails the test")]

mod common;
mod reserved;
mod sync_batch;
mod threads;
