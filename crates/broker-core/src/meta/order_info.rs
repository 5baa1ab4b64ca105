//! The batch that each queue has delivered to an orderly pop and that is not acknowledged yet
//! (`broker/pop/orderly/QueueLevelConsumerManager.java`). The group's offset stays at its first unacknowledged message.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

/// `config/consumerOrderInfo.json`.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct OrderInfos {
    /// By `topic@group` and queue.
    table: BTreeMap<String, BTreeMap<i32, OrderInfo>>,
}

/// One batch. Times are milliseconds since the epoch.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct OrderInfo {
    #[serde(rename = "a", skip_serializing_if = "Option::is_none")]
    attempt_id: Option<String>,
    /// A bit for each message that is acknowledged.
    #[serde(rename = "cm")]
    acked: i64,
    #[serde(rename = "i")]
    invisible_time: i64,
    #[serde(rename = "l")]
    last_changed: i64,
    /// The first offset, and then each other's distance from it.
    #[serde(rename = "o")]
    offsets: Vec<i64>,
    /// Redeliveries by offset.
    #[serde(rename = "oc", skip_serializing_if = "BTreeMap::is_empty")]
    redeliveries: BTreeMap<i64, i32>,
    /// By offset, for the messages whose invisible time was changed.
    #[serde(rename = "ot", skip_serializing_if = "BTreeMap::is_empty")]
    visible_at: BTreeMap<i64, i64>,
    #[serde(rename = "popTime")]
    pub(crate) pop_time: i64,
    /// The offsets whose next delivery does not count as an attempt. Apache's broker ignores this and the next fields.
    #[serde(rename = "hb", skip_serializing_if = "Vec::is_empty")]
    handed_back: Vec<i64>,
    #[serde(rename = "p", skip_serializing_if = "Pace::is_at_once")]
    pace: Pace,
    /// The last offset that may have caused a crash which has not been counted against a message yet.
    #[serde(rename = "s", skip_serializing_if = "Option::is_none")]
    last_suspect: Option<i64>,
}

/// How a consumer goes through a batch. That decides which message loses an attempt when the batch expires.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum Pace {
    /// It may start all messages at once, so each loses one.
    #[default]
    AtOnce,
    /// It starts a message when the one before is acknowledged, so the first unacknowledged one was running.
    AfterAck,
    /// It starts a message when the one before is finished, so any unacknowledged one may have been running. They
    /// become suspects, and are delivered with [`AfterAck`](Self::AfterAck) next. If that batch expires at a suspect,
    /// both crashes count against it.
    AheadOfAcks,
}

impl Pace {
    fn is_at_once(&self) -> bool {
        *self == Self::AtOnce
    }
}

impl OrderInfos {
    /// The batches of a group on a topic, by queue.
    pub(crate) fn batches(&mut self, group: &str, topic: &str) -> Option<&mut BTreeMap<i32, OrderInfo>> {
        self.table.get_mut(&format!("{topic}@{group}"))
    }

    pub(crate) fn batch(&mut self, group: &str, topic: &str, queue_id: i32) -> Option<&mut OrderInfo> {
        self.batches(group, topic)?.get_mut(&queue_id)
    }

    /// Replaces a queue's batch.
    pub(crate) fn replace(&mut self, group: &str, topic: &str, queue_id: i32, batch: OrderInfo) -> &OrderInfo {
        let current = self.table.entry(format!("{topic}@{group}")).or_default().entry(queue_id).or_default();
        *current = batch.after(current);
        current
    }

    /// Applies a record of the change log.
    pub(crate) fn adopt(&mut self, group: &str, topic: &str, queue_id: i32, batch: Option<OrderInfo>) {
        let Some(batch) = batch else { return self.remove(group, topic, queue_id) };
        self.table.entry(format!("{topic}@{group}")).or_default().insert(queue_id, batch);
    }

