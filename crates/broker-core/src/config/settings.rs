//! The settings that this broker has, by their names in a `broker.conf`.

use std::time::Duration;

use rocketmq_codec::invalid_value::{InvalidValue, Unit};
use rocketmq_store::{RetentionConfig, StoreConfig};

use super::value::{Number, Value, percent, signed};
use super::{BrokerConfig, BrokerRole};
use crate::limits::{MAX_QUEUES_PER_TOPIC, MIN_TIMER_FILE_BYTES};

/// A setting.
pub(crate) struct Setting {
    /// Its name, Apache's if Apache's broker has it.
    pub(crate) key: &'static str,
    /// Parses and applies a value.
    pub(crate) set: fn(&mut BrokerConfig, &str) -> Result<(), InvalidValue>,
    /// Formats the value; empty if it is not set.
    pub(crate) show: fn(&BrokerConfig) -> String,
    /// Whether a change takes effect immediately, without a restart.
    pub(crate) changes_while_running: bool,
}

/// A setting that is one field. After `as` comes its parser, unless its type says all. After `in` comes the unit of a
/// number, and the range that a refusal names if that is narrower than the type's.
macro_rules! setting {
    ($key:literal, $($field:ident).+ $(, while $running:ident)?) => {
        setting!($key, $($field).+ as Value::read $(, while $running)?)
    };
    ($key:literal, $($field:ident).+ in $unit:ident $(($range:expr))? $(, while $running:ident)?) => {
        setting!(
            $key,
            $($field).+ as |text| Number::read_in(text, Unit::$unit, None $(.or(Some($range)))?)
            $(, while $running)?
        )
    };
    ($key:literal, $($field:ident).+ as $read:expr, while running) => {
        Setting { changes_while_running: true, ..setting!($key, $($field).+ as $read) }
    };
    ($key:literal, $($field:ident).+ as $read:expr) => {
        Setting {
            key: $key,
            set: |config, value| {
                let read: fn(&str) -> Result<_, InvalidValue> = $read;
                config.$($field).+ = read(value)?;
                Ok(())
            },
            show: |config| Value::show(&config.$($field).+),
            changes_while_running: false,
        }
    };
}

