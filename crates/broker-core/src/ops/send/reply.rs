//! Stores the replies to requests, if the settings ask for that (`ReplyMessageProcessor.java`). A reply that cannot be
//! stored must still reach its client, so that is no error.

use rocketmq_codec::message::properties;
use rocketmq_codec::{Refusal, response_code};
use rocketmq_store::{PutMessage, PutOutcome};

use super::check::check_started;
use super::run::Run;
use super::{SendBatch, SendRequest, message_to};
use crate::context::Core;
use crate::error::store_error;
use crate::message::batch::Batch;
use crate::message::sender_properties::Setter;
use crate::meta::topic::Topic;
use crate::pipeline::writer::Ticket;

/// A reply in a [`SendBatch`].
#[derive(Debug)]
pub struct AddedReply {
    /// Its queue.
    pub queue_id: i32,
    /// The index of its record, if it has one.
    index: Option<usize>,
}

/// The replies of one append.
#[derive(Debug)]
pub struct StoredReplies {
    batch: Batch,
    /// `None` if none of them is stored.
    ticket: Option<Ticket>,
}

impl StoredReplies {
    /// Where a reply is stored, and what its response has to wait for.
    pub fn of(&self, reply: &AddedReply) -> Option<(PutOutcome, Ticket)> {
        self.batch.records.outcome(reply.index?).zip(self.ticket)
    }
}

impl SendBatch {
    /// Checks and encodes a reply, for [`store_replies`](Self::store_replies).
    pub fn add_reply(&mut self, core: &Core, request: &SendRequest<'_>) -> Result<AddedReply, Refusal> {
        core.writer.acks.check_capacity()?;
        check_started(core)?;
        let Run { topic, .. } = Run::begin(core, request)?;
        let queue_id = self.queue_for(core, request, &topic)?;
        if properties::get(request.properties, properties::name::DEDUPLICATION_ID).is_some() {
            return Err(Refusal::new(response_code::MESSAGE_ILLEGAL, "a reply cannot have a deduplication id"));
        }
        if !core.meta.config().store_reply_message_enable {
            return Ok(AddedReply { queue_id, index: None });
        }
        let index = self.push_reply(core, request, &topic, queue_id).inspect_err(log_unstored).ok();
        Ok(AddedReply { queue_id, index })
    }

    /// Stores the replies that were added, with one append.
    pub fn store_replies(&mut self, core: &Core) -> StoredReplies {
        let mut batch = std::mem::take(&mut self.replies);
        let appended = (!batch.records.is_empty()).then(|| core.writer.append(&mut batch));
        let ticket = appended.and_then(|ticket| ticket.inspect_err(log_unstored).ok());
        StoredReplies { batch, ticket }
    }

    fn push_reply(
        &mut self,
        core: &Core,
        request: &SendRequest<'_>,
        topic: &Topic,
        queue_id: i32,
    ) -> Result<usize, Refusal> {
        let queue = topic.queue(&core.store, queue_id).map_err(store_error)?;
        let properties = &*Setter::User.permitted(request.properties);
        let message = PutMessage { properties, ..message_to(core, &queue, request, topic) };
        let Batch { records, puts, .. } = &mut self.replies;
        let bytes_before = records.byte_len();
        let index = records.push(&core.store, &message).map_err(|error| core.writer.put_refused(error))?;
        puts.add(topic.stats(), &queue, 1, records.byte_len() - bytes_before);
        Ok(index)
    }
}

fn log_unstored(cause: &Refusal) {
    tracing::debug!(%cause, "a reply was not stored");
}
