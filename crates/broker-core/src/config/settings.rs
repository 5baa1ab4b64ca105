//! The settings that this broker has, by their names in a `broker.conf`.

use std::net::IpAddr;
use std::path::PathBuf;
use std::time::Duration;

use ipnet::IpNet;
use rocketmq_codec::body::MessageRequestMode;
use rocketmq_store::FlushDiskType;

use super::{BrokerConfig, BrokerRole, MetricsExporterType, OutsideAddress};
use crate::limits::MAX_QUEUES_PER_TOPIC;

/// A setting.
pub(crate) struct Setting {
    /// Its name, Apache's if Apache's broker has it.
    pub(crate) key: &'static str,
    /// Parses and applies a value. The error describes the valid values.
    pub(crate) set: fn(&mut BrokerConfig, &str) -> Result<(), &'static str>,
    /// Formats the value; empty if it is not set.
    pub(crate) show: fn(&BrokerConfig) -> String,
    /// Whether a change takes effect immediately, without a restart.
    pub(crate) changes_while_running: bool,
}

/// Parsing and formatting of a setting's type in a `broker.conf`.
trait Value: Sized {
    fn read(text: &str) -> Result<Self, &'static str>;
    fn show(&self) -> String;
}

macro_rules! setting {
    ($key:literal, $($field:ident).+) => {
        setting!($key, $($field).+, false)
    };
    ($key:literal, $($field:ident).+, while running) => {
        setting!($key, $($field).+, true)
    };
    ($key:literal, $($field:ident).+, $changes_while_running:literal) => {
        Setting {
            key: $key,
            set: |config, value| {
                config.$($field).+ = Value::read(value)?;
                Ok(())
            },
            show: |config| Value::show(&config.$($field).+),
            changes_while_running: $changes_while_running,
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
    setting!("maxDelayTimeMills", max_delay_time_mills, while running),
    setting!("namesrvAddr", namesrv_addrs),
    setting!("brokerPermission", broker_permission, while running),
    Setting {
        key: "defaultTopicQueueNums",
        set: |config, value| {
            let count = Some(i32::read(value)?).filter(|count| *count as usize <= MAX_QUEUES_PER_TOPIC);
            config.default_topic_queue_nums = count.ok_or("a number up to 65536")?;
            Ok(())
        },
        show: |config| config.default_topic_queue_nums.show(),
        changes_while_running: true,
    },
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
    Setting {
        key: "defaultPopShareQueueNum",
        set: |config, value| {
            config.default_pop_share_queue_num = if value == "-1" { -1 } else { Value::read(value)? };
            Ok(())
        },
        show: |config| config.default_pop_share_queue_num.show(),
        changes_while_running: true,
    },
    setting!("popPollingSize", pop_polling_size, while running),
    setting!("minLiteTTl", min_lite_ttl, while running),
    setting!("liteTtlCheckInterval", lite_ttl_check_interval, while running),
    setting!("liteSubscriptionCheckTimeoutMills", lite_subscription_check_timeout_mills, while running),
    setting!("maxLiteSubscriptionCount", max_lite_subscription_count, while running),
    setting!("enableLmqQuota", enable_lmq_quota, while running),
    setting!("maxLmqConsumeQueueNum", max_lmq_consume_queue_num, while running),
    setting!("enableRetryTopicV2", enable_retry_topic_v2, while running),
    setting!("popFromRetryProbability", pop_from_retry_probability, while running),
    setting!("popFromRetryProbabilityForPriority", pop_from_retry_probability_for_priority, while running),
    setting!("priorityOrderAsc", priority_order_asc, while running),
    setting!("useSeparateRetryQueue", use_separate_retry_queue, while running),
    setting!("timerWheelEnable", timer_wheel_enable),
    Setting {
        key: "timerPrecisionMs",
        set: |config, value| {
            let wanted_ms = i64::read(value)?;
            // Rounds down to a supported precision (`MessageStoreConfig#setTimerPrecisionMs`).
            let precision_ms = [1_000, 500, 200].into_iter().find(|precision_ms| *precision_ms <= wanted_ms);
            config.timer_precision_ms = precision_ms.unwrap_or(100);
            Ok(())
        },
        show: |config| config.timer_precision_ms.show(),
        changes_while_running: false,
    },
    setting!("timerMaxDelaySec", timer_max_delay_sec, while running),
    Setting {
        key: "timerRollWindowSlot",
        set: |config, value| {
            // An out-of-range value becomes the wheel's maximum (`TimerMessageStore`).
            const LONGEST: i64 = 7 * 24 * 3_600 - 60;
            let slots = i64::read(value)?;
            config.timer_roll_window_slot = if (2..=LONGEST).contains(&slots) { slots } else { LONGEST };
            Ok(())
        },
        show: |config| config.timer_roll_window_slot.show(),
        changes_while_running: true,
    },
    setting!("timerCongestNumEachSlot", timer_congest_num_each_slot, while running),
    setting!("mappedFileSizeTimerLog", mapped_file_size_timer_log),
    setting!("timerWheelFileEnable", timer_wheel_file_enable),
    setting!("appendTopicForTimerDeleteKey", append_topic_for_timer_delete_key, while running),
    setting!("recallMessageEnable", recall_message_enable, while running),
    setting!("startAcceptSendRequestTimeStamp", start_accept_send_request_timestamp, while running),
    setting!("backupMaxAgeHours", backup_max_age_hours, while running),
    setting!("longPollingEnable", long_polling_enable, while running),
    setting!("shortPollingTimeMills", short_polling_time_mills, while running),
    setting!("litePullMessageEnable", lite_pull_message_enable, while running),
    setting!("enablePropertyFilter", enable_property_filter, while running),
    setting!("storeReplyMessageEnable", store_reply_message_enable, while running),
    setting!("useServerSideResetOffset", use_server_side_reset_offset, while running),
    setting!("notifyConsumerIdsChangedEnable", notify_consumer_ids_changed_enable, while running),
    setting!("channelExpiredTimeout", channel_expired_timeout, while running),
    setting!("flushConsumerOffsetInterval", flush_consumer_offset_interval, while running),
    setting!("consumerOffsetUpdateVersionStep", consumer_offset_update_version_step, while running),
    setting!("registerNameServerPeriod", register_name_server_period, while running),
    setting!("registerBrokerTimeoutMills", register_broker_timeout_mills, while running),
    setting!("syncFlushTimeout", sync_flush_timeout, while running),
    setting!("rejectTransactionMessage", reject_transaction_message, while running),
    setting!("transactionTimeOut", transaction_time_out, while running),
    setting!("transactionCheckInterval", transaction_check_interval, while running),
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
            let mut roles = [BrokerRole::AsyncMaster, BrokerRole::SyncMaster, BrokerRole::Slave].into_iter();
            let role = roles.find(|role| role.name().eq_ignore_ascii_case(value));
            config.replication.broker_role = Some(role.ok_or("ASYNC_MASTER, SYNC_MASTER or SLAVE")?);
            Ok(())
        },
        show: |config| config.replication.broker_role.unwrap_or_default().name().to_owned(),
        changes_while_running: false,
    },
    setting!("haListenPort", replication.listen_port),
    setting!("haAdvertisedPort", replication.advertised_port),
    setting!("brokerIP2", replication.advertised_host),
    setting!("haMasterAddress", replication.master_address),
    setting!("haAllowedAddresses", replication.allowed_addresses),
    setting!("inSyncReplicas", replication.in_sync_replicas),
    setting!("slaveTimeout", replication.slave_timeout, while running),
    setting!("slaveReadEnable", replication.slave_read_enable, while running),
    setting!("haTransferBatchSize", replication.transfer_batch_bytes),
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
    setting!("brokerElectionPriority", replication.election_priority),
    setting!("asyncLearner", replication.is_learner),
    setting!("syncFromLastFile", replication.from_last_file),
    setting!("storePathRootDir", store.root),
    Setting {
        key: "storePathCommitLog",
        set: |config, value| {
            // Apache's broker takes several.
            let one = Some(value).filter(|value| !value.contains(',')).ok_or("one directory, without a comma,")?;
            config.store.commit_log_dir = Value::read(one)?;
            Ok(())
        },
        show: |config| config.store.commit_log_dir.show(),
        changes_while_running: false,
    },
    setting!("mappedFileSizeCommitLog", store.commit_log_segment_bytes),
    setting!("mappedFileSizeConsumeQueue", store.consume_queue_segment_bytes),
    setting!("enableConsumeQueueExt", store.enable_consume_queue_ext),
    setting!("mappedFileSizeConsumeQueueExt", store.consume_queue_ext_segment_bytes),
    setting!("flushDiskType", store.flush_disk_type, while running),
    setting!("flushIntervalCommitLog", store.flush_interval_commit_log),
    setting!("flushIntervalConsumeQueue", store.flush_interval_consume_queue),
    setting!("flushConsumeQueueThoroughInterval", store.flush_consume_queue_thorough_interval),
    setting!("maxMessageSize", store.max_message_bytes, while running),
    setting!("maxTransferBytesOnMessageInMemory", store.max_transfer_bytes, while running),
    setting!("maxTransferCountOnMessageInMemory", store.max_transfer_count, while running),
    setting!("maxFilterMessageSize", store.max_filter_message_bytes, while running),
    setting!("messageDelayLevel", store.message_delay_levels),
    setting!("messageIndexEnable", store.message_index_enable),
    setting!("maxHashSlotNum", store.max_hash_slot_num),
    setting!("maxIndexNum", store.max_index_num),
    setting!("maxMsgsNumBatch", store.max_msgs_num_batch),
    setting!("deleteWhen", store.retention.delete_when, while running),
    Setting {
        key: "fileReservedTime",
        set: |config, value| {
            config.store.retention.file_reserved_time = Duration::from_secs(u64::from(u32::read(value)?) * 3600);
            Ok(())
        },
        show: |config| (config.store.retention.file_reserved_time.as_secs() / 3600).to_string(),
        changes_while_running: true,
    },
    setting!("diskMaxUsedSpaceRatio", store.retention.disk_max_used_space_ratio, while running),
    setting!("diskSpaceCleanForciblyRatio", store.retention.disk_space_clean_forcibly_ratio, while running),
    setting!("diskSpaceWarningLevelRatio", store.retention.disk_space_warning_level_ratio, while running),
    setting!("diskFullRatio", store.retention.disk_full_ratio, while running),
    setting!("cleanFileForciblyEnable", store.retention.clean_file_forcibly_enable, while running),
    setting!("cleanResourceInterval", store.retention.clean_resource_interval, while running),
    setting!("deleteCommitLogFilesInterval", store.retention.delete_commit_log_files_interval, while running),
    setting!("deleteFileBatchMax", store.retention.delete_file_batch_max, while running),
    setting!("commitLogMaxBytes", store.retention.max_log_bytes, while running),
    setting!("commitLogMinBytes", store.retention.min_log_bytes, while running),
    setting!("diskMinFreeBytes", store.retention.min_free_bytes, while running),
];

