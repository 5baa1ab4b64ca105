//! The acknowledgements that a pop carries in its field `acks`.
//!
//! A response confirms them only if they are durable. After any other response the client sends them in a request of
//! their own, which gets their error.

use rocketmq_broker_core::context::Core;
use rocketmq_broker_core::ops::ack::ack_existing;
use rocketmq_broker_core::ops::tickets::Ticket;
use rocketmq_codec::header::PopMessageRequestHeader;
use rocketmq_codec::message::ReceiptHandle;
use rocketmq_codec::request_code::POP_MESSAGE;
use rocketmq_codec::{FrameWriter, Refusal, excerpt, response_code};

use super::context::Front;

/// Of one pop.
const MAX_MESSAGES: usize = 1_024;

/// Acknowledgements that are stored.
#[derive(Clone)]
pub(super) struct CarriedAcks {
    pub(super) ticket: Ticket,
    /// The indexes of the entries that came too late.
    expired: Vec<usize>,
}

impl CarriedAcks {
    /// Stores the acknowledgements of a pop that has passed the gate. They need its permissions, and no others.
    /// `None` if it has none, or has not been asked for those permissions.
    pub(super) fn store(
        front: &Front,
        core: &Core,
        pop: &PopMessageRequestHeader<'_>,
    ) -> Result<Option<Self>, Refusal> {
        let Some(text) = pop.acks.as_deref() else { return Ok(None) };
        if is_whitelisted(front) {
            return Ok(None);
        }
        if pop.poll_time != 0 {
            return Err(invalid("a pop that waits cannot have acks; send them in a request of their own".into()));
        }
        let mut handles = Vec::new();
        let mut first_handles = Vec::new();
        for entry in text.split(';') {
            first_handles.push(handles.len());
            add_handles(entry, &mut handles)?;
        }
        let acked = ack_existing(core, &pop.consumer_group, &pop.topic, &handles)?;
        let expired = first_handles.iter().enumerate().filter(|(_, first)| acked.too_late.contains(first));
        Ok(Some(Self { ticket: acked.ticket, expired: expired.map(|(index, _)| index).collect() }))
    }

    /// Adds their outcome to the response, once their ticket allows that.
    pub(super) fn confirm(&self, frame: &mut FrameWriter<'_>) {
        frame.ext_bool("acked", true);
        if !self.expired.is_empty() {
            frame.ext_str("expired", &self.expired.iter().map(usize::to_string).collect::<Vec<_>>().join(","));
        }
    }
}

/// A whitelist that has pops need not have acknowledgements.
fn is_whitelisted(front: &Front) -> bool {
    let config = front.access.config();
    config.authentication_whitelist.contains(&POP_MESSAGE) || config.authorization_whitelist.contains(&POP_MESSAGE)
}

fn add_handles(entry: &str, handles: &mut Vec<ReceiptHandle<'static>>) -> Result<(), Refusal> {
    let malformed = || {
        let form = "retryKind queueId startOffset popTime invisibleTime reviveQid offset,offset";
        invalid(format!("an entry of acks must be `{form}`, not {}", excerpt(entry)))
    };
    let (checkpoint, offsets) = entry.rsplit_once(' ').ok_or_else(malformed)?;
    let checkpoint = checkpoint_of(checkpoint).ok_or_else(malformed)?;
    for offset in offsets.split(',') {
        if handles.len() == MAX_MESSAGES {
            return Err(invalid(format!("a pop acknowledges at most {MAX_MESSAGES} messages; send a batch instead")));
        }
        let queue_offset = offset.parse().ok().filter(|offset| *offset >= checkpoint.start_offset);
        handles.push(ReceiptHandle { queue_offset: queue_offset.ok_or_else(malformed)?, ..checkpoint });
    }
    Ok(())
}

/// The handle of its first message.
fn checkpoint_of(text: &str) -> Option<ReceiptHandle<'static>> {
    let mut fields = text.split(' ');
    let retry = fields.next()?.parse().ok()?;
    let mut number = || fields.next()?.parse::<i64>().ok().filter(|number| *number >= 0);
    let queue_id = number()?.try_into().ok()?;
    let start_offset = number()?;
    let pop_time = number()?;
    let invisible_time = number()?;
    let revive_queue_id = number()?.try_into().ok()?;
    fields.next().is_none().then_some(ReceiptHandle {
        start_offset,
        pop_time,
        invisible_time,
        revive_queue_id,
        retry,
        broker_name: "",
        queue_id,
        queue_offset: start_offset,
        physical_offset: None,
    })
}

fn invalid(remark: String) -> Refusal {
    Refusal::new(response_code::INVALID_PARAMETER, remark)
}
