//! Consumer groups that are connected (`broker/client/ConsumerManager.java`, `ConsumerGroupInfo.java`).

use std::borrow::Cow;
use std::collections::{BTreeMap, HashMap, HashSet};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use parking_lot::{Mutex, RwLock};
use rocketmq_codec::body::{Allocation, ConsumeFromWhere, ConsumeType, ConsumerData, MessageModel, SubscriptionData};
use rocketmq_codec::{Refusal, language_code};

use super::agreement::Agreement;
use super::channel::{ClientChannel, ClientChannelInfo, refuse_id_of_another_user};
use super::filters::Filters;
use super::member_lists::{Listed, MemberLists};
use crate::deletion::Deletion;
use crate::names::RETRY_GROUP_TOPIC_PREFIX;
use crate::subscription::{Filter, Subscription};

/// A member keeps the retry queues for this long at least, or it could lose them before it has handled a message.
const RETRY_TURN_MS: i64 = 3_000;

/// One connected group.
#[derive(Debug)]
struct ConsumerGroupInfo {
    consume_type: Option<ConsumeType>,
    message_model: Option<MessageModel>,
    consume_from_where: Option<ConsumeFromWhere>,
    subscriptions: HashMap<String, Arc<Subscription>>,
    channels: HashMap<u64, ClientChannelInfo>,
    /// By client id, the connection of its latest heartbeat.
    latest: HashMap<String, u64>,
    /// Connections whose client id has joined again on another one. They stay open, because only a further heartbeat
    /// can tell a second process with that id from a connection that was dropped silently.
    replaced: HashSet<u64>,
    filters: Filters,
    /// The connections of the members that have asked for a lock, which only orderly ones do.
    orderly: HashSet<u64>,
    /// The connections of the members whose heartbeats say that they pop.
    popping: HashSet<u64>,
    /// The connections of the members that rebalance. Going through the others would make joining quadratic.
    rebalancing: HashSet<u64>,
    /// By connection, for the members that announce one.
    allocations: HashMap<u64, Allocation>,
    /// The connections of the members that [divide by topic](Allocation::divides_by_topic).
    by_topic: HashSet<u64>,
    /// Where no member wants all retries: the filter whose members read them now, and since when.
    retry_turn: Option<(Arc<Subscription>, i64)>,
    lists: Mutex<MemberLists>,
    /// The connections of the members that want one notification for each list, and whether they have got it.
    notified_once: Mutex<HashMap<u64, bool>>,
    has_popped: AtomicBool,
    /// A member has pulled in a way that defers nothing, while the filters differed.
    has_skipped: AtomicBool,
}

impl ConsumerGroupInfo {
    fn members(&self) -> impl Iterator<Item = &ClientChannelInfo> {
        self.channels.iter().filter(|(id, _)| !self.replaced.contains(id)).map(|(_, client)| client)
    }

    /// Notes a heartbeat. Returns whether its connection was no member, and the connection that it replaces.
    fn admit(&mut self, client: &ClientChannelInfo) -> (bool, Option<Arc<dyn ClientChannel>>) {
        let id = client.connection.id();
        let former = self.latest.insert(client.client_id.clone(), id);
        let Some(known) = self.channels.insert(id, client.clone()) else {
            self.replaced.extend(former);
            return (true, former.and_then(|id| self.channels.get(&id)).map(|former| Arc::clone(&former.connection)));
        };
        if known.client_id != client.client_id {
            self.forget_id(&known);
        }
        (self.replaced.remove(&id), None)
    }

    fn forget_id(&mut self, client: &ClientChannelInfo) {
        if self.latest.get(&client.client_id) == Some(&client.connection.id()) {
            self.latest.remove(&client.client_id);
        }
    }

    fn view(&self) -> GroupView {
        let subscriptions = self.subscriptions.iter();
        GroupView {
            channels: self.members().cloned().collect(),
            consume_type: self.consume_type,
            message_model: self.message_model,
            consume_from_where: self.consume_from_where,
            subscriptions: subscriptions
                .map(|(topic, subscription)| (topic.clone(), subscription.data.clone()))
                .collect(),
            member_filters: self.filters.contested().map(|each| each.data.clone()).collect(),
            defers_messages: self.can_defer()
                && !self.has_skipped.load(Ordering::Relaxed)
                && (self.divides_by_topic() || self.filters.have_same_topics(self.channels.len()))
                && self.members().all(|member| member.language == language_code::NODE_JS),
        }
    }

