//! Committed offsets (`broker/processor/ConsumerManageProcessor.java`).

use std::cmp::Ordering;
use std::sync::Arc;

use rocketmq_codec::body::ConsumeFromWhere;
use rocketmq_codec::header::{QueryConsumerOffsetRequestHeader, UpdateConsumerOffsetRequestHeader};
use rocketmq_codec::{Refusal, excerpt, response_code};

use crate::context::Core;
use crate::error::store_error;
use crate::group::QueueOf;
pub use crate::group::crashes::Crashes;
use crate::lanes::blocking::{check_may_block, check_may_read_queue};
use crate::limits;
pub use crate::meta::finished::Finished;
use crate::meta::journal::Key;
use crate::meta::topic::Topic;
use crate::persist::Written;

/// Fails on an event loop if [`query`] may have to read the disk. It has to precede [`take_queue`], which must not be
/// repeated.
pub fn check_may_query(core: &Core, request: &QueryConsumerOffsetRequestHeader<'_>) -> Result<(), Refusal> {
    if core.meta.offsets.query(&request.consumer_group, &request.topic, request.queue_id).is_some() {
        return Ok(());
    }
    if core.groups.searches_start(&request.consumer_group, &request.topic, request.queue_id) {
        check_may_block()?;
    }
    check_may_read_queue(&core.store, &request.topic, request.queue_id, 0)
}

/// Where a group continues in a queue. Without an offset the consumer decides, unless the group is declared, or the
/// queue is empty or young.
pub fn query(core: &Core, request: &QueryConsumerOffsetRequestHeader<'_>) -> Result<i64, Refusal> {
    let (group, topic) = (&*request.consumer_group, &*request.topic);
    let not_found = |remark: &str| Err(Refusal::new(response_code::QUERY_NOT_FOUND, remark));
    if let Some(offset) = core.meta.offsets.query(group, topic, request.queue_id) {
        return Ok(offset);
    }
    // A slave copies offsets late, and a group that is told it has none starts over or skips to the end.
    if core.writer.has_controller() && !core.meta.is_master() {
        return Err(core.not_master());
    }
    if request.set_zero_if_not_found == Some(false) {
        return not_found("Not found, do not set to zero, maybe this group boot first");
    }
    let queue = core.store.find_queue(topic, request.queue_id).map_err(store_error)?;
    let (min, max) = queue.map_or((0, 0), |queue| core.store.offsets(&queue));
    // The consumer would ask for the end next, and skip a message that arrives in between.
    if min == max && core.meta.topics.contains(topic) {
        return Ok(max);
    }
    let wanted = core.clients.consumers.consume_from_where(group);
    if !matches!(wanted, Some(ConsumeFromWhere::FirstOffset | ConsumeFromWhere::Timestamp))
        && min < max
        && let Some(start) = core.groups.declared_start(group, topic, request.queue_id)?
    {
        return Ok(start);
    }
    if wanted != Some(ConsumeFromWhere::Timestamp) && core.groups.is_young(topic, request.queue_id)? {
        return Ok(0);
    }
    not_found("Not found, V3_0_6_SNAPSHOT maybe this group consumer boot first")
}

/// Whether a group is declared. A member that stores its own offsets then starts where [`query`] says.
pub fn is_declared(core: &Core, group: &str) -> bool {
    core.meta.groups.get(group).is_some_and(|config| config.declaration.is_some())
}

/// What became of a commit.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Committed {
    /// It is stored.
    Stored,
    /// It is stored, and its callback is called when the replicas have it.
    Confirming,
    /// The sender has missed a reset, or the offset is from a deleted topic.
    Ignored,
}

/// Stores an offset. If no failover may undo it and the sender waits for a response, `later` creates the callback for that.
///
/// # Errors
/// `ILLEGAL_OPERATION` if the commit has a generation, and another member has taken the queue since.
pub fn commit(
    core: &Core,
    commit: &UpdateConsumerOffsetRequestHeader<'_>,
    later: Option<impl FnOnce() -> Written>,
) -> Result<Committed, Refusal> {
    let later = later.filter(|_| is_change(core, commit));
    if later.is_some() {
        core.writer.check_confirmable()?;
    }
    if !store(core, commit)? {
        return Ok(Committed::Ignored);
    }
    let Some(later) = later else { return Ok(Committed::Stored) };
    confirm(core, commit, later());
    Ok(Committed::Confirming)
}

