//! Where a group starts in a topic in which it has not read yet.
//!
//! A declared group starts at its declaration. In the topics that it declares, that start is stored as its offsets at
//! once. In any other it is found by the time of the declaration. A first member that asks for a start of its own gets
//! that one instead. Any other group follows Apache's rule: it starts at the first message of a young queue, and its
//! member decides in an old one.

use std::sync::LazyLock;

use rocketmq_codec::Refusal;
use rocketmq_codec::body::{ConsumeFromWhere, ConsumerData, Declaration, MessageModel, SubscriptionGroupConfig};
use rocketmq_store::{Boundary, QueueEntry};

use super::Groups;
use crate::error::store_error;
use crate::lanes::blocking::check_may_block;
use crate::meta::group_topics;
use crate::meta::offsets::{Offsets, is_pin};
use crate::names;

/// The newest messages count as being in memory up to 40 % of it (`accessMessageInMemoryMaxRatio`); all of them if its
/// size is unknown.
static MEMORY_FOR_MESSAGES: LazyLock<Option<i64>> =
    LazyLock::new(|| i64::try_from(rocketmq_env::memory_bytes()? / 5 * 2).ok());

/// A topic may be given any number of queues, which costs nothing until they are used.
pub(crate) const MAX_STARTED_QUEUES: i32 = 1_024;

/// No queue has this id. Its offset says that no member has taken up the stored start yet. It is the [`sum`] of that
/// start, so it no longer fits if the group has read under a broker that does not remove it.
const UNUSED_START_QUEUE_ID: i32 = 2_000_000_001;

/// Which offset of a queue is stored as a group's start.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Start {
    First,
    Declaration,
    /// The declaration, if that is happening now. A time would include the earlier messages of its millisecond.
    End,
}

impl Groups {
    /// Whether a queue is young: it still has its first message, which counts as being in memory
    /// (`DefaultMessageStore#checkInMemByConsumeOffset`).
    pub(crate) fn is_young(&self, topic: &str, queue_id: i32) -> Result<bool, Refusal> {
        let store = &self.writer.store;
        if store.min_offset(topic, queue_id).map_err(store_error)? > 0 || store.is_archived(topic, queue_id, 0) {
            return Ok(false);
        }
        let is_in_memory = |first: &QueueEntry| {
            MEMORY_FOR_MESSAGES.is_none_or(|memory| store.max_physical_offset() - first.physical_offset <= memory)
        };
        Ok(store.entries(topic, queue_id, 0, 1).map_err(store_error)?.iter().any(is_in_memory))
    }

    /// Whether [`declared_start`](Self::declared_start) searches a queue, which an event loop must not.
    pub(crate) fn searches_start(&self, group: &str, topic: &str, queue_id: i32) -> bool {
        self.declaration_for(group, topic).is_some() && !matches!(self.writer.store.max_offset(topic, queue_id), Ok(0))
    }

    /// Where a declared group starts in a queue; `None` for any other group.
    pub(crate) fn declared_start(&self, group: &str, topic: &str, queue_id: i32) -> Result<Option<i64>, Refusal> {
        let store = &self.writer.store;
        let Some(Declaration { at, may_be_older }) = self.declaration_for(group, topic) else { return Ok(None) };
        // Dead letters are unfinished work, whenever they were stored.
        if names::holds_failed_messages(topic) || store.max_offset(topic, queue_id).map_err(store_error)? == 0 {
            return store.min_offset(topic, queue_id).map(Some).map_err(store_error);
        }
        check_may_block()?;
        // The earlier messages were waiting for the group if it is older, as when a master is added to a cluster.
        if may_be_older && self.is_young(topic, queue_id)? {
            return Ok(Some(0));
        }
        store.offset_by_time(topic, queue_id, at, Boundary::Lower).map(Some).map_err(store_error)
    }

    /// Where a group's backlog in a queue begins: at what is stored, or else at its declaration.
    pub(crate) fn backlog_start(&self, group: &str, topic: &str, queue_id: i32) -> Result<Option<i64>, Refusal> {
        match self.writer.meta.offsets.backlog_start(group, topic, queue_id) {
            None => self.declared_start(group, topic, queue_id),
            stored => Ok(stored),
        }
    }

    /// Members read their retries from the first one anyway.
    fn declaration_for(&self, group: &str, topic: &str) -> Option<Declaration> {
        if topic.starts_with(names::RETRY_GROUP_TOPIC_PREFIX) {
            return None;
        }
        let config = self.writer.meta.groups.get(group)?;
        // Stored groups may have topics and no time. Their lag has always counted from the first message.
        let is_named = group_topics::of(&config.attributes).any(|named| named == topic);
        config.declaration.or(is_named.then(Declaration::default))
    }

