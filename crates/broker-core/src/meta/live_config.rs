//! Settings that change while the broker runs (`mqadmin updateBrokerConfig`).

use std::collections::BTreeMap;
use std::sync::Arc;

use arc_swap::{ArcSwap, Guard};
use parking_lot::Mutex;
use rocketmq_auth::SecurityConfig;
use rocketmq_codec::invalid_value::InvalidValue;
use rocketmq_codec::json;
use rocketmq_codec::properties::parse_properties;
use serde::{Deserialize, Serialize};

use crate::config::BrokerConfig;
use crate::config::file::{ConfigError, bad_value, without_effect};
use crate::config::settings::{SETTINGS, Setting};
use crate::error::BrokerError;
use crate::persist::table_file::TableFile;
use crate::persist::{Table, Written};

/// Keys that cannot be changed remotely, such as the path of `broker.conf`
/// (`AdminBrokerProcessor#initConfigBlackList`).
const BLACK_LIST: [&str; 3] = ["brokerConfigPath", "configBlackList", "rocketmqHome"];

/// What stored updates have replaced if `broker.conf` lacked the setting, before these defaults changed.
const FORMER_DEFAULTS: [(&str, &str); 3] =
    [("fileReservedTime", "72"), ("cleanFileForciblyEnable", "true"), ("transactionCheckMax", "15")];

/// A value set at runtime.
#[derive(Debug, Clone, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct Update {
    value: String,
    /// The value in `broker.conf` at that time. If the file's value changes, it takes precedence.
    instead_of: String,
    /// Whether it was set for the cluster, and not on this broker.
    #[serde(default)]
    is_of_cluster: bool,
}

impl Update {
    /// For a setting of the cluster: the value that applies again when it is withdrawn. Empty if there is none.
    pub(crate) fn replaced_by_cluster(&self, key: &str) -> Option<&str> {
        self.is_of_cluster.then_some(if self.replaces_former_default(key) { "" } else { &self.instead_of })
    }

    fn replaces_former_default(&self, key: &str) -> bool {
        FORMER_DEFAULTS.contains(&(key, &self.instead_of))
    }

    /// Whether `broker.conf` says about the setting what it said when this was set.
    fn still_applies(&self, setting: &Setting, config: &BrokerConfig) -> bool {
        let is_unset = !config.given.contains_key(setting.key);
        (setting.show)(config) == self.instead_of || is_unset && self.replaces_former_default(setting.key)
    }
}

/// The settings of a broker, and which of them were changed since `broker.conf` was written.
#[derive(Debug)]
pub(crate) struct LiveConfig {
    current: ArcSwap<BrokerConfig>,
    /// The settings without the updates.
    started: ArcSwap<BrokerConfig>,
    /// `config/updatedSettings.json`, by key. Held over an update.
    updates: Mutex<BTreeMap<String, Update>>,
    file: TableFile,
}

/// Why an update was rejected; no setting is changed then.
#[derive(Debug, thiserror::Error)]
pub(crate) enum UpdateError {
    #[error("Can not update config in black list.")]
    BlackList,
    #[error("{0}")]
    Unknown(String),
    #[error("{0} cannot change while the broker runs: write it into broker.conf and start the broker again")]
    NeedsStart(String),
    #[error(transparent)]
    Invalid(#[from] ConfigError),
}

impl LiveConfig {
    /// `config`, with what was updated since it was written.
    pub(crate) fn load(mut config: BrokerConfig, file: TableFile) -> Result<Self, BrokerError> {
        let mut updates: BTreeMap<String, Update> = file.file().load()?.unwrap_or_default();
        let started = ArcSwap::from_pointee(config.clone());
        updates.retain(|key, update| {
            let setting = SETTINGS.iter().find(|setting| setting.key == key && setting.changes_while_running);
            let setting = setting.filter(|setting| update.still_applies(setting, &config));
            setting.is_some_and(|setting| change(&mut config, setting, &update.value).is_ok())
        });
        Ok(Self { current: ArcSwap::from_pointee(config), started, updates: Mutex::new(updates), file: file.loaded() })
    }

    /// The settings as they are now.
    pub(crate) fn get(&self) -> Guard<Arc<BrokerConfig>> {
        self.current.load()
    }

