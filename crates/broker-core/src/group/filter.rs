//! Which stored messages a read of a group sees.

use std::sync::Arc;

use rocketmq_codec::message::{RecordParts, properties};
use rocketmq_store::{MessageFilter, MessageStore};

use super::retries;
use crate::message::origin::Origin;
use crate::names;
use crate::subscription::Subscription;

/// The filter of a request. On a retry topic of the group it also skips the messages of other groups, and those that were purged.
pub(crate) struct ReadFilter<'a> {
    store: &'a MessageStore,
    own: &'a Subscription,
    /// The group's current filter, if the request has another. Its messages are found too, so that the read can stop at them.
    current: Option<&'a Subscription>,
    /// The retry topic and the group.
    retries: Option<(&'a str, &'a str)>,
}

impl<'a> ReadFilter<'a> {
    /// `None` if every message passes.
    pub(crate) fn of(
        store: &'a MessageStore,
        (group, topic): (&'a str, &'a str),
        own: &'a Subscription,
        current: Option<&'a Arc<Subscription>>,
    ) -> Option<Self> {
        // A pop reads its retry topics besides the one that it names. Tools, which name those of others, see everything.
        let may_be_shared = names::pull_owner(topic).is_some_and(|owner| owner == group || topic != own.data.topic);
        let (retries, current) = (may_be_shared.then_some((topic, group)), current.map(|current| &**current));
        (own.filter().is_some() || may_be_shared).then_some(Self { store, own, current, retries })
    }

    /// Whether a record that has passed is only for a member with the current filter.
    pub(crate) fn is_for_current_only(&self, record: &[u8]) -> bool {
        self.current.is_some() && !wants(self.own, record)
    }
}

fn wants(subscription: &Subscription, record: &[u8]) -> bool {
    let tags_code = |parts: RecordParts<'_>| properties::tags_code(&String::from_utf8_lossy(parts.properties));
    subscription.filter().is_none_or(|filter| {
        RecordParts::of(record).is_ok_and(|parts| filter.matches(tags_code(parts))) && filter.matches_record(record)
    })
}

impl MessageFilter for ReadFilter<'_> {
    fn matches(&self, tags_code: i64) -> bool {
        let may_want = |subscription: &Subscription| subscription.filter().is_none_or(|own| own.matches(tags_code));
        may_want(self.own) || self.current.is_some_and(may_want)
    }

    fn matches_record(&self, record: &[u8]) -> bool {
        let is_own = |(topic, group)| {
            RecordParts::of(record).is_ok_and(|parts| {
                retries::is_for(parts.properties, topic, group)
                    && !Origin::of_parts(&parts).is_purged(self.store, parts.physical_offset())
            })
        };
        self.retries.is_none_or(is_own)
            && match self.current {
                Some(current) => wants(self.own, record) || wants(current, record),
                None => self.own.filter().is_none_or(|filter| filter.matches_record(record)),
            }
    }
}
