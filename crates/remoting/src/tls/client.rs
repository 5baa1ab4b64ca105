//! TLS configuration shared by a client's connections.

use std::fmt;
use std::sync::Arc;

use parking_lot::Mutex;
use rocketmq_auth::{AuditLog, SecurityError, TlsConfig};
use rocketmq_env::Fs;
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, PrivateKeyDer, PrivatePkcs8KeyDer, ServerName};
use rustls::{ClientConfig, RootCertStore};

use super::configure::client_config;
use super::expiry::Expiries;
use super::reload::Reloading;
use super::suites::all_suites;
use super::verifier::{Names, Verifier};

/// How a client verifies a server's certificate.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Verification {
    /// It must be signed by a trusted CA and match the server name.
    #[default]
    Full,
    /// It must only be signed by a trusted CA, as Apache's clients require with `tls.client.authServer`.
    NameIgnored,
    /// No verification: any server is trusted.
    None,
}

/// A client's TLS options.
#[derive(Clone, Copy, Default)]
pub struct TlsClientOptions<'a> {
    /// Certificates of the authorities that are trusted, PEM.
    pub authorities: &'a [u8],
    /// Skip unusable CA certificates, which a system's list may contain.
    pub lenient: bool,
    /// The client's certificate chain, PEM.
    pub certificate: Option<&'a [u8]>,
    /// The key of `certificate`, PKCS #8 in DER.
    pub private_key: Option<&'a [u8]>,
    /// The name that server certificates must match. Default: the host connected to.
    pub server_name: Option<&'a str>,
    /// How strictly the server is verified.
    pub verification: Verification,
}

/// Invalid TLS client options.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum TlsError {
    /// A list of certificates is not valid PEM.
    #[error("the {what} cannot be read: {cause}")]
    Pem {
        /// Which list.
        what: &'static str,
        /// What is wrong with it.
        cause: rustls::pki_types::pem::Error,
    },
    /// One of the authorities cannot be used.
    #[error("certificate {number} of the authorities cannot be used: {source}")]
    Authority {
        /// Its place, from 1.
        number: usize,
        /// What is wrong with it.
        source: rustls::Error,
    },
    /// There is no authority, so no server could be trusted.
    #[error("there is no certificate among the authorities")]
    NoAuthority,
    /// Only one of certificate and key is set.
    #[error("a certificate of the client needs its key, and the key its certificate")]
    Half,
    /// Neither a name nor an IP address.
    #[error("{0:?} is no name a server could have")]
    ServerName(String),
    /// Certificate and key do not match, or are of a kind that is not supported.
    #[error("the certificate of the client cannot be used: {}", super::explain::explain_own(.0))]
    Certificate(rustls::Error),
}

/// Creates the TLS sessions of a client.
#[derive(Clone)]
pub struct TlsClient {
    config: ConfigSource,
    server_name: Option<ServerName<'static>>,
}

#[derive(Clone)]
enum ConfigSource {
    Given(Arc<Mutex<Arc<ClientConfig>>>),
    Files(Arc<Reloading<ClientConfig>>),
}

impl TlsClient {
    /// A client with these options.
    ///
    /// # Errors
    /// [`TlsError`], naming what is wrong.
    pub fn new(options: TlsClientOptions<'_>) -> Result<Self, TlsError> {
        let config = Arc::new(Mutex::new(Arc::new(config_of(options)?)));
        let server_name = options.server_name.map(parse_name).transpose()?;
        Ok(Self { config: ConfigSource::Given(config), server_name })
    }

    /// Uses the certificates and key of `options` for the new connections of this client and its clones. A client that
    /// loads its own files ignores them.
    ///
    /// # Errors
    /// [`TlsError`], naming what is wrong. The previous ones then stay in use.
    pub fn renew(&self, options: TlsClientOptions<'_>) -> Result<(), TlsError> {
        if let ConfigSource::Given(config) = &self.config {
            *config.lock() = Arc::new(config_of(options)?);
        }
        Ok(())
    }

