//! A `broker.conf` in Apache's form.

use std::collections::BTreeMap;

use rocketmq_auth::SecurityConfig;
use rocketmq_codec::excerpt;
use rocketmq_codec::invalid_value::InvalidValue;
use rocketmq_codec::properties::{PropertiesError, Property, parse_properties};
use rocketmq_store::FlushDiskType;

use super::apache_keys::APACHE_KEYS;
use super::settings::SETTINGS;
use super::spelling::{is_apache_key, is_judged_as_security, meant_key};
use super::{BrokerConfig, BrokerRole};

/// A parsed configuration file.
#[derive(Debug)]
pub struct BrokerConfigFile {
    /// The settings, with defaults for missing keys.
    pub config: BrokerConfig,
    /// One line for each key that is unknown or has no effect here.
    pub warnings: Vec<String>,
}

/// Why a configuration file cannot be used, and in which line.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum ConfigError {
    /// The text is not a valid properties file.
    #[error("{what}")]
    Malformed {
        /// Line, from 1.
        line: usize,
        /// What is wrong, and what to do.
        what: &'static str,
    },
    /// The key is unknown, and near to a setting.
    #[error("{}: no such setting; did you mean {meant}?", excerpt(key))]
    Misspelt {
        /// Line, from 1.
        line: usize,
        /// The key in the file.
        key: String,
        /// The setting.
        meant: &'static str,
    },
    /// The value has the wrong type for the key.
    #[error("{key}={}: {invalid}{}", excerpt(value), if value.contains('#') { "; a comment needs a line of its own" } else { "" })]
    BadValue {
        /// Line, from 1.
        line: usize,
        /// The key.
        key: String,
        /// The value in the file.
        value: String,
        /// The valid values, and the one that was probably meant.
        invalid: InvalidValue,
    },
    /// A security setting is invalid. Its value is not quoted.
    #[error("{cause}")]
    Security {
        /// Line, from 1.
        line: usize,
        /// The key, and what is wrong.
        cause: String,
    },
    /// Apache's broker supports this, but this one does not.
    #[error("{key}={value} is not supported: only {key}={supported} is")]
    NotSupported {
        /// Line, from 1.
        line: usize,
        /// The key.
        key: String,
        /// The value in the file.
        value: String,
        /// The only supported value.
        supported: &'static str,
    },
}

impl From<PropertiesError> for ConfigError {
    fn from(PropertiesError { line, what }: PropertiesError) -> Self {
        Self::Malformed { line, what }
    }
}

impl ConfigError {
    /// The line it is in, from 1.
    pub fn line(&self) -> usize {
        match self {
            Self::Malformed { line, .. }
            | Self::Misspelt { line, .. }
            | Self::Security { line, .. }
            | Self::BadValue { line, .. }
            | Self::NotSupported { line, .. } => *line,
        }
    }
}

/// Apache's switches with its defaults. With either value, this broker serves lite topics and reads the timer wheel.
const FREE_SWITCHES: &[(&str, &str)] =
    &[("enableLmq", "false"), ("enableMultiDispatch", "false"), ("timerWheelSnapshotFlush", "false")];

const NO_LIGHT_QUEUES: &str = "enableMultiDispatch: sends to light queues, such as those of Apache's MQTT gateway, are refused, so keep \
    Apache's broker for those. Lite topics work without this setting";

/// What follows the name of a setting that is only accepted.
pub(crate) const NO_EFFECT: &str = ": a setting of Apache's broker that has no effect on this one";

/// Keys of unsupported features, with the only value that this broker can honour.
const ONLY_VALUES: &[(&str, &str)] = &[
    ("configManagerVersion", "v1"),
    ("duplicationEnable", "false"),
    ("enableDLegerCommitLog", "false"),
    ("enableSlaveActingMaster", "false"),
    ("enabledAppendPropCRC", "false"),
    ("indexFileReadEnable", "true"),
    ("indexFileWriteEnable", "true"),
    ("indexRocksDBEnable", "false"),
    ("messageStorePlugIn", ""),
    ("rocksdbCQDoubleWriteEnable", "false"),
    ("storeType", "default"),
    ("timerRocksDBEnable", "false"),
    ("transRocksDBEnable", "false"),
];

