//! Popped messages that a client must not get, for a front end whose clients leave that to the server
//! (`proxy/grpc/v2/consumer/PopMessageResultFilterImpl.java`).

use rocketmq_codec::Refusal;
use rocketmq_codec::message::properties::{self, name};
use rocketmq_codec::message::{ReceiptHandle, decode_record};

use super::{ack, dead_letter};
use crate::context::Core;
use crate::group::{Fate, Returned};
use crate::lanes::blocking::would_block;
use crate::ops::pop::PoppedMessage;
use crate::pipeline::writer::Ticket;
use crate::subscription::Subscription;

/// Acknowledges a message that has another tag than the subscription, and moves one without attempts to the dead letter topic.
/// Returns whether it is either. `records` is the buffer of its pop.
pub fn discard_if_undeliverable(
    core: &Core,
    group: &str,
    topic: &str,
    subscription: &Subscription,
    message: &PoppedMessage,
    records: &[u8],
    handle: &ReceiptHandle<'_>,
) -> bool {
    if has_other_tag(subscription, records.get(message.record.clone()).unwrap_or_default()) {
        report(group, topic, "acknowledged", ack(core, group, topic, &[*handle]));
    } else if !message.has_attempt {
        discard_as_dead_letter(core, group, topic, handle, Some(&delivery_limit_failure(core, message)));
    } else {
        return false;
    }
    true
}

/// Moves a message that cannot be delivered to the dead letter topic.
pub fn discard_as_dead_letter(
    core: &Core,
    group: &str,
    topic: &str,
    handle: &ReceiptHandle<'_>,
    failure: Option<&str>,
) {
    let moved = dead_letter(core, group, topic, handle, failure);
    if would_block(&moved) {
        let handles = vec![ReceiptHandle { broker_name: "", ..*handle }];
        let fate = Fate::DeadLetter { failure: failure.map(str::to_owned) };
        return core.groups.returns.add(Returned { group: group.into(), topic: topic.into(), handles, fate });
    }
    report(group, topic, "moved to the dead letter topic", moved);
}

/// The same failure as `deliveryLimitError` in `ts/consumer/pop/intake.ts`. From its name, `Admin` knows that the dead
/// letter's count of attempts includes one last pop that reached no handler.
fn delivery_limit_failure(core: &Core, message: &PoppedMessage) -> String {
    let text = format!(
        "the message was delivered {} times, and the last delivery was not acknowledged within its invisible time",
        message.reconsume_times
    );
    let now_ms = core.clock.now_ms();
    serde_json::json!({ "name": "DeliveryLimitError", "message": text, "timestamp": now_ms, "clientId": "broker" })
        .to_string()
}

/// The store compares only the hashes of tags.
fn has_other_tag(subscription: &Subscription, record: &[u8]) -> bool {
    let tags = &subscription.data.tags_set;
    !tags.is_empty()
        && decode_record(record, false).is_ok_and(|(record, _)| {
            !properties::get(&record.properties, name::TAGS).is_some_and(|tag| tags.contains(tag))
        })
}

/// After a failure the message is still in flight, so it is popped again when its invisible time has passed.
fn report(group: &str, topic: &str, action: &str, outcome: Result<Ticket, Refusal>) {
    if let Err(cause) = outcome {
        tracing::warn!(%group, %topic, %cause, "a message was not {action}, and will be retried");
    }
}
