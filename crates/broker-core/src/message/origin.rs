//! What a stored record is a copy of. The broker stores a message again when it is delayed, committed, retried or made a dead letter, and
//! each of those records is asked here for the message that it stands for. `group/attempts.rs` has the rule for its count of attempts.

use rocketmq_codec::message::properties::{self, name};
use rocketmq_codec::message::{MessageRecord, RecordParts, RetryKind};
use rocketmq_store::{MessageStore, copies_of};

use super::parsed_properties::PRIORITY;
use crate::names;

#[derive(Debug, Clone, Copy)]
pub(crate) struct Origin<'a> {
    stored_in: &'a str,
    /// The topic that the record is in, or goes to after its wait.
    pub(crate) place: &'a str,
    /// The topic that a failed message names as its own.
    pub(crate) named_topic: Option<&'a str>,
    /// The group whose pop it was revived from.
    pub(crate) popped_by: Option<&'a str>,
    /// The id that its sender gave it.
    pub(crate) id: Option<&'a str>,
    pub(crate) priority: Option<i32>,
    /// Whether it only cancels a timer.
    pub(crate) is_recall: bool,
    first_position: Option<&'a str>,
}

impl<'a> Origin<'a> {
    pub(crate) fn new(stored_in: &'a str, message_properties: &'a [u8]) -> Self {
        let wanted = [
            name::REAL_TOPIC,
            name::RETRY_TOPIC,
            name::DLQ_ORIGIN_TOPIC,
            name::ORIGIN_GROUP,
            name::UNIQ_KEY,
            PRIORITY,
            name::TIMER_DEL_UNIQKEY,
            name::FIRST_POSITION,
        ];
        let [waited_for, failed_in, letter_of, group, id, priority, recalled, first_position] =
            properties::bytes_of_each(message_properties, wanted).map(|value| str::from_utf8(value?).ok());
        let place = waited_for.filter(|_| names::WAITING_TOPICS.contains(&stored_in)).unwrap_or(stored_in);
        let letter_of = letter_of.filter(|_| place.starts_with(names::DLQ_GROUP_TOPIC_PREFIX));
        Self {
            stored_in,
            place,
            // Other brokers and earlier releases let a producer name one.
            named_topic: failed_in.or(letter_of).filter(|_| names::holds_failed_messages(place)),
            // Other brokers leave the group in a dead letter that a reader sends back, which comes through a delay level.
            popped_by: group
                .filter(|group| names::pop_origin(place, group).1 != RetryKind::None && waited_for != Some(place)),
            id,
            priority: priority.and_then(|text| text.parse().ok()).filter(|priority| *priority >= 0),
            is_recall: recalled.is_some() && stored_in == names::TIMER_TOPIC,
            first_position,
        }
    }

    pub(crate) fn of(record: &'a MessageRecord<'_>) -> Self {
        Self::new(&record.topic, record.properties.as_bytes())
    }

    pub(crate) fn of_parts(record: &RecordParts<'a>) -> Self {
        Self::new(str::from_utf8(record.topic).unwrap_or_default(), record.properties)
    }

    /// The topic that the message was sent to. That of a dead letter which another group has read is the dead letter topic.
    pub(crate) fn topic(&self) -> &'a str {
        let read_from = self.popped_by.map(|group| (names::pop_origin(self.place, group).0, group));
        match read_from {
            // A master of an earlier release revives the messages of the group's retry topic like those of any other.
            Some((topic, group)) if names::pull_owner(topic) != Some(group) => topic,
            _ => self.named_topic.unwrap_or(self.place),
        }
    }

    /// The group whose retry it is, delayed or not.
    pub(crate) fn retried_by(&self) -> Option<&'a str> {
        self.popped_by.or_else(|| names::pull_owner(self.place))
    }

    /// Whether the record is in a topic in which messages wait for their time.
    pub(crate) fn is_delayed(&self) -> bool {
        [names::RMQ_SYS_SCHEDULE_TOPIC, names::TIMER_TOPIC].contains(&self.stored_in)
    }

    /// The position of the commit log by which a purge of its topic judges the record at `position`. A POP retry is as
    /// old as the message that it repeats: each attempt stores it again, so it would escape a purge whose time was
    /// chosen just before.
    pub(crate) fn first_position(&self, position: i64) -> i64 {
        if self.popped_by.is_none() {
            return position;
        }
        self.first_position.and_then(|text| text.parse().ok()).unwrap_or(position)
    }

    /// Whether it is a delayed message or a retry, at this position of the commit log, that a purge or a deletion
    /// has dropped with its topic's messages. A recall stays, because its timer may have been stored again since.
    pub(crate) fn is_purged(&self, store: &MessageStore, position: i64) -> bool {
        (self.is_delayed() || self.retried_by().is_some())
            && !self.is_recall
            && [(self.topic(), self.first_position(position)), (self.place, position)]
                .iter()
                .any(|(topic, position)| *position < store.cutoff(&copies_of(topic)))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn topic_of(stored_in: &str, properties: &str) -> String {
        Origin::new(stored_in, properties.replace('=', "\u{1}").replace(' ', "\u{2}").as_bytes()).topic().to_owned()
    }

    #[test]
    fn every_copy_of_a_message_has_the_topic_that_it_was_sent_to() {
        for (stored_in, properties) in [
            ("T", "RETRY_TOPIC=forged REAL_TOPIC=forged"),
            (names::TIMER_TOPIC, "REAL_TOPIC=T"),
            (names::TRANS_HALF_TOPIC, "REAL_TOPIC=T"),
            (names::RMQ_SYS_SCHEDULE_TOPIC, "REAL_TOPIC=%RETRY%g RETRY_TOPIC=T"),
            ("%RETRY%g", "REAL_TOPIC=%RETRY%g RETRY_TOPIC=T"),
            ("%RETRY%g_T", "REAL_TOPIC=T ORIGIN_GROUP=g"),
            ("%RETRY%g+T", "ORIGIN_GROUP=g"),
            ("%RETRY%g_%RETRY%g", "ORIGIN_GROUP=g RETRY_TOPIC=T"),
            ("%DLQ%g", "ORIGIN_GROUP=g RETRY_TOPIC=T"),
            ("%DLQ%g", "DLQ_ORIGIN_TOPIC=T"),
        ] {
            assert_eq!(topic_of(stored_in, properties), "T", "{stored_in}");
        }
        assert_eq!(topic_of("%RETRY%reader_%DLQ%g", "ORIGIN_GROUP=reader RETRY_TOPIC=T"), "%DLQ%g");
    }
}
