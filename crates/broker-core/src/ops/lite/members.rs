//! The members of a lite group, and their subscriptions (`LiteSubscriptionCtlProcessor.java`, `LiteSubscriptionRegistryImpl.java`).
//!
//! Apache's broker keeps only the names that hash to it. This one keeps all, so that a name may move to it.

use std::collections::HashSet;
use std::sync::Arc;

use rocketmq_codec::body::SubscriptionGroupConfig;
use rocketmq_codec::header::NotifyUnsubscribeLiteRequestHeader;
use rocketmq_codec::{Refusal, response_code};
use serde::Deserialize;
use smol_str::SmolStr;

use crate::clients::channel::{ClientChannel, Notification, refuse_id_of_another_user};
use crate::clients::renewer::Renewer;
use crate::context::Core;
use crate::group::ReadAccess;
use crate::lanes::blocking::check_may_block;
use crate::limits::MAX_CLIENT_ID_BYTES;
use crate::lite::group::{Group, Member};
use crate::lite::state::State;
use crate::meta::lite::{LiteGroup, MemberId, new_group};
use crate::pipeline::writer::Ticket;
use crate::{limits, names};

/// What a member does with a set of names.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "SCREAMING_SNAKE_CASE")]
pub enum Action {
    /// Subscribes to them.
    PartialAdd,
    /// Drops them.
    PartialRemove,
    /// They are all that it has.
    CompleteAdd,
    /// Leaves the group.
    CompleteRemove,
}

/// Where the group continues in the names of a [`PartialAdd`](Action::PartialAdd).
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum Start {
    /// Where it is, or at the first message.
    #[default]
    Current,
    /// At the first message.
    First,
    /// After the last.
    End,
    /// At an offset.
    Offset(i64),
    /// This many messages before its offset, or before the end if it has none.
    Back(i64),
    /// At the first message stored at or after a time, in milliseconds since the epoch.
    Time(i64),
}

/// A change of a member's subscriptions.
#[derive(Debug, Clone, Copy)]
pub struct Subscribing<'a> {
    /// Where the member hears that it has lost a name.
    pub channel: &'a Arc<dyn ClientChannel>,
    /// The parent topic.
    pub parent: &'a str,
    /// The consumer group.
    pub group: &'a str,
    /// The member's client id.
    pub client: &'a str,
    /// What it does.
    pub action: Action,
    /// The lite topics.
    pub names: &'a [String],
    /// See [`Start`].
    pub start: Start,
}

impl Subscribing<'_> {
    /// Whether it may search the index and the archive, and so fails on an event loop.
    pub fn searches(&self) -> bool {
        self.action == Action::PartialAdd && !matches!(self.start, Start::Current | Start::End)
    }
}

/// The members that have lost a name to another.
type Displaced = Vec<(SmolStr, SmolStr)>;

fn invalid(remark: String) -> Refusal {
    Refusal::new(response_code::INVALID_PARAMETER, remark)
}

/// The group of a lite consumer. A missing one is created for this parent if `autoCreateSubscriptionGroup` allows it.
pub fn find_or_create(core: &Core, group: &str, parent: &str) -> Option<Arc<SubscriptionGroupConfig>> {
    core.meta.groups.find_or(group, || new_group(group, parent))
}

/// Checks that a group may read the lite topics of a parent.
pub(super) fn check_read(core: &Core, group: &str, parent: &str) -> Result<ReadAccess, Refusal> {
    if !core.meta.topics.find(parent)?.is_lite() {
        return Err(invalid(format!("topic {parent} has no lite topics: set its attribute message.type to LITE")));
    }
    find_or_create(core, group, parent);
    let reader = core.groups.check_read(group, parent, None)?;
    check_binding(&reader.group, parent).map(|()| reader)
}

/// Refuses a group that is not for the lite topics of this parent.
pub fn check_binding(config: &SubscriptionGroupConfig, parent: &str) -> Result<(), Refusal> {
    let group = &config.group_name;
    match LiteGroup::of(config) {
        Some(lite) if lite.parent == parent => Ok(()),
        Some(lite) => {
            Err(invalid(format!("group {group} consumes the lite topics of {}, not of {parent}", lite.parent)))
        }
        None => Err(invalid(format!(
            "group {group} does not consume lite topics: set its attribute lite.bind.topic to {parent}, or use a new group"
        ))),
    }
}

/// Refuses a request in the name of a member that another user has connected.
pub(super) fn check_id(
    of_group: &Group,
    (group, client): (&str, &str),
    channel: &dyn ClientChannel,
) -> Result<(), Refusal> {
    let member = of_group.members.get(client).and_then(|member| member.channel.as_ref());
    refuse_id_of_another_user(member, channel, (group, client))
}

