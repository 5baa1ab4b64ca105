//! What becomes of a message: 21047, 21049 and 21061. Apache's broker has none of them.

use rocketmq_broker_core::metrics::delivery_state;
use rocketmq_broker_core::ops::ack::blocking;
use rocketmq_broker_core::ops::query::copies;
use rocketmq_codec::{Command, Refusal};
use rocketmq_remoting::reply::{Handled, field, succeed, succeed_with_json};
use rocketmq_store::IndexKey;

use super::context::Call;
use super::deferred::acknowledge;
use super::query::{NEXT_BEFORE, before};

pub(super) fn get_delivery_state(Call { core, request, out, .. }: Call<'_>) -> Handled {
    let ((group, topic, queue_id), offset) = position(request)?;
    succeed_with_json(request, out, &delivery_state::of(core, group, topic, queue_id, offset)?)
}

pub(super) fn dead_letter_blocking(call: Call<'_>) -> Handled {
    let (queue, offset) = position(call.request)?;
    let ticket = blocking::dead_letter(call.core, queue, offset, call.request.ext.get("failure"))?;
    acknowledge(call, ticket, |_| {})
}

/// The group, topic and queue that a request names, and its offset.
fn position<'r>(request: &'r Command<'_>) -> Result<((&'r str, &'r str, i32), i64), Refusal> {
    let (group, topic) = (field(request, "consumerGroup")?, field(request, "topic")?);
    let queue_id = field(request, "queueId")?.parse().map_err(Refusal::system_error)?;
    let offset = field(request, "offset")?.parse().map_err(Refusal::system_error)?;
    Ok(((group, topic, queue_id), offset))
}

/// `dueTimes` has an entry for each record of the body, which is empty unless that one is still delayed. The other fields are
/// [`copies::Gaps`].
pub(super) fn query_message_copies(Call { core, request, out, .. }: Call<'_>) -> Handled {
    let key = match request.ext.get("msgId") {
        Some(id) => IndexKey::Unique(id),
        None => IndexKey::Key(field(request, "key")?),
    };
    let group = request.ext.get("consumerGroup").filter(|group| !group.is_empty());
    let topic = field(request, "topic")?;
    let found = copies::find(core, topic, group, key, before(request)?.unwrap_or(i64::MAX))?;
    // After the copies, so that one that is dropped in between is not missed by both.
    let gaps = match (group, key) {
        (Some(group), IndexKey::Unique(id)) => copies::gaps(core, topic, group, id)?,
        _ => copies::Gaps::default(),
    };
    let times = [
        ("droppedLetterAt", gaps.dropped_letter_ms),
        ("droppedOtherAt", gaps.dropped_other_ms),
        ("tracelessBefore", gaps.traceless_before_ms),
        ("lostBefore", gaps.lost_before_ms),
    ];
    let due_time = |record: &Vec<u8>| Ok(copies::due_ms(core, record)?.map(|ms| ms.to_string()).unwrap_or_default());
    let due_times = found.records.iter().map(due_time).collect::<Result<Vec<_>, Refusal>>()?;
    succeed(request, out, |frame| {
        frame.ext_str("dueTimes", &due_times.join(","));
        frame.ext_i64(NEXT_BEFORE, found.next_before);
        for (name, time_ms) in times {
            if let Some(time_ms) = time_ms {
                frame.ext_str(name, &time_ms.to_string());
            }
        }
        let body = frame.begin_body();
        found.records.iter().for_each(|record| body.extend_from_slice(record));
    })
}
