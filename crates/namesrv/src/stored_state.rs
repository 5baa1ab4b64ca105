//! The name server's persistent state: key-value pairs by namespace (`namesrv/kvconfig/KVConfigManager.java`), and
//! settings that change while it runs.

use std::collections::BTreeMap;
use std::io;
use std::path::Path;
use std::sync::Arc;

use parking_lot::{Mutex, RwLock};
use rocketmq_codec::body::KVTable;
use rocketmq_codec::invalid_value::InvalidValue;
use rocketmq_codec::json;
use rocketmq_remoting::reply::Handled;
use rocketmq_store::config_file::ConfigFile;
use serde::{Deserialize, Serialize};

use crate::{NameServerConfig, limits};

/// The namespace of ordered topics, with `broker:queues;...` (`NamesrvUtil.java`).
pub(crate) const ORDER_TOPIC_CONFIG: &str = "ORDER_TOPIC_CONFIG";
/// Keys that cannot be changed remotely (`DefaultRequestProcessor#initConfigBlackList`).
pub(crate) const BLACK_LIST: [&str; 4] = ["configBlackList", "configStorePath", "kvConfigPath", "rocketmqHome"];

/// `kvConfig.json`, in Apache's format except for the settings.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub(crate) struct Table {
    config_table: BTreeMap<String, BTreeMap<String, String>>,
    pub(crate) settings: Settings,
}

/// Settings that change while the name server runs (`NamesrvConfig.java`).
#[derive(Debug, Clone, Copy, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub(crate) struct Settings {
    /// Whether 206 is served.
    pub(crate) enable_all_topic_list: bool,
    /// Whether 224 and 311 to 313 are served.
    pub(crate) enable_topic_list: bool,
    /// Whether routes include the order of a topic's queues.
    pub(crate) order_message_enable: bool,
    /// Whether registration responses list the ordered topics.
    pub(crate) return_order_topic_config_to_broker: bool,
}

impl Default for Settings {
    fn default() -> Self {
        Self {
            enable_all_topic_list: true,
            enable_topic_list: true,
            order_message_enable: false,
            return_order_topic_config_to_broker: true,
        }
    }
}

/// Why an update was rejected; no setting is changed then.
#[derive(Debug, thiserror::Error)]
pub(crate) enum UpdateError {
    #[error("Can not update config in black list.")]
    BlackList,
    #[error("{0}: no setting of this name server that changes while it runs; {known} do", known = Settings::NAMES.join(", "))]
    Unknown(String),
    #[error("{0}: {1}")]
    Value(String, InvalidValue),
}

impl Settings {
    const NAMES: [&str; 4] =
        ["enableAllTopicList", "enableTopicList", "orderMessageEnable", "returnOrderTopicConfigToBroker"];

    /// All of them by name.
    pub(crate) fn named(&mut self) -> impl Iterator<Item = (&'static str, &mut bool)> {
        let values = [
            &mut self.enable_all_topic_list,
            &mut self.enable_topic_list,
            &mut self.order_message_enable,
            &mut self.return_order_topic_config_to_broker,
        ];
        Self::NAMES.into_iter().zip(values)
    }

    /// Applies `name=value` lines.
    fn changed(mut self, text: &str) -> Result<Self, UpdateError> {
        for line in text.lines().filter(|line| !line.trim().is_empty()) {
            let (name, value) = line.split_once('=').unwrap_or((line, ""));
            if BLACK_LIST.contains(&name.trim()) {
                return Err(UpdateError::BlackList);
            }
            let setting = self.named().find(|(known, _)| *known == name.trim());
            let (_, setting) = setting.ok_or_else(|| UpdateError::Unknown(name.trim().to_owned()))?;
            let parsed = value.trim().to_ascii_lowercase().parse();
            *setting =
                parsed.map_err(|_error| UpdateError::Value(line.trim().to_owned(), InvalidValue::flag(value)))?;
        }
        Ok(self)
    }
}

