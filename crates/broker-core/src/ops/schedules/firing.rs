//! Sends the messages of schedules that are due.

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use rocketmq_codec::Refusal;
use rocketmq_codec::message::properties::{self, name};

use super::message;
use crate::context::Core;
use crate::limits::MAX_CATCH_UP;
use crate::meta::schedules::progress::Fired;
use crate::meta::schedules::{CatchUp, Schedule};
use crate::ops::query::copies::is_outstanding;
use crate::ops::send::{SendBatch, SendOptions};
use crate::services::firing_log::Firing;
use crate::services::runner::Attempt;
use crate::services::scheduler::Plan;

/// How soon a step of the clock is noticed, and a schedule that cannot fire is tried again.
const POLL_MS: i64 = 1_000;

/// The service. A schedule that fails does not hold up the others.
pub(crate) fn service(core: &Arc<Core>) -> impl FnMut(bool) -> Attempt<Duration> + use<> {
    let core = Arc::downgrade(core);
    move |is_last| core.upgrade().filter(|_| !is_last).map_or(Ok(Duration::MAX), |core| round(&core))
}

fn round(core: &Core) -> Attempt<Duration> {
    let Core { scheduler, writer, clock, .. } = core;
    let now_ms = clock.now_ms();
    let due_name = |(name, plan): (&String, &mut Plan)| is_due(name, plan, now_ms).then(|| name.clone());
    let due: Vec<String> = scheduler.lock(writer)?.iter_mut().filter_map(due_name).collect();
    for name in due.iter().take_while(|_| !core.is_stopping()) {
        // Locked for each, because requests wait for the lock.
        if let Some(plan) = scheduler.lock(writer)?.get_mut(name) {
            fire_due(core, name, plan, now_ms);
        }
    }
    let plans = scheduler.lock(writer)?;
    if plans.is_empty() {
        return Ok(Duration::MAX);
    }
    let upcoming = plans.values().filter_map(|plan| plan.next_ms).filter(|next_ms| *next_ms > now_ms);
    let wake_ms = upcoming.fold(now_ms + POLL_MS, i64::min);
    Ok(Duration::from_millis((wake_ms - clock.now_ms()).clamp(0, POLL_MS).unsigned_abs()))
}

fn is_due(name: &str, plan: &mut Plan, now_ms: i64) -> bool {
    if let Some(seconds) = plan.follow_clock(now_ms).map(|behind_ms| behind_ms / 1_000) {
        tracing::warn!(
            event = "schedule_resumed",
            schedule = name,
            seconds,
            "the clock has gone back by {seconds} s; schedule {name} continues from now, and leaves out the times that have fired"
        );
    }
    plan.is_due(now_ms)
}

/// Fires the times up to `now_ms`. After a failure they stay due, and the plan has the cause.
pub(super) fn fire_due(core: &Core, name: &str, plan: &mut Plan, now_ms: i64) {
    if !is_due(name, plan, now_ms) {
        return;
    }
    let failure = try_fire_due(core, name, plan, now_ms).err();
    match (&failure, &plan.failure) {
        (Some(cause), None) => {
            tracing::warn!(event = "schedule_blocked", schedule = name, cause, "schedule {name} cannot fire: {cause}")
        }
        (None, Some(_)) => tracing::info!(event = "schedule_unblocked", schedule = name, "schedule {name} fires again"),
        _ => {}
    }
    plan.failure = failure;
}

fn try_fire_due(core: &Core, name: &str, plan: &mut Plan, now_ms: i64) -> Result<(), String> {
    // What is likely to last comes first, because the search through a long backlog is expensive.
    plan.obstacle(&core.meta).map_or(Ok(()), Err)?;
    core.store.writable().map_err(|error| error.to_string())?;
    core.writer.replicas.check_enough().map_err(|refusal| refusal.remark)?;
    let schedule = Arc::clone(&plan.schedule);
    let times = schedule.definition.timing.parse()?;
    if let Some((group, id)) =
        schedule.definition.wait_for.as_ref().zip(plan.last.as_ref().and_then(|last| last.message_id.as_ref()))
        && is_outstanding(core, &schedule.topic, group, id).map_err(|refusal| refusal.remark)?
    {
        plan.skip(&times, now_ms);
        return Ok(());
    }
    let max = if schedule.definition.catch_up == CatchUp::All { MAX_CATCH_UP } else { 1 };
    let (due, mut missed) = times.latest(plan.done_ms(), now_ms, max);
    for due_ms in due {
        let mut fired = Fired::after(plan.last.as_ref(), &times, due_ms, missed);
        fired.resumed_ms = plan.is_resumed().then_some(due_ms);
        fired.message_id = Some(core.unique_ids.next(core.clock.now_ms()).as_str().to_owned());
        fire(core, name, &schedule, fired.clone(), missed).map_err(|refusal| refusal.remark)?;
        plan.fired(fired, &times);
        if missed > 0 {
            core.scheduler.missed.fetch_add(missed, Ordering::Relaxed);
            tracing::warn!(
                event = "schedule_missed",
                schedule = name,
                count = missed,
                "schedule {name} sent no message for {missed} due time(s) before this one: the broker was down or could not fire, or the \
                 run before had not finished"
            );
            missed = 0;
        }
    }
    Ok(())
}

/// Stores a firing and its message, or neither. Nothing waits for the replicas: if a failover truncates the two, no consumer has seen
/// the message, and the next master fires.
fn fire(core: &Core, schedule_name: &str, schedule: &Schedule, fired: Fired, missed: u64) -> Result<(), Refusal> {
    let message_id = fired.message_id.clone().unwrap_or_default();
    let mut text = String::new();
    properties::append(&mut text, name::UNIQ_KEY, &message_id);
    properties::append(&mut text, name::SCHEDULE, schedule_name);
    properties::append(&mut text, name::SCHEDULE_DUE_MS, &fired.last_ms().to_string());
    if missed > 0 {
        properties::append(&mut text, name::SCHEDULE_MISSED, &missed.to_string());
    }
    let firing = Firing { schedule_id: schedule.id.clone(), message_id, fired };
    let mut batch = SendBatch::after_firing(core, &firing, core.scheduler.fired.load(Ordering::Relaxed) as u32)?;
    message::add(core, &mut batch, schedule, text, SendOptions::default())?;
    batch.store(core)?;
    core.scheduler.fired.fetch_add(1, Ordering::Relaxed);
    Ok(())
}