/// The member, which has just shown that it is alive.
pub(super) fn touch<'g>(
    core: &Core,
    group: &'g mut Group,
    client: &str,
    channel: &Arc<dyn ClientChannel>,
) -> Result<&'g mut Member, Refusal> {
    if !group.members.contains_key(client) {
        if !(1..=MAX_CLIENT_ID_BYTES).contains(&client.len()) {
            return Err(invalid(format!("a client id has 1 to {MAX_CLIENT_ID_BYTES} bytes")));
        }
        limits::check(group.members.len() + 1, limits::MAX_LITE_MEMBERS, "members of a lite group")?;
    }
    let member = group.members.entry(client.into()).or_default();
    member.seen = core.clock.uptime();
    // A held pop may get here after its connection was forgotten.
    if channel.is_open() {
        member.channel = Some(Arc::clone(channel));
    }
    member.renewer = Some(Renewer::new(&**channel, &**core.connection_clock()));
    Ok(member)
}

/// Changes the subscriptions of a member. Respond when the ticket allows it.
pub fn subscribe(core: &Core, request: &Subscribing<'_>) -> Result<Ticket, Refusal> {
    let Subscribing { parent, group, action, .. } = *request;
    let is_add = matches!(action, Action::PartialAdd | Action::CompleteAdd);
    let config = if is_add {
        request.names.iter().try_for_each(|name| names::validate_lite_topic(name)).map_err(invalid)?;
        let refused = |refusal: Refusal| match refusal.code {
            response_code::NO_PERMISSION => Refusal::new(response_code::ILLEGAL_OPERATION, refusal.remark),
            _ => refusal,
        };
        check_read(core, group, parent).map_err(refused)?.group
    } else {
        // There is nothing to leave then.
        let config = core.meta.groups.get(group).filter(|_| core.writer.lite.is_active());
        let Some(config) = config else { return Ok(Ticket::default()) };
        check_binding(&config, parent).map(|()| config)?
    };
    let Some(lite) = LiteGroup::of(&config) else { return Ok(Ticket::default()) };
    if lite.is_wildcard() && is_add && (action == Action::PartialAdd || !request.names.is_empty()) {
        let remark =
            format!("group {group} has lite.sub.wildcard, so it gets all lite topics and cannot subscribe to some");
        return Err(Refusal::new(response_code::ILLEGAL_OPERATION, remark));
    }
    core.writer.check_confirmable()?;
    let mut names: Vec<SmolStr> = request.names.iter().map(Into::into).collect();
    names.sort_unstable();
    names.dedup();
    let floors = floors(core, request, &names)?;
    let no_pops = core.groups.pop_locks.lock(group, parent);
    let changed = core.writer.lite.serve(|state| {
        core.writer.log_lite(state)?;
        let offsets: Vec<_> =
            names.iter().zip(floors).map(|(name, floor)| offset_of(state, request, name, floor?)).collect();
        let displaced = change(core, state, request, lite, &names)?;
        let (of_parent, called) = state.parent(parent);
        for (name, offset) in names.iter().zip(offsets) {
            offset.into_iter().for_each(|offset| of_parent.seek(group, name, offset, called));
        }
        let members = &of_parent.group(group).members;
        let channels: Vec<_> = displaced.iter().map(|(client, _)| members.get(client)?.channel.clone()).collect();
        Ok::<_, Refusal>((displaced, channels, core.writer.log_lite(state)))
    });
    drop(no_pops);
    core.waiters.wake_called(&mut Vec::new());
    let (displaced, channels, logged) = changed??;
    // One that misses this hears it again when it sends its complete set.
    for ((client, name), channel) in displaced.iter().zip(channels) {
        let (client_id, consumer_group, lite_topic) = (client.as_str().into(), group.into(), name.as_str().into());
        let header = NotifyUnsubscribeLiteRequestHeader { client_id, consumer_group, lite_topic };
        channel.inspect(|channel| channel.notify(&Notification::LiteTopicTaken(header)));
    }
    // It may repeat one that is not confirmed yet.
    logged.map(|_| core.writer.ticket(core.store.max_physical_offset()))
}

