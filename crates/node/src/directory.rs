//! What `ts/data-directory` needs to find a store, and how it says where one is.

use std::collections::BTreeMap;

use napi::Result;
use napi_derive::napi;
use rocketmq_auth::Checks;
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

/// The checks that a start has to turn on.
#[napi(object)]
pub struct NativeMissingChecks {
    /// Such as `users and TLS`.
    pub description: String,
    /// The options of `startServer` that turn them on.
    pub options: String,
    /// The flags of the command line that turn them on.
    pub flags: String,
}

/// What the security settings `given` lack of those that are `required`; `null` if they are at least as strict.
#[napi(catch_unwind)]
pub fn find_missing_checks(
    required: BTreeMap<String, String>,
    given: BTreeMap<String, String>,
) -> Option<NativeMissingChecks> {
    let missing = Checks::missing(&required, &given);
    (missing != Checks::NONE).then(|| NativeMissingChecks {
        description: missing.description(),
        options: missing.options(),
        flags: missing.flags(),
    })
}

/// The security settings that a cluster's checks stand for, such as `users,tls`.
#[napi(catch_unwind)]
pub fn settings_of_checks(checks: String) -> BTreeMap<String, String> {
    Checks::parse(&checks).settings()
}