/// See [`BrokerConfigFile::can_do_without`].
const ONLY_FOR_REPLICAS: &str = "allAckInSyncStateSet asyncLearner brokerElectionPriority brokerHeartbeatInterval \
    brokerIP2 checkSyncStateSetPeriod controllerAddr controllerHeartBeatTimeoutMills haHousekeepingInterval haListenPort \
    haMasterAddress haMaxTimeSlaveNotCatchup haSendHeartbeatInterval haTransferBatchSize inSyncReplicas minInSyncReplicas \
    slaveReadEnable slaveTimeout syncBrokerMetadataPeriod syncFromLastFile";
const ONLY_FOR_USERS: &str = "authenticationMetadataProvider authenticationProvider authenticationStrategy \
    authenticationWhitelist authorizationMetadataProvider authorizationProvider authorizationStrategy authorizationWhitelist";

/// Settings of Apache's that may have a password or a key in them.
const SECRETS: [&str; 2] = ["metricsGrpcExporterHeader", "socksProxyConfig"];
/// Defaults that programs expect in the list of settings. Setting one to that value is not the same as leaving it
/// unset.
const LISTED_WHEN_UNSET: &[(&str, &str)] = &[
    ("popFromRetryProbabilityForPriority", "0"),
    ("useSeparateRetryQueue", "false"),
    ("backupMaxAgeHours", "192"),
    ("fileReservedTime", "72"),
    ("cleanFileForciblyEnable", "true"),
];

/// A setting's value as the list of settings has it.
pub(crate) fn as_listed<'a>(key: &str, value: &'a str) -> &'a str {
    if !value.is_empty() {
        return value;
    }
    LISTED_WHEN_UNSET.iter().find(|(listed, _)| *listed == key).map_or(value, |(_, default)| default)
}

impl BrokerConfigFile {
    /// Reads the text of a `broker.conf`. A misspelt key, or a value that cannot be honoured, is an error. A key
    /// without effect is a warning. Of several lines with one key the last applies, as in Apache's broker.
    pub fn parse(text: &str) -> Result<Self, ConfigError> {
        let (file, errors) = Self::parse_leniently(text)?;
        errors.into_iter().next().map_or(Ok(file), Err)
    }

    /// As [`parse`](Self::parse), for a text that a person has written. It also refuses a comment after a value, which
    /// would become a part of a name or a path. In generated lines, such a path is meant.
    pub fn parse_written(text: &str) -> Result<Self, ConfigError> {
        let file = Self::parse(text)?;
        let without_escaped = text.replace(r"\#", "_");
        for Property { line, key, value, .. } in parse_properties(&without_escaped)? {
            let has_comment = value.contains(" #") || value.contains("\t#");
            if has_comment && SETTINGS.iter().any(|setting| setting.key == key) && !file.can_do_without(&key) {
                return Err(bad_value(
                    line,
                    key,
                    value.trim(),
                    r"a value without a comment (with # written as \#)".into(),
                ));
            }
        }
        Ok(file)
    }

    /// As [`parse`](Self::parse), without the lines that it refuses, and with their errors.
    pub(crate) fn parse_leniently(text: &str) -> Result<(Self, Vec<ConfigError>), ConfigError> {
        let mut file = Self { config: BrokerConfig::default(), warnings: Vec::new() };
        let (mut invalid, mut errors) = (Vec::new(), Vec::new());
        for property in parse_properties(text)? {
            let key = property.key.clone();
            invalid.extend(file.apply(property).err().map(|error| (key, error)));
        }
        for (key, error) in invalid {
            if file.can_do_without(&key) {
                file.warnings.push(format!("{error}; the line is ignored"));
            } else {
                errors.push(error);
            }
        }
        // The commit log's directory defaults to one under the root.
        if !file.config.given.contains_key("storePathCommitLog") {
            file.config.store.commit_log_dir = file.config.store.root.join("commitlog");
        }
        if !file.config.given.contains_key("flushDiskType") && file.config.replication.acknowledges_only_copy() {
            file.config.store.flush_disk_type = FlushDiskType::SyncFlush;
        }
        Ok((file, errors))
    }

