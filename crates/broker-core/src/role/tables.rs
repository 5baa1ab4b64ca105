//! The tables and offsets as the driver sees them.

use std::mem::take;

use rocketmq_store::StoreError;

use super::replay;
use crate::derived::{DerivedState, Occasion, Presence};
use crate::error::{Attempt, BrokerError};
use crate::event::BrokerEvent;
use crate::message::queue_entries::{first_offset_from, is_before};
use crate::meta::offsets::is_pin;
use crate::meta::progress::Progress;
use crate::names::{self, CHANGE_TOPIC};
use crate::pipeline::writer::Writer;

pub(super) const TOPICS: &str = "config/topics.json";
const GROUPS: &str = "config/subscriptionGroup.json";
const SCHEDULES: &str = "config/schedules.json";
const QUOTAS: &str = "config/quotas.json";
const CLUSTER: &str = "config/clusterState.json";
const CREATORS: &str = "config/creators.json";
pub(super) const OFFSETS: &str = "config/consumerOffset.json";
const CUTOFFS: &str = "config/topicCutoffs.json";
const DELETIONS: &str = "config/deletedTopics.json";
pub(super) const FILES: [&str; 10] =
    [TOPICS, GROUPS, SCHEDULES, QUOTAS, CLUSTER, CREATORS, OFFSETS, CUTOFFS, DELETIONS, "config/changeLog.json"];

/// All that the records of the change log change.
pub(super) struct ChangeLog;

impl DerivedState for ChangeLog {
    fn needs_log_before(&self, Writer { store, meta, .. }: &Writer, position: i64) -> Result<bool, StoreError> {
        let Some(saved) = meta.offsets.saved_position().map(|offsets| offsets.min(meta.checkpoint.saved())) else {
            return Ok(false);
        };
        is_before(store, CHANGE_TOPIC, 0, first_offset_from(store, CHANGE_TOPIC, 0, saved)?, position)
    }

    fn loss(&self, writer: &Writer, file: &str, presence: Presence) -> Result<Option<&'static str>, StoreError> {
        let Writer { store, meta, .. } = writer;
        let is_lost = presence == Presence::Lost;
        Ok(match file {
            _ if presence == Presence::Found || store.max_physical_offset() == 0 => None,
            TOPICS => Some("topics may be unknown until they are created again, with their retention"),
            GROUPS => Some("consumer groups may have lost their settings"),
            SCHEDULES if is_lost || store.max_offset(names::FIRING_TOPIC, 0)? > 0 => {
                Some("schedules may have to be set again")
            }
            OFFSETS if is_lost || meta.groups.has_created() => {
                Some("groups may start as new ones, and repeat or skip messages")
            }
            QUOTAS if is_lost => Some("quotas have to be set again"),
            CLUSTER if is_lost => Some("the cluster's settings may have to be set again"),
            CREATORS if is_lost => Some("existing topics, groups and schedules no longer count against quotas"),
            CUTOFFS if is_lost => Some("purged messages may be readable again until the purge is repeated"),
            DELETIONS if is_lost => Some("the waiting messages and queues of deleted topics may return"),
            _ => None,
        })
    }

    fn reconcile(&self, Writer { store, meta, .. }: &Writer, occasion: Occasion) -> Result<(), BrokerError> {
        match occasion {
            Occasion::Start => {}
            Occasion::Truncation => {
                meta.rewind_change_position(store.max_physical_offset());
                // Other messages may get the offsets that were finished.
                meta.offsets.forget_all_finished();
            }
            // Copying may have deleted queues.
            Occasion::Promotion => store.deletions().keys().for_each(|topic| meta.topics.forget_queues(topic)),
        }
        let mut is_changed = false;
        let is_local = |topic: &str| meta.topics.contains(topic) && meta.static_topics.mapping(topic).is_none();
        for (group, topic) in meta.offsets.pairs().filter(|(_, topic)| is_local(topic)) {
            for (queue_id, offset) in meta.offsets.on_topic(&group, &topic).into_iter().filter(|(id, _)| !is_pin(*id)) {
                let Some(end) = store.max_offset(&topic, queue_id).ok().filter(|end| offset > *end) else { continue };
                is_changed = true;
                if group == names::TRANS_CHECK_GROUP {
                    // Half messages that are checked again need the op messages that ended them.
                    meta.offsets.commit(&group, &topic, queue_id, 0);
                    meta.offsets.commit(&group, names::TRANS_OP_TOPIC, queue_id, 0);
                } else if store.max_physical_offset() > 0 || !meta.offsets.commit(&group, &topic, queue_id, 0) {
                    meta.offsets.redirect(&group, &topic, queue_id, end);
                }
            }
        }
        if is_changed {
            meta.config().events.emit(BrokerEvent::offsets_corrected(OFFSETS));
        }
        Ok(())
    }

    fn pass_on(&self, writer: &Writer) -> Attempt {
        if writer.meta.journal.has_pending() {
            writer.record_changes(false)?;
        }
        Ok(())
    }

    fn share(&self, Writer { store, meta, .. }: &Writer, progress: &mut Progress) {
        // First: the slave replays the change log from their position over all the rest.
        progress.offsets = meta.offsets.tables();
        progress.locks = meta.locks.held();
        progress.batches = meta.order_infos.lock().clone();
        (progress.deletions, progress.cutoffs) = (store.deletions().into(), Some(store.cutoffs()));
        progress.restored_ms = store.restored_ms();
        progress.doubts = store.doubts();
        progress.backup_ms = meta.last_backup.lock().time_ms;
        progress.absences = meta.absences.lock().all();
    }

    fn adopt(&self, writer: &Writer, progress: &mut Progress, durably: bool) -> Attempt {
        let Writer { store, meta, .. } = writer;
        debug_assert!(progress.unchanged.is_empty(), "the offsets that the master has left out would be deleted");
        for (topic, &end) in &*progress.deletions {
            if end > store.min_physical_offset() && !store.is_deleted(topic, end - 1) {
                replay::repeat_deletion(writer, topic, end)?;
            }
        }
        store.continue_expired_queues(&progress.queue_ends)?;
        store.set_restored_ms(progress.restored_ms);
        store.set_doubts(std::mem::take(&mut progress.doubts));
        meta.last_backup.lock().time_ms = progress.backup_ms;
        meta.absences.lock().replace(take(&mut progress.absences), writer.clock.now_ms());
        store.raise_cutoffs(&progress.cutoffs.take().unwrap_or_default())?;
        meta.offsets.replace(take(&mut progress.offsets));
        meta.locks.replace(take(&mut progress.locks));
        *meta.order_infos.lock() = take(&mut progress.batches);
        // The records that are newer than this progress. Their users were fetched when they arrived.
        replay::catch_up(writer).map_err(|refusal| refusal.remark)?;
        if durably { Ok(store.save_cutoffs()?) } else { Ok(()) }
    }
}