macro_rules! numbers {
    ($($type:ident)*) => {$(
        impl Value for $type {
            #[allow(unused_comparisons, reason = "some of the types have a sign")]
            fn read(text: &str) -> Result<Self, &'static str> {
                text.parse().ok().filter(|number| *number >= 0).ok_or("a number from 0, small enough,")
            }

            fn show(&self) -> String {
                self.to_string()
            }
        }
    )*};
}

numbers!(i32 i64 u8 u32 u64 usize);

/// A port.
impl Value for u16 {
    fn read(text: &str) -> Result<Self, &'static str> {
        text.parse().map_err(|_error| "a port")
    }

    fn show(&self) -> String {
        self.to_string()
    }
}

/// As `Boolean.parseBoolean`, except that Java treats any other text as false.
impl Value for bool {
    fn read(text: &str) -> Result<Self, &'static str> {
        text.to_ascii_lowercase().parse().map_err(|_error| "true or false")
    }

    fn show(&self) -> String {
        self.to_string()
    }
}

impl Value for String {
    fn read(text: &str) -> Result<Self, &'static str> {
        match text {
            "" => Err("a value"),
            // For example `C:\new`, where `\n` is a line break.
            text if text.contains(char::is_control) => Err(r"a value without line ends, with \ written as \\,"),
            text => Ok(text.to_owned()),
        }
    }

    fn show(&self) -> String {
        self.clone()
    }
}

