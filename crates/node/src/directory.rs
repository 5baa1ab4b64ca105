//! What `ts/data-directory` needs to find a store, and how it says where one is.

use std::collections::BTreeMap;

use napi::Result;
use napi_derive::napi;
use rocketmq_broker::BrokerConfigFile;
use rocketmq_codec::properties::parse_properties;
use rocketmq_env::{Fs, OsFs};
use rocketmq_store::{StoreConfig, StoreError};

use crate::failure::failure;

/// Where a store is.
#[napi(object)]
pub struct NativeStorePaths {
    pub root: String,
    pub log: String,
}

impl NativeStorePaths {
    /// The default settings for these paths, with the sizes of the files that are there.
    pub(crate) fn config(&self, fs: &dyn Fs) -> std::result::Result<StoreConfig, StoreError> {
        let mut config = StoreConfig::new(&self.root);
        config.commit_log_dir = self.log.clone().into();
        config.take_file_sizes_from_disk(fs)?;
        Ok(config)
    }
}

/// The last value of a key in a broker.conf, whatever its other settings are; `null` if it has none, or is malformed.
#[napi(catch_unwind)]
pub fn read_setting(conf: String, key: String) -> Option<String> {
    let properties = parse_properties(&conf).ok()?;
    let last = properties.into_iter().rfind(|property| property.key == key)?;
    Some(last.value.trim().to_owned())
}

/// The settings that would protect a broker with this configuration, without secrets. It reads the `tls.properties`
/// that is named there.
#[napi(catch_unwind)]
pub fn read_security(conf: String) -> Result<BTreeMap<String, String>> {
    let mut config = BrokerConfigFile::parse(&conf).map_err(|error| failure(&error))?.config;
    config.security = config.security.resolve(&OsFs, &mut Vec::new()).map_err(|error| failure(&error))?;
    Ok(config.protective_settings())
}
