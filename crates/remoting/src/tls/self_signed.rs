//! Self-signed certificates.

use std::sync::{Arc, LazyLock};

use pkcs8::der::pem::{LineEnding, encode_string};
use rcgen::{CertificateParams, DnType, KeyPair};
use rocketmq_auth::SecurityError;
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use rustls::sign::CertifiedKey;

use super::suites::all_suites;

/// A new ECDSA P-256 key and its certificate, which does not expire: clients pin it.
pub struct SelfSigned {
    /// PEM.
    pub certificate: String,
    /// PKCS #8 in PEM.
    pub key: String,
}

impl SelfSigned {
    /// A certificate for these host names and IP addresses.
    pub fn new(names: Vec<String>) -> Result<Self, SecurityError> {
        let key = KeyPair::generate().map_err(failed)?;
        let mut params = CertificateParams::new(names).map_err(failed)?;
        // Issuers are looked up by name, so each certificate needs its own.
        let suffix: String = key.public_key_raw().iter().rev().take(8).map(|byte| format!("{byte:02x}")).collect();
        params.distinguished_name.push(DnType::CommonName, format!("rocketmq-native {suffix}"));
        let certificate = params.self_signed(&key).map_err(failed)?;
        Ok(Self {
            certificate: encode_string("CERTIFICATE", LineEnding::default(), certificate.der()).map_err(failed)?,
            key: encode_string("PRIVATE KEY", LineEnding::default(), key.serialized_der()).map_err(failed)?,
        })
    }
}

/// The certificate of this process, created on first use. Its key never leaves memory.
///
/// A server without a configured certificate presents it. Servers also accept it as a client certificate, so that a broker can
/// register with the name server in its own process without one from the operator's CA.
pub(super) fn process_identity() -> Result<Arc<CertifiedKey>, SecurityError> {
    static IDENTITY: LazyLock<Result<Arc<CertifiedKey>, SecurityError>> = LazyLock::new(|| {
        let SelfSigned { certificate, key } = SelfSigned::new(vec!["localhost".to_owned()])?;
        let chain = vec![CertificateDer::from_pem_slice(certificate.as_bytes()).map_err(failed)?];
        let key = PrivateKeyDer::from_pem_slice(key.as_bytes()).map_err(failed)?;
        CertifiedKey::from_der(chain, key, &all_suites()).map(Arc::new).map_err(failed)
    });
    IDENTITY.clone()
}

fn failed(error: impl std::fmt::Display) -> SecurityError {
    SecurityError::Settings(format!("cannot create a self-signed certificate: {error}"))
}
