//! Which groups the broker keeps messages for, and how far they have come.
//!
//! A group is *known* if it was declared, or has had a member in the last 30 days. The same holds for each of its
//! topics, or a group that has moved on to another topic would keep the former one's messages for ever.

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::sync::Arc;

use rocketmq_codec::body::{ConsumeType, MessageModel, SubscriptionGroupConfig};
use rocketmq_codec::message::RetryKind;

use super::Groups;
use crate::clients::consumers::GroupView;
use crate::meta::absences::Attendance;
use crate::meta::group_topics;
use crate::meta::lite::LiteGroup;
use crate::meta::offsets::Offsets;
use crate::meta::topic::Topic;
use crate::names;

/// After so long an absence, a group that nobody has declared is forgotten.
pub(crate) const FORGOTTEN_AFTER_MS: i64 = 30 * 86_400_000;

/// A known group on a topic.
#[derive(Debug)]
pub(crate) struct Reader {
    /// By queue, the first message that it has not finished. A queue that it does not read has no entry.
    pub(crate) offsets: Offsets,
    /// When it is forgotten, unless a member comes first.
    pub(crate) forgotten_at_ms: Option<i64>,
}

/// By group and topic.
pub(crate) type Readers = BTreeMap<String, BTreeMap<String, Reader>>;

/// A group that may be known.
struct Candidate {
    config: Arc<SubscriptionGroupConfig>,
    /// Its members, unless they broadcast. Those keep their offsets to themselves.
    members: Option<GroupView>,
    is_broadcasting: bool,
    /// The topics that it has declared or has offsets in, without its retry topics.
    topics: BTreeSet<String>,
}

impl Candidate {
    fn name(&self) -> &str {
        &self.config.group_name
    }

    fn is_declared(&self) -> bool {
        let has_topics = group_topics::of(&self.config.attributes).next().is_some();
        has_topics || self.config.declared_at().is_some() || LiteGroup::of(&self.config).is_some()
    }

    /// The topics from which it is absent. Its retry topic stands for the group as a whole.
    fn absent_from(&self) -> Vec<String> {
        let is_declared = self.is_declared();
        let Some(members) = &self.members else {
            if is_declared {
                return Vec::new();
            }
            return self.topics.iter().cloned().chain([names::retry_topic(self.name())]).collect();
        };
        let is_read = |topic: &str| {
            members.subscriptions.contains_key(topic) || group_topics::of(&self.config.attributes).any(|it| it == topic)
        };
        self.topics.iter().filter(|topic| !is_read(topic)).cloned().collect()
    }
}

/// Whether nobody waits for what a group reads, because the system or a command has made it up.
fn is_made_up(group: &str) -> bool {
    group == names::TOOLS_GROUP || names::is_system_group(group) || names::is_onlooker(group)
}

fn is_retry_topic_of(topic: &str, group: &str) -> bool {
    names::pull_owner(topic) == Some(group) || names::pop_origin(topic, group).1 != RetryKind::None
}

impl Groups {
    fn candidates(&self) -> Vec<Candidate> {
        let meta = &self.writer.meta;
        let mut views: HashMap<_, _> = self.clients.consumers.views().into_iter().collect();
        let candidate = |group: String| {
            let config = meta.groups.get(&group)?;
            let mut topics: BTreeSet<_> = meta.offsets.topics_of(&group).into_iter().collect();
            topics.extend(group_topics::of(&config.attributes).map(str::to_owned));
            // The progress of a lite group is not in these offsets.
            let is_lite = LiteGroup::of(&config).is_some();
            topics.retain(|topic| !is_lite && !is_retry_topic_of(topic, &group));
            if topics.is_empty() && !meta.topics.contains(&names::dlq_topic(&group)) {
                return None;
            }
            let view = views.remove(&group).filter(|view| !view.channels.is_empty());
            let is_broadcasting = view.as_ref().is_some_and(|it| it.message_model == Some(MessageModel::Broadcasting));
            let members = if is_broadcasting { None } else { view };
            Some(Candidate { config, members, is_broadcasting, topics })
        };
        meta.groups.names().into_iter().filter(|group| !is_made_up(group)).filter_map(candidate).collect()
    }

