//! A group's offsets, and the generations that fence them.

use rocketmq_codec::{Refusal, response_code};

use super::Groups;
use crate::meta::generation::{MAX_GENERATION, Standing};
use crate::meta::lite::LiteGroup;
use crate::meta::offsets::is_pin;
use crate::names;

/// A queue of a group, as a request names it.
#[derive(Clone, Copy)]
pub(crate) struct QueueOf<'a> {
    pub(crate) group: &'a str,
    pub(crate) topic: &'a str,
    pub(crate) queue_id: i32,
    /// The generation under which the sender reads it. Apache's clients have none.
    pub(crate) generation: Option<i64>,
}

/// A reset, as a pull gets it instead of messages.
#[derive(Clone, Copy)]
pub(crate) struct Moved {
    pub(crate) offset: i64,
    pub(crate) generation: Option<i64>,
}

impl Groups {
    /// Makes the caller the owner of a queue, and returns its generation. `None` where no commit could be fenced.
    pub(crate) fn take_queue(&self, group: &str, topic: &str, queue_id: i32) -> Option<i64> {
        self.can_have_owner(group, topic, queue_id).then(|| self.writer.meta.offsets.take_queue(group, topic, queue_id))
    }

    /// Only a master keeps owners.
    pub(crate) fn can_have_owner(&self, group: &str, topic: &str, queue_id: i32) -> bool {
        self.writer.meta.is_master() && self.can_read(group, topic, queue_id)
    }

    /// Whether the group and the queue exist. That bounds the memory of owners and claims.
    pub(crate) fn can_read(&self, group: &str, topic: &str, queue_id: i32) -> bool {
        let meta = &self.writer.meta;
        let is_read =
            meta.topics.select(topic).is_some_and(|topic| (0..topic.config().read_queue_nums).contains(&queue_id));
        is_read && meta.groups.get(group).is_some()
    }

    /// The generation to check. A slave's may be behind.
    fn fence(&self, queue: QueueOf<'_>) -> Result<Option<i64>, Refusal> {
        if queue.generation.is_some_and(|number| !(0..=MAX_GENERATION).contains(&number)) {
            let remark = format!("a generation is a number from 0 to {MAX_GENERATION}");
            return Err(Refusal::new(response_code::INVALID_PARAMETER, remark));
        }
        Ok(queue.generation.filter(|_| self.writer.meta.is_master()))
    }

    /// Stores an offset. Returns false, and stores nothing, if the sender has missed a reset or the offset is from a deleted topic.
    ///
    /// # Errors
    /// `ILLEGAL_OPERATION` if another member has taken the queue.
    pub(crate) fn commit(&self, queue: QueueOf<'_>, offset: i64) -> Result<bool, Refusal> {
        let (store, meta, QueueOf { group, topic, queue_id, .. }) = (&self.writer.store, &self.writer.meta, queue);
        // A member that was disconnected while its topic was recreated still commits its old offset. If it then left, the group would
        // skip the first messages of the new topic. Other offsets beyond the end of a queue are stored, as on Apache's broker.
        let is_of_deleted_topic = !is_pin(queue_id)
            && store.max_offset(topic, queue_id).is_ok_and(|max| offset > max)
            && meta.is_master()
            && meta.static_topics.mapping(topic).is_none()
            && store.was_ever_deleted(topic);
        if is_of_deleted_topic {
            return Ok(false);
        }
        let exist = || meta.topics.contains(topic) && (meta.groups.is_copy() || meta.groups.get(group).is_some());
        meta.offsets.commit_in(self.fence(queue)?, group, topic, queue_id, offset, exist).ok_or_else(|| replaced(queue))
    }

    /// The reset that a pull has to follow. A new pull, which passes its offset, ends a pending one. A held pull does not, because it
    /// may come from a member that has released the queue.
    ///
    /// # Errors
    /// As [`commit`](Self::commit).
    pub(crate) fn reset_for(&self, queue: QueueOf<'_>, new_pull_at: Option<i64>) -> Result<Option<Moved>, Refusal> {
        let (offsets, QueueOf { group, topic, queue_id, generation }) = (&self.writer.meta.offsets, queue);
        let pending = |at: Option<i64>| match at {
            Some(offset) => offsets.take_reset(group, topic, queue_id, offset),
            None => offsets.announce_reset(group, topic, queue_id),
        };
        match offsets.standing(self.fence(queue)?, group, topic, queue_id) {
            Standing::Replaced => Err(replaced(queue)),
            Standing::Current => Ok(pending(new_pull_at).map(|offset| Moved { offset, generation })),
            // No commit has been stored since, so the owner gets the reset again if the response is lost.
            Standing::Reset(current) => {
                let pending = pending(new_pull_at.map(|_| -1));
                let offset = pending.or_else(|| offsets.query(group, topic, queue_id)).unwrap_or(0);
                if pending.is_some() && new_pull_at.is_some() {
                    offsets.commit(group, topic, queue_id, offset);
                }
                Ok(Some(Moved { offset, generation: Some(current) }))
            }
        }
    }

    /// The topics that count toward a group's lag: those with its offsets, and its retry topic if that has messages. Topics that
    /// a connected group no longer subscribes to are left out.
    pub(crate) fn topics_with_lag(&self, group: &str) -> Vec<String> {
        let (store, meta, retry_topic) = (&self.writer.store, &self.writer.meta, names::retry_topic(group));
        let mut topics = meta.offsets.topics_of(group);
        let is_shared =
            meta.topics.select(&retry_topic).is_some_and(|topic| super::retries::pop_owners(&topic).next().is_some());
        let has_messages =
            || store.queues_of(&retry_topic).iter().map(|queue| store.offsets(queue)).any(|(min, max)| min < max);
        if !topics.is_empty() && !topics.contains(&retry_topic) && !is_shared && has_messages() {
            topics.push(retry_topic);
        }
        let config = meta.groups.get(group);
        let parent = config.as_deref().and_then(LiteGroup::of).map(|lite| lite.parent.to_owned());
        topics.extend(parent.filter(|parent| !topics.contains(parent)));
        topics.retain(|topic| self.counts_as_lag(group, topic));
        topics
    }

    /// False for a topic that a connected group no longer subscribes to. Its retries count however it consumes.
    pub(crate) fn counts_as_lag(&self, group: &str, topic: &str) -> bool {
        names::pull_owner(topic) == Some(group)
            || !self.clients.consumers.subscribes_only_to_others(group, names::pop_origin(topic, group).0)
    }
}

fn replaced(QueueOf { group, topic, queue_id, .. }: QueueOf<'_>) -> Refusal {
    let remark = format!("another member of group {group} has taken queue {queue_id} of topic {topic}; rebalance");
    Refusal::new(response_code::ILLEGAL_OPERATION, remark)
}
