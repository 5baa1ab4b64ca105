//! Administering schedules. Each operation can be repeated, and calls `then` when its change is on disk and confirmed.
//!
//! None runs on an event loop: they search for due times, and a firing may search the key index.

pub(crate) mod firing;
mod message;

use std::sync::Arc;
use std::sync::atomic::Ordering;

use rocketmq_codec::{Refusal, excerpt, response_code};

use self::firing::fire_due;
use self::message::{check_properties, check_sendable};
use super::admin::refusal::invalid;
use crate::context::Core;
use crate::lanes::blocking::check_may_block;
use crate::meta::creators::Kind;
use crate::meta::schedules::{CatchUp, Definition, Schedule};
use crate::persist::Written;
use crate::services::scheduler::{Plan, Plans};
use crate::{limits, names};

/// Creates or changes a schedule. One that keeps its timing keeps its due times, and a paused one stays paused.
///
/// With `keeps_broker` an existing one stays on the broker that fires it, which settles a race between two clients that create it.
pub fn set(
    core: &Core,
    (name, topic): (&str, &str),
    mut definition: Definition,
    keeps_broker: bool,
    then: Written,
) -> Result<(), Refusal> {
    check_may_block()?;
    let broker = core.meta.config().broker_name.clone();
    let refuse = |code, cause: &str| {
        Refusal::new(
            code,
            format!("broker {broker} cannot set schedule {} for topic {}: {cause}", excerpt(name), excerpt(topic)),
        )
    };
    let refuse_invalid = |cause: String| refuse(response_code::INVALID_PARAMETER, &cause);
    check(core, name, topic, &definition).map_err(refuse_invalid)?;
    let times = definition.timing.parse().map_err(refuse_invalid)?;
    definition.fires_on.take_if(|other| *other == broker);
    change(core, name, |plans, now_ms| {
        let former = plans.get(name).map(|plan| &*plan.schedule);
        if let Some(former) = former.filter(|_| keeps_broker) {
            definition.fires_on.clone_from(&former.definition.fires_on);
        }
        // One that an earlier release has accepted goes on as before.
        if !former.is_some_and(|former| former.definition.timing.has_cron_of(&definition.timing))
            && let Some(cause) = definition.timing.ambiguity()
        {
            return Err(refuse_invalid(cause));
        }
        let continued = former.filter(|former| {
            former.definition.timing == definition.timing && former.definition.fires_on == definition.fires_on
        });
        if continued.is_none() && times.next(now_ms).is_none() {
            return Err(refuse_invalid("its cron expression matches no future time".to_owned()));
        }
        let schedule = Schedule {
            id: former.map_or_else(|| core.unique_ids.next(now_ms).as_str().to_owned(), |former| former.id.clone()),
            topic: topic.to_owned(),
            since_ms: continued.map_or(now_ms, |former| former.since_ms),
            is_paused: former.is_some_and(|former| former.is_paused),
            definition,
        };
        let refuse_for = |refusal: Refusal| match refusal.code {
            response_code::TOPIC_NOT_EXIST => refuse(refusal.code, "the topic does not exist there; create it first"),
            code => refuse(code, &refusal.remark),
        };
        if former != Some(&schedule) {
            check_room(plans, name, &schedule).map_err(refuse_for)?;
        }
        if schedule.definition.fires_on.is_none() {
            check_sendable(core, &schedule).map_err(refuse_for)?;
        }
        Ok(Some(schedule))
    })?;
    let then = core.meta.after_routes(then);
    let (meta, then) = (Arc::clone(&core.meta), core.writer.confirming(then));
    core.meta.topics.when_written(Box::new(move |written| match written {
        Ok(()) => meta.schedules.when_written(then),
        failed => then(failed),
    }));
    Ok(())
}

/// Pauses or resumes a schedule. The times in between are not due.
pub fn set_paused(core: &Core, name: &str, is_paused: bool, then: Written) -> Result<(), Refusal> {
    change(core, name, |plans, now_ms| {
        let former = &*plans.get(name).ok_or_else(|| not_found(core, name))?.schedule;
        let since_ms = if former.is_paused == is_paused { former.since_ms } else { now_ms.max(former.since_ms) };
        Ok(Some(Schedule { since_ms, is_paused, ..former.clone() }))
    })?;
    core.meta.schedules.when_written(core.writer.confirming(then));
    Ok(())
}

/// Deletes a schedule, if it exists.
pub fn delete(core: &Core, name: &str, then: Written) -> Result<(), Refusal> {
    change(core, name, |_, _| Ok(None))?;
    core.meta.creators.put(Kind::Schedule, name, None);
    core.meta.schedules.when_written(core.writer.confirming(then));
    Ok(())
}

