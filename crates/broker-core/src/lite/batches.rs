//! The batches of a lite group. Each closes its name while a member has it, or while it waits after a hand-back.
//!
//! Every change goes through [`Batches::change`], which derives the count in flight and the order by due time from the
//! batch itself. So no count can leak, and no step walks all batches while the clock moves forward.

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::sync::Arc;
use std::time::Duration;

use rocketmq_env::Clock;
use serde::{Deserialize, Serialize};
use smol_str::SmolStr;

use super::failures::{FailureBudget, KeptFailure};
use crate::clients::channel::ClientChannel;
use crate::clients::renewer::Renewer;
use crate::meta::order_info::OrderInfo;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Phase {
    /// A member has one of its messages. While that member has time to renew, `until_ms` may have passed. The batch
    /// then stays due, so that the first check after the member is late or disconnected opens it.
    Leased { until_ms: i64 },
    /// It was handed back with a wait.
    Waiting { until_ms: i64 },
    /// Its name is open. The batch stays for its counts of attempts.
    Over,
}

impl Phase {
    fn end_ms(self) -> Option<i64> {
        match self {
            Self::Leased { until_ms } | Self::Waiting { until_ms } => Some(until_ms),
            Self::Over => None,
        }
    }

    fn names_in_flight(self) -> usize {
        usize::from(matches!(self, Self::Leased { .. }))
    }
}

/// The last pop or renewal of a member that renews its leases by the connection clock.
#[derive(Debug)]
pub(crate) struct Renewal {
    renewer: Renewer,
    lease: Duration,
    connection_clock: Arc<dyn Clock>,
}

impl Renewal {
    pub(crate) fn new(channel: &dyn ClientChannel, invisible_time: i64, connection_clock: &Arc<dyn Clock>) -> Self {
        Self {
            renewer: Renewer::new(channel, &**connection_clock),
            lease: Duration::from_millis(invisible_time.unsigned_abs()),
            connection_clock: Arc::clone(connection_clock),
        }
    }

    fn has_time_left(&self) -> bool {
        self.renewer.time_left(self.lease, &*self.connection_clock).is_some()
    }
}

/// The messages of one name that a pop has delivered.
#[derive(Debug)]
pub(crate) struct Batch {
    pub(crate) info: OrderInfo,
    /// The log position of its first message, which its handles have as their start offset.
    pub(crate) start: i64,
    /// Why one of its messages has failed, for the next delivery of that message.
    pub(crate) failure: Option<KeptFailure>,
    /// It keeps the member's messages leased, and has no effect on those that were handed back.
    pub(crate) renewal: Option<Renewal>,
    /// The member has handed back the messages from this offset on.
    returned_from: i64,
    /// The uptime of the connection clock at which its wait ends at the latest.
    deadline: Option<Duration>,
    phase: Phase,
}

/// A batch in the log and in the checkpoint. What depends on a connection or its clock stays behind.
#[derive(Debug, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct SavedBatch {
    info: OrderInfo,
    start: i64,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    returned_from: Option<i64>,
    /// The offset of the message that has failed, and why.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    failure: Option<(i64, String)>,
}

impl SavedBatch {
    /// Roughly its size as JSON.
    pub(super) fn bytes(&self) -> usize {
        128 + 32 * self.info.pending().count() + self.failure.as_ref().map_or(0, |(_, text)| text.len())
    }
}

impl Batch {
    pub(crate) fn new(info: OrderInfo, start: i64) -> Self {
        Self { info, start, failure: None, renewal: None, returned_from: i64::MAX, deadline: None, phase: Phase::Over }
    }

    pub(super) fn saved(&self) -> SavedBatch {
        SavedBatch {
            info: self.info.without_attempt(),
            start: self.start,
            returned_from: (self.returned_from < i64::MAX).then_some(self.returned_from),
            failure: self.failure.as_ref().map(|failure| (failure.offset, failure.text().to_owned())),
        }
    }

