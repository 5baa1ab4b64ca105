//! Directories of Apache's broker in a layout that is not its default. Opening one whose log or tables are elsewhere would
//! clear its queues and offsets. A log that is merely missing is noticed by `ts/data-directory/log.ts`.

use std::collections::BTreeMap;
use std::path::Path;

use rocketmq_codec::json;
use rocketmq_env::Fs;
use serde::{Deserialize, Serialize};

use crate::config::BrokerConfig;
use crate::error::BrokerError;
use crate::meta::Meta;
use crate::persist::Table;
use crate::persist::config_file::ConfigFile;

pub(crate) const OFFSETS: &str = "consumerOffset.json";
pub(crate) const LIGHT_OFFSETS: &str = "lmqConsumerOffset.json";
pub(crate) const ADOPTED_OFFSETS: &str = "lmqConsumerOffset.adopted.json";
const ALL_TABLES: &[&str] = &["topics.json", "subscriptionGroup.json", OFFSETS];
/// The RocksDB databases under `config/`, and the files that each replaces.
const DATABASES: [(&str, &[&str]); 5] = [
    ("topics", &["topics.json"]),
    ("subscriptionGroups", &["subscriptionGroup.json"]),
    ("consumerOffsets", &[OFFSETS]),
    ("metadata", ALL_TABLES),
    ("rdb", ALL_TABLES),
];

/// Refuses a directory whose log, topics, groups or offsets this broker cannot read. It changes nothing.
pub(crate) fn check(fs: &dyn Fs, settings: &BrokerConfig) -> Result<(), BrokerError> {
    let root = &*settings.store.root;
    let refuse = |cause| Err(BrokerError::ForeignDirectory { root: root.to_owned(), cause });
    // A directory that cannot be listed is reported by the store.
    for entry in fs.read_dir(root).unwrap_or_default() {
        let name = entry.name.to_string_lossy();
        let has = |part| last_change_ms(fs, &root.join(&entry.name).join(part)).is_some();
        if name.starts_with("dledger-") && (has("data") || has("index")) {
            return refuse(format!(
                "its log is in {name}/, in the format of DLedger. Let its consumers finish at Apache's broker, and start \
                 this one on a new directory"
            ));
        }
    }
    let config = root.join("config");
    for (database, tables) in DATABASES {
        let Some(changed_ms) = last_change_ms(fs, &config.join(database)) else { continue };
        if let Some(table) = tables.iter().find(|table| modified_ms(fs, &config.join(table)) <= Some(changed_ms)) {
            return refuse(format!(
                "config/{database}/ is a RocksDB database, and config/{table} is missing or older. Export the tables with \
                 `mqadmin rocksDBConfigToJson`, stop Apache's broker, and move config/{database}/ away"
            ));
        }
    }
    Ok(())
}

fn modified_ms(fs: &dyn Fs, path: &Path) -> Option<i64> {
    fs.metadata(path).ok().map(|metadata| metadata.modified_ms)
}

/// `None` unless it is a directory with entries.
fn last_change_ms(fs: &dyn Fs, directory: &Path) -> Option<i64> {
    fs.read_dir(directory).ok()?.iter().filter_map(|entry| modified_ms(fs, &directory.join(&entry.name))).max()
}

#[derive(Default, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub(crate) struct Offsets {
    /// By `topic@group`.
    pub(crate) offset_table: BTreeMap<String, BTreeMap<i32, i64>>,
    #[serde(skip_serializing_if = "Option::is_none")]
    data_version: Option<Version>,
}

#[derive(Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
struct Version {
    timestamp: i64,
}

/// With `enableLmq` Apache's broker keeps the offsets of all groups in another file (`LmqConsumerOffsetManager.java`). Unless that
/// says it is the older one, its offsets move the groups forward. A copy records this, so that they do not undo a later reset.
pub(super) fn adopt_light_offsets(meta: &Meta, file: impl Fn(&'static str) -> ConfigFile) -> Result<(), BrokerError> {
    let adopted = file(ADOPTED_OFFSETS);
    let Some(light) = file(LIGHT_OFFSETS).load::<Offsets>()?.filter(|light| *light != adopted.load_or_reset()) else {
        return Ok(());
    };
    let other = file(OFFSETS).load::<Offsets>()?.and_then(|other| other.data_version);
    let is_older =
        light.data_version.as_ref().zip(other).is_some_and(|(light, other)| light.timestamp < other.timestamp);
    for (key, offsets) in light.offset_table.iter().filter(|_| !is_older) {
        let Some((topic, group)) = key.split_once('@') else { continue };
        for (&queue_id, &offset) in offsets {
            if meta.offsets.query(group, topic, queue_id) < Some(offset) {
                meta.offsets.commit(group, topic, queue_id, offset);
            }
        }
    }
    // A failed write is reported, and the next start adopts them again.
    if meta.offsets.persist() {
        let _reported = adopted.persist(&json::to_vec(&light));
    }
    Ok(())
}
