//! Where a waiting message goes.

use rocketmq_codec::message::properties;

/// Records a waiting message's destination in its properties.
pub(crate) fn set_destination(properties: &mut String, topic: &str, queue_id: i32) {
    properties::set(properties, properties::name::REAL_TOPIC, topic);
    properties::set(properties, properties::name::REAL_QUEUE_ID, &queue_id.to_string());
}

/// A waiting message's destination.
pub(crate) fn destination(properties: &str) -> Option<(&str, i32)> {
    let [topic, queue_id] =
        properties::get_each(properties, [properties::name::REAL_TOPIC, properties::name::REAL_QUEUE_ID]);
    Some((topic?, queue_id?.parse().ok()?))
}
