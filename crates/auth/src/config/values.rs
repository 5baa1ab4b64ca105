//! The typed security settings. Each doc comment starts with the key.

use std::collections::BTreeSet;
use std::path::PathBuf;
use std::time::Duration;

use rocketmq_codec::body::Secret;
use serde::Deserialize;

/// All security settings. By default there are no users, and TLS is optional.
#[derive(Debug, Clone, Default)]
pub struct SecurityConfig {
    /// Users and permissions.
    pub acl: AclConfig,
    /// TLS.
    pub tls: TlsConfig,
    /// Limits for connections that have not authenticated.
    pub limits: PreAuthLimits,
    /// `namesrvCredentials`, not Apache's: a name server requires them for changes, and a broker registers with them.
    pub name_server_credentials: Option<Credentials>,
    /// `allowTunnels`, not Apache's: the name server connects clients to the other servers of its cluster.
    pub allows_tunnels: bool,
    /// `allowUnsecured`, not Apache's: the node may have weaker security settings than its cluster has had so far.
    pub allows_unsecured: bool,
    /// Not a key: the broker registers with a name server in its own process, which has the same TLS settings.
    pub has_own_name_server: bool,
    pub(super) given: BTreeSet<&'static str>,
}

/// A user name and its password.
#[derive(Debug, Clone, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Credentials {
    /// The user name.
    #[serde(alias = "username")]
    pub access_key: String,
    /// The password.
    #[serde(alias = "password")]
    pub secret_key: Secret,
    /// Not Apache's: a second pair that is accepted but signs nothing, while servers move from one pair to the other.
    #[serde(default)]
    pub also_accept: Option<Box<Credentials>>,
}

impl Credentials {
    /// This pair, and the one that is also accepted.
    pub(crate) fn pairs(&self) -> impl Iterator<Item = &Self> {
        std::iter::once(self).chain(self.also_accept.as_deref())
    }
}

/// `auth/config/AuthConfig.java`.
#[derive(Debug, Clone, Default)]
pub struct AclConfig {
    /// `authenticationEnabled`: requests must be signed by a known user.
    pub authentication_enabled: bool,
    /// `authorizationEnabled`: a policy must allow each request.
    pub authorization_enabled: bool,
    /// `authenticationWhitelist`: request codes that need no signature. Such a request has no user unless it is signed.
    pub authentication_whitelist: Vec<i32>,
    /// `authorizationWhitelist`: request codes that need no permission.
    pub authorization_whitelist: Vec<i32>,
    /// `initAuthenticationUser`: a super user that is created unless it exists or has been deleted.
    pub init_user: Option<Credentials>,
    /// `innerClientAuthenticationCredentials`: a super user that exists in the settings only, and signs the broker's own
    /// requests.
    pub inner_credentials: Option<Credentials>,
    /// `superUsersReadPasswords`, not Apache's: every super user gets a user's password with that user, as the nodes' own does.
    pub super_users_read_passwords: bool,
    /// `authenticationMetadataProvider` is set: users can be prepared before authentication is enabled.
    pub(crate) has_metadata_provider: bool,
    /// `aclEnable` of RocketMQ 4. Apache's 5.5 ignores it and starts open; here it enables both checks and the import.
    pub v1_enabled: bool,
    /// `migrateAuthFromV1Enabled`: import `conf/plain_acl.yml` and `conf/acl/`.
    pub(crate) migrate_from_v1: bool,
    /// `rocketmqHome`: the directory that has `conf/`. Default: `ROCKETMQ_HOME`, else the working directory.
    pub(crate) home: Option<PathBuf>,
    /// `plainAclFile`, not Apache's: import this file or directory instead.
    pub(crate) plain_acl_file: Option<PathBuf>,
}

impl AclConfig {
    /// The super users that the settings name.
    pub fn administrators(&self) -> impl Iterator<Item = &Credentials> {
        self.inner_credentials.iter().chain(&self.init_user)
    }

