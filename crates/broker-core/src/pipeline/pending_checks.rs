//! The transaction checks that wait to be sent or answered.
//!
//! A producer runs its checks one by one, and drops those that overflow its queue. So it gets only a few at a time, and
//! each answer makes room for the next. Nothing here is stored: a new master repeats the last check of each
//! transaction.

use std::collections::{BTreeMap, HashMap, VecDeque};
use std::mem;
use std::sync::Arc;
use std::time::Duration;

use rocketmq_codec::message::MessageRecord;
use rocketmq_env::Unparker;

use crate::clients::channel::ClientChannel;
use crate::message::half_message::origin;

/// How many checks a producer has in flight for each topic.
pub(crate) const WINDOW: usize = 64;
/// Further transactions wait in the log for a later round.
const MAX_TRACKED: usize = 200_000;
/// Producers that answer no check for this long are reported.
const REPORT_SILENCE_AFTER: Duration = Duration::from_secs(300);

/// The queue of a half message, and the offset of its first copy.
type Key = (i32, i64);

fn key(half: &MessageRecord<'_>) -> Key {
    (half.queue_id, origin(half))
}

/// The producers that may get a check: those of its group that may send to its topic.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Recipients {
    pub(crate) group: String,
    pub(crate) topic: String,
}

/// The state of a transaction's latest check.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum CheckState {
    Queued,
    InFlight,
    /// The producer is busy, or the check was lost.
    TimedOut,
    /// The producer does not know the outcome. Only such a check counts.
    Answered,
}

#[derive(Debug)]
struct Check {
    state: CheckState,
    /// Where the latest copy of the half message is.
    position: i64,
    /// Selects the producer. It rises with each check, so that one that hangs does not keep getting this transaction.
    turn: usize,
}

#[derive(Debug)]
struct Sent {
    key: Key,
    connection_id: u64,
    at: Duration,
}

/// The checks for the same [`Recipients`].
#[derive(Debug, Default)]
struct Backlog {
    queued: VecDeque<Key>,
    /// Those that have timed out go last, because they may never be answered: a gRPC producer may stay silent while it
    /// does not know the outcome.
    repeats: VecDeque<Key>,
    in_flight: Vec<Sent>,
    silent_since: Option<Duration>,
    is_reported: bool,
}

impl Backlog {
    fn len(&self) -> usize {
        self.queued.len() + self.repeats.len() + self.in_flight.len()
    }

    fn release_answered(&mut self, checks: &HashMap<Key, Check>) {
        let before = self.in_flight.len();
        self.in_flight.retain(|sent| checks.get(&sent.key).is_some_and(|check| check.state == CheckState::InFlight));
        if self.in_flight.len() < before {
            (self.silent_since, self.is_reported) = (None, false);
        }
    }
}

/// The checks of all producer groups.
#[derive(Debug, Default)]
pub(crate) struct PendingChecks {
    checks: HashMap<Key, Check>,
    backlogs: BTreeMap<Recipients, Backlog>,
    service: Option<Unparker>,
}

impl PendingChecks {
    /// `service` is woken when a producer has room for another check.
    pub(crate) fn new(service: Unparker) -> Self {
        Self { service: Some(service), ..Self::default() }
    }

    pub(crate) fn state(&self, half: &MessageRecord<'_>) -> Option<CheckState> {
        self.checks.get(&key(half)).map(|check| check.state)
    }

    /// Queues a check of the copy at `position`, if there is room.
    pub(crate) fn queue(&mut self, recipients: Recipients, half: &MessageRecord<'_>, position: i64) {
        let state = self.state(half);
        let backlog = self.backlogs.entry(recipients).or_default();
        // The first window is always granted, so that one group's backlog cannot lock the others out.
        if state.is_none() && self.checks.len() >= MAX_TRACKED && backlog.len() >= WINDOW {
            return;
        }
        let queue = if state == Some(CheckState::TimedOut) { &mut backlog.repeats } else { &mut backlog.queued };
        queue.push_back(key(half));
        let turn = self.checks.get(&key(half)).map_or(origin(half) as usize, |check| check.turn.wrapping_add(1));
        self.checks.insert(key(half), Check { state: CheckState::Queued, position, turn });
    }

