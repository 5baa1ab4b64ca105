//! Lite topics and their groups, as tools show them (`LiteManagerProcessor.java`). What passes over all lite topics blocks.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet, BinaryHeap, HashMap};
use std::sync::Arc;

use rocketmq_auth::{Actions, Resource};
use rocketmq_codec::body::SubscriptionGroupConfig;
use rocketmq_codec::message::lite::queue_name;
use rocketmq_codec::{Refusal, excerpt, response_code};
use serde::Serialize;
use serde_json::{Value, json};
use smol_str::SmolStr;

use crate::clients::channel::ClientChannel;
use crate::context::Core;
use crate::limits;
use crate::lite::batches::Batch;
use crate::lite::failures::KeptFailure;
use crate::lite::group::Group;
use crate::lite::state::Parent;
use crate::lite::topic::{LiteTopic, Span};
use crate::meta::lite::{LiteGroup, MemberId, expiration_minutes};
use crate::meta::topic::Topic;

/// Names in one response.
pub const MAX_LISTED: usize = 10_000;
/// In how many names one measurement looks for the end of the expired messages. A master remembers what it has found.
const MAX_SEARCHED: usize = 1_024;

fn parent_topic(core: &Core, parent: &str) -> Result<Arc<Topic>, Refusal> {
    let topic = core.meta.topics.find(parent)?;
    let remark = || format!("topic {parent} has no lite topics: its attribute message.type is not LITE");
    topic.is_lite().then_some(topic).ok_or_else(|| Refusal::new(response_code::INVALID_PARAMETER, remark()))
}

/// The parent of a lite group.
pub fn parent_of(core: &Core, group: &str) -> Result<String, Refusal> {
    let missing = || {
        Refusal::new(
            response_code::SUBSCRIPTION_GROUP_NOT_EXIST,
            format!("Group [{group}] not exist.", group = excerpt(group)),
        )
    };
    let config = core.meta.groups.get(group).ok_or_else(missing)?;
    let ordinary = || Refusal::new(response_code::INVALID_PARAMETER, format!("Group [{group}] is not a LITE group."));
    LiteGroup::of(&config).map(|lite| lite.parent.to_owned()).ok_or_else(ordinary)
}

/// The lite groups of a parent.
pub(super) fn bound_groups(core: &Core, parent: &str) -> BTreeSet<String> {
    let groups = if core.writer.lite.is_active() { core.meta.groups.lite_groups() } else { Vec::new() };
    groups.into_iter().filter(|(_, own)| own == parent).map(|(group, _)| group).collect()
}

/// A lite group that looks at the lite topics of its parent.
struct Viewer {
    group: String,
    is_wildcard: bool,
    /// Retention has taken the messages before this position.
    start: i64,
}

impl Viewer {
    fn of(core: &Core, config: &SubscriptionGroupConfig, parent: &str) -> Option<Self> {
        let is_wildcard = LiteGroup::of(config).filter(|lite| lite.parent == parent)?.is_wildcard();
        Some(Self { group: config.group_name.clone(), is_wildcard, start: core.store.readable_from(parent) })
    }

    fn named(core: &Core, group: &str, parent: &str) -> Option<Self> {
        Self::of(core, &*core.meta.groups.get(group)?, parent)
    }

    /// The offset at which it continues; `None` unless it follows that name.
    fn offset(&self, parent: &Parent, name: &str, topic: &LiteTopic) -> Option<i64> {
        let group = parent.groups.get(&*self.group);
        let offset = group.map_or(topic.span.first, |group| topic.start(group.number).max(topic.span.first));
        let offset = if topic.span.last_position < self.start { topic.span.next } else { offset };
        (self.is_wildcard || group.is_some_and(|group| group.follows(name, topic))).then_some(offset)
    }
}

/// Keeps the `limit` least items.
struct Least<T> {
    heap: BinaryHeap<T>,
    limit: usize,
}

impl<T: Ord> Least<T> {
    fn new(limit: usize) -> Self {
        Self { heap: BinaryHeap::new(), limit }
    }

    fn add(&mut self, item: T) {
        self.heap.push(item);
        if self.heap.len() > self.limit {
            self.heap.pop();
        }
    }
}

