//! The number by which the put path knows a queue.

/// A queue's position in the [slot tables](crate::slot_tables). The index of a deleted queue is reused with a higher
/// generation.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub(crate) struct Slot {
    pub(crate) index: u32,
    pub(crate) generation: u32,
}
