//! Resets a lite group by time, in all lite topics of its parent.

use std::collections::BTreeMap;

use rocketmq_codec::body::MessageQueueKey;
use rocketmq_codec::header::ResetOffsetRequestHeader;
use rocketmq_codec::{Refusal, response_code};
use smol_str::SmolStr;

use super::members::check_binding;
use crate::context::Core;
use crate::error::store_error;
use crate::ops::send::check::no_such_group;

/// Returns the sum of the new offsets as that of queue 0, as the group's progress has it. Blocks.
pub(crate) fn reset(
    core: &Core,
    request: &ResetOffsetRequestHeader<'_>,
) -> Result<BTreeMap<MessageQueueKey, i64>, Refusal> {
    let (parent, group, lite) = (&*request.topic, &*request.group, &core.writer.lite);
    let config = core.meta.groups.get(group).ok_or_else(|| no_such_group(group))?;
    check_binding(&config, parent)?;
    if request.queue_id > 0 || request.queue_id == 0 && request.offset.is_some_and(|offset| offset != -1) {
        let remark =
            format!("group {group} has an offset in each lite topic; reset it to a time, or subscribe with an offset");
        return Err(Refusal::new(response_code::INVALID_PARAMETER, remark));
    }
    core.writer.check_confirmable()?;
    let position = match request.timestamp {
        ..0 => core.store.max_physical_offset(),
        time_ms => core.store.position_at(parent, time_ms).map_err(store_error)?,
    };
    let (is_wildcard, mut spans) = (core.meta.groups.is_wildcard(group), Vec::new());
    lite.pass(parent, |of_parent, range| {
        let of_group = of_parent.groups.get(group);
        let topics = of_parent.topics[range].iter();
        let followed = topics.filter(|(name, topic)| is_wildcard || of_group.is_some_and(|of| of.follows(name, topic)));
        spans.extend(followed.map(|(name, topic)| (SmolStr::from(&**name), topic.span)));
    });
    let mut sum = 0;
    for part in spans.chunks(1_024) {
        let offset_in = |(name, span): &(SmolStr, _)| {
            let mut reader = lite.reader(parent, name, *span);
            reader.min_offset().and_then(|_| reader.first_from(position))
        };
        let offsets = part.iter().map(offset_in).collect::<Result<Vec<_>, _>>()?;
        sum += offsets.iter().sum::<i64>();
        let _no_pops = core.groups.pop_locks.lock(group, parent);
        lite.serve(|state| {
            let (of_parent, called) = state.parent(parent);
            for ((name, span), offset) in part.iter().zip(offsets) {
                if of_parent.topics.get(&**name).is_some_and(|topic| topic.span.first_position <= span.last_position) {
                    of_parent.seek(group, name, offset, called);
                }
            }
            core.writer.log_lite(state)
        })??;
    }
    core.waiters.wake_called(&mut Vec::new());
    Ok([(core.meta.queue_key(parent, 0), sum)].into())
}