/// Span and offset of a name that lags.
type Lagging = (SmolStr, [i64; 4], i64);

/// A group on all lite topics that it follows.
#[derive(Debug, Clone, Copy, Default)]
pub(super) struct Progress {
    /// The sum of their ends.
    pub(super) end: i64,
    pub(super) lag: i64,
    pub(super) in_flight: i64,
    /// The lag of the names that wait after a hand-back, which no member could take.
    pub(super) postponed: i64,
    /// The unconsumed messages that retention has deleted, and that no pop has passed yet. They are not in the lag.
    pub(super) expired: i64,
    /// Store time of the oldest unconsumed message, among the names whose last messages are the oldest.
    pub(super) oldest_ms: Option<i64>,
    /// The same without the names that wait after a hand-back.
    pub(super) oldest_due_ms: Option<i64>,
}

/// What a group has in the names that were added so far.
struct Tally {
    viewer: Viewer,
    progress: Progress,
    largest: Least<(Reverse<i64>, Lagging)>,
    oldest_due: Least<(i64, Lagging)>,
    oldest_postponed: Least<(i64, Lagging)>,
    /// The names that begin before the readable part of the parent, and whether they wait after a hand-back.
    partly_expired: Least<(i64, Lagging, bool)>,
}

impl Tally {
    /// It keeps `count` names for each of its lists.
    fn new(viewer: Viewer, count: usize) -> Self {
        let (oldest_due, oldest_postponed) = (Least::new(count.max(16)), Least::new(count.max(16)));
        let (largest, partly_expired) = (Least::new(count), Least::new(MAX_SEARCHED));
        Self { viewer, progress: Progress::default(), largest, oldest_due, oldest_postponed, partly_expired }
    }

    fn add(&mut self, parent: &Parent, name: &str, topic: &LiteTopic) {
        let (Some(offset), span) = (self.viewer.offset(parent, name, topic), topic.span) else { return };
        let group = parent.groups.get(&*self.viewer.group);
        self.progress.end += span.next;
        // A group that has never popped has missed nothing.
        self.progress.expired += group.map_or(0, |group| offset - topic.start(group.number));
        self.progress.lag += span.next - offset;
        if offset < span.next {
            // The position of the message at the offset would take a read, so it is estimated.
            let share = (offset - span.first) as f64 / (span.next - 1 - span.first).max(1) as f64;
            let position = span.first_position + ((span.last_position - span.first_position) as f64 * share) as i64;
            let lagging: Lagging = (name.into(), span.into(), offset);
            self.largest.add((Reverse(span.next - offset), lagging.clone()));
            let is_waiting = group.is_some_and(|group| group.batches.is_waiting(name));
            if span.first_position < self.viewer.start {
                self.partly_expired.add((position, lagging.clone(), is_waiting));
            }
            if is_waiting {
                self.progress.postponed += span.next - offset;
                self.oldest_postponed.add((position, lagging));
            } else {
                self.oldest_due.add((position, lagging));
            }
        }
    }

    /// Takes the messages out of the lag that have expired at the start of their names, which only a read shows.
    fn find_expired(&mut self, core: &Core, parent: &str) -> Result<(), Refusal> {
        let lite = &core.writer.lite;
        let has_popped =
            lite.view(|state| state.parents.get(parent).is_some_and(|it| it.groups.contains_key(&*self.viewer.group)));
        for (_, (name, span, offset), is_waiting) in self.partly_expired.heap.drain() {
            let mut reader = lite.reader(parent, &name, span.into());
            // That is one read, and the search takes many.
            if reader.stamp(offset)?.is_some() {
                continue;
            }
            let count = (reader.min_offset()? - offset).max(0);
            self.progress.lag -= count;
            if is_waiting {
                self.progress.postponed -= count;
            }
            if has_popped {
                self.progress.expired += count;
            }
        }
        Ok(())
    }
}

