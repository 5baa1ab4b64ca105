//! Lets an operation find out on the way that it has to read from the disk, and leave its event loop for that.
//!
//! It fails there with a refusal that front ends do not pass on: they repeat the operation on a thread that may block. So whatever it
//! has done before must be safe to repeat, as after any other failure.

use rocketmq_codec::{Cause, Refusal, response_code};
use rocketmq_env::event_loop;
use rocketmq_store::MessageStore;

/// Fails on an event loop.
#[inline]
pub fn check_may_block() -> Result<(), Refusal> {
    if event_loop::is_current() { Err(must_block()) } else { Ok(()) }
}

/// The refusal of an operation that has to leave its event loop.
pub(crate) fn must_block() -> Refusal {
    let remark = "the broker has to read from its disk first; retry later";
    Refusal::new(response_code::SYSTEM_BUSY, remark).because(Cause::WouldBlock)
}

/// Fails on an event loop if the record at a position of the log has to come from the disk.
#[inline]
pub(crate) fn check_may_read(store: &MessageStore, position: i64) -> Result<(), Refusal> {
    if event_loop::is_current() && !store.is_record_cached(position) { check_may_block() } else { Ok(()) }
}

/// Fails on an event loop if the message at a queue offset, or its entry, has to come from the disk.
pub(crate) fn check_may_read_queue(
    store: &MessageStore,
    topic: &str,
    queue_id: i32,
    offset: i64,
) -> Result<(), Refusal> {
    if event_loop::is_current() && !store.is_message_cached(topic, queue_id, offset) {
        check_may_block()
    } else {
        Ok(())
    }
}

/// Whether an operation has to be repeated on a thread that may block.
#[inline]
pub fn would_block<T>(outcome: &Result<T, Refusal>) -> bool {
    outcome.as_ref().is_err_and(|refusal| refusal.cause == Some(Cause::WouldBlock))
}
