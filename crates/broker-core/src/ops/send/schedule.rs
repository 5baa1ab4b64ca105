//! The schedule of a message that an ordinary user sends again. Such a user may not name a schedule, so a copy gets
//! that of the stored record which it repeats.

use rocketmq_codec::Refusal;
use rocketmq_codec::message::properties::{self, name};
use rocketmq_codec::message::{RecordParts, decode_record};
use rocketmq_store::IndexKey;

use super::SendRequest;
use crate::context::Core;
use crate::error::store_error;
use crate::lanes::blocking::check_may_block;
use crate::message::origin::Origin;
use crate::names;
use crate::ops::query::by_offset;

/// The properties to add to a message of this send, which came with the properties `sent`.
#[inline]
pub(super) fn properties_for(
    core: &Core,
    request: &SendRequest<'_>,
    sent: &str,
    body: &[u8],
) -> Result<Option<String>, Refusal> {
    if !request.options.is_ordinary_user || properties::get(sent, name::SCHEDULE).is_none() {
        return Ok(None);
    }
    if !names::holds_failed_messages(request.topic) {
        return of_repeated(core, request.topic, None, sent, body);
    }
    let Origin { named_topic, id, .. } = Origin::new(request.topic, sent.as_bytes());
    if let Some(topic) = named_topic
        && of_repeated(core, topic, id.map(|id| (request.topic, id)), sent, body)? == Some(schedule_in(sent))
    {
        return Ok(None);
    }
    // A consumer's copy keeps its schedule anyway, because its original may be gone or on another broker. It reaches
    // only the consumer's own group, and the mark keeps a replay from passing that schedule on to the others.
    let mut mark = String::new();
    properties::append(&mut mark, name::SCHEDULE_CLAIMED, "true");
    Ok(Some(mark))
}

/// The schedule of a stored message of `topic` that a copy names, if that has the copy's tags and body. A copy names a
/// dead letter, a first message, or as `failed` its own id, with the topic that may have its earlier retries.
fn of_repeated(
    core: &Core,
    topic: &str,
    failed: Option<(&str, &str)>,
    sent: &str,
    body: &[u8],
) -> Result<Option<String>, Refusal> {
    let [letter, first, tags] = properties::get_each(sent, [name::REPLAY_OF, name::ORIGINAL_MSG_ID, name::TAGS]);
    let letter = letter.and_then(|letter| letter.split_once('/'));
    let letter = letter.filter(|(place, _)| place.starts_with(names::DLQ_GROUP_TOPIC_PREFIX));
    let candidates = [failed.map(|(_, id)| (topic, id)), failed, letter, first.map(|id| (topic, id))];
    let is_repeated = |record: &RecordParts<'_>| {
        let [schedule, claimed, own_tags] =
            properties::bytes_of_each(record.properties, [name::SCHEDULE, name::SCHEDULE_CLAIMED, name::TAGS]);
        schedule.is_some()
            && claimed.is_none()
            && own_tags == tags.map(str::as_bytes)
            && record.body == body
            && Origin::of_parts(record).topic() == topic
    };
    let neighbors = core.neighbors();
    for (place, id) in candidates.into_iter().flatten() {
        check_may_block()?;
        // The ordering key of a copy may lead to another replica group.
        for core in std::iter::once(core).chain(neighbors.iter().map(|neighbor| &**neighbor)) {
            let found = core.store.query_where(place, IndexKey::Unique(id), 1, (0, i64::MAX), is_repeated);
            let Some(&position) = found.map_err(store_error)?.physical_offsets.first() else { continue };
            let Some(record) = by_offset(core, position)? else { continue };
            return Ok(Some(schedule_in(&decode_record(&record, false).map_err(Refusal::system_error)?.0.properties)));
        }
    }
    Ok(None)
}

fn schedule_in(all: &str) -> String {
    let (mut text, wanted) = (String::new(), [name::SCHEDULE, name::SCHEDULE_DUE_MS, name::SCHEDULE_MISSED]);
    for (name, value) in properties::iter(all).filter(|(name, _)| wanted.contains(name)) {
        properties::append(&mut text, name, value);
    }
    text
}