/// Adds the names that each group follows. All groups share one pass, and only a wildcard group looks at every name.
fn add_names(core: &Core, parent: &str, tallies: &mut [Tally]) {
    let (wildcards, others): (Vec<_>, Vec<_>) = (0..tallies.len()).partition(|at| tallies[*at].viewer.is_wildcard);
    core.writer.lite.pass(parent, |of_parent, range| {
        let with_group =
            |at: &usize| of_parent.groups.get(&*tallies[*at].viewer.group).map(|it| (it.number, (*at, it)));
        let by_number: HashMap<_, _> = others.iter().filter_map(with_group).collect();
        for (name, topic) in &of_parent.topics[range] {
            let with_offset = topic.groups().filter_map(|number| by_number.get(&number));
            let unsubscribed = with_offset.filter(|(_, group)| group.subscribers(name).is_empty()).map(|(at, _)| at);
            wildcards.iter().chain(unsubscribed).for_each(|at| tallies[*at].add(of_parent, name, topic));
        }
    });
    for at in others {
        core.writer.lite.view(|state| {
            let of_parent = state.parents.get(parent)?;
            for name in of_parent.groups.get(&*tallies[at].viewer.group)?.names() {
                of_parent.topics.get(&**name).inspect(|topic| tallies[at].add(of_parent, name, topic));
            }
            Some(())
        });
    }
}

/// Also returns the `count` names with the largest lag, and those that have waited longest.
fn measure(core: &Core, viewer: Viewer, parent: &str, count: usize) -> Result<(Progress, [Vec<LagInfo>; 2]), Refusal> {
    let mut tallies = [Tally::new(viewer, count)];
    add_names(core, parent, &mut tallies);
    let [tally] = tallies;
    complete(core, tally, parent)
}

/// Adds what is in flight, and the times, which take reads.
fn complete(core: &Core, mut tally: Tally, parent: &str) -> Result<(Progress, [Vec<LagInfo>; 2]), Refusal> {
    tally.find_expired(core, parent)?;
    let Tally { viewer, mut progress, largest, oldest_due, oldest_postponed, .. } = tally;
    let count = largest.limit;
    let in_flight = |group: &Group| group.batches.leased_messages();
    let in_flight = core.writer.lite.view(|state| state.parents.get(parent)?.groups.get(&*viewer.group).map(in_flight));
    progress.in_flight = (in_flight.unwrap_or(0) as i64).min(progress.lag - progress.postponed);
    let info = |(name, span, offset): Lagging| {
        let mut reader = core.writer.lite.reader(parent, &name, span.into());
        let offset = offset.max(reader.min_offset()?);
        let (lag_count, earliest_unconsumed_timestamp) =
            (reader.span.next - offset, reader.stamp(offset)?.map_or(-1, |it| it.1));
        Ok(LagInfo { lite_topic: name, lag_count, earliest_unconsumed_timestamp })
    };
    let largest = largest.heap.into_sorted_vec().into_iter().map(|(_, it)| info(it)).collect::<Result<_, Refusal>>()?;
    let with_times = |names: Least<(i64, Lagging)>| {
        let mut infos: Vec<_> = names.heap.into_iter().map(|(_, it)| info(it)).collect::<Result<_, Refusal>>()?;
        infos.retain(|info| info.earliest_unconsumed_timestamp >= 0);
        Ok::<_, Refusal>(infos)
    };
    let mut oldest = with_times(oldest_due)?;
    progress.oldest_due_ms = oldest.iter().map(|info| info.earliest_unconsumed_timestamp).min();
    oldest.extend(with_times(oldest_postponed)?);
    oldest.sort_by_key(|info| info.earliest_unconsumed_timestamp);
    progress.oldest_ms = oldest.first().map(|info| info.earliest_unconsumed_timestamp);
    oldest.truncate(count);
    Ok((progress, [largest, oldest]))
}

/// `None` unless the group consumes the lite topics of this topic.
pub(super) fn progress(core: &Core, group: &str, topic: &str) -> Result<Option<Progress>, Refusal> {
    let viewer = core.writer.lite.is_active().then(|| Viewer::named(core, group, topic)).flatten();
    viewer.map(|viewer| Ok(measure(core, viewer, topic, 0)?.0)).transpose()
}

