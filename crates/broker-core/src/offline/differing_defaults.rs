//! The defaults that differ from Apache's. A test compares all settings with `apache_defaults.properties`, so a new
//! difference has to be entered here.

use crate::config::{BrokerConfig, BrokerRole, MetricsExporterType};

/// What decides whether a difference is felt.
pub(super) struct Migrated<'a> {
    pub(super) config: &'a BrokerConfig,
    pub(super) has_priority_topics: bool,
}

/// A setting whose absence from a `broker.conf` means something else here than to Apache's broker.
pub(super) struct DifferingDefault {
    pub(super) key: &'static str,
    is_felt_by: fn(&Migrated<'_>) -> bool,
    /// What happens without the setting.
    pub(super) effect: &'static str,
    pub(super) remedy: &'static str,
}

const DIFFERING_DEFAULTS: &[DifferingDefault] = &[
    DifferingDefault {
        key: "bindAddress",
        is_felt_by: |_| true,
        effect: "this broker listens on 127.0.0.1 only",
        remedy: "set bindAddress=0.0.0.0, or pass --host. Without users, that needs --allow-unsecured",
    },
    DifferingDefault {
        key: "brokerIP1",
        is_felt_by: |_| true,
        effect: "this broker gives clients the address that it listens on, or for 0.0.0.0 that of the default route. \
                 Apache's prefers a public address",
        remedy: "if the machine has several addresses, set brokerIP1 to the one that clients use now",
    },
    DifferingDefault {
        key: "brokerIP2",
        is_felt_by: |Migrated { config, .. }| {
            let replication = &config.replication;
            config.broker_ip1.is_some()
                && replication.is_enabled()
                && replication.fixed_role() != Some(BrokerRole::Slave)
        },
        effect: "slaves connect to brokerIP1. Apache's broker gives them an address of its own machine",
        remedy: "if slaves cannot reach brokerIP1, set brokerIP2",
    },
    DifferingDefault {
        key: "brokerRole",
        is_felt_by: |Migrated { config, .. }| !config.replication.is_enabled(),
        effect: "this broker opens no replication port, so no slave can copy it",
        remedy: "if it has slaves, set brokerRole=ASYNC_MASTER",
    },
    DifferingDefault {
        key: "inSyncReplicas",
        is_felt_by: |Migrated { config, .. }| config.replication.fixed_role() == Some(BrokerRole::SyncMaster),
        effect: "a SYNC_MASTER waits for a slave. While it has none, sends get no SEND_OK and transactions are rolled \
                 back. Apache's 5.x waits for no slave",
        remedy: "if it has no slave, or must work without one, set inSyncReplicas=1",
    },
    DifferingDefault {
        key: "allAckInSyncStateSet",
        is_felt_by: |Migrated { config, .. }| {
            config.replication.controller_mode && config.replication.in_sync_replicas.is_none()
        },
        effect: "a send waits for all replicas that are in sync, so a slow slave delays it. Apache's broker waits for \
                 none",
        remedy: "keep that, or set allAckInSyncStateSet=false, with which a failover can lose acknowledged messages",
    },
    DifferingDefault {
        key: "slaveReadEnable",
        is_felt_by: |Migrated { config, .. }| matches!(config.replication.fixed_role(), None | Some(BrokerRole::Slave)),
        effect: "a slave serves consumers that pull from it. Apache's sends them to the master",
        remedy: "keep that, or set slaveReadEnable=false",
    },
    DifferingDefault {
        key: "flushDiskType",
        is_felt_by: |Migrated { config, .. }| config.replication.acknowledges_only_copy(),
        effect: "a send is acknowledged once it is on disk, because it waits for no replica. Apache's broker \
                 acknowledges it from the page cache",
        remedy: "keep that, or set flushDiskType=ASYNC_FLUSH, with which a power failure can lose acknowledged messages",
    },
    DifferingDefault {
        key: "fileReservedTime",
        is_felt_by: |_| true,
        effect: "messages that a group has not finished are kept for longer than 72 hours. Apache's broker deletes them",
        remedy: "keep that, and delete the groups that nobody uses; or set fileReservedTime=72",
    },
    DifferingDefault {
        key: "cleanFileForciblyEnable",
        is_felt_by: |_| true,
        effect: "a disk that is full of unread messages refuses sends. Apache's broker deletes the oldest ones",
        remedy: "keep that, or set cleanFileForciblyEnable=true",
    },
    DifferingDefault {
        key: "metricsPromExporterHost",
        is_felt_by: |Migrated { config, .. }| config.metrics_exporter_type == MetricsExporterType::Prom,
        effect: "metrics are served on 127.0.0.1 only. Apache's broker serves them on brokerIP1",
        remedy: "set metricsPromExporterHost to the IP address that Prometheus scrapes",
    },
    DifferingDefault {
        key: "timerMaxDelaySec",
        is_felt_by: |Migrated { config, .. }| config.timer_wheel_enable,
        effect: "a timer may wait for a year. Apache's broker refuses more than 3 days",
        remedy: "keep that, or set timerMaxDelaySec=259200",
    },
    DifferingDefault {
        key: "transactionCheckMax",
        is_felt_by: |Migrated { config, .. }| !config.reject_transaction_message,
        effect: "a transaction is checked until a producer commits it or rolls it back. Apache's broker drops it after \
                 15 checks",
        remedy: "keep that, or set transactionCheckMax=15, with which an outage can lose committed messages",
    },
    DifferingDefault {
        key: "useSeparateRetryQueue",
        is_felt_by: |migrated| migrated.has_priority_topics,
        effect: "the retries of a priority topic keep their priority. Apache's broker has one queue for them all",
        remedy: "keep that, or set useSeparateRetryQueue=false",
    },
    DifferingDefault {
        key: "popFromRetryProbabilityForPriority",
        is_felt_by: |migrated| migrated.has_priority_topics && migrated.config.use_separate_retry_queue != Some(false),
        effect: "a retry goes before the messages of its own and lower priorities. Apache's broker delivers it after \
                 all others",
        remedy: "keep that, or set popFromRetryProbabilityForPriority=0",
    },
];

const APACHE_DEFAULTS: &str = include_str!("apache_defaults.properties");

impl Migrated<'_> {
    /// The differences that it would feel, because it does not set these values.
    pub(super) fn differences(&self) -> impl Iterator<Item = &'static DifferingDefault> {
        let is_unset = |key| self.config.given.get(key).is_none_or(String::is_empty);
        DIFFERING_DEFAULTS.iter().filter(move |default| is_unset(default.key) && (default.is_felt_by)(self))
    }
}

