//! The request table: everything that the broker knows about a request code or an operation.

use rocketmq_auth::{Actions, Resource};
use rocketmq_broker_core::context::Core;
use rocketmq_broker_core::ops::offload::Lane;
use rocketmq_codec::Command;
use rocketmq_codec::operation::Operation;
use rocketmq_remoting::reply::Handled;

use super::context::Call;
use super::permission::{
    Target, acked_topic, assignment, awaited_group, batch_acks, checked_filter, cloned_offsets, corrected_groups,
    deleted_groups, deleted_topics, group_config, group_configs, lite_subscriptions, locked_queues, named_topics,
    request_mode, scheduled_topic, shortened_topics, subscriptions, topic_configs, unnamed_parent,
};
use super::serving_thread::{
    BACKLOGS, CHANGES, COPIES, Place, QUERIES, REPLICATION, USERS, by_position, by_size, lag_query, reset, topic_query,
};
use super::super_users::{Guard, may_back_up, may_change_cluster, may_copy_messages, may_copy_secrets};
use super::{
    admin_groups, admin_offsets, admin_quotas, admin_retention, admin_schedules, admin_settings, admin_stats,
    admin_topics, admin_users, backup, call_consumer, clients, cluster_state, consume_stats, forward, lite,
    message_state, offsets, pop, pop_ack, pull, query, query_assignment, query_queue, replication, send, state_copies,
};

/// How the gate and the batching treat a request.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Class {
    /// Joins the batch of its socket read. Refused once the connections of a stopping broker have drained.
    Send,
    /// Moves messages. Refused as `Send` is.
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
    /// Who may send it, beyond those permissions.
    pub(super) guard: Option<Guard>,
    pub(super) handler: fn(Call<'_>) -> Handled,
    /// Whether a slave refuses it: it stores a message, or changes what the master's copy would overwrite.
    pub(super) needs_master: bool,
    /// Whether a replica without a role refuses it: it reads messages or offsets, and a client acts on what is missing.
    /// Or it is a commit, which the next master would never get.
    pub(super) needs_role: bool,
    /// Whether a node refuses it while it waits for the cluster's state, or has weaker security settings than the
    /// cluster.
    pub(super) needs_cluster_state: bool,
    /// Whether nodes send it to one that waits for the state. Without users, that cannot tell them from clients.
    pub(super) is_between_nodes: bool,
    /// Whether a slave passes it on to its master. Without one it refuses those that need it, and serves the others.
    pub(super) is_forwarded: bool,
    /// Whether it hands out messages, or waits for them. A shutdown refuses it from the start.
    pub(super) delivers: bool,
    /// Without one it is served on its event loop.
    place: Option<Place>,
}