/// That of all lite groups, by group and parent; `None` for one whose messages cannot be read.
pub(super) fn progress_of_all(core: &Core) -> BTreeMap<(String, String), Option<Progress>> {
    let (mut by_parent, mut all) = (BTreeMap::<_, Vec<_>>::new(), BTreeMap::new());
    for (group, parent) in if core.writer.lite.is_active() { core.meta.groups.lite_groups() } else { Vec::new() } {
        let tally = Viewer::named(core, &group, &parent).map(|viewer| Tally::new(viewer, 0));
        by_parent.entry(parent).or_default().extend(tally);
    }
    for (parent, mut tallies) in by_parent {
        add_names(core, &parent, &mut tallies);
        for tally in tallies {
            all.insert(
                (tally.viewer.group.clone(), parent.clone()),
                complete(core, tally, &parent).ok().map(|it| it.0),
            );
        }
    }
    all
}

/// Whether this broker has ever had a parent.
pub fn has_lite_topics(core: &Core) -> bool {
    core.writer.lite.is_active()
}

/// `LiteLagInfo.java`.
#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct LagInfo {
    lite_topic: SmolStr,
    lag_count: i64,
    earliest_unconsumed_timestamp: i64,
}

/// `GetBrokerLiteInfoResponseBody.java`.
pub fn of_broker(core: &Core) -> Value {
    let (config, topics) = (core.meta.config(), core.meta.topics.all());
    let parents = topics.iter().filter(|topic| topic.is_lite());
    let minutes: BTreeMap<_, _> = parents.map(|it| (it.name(), expiration_minutes(&it.config().attributes))).collect();
    let mut groups: BTreeMap<_, BTreeSet<_>> = BTreeMap::new();
    for (group, parent) in core.meta.groups.lite_groups() {
        groups.entry(parent).or_default().insert(group);
    }
    let mut offsets = 0;
    for parent in minutes.keys() {
        core.writer
            .lite
            .pass(parent, |of, range| offsets += of.topics[range].values().map(LiteTopic::offset_count).sum::<usize>());
    }
    core.writer.lite.view(|state| {
        json!({
            "storeType": "default",
            "maxLmqNum": if config.enable_lmq_quota { config.max_lmq_consume_queue_num } else { limits::MAX_LITE_TOPICS },
            "currentLmqNum": state.topic_count(),
            "liteSubscriptionCount": state.groups().map(Group::subscriptions).sum::<usize>(),
            "orderInfoCount": state.groups().map(|group| group.batches.len()).sum::<usize>(),
            "cqTableSize": state.topic_count() + topics.len(),
            "offsetTableSize": offsets,
            "eventMapSize": state.groups().map(|group| group.members.len()).sum::<usize>(),
            "topicMeta": minutes,
            "groupMeta": groups,
        })
    })
}

/// `GetParentTopicInfoResponseBody.java`.
pub fn of_parent(core: &Core, parent: &str) -> Result<Value, Refusal> {
    let ttl = expiration_minutes(&parent_topic(core, parent)?.config().attributes);
    let (all, own) =
        core.writer.lite.view(|it| (it.topic_count(), it.parents.get(parent).map_or(0, |of| of.topics.len())));
    Ok(
        json!({ "topic": parent, "ttl": ttl, "groups": bound_groups(core, parent), "lmqNum": all, "liteTopicCount": own }),
    )
}

/// Min and max offset, and the store time of the last message or 0.
fn extent(core: &Core, parent: &str, name: &str, span: Span) -> Result<[i64; 3], Refusal> {
    let mut reader = core.writer.lite.reader(parent, name, span);
    Ok([reader.min_offset()?, span.next, reader.stamp(span.next - 1)?.map_or(0, |(_, stored_ms)| stored_ms)])
}

/// The lite groups of a parent whose members and lag a client may see.
fn visible_groups(core: &Core, channel: &dyn ClientChannel, parent: &str) -> BTreeSet<String> {
    let mut groups = bound_groups(core, parent);
    groups.retain(|group| channel.authorize(Resource::group(group), Actions::SUB.or(Actions::GET)).is_ok());
    groups
}

