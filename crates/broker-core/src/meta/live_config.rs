//! Settings that change while the broker runs (`mqadmin updateBrokerConfig`).

use std::collections::BTreeMap;
use std::sync::Arc;

use arc_swap::{ArcSwap, Guard};
use parking_lot::Mutex;
use rocketmq_auth::SecurityConfig;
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

/// A value set at runtime.
#[derive(Debug, Clone, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
struct Update {
    value: String,
    /// The value in `broker.conf` at that time. If the file's value changes, it takes precedence.
    instead_of: String,
}

/// The settings of a broker, and which of them were changed since `broker.conf` was written.
#[derive(Debug)]
pub(crate) struct LiveConfig {
    current: ArcSwap<BrokerConfig>,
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
        updates.retain(|key, update| {
            let setting = SETTINGS.iter().find(|setting| setting.key == key && setting.changes_while_running);
            let setting = setting.filter(|setting| (setting.show)(&config) == update.instead_of);
            setting.is_some_and(|setting| change(&mut config, setting, &update.value).is_ok())
        });
        Ok(Self { current: ArcSwap::from_pointee(config), updates: Mutex::new(updates), file: file.loaded() })
    }

    /// The settings as they are now.
    pub(crate) fn get(&self) -> Guard<Arc<BrokerConfig>> {
        self.current.load()
    }

    /// Applies settings in `broker.conf` format, all or none. Returns the old and the new configuration.
    pub(crate) fn update(&self, text: &str) -> Result<[Arc<BrokerConfig>; 2], UpdateError> {
        let mut updates = self.updates.lock();
        let before = self.current.load_full();
        let mut config = (*before).clone();
        let mut next = updates.clone();
        for property in parse_properties(text).map_err(ConfigError::from)? {
            let (key, value) = (property.key, property.value.trim());
            if BLACK_LIST.contains(&key.as_str()) {
                return Err(UpdateError::BlackList);
            }
            if SecurityConfig::keys().any(|known| known == key) {
                return Err(UpdateError::NeedsStart(key));
            }
            let Some(setting) = SETTINGS.iter().find(|setting| setting.key == key) else {
                return Err(UpdateError::Unknown(without_effect(&key)));
            };
            if !setting.changes_while_running {
                return Err(UpdateError::NeedsStart(key));
            }
            let instead_of = next.remove(&key).map_or_else(|| (setting.show)(&config), |update| update.instead_of);
            change(&mut config, setting, value)
                .map_err(|expected| bad_value(property.line, key.clone(), value, expected))?;
            if (setting.show)(&config) != instead_of {
                next.insert(key, Update { value: value.to_owned(), instead_of });
            }
        }
        *updates = next;
        self.file.changed("", false);
        let config = Arc::new(config);
        self.current.store(Arc::clone(&config));
        Ok([before, config])
    }

    /// See [`Meta::follow_controllers`](super::Meta::follow_controllers).
    pub(crate) fn follow_controllers(&self, controllers: Vec<String>) {
        let _updates = self.updates.lock();
        let mut config = (**self.current.load()).clone();
        let former = std::mem::replace(&mut config.replication.controllers, controllers);
        if former.iter().all(|address| config.namesrv_addrs.contains(address)) {
            let current = &config.replication.controllers;
            config.namesrv_addrs.retain(|address| !former.contains(address) && !current.contains(address));
            config.namesrv_addrs.extend(current.iter().cloned());
        }
        self.current.store(Arc::new(config));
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

fn change(config: &mut BrokerConfig, setting: &Setting, value: &str) -> Result<(), &'static str> {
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
            ("transactionCheckMax=many", "transactionCheckMax=many: a number from 0"),
            ("transactionCheckMx=1", "did you mean transactionCheckMax?"),
            ("sendMessageThreadPoolNums=1", "has no effect on this one"),
        ] {
            let error = live.update(&format!("longPollingEnable=false\n{text}")).unwrap_err().to_string();
            assert!(error.contains(why), "{error}");
            assert!(live.get().long_polling_enable);
        }
    }
}