    /// Notes on a master who is absent. It has run for `watched_ms` since the last call.
    pub(crate) fn check_attendance(&self, watched_ms: i64) {
        let meta = &self.writer.meta;
        let mut used = BTreeSet::new();
        for (group, topic) in meta.offsets.take_used() {
            used.insert((group.clone(), names::retry_topic(&group)));
            used.insert((group, topic));
        }
        let mut absent = BTreeSet::new();
        for group in self.candidates() {
            absent.extend(group.absent_from().into_iter().map(|topic| (group.name().to_owned(), topic)));
        }
        meta.absences.lock().update(&Attendance { now_ms: self.writer.clock.now_ms(), watched_ms, absent, used });
    }

    /// The known groups with their topics, retries and dead letters. Lite topics and pops in flight are not counted.
    pub(crate) fn readers(&self) -> Readers {
        let meta = &self.writer.meta;
        let absences = meta.absences.lock().clone();
        let now_ms = self.writer.clock.now_ms();
        let mut readers = Readers::new();
        for group in self.candidates().into_iter().filter(|group| !group.is_broadcasting) {
            let name = group.name();
            let end_of = |topic: &str| absences.since_ms(name, topic).map(|since_ms| since_ms + FORGOTTEN_AFTER_MS);
            let has_come = |end_ms: Option<i64>| end_ms.is_some_and(|end_ms| end_ms <= now_ms);
            let retry_topic = names::retry_topic(name);
            let of_group = end_of(&retry_topic);
            if has_come(of_group) {
                continue;
            }
            let mut own = BTreeMap::new();
            let mut add = |topic: &str, forgotten_at_ms| {
                let Some(topic) = meta.topics.select(topic) else { return };
                let offsets = self.unfinished_from(&group, &topic);
                own.insert(topic.name().to_owned(), Reader { offsets, forgotten_at_ms });
            };
            for topic in &group.topics {
                let of_topic = end_of(topic);
                if has_come(of_topic) {
                    continue;
                }
                for kind in [RetryKind::None, RetryKind::V1, RetryKind::V2] {
                    add(&names::pop_topic(topic, name, kind), of_topic);
                }
            }
            add(&retry_topic, of_group);
            for (topic, offsets) in self.pending_dead_letters(name) {
                own.insert(topic, Reader { offsets, forgotten_at_ms: of_group });
            }
            readers.insert(name.to_owned(), own);
        }
        readers
    }

    fn unfinished_from(&self, group: &Candidate, topic: &Topic) -> Offsets {
        let offsets = &self.writer.meta.offsets;
        let start_of = |queue_id| {
            if let Some(committed) = offsets.query(group.name(), topic.name(), queue_id) {
                return Some(committed);
            }
            let start = offsets.backlog_start(group.name(), topic.name(), queue_id).unwrap_or(0);
            let Some(members) = &group.members else { return Some(start) };
            // The members may have chosen other queues, and the name of a retry topic can belong to two groups. The
            // start in such a queue would never move.
            let chooses_queues = members.consume_type == Some(ConsumeType::ConsumeActively);
            let is_optional = chooses_queues || is_retry_topic_of(topic.name(), group.name());
            let is_pulled = topic.known_stats().is_some_and(|stats| stats.pulled_to(group.name(), queue_id) >= 0);
            (is_pulled || !is_optional).then_some(start)
        };
        (0..topic.config().read_queue_nums).filter_map(|queue_id| Some((queue_id, start_of(queue_id)?))).collect()
    }

    /// Where a group's dead letters are not replayed yet, with the last record of the replays beyond that place.
    fn pending_dead_letters(&self, group: &str) -> [(String, Offsets); 2] {
        let store = &self.writer.store;
        let mut letters = (names::dlq_topic(group), Offsets::new());
        let mut records = ([names::REPLAY_LOG_PREFIX, group].concat(), Offsets::new());
        for queue in store.queues_of(&letters.0) {
            let (min, max) = store.offsets(&queue);
            // An offset beyond the end is left over from a topic that was deleted.
            let replayed_to = self.writer.meta.offsets.query(names::TOOLS_GROUP, &letters.0, queue.queue_id());
            let next = replayed_to.filter(|offset| (min..=max).contains(offset)).unwrap_or(min);
            letters.1.insert(queue.queue_id(), next);
            if next < max
                && let Ok(Some(log)) = store.find_queue(&records.0, queue.queue_id())
            {
                records.1.insert(queue.queue_id(), store.offsets(&log).1 - 1);
            }
        }
        [letters, records]
    }
}
