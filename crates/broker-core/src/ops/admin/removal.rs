//! Carries out a deletion that was accepted: tables first, and queues once that is confirmed.

use std::collections::BTreeSet;
use std::sync::Arc;

use rocketmq_codec::Refusal;

use super::reset_offset::save_offsets;
use crate::context::Core;
use crate::deletion::{Deleted, Offsets};
use crate::group::Fenced;
use crate::meta::WritePolicy;
use crate::meta::journal::Key;
use crate::names;
use crate::ops::offload::follow_up;
use crate::ops::quotas::sizes;
use crate::persist::Written;
use crate::pipeline::confirm::Confirmation;
use crate::services::housekeeping::persist_tables;
use crate::services::runner::Attempt;

/// Topics whose queues are to be deleted.
#[derive(Clone)]
pub(super) struct Doomed {
    topics: Vec<String>,
    /// See [`remove_topics`].
    spared_from: Option<i64>,
}

impl From<Vec<String>> for Doomed {
    fn from(topics: Vec<String>) -> Self {
        Self { topics, spared_from: None }
    }
}

/// `removed` is called when the topics have left the table, and what it changes is confirmed with that. A topic that
/// turns out to have messages from the log position `spared_from` on keeps those, and its queues.
pub(super) fn remove_topics(
    core: &Arc<Core>,
    fenced: Fenced<'_>,
    topics: &[String],
    spared_from: Option<i64>,
    removed: impl FnOnce(),
    then: Written,
) {
    let topics = distinct(topics.iter().flat_map(|topic| core.groups.release_topic(topic)));
    delete_topics(core, fenced, Doomed { topics, spared_from }, removed, then);
}

/// As [`remove_topics`], for groups.
pub(super) fn remove_groups(
    core: &Arc<Core>,
    groups: &[String],
    clean_offsets: bool,
    removed: impl FnOnce(),
    then: Written,
) {
    let fenced = core.groups.deletion_fence.lock();
    let offsets = if clean_offsets { Offsets::Deleted } else { Offsets::Kept };
    let retry_topics = distinct(groups.iter().flat_map(|group| {
        core.meta.groups.delete(group);
        core.meta.deletions.publish(Deleted::Group(group), offsets);
        core.groups.release_group(group, clean_offsets)
    }));
    removed();
    let (meta, then) = (Arc::clone(&core.meta), core.writer.confirming(then));
    let then: Written = Box::new(move |deleted| match deleted {
        Ok(()) => meta.groups.when_written(then),
        failed => then(failed),
    });
    if !retry_topics.is_empty() {
        return delete_topics(core, fenced, retry_topics.into(), || (), then);
    }
    drop(fenced);
    if clean_offsets {
        follow_up(core, save_progress, then);
    } else {
        then(Ok(()));
    }
}

/// Writes the tables that are otherwise saved later. After a crash, old offsets would skip the first messages of a new
/// topic or group of the name, and old batches and counts would pass to it.
fn save_progress(core: &Core) -> Attempt {
    save_offsets(core)?;
    // The others lose no message, and their service repeats and reports a failure.
    persist_tables(&core.meta, &core.stats, WritePolicy::Periodic);
    Ok(())
}

/// Refuses unless this broker can delete offsets now. A master that has not read its open POP checkpoints yet could not
/// discard them, and would deliver their messages to a new group of the name.
pub(super) fn check_may_delete(core: &Core) -> Result<(), Refusal> {
    core.writer.check_confirmable()?;
    core.groups.checkpoints.check_loaded().map_err(|_unloaded| {
        let remark = format!(
            "broker {} is read-only now, as while it starts or stops, and cannot discard the messages in flight of \
             what is to be deleted; retry in a moment",
            core.meta.config().broker_name
        );
        Refusal::not_master(remark)
    })
}

fn distinct(topics: impl Iterator<Item = String>) -> Vec<String> {
    topics.collect::<BTreeSet<_>>().into_iter().collect()
}

