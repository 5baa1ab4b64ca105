//! Waiters that compete for the same messages (`broker/longpolling/PopLongPollingService.java`).
//!
//! They form a FIFO line. An arrival gives the first one a turn, and each passes it on until one finds nothing, so the
//! cost of an arrival does not grow with the number of idle consumers.

use std::collections::{HashMap, VecDeque};
use std::sync::atomic::{Ordering, fence};
use std::time::Duration;

use rocketmq_env::Unparker;
use smol_str::SmolStr;

use super::{Interest, QueueWaiters, Waiter};
use crate::names;

/// A round of the expiry service looks at every waiter, so deadlines share a round: those within a millisecond for each so many
/// waiters, up to [`MAX_SHARED_MS`].
const WAITERS_PER_MS: usize = 256;
const MAX_SHARED_MS: usize = 10;

/// Identifies the waiters that compete with each other.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct LineKey {
    pub(crate) topic: SmolStr,
    pub(crate) group: SmolStr,
    /// `None` for all queues. Each line also waits for the group's retry topics.
    pub(crate) queue_id: Option<i32>,
    pub(crate) is_orderly: bool,
    /// False for waiters that only want to be notified.
    pub(crate) takes_messages: bool,
    /// A hash of the filter. A waiter that finds nothing ends the turns of its line, so it must not be ahead of one that would.
    pub(crate) filter: u64,
}

/// When a line needs a turn although nothing more arrives.
#[derive(Debug, Default)]
pub(crate) struct Recheck {
    /// At this uptime.
    pub(crate) at: Option<Duration>,
    /// When the confirm offset has passed this position.
    pub(crate) unconfirmed: Option<i64>,
}

struct Line {
    key: LineKey,
    waiters: VecDeque<Box<dyn Waiter>>,
    recheck: Recheck,
}

/// All lines.
#[derive(Default)]
pub(super) struct Lines {
    by_topic: HashMap<SmolStr, Vec<Line>>,
    /// Wakes the expiry service, which otherwise wakes at `alarm_at`.
    alarm: Option<Unparker>,
    alarm_at: Duration,
    /// Whether a line may wait for the confirm offset.
    has_unconfirmed: bool,
}

impl Lines {
    fn find(&mut self, key: &LineKey) -> Option<&mut Line> {
        self.by_topic.get_mut(&key.topic)?.iter_mut().find(|line| line.key == *key)
    }

    pub(super) fn wake_by(&mut self, at: Duration) {
        if at < self.alarm_at {
            self.alarm_at = at;
            self.alarm.iter().for_each(Unparker::unpark);
        }
    }

    fn keys(&self, is_selected: impl Fn(&Line) -> bool) -> impl Iterator<Item = LineKey> {
        self.by_topic.values().flatten().filter(move |line| is_selected(line)).map(|line| line.key.clone())
    }

    /// The lines of a group with limits compete for the same room, so a fixed order would let one topic starve the others.
    fn keys_in_turn(&self, is_selected: impl Fn(&Line) -> bool) -> Vec<LineKey> {
        let mut lines: Vec<_> = self.by_topic.values().flatten().filter(|line| is_selected(line)).collect();
        lines.sort_by_key(|line| line.waiters.front().map(|first| first.interest().deadline));
        lines.into_iter().map(|line| line.key.clone()).collect()
    }

    /// Adds the lines that wait for a queue to `keys`.
    pub(super) fn waiting_for(&self, topic: &str, queue_id: i32, keys: &mut Vec<LineKey>) {
        let mut add = |line: &Line| {
            if !line.waiters.is_empty() && !keys.contains(&line.key) {
                keys.push(line.key.clone());
            }
        };
        let lines = self.by_topic.get(topic).into_iter().flatten();
        lines.filter(|line| line.key.queue_id.is_none_or(|id| id == queue_id)).for_each(&mut add);
        if topic.starts_with(names::RETRY_GROUP_TOPIC_PREFIX) {
            let lines = self.by_topic.values().flatten();
            lines.filter(|line| names::pop_origin(topic, &line.key.group).0 == line.key.topic).for_each(add);
        }
    }

    /// Moves the selected waiters to `woken`, and drops the lines that are empty.
    pub(super) fn extract_if(&mut self, is_selected: impl Fn(&Interest) -> bool, woken: &mut Vec<Box<dyn Waiter>>) {
        self.by_topic.retain(|_, lines| {
            lines.retain_mut(|line| {
                let mut waiters = Vec::from(std::mem::take(&mut line.waiters));
                woken.extend(waiters.extract_if(.., |waiter| is_selected(waiter.interest())));
                line.waiters = waiters.into();
                !line.waiters.is_empty()
            });
            !lines.is_empty()
        });
    }
}

impl QueueWaiters {
    /// Names the thread that calls [`recheck_lines`](Self::recheck_lines) and wakes expired waiters.
    pub(crate) fn set_alarm(&self, alarm: Unparker) {
        self.lines.lock().alarm = Some(alarm);
    }

    /// Makes that thread look for expired waiters once more.
    pub(crate) fn request_scan(&self) {
        self.lines.lock().alarm.iter().for_each(Unparker::unpark);
    }