    /// Follows a half message to its new copy, because retention may delete the old one.
    pub(crate) fn moved(&mut self, half: &MessageRecord<'_>, position: i64) {
        self.checks.entry(key(half)).and_modify(|check| check.position = position);
    }

    /// A producer has answered that it does not know the outcome.
    pub(crate) fn answered(&mut self, half: &MessageRecord<'_>) {
        if let Some(check) = self.checks.get_mut(&key(half))
            && check.state != CheckState::Queued
        {
            check.state = CheckState::Answered;
            self.wake_service();
        }
    }

    /// The transaction needs no further check.
    pub(crate) fn remove(&mut self, half: &MessageRecord<'_>) {
        if self.checks.remove(&key(half)).is_some() {
            self.wake_service();
        }
    }

    /// Removes what [`remove`](Self::remove) has missed: a round can queue a transaction just after it has ended.
    pub(crate) fn remove_ended(&mut self, has_ended: impl Fn(Key) -> bool) {
        self.checks.retain(|key, _| !has_ended(*key));
    }

    /// Frees the slots of checks that are unanswered after `timeout`. Returns the recipients to report as silent.
    pub(crate) fn expire(&mut self, now: Duration, timeout: Duration) -> Vec<Recipients> {
        let mut silent = Vec::new();
        self.backlogs.retain(|_, backlog| backlog.len() > 0);
        for (recipients, backlog) in &mut self.backlogs {
            backlog.release_answered(&self.checks);
            for queue in [&mut backlog.queued, &mut backlog.repeats] {
                queue.retain(|key| self.checks.contains_key(key));
            }
            for sent in backlog.in_flight.extract_if(.., |sent| now >= sent.at + timeout) {
                self.checks.entry(sent.key).and_modify(|check| check.state = CheckState::TimedOut);
                let since = *backlog.silent_since.get_or_insert(now);
                if now >= since + REPORT_SILENCE_AFTER && !mem::replace(&mut backlog.is_reported, true) {
                    silent.push(recipients.clone());
                }
            }
        }
        silent
    }

    /// Frees the slots of answered checks, and returns the recipients that have a backlog.
    pub(crate) fn release_answered(&mut self) -> Vec<Recipients> {
        for backlog in self.backlogs.values_mut() {
            backlog.release_answered(&self.checks);
        }
        self.backlogs.keys().cloned().collect()
    }

    /// Assigns the next check to one of the `producers` that has room. Returns it, and the half message's position.
    pub(crate) fn take_next(
        &mut self,
        recipients: &Recipients,
        producers: &[Arc<dyn ClientChannel>],
        now: Duration,
    ) -> Option<(Arc<dyn ClientChannel>, i64)> {
        let backlog = self.backlogs.get_mut(recipients)?;
        let has_room = |id| backlog.in_flight.iter().filter(|sent| sent.connection_id == id).count() < WINDOW;
        let free: Vec<_> = producers.iter().filter(|producer| has_room(producer.id())).collect();
        if free.is_empty() {
            return None;
        }
        loop {
            let key = backlog.queued.pop_front().or_else(|| backlog.repeats.pop_front())?;
            if let Some(check) = self.checks.get_mut(&key)
                && check.state == CheckState::Queued
            {
                let producer = *free.get(check.turn % free.len())?;
                check.state = CheckState::InFlight;
                backlog.in_flight.push(Sent { key, connection_id: producer.id(), at: now });
                return Some((Arc::clone(producer), check.position));
            }
        }
    }

    fn wake_service(&self) {
        if let Some(service) = &self.service {
            service.unpark();
        }
    }
}
