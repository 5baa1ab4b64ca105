//! Repeats the part of a call that has to wait for the disk on a thread that may block.

use rocketmq_broker_core::ops::offload::{self, Lane};
use rocketmq_codec::Cause;

use super::context::Call;
use super::status::Outcome;

/// Whether an operation has to be repeated on a thread that may block.
pub(super) fn would_block<T>(outcome: &Outcome<T>) -> bool {
    outcome.as_ref().is_err_and(|status| status.cause == Some(Cause::WouldBlock))
}

/// Runs `work` here, and again on another thread if it [would block](would_block). Only then is the request copied.
pub(super) async fn run<R: Clone + Send + 'static, T: Send + 'static>(
    call: &Call,
    request: &R,
    work: fn(&Call, &R) -> Outcome<T>,
) -> Outcome<T> {
    let outcome = work(call, request);
    if !would_block(&outcome) {
        return outcome;
    }
    let (moved, request) = (call.clone(), request.clone());
    let holder = call.connection.slot.holder();
    offload::run(&call.grpc.core, Lane::Messages, Some(holder), move || work(&moved, &request)).await?
}
