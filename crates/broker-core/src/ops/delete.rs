//! Deleting topics, groups and queues (`broker/processor/AdminBrokerProcessor.java`).

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use rocketmq_codec::Refusal;

use super::background::{in_background, save_offsets};
use super::topics::{invalid, refuse_system_topic};
use crate::context::Core;
use crate::meta::journal::Key;
use crate::persist::Written;
use crate::pipeline::confirm::Confirmation;
use crate::services::runner::Attempt;
use crate::{limits, names};

const RESUME_INTERVAL: Duration = Duration::from_millis(200);

/// Deletes topics with their offsets, queues, waiting messages and POP retry topics (`#deleteTopic`, `#deleteTopicList`), or none
/// if one is refused. Calls `then` once the name servers are updated.
pub fn topics(core: &Arc<Core>, topics: &[String], then: Written) -> Result<(), Refusal> {
    check_names(topics, "topic")?;
    for topic in topics {
        refuse_system_topic(core, topic)?;
        core.groups.check_topic_deletion(topic, topics)?;
    }
    core.writer.check_confirmable()?;
    delete_topics(core, distinct(topics.iter().flat_map(|topic| core.groups.release_topic(topic))), then);
    Ok(())
}

/// Deletes groups, and with `clean_offsets` their offsets, messages in flight and POP retries. Calls `then` when that is on disk and
/// confirmed.
pub fn groups(core: &Arc<Core>, groups: &[String], clean_offsets: bool, then: Written) -> Result<(), Refusal> {
    check_names(groups, "group name")?;
    core.writer.check_confirmable()?;
    let retry_topics = distinct(groups.iter().flat_map(|group| core.groups.forget_group(group, clean_offsets)));
    let (meta, then) = (Arc::clone(&core.meta), core.writer.confirming(then));
    let then: Written = Box::new(move |deleted| match deleted {
        Ok(()) => meta.groups.when_written(then),
        failed => then(failed),
    });
    if !retry_topics.is_empty() {
        delete_topics(core, retry_topics, then);
    } else if clean_offsets {
        // After a crash, old offsets would skip the first messages of a new group of this name.
        in_background(core, save_offsets, then);
    } else {
        then(Ok(()));
    }
    Ok(())
}

/// With Apache's remarks.
fn check_names(names: &[String], what: &str) -> Result<(), Refusal> {
    if names.is_empty() {
        return Err(invalid(format!("The specified {what} list is blank.")));
    }
    if names.iter().any(|name| name.trim().is_empty()) {
        return Err(invalid(format!("The specified {what} is blank.")));
    }
    limits::check(names.len(), limits::MAX_DELETIONS, "names in one deletion")
}

fn distinct(topics: impl Iterator<Item = String>) -> Vec<String> {
    topics.collect::<BTreeSet<_>>().into_iter().collect()
}

fn delete_topics(core: &Arc<Core>, topics: Vec<String>, then: Written) {
    for topic in &topics {
        core.meta.static_topics.delete(topic);
        core.meta.topics.begin_deletion(topic, core.writer.has_controller());
        core.groups.forget_topic(topic);
    }
    delete_when_written(core, topics, core.writer.confirmation(), then);
}

/// A round of a master under a controller: finishes the deletions that a failover or missing replicas have interrupted. Returns the
/// pause.
pub(crate) fn resume(core: &Arc<Core>) -> Duration {
    let topics = if core.writer.check_confirmable().is_ok() { core.meta.topics.resume_deletions() } else { Vec::new() };
    if !topics.is_empty() {
        topics.iter().for_each(|topic| core.groups.forget_topic(topic));
        let log = |deleted: Result<(), String>| {
            deleted.unwrap_or_else(|cause| tracing::warn!(cause, "the deletion of a topic is not finished yet"))
        };
        delete_when_written(core, topics, core.writer.confirmation(), Box::new(log));
    }
    RESUME_INTERVAL
}

