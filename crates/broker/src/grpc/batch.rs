//! The messages of one pop on their way to a client. Each is delivered, acknowledged as filtered out, moved to the dead letter
//! topic, or released (`proxy/grpc/v2/consumer/PopMessageResultFilterImpl.java`).

use std::collections::VecDeque;
use std::sync::Arc;

use bytes::Bytes;
use prost::Message as _;
use rocketmq_broker_core::context::Core;
use rocketmq_broker_core::ops::pop::{Popped, PoppedMessage};
use rocketmq_broker_core::ops::pop_ack::hand_back;
use rocketmq_broker_core::ops::pop_discard::{discard_as_dead_letter, discard_if_undeliverable};
use rocketmq_broker_core::subscription::Subscription;
use rocketmq_codec::message::{MessageRecord, ReceiptHandle, decode_record};
use smol_str::SmolStr;

use super::channel::GrpcChannel;
use super::memory::{Account, Share};
use super::outgoing::to_message;
use super::proto::{Duration, Message};

/// Most SDKs fail a whole receive that has a message above 4 MiB. This leaves room for what encloses it.
const MAX_COMMON_MESSAGE_BYTES: usize = 4 * 1024 * 1024 - 16;
/// A response takes no further message once it has this many bytes, which only compressed bodies reach.
const MAX_RESPONSE_BYTES: usize = 16 * 1024 * 1024;

/// The receiving client and its subscription.
pub(super) struct Receiver {
    pub(super) core: Arc<Core>,
    pub(super) group: SmolStr,
    pub(super) topic: SmolStr,
    pub(super) subscription: Arc<Subscription>,
    pub(super) responses: Arc<Account>,
    /// The client, if it has asked for auto-renew.
    pub(super) renewed_for: Option<Arc<GrpcChannel>>,
}

/// The messages of a pop, which it yields once they are converted. Dropping it releases the rest.
pub(super) struct Batch {
    receiver: Arc<Receiver>,
    broker_name: SmolStr,
    records: Bytes,
    /// The records and the decompressed bodies.
    share: Share,
    /// Both with handles that lack the broker's name.
    popped: VecDeque<(PoppedMessage, ReceiptHandle<'static>)>,
    converted: VecDeque<(Message, ReceiptHandle<'static>)>,
}

impl Batch {
    /// `None` if nothing was popped.
    pub(super) fn new(receiver: Arc<Receiver>, mut popped: Popped, records: Vec<u8>) -> Option<Self> {
        let messages = std::mem::take(&mut popped.messages).into_iter().map(|message| {
            let handle = popped.handle(&message, "");
            (message, handle)
        });
        let popped: VecDeque<_> = messages.collect();
        (!popped.is_empty()).then(|| Self {
            broker_name: receiver.core.config().broker_name.as_str().into(),
            share: receiver.responses.share(records.capacity()),
            records: records.into(),
            converted: VecDeque::with_capacity(popped.len()),
            popped,
            receiver,
        })
    }

    /// Converts the messages that one response can take, and releases the others. Returns whether there is any to deliver.
    pub(super) fn convert(&mut self) -> bool {
        let Receiver { core, group, topic, subscription, responses, .. } = &*self.receiver;
        let mut bytes = 0;
        // Many receives can be waiting when small records arrive that decompress to large bodies.
        let has_room = |bytes| bytes < MAX_RESPONSE_BYTES && !responses.is_over_by(MAX_RESPONSE_BYTES);
        while let Some((popped, short_handle)) = self.popped.front().filter(|_| has_room(bytes)) {
            let handle = ReceiptHandle { broker_name: &self.broker_name, ..*short_handle };
            if !discard_if_undeliverable(core, group, topic, subscription, popped, &self.records, &handle)
                && let Some(message) = self.message_of(popped, &handle)
            {
                let length = message.encoded_len();
                let travels_alone = length > MAX_COMMON_MESSAGE_BYTES;
                if travels_alone && !self.converted.is_empty() {
                    break;
                }
                bytes = if travels_alone { MAX_RESPONSE_BYTES } else { bytes + length };
                if !self.records.as_ptr_range().contains(&message.body.as_ptr()) {
                    self.share.add(message.body.len());
                }
                self.converted.push_back((message, *short_handle));
            }
            self.popped.pop_front();
        }
        self.receiver.release(self.popped.drain(..).map(|(_, handle)| handle));
        !self.converted.is_empty()
    }

    /// `None` for a message that cannot be read, which becomes a dead letter.
    fn message_of(&self, popped: &PoppedMessage, handle: &ReceiptHandle<'_>) -> Option<Message> {
        let Receiver { core, group, topic, .. } = &*self.receiver;
        match record_of(&self.records, popped).and_then(|record| to_message(&self.records, &record, topic)) {
            Ok(mut message) => {
                let system = message.system_properties.get_or_insert_default();
                system.receipt_handle = Some(handle.to_string());
                system.delivery_attempt = Some(popped.reconsume_times.saturating_add(1));
                system.invisible_duration = Some(Duration::from_ms(handle.invisible_time));
                Some(message)
            }
            Err(cause) => {
                let offset = popped.physical_offset;
                tracing::warn!(%group, %topic, offset, cause, "an unreadable message goes to the dead letter topic");
                discard_as_dead_letter(core, group, topic, handle);
                None
            }
        }
    }
}

impl Receiver {
    fn release(&self, handles: impl Iterator<Item = ReceiptHandle<'static>>) {
        let handles: Vec<_> = handles.collect();
        if !handles.is_empty() {
            hand_back(&self.core, &self.group, &self.topic, handles);
        }
    }
}

fn record_of<'a>(records: &'a [u8], message: &PoppedMessage) -> Result<MessageRecord<'a>, String> {
    let bytes = records.get(message.record.clone()).unwrap_or_default();
    decode_record(bytes, false).map(|(record, _)| record).map_err(|error| error.to_string())
}

impl Iterator for Batch {
    type Item = Message;

    fn next(&mut self) -> Option<Message> {
        let Receiver { group, topic, renewed_for, .. } = &*self.receiver;
        let (message, handle) = self.converted.pop_front()?;
        if let Some(channel) = renewed_for {
            let handle = ReceiptHandle { broker_name: &self.broker_name, ..handle };
            channel.client.leases.lock().add(group, topic, &handle, &channel.caller);
        }
        Some(message)
    }
}

impl Drop for Batch {
    fn drop(&mut self) {
        let converted = self.converted.drain(..).map(|(_, handle)| handle);
        self.receiver.release(converted.chain(self.popped.drain(..).map(|(_, handle)| handle)));
    }
}
