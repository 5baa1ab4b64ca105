//! A replica whose cut tail had an effect that cannot be undone copies afresh. Cutting the log takes records back, but
//! not the queues that were deleted or the files that were dropped because of them.

use std::collections::BTreeSet;
use std::path::PathBuf;

use rocketmq_log::with_causes;
use rocketmq_store::{FRESH_COPY_FILE, MessageStore, Tail};

use super::Runtime;
use super::snapshot::Tables;
use crate::context::Core;
use crate::error::Attempt;
use crate::event::BrokerEvent;
use crate::meta::progress::Progress;
use crate::pipeline::change_log::{Change, read_from};

/// What is known of the replica whose history wins. The default assumes that it has everything from before the cut.
#[derive(Debug, Default, Clone, Copy)]
pub struct Survivor<'a> {
    /// Its tables, read before its progress.
    pub tables: Option<&'a Tables>,
    /// Its deletions, its cutoffs and the start of its log.
    pub progress: Option<&'a Progress>,
}

impl Survivor<'_> {
    /// After an ordinary failover it does, because queues are deleted only once the topic's removal is confirmed.
    fn deletes_too(&self, topic: &str, cut: i64) -> bool {
        let is_deleting = self.tables.is_some_and(|tables| tables.unfinished_deletions.contains(topic));
        let deleted_to = self.progress.and_then(|progress| progress.deletions.get(topic));
        is_deleting || deleted_to.is_some_and(|position| *position >= cut)
    }

    fn cutoff(&self, topic: &str) -> i64 {
        let cutoffs = self.progress.and_then(|progress| progress.cutoffs.as_ref());
        cutoffs.and_then(|cutoffs| cutoffs.get(topic)).copied().unwrap_or(0)
    }

    fn log_start(&self) -> i64 {
        self.progress.map_or(0, |progress| progress.log_start)
    }
}

impl Runtime {
    /// Begins a fresh copy if cutting the log at `position` would not undo what its tail has done. Returns whether it
    /// has.
    pub fn copy_afresh_if_needed(&self, position: i64, survivor: Survivor<'_>, tail: Tail) -> Result<bool, String> {
        let Core { store, clock, .. } = &*self.core;
        let effect = lasting_effect(store, position, survivor).map_err(|error| with_causes(&*error))?;
        let Some(effect) = effect else {
            return Ok(false);
        };
        store.begin_fresh_copy(position, tail, clock.now_ms()).map_err(|error| with_causes(&error))?;
        self.report(format!(
            "this replica copies its master afresh, because {effect} in the part of its log that is cut off"
        ));
        self.resume_fresh_copy()?;
        Ok(true)
    }

    /// Empties the log if a fresh copy waits for that. It has to precede every use of the log as a slave's.
    pub fn resume_fresh_copy(&self) -> Result<(), String> {
        let store = &self.core.store;
        let made: Attempt = store.make_room_for_fresh_copy(|| {
            self.empty_log(format!(
                "the old files stay in {} until the copy is complete; if the disk has no room for both, delete them",
                listed(&store.old_files())
            ))?;
            Ok(())
        });
        made.map_err(|error| with_causes(&*error))
    }

    pub(super) fn report(&self, text: String) {
        self.core.meta.config().events.emit(BrokerEvent::ReplicationProblem { text });
    }
}

/// What the records from `cut` on have done to those before it, if copying the survivor's log does not undo that.
fn lasting_effect(store: &MessageStore, cut: i64, survivor: Survivor<'_>) -> Attempt<Option<String>> {
    // A broker without replicas records no deletion in its log, so one at the very position of the cut may be of the
    // tail too.
    for (topic, position) in store.deletions() {
        if position > 0 && position >= cut && !survivor.deletes_too(&topic, cut) {
            return Ok(Some(format!("topic {topic} was deleted")));
        }
    }
    // Purged messages return with the survivor's cutoffs if they are still in this log, or else in the survivor's
    // archive.
    if store.min_physical_offset() <= survivor.log_start() {
        return Ok(None);
    }
    let mut purged = BTreeSet::new();
    read_from(store, cut, |set| {
        for change in set.changes() {
            if let Ok(Change::Purge { topic, .. }) = change
                && survivor.cutoff(&topic) < store.min_physical_offset()
            {
                purged.insert(topic);
            }
        }
        Ok(())
    })?;
    Ok(purged.first().map(|topic| format!("topic {topic} was purged")))
}

/// Ends the fresh copy of a replica that has caught up.
pub(super) fn complete(core: &Core) -> Result<(), String> {
    let kept = core.store.complete_fresh_copy().map_err(|error| with_causes(&error))?;
    let mut text = "the fresh copy of the master is complete".to_owned();
    if !kept.is_empty() {
        text += &format!("; the old files with what the master lacks stay in {} until you delete them", listed(&kept));
    }
    core.meta.config().events.emit(BrokerEvent::ReplicationChanged { text });
    Ok(())
}

/// Refuses to let a store serve as the source of others while its fresh copy is incomplete.
pub fn check_complete(store: &MessageStore) -> Result<(), String> {
    if !store.is_copying_afresh() {
        return Ok(());
    }
    Err(format!(
        "this replica has not finished a fresh copy, so it lacks messages and cannot be the master; let it copy another replica. \
         If none is left, its old files are in {}, and deleting {} lets it serve the part that it has copied",
        listed(&store.old_files()),
        store.config().root.join(FRESH_COPY_FILE).display()
    ))
}

fn listed(folders: &[PathBuf]) -> String {
    folders.iter().map(|folder| folder.display().to_string()).collect::<Vec<_>>().join(" and ")
}