fn delete_topics(core: &Arc<Core>, fenced: Fenced<'_>, doomed: Doomed, removed: impl FnOnce(), then: Written) {
    for topic in &doomed.topics {
        core.meta.static_topics.delete(topic);
        core.meta.topics.begin_deletion(topic, core.writer.has_controller());
        core.meta.deletions.publish(Deleted::Topic(topic), Offsets::Deleted);
    }
    drop(fenced);
    removed();
    delete_when_written(core, doomed, core.writer.confirmation(), then);
}

/// Deletes the queues once the topic table is on disk without the topics, or a restart would bring them back empty. `then` gets the result of
/// the first attempt.
pub(super) fn delete_when_written(core: &Arc<Core>, doomed: Doomed, removal: Confirmation, then: Written) {
    let weak = Arc::downgrade(core);
    core.meta.topics.when_written(Box::new(move |written| {
        let Some(core) = weak.upgrade() else { return };
        if written.is_err() {
            then(written);
            let log = |deleted: Result<(), Refusal>| {
                deleted.unwrap_or_else(
                    |cause| tracing::error!(%cause, "the queues of a deleted topic remain; delete it again"),
                )
            };
            return delete_when_written(&core, doomed, removal, Box::new(log));
        }
        let then = core.meta.routes.publish_before(then);
        let topics = doomed.topics.clone();
        let prepare = move |core: &Core| {
            save_progress(core)?;
            // The store records a deletion only for a topic with queues, and waiting messages are checked against that
            // record.
            for topic in topics
                .iter()
                .filter(|topic| names::validate_topic(topic).is_ok() && core.store.find_queue(topic, 0).is_ok())
            {
                core.store.queue(topic, 0)?;
            }
            Ok(())
        };
        delete_when_confirmed(&core, doomed, removal, prepare, then);
    }));
}

/// Deletes the queues of topics that are being deleted, after `prepare`, and lets them be created again. It waits for the
/// confirmation that they have left the table: a master that was replaced must keep the messages that the next one has.
pub(super) fn delete_when_confirmed(
    core: &Arc<Core>,
    doomed: Doomed,
    removal: Confirmation,
    prepare: impl FnOnce(&Core) -> Attempt + Send + 'static,
    then: Written,
) {
    let (weak, fenced, role) = (Arc::downgrade(core), doomed.topics.clone(), removal.clone());
    let delete = move |core: &Core| {
        prepare(core)?;
        let deleted = core.writer.in_same_role(&role, || delete_queues(core, &doomed))?;
        // Not under the role's lock, which an append takes while it holds the lite topics or the timers. With a change
        // of the role waiting for that lock, all three would hang. The topics cannot be created again yet.
        core.writer.lite.forget_deleted();
        doomed.topics.iter().for_each(|topic| sizes::refresh(core, topic));
        deleted
    };
    let confirmed = move |outcome: Result<(), Refusal>| {
        let Some(core) = weak.upgrade() else { return };
        let (meta, writer) = (Arc::clone(&core.meta), Arc::clone(&core.writer));
        let finish = move |deleted: Result<(), Refusal>| {
            fenced.iter().for_each(|topic| meta.topics.end_deletion(topic));
            if deleted.is_ok() { writer.confirming(then)(deleted) } else { then(deleted) }
        };
        if outcome.is_ok() { follow_up(&core, delete, Box::new(finish)) } else { finish(outcome) }
    };
    core.writer.when_confirmed(removal, Box::new(confirmed));
}

fn delete_queues(core: &Core, Doomed { topics, spared_from }: &Doomed) -> Attempt {
    let mut deleted = Vec::new();
    for topic in topics {
        match *spared_from {
            Some(position) if core.store.has_messages_after(topic, position) => {
                core.store.purge(topic, position)?;
                core.meta.journal.note(|| Key::Purge { topic: topic.clone(), position });
            }
            _ => deleted.push(topic.as_str()),
        }
    }
    core.store.delete_topics(&deleted)?;
    for (topic, position) in core.store.deletions().into_iter().filter(|(topic, _)| deleted.contains(&&**topic)) {
        core.meta.journal.note(|| Key::Deletion { topic, position });
    }
    topics.iter().for_each(|topic| core.meta.topics.set_unfinished(topic, false));
    Ok(())
}