/// `GetLiteTopicInfoResponseBody.java`. A name counts as this broker's if it has messages here.
pub fn of_topic(core: &Core, channel: &dyn ClientChannel, parent: &str, name: &str) -> Result<Value, Refusal> {
    parent_topic(core, parent)?;
    let span = core.writer.lite.view(|state| state.span(parent, name));
    let mut subscribers = Vec::new();
    for viewer in visible_groups(core, channel, parent).iter().filter_map(|group| Viewer::named(core, group, parent)) {
        core.writer.lite.view(|state| {
            let Some(group) = state.parents.get(parent).and_then(|of| of.groups.get(&*viewer.group)) else { return };
            let all = (viewer.is_wildcard && !group.members.is_empty()).then_some("*");
            let clients = group.subscribers(name).iter().map(SmolStr::as_str).chain(all);
            subscribers.extend(clients.map(|client| json!({ "clientId": client, "group": viewer.group })));
        });
    }
    let [min, max, last_ms] = extent(core, parent, name, span.unwrap_or_default())?;
    Ok(json!({
        "parentTopic": parent,
        "liteTopic": name,
        "subscriber": subscribers,
        "topicOffset": { "minOffset": min, "maxOffset": max, "lastUpdateTimestamp": last_ms },
        "shardingToBroker": span.is_some() || core.neighbors().is_empty(),
    }))
}

/// `GetLiteClientInfoResponseBody.java`.
pub fn of_member(core: &Core, member: MemberId<'_>, max_count: usize) -> Result<Value, Refusal> {
    let MemberId { parent, group, client } = member;
    parent_topic(core, parent)?;
    if parent_of(core, group)? != parent {
        return Err(Refusal::new(
            response_code::INVALID_PARAMETER,
            format!("Subscription [{group}]-[{parent}] not match."),
        ));
    }
    let mut info = json!({ "parentTopic": parent, "group": group, "clientId": client, "liteTopicCount": -1 });
    core.writer.lite.view(|state| {
        let member = state.parents.get(parent)?.groups.get(group)?.members.get(client)?;
        let silent_ms = core.clock.uptime().saturating_sub(member.seen).as_millis() as i64;
        let names = member.names.iter().take(max_count.min(MAX_LISTED)).map(|name| queue_name(parent, name));
        (info["liteTopicCount"], info["liteTopicSet"]) = (member.names.len().into(), names.collect());
        (info["lastAccessTime"], info["lastConsumeTime"]) =
            ((core.clock.now_ms() - silent_ms).into(), member.consumed_ms.into());
        Some(())
    });
    Ok(info)
}

/// `GetLiteGroupInfoResponseBody.java`, for one name or for the `count` that lag most.
pub fn of_group(core: &Core, group: &str, name: Option<&str>, count: usize) -> Result<Value, Refusal> {
    let parent = parent_of(core, group)?;
    let mut info =
        json!({ "group": group, "parentTopic": parent, "totalLagCount": 0, "earliestUnconsumedTimestamp": -1 });
    let Some(viewer) = Viewer::named(core, group, &parent) else { return Ok(info) };
    let Some(name) = name else {
        let (progress, [largest, oldest]) = measure(core, viewer, &parent, count.min(MAX_LISTED))?;
        (info["totalLagCount"], info["earliestUnconsumedTimestamp"]) =
            (progress.lag.into(), progress.oldest_ms.unwrap_or(-1).into());
        (info["lagCountTopK"], info["lagTimestampTopK"]) = (json!(largest), json!(oldest));
        if progress.expired > 0 {
            info["expiredCount"] = progress.expired.into();
        }
        if progress.postponed > 0 {
            info["earliestDueTimestamp"] = progress.oldest_due_ms.unwrap_or(-1).into();
        }
        return Ok(info);
    };
    info["liteTopic"] = name.into();
    let found = core.writer.lite.view(|state| {
        let of_parent = state.parents.get(&*parent)?;
        of_parent.topics.get(name).map(|topic| (topic.span, viewer.offset(of_parent, name, topic)))
    });
    match found {
        None => info["totalLagCount"] = (-1).into(),
        Some((_, None)) => {}
        Some((span, Some(offset))) => {
            let mut reader = core.writer.lite.reader(&parent, name, span);
            let offset = offset.max(reader.min_offset()?);
            let time = |offset| Ok::<_, Refusal>(reader.stamp(offset)?.map(|(_, stored_ms)| stored_ms));
            (info["totalLagCount"], info["earliestUnconsumedTimestamp"]) =
                ((span.next - offset).into(), time(offset)?.unwrap_or(-1).into());
            info["liteTopicOffsetWrapper"] = json!({ "brokerOffset": span.next, "consumerOffset": offset, "lastTimestamp": time(offset - 1)?.unwrap_or(0) });
        }
    }
    let batch =
        core.writer.lite.view(|state| state.parents.get(&*parent)?.groups.get(group)?.batches.get(name).map(of_batch));
    if let Some(batch) = batch {
        info["batch"] = batch;
    }
    Ok(info)
}

