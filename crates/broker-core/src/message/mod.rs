//! What the broker reads from a message and writes into it, and the batch in which messages go to the store.

pub(crate) mod batch;
pub(crate) mod destination;
pub(crate) mod duplicates;
pub(crate) mod failure;
pub(crate) mod half_message;
pub(crate) mod origin;
pub(crate) mod parsed_properties;
pub(crate) mod queue_entries;
pub(crate) mod sender_properties;
