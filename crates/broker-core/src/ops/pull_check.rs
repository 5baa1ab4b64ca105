//! Whether a pull is allowed (`PullMessageProcessor#processRequest`).

use std::net::SocketAddr;
use std::sync::Arc;

use rocketmq_codec::body::perm;
use rocketmq_codec::header::{PullMessageRequestHeader, pull_sys_flag};
use rocketmq_codec::{Refusal, response_code};

use crate::clients::consumers::NoSubscription;
use crate::context::Core;
use crate::meta::topic::Topic;
use crate::names::SUGGEST_TODO;
use crate::subscription::{Subscription, is_tag_type};

/// Values of `forbiddenType` (`ForbiddenType.java`).
mod forbidden_type {
    pub(super) const BROKER: i32 = 1;
    pub(super) const GROUP: i32 = 2;
    pub(super) const TOPIC: i32 = 3;
    pub(super) const BROADCASTING_DISABLE: i32 = 4;
    pub(super) const SUBSCRIPTION: i32 = 5;
}

/// The context of a permitted pull.
pub(super) struct Permitted {
    pub(super) topic: Arc<Topic>,
    pub(super) subscription: Arc<Subscription>,
    pub(super) group_sys_flag: i32,
}

/// The checks before a pull, in Apache's order.
pub(super) fn check_pull(
    core: &Core,
    asked: &PullMessageRequestHeader<'_>,
    is_lite: bool,
    peer: SocketAddr,
) -> Result<Permitted, Refusal> {
    let (group, topic_name) = (&*asked.consumer_group, &*asked.topic);
    if core.meta.config().broker_permission & perm::READ == 0 {
        let remark = format!("the broker[{}] pulling message is forbidden", core.meta.advertised().host);
        return Err(no_permission(remark, forbidden_type::BROKER));
    }
    if !core.meta.is_master() && !core.meta.config().replication.slave_read_enable {
        return Err(Refusal::new(response_code::SYSTEM_BUSY, "this broker is a slave with slaveReadEnable=false"));
    }
    if is_lite && !core.meta.config().lite_pull_message_enable {
        let remark = format!("the broker[{}] for lite pull consumer is forbidden", core.meta.advertised().host);
        return Err(no_permission(remark, forbidden_type::BROKER));
    }
    let group_config = core.meta.groups.find(group).ok_or_else(|| {
        let remark = format!("subscription group [{group}] does not exist, {SUGGEST_TODO}");
        Refusal::new(response_code::SUBSCRIPTION_GROUP_NOT_EXIST, remark)
    })?;
    if !group_config.consume_enable {
        let remark = format!("subscription group no permission, {group}");
        return Err(no_permission(remark, forbidden_type::GROUP));
    }
    let topic = core.meta.topics.select(topic_name).ok_or_else(|| {
        let remark = format!("topic[{topic_name}] not exist, apply first please! {SUGGEST_TODO}");
        Refusal::new(response_code::TOPIC_NOT_EXIST, remark)
    })?;
    if topic.config().perm & perm::READ == 0 {
        let remark = format!("the topic[{topic_name}] pulling message is forbidden");
        return Err(no_permission(remark, forbidden_type::TOPIC));
    }
    if asked.queue_id < 0 || asked.queue_id >= topic.config().read_queue_nums {
        let remark = format!(
            "queueId[{}] is illegal, topic:[{topic_name}] topicConfig.readQueueNums:[{}] consumer:[{}]",
            asked.queue_id,
            topic.config().read_queue_nums,
            peer
        );
        return Err(Refusal::new(response_code::INVALID_PARAMETER, remark));
    }
    let subscription = if asked.sys_flag & pull_sys_flag::SUBSCRIPTION != 0 {
        let expression = asked.subscription.as_deref().unwrap_or_default();
        let parsed = Subscription::parse(topic_name, expression, asked.expression_type.as_deref());
        Arc::new(parsed.map_err(|error| {
            let remark = format!("parse the consumer's subscription failed: {error}");
            Refusal::new(response_code::SUBSCRIPTION_PARSE_FAILED, remark)
        })?)
    } else {
        check_subscription(core, asked, group_config.consume_broadcast_enable)?
    };
    refuse_unless_filtered_by(core, &subscription.data.expression_type)?;
    Ok(Permitted { topic, subscription, group_sys_flag: group_config.group_sys_flag })
}

/// Refuses filters by properties where they are not allowed.
pub(super) fn refuse_unless_filtered_by(core: &Core, expression_type: &str) -> Result<(), Refusal> {
    if is_tag_type(expression_type) || core.meta.config().enable_property_filter {
        return Ok(());
    }
    let remark = format!(
        "The broker does not support consumer to filter message by {expression_type}; \
         enablePropertyFilter=true in its configuration allows it"
    );
    Err(Refusal::new(response_code::SYSTEM_ERROR, remark))
}

/// The subscription from the group's heartbeats.
fn check_subscription(
    core: &Core,
    asked: &PullMessageRequestHeader<'_>,
    broadcast_enable: bool,
) -> Result<Arc<Subscription>, Refusal> {
    let (group, topic) = (&*asked.consumer_group, &*asked.topic);
    let found = core.clients.consumers.subscription(group, topic);
    if found.as_ref().err() == Some(&NoSubscription::NoGroup) {
        let remark = format!("the consumer's group info not exist{SUGGEST_TODO}");
        return Err(Refusal::new(response_code::SUBSCRIPTION_NOT_EXIST, remark));
    }
    if !broadcast_enable && core.clients.consumers.is_broadcasting(group) {
        let remark = format!("the consumer group[{group}] can not consume by broadcast way");
        return Err(no_permission(remark, forbidden_type::BROADCASTING_DISABLE));
    }
    if core.meta.groups.is_read_forbidden(group, topic) {
        let remark = format!("the consumer group[{group}] is forbidden for topic[{topic}]");
        return Err(no_permission(remark, forbidden_type::SUBSCRIPTION));
    }
    let subscription = found.map_err(|_none| {
        let remark = format!("the consumer's subscription not exist{SUGGEST_TODO}");
        Refusal::new(response_code::SUBSCRIPTION_NOT_EXIST, remark)
    })?;
    if subscription.data.sub_version < asked.sub_version {
        let remark = "the consumer's subscription not latest";
        return Err(Refusal::new(response_code::SUBSCRIPTION_NOT_LATEST, remark));
    }
    if let Err(error) = &subscription.filter {
        let remark = format!("The broker's consumer filter data is not exist!Your expression may be wrong! {error}");
        return Err(Refusal::new(response_code::FILTER_DATA_NOT_EXIST, remark));
    }
    Ok(subscription)
}

fn no_permission(remark: String, forbidden_type: i32) -> Refusal {
    Refusal { forbidden_type: Some(forbidden_type), ..Refusal::new(response_code::NO_PERMISSION, remark) }
}