/// The topic whose permissions cover a schedule; `None` if there is no such schedule.
pub fn topic_of(core: &Core, name: &str) -> Option<String> {
    core.meta.schedules.get(name).map(|schedule| schedule.topic.clone())
}

fn not_found(core: &Core, name: &str) -> Refusal {
    invalid(format!("broker {} has no schedule {}", core.meta.config().broker_name, excerpt(name)))
}

fn check(core: &Core, name: &str, topic: &str, definition: &Definition) -> Result<(), String> {
    names::validate_schedule(name)?;
    names::validate_topic(topic)?;
    definition.fires_on.as_deref().map_or(Ok(()), |broker| {
        names::validate_own(broker).map_err(|cause| format!("the name of its broker is invalid: {cause}"))
    })?;
    if topic.starts_with('%') || core.meta.topics.is_system_topic(topic) {
        return Err("retry, dead letter and system topics cannot have schedules".to_owned());
    }
    if let Some(group) = &definition.wait_for {
        names::validate_group(group)?;
        if definition.catch_up == CatchUp::All {
            return Err("a schedule that waits for a group cannot also catch up on all times".to_owned());
        }
        if !core.store.config().message_index_enable {
            return Err("to wait for a group it needs the key index; set messageIndexEnable=true".to_owned());
        }
    }
    let (bytes, max) = (definition.message.bytes(), limits::MAX_SCHEDULE_MESSAGE_BYTES);
    if bytes > max {
        return Err(format!(
            "its body and properties have {bytes} bytes, and the limit is {max}; send a reference instead"
        ));
    }
    check_properties(&definition.message)
}

fn check_room(plans: &Plans, name: &str, schedule: &Schedule) -> Result<(), Refusal> {
    let others = || plans.iter().filter(|(other, _)| *other != name).map(|(_, plan)| &*plan.schedule);
    limits::check(others().count() + 1, limits::MAX_SCHEDULES, "schedules")?;
    let bytes = others().chain([schedule]).map(|schedule| schedule.definition.message.bytes()).sum();
    limits::check(bytes, limits::MAX_SCHEDULE_TABLE_BYTES, "bytes in the messages of all schedules")
}

/// Replaces an entry by what `edit` returns. What is due fires first, so the outcome does not depend on when the service last ran.
fn change(
    core: &Core,
    name: &str,
    edit: impl FnOnce(&Plans, i64) -> Result<Option<Schedule>, Refusal>,
) -> Result<(), Refusal> {
    check_may_block()?;
    core.writer.check_confirmable()?;
    let mut plans = core.scheduler.lock(&core.writer)?;
    let now_ms = core.clock.now_ms();
    let edited = edit(&plans, now_ms)?.map(Arc::new);
    if plans.get(name).map(|plan| &plan.schedule) == edited.as_ref() {
        return Ok(());
    }
    // Its runs would count from a time that may be behind, and so be made up for as soon as that is corrected.
    if edited.is_some() && core.writer.awaits_time() {
        let broker = &core.config().broker_name;
        let remark = format!(
            "broker {broker} cannot set schedule {name} while its time is in doubt; synchronize the replicas' clocks, or start \
             another replica"
        );
        return Err(Refusal::new(response_code::SERVICE_NOT_AVAILABLE, remark));
    }
    let mut former = plans.remove(name);
    if let Some(former) = &mut former {
        fire_due(core, name, former, now_ms);
    }
    core.meta.schedules.put(name, edited.clone());
    if let Some(schedule) = edited {
        if let Some(former) = former.as_ref().filter(|former| former.schedule.since_ms != schedule.since_ms) {
            report_overdue(core, name, former, now_ms);
        }
        let plan = match former {
            Some(former) => former.changed_to(schedule, now_ms),
            None => Plan::new(schedule, None),
        };
        plans.insert(name.to_owned(), plan);
    }
    drop(plans);
    core.scheduler.wake_service();
    Ok(())
}

/// Reports the times of a blocked schedule that a pause or a new timing gives up.
fn report_overdue(core: &Core, name: &str, plan: &Plan, now_ms: i64) {
    let Some(times) = plan.schedule.definition.timing.parse().ok().filter(|_| plan.is_due(now_ms)) else { return };
    let (count, failure) = (times.count(plan.done_ms(), now_ms), plan.failure.as_deref().unwrap_or_default());
    core.scheduler.missed.fetch_add(count, Ordering::Relaxed);
    let cause = format!("schedule {name} was paused or got another timing while it could not fire: {failure}");
    let topic = &plan.schedule.topic;
    core.stats.health.report_dropped(topic, count, &cause, || core.meta.topics.contains(topic));
}
