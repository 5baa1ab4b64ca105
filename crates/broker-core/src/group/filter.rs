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
    /// Filters of other members. Their messages are found too, so that the read can stop at them or defer them.
    others: &'a [Arc<Subscription>],
    /// The retry topic and the group.
    retries: Option<(&'a str, &'a str)>,
}

impl<'a> ReadFilter<'a> {
    /// `None` if every message passes.
    pub(crate) fn of(
        store: &'a MessageStore,
        (group, topic): (&'a str, &'a str),
        own: &'a Subscription,
        others: &'a [Arc<Subscription>],
    ) -> Option<Self> {
        // A pop reads its retry topics besides the one that it names. Tools, which name those of others, see everything.
        let may_be_shared = names::pull_owner(topic).is_some_and(|owner| owner == group || topic != own.data.topic);
        let retries = may_be_shared.then_some((topic, group));
        (own.filter().is_some() || may_be_shared).then_some(Self { store, own, others, retries })
    }
}

/// Whether other members want a record, and this one does not.
pub(crate) fn is_for_others_only(own: &Subscription, others: &[Arc<Subscription>], record: &[u8]) -> bool {
    others.iter().any(|other| wants(other, record)) && !wants(own, record)
}

/// Whether a subscription selects a record.
pub(crate) fn wants(subscription: &Subscription, record: &[u8]) -> bool {
    let tags_code = |parts: RecordParts<'_>| properties::tags_code(&String::from_utf8_lossy(parts.properties));
    subscription.filter().is_none_or(|filter| {
        RecordParts::of(record).is_ok_and(|parts| filter.matches(tags_code(parts))) && filter.matches_record(record)
    })
}

impl MessageFilter for ReadFilter<'_> {
    fn matches(&self, tags_code: i64) -> bool {
        let may_want = |subscription: &Subscription| subscription.filter().is_none_or(|own| own.matches(tags_code));
        may_want(self.own) || self.others.iter().any(|other| may_want(other))
    }

    fn matches_record(&self, record: &[u8]) -> bool {
        let is_own = |(topic, group)| {
            RecordParts::of(record).is_ok_and(|parts| {
                retries::is_for(parts.properties, topic, group)
                    && !Origin::of_parts(&parts).is_purged(self.store, parts.physical_offset())
            })
        };
        self.retries.is_none_or(is_own)
            && match self.others {
                [] => self.own.filter().is_none_or(|filter| filter.matches_record(record)),
                others => wants(self.own, record) || others.iter().any(|other| wants(other, record)),
            }
    }
}
