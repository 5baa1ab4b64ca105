//! Members that join, change their subscriptions and leave (`broker/client/DefaultConsumerIdsChangeListener.java`).

use std::sync::Arc;

use rocketmq_codec::Refusal;
use rocketmq_codec::body::ConsumerData;

use super::Groups;
use crate::clients::channel::{ClientChannel, ClientChannelInfo, Notification};
use crate::clients::consumers::Change;
use crate::meta::topic::topic_sys_flag;
use crate::names;
use crate::subscription::Subscription;

impl Groups {
    /// Applies one group of a heartbeat. `without_sub` says that it leaves out the subscriptions, which have not changed.
    pub(crate) fn join(
        &self,
        data: &ConsumerData,
        client: &ClientChannelInfo,
        without_sub: bool,
    ) -> Result<(), Refusal> {
        let (meta, group) = (&self.writer.meta, &*data.group_name);
        let Some(config) = meta.groups.find(group) else { return Ok(()) };
        let is_order = data.subscription_data_set.iter().any(|sub| meta.topics.is_order_topic(&sub.topic));
        let flags = if data.unit_mode { topic_sys_flag::UNIT_SUB } else { 0 };
        if !meta.groups.is_copy() {
            meta.topics.ensure(&names::retry_topic(group), config.retry_queue_nums, is_order, flags)?;
        }
        if config.declaration.is_some() && meta.is_master() {
            self.take_up_start(data)?;
        }
        let change = self.clients.consumers.register(data, client, without_sub);
        self.forget_deleted_topics(group);
        // A member may leave again before the next look at the absences.
        let topics = data.subscription_data_set.iter().map(|sub| &*sub.topic);
        meta.absences.lock().end(group, topics.chain([&*names::retry_topic(group)]));
        // They would take messages that nobody gets.
        if let Some(former) = &change.replaced {
            self.end_held_pops(group, &**former, |_| true);
        }
        self.apply(&change, &*client.connection, |topic| change.outdated.iter().any(|outdated| outdated == topic));
        Ok(())
    }

    /// Removes a member that shuts down or has lost its rights. Its held pops take nothing more.
    pub(crate) fn leave(&self, group: &str, connection: &dyn ClientChannel) {
        let Some(change) = self.clients.consumers.unregister(group, connection, self.expected_until_ms()) else {
            return self.end_held_pops(group, connection, |_| true);
        };
        self.forget_deleted_topics(group);
        self.end_held_pops(group, connection, |_| true);
        self.apply(&change, connection, |_| false);
    }

    /// Removes the members on a connection that has closed.
    pub(crate) fn disconnected(&self, connection: &dyn ClientChannel) {
        self.claims.forget_closed();
        for change in self.clients.consumers.disconnected(connection, self.expected_until_ms()) {
            self.with_lost_members.lock().insert(change.group.clone());
            self.writer.meta.locks.notice_closed(&change.group);
            self.apply(&change, connection, |_| false);
        }
    }

    /// Until when a member that is gone may count as connected, like one that has fallen silent.
    fn expected_until_ms(&self) -> i64 {
        self.writer.clock.now_ms().saturating_add(self.writer.meta.config().channel_expired_timeout)
    }

    /// Gives the retry queues to the members with this filter, if it is their turn.
    pub(crate) fn pass_retries(&self, group: &str, to: &Arc<Subscription>) {
        let now_ms = self.writer.clock.now_ms();
        self.notify(group, &self.clients.consumers.pass_retries(group, to, now_ms));
    }

    /// Responds without messages to the pops of a group that are held for a connection, on the selected topics.
    pub(crate) fn end_held_pops(&self, group: &str, connection: &dyn ClientChannel, on: impl Fn(&str) -> bool) {
        self.writer.waiters.end_in_line(|interest| {
            interest.channel.id() == connection.id() && interest.group == group && on(&interest.subscription.data.topic)
        });
    }

    fn apply(&self, change: &Change, connection: &dyn ClientChannel, is_outdated: impl Fn(&str) -> bool) {
        let group = &*change.group;
        if !change.outdated.is_empty() {
            self.end_held_pops(group, connection, is_outdated);
            // The pops of other members may have stopped at a message that only this one wanted.
            self.writer.waiters.serve_group(group);
        }
        self.notify(group, &change.rebalancing);
    }

    fn notify(&self, group: &str, members: &[Arc<dyn ClientChannel>]) {
        let meta = &self.writer.meta;
        if !members.is_empty()
            && meta.config().notify_consumer_ids_changed_enable
            && meta.groups.get(group).is_none_or(|config| config.notify_consumer_ids_changed_enable)
        {
            members.iter().for_each(|member| member.notify(&Notification::MembersChanged(group)));
        }
    }
}
