//! Clients that join and leave (`broker/processor/ClientManageProcessor.java`).

use rocketmq_codec::body::{HeartbeatData, SubscriptionData};
use rocketmq_codec::header::UnregisterClientRequestHeader;
use rocketmq_codec::{Refusal, response_code};

use crate::clients::channel::{ClientChannel, ClientChannelInfo};
use crate::context::Core;
use crate::meta::topic::TopicWait;
use crate::ops::pull::check::refuse_unless_filtered_by;
use crate::ops::quotas::creations::using_groups;
use crate::ops::tickets::Ticket;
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
    limits::check(client.client_id.len(), limits::MAX_CLIENT_ID_BYTES, "bytes of a client id")?;
    let fingerprint = heartbeat.heartbeat_fingerprint;
    let mut sub_changed = false;
    let mut refused = Ok(());
    for consumer in &heartbeat.consumer_data_set {
        let group = &*consumer.group_name;
        // The client's other groups must not expire because of this one.
        let admitted =
            core.clients.consumers.check_id(group, &client.client_id, &*client.connection).and_then(|()| {
                using_groups(core, client.connection.account(), [group], || core.meta.groups.find(group))
            });
        if let Err(refusal) = admitted {
            refused = Err(refusal);
            continue;
        }
        sub_changed |= note_fingerprint(core, group, fingerprint).is_some_and(|known| known != fingerprint);
        let without_sub = fingerprint != 0 && heartbeat.without_sub;
        let began_ms = core.clock.now_ms();
        core.groups.join(consumer, client, without_sub)?;
        core.stats.broker.consumer_registrations.add(1, core.stats.since(began_ms), 0);
    }
    for producer in &heartbeat.producer_data_set {
        let began_ms = core.clock.now_ms();
        core.clients.producers.register(&producer.group_name, client);
        core.stats.broker.producer_registrations.add(1, core.stats.since(began_ms), 0);
    }
    // A heartbeat without a fingerprint always has everything.
    refused.map(|()| fingerprint == 0 || sub_changed)
}

/// Returns the group's former fingerprint. Only its deletion removes one, so a group that does not exist gets none.
fn note_fingerprint(core: &Core, group: &str, fingerprint: i32) -> Option<i32> {
    let mut fingerprints = core.clients.fingerprints.lock();
    core.meta.groups.get(group)?;
    fingerprints.insert(group.to_owned(), fingerprint)
}

/// What the response to a heartbeat waits for: tools find a group by the route of its retry topic, which the first member creates.
pub fn ticket(core: &Core, heartbeat: &HeartbeatData) -> Ticket {
    let topics = &core.meta.topics;
    let retry_topics =
        heartbeat.consumer_data_set.iter().filter_map(|group| topics.select(&names::retry_topic(&group.group_name)));
    // Not for the disk: a full one must not keep consumers out.
    retry_topics.map(|topic| topics.wait_of(&topic).min(TopicWait::Route)).max().unwrap_or_default().into()
}

/// Removes a producer or consumer that is shutting down.
pub fn unregister(core: &Core, connection: &dyn ClientChannel, leaving: &UnregisterClientRequestHeader<'_>) {
    if let Some(group) = &leaving.producer_group {
        core.clients.producers.unregister(group, connection);
    }
    if let Some(group) = &leaving.consumer_group {
        core.groups.leave(group, connection);
    }
}

/// Ends all that a closed connection holds: its held requests and its memberships.
pub fn forget_clients(core: &Core, connection: &dyn ClientChannel) {
    core.waiters.wake_if(|interest| interest.channel.id() == connection.id());
    core.meta.journal.disconnected(connection.id());
    core.clients.producers.disconnected(connection);
    core.groups.disconnected(connection);
    if core.writer.lite.is_active() {
        core.writer.lite.forget_connection(connection.id());
    }
}

/// Removes the producers of a client that can no longer receive transaction checks. Its consumers stay.
pub fn forget_producers(core: &Core, connection: &dyn ClientChannel) {
    core.clients.producers.disconnected(connection);
}

/// Refuses a subscription that no pull could use.
pub fn check_filter(core: &Core, data: SubscriptionData) -> Result<(), Refusal> {
    refuse_unless_filtered_by(core, &data.expression_type)?;
    Subscription::new(data)
        .filter
        .map(drop)
        .map_err(|remark| Refusal::new(response_code::SUBSCRIPTION_PARSE_FAILED, remark))
}