    /// Whether requests with this code need a permission.
    pub fn authorizes(&self, code: i32) -> bool {
        self.authorization_enabled && !self.authorization_whitelist.contains(&code)
    }

    pub(crate) fn manages_users(&self) -> bool {
        self.authentication_enabled
            || self.has_metadata_provider
            || self.migrate_from_v1
            || self.plain_acl_file.is_some()
    }
}

/// Which connections a port accepts (`TlsMode.java`).
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum TlsMode {
    /// Plain ones only.
    Disabled,
    /// Both kinds.
    #[default]
    Permissive,
    /// TLS only.
    Enforcing,
}

impl TlsMode {
    /// Its value in `tls.server.mode`.
    pub fn name(self) -> &'static str {
        match self {
            Self::Disabled => "disabled",
            Self::Permissive => "permissive",
            Self::Enforcing => "enforcing",
        }
    }
}

/// Whether TLS clients present a certificate.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum ClientAuth {
    /// They are not asked.
    #[default]
    None,
    /// One that is presented must be valid.
    Optional,
    /// They must present a valid one.
    Require,
}

/// `TlsSystemConfig.java`.
#[derive(Debug, Clone, Default)]
pub struct TlsConfig {
    /// `tls.server.mode`. Default: enforcing with a certificate, else permissive.
    pub mode: TlsMode,
    /// `tls.server.need.client.auth`.
    pub client_auth: ClientAuth,
    /// `tls.server.*`: for accepted connections. Without a certificate the server uses a self-signed one.
    pub server: TlsFiles,
    /// `tls.enable` or `useTLS`: the broker's own connections use TLS.
    pub outgoing: bool,
    /// `tls.client.*`: for those connections.
    pub client: TlsFiles,
    /// `tls.client.authServer`. Default: true if `tls.client.trustCertPath` is set.
    pub verify_server: Option<bool>,
    /// `tls.client.verifyHostName=false`, not Apache's: a verified certificate need not name the host that was dialed.
    pub ignores_host_names: bool,
    /// `tls.protocols`, such as `TLSv1.3`. Empty for 1.2 and 1.3.
    pub protocols: Vec<String>,
    /// `tls.ciphers`, by their IANA names. Empty for all that are supported.
    pub ciphers: Vec<String>,
    /// `tls.config.file`: Apache's `tls.properties`. Settings given directly win over it.
    pub config_file: Option<PathBuf>,
}

/// The PEM files of one end of a connection.
#[derive(Debug, Clone, Default)]
pub struct TlsFiles {
    /// `certPath`: its certificate, followed by the intermediate ones.
    pub certificate: Option<PathBuf>,
    /// `keyPath`.
    pub key: Option<PathBuf>,
    /// `keyPassword`.
    pub key_password: Option<Secret>,
    /// `trustCertPath`: the CAs that the other end's certificate is verified against.
    pub authorities: Option<PathBuf>,
}

/// What a peer can cost before it has authenticated. None of the keys is Apache's.
#[derive(Debug, Clone, Copy)]
pub struct PreAuthLimits {
    /// `tlsHandshakeTimeoutMillis`. Default 10 s.
    pub handshake_timeout: Duration,
    /// `unauthenticatedTimeoutMillis`: the time until a connection's first accepted request. Default 30 s.
    pub timeout: Duration,
    /// `maxUnauthenticatedConnectionsPerAddress`. Default 1,024.
    pub connections_per_address: usize,
    /// `maxUnauthenticatedBytesPerAddress`: incomplete requests and unread responses. Default 64 MiB, because the first request
    /// of each connection may be a large message.
    pub bytes_per_address: usize,
}

impl Default for PreAuthLimits {
    fn default() -> Self {
        Self {
            handshake_timeout: Duration::from_secs(10),
            timeout: Duration::from_secs(30),
            connections_per_address: 1024,
            bytes_per_address: 64 * 1024 * 1024,
        }
    }
}
