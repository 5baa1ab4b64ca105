//! How far a group has come with one stored message. Apache's broker reports only the group's offset.

use rocketmq_codec::Refusal;
use serde::Serialize;

use crate::context::Core;
use crate::group::checkpoints::{OpenMessage, SourceName};

#[derive(Debug, Clone, Copy, Serialize)]
#[serde(rename_all = "camelCase")]
#[cfg_attr(feature = "typescript", derive(ts_rs::TS), ts(rename = "DeliveryStage"))]
enum Stage {
    /// This broker does not have the group.
    NoGroup,
    /// The group has no offset in the queue.
    NoOffset,
    Waiting,
    /// A pull has returned it, and the group's offset has not passed it.
    Pulled,
    /// It was popped, and a consumer holds it.
    Held,
    /// It was popped and has failed, and is invisible until its retry.
    Failed,
    /// It was popped and handed back, which uses no attempt.
    HandedBack,
    /// It was acknowledged, committed, skipped or copied to a retry topic.
    Passed,
}

/// The state of a message in a group.
#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
#[cfg_attr(feature = "typescript", derive(ts_rs::TS), ts(optional_fields))]
pub struct DeliveryState {
    stage: Stage,
    /// Earlier orderly pops of it, which its record does not count.
    redeliveries: i32,
    /// When its invisible time ends, in milliseconds since the epoch.
    #[serde(skip_serializing_if = "Option::is_none")]
    visible_at: Option<i64>,
    /// The reason that its consumer gave.
    #[serde(skip_serializing_if = "Option::is_none")]
    failure: Option<String>,
}

/// The state of the message at an offset of a queue. `topic` may be a retry topic.
pub fn of(core: &Core, group: &str, topic: &str, queue_id: i32, offset: i64) -> Result<DeliveryState, Refusal> {
    let (meta, now_ms) = (&core.meta, core.clock.now_ms());
    let plain = |stage| DeliveryState { stage, redeliveries: 0, visible_at: None, failure: None };
    // The offset must not move between the reads.
    let _no_pops = core.groups.pop_locks.lock(group, topic);
    if let Some(open) = core.groups.checkpoints.open_message(&SourceName::new(group, topic, queue_id), offset)? {
        let OpenMessage { is_held, is_suspended, left_ms, failure } = open;
        let stage = match (is_held, is_suspended) {
            (true, _) => Stage::Held,
            (false, true) => Stage::HandedBack,
            (false, false) => Stage::Failed,
        };
        return Ok(DeliveryState { visible_at: Some(now_ms.saturating_add(left_ms)), failure, ..plain(stage) });
    }
    let committed = meta.offsets.backlog_start(group, topic, queue_id);
    if committed > Some(offset) {
        return Ok(plain(Stage::Passed));
    }
    if let Some(batch) = meta.order_infos.lock().batch(group, topic, queue_id).filter(|batch| batch.contains(offset)) {
        let (visible_at, redeliveries) = (batch.visible_at(offset), batch.redeliveries(offset));
        let stage = if batch.pending().all(|other| other != offset) {
            Stage::Passed
        } else if batch.is_handed_back(offset) {
            Stage::HandedBack
        } else if visible_at > now_ms {
            Stage::Held
        } else {
            Stage::Failed
        };
        return Ok(DeliveryState { redeliveries, visible_at: Some(visible_at), ..plain(stage) });
    }
    let pulled_to = meta.topics.select(topic).and_then(|topic| Some(topic.known_stats()?.pulled_to(group, queue_id)));
    Ok(plain(match committed {
        _ if pulled_to > Some(offset) => Stage::Pulled,
        Some(_) => Stage::Waiting,
        None if meta.groups.get(group).is_none() => Stage::NoGroup,
        None => Stage::NoOffset,
    }))
}