/// The persistent state, in memory and, if a directory is configured, in a file.
#[derive(Debug)]
pub(crate) struct StoredState {
    table: RwLock<Table>,
    /// Held over a write.
    file: Option<Mutex<ConfigFile>>,
}

impl StoredState {
    /// Loads `kvConfig.json` from the directory.
    pub(crate) fn load(config: &NameServerConfig) -> io::Result<Self> {
        let file = |directory: &Path| ConfigFile::new(Arc::clone(&config.fs), directory.join("kvConfig.json"));
        let file = config.directory.as_deref().map(file);
        let loaded = file.as_ref().map(|file| file.load(json::from_slice::<Table>)).transpose()?.flatten();
        let table = loaded.map_or_else(
            || Table {
                settings: Settings {
                    enable_all_topic_list: config.enable_all_topic_list,
                    enable_topic_list: config.enable_topic_list,
                    ..Settings::default()
                },
                ..Table::default()
            },
            |loaded| loaded.value,
        );
        Ok(Self { table: RwLock::new(table), file: file.map(Mutex::new) })
    }

    pub(crate) fn settings(&self) -> Settings {
        self.table.read().settings
    }

    pub(crate) fn update_settings(&self, text: &str) -> Result<(), UpdateError> {
        let mut table = self.table.write();
        table.settings = table.settings.changed(text)?;
        Ok(())
    }

    pub(crate) fn put(&self, namespace: &str, key: &str, value: &str) -> Handled {
        let mut table = self.table.write();
        let values = table.config_table.get(namespace);
        limits::check("namespaces", table.config_table.len() + usize::from(values.is_none()), limits::MAX_NAMESPACES)?;
        let others = values.into_iter().flatten().filter(|(other, _)| *other != key);
        let bytes = others.map(|(key, value)| key.len() + value.len()).sum::<usize>()
            + namespace.len()
            + key.len()
            + value.len();
        limits::check("bytes in a namespace", bytes, limits::MAX_NAMESPACE_BYTES)?;
        table.config_table.entry(namespace.to_owned()).or_default().insert(key.to_owned(), value.to_owned());
        Ok(())
    }

    pub(crate) fn get(&self, namespace: &str, key: &str) -> Option<String> {
        self.table.read().config_table.get(namespace)?.get(key).cloned()
    }

    pub(crate) fn remove(&self, namespace: &str, key: &str) {
        if let Some(values) = self.table.write().config_table.get_mut(namespace) {
            values.remove(key);
        }
    }

    /// All of a namespace; `None` if nothing was ever put there.
    pub(crate) fn namespace(&self, namespace: &str) -> Option<KVTable> {
        self.table.read().config_table.get(namespace).map(|values| KVTable { table: values.clone() })
    }

    /// Whether changes are written.
    pub(crate) fn has_file(&self) -> bool {
        self.file.is_some()
    }

    /// Writes the file; waits for the disk.
    pub(crate) fn persist(&self) -> io::Result<()> {
        let Some(file) = &self.file else { return Ok(()) };
        let file = file.lock();
        let text = json::to_vec_pretty(&*self.table.read());
        file.persist(&text)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_known_settings_change_and_only_to_what_they_can_be() {
        let settings = Settings::default().changed("orderMessageEnable=True\n\nenableTopicList = false\n").unwrap();
        assert!(settings.order_message_enable && !settings.enable_topic_list);
        for (text, why) in [
            ("kvConfigPath=/etc/passwd", "Can not update config in black list."),
            ("listenPort=1", "listenPort: no setting of this name server that changes while it runs"),
            ("enableTopicList=yes", "enableTopicList=yes: true or false expected (did you mean true?)"),
        ] {
            let error = Settings::default().changed(text).unwrap_err().to_string();
            assert!(error.starts_with(why), "{error}");
        }
    }
}
