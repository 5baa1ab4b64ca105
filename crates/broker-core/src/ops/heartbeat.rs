//! Clients that join and leave (`broker/processor/ClientManageProcessor.java`, `broker/client/DefaultConsumerIdsChangeListener.java`).

use rocketmq_codec::body::{ConsumerData, HeartbeatData, SubscriptionData};
use rocketmq_codec::header::UnregisterClientRequestHeader;
use rocketmq_codec::{Refusal, response_code};

use super::pull_check::refuse_unless_filtered_by;
use crate::clients::channel::{ClientChannel, ClientChannelInfo, Notification};
use crate::clients::consumers::Change;
use crate::context::Core;
use crate::meta::topic::topic_sys_flag;
use crate::subscription::Subscription;
use crate::{limits, names};

/// Registers the producers and consumers of a heartbeat. Returns whether the client has to send its subscriptions with the next one.
pub fn register(core: &Core, client: &ClientChannelInfo, heartbeat: &HeartbeatData) -> Result<bool, Refusal> {
    let entries: usize = heartbeat.consumer_data_set.iter().map(|group| 1 + group.subscription_data_set.len()).sum();
    limits::check(
        entries + heartbeat.producer_data_set.len(),
        limits::MAX_SUBSCRIPTIONS,
        "groups and subscriptions of one client",
    )?;
    let fingerprint = heartbeat.heartbeat_fingerprint;
    let mut sub_changed = false;
    for consumer in &heartbeat.consumer_data_set {
        let known = core.clients.fingerprints.lock().insert(consumer.group_name.clone(), fingerprint);
        sub_changed |= known.is_some_and(|known| known != fingerprint);
        let without_sub = fingerprint != 0 && heartbeat.without_sub;
        let began_ms = core.clock.now_ms();
        register_consumer(core, consumer, client, without_sub)?;
        core.stats.broker.consumer_registrations.add(1, core.stats.since(began_ms), 0);
    }
    for producer in &heartbeat.producer_data_set {
        let began_ms = core.clock.now_ms();
        core.clients.producers.register(&producer.group_name, client);
        core.stats.broker.producer_registrations.add(1, core.stats.since(began_ms), 0);
    }
    // A heartbeat without a fingerprint always has everything.
    Ok(fingerprint == 0 || sub_changed)
}

fn register_consumer(
    core: &Core,
    consumer: &ConsumerData,
    client: &ClientChannelInfo,
    without_sub: bool,
) -> Result<(), Refusal> {
    let Some(group) = core.meta.groups.find(&consumer.group_name) else { return Ok(()) };
    let is_order = consumer.subscription_data_set.iter().any(|sub| core.meta.topics.is_order_topic(&sub.topic));
    let flags = if consumer.unit_mode { topic_sys_flag::UNIT_SUB } else { 0 };
    let retry_topic = names::retry_topic(&consumer.group_name);
    if !core.meta.groups.is_copy() {
        core.meta.topics.ensure(&retry_topic, group.retry_queue_nums, is_order, flags)?;
    }
    let change = core.clients.consumers.register(consumer, client, without_sub);
    if let Some(change) = change.filter(|_| group.notify_consumer_ids_changed_enable) {
        notify_consumer_ids_changed(core, &change);
    }
    Ok(())
}

/// Removes a producer or consumer that is shutting down.
pub fn unregister(core: &Core, connection: &dyn ClientChannel, leaving: &UnregisterClientRequestHeader<'_>) {
    if let Some(group) = &leaving.producer_group {
        core.clients.producers.unregister(group, connection);
    }
    if let Some(group) = &leaving.consumer_group {
        let notify = core.meta.groups.get(group).is_none_or(|group| group.notify_consumer_ids_changed_enable);
        let change = core.clients.consumers.unregister(group, connection);
        if let Some(change) = change.filter(|_| notify) {
            notify_consumer_ids_changed(core, &change);
        }
    }
}

/// Removes the clients of a closed connection.
pub fn forget_clients(core: &Core, connection: &dyn ClientChannel) {
    core.waiters.wake_if(|interest| interest.channel.id() == connection.id());
    core.meta.journal.disconnected(connection.id());
    core.clients.producers.disconnected(connection);
    for change in core.clients.consumers.disconnected(connection) {
        notify_consumer_ids_changed(core, &change);
    }
}

/// Tells the members of a group to rebalance.
fn notify_consumer_ids_changed(core: &Core, change: &Change) {
    if !core.meta.config().notify_consumer_ids_changed_enable {
        return;
    }
    for member in &change.members {
        member.notify(&Notification::MembersChanged(&change.group));
    }
}

/// Refuses a subscription that no pull could use.
pub fn check_filter(core: &Core, data: SubscriptionData) -> Result<(), Refusal> {
    refuse_unless_filtered_by(core, &data.expression_type)?;
    Subscription::new(data)
        .filter
        .map(drop)
        .map_err(|remark| Refusal::new(response_code::SUBSCRIPTION_PARSE_FAILED, remark))
}