    /// Whether the members share the queues, and all of them pull.
    fn can_defer(&self) -> bool {
        self.is_clustering() && self.popping.is_empty()
    }

    fn divides_by_topic(&self) -> bool {
        self.by_topic.len() == self.channels.len()
    }

    /// Whether the group has the topics of all its members. Otherwise the latest heartbeat decides, as on
    /// Apache's broker, by which members find out that they differ.
    fn allows_different_topics(&self) -> bool {
        self.divides_by_topic() || !self.is_clustering()
    }

    /// For each topic that only some members subscribe to, the client ids of the others.
    fn without_topic(&self) -> BTreeMap<String, Vec<String>> {
        if !self.divides_by_topic() || self.filters.have_same_topics(self.channels.len()) {
            return BTreeMap::new();
        }
        let lacking = |topic: &String| {
            let others =
                self.members().filter(|client| self.filters.of_member(client.connection.id(), topic).is_none());
            (topic.clone(), others.map(|client| client.client_id.clone()).collect::<Vec<_>>())
        };
        self.filters.topics().map(lacking).filter(|(_, ids)| !ids.is_empty()).collect()
    }

    fn yields_retries(&self, connection: u64) -> bool {
        self.allocations.get(&connection).is_some_and(|allocation| allocation.yields_retries)
    }

    /// While filters differ, messages are deferred to the retry queues. They would go round there for as long as the
    /// owner is a member that does not want them.
    fn retry_reader(&self) -> Option<String> {
        if !self.members().all(|client| self.yields_retries(client.connection.id())) {
            return None;
        }
        let turn = self.retry_turn.as_ref().filter(|_| self.divides_by_topic()).map(|(filter, _)| &**filter);
        let widest = self.filters.widest_members(turn).into_iter().filter(|id| !self.replaced.contains(id));
        widest.filter_map(|id| self.channels.get(&id)).map(|client| &client.client_id).min().cloned()
    }

    fn is_clustering(&self) -> bool {
        self.message_model != Some(MessageModel::Broadcasting)
    }

    /// The members that have to be told to rebalance. They count as notified from now on.
    fn take_unnotified(&mut self) -> Vec<Arc<dyn ClientChannel>> {
        if !self.is_clustering() {
            return Vec::new();
        }
        let once = self.notified_once.get_mut();
        let is_due = |id: &&u64| once.get_mut(id).is_none_or(|is_notified| !std::mem::replace(is_notified, true));
        let members = self.rebalancing.iter().filter(is_due).filter_map(|id| self.channels.get(id));
        members.map(|client| Arc::clone(&client.connection)).collect()
    }

    fn remove(&mut self, group: &str, connection: u64) -> Option<Change> {
        let allows_different_topics = self.allows_different_topics();
        let client = self.channels.remove(&connection)?;
        self.forget_id(&client);
        self.orderly.remove(&connection);
        self.replaced.remove(&connection);
        self.popping.remove(&connection);
        self.rebalancing.remove(&connection);
        self.allocations.remove(&connection);
        self.by_topic.remove(&connection);
        self.notified_once.get_mut().remove(&connection);
        let outdated = self.filters.set(connection, &[], 0);
        // The heartbeats of the others may never have a higher version than the one that has left.
        for topic in &outdated {
            if allows_different_topics && self.filters.current(topic).is_none() {
                self.subscriptions.remove(topic);
            }
            if let (Some(known), Some(current)) = (self.subscriptions.get_mut(topic), self.filters.current(topic))
                && !self.filters.distinct(topic).any(|each| each.has_filter_of(&known.data))
            {
                let data = SubscriptionData { sub_version: known.data.sub_version, ..current.data.clone() };
                *known = Arc::new(Subscription::new(data));
            }
        }
        Some(Change { group: group.to_owned(), rebalancing: self.take_unnotified(), outdated, replaced: None })
    }

