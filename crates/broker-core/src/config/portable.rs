//! The settings that travel with a backup, because its data depends on them.

use std::collections::BTreeMap;

use super::BrokerConfig;
use super::settings::SETTINGS;

impl BrokerConfig {
    /// The broker's name, and the settings that differ from their defaults. Addresses, directories, replication and security belong to
    /// a node, and are left out.
    pub(crate) fn portable_settings(&self) -> BTreeMap<String, String> {
        let defaults = Self::new("");
        let mut own = Self {
            bind_address: defaults.bind_address,
            listen_port: defaults.listen_port,
            broker_ip1: None,
            advertised_port: None,
            outside_address: None,
            grpc_port: None,
            grpc_advertised_port: None,
            namesrv_addrs: Vec::new(),
            metrics_exporter_type: defaults.metrics_exporter_type,
            metrics_prom_exporter_host: defaults.metrics_prom_exporter_host,
            metrics_prom_exporter_port: defaults.metrics_prom_exporter_port,
            broker_id: 0,
            replication: Default::default(),
            ..self.clone()
        };
        own.store.root.clone_from(&defaults.store.root);
        own.store.commit_log_dir.clone_from(&defaults.store.commit_log_dir);
        let differing = SETTINGS.iter().filter(|it| it.key == "brokerName" || (it.show)(&own) != (it.show)(&defaults));
        differing.map(|setting| (setting.key.to_owned(), (setting.show)(&own))).collect()
    }

    /// Applies [`portable_settings`](Self::portable_settings).
    pub(crate) fn with_settings(mut self, settings: &BTreeMap<String, String>) -> Result<Self, String> {
        for (key, value) in settings {
            let setting = SETTINGS.iter().find(|setting| setting.key == key);
            let setting = setting.ok_or_else(|| format!("the setting {key} is from a later release; use that"))?;
            (setting.set)(&mut self, value).map_err(|expected| format!("{key}={value}: {expected} is expected"))?;
        }
        Ok(self)
    }
}
