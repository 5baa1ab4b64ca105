//! Consumer groups that are connected (`broker/client/ConsumerManager.java`, `ConsumerGroupInfo.java`).

use std::collections::{BTreeMap, HashMap, HashSet};
use std::sync::Arc;

use parking_lot::RwLock;
use rocketmq_codec::body::{ConsumeFromWhere, ConsumeType, ConsumerData, MessageModel, SubscriptionData};

use super::channel::{ClientChannel, ClientChannelInfo};
use crate::subscription::{Filter, Subscription};

/// One connected group.
#[derive(Debug)]
struct ConsumerGroupInfo {
    consume_type: Option<ConsumeType>,
    message_model: Option<MessageModel>,
    consume_from_where: Option<ConsumeFromWhere>,
    subscriptions: HashMap<String, Arc<Subscription>>,
    channels: HashMap<u64, ClientChannelInfo>,
}

impl ConsumerGroupInfo {
    fn view(&self) -> GroupView {
        let subscriptions = self.subscriptions.iter();
        GroupView {
            channels: self.channels.values().cloned().collect(),
            consume_type: self.consume_type,
            message_model: self.message_model,
            consume_from_where: self.consume_from_where,
            subscriptions: subscriptions
                .map(|(topic, subscription)| (topic.clone(), subscription.data.clone()))
                .collect(),
        }
    }

    fn is_clustering(&self) -> bool {
        self.message_model != Some(MessageModel::Broadcasting)
    }

    fn connections(&self) -> Vec<Arc<dyn ClientChannel>> {
        self.channels.values().map(|client| Arc::clone(&client.connection)).collect()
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
        self.subscriptions.retain(|topic, _| wanted.contains(&**topic));
        changed || self.subscriptions.len() != before
    }
}

/// A membership change to notify a group's members of.
#[derive(Debug)]
pub struct Change {
    /// The group.
    pub group: String,
    /// Its members after the change.
    pub members: Vec<Arc<dyn ClientChannel>>,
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
}

/// Which consumers of which group are connected.
#[derive(Debug, Default)]
pub struct ConsumerManager {
    groups: RwLock<HashMap<String, ConsumerGroupInfo>>,
}

impl ConsumerManager {
    /// Applies one group of a heartbeat (`#registerConsumer`; `without_sub` is `#registerConsumerWithoutSub`). The
    /// members must be notified of the change if the group has that enabled; broadcasting groups never are.
    pub fn register(&self, data: &ConsumerData, client: &ClientChannelInfo, without_sub: bool) -> Option<Change> {
        let mut groups = self.groups.write();
        let info = groups.entry(data.group_name.clone()).or_insert_with(|| ConsumerGroupInfo {
            consume_type: data.consume_type,
            message_model: data.message_model,
            consume_from_where: data.consume_from_where,
            subscriptions: HashMap::new(),
            channels: HashMap::new(),
        });
        info.consume_type = data.consume_type;
        info.message_model = data.message_model;
        info.consume_from_where = data.consume_from_where;
        let known = info.channels.insert(client.connection.id(), client.clone());
        let mut changed = known.is_none();
        if !without_sub {
            changed |= info.update_subscriptions(&data.subscription_data_set, client.last_update_ms);
        }
        (changed && info.is_clustering())
            .then(|| Change { group: data.group_name.clone(), members: info.connections() })
    }

    /// Removes a consumer that unregistered (`#unregisterConsumer`).
    pub fn unregister(&self, group: &str, connection: &dyn ClientChannel) -> Option<Change> {
        let mut groups = self.groups.write();
        let info = groups.get_mut(group)?;
        info.channels.remove(&connection.id());
        let change = info.is_clustering().then(|| Change { group: group.to_owned(), members: info.connections() });
        if info.channels.is_empty() {
            groups.remove(group);
        }
        change
    }

    /// Removes all consumers registered on a connection (`#doChannelCloseEvent`).
    pub fn disconnected(&self, connection: &dyn ClientChannel) -> Vec<Change> {
        let mut changes = Vec::new();
        self.groups.write().retain(|group, info| {
            if info.channels.remove(&connection.id()).is_some() && info.is_clustering() {
                changes.push(Change { group: group.clone(), members: info.connections() });
            }
            !info.channels.is_empty()
        });
        changes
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
        self.groups.read().get(group).map(|info| info.channels.values().cloned().collect()).unwrap_or_default()
    }

    /// Whether the group is connected and starts new queues at a point in time.
    pub(crate) fn starts_at_timestamp(&self, group: &str) -> bool {
        self.groups.read().get(group).is_some_and(|info| info.consume_from_where == Some(ConsumeFromWhere::Timestamp))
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
            .map(|info| info.channels.values().map(|client| client.client_id.clone()).collect())
            .unwrap_or_default()
    }

    /// Connected groups that subscribe to the topic (`#queryTopicConsumeByWho`).
    pub fn groups_subscribing(&self, topic: &str) -> Vec<String> {
        let groups = self.groups.read();
        groups
            .iter()
            .filter(|(_, info)| info.subscriptions.contains_key(topic))
            .map(|(group, _)| group.clone())
            .collect()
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
        self.groups.read().get(group).map(ConsumerGroupInfo::view)
    }

    /// All groups with members that are connected.
    pub fn views(&self) -> Vec<(String, GroupView)> {
        self.groups.read().iter().map(|(group, info)| (group.clone(), info.view())).collect()
    }
}