    /// How many wait in a line, with any filter.
    pub(crate) fn line_length(&self, key: &LineKey) -> usize {
        let is_same = |line: &&Line| line.key == LineKey { filter: line.key.filter, ..key.clone() };
        let lines = self.lines.lock();
        let of_group = lines.by_topic.get(&key.topic).into_iter().flatten().filter(|line| line.key.group == key.group);
        of_group.filter(is_same).map(|line| line.waiters.len()).sum()
    }

    /// Ends the selected waiters. The caller holds no lock.
    pub(crate) fn end_in_line(&self, is_selected: impl Fn(&Interest) -> bool) {
        let mut ended = Vec::new();
        self.numbered.extract_if(&is_selected, &mut ended);
        self.lines.lock().extract_if(is_selected, &mut ended);
        self.count.fetch_sub(ended.len(), Ordering::SeqCst);
        ended.into_iter().for_each(Waiter::end);
        self.wake_called(&mut Vec::new());
    }

    /// Puts a waiter at the end of its line, or back at the front after a turn that found nothing. `look` runs once the
    /// waiter is in line, so that it sees whatever arrived too early to wake it.
    pub(crate) fn wait_in_line(
        &self,
        key: &LineKey,
        waiter: Box<dyn Waiter>,
        had_turn: bool,
        look: impl FnOnce() -> Recheck,
    ) {
        self.count.fetch_add(1, Ordering::SeqCst);
        fence(Ordering::SeqCst);
        let mut lines = self.lines.lock();
        lines.wake_by(waiter.interest().deadline);
        match lines.find(key) {
            Some(line) if had_turn => line.waiters.push_front(waiter),
            Some(line) => line.waiters.push_back(waiter),
            None => {
                let line = Line { key: key.clone(), waiters: [waiter].into(), recheck: Recheck::default() };
                lines.by_topic.entry(key.topic.clone()).or_default().push(line);
            }
        }
        drop(lines);
        let Recheck { mut at, unconfirmed } = look();
        if at.is_none() && unconfirmed.is_none() {
            return;
        }
        let mut lines = self.lines.lock();
        if unconfirmed.is_some_and(|position| position < self.confirmed()) {
            at = Some(Duration::ZERO);
        }
        let Some(Line { recheck, .. }) = lines.find(key) else { return };
        recheck.at = recheck.at.into_iter().chain(at).min();
        recheck.unconfirmed = recheck.unconfirmed.into_iter().chain(unconfirmed).min();
        lines.has_unconfirmed |= unconfirmed.is_some();
        lines.wake_by(at.unwrap_or(Duration::MAX));
    }

    /// Gives each line turns until a waiter finds nothing.
    pub(super) fn serve(&self, keys: Vec<LineKey>, buffer: &mut Vec<u8>) {
        for key in keys {
            loop {
                let first = self.lines.lock().find(&key).and_then(|line| {
                    line.recheck = Recheck::default();
                    line.waiters.pop_front()
                });
                let Some(first) = first else { break };
                self.count.fetch_sub(1, Ordering::SeqCst);
                if !first.wake(buffer) {
                    break;
                }
            }
        }
    }

    /// Serves the lines of a queue that may have become readable without an arrival. The caller holds no lock.
    pub(crate) fn serve_queue(&self, group: &str, topic: &str, queue_id: i32) {
        let mut keys = Vec::new();
        self.lines.lock().waiting_for(topic, queue_id, &mut keys);
        keys.retain(|key| key.group == group);
        self.serve(keys, &mut Vec::new());
    }

    /// Serves the lines of a group.
    pub(crate) fn serve_group(&self, group: &str) {
        let keys = self.lines.lock().keys_in_turn(|line| line.key.group == group);
        self.serve(keys, &mut Vec::new());
    }

    /// Serves every line.
    pub(crate) fn serve_all(&self) {
        let keys = self.lines.lock().keys(|_| true).collect();
        self.serve(keys, &mut Vec::new());
    }

    pub(super) fn serve_confirmed(&self, confirmed: i64) {
        let mut lines = self.lines.lock();
        if lines.has_unconfirmed {
            let is_confirmed = |line: &Line| line.recheck.unconfirmed.is_some_and(|position| position < confirmed);
            let keys = lines.keys(is_confirmed).collect();
            let has_unconfirmed = lines.keys(|line| line.recheck.unconfirmed >= Some(confirmed)).next().is_some();
            lines.has_unconfirmed = has_unconfirmed;
            drop(lines);
            self.serve(keys, &mut Vec::new());
        }
    }

    /// Serves the lines whose time has come. Returns when to call again, and to wake expired waiters: after at most `longest`.
    pub(crate) fn recheck_lines(&self, now: Duration, longest: Duration) -> Duration {
        let keys = self.lines.lock().keys_in_turn(|line| line.recheck.at.is_some_and(|at| at <= now));
        self.serve(keys, &mut Vec::new());
        let mut lines = self.lines.lock();
        let times = lines.by_topic.values().flatten().flat_map(|line| {
            let deadlines = line.waiters.iter().map(|waiter| waiter.interest().deadline);
            deadlines.chain(line.recheck.at)
        });
        let shared_ms = (self.count.load(Ordering::SeqCst) / WAITERS_PER_MS).clamp(1, MAX_SHARED_MS);
        let pause = match times.chain(self.numbered.first_deadline()).min() {
            Some(next) if next <= now => Duration::ZERO,
            Some(next) => (next - now).max(Duration::from_millis(shared_ms as u64)).min(longest),
            None => longest,
        };
        lines.alarm_at = now + pause;
        pause
    }
}
