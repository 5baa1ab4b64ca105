//! What the broker changes in the properties of a message that is sent to it
//! (`SendMessageProcessor#sendMessage`, `AbstractSendMessageProcessor#buildMsgContext`).

use rocketmq_codec::message::properties::{self, PROPERTY_SEPARATOR, name};
use rocketmq_store::StoreProperties;

use super::sender_properties::Setter;

/// Property that picks the queue by a number.
pub(crate) const PRIORITY: &str = "_SYS_MSG_PRIORITY_";

/// The properties that decide how a message is handled.
#[derive(Debug, Default, PartialEq, Eq)]
pub(crate) struct ParsedProperties {
    /// DELAY, 0 when absent or not a number.
    pub(crate) delay_level: i32,
    /// A timer property is present.
    pub(crate) is_timer: bool,
    /// TIMER_OUT_MS is present: it has already waited.
    pub(crate) has_waited: bool,
    /// TRAN_MSG=true: half message of a transaction.
    pub(crate) is_half: bool,
    /// WAIT=false: the response does not wait for the disk.
    pub(crate) no_wait: bool,
    /// It names a lite topic.
    pub(crate) is_lite: bool,
    /// INNER_NUM is there.
    pub(crate) has_inner_num: bool,
    /// Has a sharding key, so it is an ordered message.
    pub(crate) is_ordered: bool,
    /// `_SYS_MSG_PRIORITY_`, when it is a number from 0.
    pub(crate) priority: Option<i32>,
}

/// All that the broker needs of the properties of a sent message, so that it passes over them once.
#[derive(Debug, Default)]
pub(crate) struct SentProperties<'a> {
    pub(crate) parsed: ParsedProperties,
    pub(crate) for_store: StoreProperties<'a>,
    pub(crate) ids: SentIds<'a>,
    /// It names a schedule, whether or not its sender may do that.
    pub(crate) names_schedule: bool,
}

impl<'a> SentProperties<'a> {
    /// Records a property, and returns whether it is stored.
    #[inline]
    fn note(&mut self, name: &str, value: &'a str, sender: Setter) -> bool {
        self.names_schedule |= name == name::SCHEDULE;
        if !sender.may_set(name) {
            return false;
        }
        self.parsed.note(name, value);
        if name == PRIORITY && self.parsed.priority.is_none() {
            return false;
        }
        self.for_store.note(name, value);
        self.ids.note(name, value);
        true
    }
}

/// What deduplication needs of them.
#[derive(Debug, Default, Clone, Copy)]
pub(crate) struct SentIds<'a> {
    pub(crate) deduplication_id: Option<&'a str>,
    /// The broker's stamp, on a message that was received before.
    pub(crate) stamp: Option<&'a str>,
    pub(crate) has_unique_key: bool,
}

impl<'a> SentIds<'a> {
    pub(crate) fn of(text: &'a str) -> Self {
        let mut ids = Self::default();
        properties::for_each(text, |property, _| property.into_iter().for_each(|(name, value)| ids.note(name, value)));
        ids
    }

    #[inline]
    fn note(&mut self, name: &str, value: &'a str) {
        match name {
            name::DEDUPLICATION_ID => self.deduplication_id = Some(value),
            name::DEDUPLICATION => self.stamp = Some(value),
            name::UNIQ_KEY => self.has_unique_key = true,
            _ => {}
        }
    }

    /// Whether the message has an id or a stamp.
    pub(crate) fn is_marked(&self) -> bool {
        self.deduplication_id.is_some() || self.stamp.is_some()
    }
}

/// Properties added to every message: region, trace switch, cluster.
#[derive(Debug)]
pub(crate) struct BrokerProperties {
    text: String,
}

impl BrokerProperties {
    pub(crate) fn new(region: &str, trace_on: bool, cluster: &str) -> Self {
        let mut text = String::new();
        for (name, value) in [
            (name::MSG_REGION, region),
            (name::TRACE_SWITCH, if trace_on { "true" } else { "false" }),
            (name::CLUSTER, cluster),
        ] {
            properties::append(&mut text, name, value);
        }
        Self { text }
    }