    /// The client for a server's own connections; `None` unless `tls.enable` is set. Renewed files are reloaded.
    pub fn for_server(
        config: &TlsConfig,
        fs: &Arc<dyn Fs>,
        audit: &Arc<AuditLog>,
    ) -> Result<Option<Self>, SecurityError> {
        if !config.outgoing {
            return Ok(None);
        }
        let (files, config) = (config.client.clone(), config.clone());
        let files = Reloading::load(files, fs, audit, Box::new(move |files| client_config(&config, files)))?;
        Ok(Some(Self { config: ConfigSource::Files(files), server_name: None }))
    }

    /// Loads its files if they have changed, as a new connection does.
    pub async fn reload(&self) {
        self.config().await;
    }

    /// When the certificates that it has loaded from files expire.
    pub fn expiries(&self) -> Expiries {
        match &self.config {
            ConfigSource::Given(_) => Expiries::new(),
            ConfigSource::Files(files) => files.expiries(),
        }
    }

    pub(crate) async fn config(&self) -> Arc<ClientConfig> {
        match &self.config {
            ConfigSource::Given(config) => Arc::clone(&config.lock()),
            ConfigSource::Files(files) => files.get().await,
        }
    }

    /// The name that the server at `address` (`host:port`) must have in its certificate.
    pub(crate) fn server_name(&self, address: &str) -> Result<ServerName<'static>, TlsError> {
        match &self.server_name {
            Some(name) => Ok(name.clone()),
            None => {
                let host = address.rsplit_once(':').map_or(address, |(host, _)| host);
                parse_name(host.trim_start_matches('[').trim_end_matches(']'))
            }
        }
    }
}

impl fmt::Debug for TlsClient {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("TlsClient").field("server_name", &self.server_name).finish_non_exhaustive()
    }
}

fn config_of(options: TlsClientOptions<'_>) -> Result<ClientConfig, TlsError> {
    let provider = Arc::new(all_suites());
    let verifier = match options.verification {
        Verification::None => Verifier::believing(&provider),
        how => {
            let (store, authorities) = authorities(options.authorities, options.lenient)?;
            let names = if how == Verification::Full { Names::All } else { Names::None };
            let verifier = Verifier::new(store, authorities, names, &provider);
            verifier.ok_or(TlsError::NoAuthority)?
        }
    };
    // Both versions are those of the provider, so this cannot fail.
    let builder = ClientConfig::builder_with_provider(provider).with_safe_default_protocol_versions();
    let builder = builder.map_err(TlsError::Certificate)?;
    let builder = builder.dangerous().with_custom_certificate_verifier(Arc::new(verifier));
    match (options.certificate, options.private_key) {
        (None, None) => Ok(builder.with_no_client_auth()),
        (Some(certificate), Some(key)) => {
            let chain = read_pem("certificate of the client", certificate)?;
            let key = PrivateKeyDer::from(PrivatePkcs8KeyDer::from(key.to_vec()));
            builder.with_client_auth_cert(chain, key).map_err(TlsError::Certificate)
        }
        _ => Err(TlsError::Half),
    }
}

fn parse_name(name: &str) -> Result<ServerName<'static>, TlsError> {
    match ServerName::try_from(name.to_owned()) {
        Ok(name) => Ok(name),
        Err(_) => Err(TlsError::ServerName(name.to_owned())),
    }
}

fn read_pem(what: &'static str, pem: &[u8]) -> Result<Vec<CertificateDer<'static>>, TlsError> {
    CertificateDer::pem_slice_iter(pem).collect::<Result<_, _>>().map_err(|cause| TlsError::Pem { what, cause })
}

fn authorities(pem: &[u8], lenient: bool) -> Result<(RootCertStore, Vec<CertificateDer<'static>>), TlsError> {
    let certificates = read_pem("list of authorities", pem)?;
    let mut store = RootCertStore::empty();
    for (index, certificate) in certificates.iter().enumerate() {
        if let Err(source) = store.add(certificate.clone())
            && !lenient
        {
            return Err(TlsError::Authority { number: index + 1, source });
        }
    }
    Ok((store, certificates))
}
