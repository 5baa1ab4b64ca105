//! The messages of one pop on their way to a client. Each is delivered, acknowledged as filtered out, moved to the dead letter
//! topic, or released (`proxy/grpc/v2/consumer/PopMessageResultFilterImpl.java`).

use std::collections::VecDeque;
use std::sync::Arc;

use bytes::Bytes;
use rocketmq_broker_core::context::Core;
use rocketmq_broker_core::ops::pop::{Popped, PoppedMessage};
use rocketmq_broker_core::ops::pop_ack::{ack, dead_letter, hand_back};
use rocketmq_broker_core::pipeline::writer::Ticket;
use rocketmq_broker_core::subscription::Subscription;
use rocketmq_codec::Refusal;
use rocketmq_codec::message::properties::{self, name};
use rocketmq_codec::message::{MessageRecord, ReceiptHandle, decode_record};
use smol_str::SmolStr;

use super::channel::GrpcChannel;
use super::outgoing::to_message;
use super::proto::{Duration, Message};

/// The receiving client and its subscription.
pub(super) struct Receiver {
    pub(super) core: Arc<Core>,
    pub(super) group: SmolStr,
    pub(super) topic: SmolStr,
    pub(super) subscription: Arc<Subscription>,
    /// The client, if it has asked for auto-renew.
    pub(super) renewed_for: Option<Arc<GrpcChannel>>,
}

/// Converts its messages one by one, so that only one decompressed body is in memory. Dropping it releases the rest.
pub(super) struct Batch {
    receiver: Arc<Receiver>,
    broker_name: SmolStr,
    records: Bytes,
    /// With handles that lack the broker's name.
    messages: VecDeque<(PoppedMessage, ReceiptHandle<'static>)>,
}

impl Batch {
    /// `None` if nothing was popped.
    pub(super) fn new(receiver: Arc<Receiver>, mut popped: Popped, records: Vec<u8>) -> Option<Self> {
        let messages = std::mem::take(&mut popped.messages).into_iter().map(|message| {
            let handle = popped.handle(&message, "");
            (message, handle)
        });
        let (messages, broker_name): (VecDeque<_>, _) =
            (messages.collect(), receiver.core.meta.config().broker_name.as_str().into());
        (!messages.is_empty()).then(|| Self { receiver, broker_name, records: records.into(), messages })
    }

    /// Removes the messages that the client must not get. Returns whether any is left.
    pub(super) fn discard_undeliverable(&mut self) -> bool {
        let Receiver { core, group, topic, subscription, .. } = &*self.receiver;
        let (tags, before) = (&subscription.data.tags_set, self.messages.len());
        // The store compares only the hashes of tags.
        let has_other_tag = |record: MessageRecord<'_>| {
            !properties::get(&record.properties, name::TAGS).is_some_and(|tag| tags.contains(tag))
        };
        self.messages.retain(|(message, handle)| {
            let handle = ReceiptHandle { broker_name: &self.broker_name, ..*handle };
            if !tags.is_empty() && record_of(&self.records, message).is_ok_and(has_other_tag) {
                self.receiver.report("acknowledged", ack(core, group, topic, &[handle]));
            } else if !message.has_attempt {
                self.receiver.report("moved to the dead letter topic", dead_letter(core, group, topic, &handle));
            } else {
                return true;
            }
            false
        });
        if self.messages.len() < before {
            core.waiters.wake_arrived(&mut Vec::new());
        }
        !self.messages.is_empty()
    }
}

fn record_of<'a>(records: &'a [u8], message: &PoppedMessage) -> Result<MessageRecord<'a>, String> {
    let bytes = records.get(message.record.clone()).unwrap_or_default();
    decode_record(bytes, false).map(|(record, _)| record).map_err(|error| error.to_string())
}

impl Iterator for Batch {
    type Item = Message;

    fn next(&mut self) -> Option<Message> {
        let Receiver { core, group, topic, renewed_for, .. } = &*self.receiver;
        loop {
            let (popped, handle) = self.messages.pop_front()?;
            let handle = ReceiptHandle { broker_name: &self.broker_name, ..handle };
            match record_of(&self.records, &popped).and_then(|record| to_message(&self.records, &record, topic)) {
                Ok(mut message) => {
                    let system = message.system_properties.get_or_insert_default();
                    system.receipt_handle = Some(handle.to_string());
                    system.delivery_attempt = Some(popped.reconsume_times.saturating_add(1));
                    system.invisible_duration = Some(Duration::from_ms(handle.invisible_time));
                    if let Some(channel) = renewed_for {
                        channel.client.leases.lock().add(group, topic, &handle, &channel.caller);
                    }
                    return Some(message);
                }
                Err(cause) => {
                    let offset = popped.physical_offset;
                    tracing::warn!(%group, %topic, offset, cause, "an unreadable message goes to the dead letter topic");
                    self.receiver.report("moved to the dead letter topic", dead_letter(core, group, topic, &handle));
                }
            }
        }
    }
}

impl Drop for Batch {
    fn drop(&mut self) {
        if self.messages.is_empty() {
            return;
        }
        let Receiver { core, group, topic, .. } = &*self.receiver;
        hand_back(core, group, topic, self.messages.drain(..).map(|(_, handle)| handle).collect());
    }
}

impl Receiver {
    /// After a failure the message is still in flight, so it is popped again when its invisible time has passed.
    fn report(&self, action: &str, outcome: Result<Ticket, Refusal>) {
        if let Err(cause) = outcome {
            tracing::warn!(group = %self.group, topic = %self.topic, %cause, "a message was not {action}, and will be retried");
        }
    }
}