    /// Whether the member may still change a message. A renewal that a hand-back has overtaken must not undo it.
    pub(crate) fn is_with_member(&self, offset: i64) -> bool {
        offset < self.returned_from && self.info.pending().any(|other| other == offset)
    }

    /// Takes back a message, which then waits for `wait_ms`, and the later ones. None of them uses an attempt.
    pub(crate) fn take_back(&mut self, first: i64, wait_ms: i64, now_ms: i64) {
        let returned = first..self.returned_from;
        let offsets: Vec<_> = self.info.pending().filter(|offset| returned.contains(offset)).collect();
        for offset in offsets {
            self.info.change_invisible_time(offset, if offset == first { wait_ms } else { 0 }, true, now_ms);
        }
        self.returned_from = self.returned_from.min(first);
    }

    /// Ends its wait at this uptime of the connection clock, even if the message clock stands still.
    pub(crate) fn end_wait_by(&mut self, deadline: Duration) {
        self.deadline = self.deadline.max(Some(deadline));
    }

    fn end_wait(&mut self, now_ms: i64) {
        self.deadline = None;
        for offset in self.info.pending().filter(|offset| *offset >= self.returned_from).collect::<Vec<_>>() {
            self.info.change_invisible_time(offset, 0, true, now_ms);
        }
    }

    /// The offsets of the messages that a member has.
    pub(crate) fn leased(&self) -> impl Iterator<Item = i64> {
        let is_leased = matches!(self.phase, Phase::Leased { .. });
        is_leased.then(|| self.not_handed_back()).into_iter().flatten()
    }

    /// When its wait ends; `None` unless it was handed back with a wait that still lasts.
    pub(crate) fn waits_until_ms(&self) -> Option<i64> {
        match self.phase {
            Phase::Waiting { until_ms } => Some(until_ms),
            Phase::Leased { .. } | Phase::Over => None,
        }
    }

    fn not_handed_back(&self) -> impl Iterator<Item = i64> {
        self.info.pending().filter(|offset| !self.info.is_handed_back(*offset))
    }

    fn phase_at(&mut self, now_ms: i64) -> Phase {
        let closed_for_ms = self.info.blocks_for(None, now_ms);
        if let Some(until_ms) = self.not_handed_back().map(|offset| self.info.visible_at(offset)).max()
            && (until_ms > now_ms || self.renewal.as_ref().is_some_and(Renewal::has_time_left))
        {
            return Phase::Leased { until_ms };
        }
        closed_for_ms.map_or(Phase::Over, |left_ms| Phase::Waiting { until_ms: now_ms.saturating_add(left_ms) })
    }
}

#[derive(Debug, Default)]
pub(crate) struct Batches {
    by_name: HashMap<SmolStr, Batch>,
    names_by_start: HashMap<i64, SmolStr>,
    /// The closed names, by the time at which their phase ends.
    due: BTreeSet<(i64, SmolStr)>,
    /// The names that wait after a hand-back, by the start of their batch.
    waiting: BTreeMap<i64, SmolStr>,
    /// The names whose batches have a deadline, by that.
    deadlines: BTreeSet<(Duration, SmolStr)>,
    in_flight: usize,
    /// The latest time by which a phase was found.
    latest_ms: i64,
}

impl Batches {
    pub(crate) fn len(&self) -> usize {
        self.by_name.len()
    }

    /// How many names the members hold.
    pub(crate) fn in_flight(&self) -> usize {
        self.in_flight
    }

    pub(crate) fn get(&self, name: &str) -> Option<&Batch> {
        self.by_name.get(name)
    }

    pub(crate) fn name_at(&self, start: i64) -> Option<&SmolStr> {
        self.names_by_start.get(&start)
    }

    pub(crate) fn is_closed(&self, name: &str) -> bool {
        self.get(name).is_some_and(|batch| batch.phase != Phase::Over)
    }

    pub(crate) fn is_waiting(&self, name: &str) -> bool {
        self.get(name).is_some_and(|batch| batch.waits_until_ms().is_some())
    }