    /// Writes the properties as they are stored into `out`, which is emptied first: the sender's without those that it may
    /// not set, then the broker's. A missing UNIQ_KEY is left to the caller.
    #[inline]
    pub(crate) fn edit<'a>(&self, source: &'a str, sender: Setter, out: &mut String) -> SentProperties<'a> {
        let mut sent = SentProperties::default();
        out.clear();
        // Neighbours that are kept are copied together, which usually is all of them.
        let mut kept = 0..0;
        properties::for_each(source, |property, entry| {
            if property.is_some_and(|(name, value)| !sent.note(name, value, sender)) {
                return;
            }
            if entry.start != kept.end + 1 || kept.is_empty() {
                append_entries(out, &source[kept.clone()]);
                kept.start = entry.start;
            }
            kept.end = entry.end;
        });
        append_entries(out, &source[kept]);
        out.push_str(&self.text);
        sent
    }
}

fn append_entries(out: &mut String, entries: &str) {
    if !entries.is_empty() {
        out.push_str(entries);
        out.push(PROPERTY_SEPARATOR);
    }
}

impl ParsedProperties {
    /// Parses the properties of a stored message.
    pub(crate) fn of(text: &str) -> Self {
        let mut parsed = Self::default();
        for (name, value) in properties::iter(text) {
            parsed.note(name, value);
        }
        parsed
    }

    /// Records a property. Of several with one name, the last counts.
    #[inline(always)]
    fn note(&mut self, name: &str, value: &str) {
        match name {
            name::WAIT => self.no_wait = !value.eq_ignore_ascii_case("true"),
            name::DELAY => self.delay_level = value.parse().unwrap_or_default(),
            name::TIMER_DELIVER_MS | name::TIMER_DELAY_MS | name::TIMER_DELAY_SEC => self.is_timer = true,
            name::TIMER_OUT_MS => self.has_waited = true,
            name::TRANSACTION_PREPARED => self.is_half = value.eq_ignore_ascii_case("true"),
            name::INNER_NUM => self.has_inner_num = true,
            name::SHARDING_KEY => self.is_ordered = true,
            name::LITE_TOPIC => self.is_lite = true,
            PRIORITY => self.priority = value.parse().ok().filter(|priority| *priority >= 0),
            _ => {}
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn edit(source: &str) -> (String, SentProperties<'_>) {
        let mut out = "left over".to_owned();
        let sent = BrokerProperties::new("R", true, "C").edit(source, Setter::Producer, &mut out);
        (out, sent)
    }

    #[test]
    fn the_broker_adds_its_own_and_removes_what_only_it_may_set() {
        let source = "UNIQ_KEY\u{1}ABC\u{2}POP_CK\u{1}x\u{2}CLUSTER\u{1}other\u{2}TAGS\u{1}TagA\u{2}empty\u{1}\u{2}";
        let (out, sent) = edit(source);
        assert_eq!(
            out.as_str(),
            "UNIQ_KEY\u{1}ABC\u{2}TAGS\u{1}TagA\u{2}MSG_REGION\u{1}R\u{2}TRACE_ON\u{1}true\u{2}CLUSTER\u{1}C\u{2}"
        );
        assert_eq!(sent.for_store.unique_key, Some("ABC"));
    }

    #[test]
    fn the_last_property_may_lack_its_separator() {
        let (out, SentProperties { parsed, .. }) = edit("WAIT\u{1}false\u{2}DELAY\u{1}3");
        assert!(out.as_str().starts_with("WAIT\u{1}false\u{2}DELAY\u{1}3\u{2}MSG_REGION\u{1}"), "{out:?}");
        assert_eq!((parsed.delay_level, parsed.no_wait), (3, true));
    }

    #[test]
    fn malformed_entries_are_left_out_wherever_they_are() {
        let (out, _) = edit("\u{2}a\u{1}1\u{2}\u{2}b\u{1}2\u{1}3\u{2}none\u{2}\u{1}x\u{2}c\u{1}\u{3}\u{2}d\u{1}");
        assert!(out.starts_with("a\u{1}1\u{2}b\u{1}2\u{1}3\u{2}c\u{1}\u{3}\u{2}MSG_REGION\u{1}"), "{out:?}");
    }

    #[test]
    fn what_decides_the_handling_is_noticed() {
        let (_, SentProperties { parsed, .. }) =
            edit("TRAN_MSG\u{1}true\u{2}TIMER_DELAY_SEC\u{1}5\u{2}_SYS_MSG_PRIORITY_\u{1}2\u{2}");
        assert!(parsed.is_half && parsed.is_timer);
        assert_eq!(parsed.priority, Some(2));
        assert_eq!(edit("").1.parsed, ParsedProperties::default());
    }
}
