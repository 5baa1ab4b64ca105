//! The master's service for lite topics: logs offsets, opens names whose invisible time has passed, and removes what has expired
//! (`LiteLifecycleManager.java`).

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use rocketmq_codec::Refusal;
use rocketmq_codec::message::lite;
use smol_str::SmolStr;

use crate::context::Core;
use crate::error::store_error;
use crate::event::BrokerEvent;
use crate::group::gaps::Gap;
use crate::lite::state::{Parent, State};
use crate::lite::topic::Span;
use crate::meta::lite::{MemberId, expiration_minutes};
use crate::pipeline::writer::Ticket;
use crate::services::runner::Attempt;

/// How long a change that no response waits for may be missing from the log, and how much later than asked a name
/// may open.
const ROUND: Duration = Duration::from_millis(100);
/// A round comes early for a rate, but not sooner than this, because each one appends to the log.
const SHORTEST_ROUND: Duration = Duration::from_millis(10);
const MEMBER_CHECK: Duration = Duration::from_secs(1);

pub(crate) fn service(core: &Arc<Core>) -> impl FnMut(bool) -> Attempt<Duration> + use<> {
    let (core, mut expired_at, mut members_checked_at) = (Arc::downgrade(core), None, Duration::ZERO);
    move |is_last| {
        let Some(core) = core.upgrade() else { return Ok(Duration::MAX) };
        let Some(since) = core.writer.lite.serving_since() else { return Ok(Duration::MAX) };
        if is_last {
            // A replica's last records would not reach the others. The checkpoint has the offsets anyway.
            return Ok(if core.meta.config().replication.is_enabled() { ROUND } else { log(&core).map(|_| ROUND)? });
        }
        let now = core.clock.uptime();
        if expired_at.is_none() {
            take_over_from_apache(&core)?;
            core.writer.lite.serve(|state| time_waits(&core, state))?;
        }
        if now >= *expired_at.get_or_insert(now) + Duration::from_millis(core.meta.config().lite_ttl_check_interval) {
            let is_settled = now - since >= Duration::from_millis(core.meta.config().min_lite_ttl);
            parents(&core).iter().try_for_each(|parent| expire(&core, parent, is_settled))?;
            core.writer.lite.serve(|state| state.drop_unused_groups(|group| core.meta.groups.get(group).is_some()))?;
            expired_at = Some(now);
        }
        if now >= members_checked_at + MEMBER_CHECK {
            core.writer.lite.serve(|state| drop_silent_members(&core, state))?;
            members_checked_at = now;
        }
        end_waits_of_removed_messages(&core)?;
        let pause = core.writer.lite.serve(|state| open_due(&core, state))?;
        core.waiters.wake_called(&mut Vec::new());
        Ok(log(&core).map(|_| pause)?)
    }
}

fn time_waits(core: &Core, state: &mut State) {
    for group in state.parents.values_mut().flat_map(|parent| parent.groups.values_mut()) {
        group.batches.time_waits(core.connection_clock().uptime(), core.clock.now_ms());
    }
}

/// Opens the names and rates whose time has come, and returns the time until the next round.
fn open_due(core: &Core, State { parents, called, .. }: &mut State) -> Duration {
    let (now, mut pause) = (core.clock.uptime(), ROUND);
    for group in parents.values_mut().flat_map(|parent| parent.groups.values_mut()) {
        if let Some(opens_at) = group.gate.rate_opens_at {
            // A rate that opens now is likely to be used up again at once.
            pause = pause.min(opens_at.saturating_sub(now));
        }
        group.gate.rate_opens_at.take_if(|opens_at| *opens_at <= now);
        group.reopen_due(core.clock.now_ms(), called);
        group.end_waits(core.connection_clock().uptime(), core.clock.now_ms(), called);
    }
    pause.max(SHORTEST_ROUND)
}