    /// Follows a change of a group: it gets its start in the topics that it declares, unless it has begun there, and
    /// loses an unused start in those that it no longer does.
    pub(crate) fn redeclared(
        &self,
        before: Option<&SubscriptionGroupConfig>,
        after: &SubscriptionGroupConfig,
        start: Start,
    ) -> Result<(), Refusal> {
        if after.declaration.is_none() {
            return Ok(());
        }
        let group = &*after.group_name;
        let is_of_earlier_release = before.is_some_and(|before| before.declaration.is_none());
        for topic in before.iter().flat_map(|before| group_topics::of(&before.attributes)) {
            if !group_topics::of(&after.attributes).any(|kept| kept == topic) {
                self.drop_unused_start(group, topic);
            } else if is_of_earlier_release {
                // No start was stored then, and the group's lag has counted from the first message.
                self.store_start(group, topic, Start::First)?;
            }
        }
        group_topics::of(&after.attributes).try_for_each(|topic| self.store_start(group, topic, start))
    }

    /// Stores the start of the groups that have declared a topic before it was created.
    pub(crate) fn start_in_new_topic(&self, topic: &str) -> Result<(), Refusal> {
        let waiting = self.writer.meta.groups.declaring(|declared| declared == topic);
        waiting.iter().try_for_each(|config| self.store_start(&config.group_name, topic, Start::First))
    }

    /// Stores the starts that a crash has lost, or that a master of an earlier release has not stored.
    pub(crate) fn start_all_declared(&self) -> Result<(), Refusal> {
        let declared = self.writer.meta.groups.declaring(|_| true);
        declared.iter().try_for_each(|config| self.redeclared(None, config, Start::Declaration))
    }

    /// Gives a group its first offsets in a topic. It changes nothing if the group has any.
    fn store_start(&self, group: &str, topic: &str, start: Start) -> Result<(), Refusal> {
        let (store, meta, consumers) = (&self.writer.store, &self.writer.meta, &self.clients.consumers);
        let Some(found) = meta.topics.select(topic) else { return Ok(()) };
        if !meta.is_master() || !meta.offsets.on_topic(group, topic).is_empty() {
            return Ok(());
        }
        // A connected member may have chosen any start, and not have committed it yet.
        if consumers.subscribes(group, topic) && start != Start::First {
            return Ok(());
        }
        let mut offsets = Offsets::new();
        for queue_id in found.own_queues(meta, 0..found.config().read_queue_nums.min(MAX_STARTED_QUEUES)) {
            let offset = match start {
                Start::First => store.min_offset(topic, queue_id).map_err(store_error)?,
                Start::End if !names::holds_failed_messages(topic) => {
                    store.max_offset(topic, queue_id).map_err(store_error)?
                }
                Start::End | Start::Declaration => self.declared_start(group, topic, queue_id)?.unwrap_or(0),
            };
            offsets.insert(queue_id, offset);
        }
        offsets.insert(UNUSED_START_QUEUE_ID, sum(&offsets));
        let exist = || meta.topics.contains(topic) && meta.groups.get(group).is_some();
        meta.offsets.begin(group, topic, &offsets, exist);
        Ok(())
    }

    /// Lets the first member of a declared group choose another start than the stored one.
    pub(super) fn take_up_start(&self, member: &ConsumerData) -> Result<(), Refusal> {
        let (store, meta, group) = (&self.writer.store, &self.writer.meta, &*member.group_name);
        for topic in member.subscription_data_set.iter().map(|subscription| &*subscription.topic) {
            let Some(offsets) = self.take_unused_start(group, topic) else { continue };
            // These offsets would never move then, and would keep all later messages from expiring.
            let keeps_offsets = member.keeps_offsets || member.message_model == Some(MessageModel::Broadcasting);
            if keeps_offsets || member.consume_from_where == Some(ConsumeFromWhere::Timestamp) {
                meta.offsets.clean_pair(group, topic);
            } else if member.consume_from_where == Some(ConsumeFromWhere::FirstOffset) {
                for (queue_id, offset) in offsets.into_iter().filter(|(queue_id, _)| !is_pin(*queue_id)) {
                    let first = store.min_offset(topic, queue_id).map_err(store_error)?;
                    meta.offsets.commit(group, topic, queue_id, first.min(offset));
                }
            }
        }
        Ok(())
    }

    /// Removes the offsets in a topic that a group no longer declares, unless it has used them.
    fn drop_unused_start(&self, group: &str, topic: &str) {
        if self.take_unused_start(group, topic).is_some() {
            self.writer.meta.offsets.clean_pair(group, topic);
        }
    }

    /// A group's offsets if they are still the stored start, and no member has joined since. It returns them only once.
    fn take_unused_start(&self, group: &str, topic: &str) -> Option<Offsets> {
        let table = &self.writer.meta.offsets;
        let mark = table.remove_offset(group, topic, UNUSED_START_QUEUE_ID)?;
        let offsets = table.on_topic(group, topic);
        let is_reset = offsets.keys().any(|queue_id| table.entry(group, topic, *queue_id).1.is_some());
        (!is_reset && mark == sum(&offsets)).then_some(offsets)
    }
}

fn sum(offsets: &Offsets) -> i64 {
    let of_queues = offsets.iter().filter(|(queue_id, _)| !is_pin(**queue_id));
    of_queues.fold(0, |sum, (_, offset)| sum.saturating_add(*offset))
}
