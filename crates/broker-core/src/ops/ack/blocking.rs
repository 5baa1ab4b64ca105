//! Makes a dead letter of the message at which an orderly pop is stuck, at an administrator's request.

use rocketmq_codec::{Refusal, excerpt, response_code};

use super::record_batches;
use crate::context::Core;
use crate::error::store_error;
use crate::group::checkpoints::SourceName;
use crate::group::limits::wake_limited;
use crate::meta::order_info::OrderInfo;
use crate::ops::send::back::to_dead_letters;
use crate::pipeline::writer::Ticket;

/// Copies the first unacknowledged message of a queue's orderly batch to the dead letters, and acknowledges it. The
/// rest of the batch keeps its handles. Blocks.
///
/// # Errors
/// `ILLEGAL_OPERATION` for any other message, and for one whose first delivery has not ended.
pub fn dead_letter(
    core: &Core,
    (group, topic, queue_id): (&str, &str, i32),
    offset: i64,
    failure: Option<&str>,
) -> Result<Ticket, Refusal> {
    let refuse = |cause: &str| {
        let group = excerpt(group);
        let topic = excerpt(topic);
        let remark =
            format!("offset {offset} of queue {queue_id} of topic {topic} does not block group {group}: {cause}");
        Refusal::new(response_code::ILLEGAL_OPERATION, remark)
    };
    core.groups.checkpoints.check_loaded()?;
    core.writer.check_confirmable()?;
    // Without it, a pop between the copy and the acknowledgement would deliver a dead letter.
    let no_pops = core.groups.pop_locks.lock(group, topic);
    let batch = core.meta.order_infos.lock().batch(group, topic, queue_id).cloned();
    let Some(batch) = batch.filter(|batch| batch.pending().next() == Some(offset)) else {
        return Err(refuse("it is not the first unacknowledged message of an orderly pop"));
    };
    if is_in_first_delivery(&batch, offset, core.clock.now_ms()) {
        return Err(refuse("its first delivery has not ended; repeat this after its invisible time"));
    }
    let entries = core.store.entries(topic, queue_id, offset, 1).map_err(store_error)?;
    let entry = entries.first().filter(|entry| entry.queue_offset == offset).ok_or_else(|| refuse("it has expired"))?;
    let copied = to_dead_letters(core, group, entry.physical_offset, failure)?;
    let mut infos = core.meta.order_infos.lock();
    if let Some(batch) = infos.batch(group, topic, queue_id)
        && let Some(next_offset) = batch.ack(offset)
    {
        let is_done = batch.pending().next().is_none();
        core.meta.offsets.commit(group, topic, queue_id, next_offset);
        if is_done {
            infos.remove(group, topic, queue_id);
        }
    }
    drop((infos, no_pops));
    core.waiters.wake_arrived(&mut Vec::new());
    core.waiters.serve_queue(group, topic, queue_id);
    wake_limited(&core.writer, group);
    Ok(copied.and(record_batches(core, group, &[SourceName::new(group, topic, queue_id)])?))
}

/// An SDK that retries in its own process keeps this state. It would go on retrying, and store a second dead letter.
fn is_in_first_delivery(batch: &OrderInfo, offset: i64, now_ms: i64) -> bool {
    batch.redeliveries(offset) == 0 && batch.visible_at(offset) > now_ms
}
