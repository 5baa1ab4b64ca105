//! A server's TLS settings as rustls configurations, for the connections that it accepts and those that it opens.

use std::sync::Arc;

use rocketmq_auth::{ClientAuth, SecurityError, TlsConfig};
use rustls::client::ResolvesClientCert;
use rustls::crypto::CryptoProvider;
use rustls::server::{ClientHello, ResolvesServerCert, WebPkiClientVerifier};
use rustls::sign::CertifiedKey;
use rustls::{ClientConfig, RootCertStore, ServerConfig, SignatureScheme, SupportedProtocolVersion, version};

use super::pem_files::PemFiles;
use super::self_signed::process_identity;
use super::suites::all_suites;
use super::verifier::{Names, Verifier};

pub(super) fn server_config(config: &TlsConfig, files: &PemFiles) -> Result<ServerConfig, SecurityError> {
    let provider = provider(config);
    let builder = ServerConfig::builder_with_provider(Arc::clone(&provider)).with_protocol_versions(&versions(config));
    let builder = builder.map_err(no_cipher_suite)?;
    let verifier = if config.client_auth == ClientAuth::None {
        WebPkiClientVerifier::no_client_auth()
    } else {
        let (mut roots, _) = files.authorities()?;
        roots.add_parsable_certificates(process_identity()?.cert.clone());
        let verifier = WebPkiClientVerifier::builder_with_provider(Arc::new(roots), provider);
        let verifier =
            if config.client_auth == ClientAuth::Optional { verifier.allow_unauthenticated() } else { verifier };
        verifier.build().map_err(|error| SecurityError::Settings(format!("tls.server.trustCertPath: {error}")))?
    };
    Ok(builder.with_client_cert_verifier(verifier).with_cert_resolver(Arc::new(Identity(files.identity()?))))
}

/// Unlike Apache's broker, it verifies the name in a certificate too. Otherwise any client of the same CA could
/// pose as a server.
pub(super) fn client_config(config: &TlsConfig, files: &PemFiles) -> Result<ClientConfig, SecurityError> {
    let provider = provider(config);
    let verifier = if config.verify_server.unwrap_or(config.client.authorities.is_some()) {
        let (roots, certificates) = files.authorities()?;
        let names = if config.ignores_host_names { Names::None } else { Names::BeyondLoopback };
        Verifier::new(roots, certificates, names, &provider).ok_or_else(|| {
            SecurityError::Settings("tls.client.authServer=true needs tls.client.trustCertPath".to_owned())
        })?
    } else {
        Verifier::believing(&provider)
    };
    let builder = ClientConfig::builder_with_provider(provider).with_protocol_versions(&versions(config));
    let builder = builder.map_err(no_cipher_suite)?.dangerous().with_custom_certificate_verifier(Arc::new(verifier));
    Ok(builder.with_client_cert_resolver(Arc::new(Identity(files.identity()?))))
}

fn is_selected(names: &[String], name: &str) -> bool {
    names.is_empty() || names.iter().any(|selected| selected.eq_ignore_ascii_case(name))
}

fn provider(config: &TlsConfig) -> Arc<CryptoProvider> {
    let mut provider = all_suites();
    provider.cipher_suites.retain(|suite| {
        suite.suite().as_str().is_some_and(|name| is_selected(&config.ciphers, &name.replace("TLS13_", "TLS_")))
    });
    Arc::new(provider)
}

fn versions(config: &TlsConfig) -> Vec<&'static SupportedProtocolVersion> {
    let all = [("TLSv1.3", &version::TLS13), ("TLSv1.2", &version::TLS12)].into_iter();
    all.filter_map(|(name, version)| is_selected(&config.protocols, name).then_some(version)).collect()
}

fn no_cipher_suite(error: rustls::Error) -> SecurityError {
    SecurityError::Settings(format!(
        "tls.protocols and tls.ciphers must allow TLSv1.2 or TLSv1.3 with an AES-GCM or ChaCha20 suite ({error})"
    ))
}

/// The configured certificate, if there is one.
#[derive(Debug)]
struct Identity(Option<Arc<CertifiedKey>>);

impl ResolvesServerCert for Identity {
    fn resolve(&self, _: ClientHello<'_>) -> Option<Arc<CertifiedKey>> {
        // Without one the handshake fails, which is logged.
        self.0.clone().or_else(|| process_identity().ok())
    }
}

impl ResolvesClientCert for Identity {
    fn resolve(&self, accepted_issuers: &[&[u8]], _: &[SignatureScheme]) -> Option<Arc<CertifiedKey>> {
        let is_accepted = |identity: &Arc<CertifiedKey>| {
            let mut roots = RootCertStore::empty();
            roots.add_parsable_certificates(identity.cert.clone());
            roots.subjects().iter().any(|subject| accepted_issuers.contains(&subject.as_ref()))
        };
        process_identity().ok().filter(is_accepted).or_else(|| self.0.clone())
    }

    fn has_certs(&self) -> bool {
        true
    }
}
