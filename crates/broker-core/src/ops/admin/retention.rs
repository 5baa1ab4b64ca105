//! What a topic holds and for how long, and purges.

use std::ops::Range;
use std::sync::Arc;

use parking_lot::Mutex;
use rocketmq_codec::Refusal;
use rocketmq_store::{Keep, MessageStore, StoreError, TopicUsage, copies_of};
use serde::Serialize;

use super::purged_ids::{Holders, received};
use super::refusal::invalid;
use super::waiting_copies::{self, WaitingCopies};
use crate::context::Core;
use crate::error::{Attempt, store_error};
use crate::meta::journal::Key;
use crate::names;
use crate::ops::offload::follow_up;
use crate::ops::quotas::sizes;
use crate::persist::Written;

/// Some messages of a topic on this broker.
#[derive(Debug, Default, Serialize)]
#[serde(rename_all = "camelCase")]
#[cfg_attr(feature = "typescript", derive(ts_rs::TS), ts(rename = "StoredMessages"))]
pub struct Messages {
    messages: i64,
    bytes: u64,
    /// When the oldest was stored; 0 if there is none.
    oldest_timestamp: i64,
}

impl From<TopicUsage> for Messages {
    fn from(TopicUsage { messages, bytes, oldest_ms }: TopicUsage) -> Self {
        Self { messages, bytes, oldest_timestamp: oldest_ms.unwrap_or(0) }
    }
}

/// The rule that gives a topic its retention.
#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
#[cfg_attr(feature = "typescript", derive(ts_rs::TS))]
enum RetentionSource {
    Topic,
    DeadLetters,
    Retries,
    Log,
}

/// A topic's retention and contents on this broker.
#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
#[cfg_attr(feature = "typescript", derive(ts_rs::TS), ts(optional_fields))]
pub struct TopicStorage {
    retention_ms: u64,
    retention_source: RetentionSource,
    #[serde(flatten)]
    messages: Messages,
    archived_bytes: u64,
    /// Only of a topic with a size quota.
    #[serde(skip_serializing_if = "Option::is_none")]
    waiting_bytes: Option<u64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    waiting: Option<WaitingCopies>,
}

/// With `before_ms` it counts only what a [`purge`] would drop. Blocks.
pub fn storage(core: &Core, topic: &str, before_ms: Option<i64>) -> Result<TopicStorage, Refusal> {
    let Core { store, meta, .. } = core;
    meta.topics.find(topic)?;
    let position = match before_ms {
        Some(before_ms) => check_purge(core, topic)
            .and_then(|()| core.writer.record_times.position_at(topic, before_ms).map_err(store_error))?,
        None => i64::MAX,
    };
    let of_log = meta.config().store.retention.file_reserved_time;
    let rule = meta.topics.retention_rules().get(topic).copied();
    Ok(TopicStorage {
        retention_ms: u64::try_from(rule.map_or(of_log, |rule| rule.time(of_log)).as_millis()).unwrap_or(u64::MAX),
        retention_source: match rule {
            Some(Keep::Exactly(_)) => RetentionSource::Topic,
            Some(Keep::AtLeast(time)) if time > of_log && names::pull_owner(topic).is_some() => {
                RetentionSource::Retries
            }
            Some(Keep::AtLeast(time)) if time > of_log => RetentionSource::DeadLetters,
            _ => RetentionSource::Log,
        },
        messages: store.topic_usage(topic, position).map_err(store_error)?.into(),
        archived_bytes: store.archived_bytes(topic),
        waiting_bytes: core.ledger.last_count(topic).map(|bytes| bytes.waiting),
        waiting: None,
    })
}

/// What a retention that ends at this time would drop. Restored messages count as stored at the restore. Blocks.
pub fn preview_expiry(core: &Core, topic: &str, before_ms: i64) -> Result<TopicStorage, Refusal> {
    storage(core, topic, Some(if Some(before_ms) <= core.store.restored_ms() { 0 } else { before_ms }))
}

/// As [`storage`], with the delayed messages and retries that were stored before that time. Blocks.
pub fn preview_purge(core: &Core, topic: &str, before_ms: i64) -> Result<TopicStorage, Refusal> {
    let stored = storage(core, topic, Some(before_ms))?;
    let positions = waiting_before(core, topic, before_ms).map_err(store_error)?;
    let waiting = waiting_copies::count(core, topic, positions).map_err(store_error)?;
    Ok(TopicStorage { waiting: Some(waiting), ..stored })
}

/// The positions of the delayed messages and retries of a topic that were stored before a time, and that no purge has dropped yet.
fn waiting_before(core: &Core, topic: &str, before_ms: i64) -> Result<Range<i64>, StoreError> {
    let end_of = |end: i64, place: String| {
        Ok::<_, StoreError>(end.max(core.writer.record_times.position_at(&place, before_ms)?))
    };
    // The message that a POP retry repeats may be purged already, so that only the log knows where it was.
    let in_log = log_position_at(&core.store, before_ms)?;
    let mut places = waiting_copies::places(core, topic).chain([topic.to_owned()]);
    Ok(core.store.cutoff(&copies_of(topic))..places.try_fold(in_log, end_of)?)
}

