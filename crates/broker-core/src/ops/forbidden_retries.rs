//! A retry of a topic that its reader may not read. A group's retries share one queue, so it must not hold up the others.

use rocketmq_auth::{Actions, Resource};
use rocketmq_codec::Refusal;
use rocketmq_codec::message::MessageRecord;
use rocketmq_codec::message::properties::{self, name};
use rocketmq_store::GetResult;

use super::access::authorize_retries;
use super::retain::{Judgment, retain};
use super::send::back::to_dead_letters;
use crate::clients::channel::ClientChannel;
use crate::context::Core;
use crate::names;

/// Ends a read, whose records begin at `start`, before the first such retry. If the read begins with it, it becomes a dead letter
/// and the read finds nothing.
///
/// # Errors
/// If it begins with one whose topic a member still subscribes to: the group's rights are incomplete then, and the retry waits.
pub(super) fn screen(
    core: &Core,
    channel: &dyn ClientChannel,
    (group, topic): (&str, &str),
    (records, start): (&mut Vec<u8>, usize),
    result: &mut GetResult,
) -> Result<(), Refusal> {
    if authorize_retries(core, channel, topic, &records[start..], Actions::SUB).is_ok() {
        return Ok(());
    }
    let (mut is_first, mut has_dropped) = (true, false);
    retain((records, start), result, |record, bytes| {
        // If a later filter then found nothing, the offset would stay, and the next read would copy it again.
        if has_dropped {
            return Ok(Judgment::Stop);
        }
        let begins_read = std::mem::take(&mut is_first);
        let Err(refusal) = authorize_retries(core, channel, topic, bytes, Actions::SUB) else {
            return Ok(Judgment::Keep);
        };
        if !begins_read {
            return Ok(Judgment::Stop);
        }
        if !is_abandoned(core, channel, (group, topic), record) {
            return Err(refusal);
        }
        // The group's commit follows it in the log.
        let _ticket = to_dead_letters(core, group, record.physical_offset, None)?;
        tracing::warn!(
            group,
            cause = refusal.remark,
            "a retry of a topic that the group has left becomes a dead letter"
        );
        has_dropped = true;
        Ok(Judgment::Drop)
    })?;
    Ok(())
}

/// Whether a member reads its group's own retry of a topic that no member subscribes to any more.
fn is_abandoned(
    core: &Core,
    channel: &dyn ClientChannel,
    (group, topic): (&str, &str),
    record: &MessageRecord<'_>,
) -> bool {
    let consumers = &core.clients.consumers;
    core.meta.is_master()
        && names::pull_owner(topic) == Some(group)
        && consumers.is_member(group, channel)
        && channel.authorize(Resource::group(group), Actions::SUB).is_ok()
        && properties::get(&record.properties, name::RETRY_TOPIC)
            .is_some_and(|origin| !consumers.subscribes(group, origin))
}
