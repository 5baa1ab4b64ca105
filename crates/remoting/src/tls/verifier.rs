//! Verification of server certificates.

use std::net::IpAddr;
use std::sync::Arc;

use rustls::client::WebPkiServerVerifier;
use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::client::verify_server_name;
use rustls::crypto::CryptoProvider;
use rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use rustls::server::ParsedCertificate;
use rustls::{CertificateError, DigitallySignedStruct, Error, RootCertStore, SignatureScheme};

/// Web PKI rules with two exceptions. A certificate that is itself a trusted CA is accepted even if it can sign others,
/// as self-signed ones often can (OpenSSL, and so Node, and Java accept it too). And the name may be ignored.
#[derive(Debug)]
pub(super) struct Verifier {
    rules: Option<Rules>,
    schemes: Vec<SignatureScheme>,
}

#[derive(Debug)]
struct Rules {
    web: Arc<WebPkiServerVerifier>,
    authorities: Vec<CertificateDer<'static>>,
    names: Names,
}

/// Which hosts have to be named in their certificates.
#[derive(Debug, Clone, Copy)]
pub(super) enum Names {
    All,
    /// Certificates rarely name the loopback address, at which no other machine can respond.
    BeyondLoopback,
    None,
}

impl Names {
    fn include(self, host: &ServerName<'_>) -> bool {
        match (self, host) {
            (Self::None, _) => false,
            (Self::BeyondLoopback, ServerName::IpAddress(ip)) => !IpAddr::from(*ip).to_canonical().is_loopback(),
            (Self::BeyondLoopback, ServerName::DnsName(name)) => name.as_ref() != "localhost",
            _ => true,
        }
    }
}

impl Verifier {
    /// `None` when there is no authority.
    pub(super) fn new(
        store: RootCertStore,
        authorities: Vec<CertificateDer<'static>>,
        names: Names,
        provider: &Arc<CryptoProvider>,
    ) -> Option<Self> {
        let web = WebPkiServerVerifier::builder_with_provider(Arc::new(store), Arc::clone(provider)).build().ok()?;
        let schemes = web.supported_verify_schemes();
        Some(Self { rules: Some(Rules { web, authorities, names }), schemes })
    }

    /// Accepts every certificate.
    pub(super) fn believing(provider: &CryptoProvider) -> Self {
        Self { rules: None, schemes: provider.signature_verification_algorithms.supported_schemes() }
    }
}

impl ServerCertVerifier for Verifier {
    fn verify_server_cert(
        &self,
        end_entity: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        server_name: &ServerName<'_>,
        ocsp_response: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        let Some(rules) = &self.rules else { return Ok(ServerCertVerified::assertion()) };
        match rules.web.verify_server_cert(end_entity, intermediates, server_name, ocsp_response, now) {
            Err(Error::InvalidCertificate(error)) => {
                let known = || rules.authorities.iter().any(|authority| authority == end_entity);
                // This error comes after the validity period check and before the name check.
                if is_authority(&error) && known() {
                    if rules.names.include(server_name) {
                        verify_server_name(&ParsedCertificate::try_from(end_entity)?, server_name)?;
                    }
                    return Ok(ServerCertVerified::assertion());
                }
                match error {
                    // The last of all checks.
                    CertificateError::NotValidForName | CertificateError::NotValidForNameContext { .. }
                        if !rules.names.include(server_name) =>
                    {
                        Ok(ServerCertVerified::assertion())
                    }
                    error => Err(error.into()),
                }
            }
            verified => verified,
        }
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        cert: &CertificateDer<'_>,
        dss: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        match &self.rules {
            Some(rules) => rules.web.verify_tls12_signature(message, cert, dss),
            // The key of an unverified certificate proves nothing.
            None => Ok(HandshakeSignatureValid::assertion()),
        }
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        cert: &CertificateDer<'_>,
        dss: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        match &self.rules {
            Some(rules) => rules.web.verify_tls13_signature(message, cert, dss),
            None => Ok(HandshakeSignatureValid::assertion()),
        }
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.schemes.clone()
    }
}

/// Whether the error is that the certificate may sign others.
fn is_authority(error: &CertificateError) -> bool {
    let CertificateError::Other(other) = error else { return false };
    matches!(other.0.downcast_ref::<webpki::Error>(), Some(webpki::Error::CaUsedAsEndEntity))
}