impl Value for PathBuf {
    fn read(text: &str) -> Result<Self, &'static str> {
        String::read(text).map(Into::into)
    }

    fn show(&self) -> String {
        self.display().to_string()
    }
}

impl Value for IpAddr {
    fn read(text: &str) -> Result<Self, &'static str> {
        text.parse().map_err(|_error| "an IP address")
    }

    fn show(&self) -> String {
        self.to_string()
    }
}

impl Value for OutsideAddress {
    fn read(text: &str) -> Result<Self, &'static str> {
        text.parse()
    }

    fn show(&self) -> String {
        self.to_string()
    }
}

impl Value for FlushDiskType {
    fn read(text: &str) -> Result<Self, &'static str> {
        match text {
            "ASYNC_FLUSH" => Ok(Self::AsyncFlush),
            "SYNC_FLUSH" => Ok(Self::SyncFlush),
            _ => Err("ASYNC_FLUSH or SYNC_FLUSH"),
        }
    }

    fn show(&self) -> String {
        if *self == Self::SyncFlush { "SYNC_FLUSH" } else { "ASYNC_FLUSH" }.to_owned()
    }
}

impl Value for MessageRequestMode {
    fn read(text: &str) -> Result<Self, &'static str> {
        [Self::Pull, Self::Pop].into_iter().find(|mode| mode.name() == text).ok_or("PULL or POP")
    }

    fn show(&self) -> String {
        self.name().to_owned()
    }
}