impl Row {
    /// A row whose other columns follow from its class.
    fn new(class: Class, actions: Actions, targets: &'static [Target], handler: fn(Call<'_>) -> Handled) -> Self {
        Self {
            class,
            actions,
            targets,
            guard: None,
            handler,
            needs_master: class != Class::Control,
            needs_role: class == Class::Data,
            needs_cluster_state: true,
            is_between_nodes: false,
            is_forwarded: matches!(class, Class::Send | Class::Data),
            delivers: false,
            place: (class == Class::Change).then_some(CHANGES),
        }
    }

    fn for_any_replica(self) -> Self {
        Self { needs_master: false, is_forwarded: false, ..self }
    }

    fn delivering(self) -> Self {
        Self { delivers: true, ..self }
    }

    fn needing_master(self) -> Self {
        Self { needs_master: true, ..self }
    }

    fn guarded(self, guard: Guard) -> Self {
        Self { guard: Some(guard), ..self }
    }

    fn needing_role(self) -> Self {
        Self { needs_role: true, ..self }
    }

    /// It tells an operator why a node waits for the cluster's state, or what a recovery would keep.
    fn before_cluster_state(self) -> Self {
        Self { needs_cluster_state: false, ..self }
    }

    fn between_nodes(self) -> Self {
        Self { is_between_nodes: true, ..self }
    }

    fn forwarded(self) -> Self {
        Self { is_forwarded: true, ..self }
    }

    fn on(self, place: Place) -> Self {
        Self { place: Some(place), ..self }
    }

    /// The lane that serves the request, unless its event loop does.
    pub(super) fn lane(&self, core: &Core, request: &Command<'_>) -> Option<Lane> {
        self.place.and_then(|place| place(core, request))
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
const SHORTENED: Target = Target::With(DELETE, &Target::Each(shortened_topics));
const SCHEDULE: Target = Target::Each(scheduled_topic);
const AWAITED: Target = Target::With(SUB.or(GET), &Target::Each(awaited_group));
const UNNAMED_PARENT: Target = Target::With(SUB.or(GET), &Target::Each(unnamed_parent));

/// The row of a request, unless the broker does not know it.
pub(super) fn row_of(request: &Command<'_>) -> Option<Row> {
    match Operation::of(request.code, |name| request.ext.get(name)) {
        Some(operation) => Some(row_of_operation(operation)),
        None => row_of_code(request.code),
    }
}

fn row_of_operation(operation: Operation) -> Row {
    use Operation::*;

    let row = |actions, handler| Row::new(Class::Control, actions, &[Target::Cluster], handler);
    let for_replica = |handler| row(UPDATE, handler).between_nodes();
    let for_slave = |handler| for_replica(handler).needing_master();
    let for_node = |handler| row(GET, handler).between_nodes();
    let for_backup = |handler| row(UPDATE, handler).needing_master().on(COPIES);
    match operation {
        DescribeMaster => for_slave(replication::describe_master),
        CopyTables => for_slave(replication::copy_tables).on(COPIES),
        // The polls of all slaves must not wait for what a new one copies.
        CopyProgress => for_slave(replication::copy_progress).on(REPLICATION),
        CopyProgressAndQueues => for_slave(replication::copy_progress_and_queues).on(COPIES),
        CopyLiteTopics => for_slave(replication::copy_lite_topics).on(COPIES),
        CopyArchive => for_slave(replication::copy_archive).guarded(may_copy_messages).on(COPIES),
        CopyForRepair => for_replica(replication::copy_for_repair).guarded(may_copy_messages).on(COPIES),
        GetTakeOver => for_replica(replication::get_take_over),
        // These may wait for other nodes, so each is a task that uses a lane for its slow steps.
        GetStateDigests => for_node(state_copies::get_digests),
        CopyUsers => for_node(state_copies::copy_users).guarded(may_copy_secrets),
        CopySharedState => for_node(state_copies::copy_shared_state),
        CompareState => for_node(state_copies::compare),
        ChooseUser => row(UPDATE, cluster_state::choose_user).guarded(may_change_cluster).on(USERS),
        OfferUsers => row(UPDATE, cluster_state::offer_users).guarded(may_change_cluster).on(USERS),
        BackUpState => for_backup(backup::back_up_state).guarded(may_back_up),
        BackUpLog => for_backup(backup::back_up_log).guarded(may_back_up),
        BackUpArchive => for_backup(replication::copy_archive).guarded(may_back_up),
        BackUpUsers => for_backup(backup::back_up_users).guarded(may_copy_secrets),
        BackUpKeys => for_backup(backup::back_up_keys).guarded(may_copy_secrets),
        CompleteBackup => for_backup(backup::complete_backup).guarded(may_back_up),
    }
}

/// `scripts/protocol.mjs` reads the codes from here.
fn row_of_code(code: i32) -> Option<Row> {
    use Class::{Change, Control, Data, Send};
    use Target::*;
    use rocketmq_codec::request_code::*;

    let row = Row::new;
    let found = match code {
        SEND_MESSAGE => row(Send, PUB, &[Destination("topic")], send::send_message),
        SEND_MESSAGE_V2 | SEND_BATCH_MESSAGE | SEND_MESSAGE_ONCE => {
            row(Send, PUB, &[Destination("b")], send::send_message)
        }
        // Its handler checks the permission of each entry.
        SEND_MESSAGES => row(Send, PUB, &[], super::shared_send::send_messages),
        PULL_MESSAGE | LITE_PULL_MESSAGE => {
            row(Data, SUB, &[TOPIC, CONSUMERS], pull::pull_message).for_any_replica().delivering()
        }
        READ_MESSAGES => row(Data, SUB, &[TOPIC], pull::pull_message).delivering(),
        POP_LITE_MESSAGE => row(Data, SUB, &[TOPIC, CONSUMERS], lite::pop_lite_message).delivering(),
        LITE_SUBSCRIPTION_CTL => row(Data, SUB, &[Each(lite_subscriptions)], lite::lite_subscription_ctl).on(by_size),
        GET_BROKER_LITE_INFO => row(Control, GET, &[Cluster], lite::get_broker_lite_info).on(BACKLOGS),
        GET_PARENT_TOPIC_INFO => row(Control, GET, &[TOPIC], lite::get_parent_topic_info).on(QUERIES),
        GET_LITE_TOPIC_INFO => row(Control, GET, &[PARENT], lite::get_lite_topic_info).on(BACKLOGS),
        GET_LITE_CLIENT_INFO => row(Control, GET, &[PARENT, GROUP], lite::get_lite_client_info).on(QUERIES),
        GET_LITE_GROUP_INFO => {
            row(Control, GET, &[GROUP, Target::ParentOf("group")], lite::get_lite_group_info).on(BACKLOGS)
        }
        TRIGGER_LITE_DISPATCH => row(Change, UPDATE, &[GROUP], lite::trigger_lite_dispatch),
        LIST_LITE_TOPICS => row(Control, GET, &[TOPIC, OptionalGroup("group")], lite::list_lite_topics).on(BACKLOGS),
        POP_MESSAGE => row(Data, SUB, &[TOPIC, CONSUMERS], pop::pop_message).delivering(),
        PEEK_MESSAGE => row(Data, SUB, &[TOPIC, CONSUMERS], pop::peek_message).on(BACKLOGS),
        NOTIFICATION => row(Data, SUB, &[TOPIC, CONSUMERS], pop::notification).delivering(),
        POLLING_INFO => row(Data, SUB, &[TOPIC, CONSUMERS], pop::polling_info),
        ACK_MESSAGE => row(Data, SUB, &[Each(acked_topic)], pop_ack::ack_message),
        BATCH_ACK_MESSAGE => row(Data, SUB, &[Each(batch_acks)], pop_ack::batch_ack_message),
        CHANGE_MESSAGE_INVISIBLETIME => row(Data, SUB, &[Each(acked_topic)], pop_ack::change_invisible_time),
        CONSUMER_SEND_MSG_BACK => {
            row(Data, SUB, &[GROUP, RecordAt("offset")], send::consumer_send_msg_back).on(by_position)
        }
        RECALL_MESSAGE => row(Data, PUB, &[TOPIC], send::recall_message).on(BACKLOGS),
        END_TRANSACTION => row(Data, PUB, &[RecordAt("commitLogOffset")], send::end_transaction),
        SEND_REPLY_MESSAGE => row(Send, PUB, &[TOPIC], send::send_message),
        SEND_REPLY_MESSAGE_V2 => row(Send, PUB, &[Topic("b")], send::send_message),
        QUERY_CONSUMER_OFFSET => {
            row(Control, SUB.or(GET), &[TOPIC, CONSUMERS], offsets::query_consumer_offset).needing_role()
        }
        UPDATE_CONSUMER_OFFSET => row(Control, SUB.or(UPDATE), &[TOPIC, CONSUMERS], offsets::update_consumer_offset)
            .forwarded()
            .needing_role(),
        SEARCH_OFFSET_BY_TIMESTAMP => {
            row(Control, SUB.or(GET), &[TOPIC], offsets::search_offset_by_timestamp).needing_role().on(topic_query)
        }
        GET_MAX_OFFSET => row(Control, SUB.or(GET), &[TOPIC], offsets::get_max_offset).needing_role(),
        GET_MIN_OFFSET => row(Control, SUB.or(GET), &[TOPIC], offsets::get_min_offset).needing_role(),
        GET_EARLIEST_MSG_STORETIME => {
            row(Control, SUB.or(GET), &[TOPIC], offsets::get_earliest_msg_storetime).needing_role().on(topic_query)
        }
        QUERY_MESSAGE => {
            row(Control, SUB.or(GET), &[Messages("topic")], query::query_message).needing_role().on(BACKLOGS)
        }
        VIEW_MESSAGE_BY_ID => {
            row(Control, GET, &[RecordAt("offset")], query::view_message_by_id).needing_role().on(by_position)
        }
        QUERY_MESSAGE_COPIES => {
            row(Control, GET, &[Messages("topic"), OptionalGroup("consumerGroup")], message_state::query_message_copies)
                .needing_role()
                .on(BACKLOGS)
        }
        GET_DELIVERY_STATE => {
            row(Control, GET, &[Each(acked_topic)], message_state::get_delivery_state).needing_role().on(BACKLOGS)
        }
        COUNT_RETRIES => {
            row(Control, GET, &[Each(acked_topic)], admin_offsets::count_retries).needing_role().on(BACKLOGS)
        }
        DEAD_LETTER_BLOCKING => {
            row(Change, SUB, &[Each(acked_topic)], message_state::dead_letter_blocking).on(BACKLOGS)
        }
        GET_GROUP_LIMITS => row(Control, SUB.or(GET), &[CONSUMERS], consume_stats::get_group_limits),
        HEART_BEAT => row(Control, SUB, &[Each(subscriptions)], clients::heart_beat),
        UNREGISTER_CLIENT => row(Control, SUB, &[OptionalGroup("consumerGroup")], clients::unregister_client),
        GET_CONSUMER_LIST_BY_GROUP => row(Control, SUB.or(GET), &[CONSUMERS], clients::get_consumer_list_by_group),
        CHECK_CLIENT_CONFIG => row(Control, SUB, &[Each(checked_filter)], clients::check_client_config),
        QUERY_ASSIGNMENT => row(Control, SUB, &[Each(assignment)], query_assignment::query_assignment),
        LOCK_BATCH_MQ => row(Control, SUB, &[Each(locked_queues)], clients::lock_batch_mq).forwarded(),
        UNLOCK_BATCH_MQ => row(Control, SUB, &[Each(locked_queues)], clients::unlock_batch_mq).forwarded(),
        UPDATE_AND_CREATE_TOPIC => row(Change, CREATE, &[TOPIC, SHORTENED], admin_topics::update_and_create_topic),
        UPDATE_AND_CREATE_TOPIC_LIST => {
            row(Change, CREATE, &[Each(topic_configs), SHORTENED], admin_topics::update_and_create_topic_list)
        }
        UPDATE_AND_CREATE_STATIC_TOPIC => {
            row(Change, CREATE, &[TOPIC, SHORTENED], admin_topics::update_and_create_static_topic)
        }
        GET_ALL_TOPIC_CONFIG => row(Control, GET.or(LIST), &[Cluster], admin_topics::get_all_topic_config).on(QUERIES),
        GET_TOPIC_CONFIG => row(Control, GET, &[TOPIC], admin_topics::get_topic_config),
        GET_SYSTEM_TOPIC_LIST_FROM_BROKER => {
            row(Control, GET.or(LIST), &[Cluster], admin_topics::get_system_topic_list)
        }
        // `mqadmin` 4.4 to 4.8 sends deletions to every replica, and stops at the first error.
        DELETE_TOPIC_IN_BROKER => row(Change, DELETE, &[TOPIC], admin_topics::delete_topic).forwarded(),
        // A purge begins with it.
        GET_TOPIC_STORAGE => row(Control, GET.or(DELETE), &[TOPIC], admin_retention::get_topic_storage).on(BACKLOGS),
        PURGE_TOPIC => row(Change, DELETE, &[TOPIC], admin_retention::purge_topic),
        SET_SCHEDULE => row(Change, PUB, &[TOPIC, SCHEDULE, AWAITED], admin_schedules::set_schedule),
        GET_SCHEDULE => row(Control, PUB.or(GET), &[SCHEDULE], admin_schedules::get_schedule).on(BACKLOGS),
        LIST_SCHEDULES => row(Control, GET.or(LIST), &[Cluster], admin_schedules::list_schedules).on(BACKLOGS),
        PAUSE_SCHEDULE => row(Change, PUB, &[SCHEDULE], admin_schedules::pause_schedule),
        DELETE_SCHEDULE => row(Change, PUB, &[SCHEDULE], admin_schedules::delete_schedule),
        SET_QUOTA => row(Control, UPDATE, &[Cluster, DroppedTopic], admin_quotas::set_quota).on(CHANGES),
        GET_QUOTAS => row(Control, GET.or(LIST), &[Cluster], admin_quotas::get_quotas).on(QUERIES),
        CLEAN_UNUSED_TOPIC => row(Change, UPDATE, &[Cluster], admin_topics::clean_unused_topic).for_any_replica(),
        CLEAN_EXPIRED_CONSUMEQUEUE => {
            row(Change, UPDATE, &[Cluster], admin_topics::clean_expired_consume_queue).for_any_replica()
        }
        DELETE_TOPIC_IN_BROKER_LIST => row(Change, DELETE, &[Each(deleted_topics)], admin_topics::delete_topic_list),
        DELETE_EXPIRED_COMMITLOG => {
            row(Change, UPDATE, &[Cluster], admin_topics::delete_expired_commit_log).for_any_replica()
        }
        UPDATE_AND_CREATE_SUBSCRIPTIONGROUP => {
            row(Change, CREATE, &[Each(group_config)], admin_groups::update_and_create_subscription_group)
        }
        UPDATE_AND_CREATE_SUBSCRIPTIONGROUP_LIST => {
            row(Change, CREATE, &[Each(group_configs)], admin_groups::update_and_create_subscription_group_list)
        }
        DELETE_SUBSCRIPTIONGROUP => {
            row(Change, DELETE, &[Group("groupName")], admin_groups::delete_subscription_group).forwarded()
        }
        DELETE_SUBSCRIPTION_GROUP_LIST => {
            row(Change, DELETE, &[Each(deleted_groups)], admin_groups::delete_subscription_group_list)
        }
        GET_ALL_SUBSCRIPTIONGROUP_CONFIG => {
            row(Control, GET.or(LIST), &[Cluster], admin_groups::get_all_subscription_group_config).on(QUERIES)
        }
        GET_SUBSCRIPTIONGROUP_CONFIG => {
            row(Control, SUB.or(GET), &[GROUP], admin_groups::get_subscription_group_config)
        }
        UPDATE_AND_GET_GROUP_FORBIDDEN => {
            row(Change, UPDATE, &[TOPIC, GROUP], admin_groups::update_and_get_group_forbidden)
        }
        SET_MESSAGE_REQUEST_MODE => row(Change, UPDATE, &[Each(request_mode)], admin_groups::set_message_request_mode),
        GET_ALL_MESSAGE_REQUEST_MODE => {
            row(Control, GET.or(LIST), &[Cluster], admin_groups::get_all_message_request_mode).on(QUERIES)
        }
        GET_ALL_CONSUMER_OFFSET => {
            row(Control, GET.or(LIST), &[Cluster], admin_offsets::get_all_consumer_offset).on(QUERIES)
        }
        GET_ALL_DELAY_OFFSET => row(Control, GET.or(LIST), &[Cluster], admin_offsets::get_all_delay_offset),
        QUERY_TOPICS_BY_CONSUMER => row(Control, GET, &[GROUP], admin_offsets::query_topics_by_consumer).on(QUERIES),
        QUERY_SUBSCRIPTION_BY_CONSUMER => {
            row(Control, GET, &[TOPIC, GROUP], admin_offsets::query_subscription_by_consumer)
        }
        QUERY_CONSUME_TIME_SPAN => {
            row(Control, GET, &[TOPIC, GROUP], admin_offsets::query_consume_time_span).on(topic_query)
        }
        QUERY_CORRECTION_OFFSET => row(
            Control,
            GET,
            &[TOPIC, OptionalGroup("compareGroup"), Each(corrected_groups)],
            admin_offsets::query_correction_offset,
        )
        .on(QUERIES),
        CLONE_GROUP_OFFSET => row(Change, UPDATE, &[Each(cloned_offsets)], admin_offsets::clone_group_offset),
        INVOKE_BROKER_TO_RESET_OFFSET => row(Change, UPDATE, &[TOPIC, GROUP], admin_offsets::reset_offset).on(reset),
        INVOKE_BROKER_TO_GET_CONSUMER_STATUS => row(Control, GET, &[TOPIC, GROUP], call_consumer::get_consumer_status),
        QUERY_CONSUME_QUEUE => {
            row(Control, GET, &[TOPIC, OptionalGroup("consumerGroup")], query_queue::query_consume_queue)
                .on(topic_query)
        }
        RESUME_CHECK_HALF_MESSAGE => row(Change, UPDATE, &[RecordOf("msgId")], send::resume_check_half_message),
        UPDATE_BROKER_CONFIG => row(Change, UPDATE, &[Cluster], admin_settings::update_broker_config).for_any_replica(),
        CHANGE_CLUSTER_STATE => row(Control, UPDATE, &[Cluster], cluster_state::change).on(CHANGES),
        GET_BROKER_CONFIG => row(Control, GET, &[Cluster], admin_settings::get_broker_config).before_cluster_state(),
        GET_BROKER_RUNTIME_INFO => {
            row(Control, GET, &[Cluster], admin_stats::get_broker_runtime_info).on(QUERIES).before_cluster_state()
        }
        GET_BROKER_HA_STATUS => row(Control, GET, &[Cluster], replication::get_broker_ha_status).before_cluster_state(),
        GET_BROKER_READINESS => {
            row(Control, GET, &[Cluster], super::readiness::get_broker_readiness).before_cluster_state()
        }
        DRAIN_NODE => row(Control, UPDATE, &[Cluster], super::drain::drain_node),
        READ_BACKUP => row(Control, UPDATE, &[Cluster], backup::refuse_unknown_part).guarded(may_back_up),
        CONTROLLER_SUPERSEDE => row(Control, UPDATE, &[Cluster], replication::supersede),
        EXCHANGE_BROKER_HA_INFO => {
            row(Control, UPDATE, &[Cluster], replication::exchange_broker_ha_info).needing_master().between_nodes()
        }
        GET_TIMER_CHECK_POINT => row(Control, GET, &[Cluster], replication::get_timer_check_point),
        GET_BROKER_EPOCH_CACHE => {
            row(Control, GET, &[Cluster], replication::get_broker_epoch_cache).before_cluster_state()
        }
        NOTIFY_BROKER_ROLE_CHANGED => row(Control, UPDATE, &[Cluster], replication::notify_broker_role_changed),
        FORWARD_FOR_CLIENT => row(Control, UPDATE, &[Cluster], forward::forward_for_client),
        PREPARE_HAND_OVER => row(Control, UPDATE, &[Cluster], forward::prepare_hand_over),
        RESET_MASTER_FLUSH_OFFSET => {
            row(Change, UPDATE, &[Cluster], admin_stats::reset_master_flush_offset).for_any_replica()
        }
        GET_TOPIC_STATS_INFO => row(Control, GET, &[TOPIC], admin_stats::get_topic_stats_info).on(topic_query),
        GET_CONSUME_STATS => {
            row(Control, GET, &[CONSUMERS, Each(named_topics), UNNAMED_PARENT], consume_stats::get_consume_stats)
                .on(lag_query)
        }
        GET_BROKER_CONSUME_STATS => {
            row(Control, GET, &[Cluster], consume_stats::get_broker_consume_stats).on(lag_query)
        }
        VIEW_BROKER_STATS_DATA => row(Control, GET, &[Cluster], admin_stats::view_broker_stats_data),
        GET_TIMER_METRICS => row(Control, GET, &[Cluster], admin_stats::get_timer_metrics).on(QUERIES),
        LIST_TIMERS => row(Control, GET, &[Cluster], admin_stats::list_timers).on(BACKLOGS),
        GET_CONSUMER_CONNECTION_LIST => row(Control, GET, &[CONSUMERS], admin_stats::get_consumer_connection_list),
        GET_PRODUCER_CONNECTION_LIST => row(Control, GET, &[Cluster], admin_stats::get_producer_connection_list),
        GET_ALL_PRODUCER_INFO => row(Control, GET, &[Cluster], admin_stats::get_all_producer_info).on(QUERIES),
        QUERY_TOPIC_CONSUME_BY_WHO => row(Control, GET, &[TOPIC], admin_stats::query_topic_consume_by_who).on(QUERIES),
        GET_CONSUMER_RUNNING_INFO => row(Control, GET, &[CONSUMERS], call_consumer::get_consumer_running_info),
        CONSUME_MESSAGE_DIRECTLY => {
            row(Control, SUB, &[CONSUMERS, RecordOf("msgId")], call_consumer::consume_message_directly)
        }
        AUTH_CREATE_USER => row(Control, UPDATE, &[Cluster], admin_users::create_user).on(USERS),
        AUTH_UPDATE_USER => row(Control, UPDATE, &[Cluster], admin_users::update_user).on(USERS),
        AUTH_DELETE_USER => row(Control, UPDATE, &[Cluster], admin_users::delete_user).on(USERS),
        CHECK_PASSWORD => row(Control, UPDATE, &[Cluster], admin_users::check_password),
        AUTH_GET_USER => row(Control, GET, &[Cluster], admin_users::get_user),
        AUTH_LIST_USER => row(Control, GET, &[Cluster], admin_users::list_users).on(QUERIES),
        AUTH_CREATE_ACL | AUTH_UPDATE_ACL => row(Control, UPDATE, &[Cluster], admin_users::put_acl).on(USERS),
        AUTH_DELETE_ACL => row(Control, UPDATE, &[Cluster], admin_users::delete_acl).on(USERS),
        AUTH_GET_ACL => row(Control, GET, &[Cluster], admin_users::get_acl).on(QUERIES),
        AUTH_LIST_ACL => row(Control, GET, &[Cluster], admin_users::list_acls).on(QUERIES),
        _ => return None,
    };
    Some(found)
}
