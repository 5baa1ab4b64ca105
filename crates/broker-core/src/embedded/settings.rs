//! `embedded.conf`: the lines of a `broker.conf` with which a broker keeps the file sizes and the retention of a store.

use std::fmt::Write as _;
use std::io;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use rocketmq_codec::properties::parse_properties;
use rocketmq_env::Fs;
use rocketmq_store::config_file::ConfigFile;
use rocketmq_store::{StoreConfig, StoreError, io_at};

use crate::config::BrokerConfig;
use crate::config::file::{ConfigError, bad_value};
use crate::config::settings::SETTINGS;

pub(super) const FILE: &str = "embedded.conf";

const HEADING: &str = "# Written by MessageStore. This package's broker uses these settings unless it is given others.\n\
    # For Apache's broker, add them to its broker.conf.\n";

/// A hundred years, because neither broker has a value for "never".
const UNLIMITED_HOURS: u64 = 876_000;

pub(super) fn text_of(config: &StoreConfig) -> String {
    let usual = StoreConfig::new(&config.root);
    let mut text = HEADING.to_owned();
    let mut line = |key: &str, value: &dyn std::fmt::Display| writeln!(text, "{key}={value}").unwrap_or_default();
    if config.commit_log_segment_bytes != usual.commit_log_segment_bytes {
        line("mappedFileSizeCommitLog", &config.commit_log_segment_bytes);
    }
    if config.consume_queue_segment_bytes != usual.consume_queue_segment_bytes {
        line("mappedFileSizeConsumeQueue", &config.consume_queue_segment_bytes);
    }
    let time = config.retention.file_reserved_time;
    if time == Duration::MAX {
        line("fileReservedTime", &UNLIMITED_HOURS);
        line("cleanFileForciblyEnable", &false);
    } else {
        line("fileReservedTime", &(time.as_secs() / 3600));
    }
    text
}

fn file_in(fs: &Arc<dyn Fs>, root: &Path) -> ConfigFile {
    ConfigFile::new(Arc::clone(fs), root.join(FILE))
}

pub(super) fn load(fs: &Arc<dyn Fs>, root: &Path) -> Result<Option<String>, StoreError> {
    let file = file_in(fs, root);
    let loaded = file.load(|bytes| str::from_utf8(bytes).map(str::to_owned)).map_err(io_at("read", file.path()))?;
    Ok(loaded.map(|loaded| loaded.value))
}

pub(super) fn save(fs: &Arc<dyn Fs>, config: &StoreConfig) -> Result<(), StoreError> {
    let text = text_of(config);
    if load(fs, &config.root).is_ok_and(|saved| saved.as_ref() == Some(&text)) {
        return Ok(());
    }
    // A previous version could have a shorter retention.
    let file = file_in(fs, &config.root);
    file.persist_with_copy(text.as_bytes()).map_err(io_at("write", file.path()))
}

/// Applies the lines whose keys `config` was not given.
pub(super) fn apply(text: &str, config: &mut BrokerConfig) -> Result<(), StoreError> {
    let path = config.store.root.join(FILE);
    let invalid = |error: ConfigError| io_at("use", &path)(io::Error::new(io::ErrorKind::InvalidData, error));
    for property in parse_properties(text).map_err(|error| invalid(error.into()))? {
        if config.given.contains_key(&property.key) {
            continue;
        }
        let value = property.value.trim();
        let Some(setting) = SETTINGS.iter().find(|setting| setting.key == property.key) else {
            return Err(invalid(ConfigError::Malformed { line: property.line, what: "it has an unknown setting" }));
        };
        (setting.set)(config, value)
            .map_err(|cause| invalid(bad_value(property.line, property.key.clone(), value, cause)))?;
        config.given.insert(property.key, value.to_owned());
    }
    Ok(())
}