/// All of them. `diskFullRatio`, `commitLogMaxBytes`, `commitLogMinBytes`, `diskMinFreeBytes`, `backupMaxAgeHours` and
/// `timerWheelFileEnable` are not Apache's.
pub(crate) const SETTINGS: &[Setting] = &[
    setting!("brokerClusterName", broker_cluster_name),
    setting!("brokerName", broker_name),
    setting!("bindAddress", bind_address),
    setting!("listenPort", listen_port),
    setting!("brokerIP1", broker_ip1),
    setting!("advertisedPort", advertised_port),
    setting!("outsideAddress", outside_address),
    setting!("grpcPort", grpc_port),
    setting!("grpcAdvertisedPort", grpc_advertised_port),
    setting!("maxDelayTimeMills", max_delay_time_mills in Millis, while running),
    setting!("namesrvAddr", namesrv_addrs),
    setting!("brokerPermission", broker_permission in Count(0..=7), while running),
    setting!("defaultTopicQueueNums", default_topic_queue_nums as queue_count, while running),
    setting!("autoCreateTopicEnable", auto_create_topic_enable, while running),
    setting!("autoCreateSubscriptionGroup", auto_create_subscription_group, while running),
    setting!("clusterTopicEnable", cluster_topic_enable, while running),
    setting!("brokerTopicEnable", broker_topic_enable, while running),
    setting!("defaultQueryMaxNum", default_query_max_num, while running),
    setting!("traceTopicEnable", trace_topic_enable, while running),
    setting!("msgTraceTopicName", msg_trace_topic_name),
    setting!("wireCompression", wire_compression),
    setting!("traceOn", trace_on, while running),
    setting!("regionId", region_id, while running),
    setting!("reviveQueueNum", revive_queue_num),
    setting!("defaultMessageRequestMode", default_message_request_mode, while running),
    setting!("defaultPopShareQueueNum", default_pop_share_queue_num as signed, while running),
    setting!("popPollingSize", pop_polling_size, while running),
    setting!("minLiteTTl", min_lite_ttl in Millis, while running),
    setting!("liteTtlCheckInterval", lite_ttl_check_interval in Millis, while running),
    setting!("liteSubscriptionCheckTimeoutMills", lite_subscription_check_timeout_mills in Millis, while running),
    setting!("maxLiteSubscriptionCount", max_lite_subscription_count, while running),
    setting!("enableLmqQuota", enable_lmq_quota, while running),
    setting!("maxLmqConsumeQueueNum", max_lmq_consume_queue_num, while running),
    setting!("enableRetryTopicV2", enable_retry_topic_v2, while running),
    setting!("popFromRetryProbability", pop_from_retry_probability in Percent(0..=100), while running),
    setting!(
        "popFromRetryProbabilityForPriority",
        pop_from_retry_probability_for_priority in Percent(0..=100),
        while running
    ),
    setting!("priorityOrderAsc", priority_order_asc, while running),
    setting!("useSeparateRetryQueue", use_separate_retry_queue, while running),
    setting!("timerWheelEnable", timer_wheel_enable),
    Setting {
        key: "timerPrecisionMs",
        set: |config, value| {
            let wanted_ms = i64::read_in(value, Unit::Millis, Some(100..=1_000))?;
            // Rounds down to a supported precision (`MessageStoreConfig#setTimerPrecisionMs`).
            let precision_ms = [1_000, 500, 200].into_iter().find(|precision_ms| *precision_ms <= wanted_ms);
            config.timer_precision_ms = precision_ms.unwrap_or(100);
            Ok(())
        },
        show: |config| config.timer_precision_ms.show(),
        changes_while_running: false,
    },
    setting!("timerMaxDelaySec", timer_max_delay_sec in Seconds, while running),
    Setting {
        key: "timerRollWindowSlot",
        set: |config, value| {
            // An out-of-range value becomes the wheel's maximum (`TimerMessageStore`).
            const LONGEST: i64 = 7 * 24 * 3_600 - 60;
            let slots = i64::read_in(value, Unit::Count, Some(2..=LONGEST as u64))?;
            config.timer_roll_window_slot = if (2..=LONGEST).contains(&slots) { slots } else { LONGEST };
            Ok(())
        },
        show: |config| config.timer_roll_window_slot.show(),
        changes_while_running: true,
    },
    setting!("timerCongestNumEachSlot", timer_congest_num_each_slot, while running),
    setting!("mappedFileSizeTimerLog", mapped_file_size_timer_log in Bytes(MIN_TIMER_FILE_BYTES..=u64::MAX)),
    setting!("timerWheelFileEnable", timer_wheel_file_enable),
    setting!("appendTopicForTimerDeleteKey", append_topic_for_timer_delete_key, while running),
    setting!("recallMessageEnable", recall_message_enable, while running),
    setting!("startAcceptSendRequestTimeStamp", start_accept_send_request_timestamp as past_if_negative, while running),
    setting!("backupMaxAgeHours", backup_max_age_hours in Hours, while running),
    setting!("longPollingEnable", long_polling_enable, while running),
    setting!("shortPollingTimeMills", short_polling_time_mills in Millis, while running),
    setting!("litePullMessageEnable", lite_pull_message_enable, while running),
    setting!("enablePropertyFilter", enable_property_filter, while running),
    setting!("storeReplyMessageEnable", store_reply_message_enable, while running),
    setting!("useServerSideResetOffset", use_server_side_reset_offset, while running),
    setting!("notifyConsumerIdsChangedEnable", notify_consumer_ids_changed_enable, while running),
    setting!("channelExpiredTimeout", channel_expired_timeout in Millis, while running),
    setting!("flushConsumerOffsetInterval", flush_consumer_offset_interval in Millis, while running),
    setting!("consumerOffsetUpdateVersionStep", consumer_offset_update_version_step, while running),
    setting!("registerNameServerPeriod", register_name_server_period in Millis(10_000..=60_000), while running),
    setting!("registerBrokerTimeoutMills", register_broker_timeout_mills in Millis, while running),
    setting!("syncFlushTimeout", sync_flush_timeout in Millis, while running),
    setting!("rejectTransactionMessage", reject_transaction_message, while running),
    setting!("transactionTimeOut", transaction_time_out in Millis, while running),
    setting!("transactionCheckInterval", transaction_check_interval in Millis, while running),
    setting!("transactionCheckMax", transaction_check_max, while running),
    setting!("validateSystemTopicWhenUpdateTopic", validate_system_topic_when_update_topic, while running),
    setting!("clearRetryTopicWhenDeleteTopic", clear_retry_topic_when_delete_topic, while running),
    setting!("metricsExporterType", metrics_exporter_type),
    Setting {
        // Apache's default is empty.
        set: |config, value| {
            if !value.is_empty() {
                config.metrics_prom_exporter_host = Value::read(value)?;
            }
            Ok(())
        },
        ..setting!("metricsPromExporterHost", metrics_prom_exporter_host)
    },
    setting!("metricsPromExporterPort", metrics_prom_exporter_port),
    Setting {
        key: "brokerId",
        set: |config, value| {
            // Files for controller mode say -1.
            config.broker_id = if value == "-1" { -1 } else { Value::read(value)? };
            Ok(())
        },
        show: |config| config.broker_id.show(),
        changes_while_running: false,
    },
    Setting {
        key: "brokerRole",
        set: |config, value| {
            let roles = [BrokerRole::AsyncMaster, BrokerRole::SyncMaster, BrokerRole::Slave];
            let role = roles.into_iter().find(|role| role.name().eq_ignore_ascii_case(value));
            let invalid = || InvalidValue::name(value, &roles.map(BrokerRole::name));
            config.replication.broker_role = Some(role.ok_or_else(invalid)?);
            Ok(())
        },
        show: |config| config.replication.broker_role.unwrap_or_default().name().to_owned(),
        changes_while_running: false,
    },
    setting!("haListenPort", replication.listen_port as replication_port),
    setting!("haAdvertisedPort", replication.advertised_port),
    setting!("brokerIP2", replication.advertised_host),
    setting!("haMasterAddress", replication.master_address),
    setting!("haAllowedAddresses", replication.allowed_addresses),
    setting!("inSyncReplicas", replication.in_sync_replicas),
    setting!("slaveTimeout", replication.slave_timeout, while running),
    setting!("slaveReadEnable", replication.slave_read_enable, while running),
    setting!("haTransferBatchSize", replication.transfer_batch_bytes in Bytes),
    setting!("haSendHeartbeatInterval", replication.link_heartbeat_interval),
    setting!("haHousekeepingInterval", replication.link_timeout),
    setting!("enableControllerMode", replication.controller_mode),
    setting!("controllerAddr", replication.controllers),
    setting!("allAckInSyncStateSet", replication.all_ack),
    setting!("minInSyncReplicas", replication.min_in_sync_replicas),
    setting!("ackAloneUntilFirstCopy", replication.acks_alone_at_first),
    setting!("haMaxTimeSlaveNotCatchup", replication.max_lag),
    setting!("checkSyncStateSetPeriod", replication.lag_check_interval),
    setting!("syncBrokerMetadataPeriod", replication.role_poll_interval),
    setting!("brokerHeartbeatInterval", replication.heartbeat_interval),
    setting!("controllerHeartBeatTimeoutMills", replication.heartbeat_timeout),
    setting!("brokerElectionPriority", replication.election_priority as signed),
    setting!("asyncLearner", replication.is_learner),
    setting!("syncFromLastFile", replication.from_last_file),
    setting!("storePathRootDir", store.root),
    Setting {
        key: "storePathCommitLog",
        set: |config, value| {
            // Apache's broker takes several.
            let one = Some(value).filter(|value| !value.contains(',')).ok_or("one directory without a comma")?;
            config.store.commit_log_dir = Value::read(one)?;
            Ok(())
        },
        show: |config| config.store.commit_log_dir.show(),
        changes_while_running: false,
    },
    setting!("mappedFileSizeCommitLog", store.commit_log_segment_bytes in Bytes(StoreConfig::COMMIT_LOG_FILE_BYTES)),
    setting!("mappedFileSizeConsumeQueue", store.consume_queue_segment_bytes in Bytes),
    setting!("enableConsumeQueueExt", store.enable_consume_queue_ext),
    setting!(
        "mappedFileSizeConsumeQueueExt",
        store.consume_queue_ext_segment_bytes in Bytes(StoreConfig::EXT_FILE_BYTES)
    ),
    setting!("flushDiskType", store.flush_disk_type, while running),
    setting!("flushIntervalCommitLog", store.flush_interval_commit_log),
    setting!("flushIntervalConsumeQueue", store.flush_interval_consume_queue),
    setting!("flushConsumeQueueThoroughInterval", store.flush_consume_queue_thorough_interval),
    setting!("maxMessageSize", store.max_message_bytes in Bytes, while running),
    setting!("maxTransferBytesOnMessageInMemory", store.max_transfer_bytes in Bytes, while running),
    setting!("maxTransferCountOnMessageInMemory", store.max_transfer_count, while running),
    setting!("maxFilterMessageSize", store.max_filter_message_bytes in Bytes, while running),
    setting!("messageDelayLevel", store.message_delay_levels),
    setting!("messageIndexEnable", store.message_index_enable),
    setting!("maxHashSlotNum", store.max_hash_slot_num in Count(StoreConfig::HASH_SLOTS)),
    setting!("maxIndexNum", store.max_index_num in Count(StoreConfig::INDEX_ITEMS)),
    setting!("maxMsgsNumBatch", store.max_msgs_num_batch),
    setting!("deleteWhen", store.retention.delete_when, while running),
    Setting {
        key: "fileReservedTime",
        set: |config, value| {
            let hours = unless_empty(value, |text| u32::read_in(text, Unit::Hours, None))?;
            let time = hours.map(|hours| Duration::from_secs(u64::from(hours) * 3600));
            let retention = &mut config.store.retention;
            retention.file_reserved_time = time.unwrap_or(RetentionConfig::default().file_reserved_time);
            retention.keeps_held = time.is_none();
            Ok(())
        },
        show: |config| {
            let retention = &config.store.retention;
            if retention.keeps_held {
                return String::new();
            }
            (retention.file_reserved_time.as_secs() / 3600).to_string()
        },
        changes_while_running: true,
    },
    setting!(
        "diskMaxUsedSpaceRatio",
        store.retention.disk_max_used_space_ratio as |text| percent(text, StoreConfig::MAX_USED_PERCENT),
        while running
    ),
    setting!(
        "diskSpaceCleanForciblyRatio",
        store.retention.disk_space_clean_forcibly_ratio as |text| percent(text, StoreConfig::CLEAN_FORCIBLY_PERCENT),
        while running
    ),
    setting!(
        "diskSpaceWarningLevelRatio",
        store.retention.disk_space_warning_level_ratio as |text| percent(text, StoreConfig::WARNING_LEVEL_PERCENT),
        while running
    ),
    setting!("diskFullRatio", store.retention.disk_full_ratio in Percent(0..=100), while running),
    setting!(
        "cleanFileForciblyEnable",
        store.retention.clean_file_forcibly_enable as |text| unless_empty(text, bool::read),
        while running
    ),
    setting!("cleanResourceInterval", store.retention.clean_resource_interval, while running),
    setting!("deleteCommitLogFilesInterval", store.retention.delete_commit_log_files_interval, while running),
    setting!("deleteFileBatchMax", store.retention.delete_file_batch_max, while running),
    setting!("commitLogMaxBytes", store.retention.max_log_bytes in Bytes, while running),
    setting!("commitLogMinBytes", store.retention.min_log_bytes in Bytes, while running),
    setting!("diskMinFreeBytes", store.retention.min_free_bytes in Bytes, while running),
];

/// For a setting whose absence means something that no value does.
fn unless_empty<T>(text: &str, read: fn(&str) -> Result<T, InvalidValue>) -> Result<Option<T>, InvalidValue> {
    if text.is_empty() { Ok(None) } else { read(text).map(Some) }
}

fn queue_count(text: &str) -> Result<i32, InvalidValue> {
    let count = i32::read(text).ok().filter(|count| *count as usize <= MAX_QUEUES_PER_TOPIC);
    count.ok_or_else(|| InvalidValue::number(text, Unit::Count, 0..=MAX_QUEUES_PER_TOPIC as i128))
}

/// A time before 1970 has passed as well.
fn past_if_negative(text: &str) -> Result<i64, InvalidValue> {
    if is_negative(text) { Ok(0) } else { i64::read_in(text, Unit::Millis, None) }
}

/// A negative port means the default, as 0 does (`BrokerStartup.java`).
fn replication_port(text: &str) -> Result<Option<u16>, InvalidValue> {
    if is_negative(text) { Ok(Some(0)) } else { Value::read(text) }
}

fn is_negative(text: &str) -> bool {
    text.parse().is_ok_and(i64::is_negative)
}
