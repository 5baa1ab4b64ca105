//! Schedules with their due times and problems.

use std::sync::atomic::Ordering;

use rocketmq_codec::Refusal;
use serde::Serialize;

use crate::context::Core;
use crate::meta::schedules::progress::Fired;
use crate::meta::schedules::{CatchUp, Template, Timing};
use crate::services::scheduler::Plan;
use crate::stats::page::{Kind, Page};

/// A schedule as administrators see it.
#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
#[cfg_attr(feature = "typescript", derive(ts_rs::TS))]
pub struct ScheduleView {
    name: String,
    topic: String,
    timing: Timing,
    catch_up: CatchUp,
    wait_for: Option<String>,
    fires_on: Option<String>,
    paused: bool,
    next_due_ms: Option<i64>,
    last_due_ms: Option<i64>,
    missed: u64,
    problem: Option<String>,
    ambiguity: Option<String>,
    /// Not in a list, which needs no permission on the topic.
    message: Option<Template>,
}

fn view(core: &Core, name: &str, plan: &Plan) -> ScheduleView {
    let (schedule, definition) = (&plan.schedule, &plan.schedule.definition);
    ScheduleView {
        name: name.to_owned(),
        topic: schedule.topic.clone(),
        timing: definition.timing.clone(),
        catch_up: definition.catch_up,
        wait_for: definition.wait_for.clone(),
        fires_on: definition.fires_on.clone(),
        paused: schedule.is_paused,
        next_due_ms: plan.next_ms,
        last_due_ms: plan.last.as_ref().map(Fired::last_ms),
        missed: plan.last.as_ref().map_or(0, |last| last.missed),
        problem: plan.problem(&core.meta, core.clock.now_ms()),
        ambiguity: definition.timing.ambiguity(),
        message: None,
    }
}

/// One schedule with its message. Only a writable master knows.
pub fn get(core: &Core, name: &str) -> Result<Option<ScheduleView>, Refusal> {
    let with_message = |plan: &Plan| ScheduleView {
        message: Some(plan.schedule.definition.message.clone()),
        ..view(core, name, plan)
    };
    Ok(core.scheduler.lock(&core.writer)?.get(name).map(with_message))
}

/// All schedules, sorted by name. Only a writable master knows.
pub fn list(core: &Core) -> Result<Vec<ScheduleView>, Refusal> {
    Ok(core.scheduler.lock(&core.writer)?.iter().map(|(name, plan)| view(core, name, plan)).collect())
}

/// Name and problem of each schedule that cannot fire. A slave has none, and the service reports a log that cannot be read.
pub(super) fn blocked_schedules(core: &Core) -> Vec<String> {
    let (Ok(plans), now_ms) = (core.scheduler.lock(&core.writer), core.clock.now_ms()) else { return Vec::new() };
    plans.iter().filter_map(|(name, plan)| Some(format!("{name} ({})", plan.problem(&core.meta, now_ms)?))).collect()
}

pub(super) fn write_schedules(core: &Core, page: &mut Page) {
    let totals = [
        ("rocketmq_schedule_fired_total", "Messages sent by schedules", &core.scheduler.fired),
        ("rocketmq_schedule_missed_total", "Due times of schedules that got no message", &core.scheduler.missed),
    ];
    for (name, help, total) in totals {
        page.metric(name, Kind::Counter, help).add(&[], total.load(Ordering::Relaxed) as f64);
    }
    page.gauge("rocketmq_schedules_blocked", "Schedules that cannot fire", blocked_schedules(core).len() as f64);
}