    /// Whether an invalid value of a key is only a warning, because its feature is off, so that no value has an effect.
    fn can_do_without(&self, key: &str) -> bool {
        let BrokerConfig { replication, security, .. } = &self.config;
        let is_replicated =
            replication.controller_mode || replication.broker_role.unwrap_or_default() != BrokerRole::AsyncMaster;
        let is_secured = security.acl.authentication_enabled || security.acl.v1_enabled;
        let is_among = |keys: &str| keys.split(' ').any(|listed| listed == key);
        !is_replicated && is_among(ONLY_FOR_REPLICAS) || !is_secured && is_among(ONLY_FOR_USERS)
    }

    fn apply(&mut self, property: Property) -> Result<(), ConfigError> {
        let Property { line, key, value, has_lone_backslash } = property;
        let value = value.trim();
        if self.config.security.set(&key, value).map_err(|cause| ConfigError::Security { line, cause })? {
            return Ok(());
        }
        if let Some((_, supported)) = ONLY_VALUES.iter().find(|(name, _)| *name == key) {
            if !value.eq_ignore_ascii_case(supported) {
                return Err(ConfigError::NotSupported { line, key, value: value.to_owned(), supported });
            }
        } else if FREE_SWITCHES.iter().any(|(name, _)| *name == key) {
            if !["true", "false"].iter().any(|allowed| value.eq_ignore_ascii_case(allowed)) {
                return Err(bad_value(line, key, value, InvalidValue::flag(value)));
            }
            if key == "enableMultiDispatch" && value.eq_ignore_ascii_case("true") {
                self.warnings.push(NO_LIGHT_QUEUES.to_owned());
            }
        } else if let Some(setting) = SETTINGS.iter().find(|setting| setting.key == key) {
            if let Err(invalid) = (setting.set)(&mut self.config, value) {
                return Err(bad_value(line, key, value, invalid));
            }
            if has_lone_backslash {
                return Err(bad_value(line, key, value, r"a value with \ written as \\ or /".into()));
            }
        } else if let Some(meant) = meant_key(&key, effective_keys())
            && !is_judged_as_security(&key)
        {
            return Err(ConfigError::Misspelt { line, key, meant });
        } else {
            self.warnings.push(without_effect(&key));
        }
        if APACHE_KEYS.split(' ').any(|name| name == key) && !SECRETS.contains(&key.as_str()) {
            self.config.given.insert(key, value.to_owned());
        }
        Ok(())
    }
}

pub(crate) fn bad_value(line: usize, key: String, value: &str, invalid: InvalidValue) -> ConfigError {
    let (value, invalid) = match value.rsplit_once('@') {
        // The part before an @ may be a password, which a suggestion would repeat.
        Some((_, host)) => (format!("***@{host}"), invalid.suggesting(None)),
        None => (value.to_owned(), invalid),
    };
    ConfigError::BadValue { line, key, value, invalid }
}

/// The names of the settings that this broker acts on.
fn effective_keys() -> impl Iterator<Item = &'static str> {
    let fixed = ONLY_VALUES.iter().map(|(key, _)| *key);
    SETTINGS.iter().map(|setting| setting.key).chain(fixed).chain(SecurityConfig::keys())
}

