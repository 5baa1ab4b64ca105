//! The request table: everything that the broker knows about a request code.

use rocketmq_remoting::reply::Handled;

use super::context::Call;
use super::{
    admin_groups, admin_offsets, admin_settings, admin_stats, admin_topics, call_consumer, clients, consume_stats,
    offsets, pull, query, query_assignment, query_queue, reply_message, send,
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
}

/// One row of the table.
pub(super) struct Row {
    pub(super) class: Class,
    pub(super) handler: fn(Call<'_>) -> Handled,
}

/// The row of a request code. `scripts/request-codes.mjs` reads the codes from here.
pub(super) fn row_of(code: i32) -> Option<Row> {
    use Class::{Control, Data, Send};
    use rocketmq_codec::request_code::*;

    let row = |class, handler| Some(Row { class, handler });
    match code {
        SEND_MESSAGE | SEND_MESSAGE_V2 | SEND_BATCH_MESSAGE => row(Send, send::send_message),
        PULL_MESSAGE | LITE_PULL_MESSAGE => row(Data, pull::pull_message),
        CONSUMER_SEND_MSG_BACK => row(Data, send::consumer_send_msg_back),
        RECALL_MESSAGE => row(Data, send::recall_message),
        END_TRANSACTION => row(Data, send::end_transaction),
        SEND_REPLY_MESSAGE | SEND_REPLY_MESSAGE_V2 => row(Data, reply_message::send_reply_message),
        QUERY_CONSUMER_OFFSET => row(Control, offsets::query_consumer_offset),
        UPDATE_CONSUMER_OFFSET => row(Control, offsets::update_consumer_offset),
        SEARCH_OFFSET_BY_TIMESTAMP => row(Control, offsets::search_offset_by_timestamp),
        GET_MAX_OFFSET => row(Control, offsets::get_max_offset),
        GET_MIN_OFFSET => row(Control, offsets::get_min_offset),
        GET_EARLIEST_MSG_STORETIME => row(Control, offsets::get_earliest_msg_storetime),
        QUERY_MESSAGE => row(Control, query::query_message),
        VIEW_MESSAGE_BY_ID => row(Control, query::view_message_by_id),
        HEART_BEAT => row(Control, clients::heart_beat),
        UNREGISTER_CLIENT => row(Control, clients::unregister_client),
        GET_CONSUMER_LIST_BY_GROUP => row(Control, clients::get_consumer_list_by_group),
        CHECK_CLIENT_CONFIG => row(Control, clients::check_client_config),
        QUERY_ASSIGNMENT => row(Control, query_assignment::query_assignment),
        LOCK_BATCH_MQ => row(Control, clients::lock_batch_mq),
        UNLOCK_BATCH_MQ => row(Control, clients::unlock_batch_mq),
        UPDATE_AND_CREATE_TOPIC => row(Control, admin_topics::update_and_create_topic),
        UPDATE_AND_CREATE_TOPIC_LIST => row(Control, admin_topics::update_and_create_topic_list),
        UPDATE_AND_CREATE_STATIC_TOPIC => row(Control, admin_topics::update_and_create_static_topic),
        GET_ALL_TOPIC_CONFIG => row(Control, admin_topics::get_all_topic_config),
        GET_TOPIC_CONFIG => row(Control, admin_topics::get_topic_config),
        GET_SYSTEM_TOPIC_LIST_FROM_BROKER => row(Control, admin_topics::get_system_topic_list),
        DELETE_TOPIC_IN_BROKER => row(Control, admin_topics::delete_topic),
        CLEAN_UNUSED_TOPIC => row(Control, admin_topics::clean_unused_topic),
        CLEAN_EXPIRED_CONSUMEQUEUE => row(Control, admin_topics::clean_expired_consume_queue),
        DELETE_EXPIRED_COMMITLOG => row(Control, admin_topics::delete_expired_commit_log),
        UPDATE_AND_CREATE_SUBSCRIPTIONGROUP => row(Control, admin_groups::update_and_create_subscription_group),
        UPDATE_AND_CREATE_SUBSCRIPTIONGROUP_LIST => {
            row(Control, admin_groups::update_and_create_subscription_group_list)
        }
        DELETE_SUBSCRIPTIONGROUP => row(Control, admin_groups::delete_subscription_group),
        GET_ALL_SUBSCRIPTIONGROUP_CONFIG => row(Control, admin_groups::get_all_subscription_group_config),
        GET_SUBSCRIPTIONGROUP_CONFIG => row(Control, admin_groups::get_subscription_group_config),
        UPDATE_AND_GET_GROUP_FORBIDDEN => row(Control, admin_groups::update_and_get_group_forbidden),
        SET_MESSAGE_REQUEST_MODE => row(Control, admin_groups::set_message_request_mode),
        GET_ALL_MESSAGE_REQUEST_MODE => row(Control, admin_groups::get_all_message_request_mode),
        GET_ALL_CONSUMER_OFFSET => row(Control, admin_offsets::get_all_consumer_offset),
        GET_ALL_DELAY_OFFSET => row(Control, admin_offsets::get_all_delay_offset),
        QUERY_TOPICS_BY_CONSUMER => row(Control, admin_offsets::query_topics_by_consumer),
        QUERY_SUBSCRIPTION_BY_CONSUMER => row(Control, admin_offsets::query_subscription_by_consumer),
        QUERY_CONSUME_TIME_SPAN => row(Control, admin_offsets::query_consume_time_span),
        QUERY_CORRECTION_OFFSET => row(Control, admin_offsets::query_correction_offset),
        CLONE_GROUP_OFFSET => row(Control, admin_offsets::clone_group_offset),
        INVOKE_BROKER_TO_RESET_OFFSET => row(Control, admin_offsets::reset_offset),
        INVOKE_BROKER_TO_GET_CONSUMER_STATUS => row(Control, call_consumer::get_consumer_status),
        QUERY_CONSUME_QUEUE => row(Control, query_queue::query_consume_queue),
        RESUME_CHECK_HALF_MESSAGE => row(Control, send::resume_check_half_message),
        UPDATE_BROKER_CONFIG => row(Control, admin_settings::update_broker_config),
        GET_BROKER_CONFIG => row(Control, admin_settings::get_broker_config),
        GET_BROKER_RUNTIME_INFO => row(Control, admin_stats::get_broker_runtime_info),
        GET_BROKER_HA_STATUS => row(Control, admin_stats::get_broker_ha_status),
        RESET_MASTER_FLUSH_OFFSET => row(Control, admin_stats::reset_master_flush_offset),
        GET_TOPIC_STATS_INFO => row(Control, admin_stats::get_topic_stats_info),
        GET_CONSUME_STATS => row(Control, consume_stats::get_consume_stats),
        GET_BROKER_CONSUME_STATS => row(Control, consume_stats::get_broker_consume_stats),
        VIEW_BROKER_STATS_DATA => row(Control, admin_stats::view_broker_stats_data),
        GET_TIMER_METRICS => row(Control, admin_stats::get_timer_metrics),
        GET_CONSUMER_CONNECTION_LIST => row(Control, admin_stats::get_consumer_connection_list),
        GET_PRODUCER_CONNECTION_LIST => row(Control, admin_stats::get_producer_connection_list),
        GET_ALL_PRODUCER_INFO => row(Control, admin_stats::get_all_producer_info),
        QUERY_TOPIC_CONSUME_BY_WHO => row(Control, admin_stats::query_topic_consume_by_who),
        GET_CONSUMER_RUNNING_INFO => row(Control, call_consumer::get_consumer_running_info),
        CONSUME_MESSAGE_DIRECTLY => row(Control, call_consumer::consume_message_directly),
        _ => None,
    }
}
