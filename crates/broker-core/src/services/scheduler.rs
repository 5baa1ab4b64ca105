//! What a writable master knows about its schedules beyond the table: how far each has fired, and when it is due next.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::AtomicU64;

use parking_lot::{MappedMutexGuard, Mutex, MutexGuard};
use rocketmq_codec::body::perm;
use rocketmq_codec::{Refusal, response_code};
use rocketmq_env::Unparker;

use crate::meta::Meta;
use crate::meta::schedules::Schedule;
use crate::meta::schedules::progress::Fired;
use crate::pipeline::firing_log::Firings;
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
}

impl Plan {
    pub(crate) fn new(schedule: Arc<Schedule>, last: Option<Fired>) -> Self {
        let mut plan = Self { schedule, last, next_ms: None, failure: None };
        if plan.is_active() {
            match plan.schedule.definition.timing.parse() {
                Ok(times) => plan.next_ms = times.next(plan.done_ms()),
                // The file was edited, or a later release wrote it.
                Err(cause) => plan.failure = Some(format!("{cause}; set it again")),
            }
        }
        plan
    }

    fn is_active(&self) -> bool {
        !self.schedule.is_paused && self.schedule.definition.fires_on.is_none()
    }

    /// No time up to this one fires any more, even if the clock steps back.
    pub(crate) fn done_ms(&self) -> i64 {
        self.schedule.since_ms.max(self.last.map_or(i64::MIN, |last| last.due_ms))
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
        /// Smaller corrections of a clock are normal.
        const NOTABLE_STEP_MS: i64 = 60_000;
        let ahead_ms = self.done_ms().saturating_sub(now_ms);
        let stepped_back = || {
            let seconds = ahead_ms / 1_000;
            format!(
                "the broker's clock went back by {seconds} s; wait that long, or delete the schedule and set it again"
            )
        };
        let found = || {
            let problem = self.obstacle(meta).or_else(|| self.failure.clone());
            problem.or_else(|| (ahead_ms > NOTABLE_STEP_MS).then(stepped_back))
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
            return Err(Refusal::new(response_code::SERVICE_NOT_AVAILABLE, remark));
        }
        if state.plans.is_none() {
            let progress = self.firings.read_progress()?;
            let plans = writer.meta.schedules.all().into_iter().map(|(name, schedule)| {
                let last = progress.fired.get(&schedule.id).copied();
                (name, Plan::new(schedule, last))
            });
            state.plans = Some(plans.collect());
        }
        Ok(MutexGuard::map(state, |state| state.plans.get_or_insert_default()))
    }
}
