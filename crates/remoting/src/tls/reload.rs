//! A TLS configuration that reloads when its files change.

use std::sync::Arc;

use parking_lot::Mutex;
use rocketmq_auth::{AuditKind, AuditLine, AuditLog, SecurityError, TlsFiles};
use rocketmq_env::Fs;

use super::expiry::Expiries;
use super::pem_files::PemFiles;
use crate::task::spawn_blocking;

type Build<T> = Box<dyn Fn(&PemFiles) -> Result<T, SecurityError> + Send + Sync>;

/// The files are compared by content before a handshake. That costs less than the handshake, needs no timer, and also notices
/// the symbolic links that Kubernetes and certbot swap.
pub(super) struct Reloading<T> {
    current: Mutex<(Arc<T>, Expiries)>,
    /// What was read last. Locked while the files are checked.
    seen: Arc<tokio::sync::Mutex<Result<PemFiles, SecurityError>>>,
    files: TlsFiles,
    build: Build<T>,
    fs: Arc<dyn Fs>,
    audit: Arc<AuditLog>,
}

impl<T: Send + Sync + 'static> Reloading<T> {
    pub(super) fn load(
        files: TlsFiles,
        fs: &Arc<dyn Fs>,
        audit: &Arc<AuditLog>,
        build: Build<T>,
    ) -> Result<Arc<Self>, SecurityError> {
        let content = PemFiles::read(&**fs, &files)?;
        let current = Mutex::new((Arc::new(build(&content)?), content.expiries()));
        let seen = Arc::new(tokio::sync::Mutex::new(Ok(content)));
        Ok(Arc::new(Self { current, seen, files, build, fs: Arc::clone(fs), audit: Arc::clone(audit) }))
    }

    /// The configuration for a new connection. One connection checks at a time, so a slow disk delays only that one.
    pub(super) async fn get(self: &Arc<Self>) -> Arc<T> {
        let has_files = self.files.certificate.is_some() || self.files.authorities.is_some();
        if has_files && let Ok(mut seen) = Arc::clone(&self.seen).try_lock_owned() {
            let this = Arc::clone(self);
            // It fails only when the event loop stops.
            let _ = spawn_blocking(move || this.check(&mut seen)).await;
        }
        Arc::clone(&self.current.lock().0)
    }

    /// Those of the certificates in use, which are not those in the files if these could not be loaded.
    pub(super) fn expiries(&self) -> Expiries {
        self.current.lock().1.clone()
    }

    fn check(&self, seen: &mut Result<PemFiles, SecurityError>) {
        let content = PemFiles::read(&*self.fs, &self.files);
        if content == *seen {
            return;
        }
        let build = |files| Ok((Arc::new((self.build)(files)?), files.expiries()));
        match content.as_ref().map_err(Clone::clone).and_then(build) {
            Ok(loaded) => {
                *self.current.lock() = loaded;
                self.audit.record(AuditKind::Change, || {
                    AuditLine::new("reload certificates", "reloaded the TLS certificates".to_owned())
                });
            }
            Err(error) => self.audit.record(AuditKind::Failure, || {
                AuditLine::new("reload certificates", format!("{error}; the previous certificates stay in use"))
            }),
        }
        *seen = content;
    }
}