    fn reading(&self, group: &str) -> Option<Reading> {
        self.is_clustering().then(|| Reading {
            group: group.to_owned(),
            topics: self.filters.topics().cloned().collect(),
            declares_pop: !self.popping.is_empty(),
            pop_filters: self.filters.of_any(&self.popping),
            has_popped: self.has_popped.load(Ordering::Relaxed),
        })
    }

    fn subscribes(&self, topic: &str) -> bool {
        self.subscriptions.contains_key(topic) || self.filters.current(topic).is_some()
    }

    /// Applies a heartbeat's subscriptions; true if a topic was added or dropped. A higher version of a known topic
    /// replaces it silently. A missing version defaults to `now_ms` (`SubscriptionData.java`) and counts as newer.
    fn update_subscriptions(&mut self, wanted: &[SubscriptionData], now_ms: i64) -> bool {
        let mut changed = false;
        for subscription in wanted {
            let known = self.subscriptions.get(&subscription.topic).map(|known| known.data.sub_version);
            let sub_version = match subscription.sub_version {
                0 => known.map_or(now_ms, |known| now_ms.max(known.saturating_add(1))),
                given => given,
            };
            if known.is_none_or(|known| known < sub_version) {
                changed |= known.is_none();
                let compiled = Arc::new(Subscription::new(SubscriptionData { sub_version, ..subscription.clone() }));
                self.subscriptions.insert(subscription.topic.clone(), compiled);
            }
        }
        let before = self.subscriptions.len();
        let wanted: HashSet<&str> = wanted.iter().map(|subscription| &*subscription.topic).collect();
        let keeps_those_of_others = self.allows_different_topics();
        self.subscriptions.retain(|topic, _| {
            wanted.contains(&**topic) || (keeps_those_of_others && self.filters.current(topic).is_some())
        });
        changed || self.subscriptions.len() != before
    }
}

/// The filters of a group on a topic, the expected ones first. No member with an invalid expression would ever take a
/// message.
fn valid_filters<'a>(
    info: Option<&'a ConsumerGroupInfo>,
    expected: Option<&'a Vec<Arc<Subscription>>>,
    topic: &'a str,
) -> impl Iterator<Item = &'a Arc<Subscription>> {
    let expected = expected.into_iter().flatten().filter(move |each| each.data.topic == topic);
    expected.chain(info.into_iter().flat_map(|info| info.filters.distinct(topic))).filter(|each| each.filter.is_ok())
}

/// The newest filter of a group on a topic, unless it is invalid.
fn current_filter<'a>(
    info: Option<&'a ConsumerGroupInfo>,
    expected: Option<&'a Vec<Arc<Subscription>>>,
    topic: &str,
) -> Option<&'a Arc<Subscription>> {
    let expected = expected.and_then(|of| of.iter().find(|each| each.data.topic == topic));
    expected.or_else(|| info?.filters.current(topic)).filter(|current| current.filter.is_ok())
}

/// What a member's heartbeat or departure has changed.
#[derive(Debug)]
pub(crate) struct Change {
    pub(crate) group: String,
    /// The members to notify.
    pub(crate) rebalancing: Vec<Arc<dyn ClientChannel>>,
    /// The topics on which the member's filter has changed or ended.
    pub(crate) outdated: Vec<String>,
    /// The member's former connection.
    pub(crate) replaced: Option<Arc<dyn ClientChannel>>,
}

/// How the connected members of a group read.
pub(crate) struct Reading {
    pub(crate) group: String,
    /// Those that any member subscribes to.
    pub(crate) topics: Vec<String>,
    /// A member's heartbeat says that it pops.
    pub(crate) declares_pop: bool,
    /// The valid filters of such members, each once.
    pub(crate) pop_filters: Vec<Arc<Subscription>>,
    /// A pop has arrived since the first member joined.
    pub(crate) has_popped: bool,
}

/// The filters on a topic that other members have, or are expected back with, and that differ from a reader's.
#[derive(Default)]
pub(crate) struct Rivals {
    pub(crate) all: Vec<Arc<Subscription>>,
    /// The group's current filter, if there are any rivals. It may be the reader's own.
    pub(crate) newest: Option<Arc<Subscription>>,
}

