//! What a group loses when it, or one of its topics, is deleted.

use std::sync::Arc;

use rocketmq_codec::{Refusal, response_code};

use super::{Groups, limits, retries};
use crate::meta::creators::Kind;
use crate::meta::topic::Topic;
use crate::names;

impl Groups {
    /// Forgets a group, with its progress if `clean_offsets`. Returns the POP retry topics that have to be deleted with it.
    ///
    /// Messages in flight and POP retries lie before the group's offsets. So they stay if those do, or the group would skip them.
    pub(crate) fn forget_group(&self, group: &str, clean_offsets: bool) -> Vec<String> {
        let meta = &self.writer.meta;
        meta.groups.delete(group);
        meta.creators.put(Kind::Group, group, None);
        self.limit_locks.forget(group);
        self.gaps.forget(|deleted, _| deleted == group);
        self.crashes.forget(|deleted, _| deleted == group);
        self.deferred.forget(|deleted| deleted == group);
        self.writer.lite.delete_group(group, clean_offsets);
        if self.writer.lite.is_active() {
            // Its service repeats and reports a failure.
            let _ = self.writer.lite.serve(|state| self.writer.log_lite(state));
        }
        meta.request_modes.forget(|mode| mode.consumer_group == group);
        self.clients.fingerprints.lock().remove(group);
        let topics = meta.topics.all();
        topics.iter().filter_map(|topic| topic.known_stats()).for_each(|stats| stats.forget_group(group));
        let is_popped = |topic: &&Arc<Topic>| retries::is_pop_owner(topic, group);
        let is_released = |topic: &&Arc<Topic>| clean_offsets || matches!(self.unfinished(group, topic), Ok(0));
        let released: Vec<_> = topics.iter().filter(is_popped).filter(is_released).collect();
        if clean_offsets {
            meta.offsets.clean_group(group);
            self.checkpoints.discard(|source| source.group == group);
            meta.order_infos.lock().forget(|deleted, _| deleted == group);
            // Tools delete this topic next, unless it has the retries of others.
            let own = meta.topics.select(&names::retry_topic(group));
            own.filter(|own| retries::pop_owners(own).next().is_some()).inspect(|own| self.skip_all(group, own));
        }
        released.into_iter().filter_map(|topic| self.release(group, topic)).collect()
    }

    /// Refuses to delete a retry topic in which an existing group has POP retries left, unless their topic is among `all` that go.
    pub(crate) fn check_topic_deletion(&self, topic: &str, all: &[String]) -> Result<(), Refusal> {
        let meta = &self.writer.meta;
        let Some(found) = meta.topics.select(topic) else { return Ok(()) };
        for group in retries::pop_owners(&found).filter(|group| meta.groups.get(group).is_some()) {
            let origin = names::pop_origin(topic, group).0;
            if all.iter().any(|other| other == origin) || self.unfinished(group, &found)? == 0 {
                continue;
            }
            let remark = format!(
                "topic {topic} has retries of group {group} on topic {origin}, and is deleted with either; \
                 to discard them, reset the group's offset in it"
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

    /// Forgets what all groups have of a topic that has left the table.
    pub(crate) fn forget_topic(&self, topic: &str) {
        let (store, meta) = (&self.writer.store, &self.writer.meta);
        let reading = self.clients.consumers.groups_subscribing(topic);
        let consuming = meta.offsets.groups_of(topic);
        meta.offsets.clean_topic(topic, &reading);
        // A member that misses the deletion would take its offsets into a new topic of this name.
        for (group, queue) in store.queues_of(topic).iter().flat_map(|queue| reading.iter().map(move |of| (of, queue)))
        {
            meta.offsets.redirect(group, topic, queue.queue_id(), 0);
        }
        meta.request_modes.forget(|mode| mode.topic == topic);
        let is_of_topic = |group: &str, source: &str| source == topic || names::pop_origin(source, group).0 == topic;
        self.checkpoints.discard(|source| is_of_topic(&source.group, &source.topic));
        meta.order_infos.lock().forget(is_of_topic);
        self.gaps.forget(is_of_topic);
        self.crashes.forget(is_of_topic);
        // Waiting consumers learn that their queues are gone, so that they start over in a new topic of the same name.
        self.writer.waiters.wake_if(|interest| interest.subscription.data.topic == topic);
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
        if !retries::has_pull_owner(meta, name) && retries::pop_owners(topic).all(|owner| owner == group) {
            return Some(name.to_owned());
        }
        self.skip_all(group, topic);
        retries::set_pop_owner(meta, name, group, false);
        None
    }

    /// A shared retry topic keeps the messages of a deleted owner. This keeps them from a new one of that name.
    fn skip_all(&self, group: &str, topic: &Topic) {
        let (store, meta) = (&self.writer.store, &self.writer.meta);
        for queue in store.queues_of(topic.name()) {
            meta.offsets.reset(group, topic.name(), queue.queue_id(), store.offsets(&queue).1);
        }
    }

    /// How many messages of a topic a group has not read or not acknowledged. A broker that is not writable, or has
    /// just started, does not know its messages in flight, and refuses.
    fn unfinished(&self, group: &str, topic: &Topic) -> Result<i64, Refusal> {
        let (store, name) = (&self.writer.store, topic.name());
        let of_queue = |queue_id, (min, max): (i64, i64)| {
            let offset = self.writer.meta.offsets.backlog_start(group, name, queue_id).unwrap_or(min);
            Ok((max - offset.max(min)).max(0) + self.checkpoints.in_flight(group, name, queue_id)?)
        };
        store.queues_of(name).iter().map(|queue| of_queue(queue.queue_id(), store.offsets(queue))).sum()
    }
}
