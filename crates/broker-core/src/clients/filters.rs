//! The filters of a group's members, and which of them is current.

use std::collections::{HashMap, HashSet};
use std::sync::Arc;

use rocketmq_codec::body::SubscriptionData;

use crate::subscription::Subscription;

#[derive(Debug, Clone)]
struct Versioned {
    version: i64,
    subscription: Arc<Subscription>,
}

type ByTopic = HashMap<String, Versioned>;

/// The current filter of a topic is the newest that a connected member has. Unlike Apache's subscription of a group, it does not
/// outlive its member, and does not alternate with the heartbeats of members that differ.
#[derive(Debug, Default)]
pub(super) struct Filters {
    /// By connection.
    members: HashMap<u64, ByTopic>,
    current: ByTopic,
    /// By topic, each expression once, with the count of its members.
    distinct: HashMap<String, Vec<(Arc<Subscription>, usize)>>,
}

impl Filters {
    pub(super) fn current(&self, topic: &str) -> Option<&Arc<Subscription>> {
        self.current.get(topic).map(|current| &current.subscription)
    }

    pub(super) fn of_member(&self, member: u64, topic: &str) -> Option<&Arc<Subscription>> {
        self.members.get(&member)?.get(topic).map(|own| &own.subscription)
    }

    /// All filters of a member.
    pub(super) fn all_of(&self, member: u64) -> impl Iterator<Item = &Arc<Subscription>> {
        self.members.get(&member).into_iter().flat_map(ByTopic::values).map(|own| &own.subscription)
    }

    /// All filters of all members, each once.
    pub(super) fn all(&self) -> impl Iterator<Item = &Arc<Subscription>> {
        self.distinct.values().flatten().map(|(subscription, _)| subscription)
    }

    /// The members that have this filter.
    pub(super) fn members_having(&self, filter: &Subscription) -> Vec<u64> {
        let has_it =
            |own: &ByTopic| own.get(&filter.data.topic).is_some_and(|own| own.subscription.has_filter_of(&filter.data));
        self.members.iter().filter(|(_, own)| has_it(own)).map(|(member, _)| *member).collect()
    }

    /// Whether the members differ in their topics or filters.
    pub(super) fn differ(&self) -> bool {
        self.distinct.values().any(|of| of.len() > 1) || !self.have_same_topics(self.members.len())
    }

    /// The filters that the members have on a topic, each once.
    pub(super) fn distinct(&self, topic: &str) -> impl Iterator<Item = &Arc<Subscription>> {
        self.distinct.get(topic).into_iter().flatten().map(|(subscription, _)| subscription)
    }

    /// The valid filters that any of these members has, each once.
    pub(super) fn of_any(&self, members: &HashSet<u64>) -> Vec<Arc<Subscription>> {
        let is_of = |member: u64, filter: &Arc<Subscription>| {
            self.of_member(member, &filter.data.topic).is_some_and(|own| Arc::ptr_eq(own, filter))
        };
        let valid = self.all().filter(|each| each.filter.is_ok());
        valid.filter(|each| members.iter().any(|member| is_of(*member, each))).cloned().collect()
    }

    /// Whether so many members all subscribe to the same topics.
    pub(super) fn have_same_topics(&self, members: usize) -> bool {
        self.members.len() == members && self.members.values().all(|own| own.len() == self.current.len())
    }

    /// The topics that any member subscribes to.
    pub(super) fn topics(&self) -> impl Iterator<Item = &String> {
        self.current.keys()
    }

    /// The filters of the topics on which members differ. The current one of a topic comes first.
    pub(super) fn contested(&self) -> impl Iterator<Item = &Arc<Subscription>> {
        let topics = self.distinct.iter().filter(|(_, of)| of.len() > 1).map(|(topic, _)| topic);
        topics.filter_map(|topic| self.current(topic)).flat_map(|current| {
            let older = self.distinct(&current.data.topic).filter(|each| !each.has_filter_of(&current.data));
            std::iter::once(current).chain(older)
        })
    }

    /// While the members differ, those that want all that the others do. Without any, those that have the filter whose
    /// `turn` it is, or else those with the current filters.
    pub(super) fn widest_members(&self, turn: Option<&Subscription>) -> Vec<u64> {
        if !self.differ() {
            return Vec::new();
        }
        let widest = self.members_with(|topic, own| self.distinct(topic).all(|other| own.covers(other)));
        if !widest.is_empty() {
            return widest;
        }
        if let Some(having) = turn.map(|filter| self.members_having(filter)).filter(|having| !having.is_empty()) {
            return having;
        }
        self.members_with(|topic, own| self.current(topic).is_some_and(|current| own.has_filter_of(&current.data)))
    }

    /// The members that have such a filter on each of the group's topics.
    fn members_with(&self, is_enough: impl Fn(&str, &Subscription) -> bool) -> Vec<u64> {
        let has_enough = |own: &ByTopic| {
            self.topics().all(|topic| own.get(topic).is_some_and(|own| is_enough(topic, &own.subscription)))
        };
        self.members.iter().filter(|(_, own)| has_enough(own)).map(|(member, _)| *member).collect()
    }

