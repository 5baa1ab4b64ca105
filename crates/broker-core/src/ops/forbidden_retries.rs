//! A retry of a topic that its reader may not read. A group's retries share one queue, so it must not hold up the others.

use rocketmq_auth::{Actions, Resource};
use rocketmq_codec::Refusal;
use rocketmq_codec::message::decode_record;
use rocketmq_codec::message::properties::{self, name};
use rocketmq_store::{GetResult, GetStatus};

use super::access::authorize_retries;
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
    let (mut end, mut count) = (start, 0);
    while end < records.len() {
        let (record, size) = decode_record(&records[end..], false).map_err(Refusal::system_error)?;
        let Err(refusal) = authorize_retries(core, channel, topic, &records[end..end + size], Actions::SUB) else {
            (end, count) = (end + size, count + 1);
            continue;
        };
        result.next_begin_offset = record.queue_offset;
        if count == 0 {
            let consumers = &core.clients.consumers;
            let is_abandoned = core.meta.is_master()
                && names::pull_owner(topic) == Some(group)
                && consumers.is_member(group, channel)
                && channel.authorize(Resource::group(group), Actions::SUB).is_ok()
                && properties::get(&record.properties, name::RETRY_TOPIC)
                    .is_some_and(|origin| !consumers.subscribes(group, origin));
            if !is_abandoned {
                return Err(refusal);
            }
            // The group's commit follows it in the log.
            let _ticket = to_dead_letters(core, group, record.physical_offset, None)?;
            tracing::warn!(
                group,
                cause = refusal.remark,
                "a retry of a topic that the group has left becomes a dead letter"
            );
            (result.status, result.next_begin_offset) = (GetStatus::NoMatchedMessage, record.queue_offset + 1);
        }
        break;
    }
    (result.count, result.bytes) = (count, end - start);
    records.truncate(end);
    Ok(())
}