    /// Applies settings in `broker.conf` format, all or none. Returns the old and the new configuration.
    pub(crate) fn update(&self, text: &str) -> Result<[Arc<BrokerConfig>; 2], UpdateError> {
        let mut values = Vec::new();
        for property in parse_properties(text).map_err(ConfigError::from)? {
            let value = property.value.trim();
            self.parse(changeable(&property.key)?, value, property.line)?;
            values.push((property.key, Some(value.to_owned())));
        }
        self.set(values, false)
    }

    /// Checks a change without making it. Returns the value as this broker would show it, and the one that it was
    /// started with.
    pub(crate) fn check(&self, key: &str, value: Option<&str>) -> Result<(Option<String>, String), UpdateError> {
        let setting = changeable(key)?;
        let value = value.map(|value| self.parse(setting, value.trim(), 1)).transpose()?;
        Ok((value, (setting.show)(&self.started.load())))
    }

    fn parse(&self, setting: &Setting, value: &str, line: usize) -> Result<String, UpdateError> {
        let mut config = BrokerConfig::clone(&self.started.load());
        (setting.set)(&mut config, value).map_err(|invalid| bad_value(line, setting.key.to_owned(), value, invalid))?;
        Ok((setting.show)(&config))
    }

    /// As [`update`](Self::update), by key. `None` goes back to the value that the broker was started with.
    pub(crate) fn set(
        &self,
        values: Vec<(String, Option<String>)>,
        is_of_cluster: bool,
    ) -> Result<[Arc<BrokerConfig>; 2], UpdateError> {
        let mut updates = self.updates.lock();
        let started = self.started.load_full();
        let mut next = updates.clone();
        for (key, value) in values {
            let (shown, instead_of) = self.check(&key, value.as_deref())?;
            match value {
                Some(value) if shown.as_ref() != Some(&instead_of) => {
                    next.insert(key, Update { value, instead_of, is_of_cluster })
                }
                _ => next.remove(&key),
            };
        }
        let mut config = BrokerConfig::clone(&started);
        for (key, Update { value, .. }) in &next {
            change(&mut config, changeable(key)?, value)
                .map_err(|invalid| bad_value(1, key.clone(), value, invalid))?;
        }
        *updates = next;
        self.file.changed("", false);
        let config = Arc::new(config);
        Ok([self.current.swap(Arc::clone(&config)), config])
    }

    /// The current value of a setting.
    pub(crate) fn value(&self, key: &str) -> Option<String> {
        SETTINGS.iter().find(|setting| setting.key == key).map(|setting| (setting.show)(&self.get()))
    }

    /// The keys of the settings that were changed on this broker since `broker.conf` was written.
    pub(crate) fn own_keys(&self) -> Vec<String> {
        self.updates.lock().iter().filter(|(_, update)| !update.is_of_cluster).map(|(key, _)| key.clone()).collect()
    }

    /// The values that were set at runtime, for a backup.
    pub(crate) fn updates(&self) -> BTreeMap<String, Update> {
        self.updates.lock().clone()
    }

    /// Saves the [`updates`](Self::updates) of a backup, whose values are in force already. With them, a restored
    /// broker that is given the original's `broker.conf` keeps those values, as the original would after a restart.
    pub(crate) fn restore_updates(&self, updates: BTreeMap<String, Update>) {
        *self.updates.lock() = updates;
        self.file.changed("", false);
    }

    /// See [`Meta::follow_controllers`](super::Meta::follow_controllers).
    pub(crate) fn follow_controllers(&self, controllers: &[String]) {
        let _updates = self.updates.lock();
        for stored in [&self.current, &self.started] {
            let mut config = BrokerConfig::clone(&stored.load());
            let former = std::mem::replace(&mut config.replication.controllers, controllers.to_vec());
            if former.iter().all(|address| config.namesrv_addrs.contains(address)) {
                config.namesrv_addrs.retain(|address| !former.contains(address) && !controllers.contains(address));
                config.namesrv_addrs.extend(controllers.iter().cloned());
            }
            stored.store(Arc::new(config));
        }
    }

    /// Runs `then` when the updates are in the file or could not be written, see [`TableFile::when_written`].
    pub(crate) fn when_written(&self, then: Written) {
        self.file.when_written(then);
    }
}

impl Table for LiveConfig {
    fn persist(&self) -> bool {
        self.file.write(|| {
            let updates = self.updates.lock();
            (self.file.due(), json::to_vec_pretty(&*updates))
        })
    }

