//! Raises the cutoffs of topics as their messages reach the end of their retention.

use std::sync::Arc;
use std::time::Duration;

use rocketmq_env::Clock;

use super::{History, Holds, Keep, RetentionRules, State};
use crate::cutoffs::{COPIES_SUFFIX, scope_of};
use crate::{RetentionConfig, StoreError};

/// A start raises the cutoffs again by itself, so the file matters only if the rules or the clock have changed by then.
const SAVE_INTERVAL: Duration = Duration::from_secs(10);

/// What decides that messages and log files have reached their age. Limits of size and a full disk apply regardless.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum Expiry {
    /// The store's clock.
    #[default]
    OwnClock,
    /// The store's owner, such as a replica that follows its master.
    Limited(ExpiryLimits),
}

/// How far expiry may go. The default lets nothing expire.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct ExpiryLimits {
    /// The time that store timestamps are compared with.
    pub now_ms: Option<i64>,
    /// That time applies only to the records before this position.
    pub log_end: i64,
    /// The log files before this position have expired, whatever their store timestamps.
    pub log_start: i64,
}

impl Expiry {
    /// The time by which messages expire, and the position before which it applies. Without one it is a time that precedes all.
    pub(crate) fn time(self, clock: &dyn Clock) -> (i64, i64) {
        match self {
            Self::OwnClock => (clock.now_ms(), i64::MAX),
            Self::Limited(ExpiryLimits { now_ms, log_end, .. }) => (now_ms.unwrap_or(i64::MIN), log_end),
        }
    }
}

/// What one round of expiry goes by.
#[derive(Debug)]
pub(crate) struct ExpiryRound {
    /// See [`Expiry::time`].
    pub(crate) now_ms: i64,
    pub(crate) log_end: i64,
    /// The log's retention.
    pub(crate) of_log: Duration,
    pub(crate) holds: Holds,
}

/// The first millisecond of the `time` that ends at `now_ms`.
fn start_ms(now_ms: i64, time: Duration) -> i64 {
    now_ms.saturating_sub(i64::try_from(time.as_millis()).unwrap_or(i64::MAX)).saturating_add(1)
}

impl History {
    /// The first store timestamp that has not expired. Restored messages count as stored at the restore, and those
    /// that were stored [in doubt](crate::Doubt) at the latest possible time.
    pub(crate) fn kept_from_ms(&self, now_ms: i64, time: Duration) -> i64 {
        let from_ms = start_ms(now_ms, time);
        let is_restore_recent = self.cutoffs.restored_ms().is_some_and(|restored_ms| from_ms <= restored_ms);
        if is_restore_recent {
            return i64::MIN;
        }
        self.cutoffs.doubts.read().iter().map(|doubt| doubt.stamped_before(from_ms)).min().unwrap_or(from_ms)
    }

    pub(crate) fn rules(&self) -> RetentionRules {
        self.rules.read().as_ref().map(|source| source()).unwrap_or_default()
    }

    pub(crate) fn expiry(&self) -> Expiry {
        self.expiry.read().as_ref().map(|source| source()).unwrap_or_default()
    }

    /// The holds that count under these settings. The owner may read the store for them, so no lock must be held.
    pub(crate) fn holds(&self, config: &RetentionConfig) -> Holds {
        // The owner is asked in any case, because that keeps what it reports about its readers up to date.
        let holds = self.holds.read().as_ref().map(|source| source()).unwrap_or_default();
        if config.keeps_held { holds } else { Holds::default() }
    }

