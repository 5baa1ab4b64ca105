//! Deleting topics, groups and queues (`broker/processor/AdminBrokerProcessor.java`).

use std::sync::Arc;
use std::time::Duration;

use rocketmq_codec::Refusal;

use super::catalog::Edit;
use super::refusal::invalid;
use super::removal::{check_may_delete, delete_when_confirmed, delete_when_written, remove_groups, remove_topics};
use super::topics::refuse_system_topic;
use crate::context::Core;
use crate::deletion::{Deleted, Offsets};
use crate::limits;
use crate::meta::versions::Item;
use crate::ops::offload::follow_up;
use crate::persist::Written;

const RESUME_INTERVAL: Duration = Duration::from_millis(200);

/// Deletes topics with their offsets, queues, waiting messages and POP retry topics (`#deleteTopic`, `#deleteTopicList`), or none
/// if one is refused. Calls `then` once the name servers are updated.
pub fn topics(core: &Arc<Core>, topics: &[String], then: Written) -> Result<(), Refusal> {
    check_names(topics, "topic")?;
    topics.iter().try_for_each(|topic| refuse_system_topic(core, topic))?;
    check_may_delete(core)?;
    let edit = Edit::begin(core, topics.iter().cloned().map(Item::Topic))?;
    let fenced = core.groups.deletion_fence.lock();
    topics.iter().try_for_each(|topic| core.groups.check_topic_deletion(topic, topics))?;
    remove_topics(core, fenced, topics, None, || edit.deleted(false), then);
    Ok(())
}

/// Deletes groups, and with `clean_offsets` their offsets, messages in flight and POP retries. Calls `then` when that is on disk and
/// confirmed.
pub fn groups(core: &Arc<Core>, groups: &[String], clean_offsets: bool, then: Written) -> Result<(), Refusal> {
    check_names(groups, "group name")?;
    if clean_offsets {
        check_may_delete(core)?;
    } else {
        core.writer.check_confirmable()?;
    }
    let edit = Edit::begin(core, groups.iter().cloned().map(Item::Group))?;
    remove_groups(core, groups, clean_offsets, || edit.deleted(clean_offsets), then);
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

/// A round of a master under a controller: finishes the deletions that a failover or missing replicas have interrupted. Returns the
/// pause.
pub(crate) fn resume(core: &Arc<Core>) -> Duration {
    let topics = if check_may_delete(core).is_ok() { core.meta.topics.resume_deletions() } else { Vec::new() };
    if !topics.is_empty() {
        topics.iter().for_each(|topic| core.meta.deletions.publish(Deleted::Topic(topic), Offsets::Deleted));
        let log = |deleted: Result<(), Refusal>| {
            deleted.unwrap_or_else(|cause| tracing::warn!(%cause, "the deletion of a topic is not finished yet"))
        };
        delete_when_written(core, topics.into(), core.writer.confirmation(), Box::new(log));
    }
    RESUME_INTERVAL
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
    delete_when_confirmed(core, unused.into(), core.writer.confirmation(), |_| Ok(()), then);
}

/// Deletes the queues that have no message left in the commit log (`#cleanExpiredConsumeQueue`). Those of a topic with offsets stay: a new
/// queue starts at 0, and the offsets would skip its messages.
pub fn expired_queues(core: &Arc<Core>, then: Written) {
    let delete = |Core { store, meta, .. }: &Core| {
        let is_kept = |topic: &str| meta.topics.is_system_topic(topic) || !meta.offsets.groups_of(topic).is_empty();
        store.clean_expired_queues(is_kept)?.iter().for_each(|topic| meta.topics.forget_queues(topic));
        Ok(())
    };
    follow_up(core, delete, then);
}

/// Makes the next rounds of retention delete the expired commit log files, at any hour.
pub fn expired_files(core: &Core) {
    core.store.delete_expired_files();
}