/// What the file of a running broker has at least. Its list of settings does not tell a default from a line of the
/// file.
pub(super) fn without_defaults(listed: &str) -> String {
    // Its default follows `listenPort`.
    let may_be_default =
        |line: &str| APACHE_DEFAULTS.lines().any(|default| default == line) || line.starts_with("haListenPort=");
    listed.lines().filter(|line| !may_be_default(line)).flat_map(|line| [line, "\n"]).collect()
}

#[cfg(test)]
mod tests {
    use std::collections::{BTreeMap, BTreeSet};

    use rocketmq_codec::properties::parse_properties;

    use super::*;
    use crate::config::BrokerConfigFile;
    use crate::config::apache_keys::APACHE_KEYS;
    use crate::config::settings::SETTINGS;

    /// The settings that differ in a way that needs no line of its own, and why.
    const UNFELT: [(&str, &str); 2] = [
        ("haListenPort", "without it and brokerRole the port is closed, which is told for brokerRole"),
        ("haTransferBatchSize", "Apache's slaves read the larger frames"),
    ];
    /// Apache's defaults of these depend on the machine, in the same way as ours. The check of the directory names a
    /// store that a start would not find.
    const SAME_RULE: [&str; 3] = ["brokerName", "storePathRootDir", "storePathCommitLog"];

