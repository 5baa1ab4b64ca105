//! TLS on accepted connections.

use std::sync::Arc;

use rocketmq_auth::{AuditLog, ClientAuth, SecurityError, TlsConfig, TlsFiles, TlsMode};
use rocketmq_env::Fs;
use rustls::ServerConfig;

use super::configure::server_config;
use super::expiry::Expiries;
use super::reload::Reloading;
use super::session::TlsSession;

/// The record type that starts a TLS handshake. A frame that started with it would be longer than 350 MiB.
const HANDSHAKE: u8 = 0x16;

/// Creates the TLS sessions of a server.
pub(crate) struct TlsServer {
    /// `None` when TLS is disabled.
    config: Option<Arc<Reloading<ServerConfig>>>,
    pub(crate) is_enforcing: bool,
}

impl TlsServer {
    pub(crate) fn new(config: &TlsConfig, fs: &Arc<dyn Fs>, audit: &Arc<AuditLog>) -> Result<Self, SecurityError> {
        let load = || {
            // Apache's sample file names a CA that it does not use.
            let authorities = config.server.authorities.clone().filter(|_| config.client_auth != ClientAuth::None);
            let (files, config) = (TlsFiles { authorities, ..config.server.clone() }, config.clone());
            Reloading::load(files, fs, audit, Box::new(move |files| server_config(&config, files)))
        };
        let loaded = (config.mode != TlsMode::Disabled).then(load).transpose()?;
        Ok(Self { config: loaded, is_enforcing: config.mode == TlsMode::Enforcing })
    }

    pub(crate) async fn reload(&self) {
        if let Some(config) = &self.config {
            config.get().await;
        }
    }

    pub(crate) fn expiries(&self) -> Expiries {
        self.config.as_ref().map(|config| config.expiries()).unwrap_or_default()
    }

    /// The session for a connection that starts with `first_byte`; `None` for a plain one. The error says why it is refused.
    pub(crate) async fn accept(&self, first_byte: u8) -> Result<Option<TlsSession>, String> {
        self.config_for(first_byte).await?.map(TlsSession::accept).transpose()
    }

    /// As [`TlsServer::accept`], for a caller that runs the handshake itself.
    pub(crate) async fn config_for(&self, first_byte: u8) -> Result<Option<Arc<ServerConfig>>, String> {
        match (first_byte, &self.config) {
            (HANDSHAKE, Some(config)) => Ok(Some(config.get().await)),
            (HANDSHAKE, None) => Err("it uses TLS, but tls.server.mode is disabled".to_owned()),
            _ if self.is_enforcing => Err("it does not use TLS, but tls.server.mode is enforcing".to_owned()),
            _ => Ok(None),
        }
    }
}
