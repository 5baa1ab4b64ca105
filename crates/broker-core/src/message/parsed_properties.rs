//! What the broker changes in the properties of a message that is sent to it
//! (`SendMessageProcessor#sendMessage`, `AbstractSendMessageProcessor#buildMsgContext`).

use rocketmq_codec::message::properties::{self, name};

use super::sender_properties::Setter;
use super::stored_properties::StoredProperties;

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
    pub(crate) fn edit(&self, source: &str, sender: Setter, out: &mut StoredProperties) -> ParsedProperties {
        let mut parsed = ParsedProperties::default();
        out.reset(source.len() + self.text.len() + 64);
        for (name, value) in properties::iter(source) {
            if !sender.may_set(name) {
                continue;
            }
            parsed.note(name, value);
            let is_invalid_priority = name == PRIORITY && parsed.priority.is_none();
            if !is_invalid_priority {
                out.push(name, value);
            }
        }
        out.push_encoded(&self.text);
        parsed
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

    fn edit(source: &str) -> (StoredProperties, ParsedProperties) {
        let mut out = StoredProperties::default();
        out.push("left", "over");
        let parsed = BrokerProperties::new("R", true, "C").edit(source, Setter::Producer, &mut out);
        (out, parsed)
    }

    #[test]
    fn the_broker_adds_its_own_and_removes_what_only_it_may_set() {
        let source = "UNIQ_KEY\u{1}ABC\u{2}POP_CK\u{1}x\u{2}CLUSTER\u{1}other\u{2}TAGS\u{1}TagA\u{2}empty\u{1}\u{2}";
        let (out, _) = edit(source);
        assert_eq!(
            out.as_str(),
            "UNIQ_KEY\u{1}ABC\u{2}TAGS\u{1}TagA\u{2}MSG_REGION\u{1}R\u{2}TRACE_ON\u{1}true\u{2}CLUSTER\u{1}C\u{2}"
        );
        assert_eq!(out.uniq_key(), Some("ABC"));
    }

    #[test]
    fn the_last_property_may_lack_its_separator() {
        let (out, parsed) = edit("WAIT\u{1}false\u{2}DELAY\u{1}3");
        assert!(out.as_str().starts_with("WAIT\u{1}false\u{2}DELAY\u{1}3\u{2}MSG_REGION\u{1}"), "{out:?}");
        assert_eq!((parsed.delay_level, parsed.no_wait), (3, true));
    }

    #[test]
    fn what_decides_the_handling_is_noticed() {
        let (_, parsed) = edit("TRAN_MSG\u{1}true\u{2}TIMER_DELAY_SEC\u{1}5\u{2}_SYS_MSG_PRIORITY_\u{1}2\u{2}");
        assert!(parsed.is_half && parsed.is_timer);
        assert_eq!(parsed.priority, Some(2));
        assert_eq!(edit("").1, ParsedProperties::default());
    }
}