/// Not Apache's: the unacknowledged messages that a name has delivered last, and the end of its wait.
fn of_batch(batch: &Batch) -> Value {
    let (info, first) = (&batch.info, batch.info.pending().next());
    let message = |offset| {
        let is_leased = batch.leased().any(|other| other == offset);
        // The first message was running when the lease of its batch expired.
        let has_started = is_leased || (first == Some(offset) && !info.is_handed_back(offset));
        let attempts = info.redeliveries(offset).saturating_add(has_started.into());
        let failure = batch.failure.as_ref().filter(|failure| failure.offset == offset).map(KeptFailure::text);
        json!({ "offset": offset, "isLeased": is_leased, "attempts": attempts, "failure": failure })
    };
    json!({ "messages": info.pending().map(message).collect::<Vec<_>>(), "waitsUntil": batch.waits_until_ms() })
}

/// Which names of a parent to list.
#[derive(Debug, Default)]
pub struct Listing<'a> {
    /// Only those that begin with this.
    pub prefix: &'a str,
    /// Only those that sort after this.
    pub after: &'a str,
    /// In a list by lag, the `sort_lag` that this name had.
    pub after_lag: i64,
    /// Only this group's lag counts, instead of that of each group.
    pub group: Option<&'a str>,
    /// The largest lag comes first, instead of the first name.
    pub by_lag: bool,
    /// At most [`MAX_LISTED`].
    pub count: usize,
}

/// Finds the groups that follow a name without asking each group.
#[derive(Default)]
struct Followers<'v> {
    wildcards: Vec<&'v Viewer>,
    /// The others, by the number that stands for them in the lite topics.
    by_number: HashMap<u32, &'v Viewer>,
    /// Their numbers, by the names that they subscribe to.
    subscribers: HashMap<SmolStr, Vec<u32>>,
}

impl<'v> Followers<'v> {
    fn of(core: &Core, parent: &str, viewers: &'v [Viewer]) -> Self {
        let mut followers = Self::default();
        for viewer in viewers {
            if viewer.is_wildcard {
                followers.wildcards.push(viewer);
                continue;
            }
            let found = core.writer.lite.view(|state| {
                let group = state.parents.get(parent)?.groups.get(&*viewer.group)?;
                Some((group.number, group.names().cloned().collect::<Vec<_>>()))
            });
            let Some((number, names)) = found else { continue };
            followers.by_number.insert(number, viewer);
            for name in names {
                followers.subscribers.entry(name).or_default().push(number);
            }
        }
        followers
    }

    /// The groups that follow a name, each with the offset at which it continues.
    fn offsets(&self, parent: &Parent, name: &str, topic: &LiteTopic) -> impl Iterator<Item = (&'v Viewer, i64)> {
        let subscribers = self.subscribers.get(name).into_iter().flatten().copied();
        let numbers = topic.groups().chain(subscribers.filter(|number| topic.offset(*number).is_none()));
        let viewers = numbers.filter_map(|number| self.by_number.get(&number)).chain(&self.wildcards);
        viewers.filter_map(move |viewer| Some((*viewer, viewer.offset(parent, name, topic)?)))
    }
}