    pub(crate) fn remove(&mut self, group: &str, topic: &str, queue_id: i32) {
        self.batches(group, topic).map(|batches| batches.remove(&queue_id));
    }

    /// How many messages of a group are invisible, and in how many milliseconds the first is not. The batches of one attempt are left out.
    pub(crate) fn invisible(&mut self, group: &str, attempt_id: Option<&str>, now_ms: i64) -> (usize, Option<i64>) {
        let is_of_group = |key: &str| key.strip_suffix(group).is_some_and(|topic| topic.ends_with('@'));
        let batches = self.table.iter_mut().filter(|(key, _)| is_of_group(key)).flat_map(|(_, of)| of.values_mut());
        let (mut count, mut first_ms) = (0, i64::MAX);
        for batch in batches.filter(|batch| !batch.is_attempt(attempt_id)) {
            batch.follow_clock(now_ms);
            for visible_at in batch.pending().map(|offset| batch.visible_at(offset)).filter(|at| *at > now_ms) {
                (count, first_ms) = (count + 1, first_ms.min(visible_at));
            }
        }
        (count, (count > 0).then(|| first_ms - now_ms))
    }

    /// Forgets the batches for which `is_deleted(group, topic)` holds.
    pub(crate) fn forget(&mut self, is_deleted: impl Fn(&str, &str) -> bool) {
        self.table.retain(|key, _| key.split_once('@').is_some_and(|(topic, group)| !is_deleted(group, topic)));
    }
}

impl OrderInfo {
    /// Takes ascending offsets.
    pub(crate) fn new(
        offsets: &[i64],
        attempt_id: Option<&str>,
        pop_time: i64,
        invisible_time: i64,
        now_ms: i64,
    ) -> Self {
        let distances = offsets.iter().skip(1).map(|offset| offset - offsets[0]);
        Self {
            attempt_id: attempt_id.map(str::to_owned),
            invisible_time,
            last_changed: now_ms,
            offsets: offsets.iter().take(1).copied().chain(distances).collect(),
            pop_time,
            ..Self::default()
        }
    }

    pub(crate) fn taken_at(self, pace: Pace) -> Self {
        Self { pace, ..self }
    }

    /// A copy without the attempt id, whose length the client chooses.
    pub(crate) fn without_attempt(&self) -> Self {
        Self { attempt_id: None, ..self.clone() }
    }

    /// When it was popped, or an invisible time was last changed.
    pub(crate) fn last_changed_ms(&self) -> i64 {
        self.last_changed
    }

    pub(crate) fn pace(&self) -> Pace {
        self.pace
    }

    /// A message that was in the previous batch counts as redelivered, unless the attempt is the same or the [`Pace`]
    /// spares it.
    pub(crate) fn after(self, previous: &Self) -> Self {
        let is_new_attempt = !previous.is_attempt(self.attempt_id.as_deref());
        let has_expired = |offset| is_new_attempt && !previous.is_handed_back(offset);
        let first_expired = previous.pending().next().filter(|offset| has_expired(*offset));
        let is_unexplained = previous.pace == Pace::AheadOfAcks && previous.pending().count() > 1;
        let (cause, last_suspect) = match first_expired {
            None => (None, previous.last_suspect),
            Some(_) if is_unexplained => (None, previous.pending().last()),
            Some(offset) => (Some(offset), None),
        };
        let increment = |offset| match previous.pace {
            Pace::AtOnce => i32::from(has_expired(offset)),
            _ if cause == Some(offset) => 1 + i32::from(previous.has_suspect_from(offset)),
            _ => 0,
        };
        let repeated = self.all_offsets().filter(|offset| previous.contains(*offset));
        let counted = repeated.map(|offset| (offset, previous.redeliveries(offset).saturating_add(increment(offset))));
        let mut next = Self { redeliveries: counted.collect(), last_suspect, ..self };
        let is_suspect = |offset| next.has_suspect_from(offset) || next.redeliveries(offset) > 0;
        if next.pace == Pace::AheadOfAcks && next.all_offsets().any(is_suspect) {
            next.pace = Pace::AfterAck;
        }
        next
    }