    /// The waiting names whose batches begin before a position of the log.
    pub(crate) fn waiting_before(&self, position: i64) -> impl Iterator<Item = &SmolStr> {
        self.waiting.range(..position).map(|(_, name)| name)
    }

    /// How many messages the members have.
    pub(crate) fn leased_messages(&self) -> usize {
        self.by_name.values().map(|batch| batch.leased().count()).sum()
    }

    pub(crate) fn insert(&mut self, name: &SmolStr, batch: Batch, now_ms: i64) {
        debug_assert!(!self.by_name.contains_key(name), "{name} has one batch in flight");
        self.names_by_start.insert(batch.start, name.clone());
        self.by_name.insert(name.clone(), batch);
        self.change(name, now_ms, |_| {});
    }

    /// Replaces the batch of a name, in the phase that it had when it was saved. A master then finds out what is due.
    pub(super) fn restore(&mut self, name: &SmolStr, saved: &SavedBatch, failures: &FailureBudget) {
        self.remove(name);
        let batch = Batch {
            returned_from: saved.returned_from.unwrap_or(i64::MAX),
            failure: saved.failure.as_ref().and_then(|(offset, text)| failures.keep(*offset, text)),
            ..Batch::new(saved.info.clone(), saved.start)
        };
        self.insert(name, batch, saved.info.last_changed_ms());
    }

    /// Gives the waits that an earlier master has begun their deadlines on the connection clock.
    pub(crate) fn time_waits(&mut self, connection_uptime: Duration, now_ms: i64) {
        for name in self.waiting.values().cloned().collect::<Vec<_>>() {
            let Some(until_ms) = self.get(&name).and_then(Batch::waits_until_ms) else { continue };
            let left = Duration::from_millis(until_ms.saturating_sub(now_ms).try_into().unwrap_or_default());
            self.change(&name, now_ms, |batch| batch.end_wait_by(connection_uptime + left));
        }
    }

    pub(crate) fn remove(&mut self, name: &str) -> Option<Batch> {
        let (name, mut batch) = self.by_name.remove_entry(name)?;
        self.names_by_start.remove(&batch.start);
        self.note_phase(&name, batch.start, batch.phase, Phase::Over);
        self.note_deadline(&name, batch.deadline.take(), None);
        batch.phase = Phase::Over;
        Some(batch)
    }

    /// Forgets the batches that begin before a position of the log.
    pub(super) fn remove_before(&mut self, end: i64) {
        let void = self.by_name.iter().filter(|(_, batch)| batch.start < end);
        for name in void.map(|(name, _)| name.clone()).collect::<Vec<_>>() {
            self.remove(&name);
        }
    }

    /// Opens a name. An empty batch stays, so that the handles of the former one have no effect.
    pub(super) fn void(&mut self, name: &SmolStr) {
        if let Some(batch) = self.remove(name) {
            self.insert(name, Batch::new(OrderInfo::default(), batch.start), self.latest_ms);
        }
    }

    /// `None` if the name has no batch.
    pub(crate) fn change<T>(&mut self, name: &SmolStr, now_ms: i64, edit: impl FnOnce(&mut Batch) -> T) -> Option<T> {
        let batch = self.by_name.get_mut(name)?;
        let former_deadline = batch.deadline;
        let result = edit(batch);
        let deadline = batch.deadline;
        let (start, before, after) = (batch.start, batch.phase, batch.phase_at(now_ms));
        batch.phase = after;
        self.note_phase(name, start, before, after);
        self.note_deadline(name, former_deadline, deadline);
        self.latest_ms = self.latest_ms.max(now_ms);
        Some(result)
    }

    /// Ends the leases and waits that are due, and returns the names that have opened, the earliest first.
    pub(super) fn open_due(&mut self, now_ms: i64) -> Vec<SmolStr> {
        // A clock that was set back moves the times of all batches.
        let horizon_ms = if now_ms < self.latest_ms { i64::MAX } else { now_ms };
        self.latest_ms = now_ms;
        let due = self.due.iter().take_while(|(end_ms, _)| *end_ms <= horizon_ms);
        let mut names: Vec<_> = due.map(|(_, name)| name.clone()).collect();
        for name in &names {
            self.change(name, now_ms, |_| {});
        }
        names.retain(|name| !self.is_closed(name));
        names
    }

