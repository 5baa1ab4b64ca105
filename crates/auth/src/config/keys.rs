//! The table from each key to its field.

use std::path::PathBuf;
use std::time::Duration;

use rocketmq_codec::body::Secret;
use rocketmq_codec::invalid_value::{InvalidValue, Unit};
use rocketmq_codec::json;

use super::values::{ClientAuth, Credentials, SecurityConfig, TlsMode};
use crate::text_file::by_name;

type Parsed<T> = Result<T, InvalidValue>;
type Setter = fn(&mut SecurityConfig, &str) -> Parsed<()>;

macro_rules! set {
    ($($field:ident).+, $parse:expr) => {
        |config, text| $parse(text).map(|value| config.$($field).+ = value)
    };
}

pub(super) const KEYS: &[(&str, Setter)] = &[
    ("authenticationEnabled", set!(acl.authentication_enabled, flag)),
    ("authorizationEnabled", set!(acl.authorization_enabled, flag)),
    ("authenticationWhitelist", set!(acl.authentication_whitelist, request_codes)),
    ("authorizationWhitelist", set!(acl.authorization_whitelist, request_codes)),
    ("initAuthenticationUser", set!(acl.init_user, one_pair)),
    ("innerClientAuthenticationCredentials", set!(acl.inner_credentials, credentials)),
    ("superUsersReadPasswords", set!(acl.super_users_read_passwords, flag)),
    ("authenticationMetadataProvider", set!(acl.has_metadata_provider, apache_class)),
    ("authorizationMetadataProvider", |_, text| apache_class(text).map(drop)),
    ("authenticationProvider", |_, text| apache_class(text).map(drop)),
    ("authorizationProvider", |_, text| apache_class(text).map(drop)),
    ("authenticationStrategy", |_, text| apache_class(text).map(drop)),
    ("authorizationStrategy", |_, text| apache_class(text).map(drop)),
    ("aclEnable", set!(acl.v1_enabled, flag)),
    ("migrateAuthFromV1Enabled", set!(acl.migrate_from_v1, flag)),
    ("rocketmqHome", set!(acl.home, path)),
    ("plainAclFile", set!(acl.plain_acl_file, path)),
    ("namesrvCredentials", set!(name_server_credentials, credentials)),
    ("allowTunnels", set!(allows_tunnels, flag)),
    ("allowUnsecured", set!(allows_unsecured, flag)),
    ("tls.config.file", set!(tls.config_file, path)),
    ("tls.server.mode", set!(tls.mode, tls_mode)),
    ("tls.server.need.client.auth", set!(tls.client_auth, client_auth)),
    ("tls.server.certPath", set!(tls.server.certificate, path)),
    ("tls.server.keyPath", set!(tls.server.key, path)),
    ("tls.server.keyPassword", set!(tls.server.key_password, secret)),
    ("tls.server.trustCertPath", set!(tls.server.authorities, path)),
    ("tls.enable", set!(tls.outgoing, flag)),
    ("useTLS", set!(tls.outgoing, flag)),
    ("tls.client.certPath", set!(tls.client.certificate, path)),
    ("tls.client.keyPath", set!(tls.client.key, path)),
    ("tls.client.keyPassword", set!(tls.client.key_password, secret)),
    ("tls.client.trustCertPath", set!(tls.client.authorities, path)),
    ("tls.client.authServer", |config, text| flag(text).map(|verify| config.tls.verify_server = Some(verify))),
    ("tls.client.verifyHostName", |config, text| flag(text).map(|verify| config.tls.ignores_host_names = !verify)),
    ("tls.protocols", set!(tls.protocols, names)),
    ("tls.ciphers", set!(tls.ciphers, names)),
    // With these Apache ignores the files, or accepts any client certificate. Here files are always used and verified.
    ("tls.test.mode.enable", |_, text| flag(text).map(drop)),
    ("tls.server.authClient", |_, text| flag(text).map(drop)),
    ("tlsHandshakeTimeoutMillis", set!(limits.handshake_timeout, millis)),
    ("unauthenticatedTimeoutMillis", set!(limits.timeout, millis)),
    ("maxUnauthenticatedConnectionsPerAddress", set!(limits.connections_per_address, count)),
    ("maxUnauthenticatedBytesPerAddress", set!(limits.bytes_per_address, bytes)),
];

fn flag(text: &str) -> Parsed<bool> {
    by_name(&[("true", true), ("false", false)], text).ok_or_else(|| InvalidValue::flag(text))
}