/// Why a group has no subscription that a pull could use.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum NoSubscription {
    /// No member of the group is connected.
    NoGroup,
    /// No member subscribes to the topic.
    NoTopic,
}

/// What a group looks like to an administrator (203).
#[derive(Debug)]
pub struct GroupView {
    /// Members.
    pub channels: Vec<ClientChannelInfo>,
    /// How it consumes.
    pub consume_type: Option<ConsumeType>,
    /// Clustering or broadcasting.
    pub message_model: Option<MessageModel>,
    /// Where it starts.
    pub consume_from_where: Option<ConsumeFromWhere>,
    /// Topic to subscription.
    pub subscriptions: BTreeMap<String, SubscriptionData>,
    /// The filters of the topics on which the members differ.
    pub member_filters: Vec<SubscriptionData>,
    /// Whether it is certain that its members lose no message if their filters differ.
    pub defers_messages: bool,
}

/// A request for the members of a group (38).
#[derive(Debug, Clone, Copy)]
pub struct ListRequest {
    /// The id of its connection.
    pub connection: u64,
    /// The digest of the list that the client has.
    pub known: Option<u64>,
    /// The client will ask this broker again after a notification, so it needs no second one until then.
    pub notifies_once: bool,
}

/// What a member needs to compute its share of the queues (38).
#[derive(Debug)]
pub struct MemberList {
    /// The client ids.
    pub listed: Listed,
    /// The name by which the client refers to this list in its next request.
    pub digest: u64,
    /// How far these members agree on dividing the queues.
    pub agreement: Agreement,
    /// The client id of the member that is to read all retry queues, instead of the one that its strategy chooses.
    pub retry_reader: Option<String>,
    /// Whether another broker may name another member for its own retry queues.
    pub has_retry_turns: bool,
    /// For each topic that only some members subscribe to, the client ids of the others. They get none of its queues.
    pub without_topic: BTreeMap<String, Vec<String>>,
}

/// Which consumers of which group are connected.
#[derive(Debug, Default)]
pub struct ConsumerManager {
    groups: RwLock<HashMap<String, ConsumerGroupInfo>>,
    /// By group, the filters whose members are expected back, newest first: those that were contested before a restart,
    /// and those of a [service](Self::expect_service) that has stopped.
    /// Their version is about the time until which they are expected, which also makes them newer than any other.
    expected: RwLock<HashMap<String, Vec<Arc<Subscription>>>>,
}

impl ConsumerManager {
    /// Refuses a request in the name of a member that another user has connected.
    pub(crate) fn check_id(&self, group: &str, client_id: &str, channel: &dyn ClientChannel) -> Result<(), Refusal> {
        let groups = self.groups.read();
        let member = groups.get(group).and_then(|info| info.channels.get(info.latest.get(client_id)?));
        refuse_id_of_another_user(member.map(|member| &member.connection), channel, (group, client_id))
    }

