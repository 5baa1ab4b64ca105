//! The messages of one pop on their way to a client. Each is delivered, acknowledged as filtered out, moved to the dead letter
//! topic, or released (`proxy/grpc/v2/consumer/PopMessageResultFilterImpl.java`).

use std::collections::VecDeque;
use std::sync::Arc;

use bytes::Bytes;
use prost::Message as _;
use rocketmq_broker_core::context::Core;
use rocketmq_broker_core::ops::ack::discard::{discard_as_dead_letter, discard_if_undeliverable};
use rocketmq_broker_core::ops::pop::hold::hand_back;
use rocketmq_broker_core::ops::pop::{Popped, PoppedMessage};
use rocketmq_broker_core::subscription::Subscription;
use rocketmq_codec::message::{MessageRecord, ReceiptHandle, decode_record, sys_flag};
use smol_str::SmolStr;

use super::channel::GrpcChannel;
use super::memory::{Account, Share};
use super::outgoing::to_message;
use super::proto::{Duration, Message};

/// Most SDKs fail a whole receive that has a message above 4 MiB. This leaves room for what encloses it.
const MAX_COMMON_MESSAGE_BYTES: usize = 4 * 1024 * 1024 - 16;

/// The receiving client and its subscription.
pub(super) struct Receiver {
    pub(super) core: Arc<Core>,
    pub(super) group: SmolStr,
    pub(super) topic: SmolStr,
    pub(super) subscription: Arc<Subscription>,
    pub(super) popped: Arc<Account>,
    /// The client, if it has asked for auto-renew.
    pub(super) renewed_for: Option<Arc<GrpcChannel>>,
}

/// Converts its messages one by one, so that only one decompressed body is in memory. Dropping it releases the rest.
pub(super) struct Batch {
    receiver: Arc<Receiver>,
    broker_name: SmolStr,
    records: Bytes,
    _share: Share,
    /// With handles that lack the broker's name.
    messages: VecDeque<(PoppedMessage, ReceiptHandle<'static>)>,
    has_delivered: bool,
}

impl Batch {
    /// `None` if nothing was popped.
    pub(super) fn new(receiver: Arc<Receiver>, mut popped: Popped, records: Vec<u8>) -> Option<Self> {
        let messages = std::mem::take(&mut popped.messages).into_iter().map(|message| {
            let handle = popped.handle(&message, "");
            (message, handle)
        });
        let messages: VecDeque<_> = messages.collect();
        (!messages.is_empty()).then(|| Self {
            broker_name: receiver.core.config().broker_name.as_str().into(),
            _share: receiver.popped.share(records.capacity()),
            records: records.into(),
            messages,
            has_delivered: false,
            receiver,
        })
    }

    /// Removes the messages that the client must not get. Returns whether any is left.
    pub(super) fn discard_undeliverable(&mut self) -> bool {
        let Receiver { core, group, topic, subscription, .. } = &*self.receiver;
        self.messages.retain(|(message, handle)| {
            let handle = ReceiptHandle { broker_name: &self.broker_name, ..*handle };
            !discard_if_undeliverable(core, group, topic, subscription, message, &self.records, &handle)
        });
        !self.messages.is_empty()
    }

    /// Whether its messages may take far more memory than its records.
    pub(super) fn is_compressed(&self) -> bool {
        let is_compressed = |record: MessageRecord<'_>| record.sys_flag & sys_flag::COMPRESSED != 0;
        self.messages.iter().any(|(message, _)| record_of(&self.records, message).is_ok_and(is_compressed))
    }

    fn release_rest(&mut self) {
        let Receiver { core, group, topic, .. } = &*self.receiver;
        if !self.messages.is_empty() {
            hand_back(core, group, topic, self.messages.drain(..).map(|(_, handle)| handle).collect());
        }
    }

    /// `None` for a message that cannot be read, which becomes a dead letter.
    fn message_of(&self, popped: &PoppedMessage, handle: &ReceiptHandle<'_>) -> Option<Message> {
        let Receiver { core, group, topic, .. } = &*self.receiver;
        match record_of(&self.records, popped).and_then(|record| to_message(&self.records, &record, topic)) {
            Ok(mut message) => {
                let system = message.system_properties.get_or_insert_default();
                // That of a lite topic differs from the record's.
                system.queue_offset = Some(popped.queue_offset);
                system.receipt_handle = Some(handle.to_string());
                system.delivery_attempt = Some(popped.reconsume_times.saturating_add(1));
                system.invisible_duration = Some(Duration::from_ms(handle.invisible_time));
                Some(message)
            }
            Err(cause) => {
                let offset = popped.physical_offset;
                tracing::warn!(%group, %topic, offset, cause, "an unreadable message goes to the dead letter topic");
                discard_as_dead_letter(core, group, topic, handle, None);
                None
            }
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
        loop {
            let (popped, handle) = self.messages.front()?;
            let handle = ReceiptHandle { broker_name: &self.broker_name, ..*handle };
            let Some(message) = self.message_of(popped, &handle) else {
                self.messages.pop_front();
                continue;
            };
            // The properties are far smaller than half of that.
            let travels_alone =
                message.body.len() > MAX_COMMON_MESSAGE_BYTES / 2 && message.encoded_len() > MAX_COMMON_MESSAGE_BYTES;
            let is_delivered = !(travels_alone && self.has_delivered);
            if is_delivered {
                let Receiver { group, topic, renewed_for, .. } = &*self.receiver;
                if let Some(channel) = renewed_for {
                    channel.client.leases.lock().add(group, topic, &handle, &channel.caller);
                }
                self.messages.pop_front();
                self.has_delivered = true;
            }
            if travels_alone {
                self.release_rest();
            }
            return is_delivered.then_some(message);
        }
    }
}

impl Drop for Batch {
    fn drop(&mut self) {
        self.release_rest();
    }
}