fn positive(text: &str, unit: Unit) -> Parsed<usize> {
    let number = text.parse().ok().filter(|number| *number > 0);
    number.ok_or_else(|| InvalidValue::number(text, unit, 1..=usize::MAX as i128))
}

fn count(text: &str) -> Parsed<usize> {
    positive(text, Unit::Count)
}

fn bytes(text: &str) -> Parsed<usize> {
    positive(text, Unit::Bytes)
}

fn millis(text: &str) -> Parsed<Duration> {
    positive(text, Unit::Millis).map(|millis| Duration::from_millis(millis as u64))
}

/// Paths appear in errors, so a key that was pasted in place of its path must not pass: `LS0tLS1` is `-----` in base64.
fn path(text: &str) -> Parsed<Option<PathBuf>> {
    let is_der =
        text.len() > 60 && ["MI", "MH", "MC"].iter().any(|start| text.starts_with(start)) && !text.contains('.');
    if is_der || text.contains("-----") || text.starts_with("LS0tLS1") || text.contains(char::is_control) {
        return Err(r"the path of a file (not its content; write \ as \\)".into());
    }
    Ok((!text.is_empty()).then(|| text.into()))
}

fn secret(text: &str) -> Parsed<Option<Secret>> {
    Ok((!text.is_empty()).then(|| text.into()))
}

fn names(text: &str) -> Parsed<Vec<String>> {
    Ok(text.split(',').map(str::trim).filter(|name| !name.is_empty()).map(str::to_owned).collect())
}

/// Apache's lists may also have gRPC methods, which no remoting request matches.
fn request_codes(text: &str) -> Parsed<Vec<i32>> {
    let codes = names(text)?.into_iter().filter(|name| !name.starts_with("apache.rocketmq."));
    codes
        .map(|code| code.parse().ok())
        .collect::<Option<_>>()
        .ok_or_else(|| "numeric request codes separated by commas".into())
}

fn credentials(text: &str) -> Parsed<Option<Credentials>> {
    if text.is_empty() {
        return Ok(None);
    }
    let parsed = json::from_slice::<Credentials>(text.as_bytes()).ok();
    let is_complete = |pair: &Credentials| !pair.access_key.is_empty() && !pair.secret_key.expose().is_empty();
    let parsed = parsed
        .filter(|parsed| parsed.pairs().all(is_complete))
        .ok_or(r#"{"username":"...","password":"..."} or {"accessKey":"...","secretKey":"..."} on one line"#)?;
    if parsed.also_accept.as_ref().is_some_and(|second| second.also_accept.is_some()) {
        return Err("at most one alsoAccept".into());
    }
    Ok(Some(parsed))
}

fn one_pair(text: &str) -> Parsed<Option<Credentials>> {
    match credentials(text)? {
        Some(Credentials { also_accept: Some(_), .. }) => Err("one pair without alsoAccept".into()),
        parsed => Ok(parsed),
    }
}

/// Whether a class is named. A plug-in would make other decisions than this crate, so only Apache's own are accepted.
fn apache_class(text: &str) -> Parsed<bool> {
    let is_built_in = |(package, kind): (&str, &str)| {
        [
            "provider.Default*Provider",
            "provider.Local*MetadataProvider",
            "strategy.Stateless*Strategy",
            "strategy.Stateful*Strategy",
        ]
        .iter()
        .any(|class| text == format!("org.apache.rocketmq.auth.{package}.{}", class.replace('*', kind)))
    };
    if text.is_empty()
        || [("authentication", "Authentication"), ("authorization", "Authorization")].into_iter().any(is_built_in)
    {
        return Ok(!text.is_empty());
    }
    Err("one of Apache's built-in classes (Java plug-ins cannot run here)".into())
}

fn tls_mode(text: &str) -> Parsed<TlsMode> {
    let modes = [TlsMode::Disabled, TlsMode::Permissive, TlsMode::Enforcing].map(|mode| (mode.name(), mode));
    by_name(&modes, text).ok_or_else(|| InvalidValue::name(text, &modes.map(|(name, _)| name)))
}

fn client_auth(text: &str) -> Parsed<ClientAuth> {
    let names = [("none", ClientAuth::None), ("optional", ClientAuth::Optional), ("require", ClientAuth::Require)];
    by_name(&names, text).ok_or_else(|| InvalidValue::name(text, &names.map(|(name, _)| name)))
}