/// How many names have the prefix, and the first of them in the order of the listing, each with the lag that sorts it.
fn first_names(
    core: &Core,
    parent: &str,
    request: &Listing<'_>,
    followers: &Followers<'_>,
) -> (usize, Vec<(i64, SmolStr, Span)>) {
    let start = core.store.readable_from(parent);
    let after = (Reverse(if request.by_lag { request.after_lag } else { 0 }), request.after);
    let mut total = 0;
    let mut first = Least::<(Reverse<i64>, SmolStr, [i64; 4])>::new(request.count);
    core.writer.lite.pass(parent, |of_parent, range| {
        for (name, topic) in &of_parent.topics[range] {
            if !name.starts_with(request.prefix) || topic.span.last_position < start {
                continue;
            }
            total += 1;
            let lags = || followers.offsets(of_parent, name, topic).map(|(_, offset)| topic.span.next - offset);
            let rank = Reverse(if request.by_lag { lags().max().unwrap_or(0) } else { 0 });
            if (rank, &**name) <= after {
                continue;
            }
            let precedes_last = || first.heap.peek().is_some_and(|last| (rank, &**name) < (last.0, &*last.1));
            if first.heap.len() < first.limit || precedes_last() {
                first.add((rank, name.as_ref().into(), topic.span.into()));
            }
        }
    });
    (
        total,
        first.heap.into_sorted_vec().into_iter().map(|(Reverse(lag), name, span)| (lag, name, span.into())).collect(),
    )
}

/// Not Apache's: `total` names have the prefix, and `liteTopics` are the first, each with the lag of the groups that follow it.
pub fn list(
    core: &Core,
    channel: &dyn ClientChannel,
    parent: &str,
    request: &Listing<'_>,
) -> Result<LiteTopicPage, Refusal> {
    parent_topic(core, parent)?;
    limits::check(request.count, MAX_LISTED, "lite topics in one response")?;
    if let Some(group) = request
        .group
        .map(|group| parent_of(core, group).map(|own| (own != parent).then_some(group)))
        .transpose()?
        .flatten()
    {
        return Err(Refusal::new(
            response_code::INVALID_PARAMETER,
            format!("group {group} does not consume topic {parent}"),
        ));
    }
    let groups = visible_groups(core, channel, parent)
        .into_iter()
        .filter(|group| request.group.is_none_or(|only| only == group));
    let viewers: Vec<_> = groups.filter_map(|group| Viewer::named(core, &group, parent)).collect();
    let followers = Followers::of(core, parent, &viewers);
    let (total, first) = first_names(core, parent, request, &followers);
    let listed = first.into_iter().map(|(sort_lag, name, span)| {
        let offsets = core.writer.lite.view(|state| {
            let of_parent = state.parents.get(parent)?;
            let topic = of_parent.topics.get(&*name)?;
            Some(followers.offsets(of_parent, &name, topic).collect::<Vec<_>>())
        });
        let [min, max, last_ms] = extent(core, parent, &name, span)?;
        // The group may have gone on since the span was taken.
        let lag = |(viewer, offset): (&Viewer, i64)| (viewer.group.clone(), (max - offset.max(min)).max(0));
        let lags: BTreeMap<_, _> = offsets.into_iter().flatten().map(lag).collect();
        Ok(ListedLiteTopic { name, min_offset: min, max_offset: max, last_timestamp: last_ms, lag: lags, sort_lag })
    });
    Ok(LiteTopicPage { total, lite_topics: listed.collect::<Result<_, Refusal>>()? })
}

/// Some lite topics of a parent.
#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
#[cfg_attr(feature = "typescript", derive(ts_rs::TS))]
pub struct LiteTopicPage {
    total: usize,
    lite_topics: Vec<ListedLiteTopic>,
}

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
#[cfg_attr(feature = "typescript", derive(ts_rs::TS))]
struct ListedLiteTopic {
    name: SmolStr,
    min_offset: i64,
    max_offset: i64,
    last_timestamp: i64,
    /// By the name of the group.
    lag: BTreeMap<String, i64>,
    /// What a list by lag has sorted it by, and otherwise 0. It was read before `lag`, and may count expired messages.
    sort_lag: i64,
}
