//! The request table: everything that the broker knows about a request code.

use rocketmq_auth::{Actions, Resource};
use rocketmq_broker_core::context::Core;
use rocketmq_codec::Command;
use rocketmq_remoting::reply::Handled;

use super::context::Call;
use super::permission::{
    Target, acked_topic, assignment, awaited_group, batch_acks, checked_filter, cloned_offsets, corrected_groups,
    deleted_groups, deleted_topics, group_config, group_configs, lite_subscriptions, locked_queues, named_topics,
    request_mode, scheduled_topic, subscriptions, topic_configs, unnamed_parent,
};
use super::{
    admin_groups, admin_offsets, admin_quotas, admin_retention, admin_schedules, admin_settings, admin_stats,
    admin_topics, admin_users, call_consumer, clients, consume_stats, forward, lite, message_state, offsets, pop,
    pop_ack, pull, query, query_assignment, query_queue, replication, reply_message, send,
};

/// How the gate and the batching treat a request.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Class {
    /// Joins the batch of its socket read. Refused during a shutdown.
    Send,
    /// Moves messages. Refused during a shutdown.
    Data,
    /// Served until the connection closes, so that clients can commit offsets and leave.
    Control,
    /// As `Control`, and written to the audit log. Changes of the cluster's state write their own, more detailed lines.
    Change,
}

/// One row of the table.
pub(super) struct Row {
    pub(super) class: Class,
    /// A user needs one of these on every resource of every target.
    actions: Actions,
    targets: &'static [Target],
    pub(super) handler: fn(Call<'_>) -> Handled,
}

impl Row {
    /// Whether a slave refuses it: it stores a message, or changes what the master's copy would overwrite.
    pub(super) fn needs_master(&self, code: i32) -> bool {
        use rocketmq_codec::request_code::*;
        let local = [
            PULL_MESSAGE,
            LITE_PULL_MESSAGE,
            UPDATE_BROKER_CONFIG,
            CLEAN_UNUSED_TOPIC,
            CLEAN_EXPIRED_CONSUMEQUEUE,
            DELETE_EXPIRED_COMMITLOG,
            RESET_MASTER_FLUSH_OFFSET,
        ];
        self.class != Class::Control && !local.contains(&code)
    }

    /// Whether a replica without a role refuses it: it reads messages or offsets, and a client acts on what is missing.
    pub(super) fn needs_role(&self, code: i32) -> bool {
        use rocketmq_codec::request_code::*;
        let reads = [
            QUERY_CONSUMER_OFFSET,
            SEARCH_OFFSET_BY_TIMESTAMP,
            GET_MAX_OFFSET,
            GET_MIN_OFFSET,
            GET_EARLIEST_MSG_STORETIME,
            QUERY_MESSAGE,
            VIEW_MESSAGE_BY_ID,
            QUERY_MESSAGE_COPIES,
            GET_DELIVERY_STATE,
        ];
        self.class == Class::Data || reads.contains(&code)
    }

    /// Whether a node that waits for the cluster's state refuses it. The others tell an operator why it waits.
    pub(super) fn needs_cluster_state(code: i32) -> bool {
        use rocketmq_codec::request_code::*;
        ![GET_BROKER_READINESS, GET_BROKER_RUNTIME_INFO, GET_BROKER_CONFIG, GET_BROKER_HA_STATUS].contains(&code)
    }

    /// Whether a slave passes it on to its master. Without one it refuses those that [need it](Self::needs_master), and keeps
    /// offsets and locks itself.
    pub(super) fn is_forwarded(&self, code: i32) -> bool {
        use rocketmq_codec::request_code::*;
        match self.class {
            Class::Send | Class::Data => self.needs_master(code),
            // `mqadmin` 4.4 to 4.8 asks every replica, and stops at the first error.
            Class::Change => [DELETE_TOPIC_IN_BROKER, DELETE_SUBSCRIPTIONGROUP].contains(&code),
            Class::Control => [UPDATE_CONSUMER_OFFSET, LOCK_BATCH_MQ, UNLOCK_BATCH_MQ].contains(&code),
        }
    }