    /// Counts one more member with this filter.
    fn share(&mut self, data: &SubscriptionData) -> Arc<Subscription> {
        let known = self.distinct.entry(data.topic.clone()).or_default();
        let at = known.iter().position(|(each, _)| each.has_filter_of(data)).unwrap_or_else(|| {
            known.push((Arc::new(Subscription::new(data.clone())), 0));
            known.len() - 1
        });
        known[at].1 += 1;
        Arc::clone(&known[at].0)
    }

    /// Undoes one [`share`](Self::share).
    fn release(&mut self, subscription: &Arc<Subscription>) {
        let Some(known) = self.distinct.get_mut(&subscription.data.topic) else { return };
        known.retain_mut(|(each, members)| {
            *members -= usize::from(Arc::ptr_eq(each, subscription));
            *members > 0
        });
        if known.is_empty() {
            self.distinct.remove(&subscription.data.topic);
        }
    }

    /// Sets the subscriptions of a member. Returns the topics on which it had another filter before.
    pub(super) fn set(&mut self, member: u64, wanted: &[SubscriptionData], now_ms: i64) -> Vec<String> {
        let (mut before, mut own) = (self.members.remove(&member).unwrap_or_default(), ByTopic::new());
        for data in wanted {
            let (topic, current) = (&data.topic, self.current.get(&data.topic));
            if own.contains_key(topic) {
                continue;
            }
            if before.get(topic).is_some_and(|known| known.subscription.has_filter_of(data)) {
                own.extend(before.remove_entry(topic));
                continue;
            }
            // A member that joins may be older than the others, as after a restart of the broker. A change is the newest of all.
            let version = match data.sub_version {
                given if given != 0 && !before.contains_key(topic) => given,
                given => current.map_or(0, |current| current.version.saturating_add(1)).max(given).max(now_ms),
            };
            let is_newest = current.is_none_or(|current| current.version <= version);
            let filter = Versioned { version, subscription: self.share(data) };
            if is_newest {
                self.current.insert(topic.clone(), filter.clone());
            }
            own.insert(topic.clone(), filter);
        }
        if !own.is_empty() {
            self.members.insert(member, own);
        }
        for (topic, dropped) in &before {
            self.release(&dropped.subscription);
            if self.current.get(topic).is_some_and(|current| current.version == dropped.version) {
                match self.members.values().filter_map(|own| own.get(topic)).max_by_key(|filter| filter.version) {
                    Some(newest) => self.current.insert(topic.clone(), newest.clone()),
                    None => self.current.remove(topic),
                };
            }
        }
        before.into_keys().collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn tags(expression: &str, version: i64) -> [SubscriptionData; 1] {
        [SubscriptionData::by_tags("T", expression, version).unwrap()]
    }

    fn current(filters: &Filters) -> Option<&str> {
        filters.current("T").map(|current| &*current.data.sub_string)
    }

    #[test]
    fn the_newest_filter_is_current_for_as_long_as_its_member_stays() {
        let mut filters = Filters::default();
        filters.set(1, &tags("new", 20), 100);
        filters.set(2, &tags("old", 10), 101);
        assert!(filters.set(2, &tags("old", 30), 102).is_empty(), "a rebalance renews the version");
        assert_eq!(current(&filters), Some("new"));
        assert_eq!(filters.set(1, &[], 103), ["T"]);
        assert_eq!(current(&filters), Some("old"));
        filters.set(2, &[], 104);
        assert_eq!(current(&filters), None);
    }

    #[test]
    fn a_filter_counts_until_its_last_member_has_left_or_changed() {
        let mut filters = Filters::default();
        let distinct = |filters: &Filters| Vec::from_iter(filters.distinct("T").map(|it| it.data.sub_string.clone()));
        for (member, expression) in [(1, "a"), (2, "a"), (3, "b"), (3, "b")] {
            filters.set(member, &tags(expression, 10), 100);
        }
        filters.set(1, &[], 101);
        assert_eq!(distinct(&filters), ["a", "b"]);
        filters.set(2, &tags("b", 20), 102);
        assert_eq!(distinct(&filters), ["b"]);
        assert_eq!(filters.contested().count(), 0);
    }

    #[test]
    fn the_widest_member_covers_the_others_or_else_is_the_newest() {
        let widest = |older: &str, newer: &str| {
            let mut filters = Filters::default();
            filters.set(1, &tags(older, 10), 100);
            filters.set(2, &tags(newer, 20), 100);
            filters.widest_members(None)
        };
        assert!(widest("a", "a").is_empty());
        assert_eq!(widest("a", "a || b"), [2]);
        assert_eq!(widest("a || b", "a"), [1]);
        assert_eq!(widest("*", "a || b"), [1]);
        assert_eq!(widest("a || b || c", "a || d"), [2]);
    }

    #[test]
    fn a_change_is_newer_than_a_member_whose_clock_is_ahead() {
        let mut filters = Filters::default();
        filters.set(1, &tags("a", 9_000), 100);
        filters.set(2, &tags("a", 0), 100);
        assert_eq!(filters.set(2, &tags("a || b", 0), 100), ["T"]);
        filters.set(1, &tags("a", 9_000), 100);
        assert_eq!(current(&filters), Some("a || b"));
    }
}