    /// One round over the topics. An archived topic without a rule has the log's retention, if it `exists`.
    pub(crate) fn expire(
        &self,
        clock: &dyn Clock,
        &ExpiryRound { now_ms, log_end, of_log, ref holds }: &ExpiryRound,
        exists: impl Fn(&str) -> bool,
    ) -> Result<(), StoreError> {
        let rules = self.rules();
        let is_exact = |topic: &str| matches!(rules.get(topic), Some(Keep::Exactly(_)));
        let mut archived = self.archived_topics();
        archived.retain(|topic| !is_exact(topic) && exists(topic));
        let exact =
            rules.iter().filter(|(_, keep)| matches!(keep, Keep::Exactly(_))).map(|(topic, keep)| (topic, *keep));
        let others = archived.iter().map(|topic| (topic, rules.get(topic).copied().unwrap_or(Keep::AtLeast(of_log))));
        let mut outcome = Ok(());
        for (topic, keep) in exact.chain(others) {
            let limit = match keep {
                Keep::Exactly(_) => log_end,
                // A message stays at least as long as its log file, and as long as it is held.
                Keep::AtLeast(_) => self.log_start().min(log_end).min(holds.get(topic).copied().unwrap_or(i64::MAX)),
            };
            // One topic's failure must not hold up the others.
            let expired =
                self.expire_topic(&mut self.state.lock(), topic, self.kept_from_ms(now_ms, keep.time(of_log)), limit);
            outcome = outcome.and(expired);
        }
        let state = self.state.lock();
        self.forget_cutoffs_of_deleted_topics();
        let now = clock.uptime();
        // A clock that has jumped ahead is likely to be set back, and a start would then not drop the same messages.
        let is_recent = state.saved.as_ref().is_some_and(|(saved_at, saved_ms, saved_rules)| {
            let is_due = now >= *saved_at + SAVE_INTERVAL;
            let has_clock_jumped = start_ms(now_ms, SAVE_INTERVAL) > saved_ms.saturating_add(1);
            !is_due && !has_clock_jumped && Arc::ptr_eq(saved_rules, &rules)
        });
        drop(state);
        outcome = outcome.and(self.archive.tidy());
        if !is_recent {
            self.cutoffs.save()?;
            let mut state = self.state.lock();
            state.oldest_ms.retain(|topic, _| is_exact(topic) || archived.binary_search(topic).is_ok());
            state.saved = Some((now, now_ms, rules));
        }
        outcome
    }

    /// Removes the cutoffs that cover nothing in the log, and nothing that their topic's deletion does not cover too.
    fn forget_cutoffs_of_deleted_topics(&self) {
        let log_start = self.log_start();
        // The deletion does not cover the topic's retries, which the archive may keep for longer than the log.
        let copies_start = self.archived_retries_start().unwrap_or(i64::MAX).min(log_start);
        for (name, &position) in &*self.cutoffs.all() {
            let is_obsolete = match name.strip_suffix(COPIES_SUFFIX) {
                // A deletion sets it a moment after its own position. A topic that was made again may keep it.
                Some(topic) => {
                    position <= copies_start
                        && (self.deleted_topics.covers(topic, position - 1) || self.queues.of_topic(topic).is_empty())
                }
                None => position <= log_start && self.deleted_topics.covers(scope_of(name).0, position - 1),
            };
            if is_obsolete {
                self.cutoffs.set(name, 0);
            }
        }
    }

    /// The archive has no record of a retry topic before this position.
    fn archived_retries_start(&self) -> Option<i64> {
        let catalog = self.archive.catalog();
        let retry_topics = catalog.topics().filter(|(topic, _)| topic.starts_with("%RETRY%"));
        retry_topics.filter_map(|(topic, _)| Some(catalog.objects_of(topic).next()?.description.log_file)).min()
    }

    /// Drops the messages that were stored before a time and lie before the log position `limit`.
    fn expire_topic(&self, state: &mut State, topic: &str, before_ms: i64, limit: i64) -> Result<(), StoreError> {
        if state.oldest_ms.get(topic).is_some_and(|oldest| *oldest >= before_ms) {
            return Ok(());
        }
        // A topic whose messages have all expired has no oldest one, and would be searched in every round. So would a
        // topic whose oldest ones are held.
        if !self.queues.has_readable(topic) || limit <= self.cutoffs.of(topic) {
            return Ok(());
        }
        let position = self.position_at(topic, before_ms)?.min(limit);
        if position > self.cutoffs.of(topic) {
            self.set_cutoff(topic, position)?;
        }
        match self.oldest_ms(topic)? {
            Some(oldest) => state.oldest_ms.insert(topic.to_owned(), oldest),
            None => state.oldest_ms.remove(topic),
        };
        Ok(())
    }
}
