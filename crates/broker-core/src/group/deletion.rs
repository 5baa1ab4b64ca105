//! What a group loses when it, or one of its topics, is deleted.

use std::sync::Arc;

use rocketmq_codec::{Refusal, response_code};

use super::{Groups, limits, retries};
use crate::deletion::{Deleted, Deletion, Holder, Offsets};
use crate::meta::topic::Topic;
use crate::names;

impl Holder for Groups {
    fn forget(&self, deletion: Deletion<'_>) {
        let Self {
            writer,
            clients,
            checkpoints,
            crashes,
            deferred,
            gaps,
            limit_locks,
            with_lost_members,
            // A claim or a hand-back ends with its member, and the saved filters follow those of `clients`.
            claims: _,
            returns: _,
            contested: _,
            // It starts anew when a cutoff changes, as with each deletion of a topic.
            dropped_retries: _,
            // They have nothing by topic or group.
            deletion_fence: _,
            pop_locks: _,
            mover: _,
        } = self;
        let is_deleted = |group: &str, topic: &str| deletion.covers(group, topic);
        clients.forget(deletion);
        crashes.forget(is_deleted);
        deferred.forget(is_deleted);
        gaps.forget(is_deleted);
        // Messages in flight and POP retries lie before the offsets. So they stay if those do, or the group would skip
        // them. They go first, because a pop that has its checkpoint moves the offsets too.
        if deletion.offsets == Offsets::Deleted {
            checkpoints.discard(|source| is_deleted(&source.group, &source.topic));
            writer.meta.order_infos.lock().forget(is_deleted);
        }
        let is_decided_here = deletion.offsets != Offsets::Copied;
        match deletion.of {
            Deleted::Group(group) => {
                limit_locks.forget(group);
                with_lost_members.lock().remove(group);
                if is_decided_here {
                    self.forget_group(group, deletion.offsets == Offsets::Deleted);
                }
            }
            Deleted::Topic(topic) => {
                if is_decided_here {
                    self.forget_topic(topic);
                }
                // Waiting consumers learn that their queues are gone, and start over in a new topic of the name.
                writer.waiters.wake_if(|interest| interest.subscription.data.topic == topic);
            }
        }
    }
}

impl Groups {
    /// Changes what a master replicates of a deleted group.
    fn forget_group(&self, group: &str, clean_offsets: bool) {
        self.writer.lite.delete_group(group, clean_offsets);
        if self.writer.lite.is_active() {
            // Its service repeats and reports a failure.
            let _ = self.writer.lite.serve(|state| self.writer.log_lite(state));
        }
        if clean_offsets {
            self.writer.meta.offsets.clean_group(group);
            self.gaps.forget_stored(group, |_| true);
        }
        self.forget_deleted_topics(group);
    }

    /// Ends a deleted group's use of its retry topics. Returns the POP retry topics that have to be deleted with it.
    pub(crate) fn release_group(&self, group: &str, clean_offsets: bool) -> Vec<String> {
        let (store, meta) = (&self.writer.store, &self.writer.meta);
        // Tools delete this topic next. The offsets in it let `check_topic_deletion` refuse that for the other owners.
        if let Some(own) = meta.topics.select(&names::retry_topic(group))
            && retries::pop_owners(&own).next().is_some()
        {
            if clean_offsets {
                self.skip_all(group, &own);
            } else if meta.offsets.on_topic(group, own.name()).is_empty() {
                for queue in store.queues_of(own.name()) {
                    meta.offsets.commit(group, own.name(), queue.queue_id(), store.offsets(&queue).0);
                }
            }
        }
        let topics = meta.topics.all();
        let is_popped = |topic: &&Arc<Topic>| retries::is_pop_owner(topic, group);
        let is_released = |topic: &&Arc<Topic>| clean_offsets || matches!(self.unfinished(group, topic), Ok(0));
        topics.iter().filter(is_popped).filter(is_released).filter_map(|topic| self.release(group, topic)).collect()
    }

    /// Refuses to delete a retry topic in which a group has POP retries left, unless their topic is among `all` that
    /// go.
    ///
    /// Those that a deleted group has kept count only if the topic has served a group of its own name too. The request
    /// is then a part of that other group's deletion. Otherwise somebody has chosen this very topic.
    pub(crate) fn check_topic_deletion(&self, topic: &str, all: &[String]) -> Result<(), Refusal> {
        let meta = &self.writer.meta;
        let Some(found) = meta.topics.select(topic) else { return Ok(()) };
        let is_shared = names::pull_owner(topic).is_some_and(|owner| !meta.offsets.on_topic(owner, topic).is_empty());
        for group in retries::pop_owners(&found) {
            let (origin, exists) = (names::pop_origin(topic, group).0, meta.groups.get(group).is_some());
            if !(exists || is_shared) || all.iter().any(|other| other == origin) || self.unfinished(group, &found)? == 0
            {
                continue;
            }
            let remedy = if exists {
                "reset the group's offset in it"
            } else {
                "create the group again, and delete it with its offsets"
            };
            let remark = format!(
                "topic {topic} has retries of group {group} on topic {origin}, and is deleted with either; \
                 to discard them, {remedy}"
            );
            return Err(Refusal::new(response_code::ILLEGAL_OPERATION, remark));
        }
        Ok(())
    }