    /// Applies one group of a heartbeat (`#registerConsumer`; `without_sub` is `#registerConsumerWithoutSub`).
    pub(crate) fn register(&self, data: &ConsumerData, client: &ClientChannelInfo, without_sub: bool) -> Change {
        let mut groups = self.groups.write();
        let info = groups.entry(data.group_name.clone()).or_insert_with(|| ConsumerGroupInfo {
            consume_type: data.consume_type,
            message_model: data.message_model,
            consume_from_where: data.consume_from_where,
            subscriptions: HashMap::new(),
            channels: HashMap::new(),
            latest: HashMap::new(),
            replaced: HashSet::new(),
            orderly: HashSet::new(),
            filters: Filters::default(),
            popping: HashSet::new(),
            rebalancing: HashSet::new(),
            allocations: HashMap::new(),
            by_topic: HashSet::new(),
            retry_turn: None,
            lists: Mutex::default(),
            notified_once: Mutex::default(),
            has_popped: AtomicBool::new(false),
            has_skipped: AtomicBool::new(false),
        });
        info.consume_type = data.consume_type;
        info.message_model = data.message_model;
        info.consume_from_where = data.consume_from_where;
        let (id, mut outdated) = (client.connection.id(), Vec::new());
        let (mut changed, replaced) = info.admit(client);
        info.rebalancing.extend(client.connection.rebalances().then_some(id));
        let former_allocation = match &data.allocation {
            Some(allocation) => info.allocations.insert(id, allocation.clone()),
            None => info.allocations.remove(&id),
        };
        changed |= former_allocation != data.allocation;
        if data.allocation.as_ref().is_some_and(|allocation| allocation.divides_by_topic) {
            info.by_topic.insert(id);
        } else {
            info.by_topic.remove(&id);
        }
        if data.consume_type == Some(ConsumeType::ConsumePop) {
            info.popping.insert(id);
        } else {
            info.popping.remove(&id);
        }
        if !without_sub {
            let topics_before = info.filters.all_of(id).count();
            outdated = info.filters.set(id, &self.with_expected_versions(data), client.last_update_ms);
            changed |= info.update_subscriptions(&data.subscription_data_set, client.last_update_ms);
            // Another member may have to read the retries now.
            changed |= !outdated.is_empty() && info.yields_retries(id);
            changed |= info.by_topic.contains(&id) && info.filters.all_of(id).count() != topics_before;
        }
        let rebalancing = if changed { info.take_unnotified() } else { Vec::new() };
        Change { group: data.group_name.clone(), rebalancing, outdated, replaced }
    }

