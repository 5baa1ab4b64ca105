//! What a writable master knows about its schedules beyond the table: how far each has fired, and when it is due next.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::AtomicU64;

use parking_lot::{MappedMutexGuard, Mutex, MutexGuard};
use rocketmq_codec::Refusal;
use rocketmq_codec::body::perm;
use rocketmq_env::Unparker;

use super::firing_log::Firings;
use crate::limits::NOTABLE_STEP_MS;
use crate::meta::Meta;
use crate::meta::schedules::Schedule;
use crate::meta::schedules::progress::{BEGINNING_MS, Fired, Gap};
use crate::meta::schedules::timing::DueTimes;
use crate::pipeline::writer::Writer;

/// A schedule with its progress.
#[derive(Debug, Clone)]
pub(crate) struct Plan {
    pub(crate) schedule: Arc<Schedule>,
    pub(crate) last: Option<Fired>,
    /// `None` if it is paused, fires on another broker, or has no more times.
    pub(crate) next_ms: Option<i64>,
    /// Why the last attempt to fire it failed.
    pub(crate) failure: Option<String>,
    /// Set while the clock is back in a gap: the rest of that, whose times are due as the clock reaches them.
    resumed: Option<Gap>,
    /// When a time was last skipped, while the group that it waits for has not finished the last message.
    skipped_ms: Option<i64>,
}

impl Plan {
    pub(crate) fn new(schedule: Arc<Schedule>, last: Option<Fired>) -> Self {
        let mut plan = Self { schedule, last, next_ms: None, failure: None, resumed: None, skipped_ms: None };
        plan.find_next();
        plan
    }

    fn find_next(&mut self) {
        if self.is_active() {
            match self.schedule.definition.timing.parse() {
                Ok(times) => self.next_ms = self.next_of(&times),
                // The file was edited, or a later release wrote it.
                Err(cause) => self.failure = Some(format!("{cause}; set it again")),
            }
        }
    }

    fn next_of(&self, times: &DueTimes) -> Option<i64> {
        let in_gap = self.resumed.and_then(|Gap(from, to)| times.next(from).filter(|next| *next < to));
        in_gap.or_else(|| times.next(self.highest_ms()))
    }

    /// Records that a time has fired.
    pub(crate) fn fired(&mut self, fired: Fired, times: &DueTimes) {
        self.resumed = self.resumed.zip(fired.resumed_ms).map(|(Gap(_, to), from)| Gap(from, to));
        (self.last, self.skipped_ms) = (Some(fired), None);
        self.next_ms = self.next_of(times);
    }

    /// Passes over the times up to now. The next message counts them as missed.
    pub(crate) fn skip(&mut self, times: &DueTimes, now_ms: i64) {
        (self.next_ms, self.skipped_ms) = (times.next(now_ms), Some(now_ms));
    }

    /// Adapts the plan to a clock that has gone back. Call it before [`is_due`](Self::is_due).
    ///
    /// A clock that is ahead makes a schedule pass over times, which are kept as a [`Gap`]. Once the clock is
    /// corrected, those times are still to come. For a schedule that fires every hour, and catches up only on the
    /// latest time:
    ///
    /// | The clock           | The plan                                                                         |
    /// | ------------------- | -------------------------------------------------------------------------------- |
    /// | shows 10:00         | fires 10:00                                                                      |
    /// | jumps to 15:10      | fires 15:00, and keeps the gap from 10:00 to 15:00; 16:00 is next                |
    /// | goes back to 10:20  | enters the gap, so 11:00 is next; this call returns 4 h 40 min                   |
    /// | runs on to 14:00    | fires 11:00, 12:00, 13:00 and 14:00                                              |
    /// | reaches 15:00 again | leaves the gap, and does not fire 15:00 a second time; 16:00 is next             |
    ///
    /// Without the gap, the schedule would be silent from 10:20 to 16:00. It does wait if the clock goes back by no
    /// more than [`NOTABLE_STEP_MS`], or to a time outside of all gaps.
    ///
    /// Returns by how much the clock is behind the highest time that is done, if the plan has just entered a gap.
    pub(crate) fn follow_clock(&mut self, now_ms: i64) -> Option<i64> {
        // A skip has passed over all times up to what the clock showed then. Those that are ahead again are still to
        // come.
        if self.skipped_ms.is_some_and(|skipped_ms| now_ms < skipped_ms) {
            self.skipped_ms = None;
            self.find_next();
        }
        if !self.is_active() {
            return None;
        }
        let stays_in_gap = self.resumed.is_some_and(|Gap(from, to)| (from - NOTABLE_STEP_MS..to).contains(&now_ms));
        if stays_in_gap {
            return None;
        }
        let behind_ms = self.highest_ms().saturating_sub(now_ms);
        let resumed = if behind_ms > NOTABLE_STEP_MS { self.rest_of_gap_at(now_ms) } else { None };
        if self.resumed != resumed {
            self.resumed = resumed;
            self.find_next();
        }
        resumed.is_some().then_some(behind_ms)
    }

    /// The times that are to fire in the gap that the clock is in.
    fn rest_of_gap_at(&self, now_ms: i64) -> Option<Gap> {
        let Gap(from, to) = self.gap_at(now_ms)?;
        // The schedule may have been firing in this gap before a restart. If the broker was down from 11:30 to 13:30 in
        // the example above, 12:00 and 13:00 are caught up as after any downtime.
        let was_firing_in_it = self.last.as_ref().is_some_and(|last| last.resumed_ms == Some(from));
        Some(if was_firing_in_it { Gap(from, to) } else { Gap(now_ms, to) })
    }