/// Returns false if the commit is [ignored](Committed::Ignored).
fn store(core: &Core, commit: &UpdateConsumerOffsetRequestHeader<'_>) -> Result<bool, Refusal> {
    if core.meta.groups.get(&commit.consumer_group).is_none() && !core.meta.groups.is_copy() {
        let remark = format!("Group {} not exist!", excerpt(&commit.consumer_group));
        return Err(Refusal::new(response_code::SUBSCRIPTION_GROUP_NOT_EXIST, remark));
    }
    if !core.meta.topics.contains(&commit.topic) {
        let remark = format!("Topic {} not exist!", excerpt(&commit.topic));
        return Err(Refusal::new(response_code::TOPIC_NOT_EXIST, remark));
    }
    let needed = |what| {
        let remark = format!("{what} is null, topic is {}", commit.topic);
        Refusal::new(response_code::INVALID_PARAMETER, remark)
    };
    let queue_id = commit.queue_id.ok_or_else(|| needed("QueueId"))?;
    let offset = commit.commit_offset.ok_or_else(|| needed("Offset"))?;
    let (group, topic) = (&*commit.consumer_group, &*commit.topic);
    let finished_bytes = commit.finished.as_ref().map_or(0, |bits| bits.len());
    limits::check(finished_bytes, limits::MAX_FINISHED_BYTES, "bytes of the finished messages in a commit")?;
    // Only a queue that a member can take gets a generation.
    let is_readable = |found: &Arc<Topic>| (0..found.config().read_queue_nums).contains(&queue_id);
    let generation = commit.generation.filter(|_| core.meta.topics.select(topic).as_ref().is_some_and(is_readable));
    let queue = QueueOf { group, topic, queue_id, generation };
    let is_stored = core.groups.commit(queue, offset)?;
    if let Some(count) = commit.crashes
        && is_stored
        && generation.is_some()
        && core.meta.is_master()
    {
        core.groups.crashes.set(queue, offset, count, core.connection_clock().uptime());
    }
    if let (Some(bits), Some(generation)) = (&commit.finished, generation)
        && is_stored
        && core.meta.is_master()
    {
        let finished = Finished { offset, bits: bits.to_string() };
        core.meta.offsets.keep_finished(generation, group, topic, queue_id, finished);
    }
    Ok(is_stored)
}

/// A queue as its new owner finds it.
#[derive(Debug, Clone)]
pub struct Taken {
    /// The number under which it reads and commits.
    pub generation: i64,
    /// Set if former owners have died at the group's offset.
    pub crashes: Option<Crashes>,
    /// Set if the former owner has finished messages beyond its last commit.
    pub finished: Option<Finished>,
}

/// Makes the caller the owner of a queue if it asks for that. Call it before [`query`], so that no commit of the former
/// owner follows the offset that this one reads.
pub fn take_queue(core: &Core, request: &QueryConsumerOffsetRequestHeader<'_>) -> Option<Taken> {
    if request.take != Some(true) {
        return None;
    }
    let (group, topic, queue_id) = (&*request.consumer_group, &*request.topic, request.queue_id);
    let generation = core.groups.take_queue(group, topic, queue_id)?;
    let queue = QueueOf { group, topic, queue_id, generation: Some(generation) };
    let offset = core.meta.offsets.query(group, topic, queue_id);
    let crashes = core.groups.crashes.at(queue, offset, core.connection_clock().uptime());
    Some(Taken { generation, crashes, finished: core.meta.offsets.finished(group, topic, queue_id) })
}

/// Whether a commit is a change that no failover may undo: it moves its group back, as a seek does, or the group has no member that
/// would repeat it, as when a tool commits.
fn is_change(core: &Core, commit: &UpdateConsumerOffsetRequestHeader<'_>) -> bool {
    let current = |queue_id| core.meta.offsets.query(&commit.consumer_group, &commit.topic, queue_id);
    (core.meta.journal.is_recording() || core.writer.has_controller())
        && match commit.commit_offset.cmp(&commit.queue_id.and_then(current)) {
            Ordering::Less => true,
            // It may repeat one that was not confirmed.
            Ordering::Equal => {
                core.meta.is_master() && core.meta.offsets.position() > Some(core.writer.replicas.confirm_offset())
            }
            // An owner that shuts down leaves its group before its last commit.
            Ordering::Greater if commit.generation.is_some() => false,
            Ordering::Greater => core.clients.consumers.members(&commit.consumer_group).is_empty(),
        }
}

/// Calls `then` when the replicas have a commit that [is a change](is_change).
fn confirm(core: &Core, commit: &UpdateConsumerOffsetRequestHeader<'_>, then: Written) {
    let (group, topic) = (commit.consumer_group.to_string(), commit.topic.to_string());
    core.meta.journal.note(|| Key::Offset { group, topic, queue_id: commit.queue_id.unwrap_or_default() });
    core.writer.confirming(then)(Ok(()));
}

/// Copies one group's offsets to another, for one topic or for all, and calls `then` once that is confirmed. (`#cloneGroupOffset`)
pub fn clone_group(
    core: &Core,
    source: &str,
    target: &str,
    topic: Option<&str>,
    is_offline: bool,
    then: Written,
) -> Result<(), Refusal> {
    core.writer.check_confirmable()?;
    let topics = topic.map_or_else(|| core.meta.offsets.topics_of(source), |topic| vec![topic.to_owned()]);
    for topic in topics.iter().filter(|topic| core.meta.topics.contains(topic)) {
        if is_offline || !core.clients.consumers.subscribes_only_to_others(source, topic) {
            for (queue_id, offset) in core.meta.offsets.on_topic(source, topic) {
                if !core.meta.offsets.commit(target, topic, queue_id, offset) {
                    // It replaces the reset that is pending.
                    core.meta.offsets.reset(target, topic, queue_id, offset);
                }
                core.meta.journal.note(|| Key::Offset { group: target.to_owned(), topic: topic.clone(), queue_id });
            }
        }
    }
    core.writer.confirming(then)(Ok(()));
    Ok(())
}