/// A wait belongs to its message. Once a purge or retention has removed that, it must not hold up the later ones.
fn end_waits_of_removed_messages(core: &Core) -> Result<(), Refusal> {
    let lite = &core.writer.lite;
    for parent in parents(core) {
        let readable_from = core.store.readable_from(&parent);
        for (group, name, span) in lite.view(|state| waits_before(state, &parent, readable_from)) {
            let first_readable = lite.reader(&parent, &name, span).min_offset()?;
            lite.serve(|state| {
                let (parent, called) = state.parent(&parent);
                let Some((of_group, topic)) = parent.groups.get(&group).zip(parent.topics.get(&*name)) else { return };
                // The message that waits may be a later one of its batch, which is still there.
                let offset = topic.start(of_group.number);
                if offset < first_readable && of_group.batches.is_waiting(&name) {
                    parent.seek(&group, &name, offset, called);
                }
            })?;
        }
    }
    Ok(())
}

/// The group, name and span of each waiting batch that begins before a position of the log.
fn waits_before(state: &State, parent: &str, position: i64) -> Vec<(SmolStr, SmolStr, Span)> {
    let mut waits = Vec::new();
    for (group, of_group) in state.parents.get(parent).into_iter().flat_map(|parent| &parent.groups) {
        for name in of_group.batches.waiting_before(position) {
            waits.extend(state.span(parent, name).map(|span| (group.clone(), name.clone(), span)));
        }
    }
    waits
}

/// Appends the offsets and batches that have changed.
fn log(core: &Core) -> Result<Ticket, Refusal> {
    if core.writer.lite.serving_since().is_none() {
        return Ok(Ticket::default());
    }
    core.writer.lite.serve(|state| core.writer.log_lite(state))?
}

fn parents(core: &Core) -> Vec<SmolStr> {
    core.writer.lite.view(|state| state.parents.keys().cloned().collect())
}

fn drop_silent_members(core: &Core, state: &mut State) {
    let timeout = Duration::from_millis(core.meta.config().lite_subscription_check_timeout_mills);
    let (now, mut silent) = (core.clock.uptime(), Vec::new());
    for (parent, Parent { groups, .. }) in &state.parents {
        for (group, client, member) in
            groups.iter().flat_map(|(group, of)| of.members.iter().map(move |(id, it)| (group, id, it)))
        {
            let time_to_renew = || member.renewer.as_ref()?.time_left(timeout, &**core.connection_clock());
            if now.saturating_sub(member.seen) > timeout && time_to_renew().is_none() {
                silent.push([parent.clone(), group.clone(), client.clone()]);
            }
        }
    }
    for [parent, group, client] in silent {
        tracing::debug!(%parent, %group, %client, "a silent member of a lite group loses its subscriptions");
        state.remove_member(MemberId { parent: &parent, group: &group, client: &client });
    }
    state.drop_unused_parents();
}

/// The position before which the last message of a lite topic makes it expire by the attribute of its parent.
fn idle_before(core: &Core, parent: &str) -> Result<i64, Refusal> {
    let minutes = core.meta.topics.select(parent).map_or(0, |topic| expiration_minutes(&topic.config().attributes));
    let idle_ms = minutes.unsigned_abs().saturating_mul(60_000).max(core.meta.config().min_lite_ttl);
    if minutes <= 0 || core.cluster_clock.as_ref().is_some_and(|clock| clock.is_doubtful()) {
        return Ok(0);
    }
    let kept_from_ms = core.store.kept_from_ms(core.clock.now_ms(), Duration::from_millis(idle_ms));
    core.store.position_at(parent, kept_from_ms).map_err(store_error)
}

fn names_before(core: &Core, parent: &str, position: i64) -> Vec<SmolStr> {
    let mut names = Vec::new();
    core.writer.lite.pass(parent, |of_parent, range| {
        let old = of_parent.topics[range].iter().filter(|(_, topic)| topic.span.last_position < position);
        names.extend(old.map(|(name, _)| SmolStr::from(&**name)));
    });
    names
}

