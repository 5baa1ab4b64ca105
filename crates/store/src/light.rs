//! Light queues: more queues that a record of Apache's belongs to, named in its properties. This store does not put into
//! them, but keeps and rebuilds the units of those that are there. (`ConsumeQueue#multiDispatchLmqQueue`)
//!
//! Those of lite topics are an exception. The broker has its own index of them, so their files are only a copy for Apache's broker.

use rocketmq_codec::message::properties::name;
use rocketmq_codec::message::{RecordParts, lite, properties};

pub(crate) const QUEUES: &str = name::INNER_MULTI_DISPATCH;
const OFFSETS: &str = name::INNER_MULTI_QUEUE_OFFSET;

/// What names of light queues begin with (`MixAll#LMQ_PREFIX`); their number is 0.
const PREFIX: &str = "%LMQ%";

/// Whether the name is that of a light queue. (`MixAll#isLmq`)
pub(crate) fn is_light(name: &str) -> bool {
    name.starts_with(PREFIX)
}

/// Whether the topic's messages also get units in light queues, if they name some.
/// (`MultiDispatchUtils#isNeedHandleMultiDispatch`)
fn may_have_light_queues(topic: &str) -> bool {
    !topic.starts_with("%RETRY%") && !topic.starts_with("rmq_sys_") && topic != crate::tags::SCHEDULE_TOPIC
}

/// Whether a message of the topic with these `names` as its [`QUEUES`] is to be put into a light queue. False for dead
/// letters, which keep the property. (`MessageExtBrokerInner#needDispatchLMQ`, `MixAll#topicAllowsLMQ`)
pub(crate) fn names_light_queue(topic: &str, names: &str) -> bool {
    may_have_light_queues(topic) && !topic.starts_with("%DLQ%") && names.split(',').any(is_light)
}

/// Names of the light queues of a record and its offset in each. Names of other queues have no offset.
pub(crate) fn light_queues<'a>(topic: &str, text: &'a str) -> impl Iterator<Item = (&'a str, i64)> {
    let names = properties::get(text, QUEUES).filter(|_| may_have_light_queues(topic));
    let offsets = names.and_then(|_| properties::get(text, OFFSETS));
    let pairs = names.unwrap_or_default().split(',').zip(offsets.unwrap_or_default().split(','));
    let pairs = pairs.filter(|(name, _)| is_light(name) && !name.starts_with(lite::QUEUE_PREFIX));
    pairs.filter_map(|(name, offset)| Some((name, offset.parse().ok()?)))
}

/// Where a record is in a lite topic.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct LitePlace<'a> {
    /// The record's own topic.
    pub parent: &'a str,
    /// The lite topic.
    pub name: &'a str,
    /// Its offset there.
    pub offset: i64,
}

impl<'a> LitePlace<'a> {
    /// `None` also for the copies that Apache's broker stores with the same properties, such as dead letters.
    pub fn of(record: &RecordParts<'a>) -> Option<Self> {
        let [queue, offset] = properties::bytes_of_each(record.properties, [QUEUES, OFFSETS]);
        let (parent, name) = lite::split_queue_name(str::from_utf8(queue?).ok()?)?;
        let offset = str::from_utf8(offset?).ok()?.parse().ok().filter(|offset| (0..i64::MAX).contains(offset))?;
        (parent.as_bytes() == record.topic).then_some(Self { parent, name, offset })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::tags::SCHEDULE_TOPIC;

    #[test]
    fn a_record_names_its_light_queues_and_other_queues_are_passed_over() {
        let text = "INNER_MULTI_DISPATCH\u{1}%LMQ%a,other,%LMQ%b\u{2}INNER_MULTI_QUEUE_OFFSET\u{1}3,,0\u{2}";
        assert_eq!(light_queues("Orders", text).collect::<Vec<_>>(), [("%LMQ%a", 3), ("%LMQ%b", 0)]);
        for topic in ["%RETRY%group", "rmq_sys_any", SCHEDULE_TOPIC] {
            assert_eq!(light_queues(topic, text).count(), 0, "{topic}");
        }
        assert_eq!(light_queues("Orders", "INNER_MULTI_DISPATCH\u{1}%LMQ%a\u{2}").count(), 0, "no offsets");
    }

    #[test]
    fn only_light_queues_count_and_not_those_of_retries_dead_letters_and_system_topics() {
        assert!(names_light_queue("Orders", "other,%LMQ%a") && !names_light_queue("Orders", "other,LMQ"));
        for topic in ["%RETRY%group", "%DLQ%group", "rmq_sys_any", SCHEDULE_TOPIC] {
            assert!(!names_light_queue(topic, "%LMQ%a"), "{topic}");
        }
    }
}
