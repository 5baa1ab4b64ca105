//! What would become of one of Apache's brokers on this one. It asks the checks that a start uses, and changes nothing.

use std::path::Path;
use std::sync::Arc;

use rocketmq_auth::AccessControl;
use rocketmq_codec::body::{SubscriptionGroupWrapper, TopicConfigSerializeWrapper};
use rocketmq_codec::json;
use rocketmq_env::Fs;
use rocketmq_log::with_causes;
use rocketmq_store::StoreConfig;
use rocketmq_store::config_file::ConfigFile;
use serde::Serialize;
use serde::de::DeserializeOwned;

use super::differing_defaults::{Migrated, without_defaults};
use crate::config::file::NO_EFFECT;
use crate::config::{BrokerConfig, BrokerConfigFile, ConfigError};
use crate::meta::attributes::{has_batch_queues, verify_topic_attribute};
use crate::meta::static_topics::{Mappings, unserved};
use crate::meta::topic::{PRIORITY_TYPE, is_of_type};
use crate::role::foreign;
use crate::role::open::check_settings;

const ENTRY_BYTES: u64 = 20;
/// A longer list of settings is that of a running broker, which has all its defaults in it.
const MAX_LISTED: usize = 40;

/// How something fares.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "camelCase")]
enum Verdict {
    Works,
    Differs,
    Refused,
}

#[derive(Debug, Serialize)]
struct Item {
    verdict: Verdict,
    what: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    remedy: Option<String>,
}

/// The items, as a JSON list with the worst last.
#[derive(Debug, Default, Serialize)]
pub struct Report(Vec<Item>);

impl Report {
    /// For a running broker, from its responses to GET_BROKER_CONFIG and GET_ALL_TOPIC_CONFIG.
    pub fn of_running(settings: &str, topics: &[u8]) -> Self {
        let mut report = Self::default();
        if let Some(config) = report.settings(settings) {
            if config.security.acl.v1_enabled {
                report.differs("its plain_acl.yml is imported", "run this check with -c on its machine, to see how");
            }
            let topics = json::from_slice(topics)
                .map_err(|error| report.add(Verdict::Refused, format!("its topics cannot be read: {error}"), None));
            topics.iter().for_each(|topics| report.topics(&config, topics));
            if let Ok((file, _)) = BrokerConfigFile::parse_leniently(&without_defaults(settings)) {
                report.defaults(&file.config, topics.ok(), "unless its file sets");
            }
        }
        report.sorted()
    }

    /// For a `broker.conf`, and the files and the directory that it names.
    pub fn of_files(settings: &str, fs: &Arc<dyn Fs>) -> Self {
        let mut report = Self::default();
        if let Some(config) = report.settings(settings) {
            report.security_files(&config, fs);
            let topics = report.directory(&config, fs);
            topics.iter().for_each(|topics| report.topics(&config, topics));
            report.defaults(&config, topics, "without");
        }
        report.sorted()
    }

    fn add(&mut self, verdict: Verdict, what: impl Into<String>, remedy: Option<&str>) {
        self.0.push(Item { verdict, what: what.into(), remedy: remedy.map(str::to_owned) });
    }

    fn differs(&mut self, what: impl Into<String>, remedy: &str) {
        self.add(Verdict::Differs, what, Some(remedy));
    }

    /// The errors and warnings of a start have their remedies in them.
    fn of_start(&mut self, outcome: Result<Vec<String>, impl std::error::Error + 'static>) {
        match outcome {
            Ok(warnings) => warnings.into_iter().for_each(|warning| self.add(Verdict::Differs, warning, None)),
            Err(error) => self.add(Verdict::Refused, with_causes(&error), None),
        }
    }

    fn sorted(mut self) -> Self {
        self.0.sort_by_key(|item| item.verdict);
        self
    }

    fn settings(&mut self, text: &str) -> Option<BrokerConfig> {
        let parsed = BrokerConfigFile::parse_leniently(text);
        let parsed =
            parsed.map_err(|error| self.add(Verdict::Refused, format!("line {}: {error}", error.line()), None));
        let (BrokerConfigFile { config, mut warnings }, errors) = parsed.ok()?;
        errors.iter().for_each(|error| self.add(Verdict::Refused, error.to_string(), Some(remedy_for(error))));
        let unused: Vec<_> = warnings.extract_if(.., |warning| warning.ends_with(NO_EFFECT)).collect();
        if !unused.is_empty() {
            let mut names: Vec<_> = unused.iter().map(|warning| warning.trim_end_matches(NO_EFFECT)).collect();
            names.sort_unstable();
            let which = if names.len() > MAX_LISTED { format!("{} in all", names.len()) } else { names.join(", ") };
            self.differs(
                format!("settings without effect: {which}"),
                "they may stay in the file; with -c this check names them",
            );
        }
        self.of_start(check_settings(&config).map(|()| warnings));
        self.of_start(config.store.clone().check().map(|()| Vec::new()));
        if errors.is_empty() && self.0.iter().all(|item| item.verdict != Verdict::Refused) {
            self.add(Verdict::Works, "its settings are accepted", None);
        }
        if config.security.acl.authentication_enabled {
            self.differs(
                "its users and policies are in RocksDB, which is not read",
                "set initAuthenticationUser; then declare them for `apply`, or copy them with mqadmin copyUser and copyAcl while both brokers run",
            );
        }
        Some(config)
    }

    /// Names the defaults that it would feel. `condition` goes before the name of each.
    fn defaults(&mut self, config: &BrokerConfig, topics: Option<TopicConfigSerializeWrapper>, condition: &str) {
        let mut topics = topics.iter().flat_map(|all| all.topic_config_table.values());
        let migrated = Migrated { config, has_priority_topics: topics.any(|topic| is_of_type(topic, PRIORITY_TYPE)) };
        for default in migrated.differences() {
            self.differs(format!("{condition} {}, {}", default.key, default.effect), default.remedy);
        }
        self.differs(
            "a group that a tool creates on this broker starts at its creation. Apache's starts it with its first member",
            "to skip what was sent in between, reset the group's offsets to the end",
        );
    }

