//! How long a topic keeps its messages, by its name and its attributes.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use rocketmq_codec::body::TopicConfig;
use rocketmq_codec::excerpt;
use rocketmq_store::{Keep, RetentionRules};

use crate::names::{self, REPLAY_LOG_PREFIX};

/// The attribute of a pull group's retry topic that lists the topics whose retention its retries inherit. Only the broker sets it.
pub(super) const RETRY_ORIGINS: &str = "retry.topics";
/// The topic attribute with its retention in milliseconds. Apache's broker loads it, and ignores it.
pub(crate) const RETENTION_MS: &str = "retention.ms";
/// Apache's attribute for its tiered store. Its broker accepts it without one, so a stored value has never deleted anything, and
/// must not begin to.
pub(crate) const RESERVE_TIME: &str = "reserve.time";

const MIN_MS: u64 = 1_000;
const MAX_MS: u64 = 36_500 * 86_400_000;
const DEAD_LETTERS: Duration = Duration::from_secs(14 * 86_400);

/// Reads the value of [`RETENTION_MS`]; the error is a remark.
pub(crate) fn parse(value: &str) -> Result<Duration, String> {
    let ms = value.parse().ok().filter(|ms| (MIN_MS..=MAX_MS).contains(ms));
    ms.map(Duration::from_millis).ok_or_else(|| {
        format!(
            "{RETENTION_MS} must be a whole number from {MIN_MS} to {MAX_MS} (100 years), not {value:?}; remove the attribute \
             to keep messages as long as the commit log", value = excerpt(value))
    })
}

/// `None` for a topic that keeps its messages as long as the log does. Messages that wait in a system topic never expire by a rule.
fn rule_of(config: &TopicConfig) -> Option<Keep> {
    let own = config.attributes.get(RETENTION_MS).filter(|_| !names::is_system_topic(&config.topic_name));
    let of_dead_letters = config.topic_name.starts_with(names::DLQ_GROUP_TOPIC_PREFIX).then_some(DEAD_LETTERS);
    own.and_then(|value| parse(value).ok()).map(Keep::Exactly).or(of_dead_letters.map(Keep::AtLeast))
}

/// The rules of all topics.
#[derive(Debug, Default)]
pub(super) struct Rules {
    own: BTreeMap<String, Keep>,
    /// The topics that inherit a retention, each with its [`RETRY_ORIGINS`].
    heirs: BTreeMap<String, String>,
    /// `None` after a change.
    all: Option<RetentionRules>,
}

impl Rules {
    pub(super) fn put(&mut self, config: &TopicConfig) {
        let (topic, rule) = (&config.topic_name, rule_of(config));
        let is_heir = names::pull_owner(topic).is_some() || topic.starts_with(REPLAY_LOG_PREFIX);
        let origins = config.attributes.get(RETRY_ORIGINS).cloned().unwrap_or_default();
        let is_new_heir = is_heir && self.heirs.insert(topic.clone(), origins.clone()) != Some(origins);
        if self.own.get(topic) != rule.as_ref() {
            self.own.remove(topic);
            self.own.extend(rule.map(|rule| (topic.clone(), rule)));
            self.all = None;
        } else if is_new_heir && self.inherited(topic).is_some() {
            self.all = None;
        }
    }

    pub(super) fn remove(&mut self, topic: &str) {
        self.own.remove(topic);
        self.heirs.remove(topic);
        self.all.take_if(|all| all.contains_key(topic));
    }

    pub(super) fn has_own(&self, topic: &str) -> bool {
        self.own.contains_key(topic)
    }

    /// It is the same map until a rule changes.
    pub(super) fn all(&mut self) -> RetentionRules {
        let all = self.all.take().unwrap_or_else(|| {
            let inherited = self.heirs.keys().filter_map(|topic| Some((topic.clone(), self.inherited(topic)?)));
            Arc::new(inherited.chain(self.own.clone()).collect())
        });
        Arc::clone(self.all.insert(all))
    }

    /// A message that fails moves to a retry topic, and must not expire there while its topic still has it. The name of a retry
    /// topic is ambiguous, and it may serve several topics, so this never shortens a retention. Dead letters would be replayed again if they outlived the
    /// record of their replay.
    fn inherited(&self, topic: &str) -> Option<Keep> {
        if let Some(group) = topic.strip_prefix(REPLAY_LOG_PREFIX) {
            let of_letters = self.own.get(&names::dlq_topic(group)).map(|rule| rule.time(Duration::ZERO));
            return Some(Keep::AtLeast(of_letters.unwrap_or(DEAD_LETTERS)));
        }
        let popped = topic.match_indices(['_', '+']).map(|(at, _)| &topic[at + 1..]);
        let pulled = self.heirs.get(topic).into_iter().flat_map(|origins| origins.split(','));
        let origins = popped.chain(pulled).filter_map(|origin| self.own.get(origin));
        origins.map(|rule| rule.time(Duration::ZERO)).max().map(Keep::AtLeast)
    }
}

/// The stored attribute, as `name=value`, that asks for a retention and has no effect.
pub(crate) fn ignored_attribute(config: &TopicConfig) -> Option<String> {
    if matches!(rule_of(config), Some(Keep::Exactly(_))) {
        return None;
    }
    let stored = |name| Some((name, config.attributes.get(name)?));
    // -1 is Apache's default.
    let (name, value) = stored(RETENTION_MS).or(stored(RESERVE_TIME).filter(|(_, hours)| *hours != "-1"))?;
    Some(format!("{name}={value}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_record_of_replays_is_kept_as_long_as_the_dead_letters() {
        let topic = |name: &str| TopicConfig { topic_name: name.to_owned(), ..TopicConfig::default() };
        let mut rules = Rules::default();
        rules.put(&topic("%REPLAY%g"));
        assert_eq!(rules.all()["%REPLAY%g"], Keep::AtLeast(DEAD_LETTERS));
        let attributes = [(RETENTION_MS.to_owned(), "5000000000".to_owned())].into();
        rules.put(&TopicConfig { attributes, ..topic("%DLQ%g") });
        assert_eq!(rules.all()["%REPLAY%g"], Keep::AtLeast(Duration::from_secs(5_000_000)));
    }
}
