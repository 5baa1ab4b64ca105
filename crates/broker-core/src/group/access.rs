//! Whether a group may read a topic, by pull or by pop (`PullMessageProcessor#processRequest`).

use std::sync::Arc;

use rocketmq_codec::body::{SubscriptionGroupConfig, perm};
use rocketmq_codec::{Refusal, excerpt, response_code};

use super::Groups;
use crate::meta::topic::Topic;
use crate::names::SUGGEST_TODO;

/// Values of `forbiddenType` (`ForbiddenType.java`).
pub(crate) mod forbidden_type {
    pub(crate) const BROKER: i32 = 1;
    pub(super) const GROUP: i32 = 2;
    pub(super) const TOPIC: i32 = 3;
    pub(crate) const BROADCASTING_DISABLE: i32 = 4;
    pub(super) const SUBSCRIPTION: i32 = 5;
}

/// A group and a topic that it may read.
pub(crate) struct ReadAccess {
    pub(crate) group: Arc<SubscriptionGroupConfig>,
    pub(crate) topic: Arc<Topic>,
}

impl Groups {
    /// The checks of every read, with Apache's order and remarks. `queue_id` is `None` for all queues.
    pub(crate) fn check_read(&self, group: &str, topic: &str, queue_id: Option<i32>) -> Result<ReadAccess, Refusal> {
        let meta = &self.writer.meta;
        if meta.config().broker_permission & perm::READ == 0 {
            let remark = format!("the broker[{}] pulling message is forbidden", meta.advertised().host);
            return Err(no_permission(remark, forbidden_type::BROKER));
        }
        let config = meta.groups.find(group).ok_or_else(|| {
            let remark = format!("subscription group [{group}] does not exist, {SUGGEST_TODO}", group = excerpt(group));
            Refusal::new(response_code::SUBSCRIPTION_GROUP_NOT_EXIST, remark)
        })?;
        if !config.consume_enable {
            return Err(no_permission(format!("subscription group no permission, {group}"), forbidden_type::GROUP));
        }
        let found = meta.topics.find(topic)?;
        if found.config().perm & perm::READ == 0 {
            let remark = format!("the topic[{topic}] pulling message is forbidden");
            return Err(no_permission(remark, forbidden_type::TOPIC));
        }
        let count = found.config().read_queue_nums;
        if let Some(queue_id) = queue_id.filter(|queue_id| !(0..count).contains(queue_id)) {
            let remark = format!("queueId[{queue_id}] is illegal, topic:[{topic}] topicConfig.readQueueNums:[{count}]");
            return Err(Refusal::new(response_code::INVALID_PARAMETER, remark));
        }
        if meta.groups.is_read_forbidden(group, topic) {
            let remark = format!("the consumer group[{group}] is forbidden for topic[{topic}]");
            return Err(no_permission(remark, forbidden_type::SUBSCRIPTION));
        }
        Ok(ReadAccess { group: config, topic: found })
    }
}

pub(crate) fn no_permission(remark: String, forbidden_type: i32) -> Refusal {
    Refusal { forbidden_type: Some(forbidden_type), ..Refusal::new(response_code::NO_PERMISSION, remark) }
}
