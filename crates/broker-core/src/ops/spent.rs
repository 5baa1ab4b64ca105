//! Copies that have done their work: a delayed record that was delivered, a committed half message, a retry that its group has finished.
//! They stay in the log, and must not show a message that has expired or was purged.

use rocketmq_codec::Refusal;
use rocketmq_codec::message::MessageRecord;
use rocketmq_store::{GetResult, IndexKey, StoreError};

use super::retain::{Judgment, retain};
use crate::context::Core;
use crate::error::store_error;
use crate::group::checkpoints::SourceName;
use crate::lanes::blocking::check_may_block;
use crate::message::origin::Origin;
use crate::names;
use crate::services::{delay_levels, timer};

/// When a delayed record is due, in milliseconds since the epoch; `None` for one that was delivered, and for any other record.
pub(super) fn pending_until(core: &Core, record: &MessageRecord<'_>) -> Result<Option<i64>, StoreError> {
    match &*record.topic {
        names::RMQ_SYS_SCHEDULE_TOPIC => delay_levels::pending_until(&core.writer, record),
        names::TIMER_TOPIC => Ok(timer::pending_until(&core.writer, record)),
        _ => Ok(None),
    }
}

/// Whether a record still waits for its time, or for `group`.
pub(super) fn is_unfinished(core: &Core, record: &MessageRecord<'_>, group: Option<&str>) -> Result<bool, StoreError> {
    let Some(group) = group.filter(|_| !Origin::of(record).is_delayed()) else {
        return Ok(pending_until(core, record)?.is_some());
    };
    let (source, offset) = (SourceName::new(group, &record.topic, record.queue_id), record.queue_offset);
    // A pop has its checkpoint before its offset moves. Only a master knows the checkpoints.
    Ok(core.meta.offsets.query(group, &record.topic, record.queue_id) <= Some(offset)
        || core.groups.checkpoints.open_message(&source, offset).is_ok_and(|open| open.is_some()))
}

/// Whether a record is a copy that no read may return.
pub(super) fn is_removed(core: &Core, record: &MessageRecord<'_>) -> Result<bool, Refusal> {
    let (store, origin, position) = (&core.store, Origin::of(record), record.physical_offset);
    let is_half = record.topic == names::TRANS_HALF_TOPIC;
    if !(is_half || origin.is_delayed() || origin.retried_by().is_some()) {
        return Ok(false);
    }
    let id = IndexKey::Unique(origin.id.unwrap_or_default());
    for topic in [origin.topic(), origin.place] {
        let cutoff = if topic == record.topic { 0 } else { store.cutoff(topic) };
        if cutoff <= 0 {
            continue;
        }
        check_may_block()?;
        // Nothing else says of a half message that it was committed.
        if (position < cutoff && !is_half || store.newest_dropped(topic, id, |_| true).map_err(store_error)?.is_some())
            && !is_unfinished(core, record, origin.retried_by()).map_err(store_error)?
            && store.query(topic, id, 1, 0, i64::MAX).map_err(store_error)?.physical_offsets.is_empty()
        {
            return Ok(true);
        }
    }
    Ok(origin.is_purged(store, position))
}

/// Takes such copies out of a read, whose records begin at `start`, by a tool: of a system topic, or of the retries of another group.
pub(super) fn hide_removed(
    core: &Core,
    (group, topic): (&str, &str),
    (records, start): (&mut Vec<u8>, usize),
    result: &mut GetResult,
) -> Result<(), Refusal> {
    if !names::WAITING_TOPICS.contains(&topic) && names::pull_owner(topic).is_none_or(|owner| owner == group) {
        return Ok(());
    }
    retain((records, start), result, |record, _| {
        Ok(if is_removed(core, record)? { Judgment::Drop } else { Judgment::Keep })
    })?;
    Ok(())
}