    fn gap_at(&self, now_ms: i64) -> Option<Gap> {
        // It may have been set or resumed while the clock was ahead.
        let unused = Gap(self.last.as_ref().map_or(BEGINNING_MS, |last| last.due_ms), self.schedule.since_ms + 1);
        let gaps = self.last.iter().flat_map(|last| &last.gaps).copied();
        gaps.chain([unused]).find(|Gap(from, to)| (*from..*to).contains(&now_ms))
    }

    /// The plan for a changed schedule. In a gap too, the times before a pause ends or a timing begins are not due.
    pub(crate) fn changed_to(self, schedule: Arc<Schedule>, now_ms: i64) -> Self {
        let is_continued = schedule.is_paused == self.schedule.is_paused
            && schedule.definition.timing == self.schedule.definition.timing
            && schedule.definition.fires_on == self.schedule.definition.fires_on;
        let mut plan = Self::new(schedule, self.last);
        plan.follow_clock(now_ms);
        let restarted = plan.resumed.map(|Gap(from, to)| Gap(from.max(now_ms), to));
        plan.resumed = if is_continued { self.resumed } else { restarted };
        plan.find_next();
        plan
    }

    pub(crate) fn is_resumed(&self) -> bool {
        self.resumed.is_some()
    }

    fn is_active(&self) -> bool {
        !self.schedule.is_paused && self.schedule.definition.fires_on.is_none()
    }

    /// Up to this time, only those in gaps can still fire.
    fn highest_ms(&self) -> i64 {
        self.schedule.since_ms.max(self.last.as_ref().map_or(BEGINNING_MS, |last| last.due_ms))
    }

    /// The times after this one are due as the clock reaches them.
    pub(crate) fn done_ms(&self) -> i64 {
        self.resumed.map_or_else(|| self.highest_ms(), |Gap(from, _)| from)
    }

    pub(crate) fn is_due(&self, now_ms: i64) -> bool {
        self.next_ms.is_some_and(|next_ms| next_ms <= now_ms)
    }

    /// Why its topic takes no messages, with the remedy.
    pub(crate) fn obstacle(&self, meta: &Meta) -> Option<String> {
        let (name, config) = (&self.schedule.topic, meta.config());
        let broker = &config.broker_name;
        let Some(topic) = meta.topics.select(name) else {
            return Some(format!("topic {name} does not exist on broker {broker}; create it, or delete the schedule"));
        };
        if topic.config().perm & perm::WRITE == 0 || topic.config().write_queue_nums <= 0 {
            return Some(format!("topic {name} is read-only on broker {broker}; allow writes, or pause the schedule"));
        }
        (config.broker_permission & perm::WRITE == 0)
            .then(|| format!("broker {broker} is read-only; allow writes in its brokerPermission"))
    }

    /// Why it does not fire although it should.
    pub(crate) fn problem(&self, meta: &Meta, now_ms: i64) -> Option<String> {
        let ahead_ms = self.highest_ms().saturating_sub(now_ms);
        let stepped_back = || {
            let seconds = ahead_ms / 1_000;
            format!(
                "the broker's clock went back by {seconds} s, to times that have fired; correct it or wait, or delete the schedule and set it again"
            )
        };
        let found = || {
            let problem = self.obstacle(meta).or_else(|| self.failure.clone());
            let problem = problem.or_else(|| self.skipped_ms.and(self.schedule.definition.wait_for.as_ref()).map(|group| {
                format!("its last time was skipped, because group {group} had not finished the run before; check its consumers")
            }));
            problem.or_else(|| (ahead_ms > NOTABLE_STEP_MS && self.gap_at(now_ms).is_none()).then(stepped_back))
        };
        self.is_active().then(found).flatten()
    }
}

/// By name.
pub(crate) type Plans = BTreeMap<String, Plan>;

/// Its lock orders the firings and the changes of schedules.
pub(crate) struct Scheduler {
    pub(crate) firings: Firings,
    state: Mutex<State>,
    /// Messages sent since the start.
    pub(crate) fired: AtomicU64,
    /// Due times that got no message since the start.
    pub(crate) missed: AtomicU64,
}

#[derive(Default)]
struct State {
    /// Set while the broker is writable.
    service: Option<Unparker>,
    /// Read from the table and the log on first use.
    plans: Option<Plans>,
}

impl Scheduler {
    pub(crate) fn new(firings: Firings) -> Self {
        Self { firings, state: Mutex::default(), fired: Default::default(), missed: Default::default() }
    }

    /// Begins or ends a time in which the broker is writable. The log may change in between.
    pub(crate) fn set_service(&self, service: Option<Unparker>) {
        *self.state.lock() = State { service, plans: None };
    }

    pub(crate) fn wake_service(&self) {
        self.state.lock().service.iter().for_each(Unparker::unpark);
    }

    /// Refuses unless the broker is writable.
    pub(crate) fn lock(&self, writer: &Writer) -> Result<MappedMutexGuard<'_, Plans>, Refusal> {
        let mut state = self.state.lock();
        if state.service.is_none() {
            let name = &writer.meta.config().broker_name;
            let remark = format!("broker {name} is a slave or read-only here; ask its master about schedules");
            return Err(Refusal::not_master(remark));
        }
        if state.plans.is_none() {
            let progress = self.firings.read_progress()?;
            let plans = writer.meta.schedules.all().into_iter().map(|(name, schedule)| {
                let last = progress.fired.get(&schedule.id).cloned();
                (name, Plan::new(schedule, last))
            });
            state.plans = Some(plans.collect());
        }
        Ok(MutexGuard::map(state, |state| state.plans.get_or_insert_default()))
    }
}