    /// Whether this message or a later one may have caused a crash that has not been counted yet.
    pub(crate) fn has_suspect_from(&self, offset: i64) -> bool {
        self.last_suspect.is_some_and(|last| offset <= last)
    }

    /// Notes how many attempts a pending message has used, including the retries that its consumer made by itself.
    pub(crate) fn count_attempts(&mut self, offset: i64, used: i32) {
        if self.pending().any(|other| other == offset) {
            self.redeliveries.insert(offset, used.max(self.redeliveries(offset)));
        }
    }

    fn all_offsets(&self) -> impl Iterator<Item = i64> {
        let listed = self.offsets.iter().take(64).enumerate();
        listed.map(|(index, offset)| if index == 0 { *offset } else { self.offsets[0].saturating_add(*offset) })
    }

    pub(crate) fn contains(&self, offset: i64) -> bool {
        self.all_offsets().any(|other| other == offset)
    }

    pub(crate) fn is_handed_back(&self, offset: i64) -> bool {
        self.handed_back.contains(&offset)
    }

    /// The offsets that are not acknowledged.
    pub(crate) fn pending(&self) -> impl Iterator<Item = i64> {
        self.all_offsets().zip(0..).filter(|(_, index)| self.acked >> index & 1 == 0).map(|(offset, _)| offset)
    }

    pub(crate) fn redeliveries(&self, offset: i64) -> i32 {
        self.redeliveries.get(&offset).copied().unwrap_or(0)
    }

    pub(crate) fn is_attempt(&self, attempt_id: Option<&str>) -> bool {
        attempt_id.is_some_and(|id| !id.is_empty()) && self.attempt_id.as_deref() == attempt_id
    }

    pub(crate) fn visible_at(&self, offset: i64) -> i64 {
        self.visible_at.get(&offset).copied().unwrap_or(self.pop_time.saturating_add(self.invisible_time))
    }

    /// For how many more milliseconds the queue is closed to a pop; `None` if it is open.
    pub(crate) fn blocks_for(&mut self, attempt_id: Option<&str>, now_ms: i64) -> Option<i64> {
        self.follow_clock(now_ms);
        let left_ms = self.pending().map(|offset| self.visible_at(offset)).max()?.saturating_sub(now_ms);
        (left_ms > 0 && !self.is_attempt(attempt_id)).then_some(left_ms)
    }

    /// A wall clock that was set back must not keep the queue closed for longer.
    fn follow_clock(&mut self, now_ms: i64) {
        let step_ms = self.last_changed.saturating_sub(now_ms);
        if step_ms > 0 {
            self.visible_at =
                self.pending().map(|offset| (offset, self.visible_at(offset).saturating_sub(step_ms))).collect();
            self.last_changed = now_ms;
        }
    }

    /// Returns where the group continues; `None` if the message is not in the batch.
    pub(crate) fn ack(&mut self, offset: i64) -> Option<i64> {
        let index = self.all_offsets().position(|other| other == offset)?;
        self.acked |= 1 << index;
        self.pending().next().or_else(|| Some(self.all_offsets().last()?.saturating_add(1)))
    }

    /// Makes a pending message visible `invisible_time` from now. With `suspend` its redelivery is not counted.
    pub(crate) fn change_invisible_time(&mut self, offset: i64, invisible_time: i64, suspend: bool, now_ms: i64) {
        self.follow_clock(now_ms);
        if self.pending().any(|other| other == offset) {
            self.handed_back.retain(|other| *other != offset);
            self.handed_back.extend(suspend.then_some(offset));
            self.visible_at.insert(offset, now_ms.saturating_add(invisible_time));
            self.last_changed = now_ms;
        }
    }
}
