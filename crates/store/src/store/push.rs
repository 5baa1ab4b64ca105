//! Adding messages to a batch, within the limits of the store that it is for.

use super::MessageStore;
use crate::batch::PutBatch;
use crate::message::PutMessage;
use crate::{PutError, StoreProperties};

impl PutBatch {
    /// Encodes a message with its CRC and returns its index, for [`outcome`](PutBatch::outcome). On error nothing is
    /// added.
    pub fn push(&mut self, store: &MessageStore, message: &PutMessage<'_>) -> Result<usize, PutError> {
        self.push_parsed(store, message, StoreProperties::of(message.properties))
    }

    /// As [`push`](PutBatch::push), for a caller that has `found` these among the properties of the message.
    #[inline]
    pub fn push_parsed(
        &mut self,
        store: &MessageStore,
        message: &PutMessage<'_>,
        found: StoreProperties<'_>,
    ) -> Result<usize, PutError> {
        debug_assert_eq!(found, StoreProperties::of(message.properties), "a start finds the same in the record");
        store.hints.prefetch(message.queue.slot());
        self.encode(store.config(), message, found, false, store.limits().max_message_bytes())
    }

    /// As [`push`](PutBatch::push), for a copy of a stored message: `maxMessageSize` may have been larger when that was
    /// accepted.
    pub fn push_copy(&mut self, store: &MessageStore, message: &PutMessage<'_>) -> Result<usize, PutError> {
        store.hints.prefetch(message.queue.slot());
        self.encode(store.config(), message, StoreProperties::of(message.properties), false, message.body.len())
    }

    /// As [`push`](PutBatch::push), for the second and later messages of one batch request: its record lies in the same
    /// commit log file as that of the message before (`CommitLog#asyncPutMessages`).
    pub fn push_joined(&mut self, store: &MessageStore, message: &PutMessage<'_>) -> Result<usize, PutError> {
        store.hints.prefetch(message.queue.slot());
        let found = StoreProperties::of(message.properties);
        self.encode(store.config(), message, found, true, store.limits().max_message_bytes())
    }
}
