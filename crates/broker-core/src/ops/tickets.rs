//! Waiting for the ticket that an operation has returned.

pub use crate::acks::OnAck;
use crate::context::Core;
pub use crate::pipeline::writer::Ticket;

/// Calls `then` when a write may be acknowledged, or with the reason why it cannot be. `bytes` is the memory that `then` holds.
#[inline]
pub fn when_acknowledged(core: &Core, ticket: Ticket, bytes: usize, then: OnAck) {
    core.writer.acknowledge(ticket, bytes, then);
}
