//! Certificates and keys in PEM files. Errors name the file and never quote it.

use std::path::{Path, PathBuf};
use std::sync::Arc;

use rocketmq_auth::{SecurityError, TlsFiles, read_text};
use rocketmq_codec::body::Secret;
use rocketmq_env::Fs;
use rustls::RootCertStore;
use rustls::crypto::ring;
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, PrivateKeyDer, PrivatePkcs8KeyDer, UnixTime};
use rustls::sign::CertifiedKey;

use super::expiry::{Expiries, not_after};

#[derive(PartialEq, Eq)]
struct PemFile {
    path: PathBuf,
    text: String,
}

/// The content of one end's files at one moment.
#[derive(PartialEq, Eq)]
pub(super) struct PemFiles {
    certificate: Option<PemFile>,
    key: Option<PemFile>,
    key_password: Option<Secret>,
    authorities: Option<PemFile>,
}

impl PemFiles {
    pub(super) fn read(fs: &dyn Fs, files: &TlsFiles) -> Result<Self, SecurityError> {
        let read = |path: &Option<PathBuf>| path.as_deref().map(|path| PemFile::read(fs, path)).transpose();
        Ok(Self {
            certificate: read(&files.certificate)?,
            key: read(&files.key)?,
            key_password: files.key_password.clone(),
            authorities: read(&files.authorities)?,
        })
    }

    /// The certificate with its key, if they are configured.
    pub(super) fn identity(&self) -> Result<Option<Arc<CertifiedKey>>, SecurityError> {
        let (Some(certificate), Some(key)) = (&self.certificate, &self.key) else { return Ok(None) };
        let chain = certificate.certificates()?;
        let signing_key =
            ring::sign::any_supported_type(&key.private_key(self.key_password.as_ref())?).map_err(|_unsupported| {
                key.error("the key must be RSA with 2048 to 4096 bits, ECDSA P-256 or P-384, or Ed25519")
            })?;
        check_leaf(&chain[0]).map_err(|cause| certificate.error(cause))?;
        // Not `CertifiedKey::keys_match`, which refuses the X.509 v1 certificates of Apache's TLS guide.
        if !signing_key.public_key().is_some_and(|public| chain[0].windows(public.len()).any(|part| part == &*public)) {
            return Err(
                key.error(format_args!("it is not the key of the first certificate in {}", certificate.path.display()))
            );
        }
        Ok(Some(Arc::new(CertifiedKey::new(chain, signing_key))))
    }

    /// A chain ends with its first certificate to expire. A list of CAs ends with its last, because it may keep replaced ones.
    pub(super) fn expiries(&self) -> Expiries {
        let ends = |file: &PemFile| file.certificates().into_iter().flatten().filter_map(|it| not_after(&it));
        let chain = self.certificate.iter().filter_map(|file| Some((file, ends(file).min()?)));
        let authorities = self.authorities.iter().filter_map(|file| Some((file, ends(file).max()?)));
        authorities.chain(chain).map(|(file, end)| (file.path.display().to_string(), end)).collect()
    }

    /// The trusted certificates; none if no file is configured.
    pub(super) fn authorities(&self) -> Result<(RootCertStore, Vec<CertificateDer<'static>>), SecurityError> {
        let mut store = RootCertStore::empty();
        let Some(file) = &self.authorities else { return Ok((store, Vec::new())) };
        let certificates = file.certificates()?;
        for (certificate, number) in certificates.iter().zip(1..) {
            store
                .add(certificate.clone())
                .map_err(|error| file.error(format_args!("certificate {number} is invalid: {error}")))?;
        }
        Ok((store, certificates))
    }
}

/// Finds the defects that show without a CA.
fn check_leaf(certificate: &CertificateDer<'_>) -> Result<(), String> {
    let leaf = match webpki::EndEntityCert::try_from(certificate) {
        Ok(leaf) => leaf,
        Err(webpki::Error::UnsupportedCertVersion) => return Ok(()),
        Err(error) => return Err(format!("the certificate is invalid ({error})")),
    };
    // Peers judge by the real time, whatever clock the server runs on.
    match leaf.verify_for_usage(&[], &[], &[], UnixTime::now(), webpki::KeyUsage::server_auth(), None, None) {
        Err(webpki::Error::CertExpired { .. }) => Err("the certificate has expired".to_owned()),
        _ => Ok(()),
    }
}

impl PemFile {
    fn read(fs: &dyn Fs, path: &Path) -> Result<Self, SecurityError> {
        // PEM that was copied out of YAML is indented.
        let text = read_text(fs, path)?
            .split(['\r', '\n'])
            .map(str::trim)
            .filter(|line| !line.is_empty())
            .flat_map(|line| [line, "\n"])
            .collect();
        Ok(Self { path: path.to_owned(), text })
    }

    fn error(&self, cause: impl std::fmt::Display) -> SecurityError {
        SecurityError::file(&self.path, cause)
    }

    /// At least one.
    fn certificates(&self) -> Result<Vec<CertificateDer<'static>>, SecurityError> {
        match CertificateDer::pem_slice_iter(self.text.as_bytes()).collect::<Result<Vec<_>, _>>() {
            Ok(certificates) if certificates.is_empty() => {
                Err(self.error("it has no PEM certificate (BEGIN CERTIFICATE)"))
            }
            Ok(certificates) => Ok(certificates),
            Err(_) => Err(self.error("its PEM is truncated or damaged")),
        }
    }

    fn private_key(&self, password: Option<&Secret>) -> Result<PrivateKeyDer<'static>, SecurityError> {
        const BEGIN: &str = "-----BEGIN ENCRYPTED PRIVATE KEY-----";
        const END: &str = "-----END ENCRYPTED PRIVATE KEY-----";
        if !self.text.contains(BEGIN) && !self.text.contains("Proc-Type: 4,ENCRYPTED") {
            let key = PrivateKeyDer::from_pem_slice(self.text.as_bytes());
            return key
                .map_err(|_may_quote_the_key| self.error("it has no intact PEM private key (BEGIN PRIVATE KEY)"));
        }
        let password = password.ok_or_else(|| self.error("the key is encrypted, and no keyPassword is set"))?;
        let pem = self
            .text
            .find(BEGIN)
            .zip(self.text.find(END))
            .and_then(|(begin, end)| self.text.get(begin..end + END.len()));
        let document = pem.and_then(|pem| pkcs8::SecretDocument::from_pem(pem).ok());
        let encrypted = document
            .as_ref()
            .and_then(|(_, document)| document.decode_msg::<pkcs8::EncryptedPrivateKeyInfoRef<'_>>().ok());
        let key = encrypted.and_then(|encrypted| encrypted.decrypt(password.expose()).ok()).ok_or_else(|| {
            self.error("keyPassword is wrong, or the key has a legacy cipher (convert it with openssl pkcs8 -topk8 -v2 aes-256-cbc)")
        })?;
        Ok(PrivatePkcs8KeyDer::from(key.as_bytes().to_vec()).into())
    }
}