    /// The first uptime at which [`end_waits`](Self::end_waits) has work.
    pub(super) fn next_deadline(&self) -> Option<Duration> {
        self.deadlines.first().map(|(deadline, _)| *deadline)
    }

    /// Ends the waits whose deadline the connection clock has reached, and returns their names.
    pub(super) fn end_waits(&mut self, connection_uptime: Duration, now_ms: i64) -> Vec<SmolStr> {
        let reached = self.deadlines.iter().take_while(|(deadline, _)| *deadline <= connection_uptime);
        let names: Vec<_> = reached.map(|(_, name)| name.clone()).collect();
        for name in &names {
            self.change(name, now_ms, |batch| batch.end_wait(now_ms));
        }
        names
    }

    fn note_deadline(&mut self, name: &SmolStr, before: Option<Duration>, after: Option<Duration>) {
        if before == after {
            return;
        }
        if let Some(deadline) = before {
            self.deadlines.remove(&(deadline, name.clone()));
        }
        self.deadlines.extend(after.map(|deadline| (deadline, name.clone())));
    }

    fn note_phase(&mut self, name: &SmolStr, start: i64, before: Phase, after: Phase) {
        if before == after {
            return;
        }
        self.in_flight = self.in_flight + after.names_in_flight() - before.names_in_flight();
        if let Some(end_ms) = before.end_ms() {
            self.due.remove(&(end_ms, name.clone()));
        }
        if let Some(end_ms) = after.end_ms() {
            self.due.insert((end_ms, name.clone()));
        }
        match after {
            Phase::Waiting { .. } => self.waiting.insert(start, name.clone()),
            Phase::Leased { .. } | Phase::Over => self.waiting.remove(&start),
        };
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Two messages of the name `a`, popped at 1,000 ms and invisible for 100 ms.
    fn leased() -> (Batches, SmolStr) {
        let (mut batches, name) = (Batches::default(), SmolStr::from("a"));
        batches.insert(&name, Batch::new(OrderInfo::new(&[0, 1], None, 1_000, 100, 1_000), 0), 1_000);
        (batches, name)
    }

    #[test]
    fn a_name_leaves_flight_with_its_last_lease_and_opens_after_its_wait() {
        let (mut batches, name) = leased();
        batches.change(&name, 1_000, |batch| batch.take_back(1, 500, 1_000));
        assert_eq!(batches.in_flight(), 1, "the first message has no ack");
        assert_eq!((batches.open_due(1_100), batches.in_flight()), (vec![], 0));
        assert_eq!(batches.open_due(1_500), [name]);
        assert!(batches.due.is_empty());
    }

    #[test]
    fn a_wait_ends_at_its_deadline_although_the_message_clock_stands_still() {
        let (mut batches, name) = leased();
        let deadline = Duration::from_secs(7);
        batches.change(&name, 1_000, |batch| batch.take_back(0, 500, 1_000));
        batches.change(&name, 1_000, |batch| batch.end_wait_by(deadline));
        assert!(batches.end_waits(deadline / 2, 1_000).is_empty() && batches.is_waiting(&name));
        assert_eq!(batches.end_waits(deadline, 1_000).len(), 1);
        assert_eq!((batches.is_closed(&name), batches.next_deadline()), (false, None));
        batches.change(&name, 1_000, |batch| batch.end_wait_by(deadline));
        batches.remove(&name);
        assert_eq!(batches.next_deadline(), None);
    }

    #[test]
    fn a_clock_that_is_set_back_does_not_prolong_a_wait() {
        let (mut batches, name) = leased();
        batches.change(&name, 1_000, |batch| batch.take_back(0, 500, 1_000));
        assert!(batches.open_due(100).is_empty());
        assert_eq!(batches.open_due(600), [name]);
    }
}
