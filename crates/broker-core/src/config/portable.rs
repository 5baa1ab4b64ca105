//! The settings that travel with a backup, because its data depends on them.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf, absolute};

use rocketmq_auth::{ClientAuth, TlsMode};

use super::BrokerConfig;
use super::settings::SETTINGS;

impl BrokerConfig {
    /// The broker's name, and the settings that differ from their defaults. Addresses, directories and replication
    /// belong to a node, and are left out. So is [security](Self::protective_settings).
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
        // Its default depends on the replicas that the restored broker will have.
        if !self.given.contains_key("flushDiskType") {
            own.store.flush_disk_type = defaults.store.flush_disk_type;
        }
        let differing = SETTINGS.iter().filter(|it| it.key == "brokerName" || (it.show)(&own) != (it.show)(&defaults));
        differing.map(|setting| (setting.key.to_owned(), (setting.show)(&own))).collect()
    }

    /// The security settings that keep clients out, or by which they recognize the server. They must be resolved.
    ///
    /// It has no secret: `namesrvCredentials` only says that there are some. It has no exception either, such as a
    /// whitelist, because one that is inherited would stay after the operator has removed it from `broker.conf`.
    pub fn protective_settings(&self) -> BTreeMap<String, String> {
        let (acl, tls) = (&self.security.acl, &self.security.tls);
        let mut settings = vec![
            ("authenticationEnabled", acl.authentication_enabled.then(|| "true".to_owned())),
            ("authorizationEnabled", acl.authorization_enabled.then(|| "true".to_owned())),
            ("namesrvCredentials", self.security.name_server_credentials.as_ref().map(|_| "required".to_owned())),
        ];
        let file = |path: &Option<PathBuf>| path.as_deref().map(|path| self.portable_path(path));
        let list = |names: &[String]| (!names.is_empty()).then(|| names.join(","));
        if tls.mode != TlsMode::Disabled {
            settings.extend([
                ("tls.server.mode", (tls.mode == TlsMode::Enforcing).then(|| tls.mode.name().to_owned())),
                ("tls.server.certPath", file(&tls.server.certificate)),
                ("tls.server.keyPath", file(&tls.server.key)),
                ("tls.protocols", list(&tls.protocols)),
                ("tls.ciphers", list(&tls.ciphers)),
            ]);
        }
        if tls.mode != TlsMode::Disabled && tls.client_auth == ClientAuth::Require {
            settings.extend([
                ("tls.server.need.client.auth", Some("require".to_owned())),
                ("tls.server.trustCertPath", file(&tls.server.authorities)),
            ]);
        }
        settings.into_iter().filter_map(|(key, value)| Some((key.to_owned(), value?))).collect()
    }

    /// Relative to the data directory if the file is inside it, so that it moves along, also to another platform.
    fn portable_path(&self, path: &Path) -> String {
        let [path, root] = [path, &self.store.root].map(|path| absolute(path).unwrap_or_else(|_| path.to_owned()));
        match path.strip_prefix(root) {
            Ok(inside) => inside.iter().map(|name| name.to_string_lossy()).collect::<Vec<_>>().join("/"),
            Err(_) => path.display().to_string(),
        }
    }

    /// Applies [`portable_settings`](Self::portable_settings).
    pub(crate) fn with_settings(mut self, settings: &BTreeMap<String, String>) -> Result<Self, String> {
        for (key, value) in settings {
            let setting = SETTINGS.iter().find(|setting| setting.key == key);
            let setting = setting.ok_or_else(|| format!("the setting {key} is from a later release; use that"))?;
            (setting.set)(&mut self, value).map_err(|invalid| format!("{key}={value}: {invalid}"))?;
            self.given.insert(key.clone(), value.clone());
        }
        Ok(self)
    }
}