    fn unsaved_changes(&self) -> Option<String> {
        self.file.unsaved_changes("settings")
    }
}

/// The setting with this key, if a request may change it.
fn changeable(key: &str) -> Result<&'static Setting, UpdateError> {
    if BLACK_LIST.contains(&key) {
        return Err(UpdateError::BlackList);
    }
    if SecurityConfig::keys().any(|known| known == key) {
        return Err(UpdateError::NeedsStart(key.to_owned()));
    }
    let Some(setting) = SETTINGS.iter().find(|setting| setting.key == key) else {
        return Err(UpdateError::Unknown(without_effect(key)));
    };
    if !setting.changes_while_running {
        return Err(UpdateError::NeedsStart(key.to_owned()));
    }
    Ok(setting)
}

fn change(config: &mut BrokerConfig, setting: &Setting, value: &str) -> Result<(), InvalidValue> {
    (setting.set)(config, value)?;
    config.given.insert(setting.key.to_owned(), value.to_owned());
    Ok(())
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use rocketmq_env::{Clock, FaultFs, Fs, Parker, SystemClock};

    use super::*;
    use crate::event::EventSink;
    use crate::persist::config_file::ConfigFile;

    fn load(fs: &Arc<dyn Fs>, text: &str) -> LiveConfig {
        let clock: Arc<dyn Clock> = Arc::new(SystemClock::new());
        let config = crate::config::BrokerConfigFile::parse(text).unwrap().config;
        let file = ConfigFile::new(fs, &clock, &EventSink::default(), Path::new("/store"), "updatedSettings.json");
        LiveConfig::load(config, TableFile::new(file, Parker::new(&clock).unparker())).unwrap()
    }

    #[test]
    fn a_change_that_was_stored_instead_of_a_former_default_still_applies() {
        let fs = FaultFs::new().process();
        let live = load(&fs, "fileReservedTime=72\ncleanFileForciblyEnable=true\ntransactionCheckMax=15");
        live.update("fileReservedTime=720\ncleanFileForciblyEnable=false\ntransactionCheckMax=5").unwrap();
        assert!(live.persist());
        let config = Arc::clone(&load(&fs, "").get());
        assert_eq!(config.transaction_check_max, 5);
        let retention = &config.store.retention;
        assert_eq!(retention.file_reserved_time.as_secs(), 720 * 3_600);
        assert_eq!(retention.clean_file_forcibly_enable, Some(false));
    }

    #[test]
    fn an_update_outlives_the_process_until_broker_conf_says_something_else() {
        let fs = FaultFs::new().process();
        let live = load(&fs, "transactionCheckMax=5\nfileReservedTime=72");
        live.update("transactionCheckMax=9\nfileReservedTime=48\n").unwrap();
        assert_eq!(live.get().transaction_check_max, 9);
        assert_eq!(live.get().settings()["fileReservedTime"], "48");
        assert!(live.persist());
        let next = load(&fs, "transactionCheckMax=5\nfileReservedTime=24");
        assert_eq!(next.get().transaction_check_max, 9);
        assert_eq!(next.get().settings()["fileReservedTime"], "24");
        next.update("transactionCheckMax=5").unwrap();
        assert!(next.updates.lock().is_empty());
    }

    #[test]
    fn what_cannot_change_is_refused_with_all_that_came_with_it() {
        let fs = FaultFs::new().process();
        let live = load(&fs, "");
        for (text, why) in [
            ("listenPort=1", "listenPort cannot change while the broker runs"),
            ("storePathRootDir=/tmp", "storePathRootDir cannot change while the broker runs"),
            ("brokerConfigPath=/tmp/x", "Can not update config in black list."),
            ("transactionCheckMax=many", "transactionCheckMax=many: a whole number from 0 to 2147483647"),
            ("transactionCheckMx=1", "did you mean transactionCheckMax?"),
            ("sendMessageThreadPoolNums=1", "has no effect on this one"),
        ] {
            let error = live.update(&format!("longPollingEnable=false\n{text}")).unwrap_err().to_string();
            assert!(error.contains(why), "{error}");
            assert!(live.get().long_polling_enable);
        }
    }
}