    /// All that a broker would run with. A value that is given differs from none, even if both are shown alike.
    fn effect_of(text: &str) -> String {
        let config = BrokerConfigFile::parse(text).unwrap().config;
        let security = format!("{:?}", (&config.security.acl, &config.security.tls));
        format!("{:?} {security}", BrokerConfig { given: BTreeMap::new(), security: Default::default(), ..config })
    }

    #[test]
    fn exactly_the_defaults_that_differ_from_apache_s_are_named() {
        let apache = parse_properties(APACHE_DEFAULTS).unwrap();
        let has_no_fixed_default = |key: &&str| apache.iter().all(|default| default.key != *key);
        let shared =
            SETTINGS.iter().map(|setting| setting.key).filter(|key| APACHE_KEYS.split(' ').any(|it| it == *key));
        let mut differing: BTreeSet<_> = shared.filter(has_no_fixed_default).collect();
        differing.retain(|key| !SAME_RULE.contains(key));
        for default in &apache {
            if effect_of(&format!("{}={}", default.key, default.value)) != effect_of("") {
                differing.insert(&default.key);
            }
        }
        // Apache's empty default stands for brokerIP1.
        differing.insert("metricsPromExporterHost");
        let named = DIFFERING_DEFAULTS.iter().map(|default| default.key).chain(UNFELT.map(|(key, _)| key));
        assert_eq!(differing, named.collect(), "enter Apache's default in its file, or the difference in this one");
    }

    fn named(text: &str, has_priority_topics: bool) -> String {
        let config = &BrokerConfigFile::parse(text).unwrap().config;
        Migrated { config, has_priority_topics }.differences().map(|it| it.key).collect::<Vec<_>>().join(" ")
    }

    #[test]
    fn a_difference_is_named_where_it_is_felt_until_the_file_sets_the_value() {
        assert_eq!(
            named("", false),
            "bindAddress brokerIP1 brokerRole flushDiskType fileReservedTime cleanFileForciblyEnable timerMaxDelaySec \
             transactionCheckMax"
        );
        let settled = "bindAddress=0.0.0.0 brokerIP1=mq1 brokerIP2=mq1 brokerRole=ASYNC_MASTER timerMaxDelaySec=259200 \
            flushDiskType=ASYNC_FLUSH fileReservedTime=72 cleanFileForciblyEnable=true transactionCheckMax=15";
        for (more, has_priority_topics, expected) in [
            ("", false, ""),
            ("brokerRole=SYNC_MASTER", false, "inSyncReplicas"),
            ("brokerRole=SYNC_MASTER inSyncReplicas=1", false, ""),
            ("brokerRole=SLAVE", false, "slaveReadEnable"),
            ("enableControllerMode=true", false, "allAckInSyncStateSet slaveReadEnable"),
            ("metricsExporterType=PROM metricsPromExporterHost=", false, "metricsPromExporterHost"),
            ("", true, "useSeparateRetryQueue popFromRetryProbabilityForPriority"),
            ("useSeparateRetryQueue=false", true, ""),
        ] {
            assert_eq!(named(&format!("{settled} {more}").replace(' ', "\n"), has_priority_topics), expected, "{more}");
        }
    }

    #[test]
    fn a_default_in_the_list_of_a_running_broker_counts_as_unset() {
        let listed = "bindAddress=10.0.0.1\nbrokerIP1=mq1\nbrokerIP2=mq1\nhaListenPort=10912\ntimerMaxDelaySec=60\ninSyncReplicas=1\n\
            flushDiskType=SYNC_FLUSH\nfileReservedTime=48\ncleanFileForciblyEnable=false\ntransactionCheckMax=20";
        for (role, expected) in [("SYNC_MASTER", "inSyncReplicas"), ("ASYNC_MASTER", "brokerRole")] {
            assert_eq!(named(&without_defaults(&format!("{listed}\nbrokerRole={role}")), false), expected);
        }
    }
}
