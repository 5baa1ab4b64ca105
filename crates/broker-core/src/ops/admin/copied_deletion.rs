//! What a replica group does with its messages when another one has deleted their topic.
//!
//! The deletion stays, and takes every message with it, unless the topic has been made again. Then the messages after the
//! position that the deleting master [saw](Seen) may be those of the new topic, and only the earlier ones go.

use std::sync::Arc;

use rocketmq_store::Epoch;

use crate::context::Core;
use crate::meta::versions::{Seen, SeenGroups, Version};
use crate::names::WAITING_TOPICS;

#[derive(Debug, PartialEq, Eq)]
pub(super) enum Verdict {
    /// Delete the topic with all its messages. Sends go on until it has left the table, so if it has been made again, one for the new
    /// topic may still be stored. That is then at or after `spared_from`.
    Delete { spared_from: Option<i64> },
    /// Keep the topic, and drop its messages before this position of the log.
    DropBefore(i64),
    /// Decide later.
    Wait,
}

/// What `core`, which has just deleted a topic, sees of its own group and of the others. A replica that is not among the `sources`,
/// as when its group has no master, has outdated tables. Its log still shows what is older than the deletion.
pub(super) fn see(core: &Arc<Core>, sources: &[Arc<Core>], topic: &str) -> SeenGroups {
    let cluster_id = core.meta.cluster_id.lock().clone();
    let mut groups = SeenGroups::default();
    for each in core.neighbors().iter().chain([core]) {
        let is_source = sources.iter().any(|source| Arc::ptr_eq(source, each));
        if !is_source && *each.meta.cluster_id.lock() != cluster_id {
            continue;
        }
        let Some(seen) = groups.get_mut(each.meta.config().group_index()) else { continue };
        let log_end = each.store.max_physical_offset();
        let epoch = epochs_of(each, log_end).last().map_or(0, |epoch| epoch.number);
        *seen = Some(Seen { epoch, log_end, has_topic: !is_source || each.meta.topics.contains(topic) });
    }
    groups
}

/// For a topic that `core` has in the version `own`, while `source` has the `newest`, with a further deletion.
pub(super) fn judge(core: &Core, topic: &str, own: &Version, source: &Core, newest: &Version) -> Verdict {
    let group = core.meta.config().group_index();
    let seen = newest.seen.get(group).copied().flatten();
    let log_end = core.store.max_physical_offset();
    let position = seen.map_or(0, |seen| position_in(&epochs_of(core, log_end), log_end, seen));
    // Only its record tells for which topic a message waits, so any counts.
    let has_later = [topic].iter().chain(&WAITING_TOPICS).any(|each| core.store.has_messages_after(each, position));
    if !has_later {
        return Verdict::Delete { spared_from: (!newest.is_deleted).then_some(position) };
    }
    let is_made_here = seen.is_some_and(|seen| !seen.has_topic) && own.may_stem_from(group);
    if !newest.is_deleted || is_made_here {
        return Verdict::DropBefore(position);
    }
    // The records that it has yet to copy may make the topic again.
    let master_end = source.writer.replicas.upstream.lock().log_end;
    if !source.meta.is_master() && source.store.max_physical_offset() < master_end {
        return Verdict::Wait;
    }
    Verdict::Delete { spared_from: None }
}

fn epochs_of(core: &Core, log_end: i64) -> Vec<Epoch> {
    core.epochs.as_ref().map(|file| file.up_to(log_end)).unwrap_or_default()
}

/// Up to where a log with these epochs and this end has only records that are older than the sight of it.
fn position_in(epochs: &[Epoch], log_end: i64, seen: Seen) -> i64 {
    // A failover may have replaced the end of what was seen.
    if let Some(next) = epochs.iter().find(|epoch| epoch.number > seen.epoch) {
        return seen.log_end.min(next.start);
    }
    // A restore or a take-over begins the epochs anew, and then the position says nothing.
    let is_same_log = epochs.last().map_or(0, |epoch| epoch.number) == seen.epoch && seen.log_end <= log_end;
    if is_same_log { seen.log_end } else { 0 }
}

#[cfg(test)]
mod tests;
