//! The filters of a group's members, and which of them is current.

use std::collections::HashMap;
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
}

impl Filters {
    pub(super) fn current(&self, topic: &str) -> Option<&Arc<Subscription>> {
        self.current.get(topic).map(|current| &current.subscription)
    }

    /// The topics that any member subscribes to.
    pub(super) fn topics(&self) -> impl Iterator<Item = &String> {
        self.current.keys()
    }

    /// Sets the subscriptions of a member. Returns the topics on which it had another filter before.
    pub(super) fn set(&mut self, member: u64, wanted: &[SubscriptionData], now_ms: i64) -> Vec<String> {
        let (mut before, mut own) = (self.members.remove(&member).unwrap_or_default(), ByTopic::new());
        for data in wanted {
            let (topic, current) = (&data.topic, self.current.get(&data.topic));
            if before.get(topic).is_some_and(|known| known.subscription.has_filter_of(data)) {
                own.extend(before.remove_entry(topic));
                continue;
            }
            // A member that joins may be older than the others, as after a restart of the broker. A change is the newest of all.
            let version = match data.sub_version {
                given if given != 0 && !before.contains_key(topic) => given,
                given => current.map_or(0, |current| current.version.saturating_add(1)).max(given).max(now_ms),
            };
            let same = current.map(|current| &current.subscription).filter(|current| current.has_filter_of(data));
            let subscription = same.cloned().unwrap_or_else(|| Arc::new(Subscription::new(data.clone())));
            let filter = Versioned { version, subscription };
            if current.is_none_or(|current| current.version <= version) {
                self.current.insert(topic.clone(), filter.clone());
            }
            own.insert(topic.clone(), filter);
        }
        if !own.is_empty() {
            self.members.insert(member, own);
        }
        for (topic, dropped) in &before {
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
    fn a_change_is_newer_than_a_member_whose_clock_is_ahead() {
        let mut filters = Filters::default();
        filters.set(1, &tags("a", 9_000), 100);
        filters.set(2, &tags("a", 0), 100);
        assert_eq!(filters.set(2, &tags("a || b", 0), 100), ["T"]);
        filters.set(1, &tags("a", 9_000), 100);
        assert_eq!(current(&filters), Some("a || b"));
    }
}