    /// The topics to delete for a topic: itself, and the POP retry topics that serve no other.
    pub(crate) fn release_topic(&self, topic: &str) -> Vec<String> {
        let (meta, mut topics) = (&self.writer.meta, vec![topic.to_owned()]);
        if meta.config().clear_retry_topic_when_delete_topic {
            for group in meta.offsets.groups_of(topic) {
                topics.extend(retries::pop_topics(meta, &group, topic).filter_map(|(of, _)| self.release(&group, &of)));
            }
        }
        topics
    }

    /// Changes what a master replicates of the groups of a deleted topic.
    fn forget_topic(&self, topic: &str) {
        let (store, meta) = (&self.writer.store, &self.writer.meta);
        let mut reading = self.clients.consumers.groups_subscribing(topic);
        let consuming = meta.offsets.groups_of(topic);
        let is_away = |group: &&String| self.with_lost_members.lock().contains(*group) && !reading.contains(group);
        // Retries and dead letters are deleted with their group.
        let away: Vec<_> = consuming.iter().filter(|_| !topic.starts_with('%')).filter(is_away).cloned().collect();
        reading.extend(away);
        meta.offsets.clean_topic(topic, &reading);
        // A member that misses the deletion would take its offsets into a new topic of this name.
        for (group, queue) in store.queues_of(topic).iter().flat_map(|queue| reading.iter().map(move |of| (of, queue)))
        {
            meta.offsets.redirect(group, topic, queue.queue_id(), 0);
        }
        for group in consuming.iter().chain(&reading) {
            self.gaps.forget_stored(group, |of| of == topic);
            meta.topics.end_inheritance(&names::retry_topic(group), topic);
        }
        consuming.iter().for_each(|group| limits::wake_limited(&self.writer, group));
    }

    /// Drops the redirections of deleted topics that no member subscribes to any more.
    pub(super) fn forget_deleted_topics(&self, group: &str) {
        let meta = &self.writer.meta;
        for topic in meta.offsets.fenced_topics(group) {
            if meta.is_master() && !meta.topics.contains(&topic) && !self.clients.consumers.subscribes(group, &topic) {
                meta.offsets.clean_pair(group, &topic);
            }
        }
    }

    /// Ends a group's use of a POP retry topic. Returns its name if nobody else uses it.
    fn release(&self, group: &str, topic: &Topic) -> Option<String> {
        let (meta, name) = (&self.writer.meta, topic.name());
        if !self.serves_pulls(topic) && retries::pop_owners(topic).all(|owner| owner == group) {
            return Some(name.to_owned());
        }
        self.skip_all(group, topic);
        retries::set_pop_owner(meta, name, group, false);
        None
    }

    /// Whether a topic also has the retries of a group of its own name: one that exists, or one that was deleted
    /// without its offsets and has some left.
    fn serves_pulls(&self, topic: &Topic) -> bool {
        let (meta, name) = (&self.writer.meta, topic.name());
        let Some(owner) = names::pull_owner(name) else { return false };
        let has_kept_offsets = || meta.offsets.topics_of(owner).iter().any(|other| other != name);
        retries::has_pull_owner(meta, name) || has_kept_offsets() && !matches!(self.unfinished(owner, topic), Ok(0))
    }

    /// Moves a group to the end of a retry topic. A shared one keeps the messages of a deleted owner, and this keeps
    /// them from a new one of that name.
    pub(crate) fn skip_all(&self, group: &str, topic: &Topic) {
        let (store, meta) = (&self.writer.store, &self.writer.meta);
        for queue in store.queues_of(topic.name()) {
            meta.offsets.reset(group, topic.name(), queue.queue_id(), store.offsets(&queue).1);
        }
    }

    /// How many messages of a topic a group has not read or not acknowledged. A broker that is not writable, or has
    /// just started, does not know its messages in flight, and refuses.
    pub(crate) fn unfinished(&self, group: &str, topic: &Topic) -> Result<i64, Refusal> {
        let (store, name) = (&self.writer.store, topic.name());
        let of_queue = |queue_id, (min, max): (i64, i64)| {
            let offset = self.writer.meta.offsets.backlog_start(group, name, queue_id).unwrap_or(min);
            Ok((max - offset.max(min)).max(0) + self.checkpoints.in_flight(group, name, queue_id)?)
        };
        store.queues_of(name).iter().map(|queue| of_queue(queue.queue_id(), store.offsets(queue))).sum()
    }
}
