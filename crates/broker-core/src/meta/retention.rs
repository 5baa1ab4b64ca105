//! How long a topic keeps its messages, by its name and its attributes.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use rocketmq_codec::body::TopicConfig;
use rocketmq_codec::excerpt;
use rocketmq_store::{Keep, RetentionRules};

use super::lite::expiration_minutes;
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
    if !names::is_system_topic(&config.topic_name)
        && let Some(value) = config.attributes.get(RETENTION_MS)
        && let Ok(time) = parse(value)
    {
        return Some(Keep::Exactly(time));
    }
    if config.topic_name.starts_with(names::DLQ_GROUP_TOPIC_PREFIX) {
        return Some(Keep::AtLeast(DEAD_LETTERS));
    }
    None
}

/// Whether a topic could lose a message sooner with the attributes `after`. Any limit can where there was none,
/// because it no longer waits for the topic's groups.
pub(crate) fn is_shortened(before: &TopicConfig, after: &TopicConfig, of_log: Duration) -> bool {
    let lite_minutes = |config: &TopicConfig| Some(expiration_minutes(&config.attributes)).filter(|it| *it > 0);
    if lite_minutes(after).is_some_and(|after| lite_minutes(before).is_none_or(|before| after < before)) {
        return true;
    }
    match (rule_of(before), rule_of(after)) {
        (Some(Keep::Exactly(before)), after) => after.map_or(of_log, |keep| keep.time(of_log)) < before,
        (_, after) => matches!(after, Some(Keep::Exactly(_))),
    }
}

/// The rules of all topics.
#[derive(Debug, Default)]
pub(super) struct Rules {
    /// By [`rule_of`].
    own: BTreeMap<String, Keep>,
    /// The topics that inherit a retention, each with its [`RETRY_ORIGINS`].
    heirs: BTreeMap<String, String>,
    /// The own and the inherited rules together; `None` after a change, until they are needed.
    all: Option<RetentionRules>,
}

impl Rules {
    /// Notes a new or changed topic.
    pub(super) fn put(&mut self, config: &TopicConfig) {
        let topic = &config.topic_name;
        let has_new_origins = self.put_heir(config);
        let rule = rule_of(config);
        let has_new_rule = self.own.get(topic) != rule.as_ref();
        if has_new_rule {
            match rule {
                Some(rule) => self.own.insert(topic.clone(), rule),
                None => self.own.remove(topic),
            };
        }
        let may_inherit_differently = has_new_origins && (self.is_cached(topic) || self.inherited(topic).is_some());
        if has_new_rule || may_inherit_differently {
            self.all = None;
        }
    }

    fn is_cached(&self, topic: &str) -> bool {
        self.all.as_ref().is_some_and(|all| all.contains_key(topic))
    }

    /// Notes a topic that may inherit a retention. Returns whether it is new, or its origins have changed.
    fn put_heir(&mut self, config: &TopicConfig) -> bool {
        let topic = &config.topic_name;
        let is_heir = names::pull_owner(topic).is_some() || topic.starts_with(REPLAY_LOG_PREFIX);
        if !is_heir {
            return false;
        }
        let origins = config.attributes.get(RETRY_ORIGINS).cloned().unwrap_or_default();
        if self.heirs.get(topic) == Some(&origins) {
            return false;
        }
        self.heirs.insert(topic.clone(), origins);
        true
    }

    pub(super) fn remove(&mut self, topic: &str) {
        self.own.remove(topic);
        self.heirs.remove(topic);
        if self.is_cached(topic) {
            self.all = None;
        }
    }

    pub(super) fn has_own(&self, topic: &str) -> bool {
        self.own.contains_key(topic)
    }

    /// It is the same map until a rule changes.
    pub(super) fn all(&mut self) -> RetentionRules {
        if let Some(all) = &self.all {
            return Arc::clone(all);
        }
        let mut all = self.own.clone();
        // A topic's own rule takes precedence over an inherited one.
        for heir in self.heirs.keys().filter(|heir| !self.has_own(heir)) {
            if let Some(rule) = self.inherited(heir) {
                all.insert(heir.clone(), rule);
            }
        }
        let all = Arc::new(all);
        self.all = Some(Arc::clone(&all));
        all
    }

    /// The rule that a retry topic or a record of replays inherits. It never shortens a retention.
    fn inherited(&self, topic: &str) -> Option<Keep> {
        // Dead letters would be replayed again if they outlived the record of their replay.
        if let Some(group) = topic.strip_prefix(REPLAY_LOG_PREFIX) {
            let of_letters = self.own_time(&names::dlq_topic(group));
            return Some(Keep::AtLeast(of_letters.unwrap_or(DEAD_LETTERS)));
        }
        // A message that fails moves to a retry topic, and must not expire there while its topic still has it. The name
        // of a POP retry topic is ambiguous: `%RETRY%a_b_c` may serve topic `b_c` or topic `c`. That of a pull group
        // serves all topics in its list. So the longest retention of all that it may serve applies.
        let popped = topic.match_indices(['_', '+']).map(|(at, _)| &topic[at + 1..]);
        let pulled = self.heirs.get(topic).into_iter().flat_map(|origins| origins.split(','));
        let longest = popped.chain(pulled).filter_map(|origin| self.own_time(origin)).max()?;
        Some(Keep::AtLeast(longest))
    }

    /// The time in a topic's own rule, whatever the log keeps.
    fn own_time(&self, topic: &str) -> Option<Duration> {
        Some(self.own.get(topic)?.time(Duration::ZERO))
    }
}

/// The stored attribute, as `name=value`, that asks for a retention and has no effect.
pub(crate) fn ignored_attribute(config: &TopicConfig) -> Option<String> {
    if matches!(rule_of(config), Some(Keep::Exactly(_))) {
        return None;
    }
    if let Some(value) = config.attributes.get(RETENTION_MS) {
        return Some(format!("{RETENTION_MS}={value}"));
    }
    let hours = config.attributes.get(RESERVE_TIME)?;
    // -1 is Apache's default.
    (hours != "-1").then(|| format!("{RESERVE_TIME}={hours}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn topic(name: &str) -> TopicConfig {
        TopicConfig { topic_name: name.to_owned(), ..TopicConfig::default() }
    }

    #[test]
    fn a_retry_topic_loses_its_inherited_retention_with_its_origins() {
        let mut rules = Rules::default();
        rules.put(&TopicConfig { attributes: [(RETENTION_MS.to_owned(), "5000".to_owned())].into(), ..topic("T") });
        let attributes = [(RETRY_ORIGINS.to_owned(), "T".to_owned())].into();
        rules.put(&TopicConfig { attributes, ..topic("%RETRY%g") });
        assert_eq!(rules.all()["%RETRY%g"], Keep::AtLeast(Duration::from_secs(5)));
        rules.put(&topic("%RETRY%g"));
        assert_eq!(rules.all().get("%RETRY%g"), None);
    }

    #[test]
    fn the_record_of_replays_is_kept_as_long_as_the_dead_letters() {
        let mut rules = Rules::default();
        rules.put(&topic("%REPLAY%g"));
        assert_eq!(rules.all()["%REPLAY%g"], Keep::AtLeast(DEAD_LETTERS));
        let attributes = [(RETENTION_MS.to_owned(), "5000000000".to_owned())].into();
        rules.put(&TopicConfig { attributes, ..topic("%DLQ%g") });
        assert_eq!(rules.all()["%REPLAY%g"], Keep::AtLeast(Duration::from_secs(5_000_000)));
    }
}