    /// Calls `visit` with each resource that the request touches and the actions of which it needs one, until that refuses.
    pub(super) fn visit_resources(
        &self,
        core: &Core,
        request: &Command<'_>,
        mut visit: impl FnMut(Resource<'_>, Actions) -> Handled,
    ) -> Handled {
        self.targets.iter().try_for_each(|target| target.visit(self.actions, core, request, &mut visit))
    }
}

const PUB: Actions = Actions::PUB;
const SUB: Actions = Actions::SUB;
const CREATE: Actions = Actions::CREATE;
const UPDATE: Actions = Actions::UPDATE;
const DELETE: Actions = Actions::DELETE;
const GET: Actions = Actions::GET;
const LIST: Actions = Actions::LIST;

const TOPIC: Target = Target::Topic("topic");
const PARENT: Target = Target::Topic("parentTopic");
const GROUP: Target = Target::Group("group");
const CONSUMERS: Target = Target::Group("consumerGroup");
const SCHEDULE: Target = Target::Each(scheduled_topic);
const AWAITED: Target = Target::With(SUB.or(GET), &Target::Each(awaited_group));
const UNNAMED_PARENT: Target = Target::With(SUB.or(GET), &Target::Each(unnamed_parent));

/// The row of a request code. `scripts/request-codes.mjs` reads the codes from here.
pub(super) fn row_of(code: i32) -> Option<Row> {
    use Class::{Change, Control, Data, Send};
    use Target::*;
    use rocketmq_codec::request_code::*;

    let row = |class, actions, targets, handler| Some(Row { class, actions, targets, handler });
    match code {
        SEND_MESSAGE => row(Send, PUB, &[Destination("topic")], send::send_message),
        SEND_MESSAGE_V2 | SEND_BATCH_MESSAGE | SEND_MESSAGE_ONCE => {
            row(Send, PUB, &[Destination("b")], send::send_message)
        }
        // Its handler checks the permission of each entry.
        SEND_MESSAGES => row(Send, PUB, &[], super::shared_send::send_messages),
        PULL_MESSAGE | LITE_PULL_MESSAGE => row(Data, SUB, &[TOPIC, CONSUMERS], pull::pull_message),
        READ_MESSAGES => row(Data, SUB, &[TOPIC], pull::pull_message),
        POP_LITE_MESSAGE => row(Data, SUB, &[TOPIC, CONSUMERS], lite::pop_lite_message),
        LITE_SUBSCRIPTION_CTL => row(Data, SUB, &[Each(lite_subscriptions)], lite::lite_subscription_ctl),
        GET_BROKER_LITE_INFO => row(Control, GET, &[Cluster], lite::get_broker_lite_info),
        GET_PARENT_TOPIC_INFO => row(Control, GET, &[TOPIC], lite::get_parent_topic_info),
        GET_LITE_TOPIC_INFO => row(Control, GET, &[PARENT], lite::get_lite_topic_info),
        GET_LITE_CLIENT_INFO => row(Control, GET, &[PARENT, GROUP], lite::get_lite_client_info),
        GET_LITE_GROUP_INFO => row(Control, GET, &[GROUP, Target::ParentOf("group")], lite::get_lite_group_info),
        TRIGGER_LITE_DISPATCH => row(Change, UPDATE, &[GROUP], lite::trigger_lite_dispatch),
        LIST_LITE_TOPICS => row(Control, GET, &[TOPIC, OptionalGroup("group")], lite::list_lite_topics),
        POP_MESSAGE => row(Data, SUB, &[TOPIC, CONSUMERS], pop::pop_message),
        PEEK_MESSAGE => row(Data, SUB, &[TOPIC, CONSUMERS], pop::peek_message),
        NOTIFICATION => row(Data, SUB, &[TOPIC, CONSUMERS], pop::notification),
        POLLING_INFO => row(Data, SUB, &[TOPIC, CONSUMERS], pop::polling_info),
        ACK_MESSAGE => row(Data, SUB, &[Each(acked_topic)], pop_ack::ack_message),
        BATCH_ACK_MESSAGE => row(Data, SUB, &[Each(batch_acks)], pop_ack::batch_ack_message),
        CHANGE_MESSAGE_INVISIBLETIME => row(Data, SUB, &[Each(acked_topic)], pop_ack::change_invisible_time),
        CONSUMER_SEND_MSG_BACK => row(Data, SUB, &[GROUP, RecordAt("offset")], send::consumer_send_msg_back),
        RECALL_MESSAGE => row(Data, PUB, &[TOPIC], send::recall_message),
        END_TRANSACTION => row(Data, PUB, &[RecordAt("commitLogOffset")], send::end_transaction),
        SEND_REPLY_MESSAGE => row(Data, PUB, &[TOPIC], reply_message::send_reply_message),
        SEND_REPLY_MESSAGE_V2 => row(Data, PUB, &[Topic("b")], reply_message::send_reply_message),
        QUERY_CONSUMER_OFFSET => row(Control, SUB.or(GET), &[TOPIC, CONSUMERS], offsets::query_consumer_offset),
        UPDATE_CONSUMER_OFFSET => row(Control, SUB.or(UPDATE), &[TOPIC, CONSUMERS], offsets::update_consumer_offset),
        SEARCH_OFFSET_BY_TIMESTAMP => row(Control, SUB.or(GET), &[TOPIC], offsets::search_offset_by_timestamp),
        GET_MAX_OFFSET => row(Control, SUB.or(GET), &[TOPIC], offsets::get_max_offset),
        GET_MIN_OFFSET => row(Control, SUB.or(GET), &[TOPIC], offsets::get_min_offset),
        GET_EARLIEST_MSG_STORETIME => row(Control, SUB.or(GET), &[TOPIC], offsets::get_earliest_msg_storetime),
        QUERY_MESSAGE => row(Control, SUB.or(GET), &[Messages("topic")], query::query_message),
        VIEW_MESSAGE_BY_ID => row(Control, GET, &[RecordAt("offset")], query::view_message_by_id),
        QUERY_MESSAGE_COPIES => {
            row(Control, GET, &[Messages("topic"), OptionalGroup("consumerGroup")], message_state::query_message_copies)
        }
        GET_DELIVERY_STATE => row(Control, GET, &[Each(acked_topic)], message_state::get_delivery_state),
        GET_GROUP_LIMITS => row(Control, SUB.or(GET), &[CONSUMERS], consume_stats::get_group_limits),
        HEART_BEAT => row(Control, SUB, &[Each(subscriptions)], clients::heart_beat),
        UNREGISTER_CLIENT => row(Control, SUB, &[OptionalGroup("consumerGroup")], clients::unregister_client),
        GET_CONSUMER_LIST_BY_GROUP => row(Control, SUB.or(GET), &[CONSUMERS], clients::get_consumer_list_by_group),
        CHECK_CLIENT_CONFIG => row(Control, SUB, &[Each(checked_filter)], clients::check_client_config),
        QUERY_ASSIGNMENT => row(Control, SUB, &[Each(assignment)], query_assignment::query_assignment),
        LOCK_BATCH_MQ => row(Control, SUB, &[Each(locked_queues)], clients::lock_batch_mq),
        UNLOCK_BATCH_MQ => row(Control, SUB, &[Each(locked_queues)], clients::unlock_batch_mq),
        UPDATE_AND_CREATE_TOPIC => row(Change, CREATE, &[TOPIC], admin_topics::update_and_create_topic),
        UPDATE_AND_CREATE_TOPIC_LIST => {
            row(Change, CREATE, &[Each(topic_configs)], admin_topics::update_and_create_topic_list)
        }
        UPDATE_AND_CREATE_STATIC_TOPIC => row(Change, CREATE, &[TOPIC], admin_topics::update_and_create_static_topic),
        GET_ALL_TOPIC_CONFIG => row(Control, GET.or(LIST), &[Cluster], admin_topics::get_all_topic_config),
        GET_TOPIC_CONFIG => row(Control, GET, &[TOPIC], admin_topics::get_topic_config),
        GET_SYSTEM_TOPIC_LIST_FROM_BROKER => {
            row(Control, GET.or(LIST), &[Cluster], admin_topics::get_system_topic_list)
        }
        DELETE_TOPIC_IN_BROKER => row(Change, DELETE, &[TOPIC], admin_topics::delete_topic),
        // A purge begins with it.
        GET_TOPIC_STORAGE => row(Control, GET.or(DELETE), &[TOPIC], admin_retention::get_topic_storage),
        PURGE_TOPIC => row(Change, DELETE, &[TOPIC], admin_retention::purge_topic),
        SET_SCHEDULE => row(Change, PUB, &[TOPIC, SCHEDULE, AWAITED], admin_schedules::set_schedule),
        GET_SCHEDULE => row(Control, PUB.or(GET), &[SCHEDULE], admin_schedules::get_schedule),
        LIST_SCHEDULES => row(Control, GET.or(LIST), &[Cluster], admin_schedules::list_schedules),
        PAUSE_SCHEDULE => row(Change, PUB, &[SCHEDULE], admin_schedules::pause_schedule),
        DELETE_SCHEDULE => row(Change, PUB, &[SCHEDULE], admin_schedules::delete_schedule),
        SET_QUOTA => row(Control, UPDATE, &[Cluster, DroppedTopic], admin_quotas::set_quota),
        GET_QUOTAS => row(Control, GET.or(LIST), &[Cluster], admin_quotas::get_quotas),
        CLEAN_UNUSED_TOPIC => row(Change, UPDATE, &[Cluster], admin_topics::clean_unused_topic),
        CLEAN_EXPIRED_CONSUMEQUEUE => row(Change, UPDATE, &[Cluster], admin_topics::clean_expired_consume_queue),
        DELETE_TOPIC_IN_BROKER_LIST => row(Change, DELETE, &[Each(deleted_topics)], admin_topics::delete_topic_list),
        DELETE_EXPIRED_COMMITLOG => row(Change, UPDATE, &[Cluster], admin_topics::delete_expired_commit_log),
        UPDATE_AND_CREATE_SUBSCRIPTIONGROUP => {
            row(Change, CREATE, &[Each(group_config)], admin_groups::update_and_create_subscription_group)
        }
        UPDATE_AND_CREATE_SUBSCRIPTIONGROUP_LIST => {
            row(Change, CREATE, &[Each(group_configs)], admin_groups::update_and_create_subscription_group_list)
        }
        DELETE_SUBSCRIPTIONGROUP => row(Change, DELETE, &[Group("groupName")], admin_groups::delete_subscription_group),
        DELETE_SUBSCRIPTION_GROUP_LIST => {
            row(Change, DELETE, &[Each(deleted_groups)], admin_groups::delete_subscription_group_list)
        }
        GET_ALL_SUBSCRIPTIONGROUP_CONFIG => {
            row(Control, GET.or(LIST), &[Cluster], admin_groups::get_all_subscription_group_config)
        }
        GET_SUBSCRIPTIONGROUP_CONFIG => {
            row(Control, SUB.or(GET), &[GROUP], admin_groups::get_subscription_group_config)
        }
        UPDATE_AND_GET_GROUP_FORBIDDEN => {
            row(Change, UPDATE, &[TOPIC, GROUP], admin_groups::update_and_get_group_forbidden)
        }
        SET_MESSAGE_REQUEST_MODE => row(Change, UPDATE, &[Each(request_mode)], admin_groups::set_message_request_mode),
        GET_ALL_MESSAGE_REQUEST_MODE => {
            row(Control, GET.or(LIST), &[Cluster], admin_groups::get_all_message_request_mode)
        }
        GET_ALL_CONSUMER_OFFSET => row(Control, GET.or(LIST), &[Cluster], admin_offsets::get_all_consumer_offset),
        GET_ALL_DELAY_OFFSET => row(Control, GET.or(LIST), &[Cluster], admin_offsets::get_all_delay_offset),
        QUERY_TOPICS_BY_CONSUMER => row(Control, GET, &[GROUP], admin_offsets::query_topics_by_consumer),
        QUERY_SUBSCRIPTION_BY_CONSUMER => {
            row(Control, GET, &[TOPIC, GROUP], admin_offsets::query_subscription_by_consumer)
        }
        QUERY_CONSUME_TIME_SPAN => row(Control, GET, &[TOPIC, GROUP], admin_offsets::query_consume_time_span),
        QUERY_CORRECTION_OFFSET => row(
            Control,
            GET,
            &[TOPIC, OptionalGroup("compareGroup"), Each(corrected_groups)],
            admin_offsets::query_correction_offset,
        ),
        CLONE_GROUP_OFFSET => row(Change, UPDATE, &[Each(cloned_offsets)], admin_offsets::clone_group_offset),
        INVOKE_BROKER_TO_RESET_OFFSET => row(Change, UPDATE, &[TOPIC, GROUP], admin_offsets::reset_offset),
        INVOKE_BROKER_TO_GET_CONSUMER_STATUS => row(Control, GET, &[TOPIC, GROUP], call_consumer::get_consumer_status),
        QUERY_CONSUME_QUEUE => {
            row(Control, GET, &[TOPIC, OptionalGroup("consumerGroup")], query_queue::query_consume_queue)
        }
        RESUME_CHECK_HALF_MESSAGE => row(Change, UPDATE, &[RecordOf("msgId")], send::resume_check_half_message),
        UPDATE_BROKER_CONFIG => row(Change, UPDATE, &[Cluster], admin_settings::update_broker_config),
        CHANGE_CLUSTER_STATE => row(Control, UPDATE, &[Cluster], super::cluster_state::change),
        GET_BROKER_CONFIG => row(Control, GET, &[Cluster], admin_settings::get_broker_config),
        GET_BROKER_RUNTIME_INFO => row(Control, GET, &[Cluster], admin_stats::get_broker_runtime_info),
        GET_BROKER_HA_STATUS => row(Control, GET, &[Cluster], replication::get_broker_ha_status),
        GET_BROKER_READINESS => row(Control, GET, &[Cluster], super::readiness::get_broker_readiness),
        DRAIN_NODE => row(Control, UPDATE, &[Cluster], super::drain::drain_node),
        CONTROLLER_SUPERSEDE => row(Control, UPDATE, &[Cluster], replication::supersede),
        READ_BACKUP => row(Control, UPDATE, &[Cluster], super::backup::read_backup),
        EXCHANGE_BROKER_HA_INFO => row(Control, UPDATE, &[Cluster], replication::exchange_broker_ha_info),
        GET_TIMER_CHECK_POINT => row(Control, GET, &[Cluster], replication::get_timer_check_point),
        GET_BROKER_EPOCH_CACHE => row(Control, GET, &[Cluster], replication::get_broker_epoch_cache),
        NOTIFY_BROKER_ROLE_CHANGED => row(Control, UPDATE, &[Cluster], replication::notify_broker_role_changed),
        FORWARD_FOR_CLIENT => row(Control, UPDATE, &[Cluster], forward::forward_for_client),
        PREPARE_HAND_OVER => row(Control, UPDATE, &[Cluster], forward::prepare_hand_over),
        RESET_MASTER_FLUSH_OFFSET => row(Change, UPDATE, &[Cluster], admin_stats::reset_master_flush_offset),
        GET_TOPIC_STATS_INFO => row(Control, GET, &[TOPIC], admin_stats::get_topic_stats_info),
        GET_CONSUME_STATS => {
            row(Control, GET, &[CONSUMERS, Each(named_topics), UNNAMED_PARENT], consume_stats::get_consume_stats)
        }
        GET_BROKER_CONSUME_STATS => row(Control, GET, &[Cluster], consume_stats::get_broker_consume_stats),
        VIEW_BROKER_STATS_DATA => row(Control, GET, &[Cluster], admin_stats::view_broker_stats_data),
        GET_TIMER_METRICS => row(Control, GET, &[Cluster], admin_stats::get_timer_metrics),
        GET_CONSUMER_CONNECTION_LIST => row(Control, GET, &[CONSUMERS], admin_stats::get_consumer_connection_list),
        GET_PRODUCER_CONNECTION_LIST => row(Control, GET, &[Cluster], admin_stats::get_producer_connection_list),
        GET_ALL_PRODUCER_INFO => row(Control, GET, &[Cluster], admin_stats::get_all_producer_info),
        QUERY_TOPIC_CONSUME_BY_WHO => row(Control, GET, &[TOPIC], admin_stats::query_topic_consume_by_who),
        GET_CONSUMER_RUNNING_INFO => row(Control, GET, &[CONSUMERS], call_consumer::get_consumer_running_info),
        CONSUME_MESSAGE_DIRECTLY => {
            row(Control, SUB, &[CONSUMERS, RecordOf("msgId")], call_consumer::consume_message_directly)
        }
        AUTH_CREATE_USER => row(Control, UPDATE, &[Cluster], admin_users::create_user),
        AUTH_UPDATE_USER => row(Control, UPDATE, &[Cluster], admin_users::update_user),
        AUTH_DELETE_USER => row(Control, UPDATE, &[Cluster], admin_users::delete_user),
        CHECK_PASSWORD => row(Control, UPDATE, &[Cluster], admin_users::check_password),
        AUTH_GET_USER => row(Control, GET, &[Cluster], admin_users::get_user),
        AUTH_LIST_USER => row(Control, GET, &[Cluster], admin_users::list_users),
        AUTH_CREATE_ACL | AUTH_UPDATE_ACL => row(Control, UPDATE, &[Cluster], admin_users::put_acl),
        AUTH_DELETE_ACL => row(Control, UPDATE, &[Cluster], admin_users::delete_acl),
        AUTH_GET_ACL => row(Control, GET, &[Cluster], admin_users::get_acl),
        AUTH_LIST_ACL => row(Control, GET, &[Cluster], admin_users::list_acls),
        _ => None,
    }
}