    fn security_files(&mut self, config: &BrokerConfig, fs: &Arc<dyn Fs>) {
        let (mut warnings, directory) = (Vec::new(), config.store.root.join("config"));
        let resolved = config.security.clone().resolve(&**fs, &mut warnings);
        let examined =
            resolved.and_then(|security| AccessControl::examine(&security.acl, fs, &directory, &mut warnings));
        self.of_start(examined.map(|()| warnings));
    }

    /// Returns its topics, unless it is refused as a whole.
    fn directory(&mut self, config: &BrokerConfig, fs: &Arc<dyn Fs>) -> Option<TopicConfigSerializeWrapper> {
        let root = &config.store.root;
        if !fs.exists(&root.join("config")).unwrap_or(false) {
            let what = format!("{} is no data directory, so the broker would start empty", root.display());
            let remedy = "name it with --data or storePathRootDir; Apache's default is ~/store";
            self.add(Verdict::Refused, what, Some(remedy));
            return None;
        }
        if let Err(error) = foreign::check(&**fs, config) {
            self.of_start(Err(error));
            return None;
        }
        let before = self.0.len();
        self.file_sizes(&config.store, &**fs);
        self.table::<SubscriptionGroupWrapper>(fs, root, "subscriptionGroup.json");
        self.table::<foreign::Offsets>(fs, root, foreign::OFFSETS);
        let mappings = self.table::<Mappings>(fs, root, "topicQueueMapping.json").topic_queue_mapping_info_map;
        let topics = self.table(fs, root, "topics.json");
        if self.0.len() == before {
            self.add(
                Verdict::Works,
                format!("the messages, offsets and timers in {} are taken over", root.display()),
                None,
            );
        }
        Some(TopicConfigSerializeWrapper { topic_queue_mapping_detail_map: Some(mappings), ..topics })
    }

    fn file_sizes(&mut self, given: &StoreConfig, fs: &dyn Fs) {
        let mut found = given.clone();
        let outcome = found.take_file_sizes_from_disk(fs);
        self.of_start(outcome.map(|()| Vec::new()));
        for (key, given, found) in [
            ("mappedFileSizeCommitLog", given.commit_log_segment_bytes, found.commit_log_segment_bytes),
            ("mappedFileSizeConsumeQueue", given.consume_queue_segment_bytes, found.consume_queue_segment_bytes),
        ] {
            // The files of a queue are rounded up to whole entries.
            if !(given..given + ENTRY_BYTES).contains(&found) {
                let what = format!("{key} is {given}, but the files have {found} bytes");
                self.add(Verdict::Refused, what, Some(&format!("set {key}={found}")));
            }
        }
    }

    /// As a start reads it: from its `.bak` if need be, and empty if there is none.
    fn table<T: DeserializeOwned + Default>(&mut self, fs: &Arc<dyn Fs>, root: &Path, name: &str) -> T {
        match ConfigFile::new(Arc::clone(fs), root.join("config").join(name)).load(json::from_slice) {
            Ok(loaded) => loaded.map(|loaded| loaded.value).unwrap_or_default(),
            Err(error) => {
                self.add(Verdict::Refused, format!("config/{name}: {error}"), None);
                T::default()
            }
        }
    }

    fn topics(&mut self, config: &BrokerConfig, topics: &TopicConfigSerializeWrapper) {
        const OTHER_QUEUES_REMEDY: &str = "its messages can be read; send new ones to another topic";
        let (mappings, mut working) = (topics.topic_queue_mapping_detail_map.as_ref(), 0);
        for (name, topic) in &topics.topic_config_table {
            let before = self.0.len();
            if has_batch_queues(&topic.attributes) {
                let what = format!("topic {name}: this broker cannot write Apache's queues of queue.type=BatchCQ");
                self.add(Verdict::Refused, what, Some(OTHER_QUEUES_REMEDY));
            }
            for (key, value) in &topic.attributes {
                let Err(cause) = verify_topic_attribute(key, Some(value), true) else { continue };
                let (verdict, remedy) = match key.as_str() {
                    "queue.type" => (Verdict::Refused, OTHER_QUEUES_REMEDY),
                    _ => (Verdict::Differs, "its messages expire by age; give it a retention that is long enough"),
                };
                self.add(verdict, format!("topic {name}: {cause}"), Some(remedy));
            }
            let mapping = mappings.and_then(|mappings| mappings.get(name));
            if let Some(what) = mapping.and_then(|mapping| unserved(mapping, &config.broker_name)) {
                self.add(Verdict::Refused, what, None);
            }
            working += usize::from(self.0.len() == before);
        }
        self.add(
            Verdict::Works,
            format!("{working} of its {} topics work as they are", topics.topic_config_table.len()),
            None,
        );
    }
}

fn remedy_for(error: &ConfigError) -> &'static str {
    match error {
        ConfigError::NotSupported { key, .. } if key == "enableDLegerCommitLog" || key == "storeType" => {
            "start this broker without the line on an empty directory, let it join the cluster, and drain the old one \
             (docs/operate/migration.md)"
        }
        ConfigError::NotSupported { key, .. } if key == "enableSlaveActingMaster" => {
            "remove the line; a cluster with --peers elects a new master instead"
        }
        ConfigError::NotSupported { .. } => {
            "remove the line. What Apache's broker has stored with it is not read, so let it run without the line first"
        }
        _ => "correct or remove the line",
    }
}
