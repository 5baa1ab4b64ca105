//! Directories of Apache's broker in a layout that is not its default. Opening one whose log or tables are elsewhere would
//! clear its queues and offsets.

use std::collections::BTreeMap;
use std::io;
use std::path::Path;

use rocketmq_codec::json;
use rocketmq_env::Fs;
use serde::{Deserialize, Serialize};

use crate::error::BrokerError;
use crate::persist::config_file::ConfigFile;

const OFFSETS: &str = "consumerOffset.json";
const LIGHT_OFFSETS: &str = "lmqConsumerOffset.json";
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
pub(super) fn check(fs: &dyn Fs, root: &Path) -> Result<(), BrokerError> {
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
struct Offsets {
    offset_table: BTreeMap<String, BTreeMap<i32, i64>>,
}

/// With `enableLmq` Apache's broker keeps the offsets of all groups in another file (`LmqConsumerOffsetManager.java`). They
/// replace older ones. A copy of them records that, because the times of files do not survive every backup.
pub(super) fn adopt_light_offsets(
    fs: &dyn Fs,
    root: &Path,
    file: impl Fn(&'static str) -> ConfigFile,
) -> Result<(), BrokerError> {
    let (path, adopted) = (|name| root.join("config").join(name), file("lmqConsumerOffset.adopted.json"));
    let Some(offsets) = file(LIGHT_OFFSETS).load::<Offsets>()? else { return Ok(()) };
    if adopted.load_or_reset::<Offsets>() == offsets {
        return Ok(());
    }
    let bytes = json::to_vec(&offsets);
    let is_current = modified_ms(fs, &path(LIGHT_OFFSETS)) >= modified_ms(fs, &path(OFFSETS));
    let written = if is_current { file(OFFSETS).persist(&bytes) } else { Ok(()) };
    written
        .and_then(|()| adopted.persist(&bytes))
        .map_err(|cause| BrokerError::ConfigFile { path: path(LIGHT_OFFSETS), source: io::Error::other(cause) })
}