/// A position after the last record of the log that was stored before a time, and not after any later one; 0 without
/// such a record.
fn log_position_at(store: &MessageStore, before_ms: i64) -> Result<i64, StoreError> {
    let near = store.position_at_time(before_ms)?;
    let mut end = if near > store.min_physical_offset() { near } else { 0 };
    store.walk_log(near, u64::MAX, |record| {
        let is_before = record.store_timestamp() < before_ms;
        if is_before {
            end = record.physical_offset() + 1;
        }
        is_before
    })?;
    Ok(end)
}

fn check_purge(core: &Core, topic: &str) -> Result<(), Refusal> {
    if core.meta.topics.is_system_topic(topic) {
        let broker = &core.meta.config().broker_name;
        return Err(invalid(format!("{topic} is a system topic of broker {broker}, and cannot be purged")));
    }
    core.meta.topics.find(topic).map(drop)
}

/// Drops the messages of a topic that were stored before a time and before this call, with its delayed messages and retries if
/// `includes_waiting`. Calls `then` with the messages when that is on disk and confirmed.
pub fn purge(
    core: &Arc<Core>,
    topic: &str,
    (before_ms, includes_waiting): (i64, bool),
    then: impl FnOnce(Result<Messages, Refusal>) + Send + 'static,
) -> Result<(), Refusal> {
    purge_up_to(core, topic, (before_ms, includes_waiting), core.store.max_physical_offset(), then)
}

/// As [`purge`], for all messages before a position of the log, waiting ones too.
pub(super) fn purge_log_before(core: &Arc<Core>, topic: &str, position: i64, then: Written) -> Result<(), Refusal> {
    purge_up_to(core, topic, (i64::MAX, true), position, |purged| then(purged.map(drop)))
}

/// As [`purge`], but the records from `log_end` on stay in any case.
fn purge_up_to(
    core: &Arc<Core>,
    topic: &str,
    (before_ms, includes_waiting): (i64, bool),
    log_end: i64,
    then: impl FnOnce(Result<Messages, Refusal>) + Send + 'static,
) -> Result<(), Refusal> {
    check_purge(core, topic)?;
    core.writer.check_confirmable()?;
    let topic = topic.to_owned();
    // A master that was replaced must keep the messages that the next one has.
    let confirmation = core.writer.confirmation();
    let (role, dropped) = (confirmation.clone(), Arc::new(Mutex::new(Messages::default())));
    let result = Arc::clone(&dropped);
    let then: Written = Box::new(move |outcome| then(outcome.map(|()| std::mem::take(&mut *result.lock()))));
    let drop_messages = move |core: &Core| {
        let Core { store, meta, writer, .. } = core;
        let cut_off = |name: String, position| -> Attempt {
            Ok(writer.in_same_role(&role, || {
                store.purge(&name, position)?;
                // Not `position`, which is 0 if this repeats a purge that was not confirmed.
                let position = store.cutoff(&name);
                meta.journal.note(|| Key::Purge { topic: name, position });
                Ok::<_, StoreError>(())
            })??)
        };
        let mut waiting = 0..0;
        // First, so that none of them reaches the topic while that is read.
        if includes_waiting {
            waiting = waiting_before(core, &topic, before_ms)?;
            waiting.end = waiting.end.min(log_end);
            cut_off(copies_of(&topic), waiting.end)?;
        }
        let position = core.writer.record_times.position_at(&topic, before_ms)?.min(log_end);
        *dropped.lock() = store.topic_usage(&topic, position)?.into();
        let (holders, received) = (Holders::before(core, &topic, position)?, received(core, &topic));
        cut_off(topic.clone(), position)?;
        sizes::refresh(core, &topic);
        let count = dropped.lock().messages;
        tracing::info!(
            event = "topic_purged",
            topic,
            count,
            before_ms,
            includes_waiting,
            "purged {count} message(s) of topic {topic}"
        );
        holders.release(core, &topic, &received, waiting)
    };
    let weak = Arc::downgrade(core);
    let confirmed = move |outcome: Result<(), Refusal>| {
        let Some(core) = weak.upgrade() else { return };
        if outcome.is_err() {
            return then(outcome);
        }
        let writer = Arc::clone(&core.writer);
        let finish =
            move |done: Result<(), Refusal>| if done.is_ok() { writer.confirming(then)(done) } else { then(done) };
        follow_up(&core, drop_messages, Box::new(finish));
    };
    core.writer.when_confirmed(confirmation, Box::new(confirmed));
    Ok(())
}