    /// A member that returns with an expected filter takes its place.
    fn with_expected_versions<'a>(&self, data: &'a ConsumerData) -> Cow<'a, [SubscriptionData]> {
        let mut own = Cow::from(&data.subscription_data_set);
        if let Some(expected) = self.expected.write().get_mut(&data.group_name) {
            for own in own.to_mut() {
                let is_same = |each: &mut Arc<Subscription>| each.data.topic == own.topic && each.has_filter_of(own);
                let returned = expected.extract_if(.., is_same).next();
                own.sub_version = returned.map_or(own.sub_version, |returned| returned.data.sub_version);
            }
        }
        own
    }

    /// Makes filters count until their members return, or until `until_ms`.
    pub(crate) fn expect_filters(&self, by_group: &BTreeMap<String, Vec<SubscriptionData>>, until_ms: i64) {
        let expected = |(data, rank): (&SubscriptionData, i64)| {
            Arc::new(Subscription::new(SubscriptionData { sub_version: until_ms - rank, ..data.clone() }))
        };
        self.expected
            .write()
            .extend(by_group.iter().map(|(group, of)| (group.clone(), of.iter().zip(0..).map(expected).collect())));
    }

    /// Removes a member, and expects its filters back until `until_ms` if it was a service of its own: the group has
    /// other filters, and none of them selects any of its messages. Any other member that leaves has been replaced.
    fn expect_service(
        &self,
        group: &str,
        info: &mut ConsumerGroupInfo,
        connection: u64,
        until_ms: i64,
    ) -> Option<Change> {
        let is_for_topic = |filter: &&Arc<Subscription>| !filter.data.topic.starts_with(RETRY_GROUP_TOPIC_PREFIX);
        let own: Vec<_> = info.filters.all_of(connection).filter(is_for_topic).cloned().collect();
        let change = info.remove(group, connection)?;
        let mut expected = self.expected.write();
        let absent = expected.get(group).into_iter().flatten();
        let others: Vec<_> = info.filters.all().chain(absent).filter(is_for_topic).collect();
        let is_service = !others.is_empty() && own.iter().all(|own| others.iter().all(|other| own.excludes(other)));
        if is_service && info.is_clustering() {
            let until = |own: &Arc<Subscription>| {
                Arc::new(Subscription::new(SubscriptionData { sub_version: until_ms, ..own.data.clone() }))
            };
            expected.entry(group.to_owned()).or_default().splice(..0, own.iter().map(until));
        }
        Some(change)
    }

    /// Gives the retry queues to the members with this filter, which want a retry that their reader does not. Returns
    /// the members to notify.
    pub(crate) fn pass_retries(&self, group: &str, to: &Arc<Subscription>, now_ms: i64) -> Vec<Arc<dyn ClientChannel>> {
        let mut groups = self.groups.write();
        let Some(info) = groups.get_mut(group) else { return Vec::new() };
        let is_recent = |(_, since_ms): &(_, i64)| (0..RETRY_TURN_MS).contains(&(now_ms - since_ms));
        if info.retry_turn.as_ref().is_some_and(is_recent) || info.filters.members_having(to).is_empty() {
            return Vec::new();
        }
        let reader = info.retry_reader();
        info.retry_turn = Some((Arc::clone(to), now_ms));
        if info.retry_reader() == reader { Vec::new() } else { info.take_unnotified() }
    }

    /// Forgets the expected filters whose time has passed, and returns their groups.
    pub(crate) fn stop_expecting(&self, now_ms: i64) -> Vec<String> {
        let mut changed = Vec::new();
        self.expected.write().retain(|group, filters| {
            if filters.extract_if(.., |each| each.data.sub_version <= now_ms).count() > 0 {
                changed.push(group.clone());
            }
            !filters.is_empty()
        });
        changed
    }

    /// Forgets the expected filters of what was deleted.
    pub(super) fn stop_expecting_of(&self, deletion: Deletion<'_>) {
        self.expected.write().retain(|group, filters| {
            filters.retain(|filter| !deletion.covers(group, &filter.data.topic));
            !filters.is_empty()
        });
    }

    /// Forgets the expected filters of groups that pop, if a member has a newer one. Returns those groups.
    pub(crate) fn stop_expecting_older(&self) -> Vec<String> {
        let (groups, mut changed) = (self.groups.read(), Vec::new());
        for (group, expected) in self.expected.write().iter_mut() {
            let Some(info) = groups.get(group).filter(|info| info.has_popped.load(Ordering::Relaxed)) else { continue };
            let is_older = |each: &mut Arc<Subscription>| {
                let current = info.filters.current(&each.data.topic);
                current.is_some_and(|current| current.data.sub_version > each.data.sub_version)
            };
            if expected.extract_if(.., is_older).count() > 0 {
                changed.push(group.clone());
            }
        }
        changed
    }

    /// By group, the expected filters and those in which members differ, newest first.
    pub(crate) fn contested_filters(&self) -> BTreeMap<String, Vec<SubscriptionData>> {
        let (groups, mut contested) = (self.groups.read(), BTreeMap::<String, Vec<SubscriptionData>>::new());
        let expected = self.expected.read();
        let of_absent = expected.iter().flat_map(|(group, of)| of.iter().map(move |each| (group, each)));
        let sharing = groups.iter().filter(|(_, info)| info.is_clustering());
        let of_members = sharing.flat_map(|(group, info)| info.filters.contested().map(move |each| (group, each)));
        for (group, filter) in of_absent.chain(of_members) {
            let saved = contested.entry(group.clone()).or_default();
            if !saved.iter().any(|each| each.topic == filter.data.topic && filter.has_filter_of(each)) {
                saved.push(SubscriptionData { sub_version: 0, ..filter.data.clone() });
            }
        }
        contested
    }

    /// Removes a consumer that unregistered (`#unregisterConsumer`); `None` if it was no member. See
    /// [`expect_service`](Self::expect_service) for `until_ms`.
    pub(crate) fn unregister(&self, group: &str, connection: &dyn ClientChannel, until_ms: i64) -> Option<Change> {
        let mut groups = self.groups.write();
        let info = groups.get_mut(group)?;
        let change = self.expect_service(group, info, connection.id(), until_ms);
        if info.channels.is_empty() {
            groups.remove(group);
        }
        change
    }

    /// Removes all consumers registered on a connection (`#doChannelCloseEvent`).
    pub(crate) fn disconnected(&self, connection: &dyn ClientChannel, until_ms: i64) -> Vec<Change> {
        let mut changes = Vec::new();
        self.groups.write().retain(|group, info| {
            changes.extend(self.expect_service(group, info, connection.id(), until_ms));
            !info.channels.is_empty()
        });
        changes
    }

    /// Notes a pop, and returns the group's filters that differ from its own.
    pub(crate) fn popping(&self, group: &str, own: &Subscription) -> Vec<Arc<Subscription>> {
        let (groups, expected, topic) = (self.groups.read(), self.expected.read(), &own.data.topic);
        let info = groups.get(group).inspect(|info| info.has_popped.store(true, Ordering::Relaxed));
        valid_filters(info, expected.get(group), topic)
            .filter(|other| !other.has_filter_of(&own.data))
            .cloned()
            .collect()
    }

    /// The filter that the member on a connection has on a topic, and its rivals. `posted` is the one in its request,
    /// if any.
    pub(crate) fn filters_for(
        &self,
        group: &str,
        topic: &str,
        connection: &dyn ClientChannel,
        posted: Option<&Arc<Subscription>>,
    ) -> (Option<Arc<Subscription>>, Rivals) {
        let (groups, expected) = (self.groups.read(), self.expected.read());
        let (info, expected) = (groups.get(group), expected.get(group));
        let own = posted.or_else(|| info?.filters.of_member(connection.id(), topic));
        if info.is_some_and(|info| !info.can_defer()) {
            return (own.cloned(), Rivals::default());
        }
        let is_rival = |other: &&Arc<Subscription>| own.is_none_or(|own| !own.has_filter_of(&other.data));
        let all: Vec<_> = valid_filters(info, expected, topic).filter(is_rival).cloned().collect();
        let newest = if all.is_empty() { None } else { current_filter(info, expected, topic).cloned() };
        (own.cloned(), Rivals { all, newest })
    }

    /// Whether the members of a group, with the expected ones, have more than one filter on a topic.
    pub(crate) fn filters_differ(&self, group: &str, topic: &str) -> bool {
        let (groups, expected) = (self.groups.read(), self.expected.read());
        let mut filters = valid_filters(groups.get(group), expected.get(group), topic);
        filters.next().is_some_and(|first| filters.any(|other| !other.has_filter_of(&first.data)))
    }

    /// Notes that the member on a connection locks its queues.
    pub(crate) fn note_orderly(&self, group: &str, connection: &dyn ClientChannel) {
        if self.is_orderly(group, connection) {
            return;
        }
        if let Some(info) = self.groups.write().get_mut(group).filter(|it| it.channels.contains_key(&connection.id())) {
            info.orderly.insert(connection.id());
        }
    }

    /// Whether the member on a connection has asked for a lock since it joined.
    pub(crate) fn is_orderly(&self, group: &str, connection: &dyn ClientChannel) -> bool {
        self.groups.read().get(group).is_some_and(|info| info.orderly.contains(&connection.id()))
    }

    /// Notes a pull that defers nothing although its filter has rivals.
    pub(crate) fn note_skipping(&self, group: &str, connection: &dyn ClientChannel) {
        if let Some(info) = self.groups.read().get(group).filter(|info| info.channels.contains_key(&connection.id())) {
            info.has_skipped.store(true, Ordering::Relaxed);
        }
    }

    /// How each connected group reads, unless it broadcasts.
    pub(crate) fn readings(&self) -> Vec<Reading> {
        self.groups.read().iter().filter_map(|(group, info)| info.reading(group)).collect()
    }

    /// One of the [`readings`](Self::readings).
    pub(crate) fn reading(&self, group: &str) -> Option<Reading> {
        self.groups.read().get(group)?.reading(group)
    }

    /// Whether a connected member subscribes to the topic.
    pub(crate) fn subscribes(&self, group: &str, topic: &str) -> bool {
        self.groups.read().get(group).is_some_and(|info| info.filters.current(topic).is_some())
    }

    /// What the group subscribes to on the topic.
    pub fn subscription(&self, group: &str, topic: &str) -> Result<Arc<Subscription>, NoSubscription> {
        let groups = self.groups.read();
        let info = groups.get(group).ok_or(NoSubscription::NoGroup)?;
        info.subscriptions.get(topic).cloned().ok_or(NoSubscription::NoTopic)
    }

    /// Whether the group is connected and subscribes to topics, but not to this one.
    pub fn subscribes_only_to_others(&self, group: &str, topic: &str) -> bool {
        let groups = self.groups.read();
        groups.get(group).is_some_and(|info| !info.subscriptions.is_empty() && !info.subscriptions.contains_key(topic))
    }

    /// The connections of consumers without a heartbeat since `oldest_ms` (`#scanNotActiveChannel`).
    pub(crate) fn expired(&self, oldest_ms: i64) -> Vec<Arc<dyn ClientChannel>> {
        let groups = self.groups.read();
        let clients = groups.values().flat_map(|info| info.channels.values());
        clients
            .filter(|client| client.last_update_ms < oldest_ms)
            .map(|client| Arc::clone(&client.connection))
            .collect()
    }

    /// The connected members of a group.
    pub fn members(&self, group: &str) -> Vec<ClientChannelInfo> {
        self.groups.read().get(group).map(|info| info.members().cloned().collect()).unwrap_or_default()
    }

    /// Where a connected group wants to start in a queue without an offset.
    pub(crate) fn consume_from_where(&self, group: &str) -> Option<ConsumeFromWhere> {
        self.groups.read().get(group)?.consume_from_where
    }

    /// Whether the group is connected and broadcasting.
    pub fn is_broadcasting(&self, group: &str) -> bool {
        self.groups.read().get(group).is_some_and(|info| !info.is_clustering())
    }

    /// Whether a member of the group has registered on this connection.
    pub(crate) fn is_member(&self, group: &str, connection: &dyn ClientChannel) -> bool {
        self.groups.read().get(group).is_some_and(|info| info.channels.contains_key(&connection.id()))
    }

    /// Client ids of the group's members; empty when none is connected.
    pub fn client_ids(&self, group: &str) -> Vec<String> {
        let groups = self.groups.read();
        groups
            .get(group)
            .map(|info| info.members().map(|client| client.client_id.clone()).collect())
            .unwrap_or_default()
    }

    /// The members of a group, as the client that asks needs them. `None` when no member is connected.
    pub(crate) fn member_list(&self, group: &str, request: ListRequest) -> Option<MemberList> {
        let groups = self.groups.read();
        let info = groups.get(group)?;
        let ids: Vec<_> = info.members().map(|client| &*client.client_id).collect();
        if ids.is_empty() {
            return None;
        }
        let agreement = Agreement::of(info.members().map(|client| info.allocations.get(&client.connection.id())));
        // Under the same lock as the list, so that a change is either in the list or notified.
        if request.notifies_once && info.channels.contains_key(&request.connection) {
            info.notified_once.lock().insert(request.connection, false);
        } else {
            info.notified_once.lock().remove(&request.connection);
        }
        let (digest, listed) = info.lists.lock().list(ids, request.known);
        let has_retry_turns = info.divides_by_topic() && info.filters.differ();
        let (retry_reader, without_topic) = (info.retry_reader(), info.without_topic());
        Some(MemberList { listed, digest, agreement, retry_reader, has_retry_turns, without_topic })
    }

    /// Connected groups that subscribe to the topic (`#queryTopicConsumeByWho`).
    pub fn groups_subscribing(&self, topic: &str) -> Vec<String> {
        let groups = self.groups.read();
        groups.iter().filter(|(_, info)| info.subscribes(topic)).map(|(group, _)| group.clone()).collect()
    }

    /// The property filters of connected groups, by topic and group.
    pub fn filters_by_properties(&self) -> BTreeMap<(String, String), SubscriptionData> {
        let groups = self.groups.read();
        let of_group = groups.iter().flat_map(|(group, info)| info.subscriptions.values().map(move |of| (group, of)));
        let filtering = of_group.filter(|(_, of)| matches!(of.filter(), Some(Filter::Properties(_))));
        filtering.map(|(group, of)| ((of.data.topic.clone(), group.clone()), of.data.clone())).collect()
    }

    /// The group as an administrator sees it; `None` when no member is connected.
    pub fn view(&self, group: &str) -> Option<GroupView> {
        self.groups.read().get(group).map(ConsumerGroupInfo::view).filter(|view| !view.channels.is_empty())
    }

    /// All groups with members that are connected.
    pub fn views(&self) -> Vec<(String, GroupView)> {
        self.groups.read().iter().map(|(group, info)| (group.clone(), info.view())).collect()
    }
}