/// Deletes the queues once the topic table is on disk without the topics, or a restart would bring them back empty. `then` gets the result of
/// the first attempt.
fn delete_when_written(core: &Arc<Core>, topics: Vec<String>, removal: Confirmation, then: Written) {
    let weak = Arc::downgrade(core);
    core.meta.topics.when_written(Box::new(move |written| {
        let Some(core) = weak.upgrade() else { return };
        if written.is_err() {
            then(written);
            let log = |deleted: Result<(), String>| {
                deleted.unwrap_or_else(|cause| {
                    tracing::error!(cause, "the queues of a deleted topic remain; delete it again")
                })
            };
            return delete_when_written(&core, topics, removal, Box::new(log));
        }
        let (then, to_delete) = (core.meta.routes.publish_before(then), topics.clone());
        let prepare = move |core: &Core| {
            // After a crash, old offsets would skip the first messages of a new topic of this name.
            save_offsets(core)?;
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
        delete_when_confirmed(&core, to_delete, removal, prepare, then);
    }));
}

/// Deletes the queues of topics that are being deleted, after `prepare`, and lets them be created again. It waits for the
/// confirmation that they have left the table: a master that was replaced must keep the messages that the next one has.
fn delete_when_confirmed(
    core: &Arc<Core>,
    topics: Vec<String>,
    removal: Confirmation,
    prepare: impl FnOnce(&Core) -> Attempt + Send + 'static,
    then: Written,
) {
    let (weak, fenced, role) = (Arc::downgrade(core), topics.clone(), removal.clone());
    let delete = move |core: &Core| {
        prepare(core)?;
        core.writer.in_same_role(&role, || delete_queues(core, &topics))?
    };
    let confirmed = move |outcome: Result<(), String>| {
        let Some(core) = weak.upgrade() else { return };
        let (meta, writer) = (Arc::clone(&core.meta), Arc::clone(&core.writer));
        let finish = move |deleted: Result<(), String>| {
            fenced.iter().for_each(|topic| meta.topics.end_deletion(topic));
            if deleted.is_ok() { writer.confirming(then)(deleted) } else { then(deleted) }
        };
        if outcome.is_ok() { in_background(&core, delete, Box::new(finish)) } else { finish(outcome) }
    };
    core.writer.when_confirmed(removal, Box::new(confirmed));
}

/// Deletes the queues of topics that are not in the topic table (`#cleanUnusedTopic`).
pub fn unused_topics(core: &Arc<Core>, then: Written) {
    let topics = &core.meta.topics;
    // Under a controller a slave deletes only what its master has.
    if core.writer.has_controller() && !core.meta.is_master() {
        return then(Ok(()));
    }
    let mut unused: Vec<String> = core.store.queues().iter().map(|queue| queue.topic().to_owned()).collect();
    unused.dedup();
    unused.retain(|topic| !topics.is_system_topic(topic) && topics.begin_deletion_if_unused(topic));
    delete_when_confirmed(core, unused, core.writer.confirmation(), |_| Ok(()), then);
}

/// Deletes the queues that have no message left in the commit log (`#cleanExpiredConsumeQueue`). Those of a topic with offsets stay: a new
/// queue starts at 0, and the offsets would skip its messages.
pub fn expired_queues(core: &Arc<Core>, then: Written) {
    let delete = |Core { store, meta, .. }: &Core| {
        let is_kept = |topic: &str| meta.topics.is_system_topic(topic) || !meta.offsets.groups_of(topic).is_empty();
        store.clean_expired_queues(is_kept)?.iter().for_each(|topic| meta.topics.forget_queues(topic));
        Ok(())
    };
    in_background(core, delete, then);
}

/// Makes the next rounds of retention delete the expired commit log files, at any hour.
pub fn expired_files(core: &Core) {
    core.store.delete_expired_files();
}

fn delete_queues(core: &Core, topics: &[String]) -> Attempt {
    core.store.delete_topics(&topics.iter().map(String::as_str).collect::<Vec<_>>())?;
    for (topic, position) in core.store.deletions().into_iter().filter(|(topic, _)| topics.contains(topic)) {
        core.meta.journal.note(|| Key::Deletion { topic, position });
    }
    topics.iter().for_each(|topic| core.meta.topics.set_unfinished(topic, false));
    Ok(())
}