/// Removes the lite topics that retention has emptied, and once the broker `is_settled` those that have been idle for too long.
fn expire(core: &Core, parent: &str, is_settled: bool) -> Result<(), Refusal> {
    let position = core.store.readable_from(parent).max(if is_settled { idle_before(core, parent)? } else { 0 });
    let names = if position > 0 { names_before(core, parent, position) } else { Vec::new() };
    let bound = core.meta.groups.lite_groups().into_iter().filter(|(_, own)| !names.is_empty() && own == parent);
    let bound: Vec<_> = bound.map(|(group, _)| (core.meta.groups.is_wildcard(&group), group)).collect();
    let mut unread = BTreeMap::new();
    let outcome = names.chunks(1_024).try_for_each(|names| {
        core.writer.lite.serve(|state| {
            core.writer.log_lite(state)?;
            let (of_parent, _) = state.parent(parent);
            let names = names
                .iter()
                .filter(|name| count_unread(core, (parent, of_parent), (name, position), &bound, &mut unread));
            let names: Vec<_> = names.cloned().collect();
            state.expire(parent, &names, core.store.max_physical_offset());
            core.writer.log_lite(state).map(drop)
        })?
    });
    for (group, count) in unread.into_iter().filter(|(_, count)| *count > 0) {
        let (topic, group) = (parent.to_owned(), group.to_owned());
        core.meta.config().events.emit(BrokerEvent::LiteTopicsExpired { topic, group, count });
    }
    outcome
}

/// Returns whether a lite topic can go. What it has left counts for the groups that follow it, or for all if none does.
fn count_unread<'g>(
    core: &Core,
    (parent_name, parent): (&str, &Parent),
    (name, position): (&str, i64),
    bound: &'g [(bool, String)],
    unread: &mut BTreeMap<&'g str, i64>,
) -> bool {
    let Some(topic) = parent.topics.get(name).filter(|topic| topic.span.last_position < position) else { return false };
    if parent.groups.values().any(|group| group.batches.is_closed(name)) {
        return false;
    }
    let follows = |(is_wildcard, group): &&(bool, String)| {
        *is_wildcard || parent.groups.get(&**group).is_some_and(|group| group.follows(name, topic))
    };
    let is_followed = bound.iter().any(|group| follows(&group));
    for (_, group) in bound.iter().filter(|group| !is_followed || follows(group)) {
        let offset = parent.groups.get(&**group).map_or(topic.span.first, |group| topic.start(group.number));
        *unread.entry(group).or_default() += topic.span.next - offset;
        if is_followed && offset < topic.span.next {
            core.groups.gaps.keep(group, Gap::in_lite_topic(parent_name, name, offset..topic.span.next));
        }
    }
    true
}

/// Apache's broker keeps the offsets in lite topics with all others, and removes an expired one without a trace in the log.
fn take_over_from_apache(core: &Core) -> Result<(), Refusal> {
    let (offsets, lite) = (&core.meta.offsets, &core.writer.lite);
    let pairs: Vec<_> = offsets.pairs().filter(|(_, queue)| queue.starts_with(lite::QUEUE_PREFIX)).collect();
    if pairs.is_empty() {
        return Ok(());
    }
    lite.serve(|state| {
        for (group, queue) in &pairs {
            let Some(((parent, name), offset)) = lite::split_queue_name(queue).zip(offsets.query(group, queue, 0))
            else {
                continue;
            };
            let (parent, _) = state.parent(parent);
            let number = parent.group(group).number;
            if parent.topics.get(name).is_some_and(|topic| topic.offset(number) < Some(offset)) {
                parent.commit(group, &name.into(), offset);
            }
        }
        core.writer.log_lite(state)
    })??;
    for parent in parents(core) {
        let mut names = names_before(core, &parent, idle_before(core, &parent)?);
        names.retain(|name| core.store.queues_of(&lite::queue_name(&parent, name)).is_empty());
        lite.serve(|state| state.expire(&parent, &names, core.store.max_physical_offset()))?;
    }
    log(core)?;
    pairs.iter().for_each(|(group, queue)| offsets.clean_pair(group, queue));
    Ok(())
}