impl Value for MetricsExporterType {
    fn read(text: &str) -> Result<Self, &'static str> {
        match text {
            "DISABLE" => Ok(Self::Disable),
            "PROM" => Ok(Self::Prom),
            _ => Err("DISABLE or PROM"),
        }
    }

    fn show(&self) -> String {
        if *self == Self::Prom { "PROM" } else { "DISABLE" }.to_owned()
    }
}

/// A setting that is unset by default.
impl<T: Value> Value for Option<T> {
    fn read(text: &str) -> Result<Self, &'static str> {
        T::read(text).map(Some)
    }

    fn show(&self) -> String {
        self.as_ref().map(T::show).unwrap_or_default()
    }
}

/// Milliseconds.
impl Value for Duration {
    fn read(text: &str) -> Result<Self, &'static str> {
        u64::read(text).map(Self::from_millis)
    }

    fn show(&self) -> String {
        self.as_millis().to_string()
    }
}

/// Name servers, as clients parse them: separated by `;` or `,`, using the last part of an endpoint
/// (`http://host:port`) (`common/utils/NameServerAddressUtils.java#getNameSrvAddrFromNamesrvEndpoint`).
impl Value for Vec<String> {
    fn read(text: &str) -> Result<Self, &'static str> {
        let address = |part: &str| {
            let address = if part.contains("://") { part.rsplit('/').next().unwrap_or_default() } else { part };
            let (host, port) = address.rsplit_once(':')?;
            // Only an IPv6 address, in brackets, may contain a colon.
            let is_host = !host.contains(':') || (host.starts_with('[') && host.ends_with(']'));
            let is_host = is_host && !host.is_empty() && !host.contains(char::is_whitespace);
            (is_host && port.parse::<u16>().is_ok()).then(|| address.to_owned())
        };
        let parts = text.split([';', ',']).map(str::trim).filter(|part| !part.is_empty());
        parts.map(address).collect::<Option<_>>().ok_or("name servers as host:port, separated by ;,")
    }

    fn show(&self) -> String {
        self.join(";")
    }
}

impl Value for Vec<IpNet> {
    fn read(text: &str) -> Result<Self, &'static str> {
        let block = |part: &str| part.parse().ok().or_else(|| part.parse::<IpAddr>().ok().map(IpNet::from));
        let parts = text.split([';', ',']).map(str::trim).filter(|part| !part.is_empty());
        parts.map(block).collect::<Option<_>>().ok_or("IP addresses or CIDR blocks, separated by commas,")
    }

    fn show(&self) -> String {
        self.iter().map(IpNet::to_string).collect::<Vec<_>>().join(",")
    }
}

/// Hours of the day.
impl Value for Vec<u8> {
    fn read(text: &str) -> Result<Self, &'static str> {
        let hours = text.split(';').map(|hour| hour.trim().parse().ok().filter(|hour| *hour < 24));
        hours.collect::<Option<_>>().ok_or("hours from 00 to 23, separated by ;,")
    }

    fn show(&self) -> String {
        self.iter().map(|hour| format!("{hour:02}")).collect::<Vec<_>>().join(";")
    }
}

/// The unit of a delay and its seconds, the longest first.
const DELAY_UNITS: [(char, u64); 4] = [('d', 86_400), ('h', 3_600), ('m', 60), ('s', 1)];

/// Delay levels (`DefaultMessageStore#parseDelayLevel`).
impl Value for Vec<Duration> {
    fn read(text: &str) -> Result<Self, &'static str> {
        let level = |level: &str| {
            let unit = level.chars().last()?;
            let (_, unit_seconds) = DELAY_UNITS.into_iter().find(|(known, _)| *known == unit)?;
            let count: u64 = level.get(..level.len() - 1)?.parse().ok()?;
            // A delivery time is stored as milliseconds in a Java long.
            let seconds = count.checked_mul(unit_seconds).filter(|seconds| *seconds <= i64::MAX as u64 / 1_000);
            seconds.map(Duration::from_secs)
        };
        let levels = text.split(' ').map(level).collect::<Option<_>>();
        levels.ok_or("times such as 30s, 5m, 2h or 1d, separated by one blank,")
    }

    fn show(&self) -> String {
        let level = |level: &Duration| {
            let seconds = level.as_secs();
            let whole = DELAY_UNITS.into_iter().find(|(_, unit)| seconds >= *unit && seconds.is_multiple_of(*unit));
            let (unit, unit_seconds) = whole.unwrap_or(('s', 1));
            format!("{}{unit}", seconds / unit_seconds)
        };
        self.iter().map(level).collect::<Vec<_>>().join(" ")
    }
}