fn change(
    core: &Core,
    state: &mut State,
    request: &Subscribing<'_>,
    lite: LiteGroup<'_>,
    names: &[SmolStr],
) -> Result<Displaced, Refusal> {
    let Subscribing { parent, group, client, action, .. } = *request;
    check_id(state.parent(parent).0.group(group), (group, client), &**request.channel)?;
    if action == Action::CompleteRemove {
        state.remove_member(MemberId { parent, group, client });
        return Ok(Displaced::new());
    }
    let subscriptions: usize = state.groups().map(Group::subscriptions).sum();
    let of_group = state.parent(parent).0.group(group);
    let held = &touch(core, of_group, client, request.channel)?.names;
    let (mut added, mut removed) = (Vec::new(), Vec::new());
    match action {
        Action::PartialRemove => removed.extend(names.iter().filter(|name| held.contains(*name)).cloned()),
        _ => added.extend(names.iter().filter(|name| !held.contains(*name)).cloned()),
    }
    if action == Action::CompleteAdd {
        let kept: HashSet<_> = names.iter().collect();
        removed.extend(held.iter().filter(|name| !kept.contains(name)).cloned());
    }
    let (held, mut displaced, mut lost) = (held.len(), Displaced::new(), Displaced::new());
    if lite.is_exclusive() && action == Action::CompleteAdd {
        let taken = added.extract_if(.., |name| !of_group.subscribers(name).is_empty());
        lost.extend(taken.map(|name| (client.into(), name)));
    } else if lite.is_exclusive() && action == Action::PartialAdd {
        for name in names {
            let others = of_group.subscribers(name).iter().filter(|other| *other != client);
            displaced.extend(others.map(|other| (other.clone(), name.clone())));
        }
    }
    if added.len() > removed.len() {
        let more = added.len() - removed.len();
        check_quota(held + more, lite.quota(), format_args!("a member of group {group}"), "lite.sub.client.quota")?;
        let (count, limit) =
            (subscriptions + more - displaced.len().min(more), core.meta.config().max_lite_subscription_count);
        check_quota(count, limit, format_args!("all members together"), "maxLiteSubscriptionCount")?;
    }
    for (other, name) in &displaced {
        state.unsubscribe(MemberId { parent, group, client: other }, std::slice::from_ref(name));
    }
    state.unsubscribe(MemberId { parent, group, client }, &removed);
    state.subscribe(MemberId { parent, group, client }, &added);
    let (of_parent, called) = state.parent(parent);
    let unsubscribed = removed.iter().filter(|_| action == Action::PartialRemove && lite.rewinds_when_unsubscribed());
    for name in displaced.iter().filter(|_| lite.rewinds_when_displaced()).map(|(_, name)| name).chain(unsubscribed) {
        let first = of_parent.topics.get(&**name).map_or(0, |topic| topic.span.first);
        of_parent.seek(group, name, first, called);
    }
    let of_group = of_parent.group(group);
    added.iter().for_each(|name| of_group.offer(name, called));
    displaced.append(&mut lost);
    Ok(displaced)
}

fn check_quota(count: usize, limit: usize, who: std::fmt::Arguments<'_>, setting: &str) -> Result<(), Refusal> {
    if count > limit {
        let remark = format!("{who} may subscribe to {limit} lite topics; unsubscribe from some, or raise {setting}");
        return Err(Refusal::new(response_code::LITE_SUBSCRIPTION_QUOTA_EXCEEDED, remark));
    }
    Ok(())
}

/// The least offset at which a subscription can start in a name.
struct Floor {
    offset: i64,
    /// Of the name's last record then. A lite topic that begins after it is another one.
    last_position: i64,
}

/// One for each name with messages, unless the group stays where it is. It takes no lock that a pop needs while it searches.
fn floors(core: &Core, request: &Subscribing<'_>, names: &[SmolStr]) -> Result<Vec<Option<Floor>>, Refusal> {
    let (lite, Subscribing { parent, action, start, .. }) = (&core.writer.lite, *request);
    if action != Action::PartialAdd || start == Start::Current {
        return Ok(Vec::new());
    }
    if let Start::Offset(number @ ..0) | Start::Back(number @ ..0) | Start::Time(number @ ..0) = start {
        return Err(invalid(format!("the offset option of a subscription cannot be {number}")));
    }
    if request.searches() {
        check_may_block()?;
    }
    let floor = |name: &SmolStr| {
        let Some(span) = lite.serve(|state| state.span(parent, name))? else { return Ok(None) };
        let offset = match start {
            Start::End => span.next,
            Start::Time(time_ms) => lite.reader(parent, name, span).first_at(time_ms)?,
            _ => lite.reader(parent, name, span).min_offset()?,
        };
        Ok(Some(Floor { offset, last_position: span.last_position }))
    };
    names.iter().map(floor).collect()
}

/// `None` for a name that has expired since the search. Like one without messages, it starts at its first.
fn offset_of(state: &mut State, request: &Subscribing<'_>, name: &str, floor: Floor) -> Option<i64> {
    let (parent, _) = state.parent(request.parent);
    let number = parent.group(request.group).number;
    let topic = parent.topics.get(name).filter(|topic| topic.span.first_position <= floor.last_position)?;
    let offset = match request.start {
        Start::Offset(offset) => offset,
        Start::Back(count) => topic.offset(number).unwrap_or(topic.span.next) - count,
        Start::Current | Start::First | Start::End | Start::Time(_) => 0,
    };
    Some(offset.max(floor.offset).min(topic.span.next))
}

/// Offers a group's members all their names again. No name is ever left behind, so this only costs time.
pub fn dispatch_again(core: &Core, group: &str, parent: &str) -> Result<(), Refusal> {
    check_read(core, group, parent)?;
    core.writer.lite.serve(|state| {
        let (parent, called) = state.parent(parent);
        parent.group(group).offer_all(called);
    })?;
    core.waiters.wake_called(&mut Vec::new());
    Ok(())
}
