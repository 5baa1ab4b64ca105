//! Applies the change log to the tables: on a slave as the records arrive, and at the start to what the files lack.

use std::collections::BTreeSet;

use rocketmq_codec::Refusal;
use rocketmq_store::StoreError;

use crate::deletion::{Deleted, Offsets};
use crate::error::store_error;
use crate::event::BrokerEvent;
use crate::group::checkpoints::replay_pops_before;
use crate::meta::creators::Kind;
use crate::pipeline::change_log::{Change, ChangeSet, read_from};
use crate::pipeline::writer::Writer;

/// The changes of the cluster's state that records of the change log name. A slave fetches them before it acknowledges
/// those.
#[derive(Debug, Default)]
pub struct Named {
    /// The names of changed users.
    pub users: BTreeSet<String>,
    /// Whether anything else has changed.
    pub has_shared_state: bool,
}

/// Replays the records that are newer than the files. Apache's broker and earlier releases drop the position when they write the
/// offsets, so without it the files are newer than all records.
pub(super) fn recover(writer: &Writer) -> Result<(), Refusal> {
    let Writer { store, meta, .. } = writer;
    let (end, is_replica) = (store.max_physical_offset(), meta.config().replication.is_enabled());
    if meta.offsets.position().is_some() && meta.checkpoint.applied().is_some() {
        meta.rewind_change_position(end);
        // A damaged change would be skipped for good, although a peer is about to repair it. Each role catches up when
        // it begins.
        let awaits_repair = meta.config().replication.controller_mode && store.damage_counts().waiting > 0;
        if !awaits_repair {
            catch_up(writer)?;
        }
    } else if is_replica {
        meta.set_change_position(end);
    }
    if !meta.config().replication.controller_mode {
        // Their removal may never have been confirmed.
        meta.topics.replace_unfinished_deletions(BTreeSet::new());
    }
    if !is_replica {
        meta.offsets.set_position(None);
    }
    Ok(())
}

/// Applies the records that the tables in memory lack, and returns what those only name.
pub(super) fn catch_up(writer: &Writer) -> Result<Named, Refusal> {
    let meta = &writer.meta;
    let mut named = Named::default();
    let Some((tables_at, progress_at)) = meta.checkpoint.applied().zip(meta.offsets.position()) else {
        return Ok(named);
    };
    let mut unreadable = 0;
    let apply = |set: ChangeSet| {
        let (mut has_replayed_pops, mut has_only_offsets) = (false, true);
        for change in set.changes() {
            let Ok(change) = change else {
                unreadable += 1;
                continue;
            };
            has_only_offsets &= matches!(change, Change::Offset { .. });
            let is_progress = matches!(
                change,
                Change::Offset { .. }
                    | Change::Lock { .. }
                    | Change::Deletion { .. }
                    | Change::Purge { .. }
                    | Change::Doubts(_)
            );
            // Consumers commit on slaves too, where the master's records do not reach them. Such an offset would skip
            // the first messages of a new topic of this name.
            if let Change::Topic { name, config: None, .. } = &change
                && set.start >= progress_at
            {
                meta.offsets.clean_commits(name);
            }
            if set.start >= if is_progress { progress_at } else { tables_at } {
                // A promotion would otherwise replay the pops before a reset after it, and so undo it.
                if matches!(change, Change::Offset { .. }) && !std::mem::replace(&mut has_replayed_pops, true) {
                    replay_pops_before(writer, set.start)?;
                }
                apply(writer, change, &mut named)?;
            }
        }
        meta.checkpoint.advance(tables_at.max(set.end), has_only_offsets);
        meta.offsets.set_position(Some(progress_at.max(set.end)));
        Ok(())
    };
    let skipped = read_from(&writer.store, tables_at.min(progress_at), apply)? + unreadable;
    if skipped > 0 {
        let text = format!(
            "skipped {skipped} changes of the tables that are damaged or from a later release; \
             this broker gets them when it next connects to a master"
        );
        meta.config().events.emit(BrokerEvent::ReplicationProblem { text });
    }
    Ok(named)
}

/// Deletes what a topic had before a position of the log, as its master has done.
pub(super) fn repeat_deletion(
    Writer { store, meta, .. }: &Writer,
    topic: &str,
    position: i64,
) -> Result<(), StoreError> {
    let is_known = store.is_deleted(topic, position - 1);
    store.repeat_deletion(topic, position)?;
    meta.topics.forget_queues(topic);
    // A replica that was away gets the new topic with its master's tables, and never sees the old one leave.
    if !is_known {
        meta.deletions.publish(Deleted::Topic(topic), Offsets::Copied);
    }
    Ok(())
}

fn apply(writer: &Writer, change: Change, named: &mut Named) -> Result<(), Refusal> {
    let Writer { store, meta, .. } = writer;
    match change {
        Change::Topic { name, config, mapping, is_deleting, cutoff, creator } => {
            meta.creators.put(Kind::Topic, &name, creator);
            if cutoff > store.cutoff(&name) {
                store.raise_cutoffs(&[(name.clone(), cutoff)].into()).map_err(store_error)?;
            }
            match mapping {
                Some(mapping) => meta.static_topics.set(mapping),
                None => meta.static_topics.delete(&name),
            }
            let is_removed = config.is_none();
            meta.topics.adopt(&name, config, is_deleting);
            if is_removed {
                meta.request_modes.forget(|mode| mode.topic == name);
                meta.deletions.publish(Deleted::Topic(&name), Offsets::Copied);
            }
        }
        Change::Group { name, config, forbidden, creator } => {
            meta.creators.put(Kind::Group, &name, creator);
            let is_removed = config.is_none();
            meta.groups.adopt(&name, config, forbidden);
            if is_removed {
                meta.request_modes.forget(|mode| mode.consumer_group == name);
                meta.deletions.publish(Deleted::Group(&name), Offsets::Copied);
            }
        }
        Change::Mode(mode) => meta.request_modes.set(mode),
        Change::Offset { group, topic, queue_id, offset, reset, generation, batch } => {
            meta.offsets.adopt(&group, &topic, queue_id, (offset, reset, generation));
            meta.order_infos.lock().adopt(&group, &topic, queue_id, batch);
        }
        Change::Lock { group, queue, holder } => meta.locks.adopt(group, queue, holder),
        Change::Deletion { topic, position } => repeat_deletion(writer, &topic, position).map_err(store_error)?,
        Change::Purge { topic, position } => store.purge(&topic, position).map_err(store_error)?,
        Change::Doubts(doubts) => {
            store.set_doubts(doubts);
            store.save_cutoffs().map_err(store_error)?;
        }
        Change::User { name } => drop(named.users.insert(name)),
        Change::Cluster => named.has_shared_state = true,
        Change::Schedule { name, schedule, creator } => {
            meta.creators.put(Kind::Schedule, &name, creator);
            meta.schedules.put(&name, schedule);
        }
        // The node's quotas come with its first replica group. This log may be behind that one.
        Change::Quota { .. } if meta.config().is_further_group() => {}
        Change::Quota { subject, entry } => meta.quotas.put(&subject, entry),
        Change::Version { item, version, value } => {
            apply(writer, *value, named)?;
            meta.versions.set(item, version);
        }
    }
    Ok(())
}
