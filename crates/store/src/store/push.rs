//! Adding messages to a batch, within the limits of the store that it is for.

use super::MessageStore;
use crate::PutError;
use crate::batch::PutBatch;
use crate::message::PutMessage;

impl PutBatch {
    /// Encodes a message with its CRC and returns its index, for [`outcome`](PutBatch::outcome). On error nothing is
    /// added.
    pub fn push(&mut self, store: &MessageStore, message: &PutMessage<'_>) -> Result<usize, PutError> {
        store.hints.prefetch(message.queue.slot());
        self.encode(store.config(), message, false, store.limits().max_message_bytes())
    }

    /// As [`push`](PutBatch::push), for a copy of a stored message: `maxMessageSize` may have been larger when that was
    /// accepted.
    pub fn push_copy(&mut self, store: &MessageStore, message: &PutMessage<'_>) -> Result<usize, PutError> {
        store.hints.prefetch(message.queue.slot());
        self.encode(store.config(), message, false, message.body.len())
    }

    /// As [`push`](PutBatch::push), for the second and later messages of one batch request: its record lies in the same
    /// commit log file as that of the message before (`CommitLog#asyncPutMessages`).
    pub fn push_joined(&mut self, store: &MessageStore, message: &PutMessage<'_>) -> Result<usize, PutError> {
        store.hints.prefetch(message.queue.slot());
        self.encode(store.config(), message, true, store.limits().max_message_bytes())
    }
}
