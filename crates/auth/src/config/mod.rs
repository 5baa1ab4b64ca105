//! The security settings of a broker or name server, by their keys in `broker.conf` and `tls.properties`.

mod keys;
mod values;

use std::collections::BTreeMap;
use std::net::IpAddr;

use rocketmq_codec::properties::{nearest, parse_properties};
use rocketmq_env::Fs;

use crate::error::SecurityError;
use crate::text_file::read_text;
use keys::KEYS;
pub use values::{AclConfig, ClientAuth, Credentials, PreAuthLimits, SecurityConfig, TlsConfig, TlsFiles, TlsMode};

impl SecurityConfig {
    /// All keys that [`SecurityConfig::set`] takes.
    pub fn keys() -> impl Iterator<Item = &'static str> {
        KEYS.iter().map(|(key, _)| *key)
    }

    /// Applies a setting. Returns false if `key` is not a security setting.
    ///
    /// # Errors
    /// An invalid value, which is never quoted. Also a misspelt security key unless its value turns something off, and a line
    /// of Apache's other security files: ignoring them could leave the server open.
    pub fn set(&mut self, key: &str, value: &str) -> Result<bool, String> {
        let Some((key, set)) = KEYS.iter().find(|(known, _)| *known == key) else {
            if key.starts_with('{') {
                return Err("this is JSON, such as rmq-proxy.json: write each setting as a line key=value".to_owned());
            }
            let lower = key.trim_matches(['"', '\'']).to_ascii_lowercase();
            if ["accounts", "globalwhiteremoteaddresses"].contains(&&*lower) {
                return Err(
                    "this is a plain_acl.yml, which the flag --acl-file or the setting plainAclFile takes".to_owned()
                );
            }
            let word = value.split('#').next().unwrap_or_default().trim().trim_matches(['"', '\'']);
            let is_off =
                ["", "0", "disabled", "false", "no", "none", "off"].iter().any(|off| word.eq_ignore_ascii_case(off));
            let is_security = ["tls", "auth", "aclen", "namesrvcred"].iter().any(|prefix| lower.starts_with(prefix));
            return match (is_security && !is_off).then(|| nearest(key, Self::keys())).flatten() {
                Some(meant) => Err(format!("{key}: no such setting; did you mean {meant}?")),
                None => Ok(false),
            };
        };
        set(self, value.trim()).map_err(|invalid| format!("{key}: {invalid}"))?;
        self.given.insert(key);
        Ok(true)
    }

    /// Reads the security settings of a property file. Other keys are reported in `warnings`, by line.
    ///
    /// # Errors
    /// As [`SecurityConfig::set`], with the line.
    pub fn parse(text: &str, warnings: &mut Vec<String>) -> Result<Self, String> {
        let mut config = Self::default();
        config.apply_defaults(text, warnings)?;
        Ok(config)
    }

    /// Applies the properties whose keys were not set before.
    fn apply_defaults(&mut self, text: &str, warnings: &mut Vec<String>) -> Result<(), String> {
        let given = self.given.clone();
        let properties = parse_properties(text).map_err(|error| format!("line {}: {error}", error.line))?;
        for property in properties.iter().filter(|property| !given.contains(property.key.as_str())) {
            let line = property.line;
            if !self.set(&property.key, &property.value).map_err(|cause| format!("line {line}: {cause}"))? {
                // Not by its key: the line may be a part of a secret.
                warnings.push(format!("line {line} is not a security setting and has no effect"));
            }
        }
        Ok(())
    }

    /// These settings completed by `tls.config.file`, and checked against each other.
    pub fn resolve(mut self, fs: &dyn Fs, warnings: &mut Vec<String>) -> Result<Self, SecurityError> {
        if let Some(path) = self.tls.config_file.clone() {
            let (text, mut ignored) = (read_text(fs, &path)?, Vec::new());
            let in_file = Self::parse(&text, &mut ignored).map_err(|cause| SecurityError::file(&path, cause))?;
            if in_file.given.is_empty() {
                return Err(SecurityError::file(&path, "it has no TLS setting, such as tls.server.certPath"));
            }
            self.apply_defaults(&text, &mut Vec::new()).map_err(|cause| SecurityError::file(&path, cause))?;
            warnings.extend(ignored.iter().map(|warning| format!("{}: {warning}", path.display())));
        }
        if self.acl.v1_enabled {
            self.acl.authentication_enabled = true;
            self.acl.authorization_enabled = true;
            self.acl.migrate_from_v1 |= self.acl.init_user.is_none();
        }
        if self.tls.server.certificate.is_some() && !self.given.contains("tls.server.mode") {
            self.tls.mode = TlsMode::Enforcing;
        }
        if self.has_own_name_server {
            // That connection does not leave the machine.
            self.tls.outgoing = self.tls.mode == TlsMode::Enforcing;
            (self.tls.client, self.tls.verify_server) = (TlsFiles::default(), Some(false));
        }
        if let Some(conflict) = self.conflict() {
            return Err(SecurityError::Settings(conflict.to_owned()));
        }
        warnings.extend(self.weaknesses().map(str::to_owned).chain(self.contradictions()));
        Ok(self)
    }

    fn conflict(&self) -> Option<&'static str> {
        let Self { acl, tls, .. } = self;
        let is_incomplete = |files: &TlsFiles| files.certificate.is_some() != files.key.is_some();
        if acl.authorization_enabled && !acl.authentication_enabled {
            Some(
                "authorizationEnabled=true needs authenticationEnabled=true: otherwise a client could claim any user name",
            )
        } else if is_incomplete(&tls.server) {
            Some("a certificate (tls.server.certPath) and its key (tls.server.keyPath) must be given together")
        } else if is_incomplete(&tls.client) {
            Some("a certificate (tls.client.certPath) and its key (tls.client.keyPath) must be given together")
        } else if tls.mode != TlsMode::Disabled
            && tls.client_auth != ClientAuth::None
            && tls.server.authorities.is_none()
        {
            Some(
                "client certificates (tls.server.need.client.auth) need a CA to verify them (tls.server.trustCertPath)",
            )
        } else {
            None
        }
    }

    /// Settings that give one name different passwords. They do not stop the start, because a single broker works with them.
    fn contradictions(&self) -> Vec<String> {
        let init = ("initAuthenticationUser", &self.acl.init_user);
        let inner = ("innerClientAuthenticationCredentials", &self.acl.inner_credentials);
        let name_server = ("namesrvCredentials", &self.name_server_credentials);
        let contradiction = |[(key, one), (other_key, other)]: [(&str, &Option<Credentials>); 2]| {
            let (one, other) = (one.as_ref()?, other.as_ref()?);
            let name = &one.access_key;
            let namesakes = || other.pairs().filter(|pair| pair.access_key == *name);
            (namesakes().next().is_some() && namesakes().all(|pair| pair.secret_key != one.secret_key)).then(|| {
                format!(
                    "{key} and {other_key} give User:{name} different passwords, so servers may refuse each other: \
                     use a separate name for the nodes"
                )
            })
        };
        [[init, inner], [init, name_server], [inner, name_server]].into_iter().filter_map(contradiction).collect()
    }

    /// Settings that protect less than they seem to.
    fn weaknesses(&self) -> impl Iterator<Item = &'static str> {
        let Self { acl, tls, .. } = self;
        let checks = [
            (
                tls.client_auth == ClientAuth::Require && tls.mode != TlsMode::Enforcing,
                "client certificates are required, but plain connections need none: set tls.server.mode=enforcing",
            ),
            (
                tls.outgoing && tls.verify_server.is_none() && tls.client.authorities.is_none(),
                "the certificates of name servers are not verified: set tls.client.trustCertPath",
            ),
            (
                acl.init_user.is_some() && !acl.manages_users(),
                "initAuthenticationUser has no effect without authenticationEnabled=true",
            ),
        ];
        checks.into_iter().filter_map(|(applies, warning)| applies.then_some(warning))
    }

    /// The part of a broker's settings that applies to the name server in its process.
    #[must_use]
    pub fn for_own_name_server(self) -> Self {
        Self { acl: AclConfig::default(), has_own_name_server: true, ..self }
    }

    /// Whether other machines can connect to `bind_address` without a client certificate.
    pub fn is_exposed(&self, bind_address: IpAddr) -> bool {
        let requires_certificate = self.tls.mode == TlsMode::Enforcing && self.tls.client_auth == ClientAuth::Require;
        !bind_address.to_canonical().is_loopback() && !requires_certificate
    }

    /// The settings that administrators may read over the network. An allow list: no secrets and no paths.
    pub fn public_settings(&self) -> BTreeMap<&'static str, String> {
        BTreeMap::from([
            ("aclEnable", self.acl.v1_enabled.to_string()),
            ("authenticationEnabled", self.acl.authentication_enabled.to_string()),
            ("authorizationEnabled", self.acl.authorization_enabled.to_string()),
            ("tls.server.mode", self.tls.mode.name().to_owned()),
            ("useTLS", self.tls.outgoing.to_string()),
        ])
    }
}