/// Describes a key that this broker does not use.
pub(crate) fn without_effect(key: &str) -> String {
    if is_apache_key(key) {
        return format!("{key}{NO_EFFECT}");
    }
    match meant_key(key, effective_keys()) {
        Some(meant) => ConfigError::Misspelt { line: 1, key: key.to_owned(), meant }.to_string(),
        None => format!("{key}: no such setting", key = excerpt(key)),
    }
}

/// Refuses a misspelt key in the file of a name server, which has only the security settings.
pub fn check_name_server_keys(text: &str) -> Result<(), ConfigError> {
    for Property { line, key, .. } in parse_properties(text)? {
        let meant = meant_key(&key, effective_keys()).filter(|meant| SecurityConfig::keys().any(|key| key == *meant));
        if let Some(meant) = meant.filter(|meant| *meant != key && !is_judged_as_security(&key)) {
            return Err(ConfigError::Misspelt { line, key, meant });
        }
    }
    Ok(())
}

impl BrokerConfig {
    /// All settings by their `broker.conf` names: the file's value if given, otherwise the effective one. Includes
    /// Apache's settings that have no effect here if the file has them, except those that may hold a secret.
    pub fn settings(&self) -> BTreeMap<String, String> {
        let own = SETTINGS.iter().map(|setting| (setting.key, (setting.show)(self)));
        let fixed = ONLY_VALUES.iter().chain(FREE_SWITCHES).map(|(key, value)| (*key, (*value).to_owned()));
        let mut all: BTreeMap<String, String> = own.chain(fixed).map(|(key, value)| (key.to_owned(), value)).collect();
        all.retain(|_, value| !value.is_empty());
        all.extend(self.given.clone());
        for (key, _) in LISTED_WHEN_UNSET {
            let value = all.entry((*key).to_owned()).or_default();
            *value = as_listed(key, value).to_owned();
        }
        all
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;
    use crate::config::apache_keys::OTHER_APACHE_KEYS;

    #[test]
    fn an_apache_broker_conf_is_understood() {
        let file = BrokerConfigFile::parse(
            "brokerClusterName = C\nbrokerName=b-1\nbrokerId=0\nnamesrvAddr=10.0.0.1:9876;10.0.0.2:9876\n\
             brokerIP1=10.0.0.3\nlistenPort=20911\nhaListenPort=20912\nstorePathRootDir=/data/rmq\nflushDiskType=SYNC_FLUSH\n\
             brokerRole=ASYNC_MASTER\nautoCreateTopicEnable=false\nsendMessageThreadPoolNums=4\n",
        )
        .unwrap();
        let config = file.config;
        assert_eq!(config.broker_cluster_name, "C");
        assert_eq!(config.broker_name, "b-1");
        assert_eq!(config.namesrv_addrs, ["10.0.0.1:9876", "10.0.0.2:9876"]);
        assert_eq!(config.advertised_host(), "10.0.0.3");
        assert_eq!(config.listen_port, 20911);
        assert_eq!(config.store.root.to_str(), Some("/data/rmq"));
        assert!(matches!(config.store.flush_disk_type, FlushDiskType::SyncFlush));
        assert!(!config.auto_create_topic_enable);
        assert_eq!(
            file.warnings,
            ["sendMessageThreadPoolNums: a setting of Apache's broker that has no effect on this one"]
        );
    }

    #[test]
    fn what_is_deleted_when_is_understood() {
        let file = BrokerConfigFile::parse(
            "deleteWhen=04;16\nfileReservedTime=48\ndiskMaxUsedSpaceRatio=60\ndeleteFileBatchMax=3\n\
             cleanResourceInterval=5000\ncommitLogMaxBytes=5000000000\n",
        )
        .unwrap();
        let retention = file.config.store.retention;
        assert_eq!(retention.delete_when, [4, 16]);
        assert_eq!(retention.file_reserved_time, Duration::from_secs(48 * 3600));
        assert_eq!((retention.disk_max_used_space_ratio, retention.delete_file_batch_max), (60, 3));
        assert_eq!(retention.clean_resource_interval, Duration::from_secs(5));
        assert_eq!((retention.max_log_bytes, retention.min_free_bytes), (Some(5_000_000_000), None));
        assert!(file.warnings.is_empty());
        for line in ["deleteWhen=24", "deleteWhen=", "deleteWhen=4,5", "diskMaxUsedSpaceRatio=300"] {
            assert!(matches!(BrokerConfigFile::parse(line), Err(ConfigError::BadValue { .. })), "{line}");
        }
    }

    #[test]
    fn delay_levels_are_understood_and_what_apache_would_stop_reading_at_is_refused() {
        let file = BrokerConfigFile::parse("messageDelayLevel=1s 5m 2h 3d 0s\n").unwrap();
        let seconds = [1, 300, 7_200, 259_200, 0].map(Duration::from_secs);
        assert_eq!((file.config.store.message_delay_levels.as_slice(), file.warnings), (seconds.as_slice(), vec![]));
        for value in ["", "1s  5s", "5", "s", "1w", "-1s", "1s,5s", "1é", "99999999999999999999s", "9999999999999999d"]
        {
            let error = BrokerConfigFile::parse(&format!("messageDelayLevel={value}")).unwrap_err();
            assert!(matches!(error, ConfigError::BadValue { .. }), "{value}: {error}");
        }
    }

    #[test]
    fn consume_queue_ext_files_can_be_asked_for() {
        let file = BrokerConfigFile::parse("enableConsumeQueueExt=true\nmappedFileSizeConsumeQueueExt=2000\n").unwrap();
        let store = file.config.store;
        assert_eq!((store.enable_consume_queue_ext, store.consume_queue_ext_segment_bytes), (true, 2000));
        assert!(file.warnings.is_empty());
    }

    #[test]
    fn a_file_as_windows_saves_it_keeps_its_first_setting_and_all_others() {
        for end in ["\r\n", "\r", "\n"] {
            let text = format!("\u{feff}flushDiskType=SYNC_FLUSH{end}brokerName : mq1.room@2{end}traceOn=False{end}");
            let config = BrokerConfigFile::parse(&text).unwrap().config;
            assert_eq!(config.store.flush_disk_type, FlushDiskType::SyncFlush, "{end:?}");
            assert_eq!((&*config.broker_name, config.trace_on), ("mq1.room@2", false), "{end:?}");
        }
    }

    #[test]
    fn name_servers_are_written_as_for_clients() {
        let parse = |value: &str| BrokerConfigFile::parse(&format!("namesrvAddr={value}")).map(|file| file.config);
        for value in ["a:1,[::1]:2", "a:1;[::1]:2", " a:1 ; http://[::1]:2,"] {
            assert_eq!(parse(value).unwrap().namesrv_addrs, ["a:1", "[::1]:2"], "{value}");
        }
        assert!(parse("").unwrap().namesrv_addrs.is_empty());
        for value in ["a", "a:b", "a:1 b:2", ":1", "::1:2", "a:70000"] {
            assert!(matches!(parse(value), Err(ConfigError::BadValue { .. })), "{value}");
        }
    }

    #[test]
    fn an_error_knows_its_line_and_says_what_to_do() {
        for (text, line, message) in [
            ("# a\n\nlistenPort=\\\n many\n", 3, "listenPort=many: a port from 0 to 65535 expected"),
            ("a=1\r\nfileReservedTime=72 # hours", 2, "(did you mean 72?); a comment needs a line of its own"),
            ("namesrvAddr=http://me:secret@a:1", 1, "namesrvAddr=***@a:1: addresses as host:port"),
            ("b\0r\0o\0", 1, "save it as UTF-8"),
            ("storePathRootDir=C:\\users", 1, r"a backslash itself is written \\"),
            ("storePathRootDir=C:\\data", 1, r"with \ written as \\ or /"),
            ("storePathRootDir=C:\\new", 1, r"with \ written as \\"),
        ] {
            let error = BrokerConfigFile::parse(text).unwrap_err();
            assert_eq!(error.line(), line, "{text:?}");
            assert!(error.to_string().contains(message), "{error}");
        }
    }

    #[test]
    fn a_comment_after_a_value_is_refused_only_where_a_person_has_written_it() {
        let error = BrokerConfigFile::parse_written("\nbrokerName=a # the first").unwrap_err();
        assert_eq!(error.line(), 2);
        assert!(error.to_string().ends_with("a comment needs a line of its own"), "{error}");
        let escaped = BrokerConfigFile::parse_written(r"storePathRootDir=/disk \#2").unwrap();
        let generated = BrokerConfigFile::parse("storePathRootDir=/disk #2").unwrap();
        assert_eq!([escaped.config.store.root.to_str(), generated.config.store.root.to_str()], [Some("/disk #2"); 2]);
    }

    #[test]
    fn a_refusal_names_the_range_and_the_value_that_was_meant() {
        for (line, expected, meant) in [
            ("diskSpaceCleanForciblyRatio=0.85", "a whole percentage from 30 to 85", "85"),
            ("diskSpaceWarningLevelRatio=0.98", "a whole percentage from 35 to 90", "90"),
            ("diskFullRatio=98%", "a whole percentage from 0 to 100", "98"),
            ("mappedFileSizeCommitLog=1G", "a whole number of bytes from 1024 to 2147483647", "1073741824"),
            ("flushIntervalCommitLog=1s", "a whole number of milliseconds from 0 up", "1000"),
            ("fileReservedTime=3d", "a whole number of hours from 0 to 4294967295", "72"),
            ("flushDiskType=sync_flush", "ASYNC_FLUSH or SYNC_FLUSH", "SYNC_FLUSH"),
            ("brokerRole=SALVE", "ASYNC_MASTER, SYNC_MASTER or SLAVE", "SLAVE"),
            ("autoCreateTopicEnable=no", "true or false", "false"),
            ("bindAddress=localhost", "an IP address", "127.0.0.1"),
            ("namesrvAddr=a:9876；b：9876", "addresses as host:port (separated by ;)", "a:9876;b:9876"),
            ("deleteWhen=04:00,16:00", "hours from 00 to 23 (separated by ;)", "04;16"),
            ("messageDelayLevel=1s, 5M", "times such as 30s, 5m, 2h or 1d (separated by one space)", "1s 5m"),
        ] {
            let error = BrokerConfigFile::parse(line).unwrap_err().to_string();
            assert_eq!(error, format!("{line}: {expected} expected (did you mean {meant}?)"));
        }
        let error = BrokerConfigFile::parse("namesrvAddr=secret@a:1 b:2").unwrap_err().to_string();
        assert!(!error.contains("secret"), "{error}");
    }

    #[test]
    fn every_setting_accepts_what_its_refusal_suggests() {
        for setting in SETTINGS {
            let set = |value: &str| (setting.set)(&mut BrokerConfig::new("/data"), value);
            for value in ["0.85", "1G", "30s", "2d", "\"8\"", "70000.0", "-1.0", "yes", "4,5", "pop", "localhost"] {
                let Some(meant) = set(value).err().and_then(|invalid| invalid.meant().map(str::to_owned)) else {
                    continue;
                };
                assert_eq!(set(&meant), Ok(()), "{}={value}", setting.key);
            }
        }
    }

    #[test]
    fn the_unusual_values_that_apache_applies_are_accepted() {
        let text = "brokerRole=SYNC_MASTER haListenPort=-1 brokerElectionPriority=-5 deleteWhen=04;16; metricsExporterType=2 \
            startAcceptSendRequestTimeStamp=-1";
        let BrokerConfig { replication, store, .. } = BrokerConfigFile::parse(&text.replace(' ', "\n")).unwrap().config;
        assert_eq!((replication.listen_port, replication.election_priority), (Some(0), -5));
        assert_eq!(store.retention.delete_when, [4, 16]);
    }

    #[test]
    fn every_setting_is_shown_as_it_can_be_read() {
        let shown = BrokerConfig::new("/data").settings();
        let text: String = shown.iter().map(|(key, value)| format!("{key}={value}\n")).collect();
        let file = BrokerConfigFile::parse(&text).unwrap();
        assert!(file.warnings.is_empty(), "{:?}", file.warnings);
        assert_eq!(file.config.settings(), shown);
        assert_eq!(BrokerConfig { given: BTreeMap::new(), ..file.config }.settings(), shown);
    }

    #[test]
    fn no_name_of_apache_s_is_taken_for_a_misspelling() {
        for key in APACHE_KEYS.split(' ').chain(OTHER_APACHE_KEYS.split(' ')) {
            let line = format!("{key}=true");
            let outcomes = [BrokerConfigFile::parse(&line).map(drop), check_name_server_keys(&line)];
            for error in outcomes.into_iter().filter_map(Result::err) {
                assert!(!error.to_string().contains("no such setting"), "{error}");
            }
        }
    }

    #[test]
    fn a_misspelt_key_is_refused_with_the_nearest_name() {
        let error = BrokerConfigFile::parse("\nlistenPorts=1\n").unwrap_err();
        assert_eq!((error.line(), &*error.to_string()), (2, "listenPorts: no such setting; did you mean listenPort?"));
        let error = check_name_server_keys("listenPorts=1\nallowTunnel=true").unwrap_err();
        assert_eq!(error.to_string(), "allowTunnel: no such setting; did you mean allowTunnels?");
        assert_eq!(without_effect("diskFullRation"), "diskFullRation: no such setting; did you mean diskFullRatio?");
    }

    #[test]
    fn an_invalid_line_is_a_warning_only_if_it_leaves_a_feature_off() {
        let harmless = "aclEnabled=false tlsEnable=False tlsEnable=off brokerIP2= inSyncReplicas=all \
            authenticationProvider=com.shop.Ldap";
        for line in harmless.split(' ') {
            let file = BrokerConfigFile::parse(line).unwrap();
            assert!(matches!(&*file.warnings, [warning] if warning.starts_with(&line[..9])), "{:?}", file.warnings);
        }
        for text in [
            "aclEnabled=true",
            "tlsEnable=yes",
            "defaultMessageRequestMode=pull",
            "inSyncReplicas=all\nbrokerRole=SYNC_MASTER",
            "authenticationProvider=com.shop.Ldap\naclEnable=true",
        ] {
            assert_eq!(BrokerConfigFile::parse(text).unwrap_err().line(), 1, "{text}");
        }
    }

    #[test]
    fn the_other_security_files_of_apache_are_refused() {
        for (text, remedy) in [
            ("{\n  \"enableACL\": true\n}", "key=value"),
            ("{\"authenticationEnabled\":true}", "key=value"),
            ("\"authenticationEnabled\": true,", "did you mean authenticationEnabled"),
            ("# users\naccounts:\n  - accessKey: shop\n    secretKey: made-up", "--acl-file"),
        ] {
            let error = BrokerConfigFile::parse(text).unwrap_err().to_string();
            assert!(error.contains(remedy), "{error}");
        }
    }

    #[test]
    fn what_this_broker_cannot_do_is_an_error() {
        for line in ["enableSlaveActingMaster=true", "enableDLegerCommitLog=true", "storeType=defaultRocksDB"] {
            let error = BrokerConfigFile::parse(line).unwrap_err();
            assert!(matches!(error, ConfigError::NotSupported { .. }), "{line}: {error}");
        }
        let error = BrokerConfigFile::parse("listenPort=many").unwrap_err();
        assert_eq!(error.to_string(), "listenPort=many: a port from 0 to 65535 expected");
    }
}
