//! Errors of a broker's startup and shutdown, and what a client is told of the store's.

use std::io;
use std::net::SocketAddr;
use std::path::PathBuf;

use rocketmq_auth::SecurityError;
use rocketmq_codec::Refusal;
use rocketmq_codec::response_code::{SERVICE_NOT_AVAILABLE, SYSTEM_ERROR};
use rocketmq_store::StoreError;

/// The result of work that is retried if it fails.
pub type Attempt<T = ()> = Result<T, Box<dyn std::error::Error>>;

/// Why a broker failed to start or to shut down cleanly.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum BrokerError {
    /// Security settings, certificates or users cannot be used.
    #[error(transparent)]
    Security(#[from] SecurityError),
    /// The address cannot be listened on.
    #[error("cannot listen on {address}")]
    Bind {
        /// The address.
        address: SocketAddr,
        /// The operating system's reason.
        #[source]
        source: io::Error,
    },
    /// A name in the configuration is invalid.
    #[error("{key}={value}: {remark}")]
    BadName {
        /// The key in the configuration.
        key: &'static str,
        /// Its value.
        value: String,
        /// What is wrong with it.
        remark: String,
    },
    /// A configuration file under `config/` can neither be read itself nor from its `.bak`.
    #[error("cannot read {}", path.display())]
    ConfigFile {
        /// The file.
        path: PathBuf,
        /// Why not.
        #[source]
        source: io::Error,
    },
    /// The log or the tables of the directory are elsewhere, or in a form that this broker cannot read.
    #[error("cannot use {}, which is left unchanged: {cause}", root.display())]
    ForeignDirectory {
        /// The directory.
        root: PathBuf,
        /// What it has, and what to do.
        cause: String,
    },
    /// Files under `config/` could not be written at shutdown. Everything else stopped cleanly.
    #[error("not everything is on disk: {0}. What is missing there is lost with this process")]
    NotPersisted(String),
    /// The settings of replication contradict each other, or the directory.
    #[error("{0}")]
    Replication(String),
    /// A thread cannot be started.
    #[error("cannot start the thread {name}")]
    Thread {
        /// Its name.
        name: &'static str,
        /// The operating system's reason.
        #[source]
        source: io::Error,
    },
    /// The store cannot be opened, read or closed.
    #[error(transparent)]
    Store(#[from] StoreError),
}

/// A failure of the store as a refusal, with its causes.
pub(crate) fn store_error(error: impl Into<Box<dyn std::error::Error>>) -> Refusal {
    let error = error.into();
    // Clients wait for a broker that is not available.
    let will_pass = |error: &StoreError| matches!(error, StoreError::Repairing { .. }) || error.is_index_incomplete();
    let is_temporary = error.downcast_ref().is_some_and(will_pass);
    Refusal::new(if is_temporary { SERVICE_NOT_AVAILABLE } else { SYSTEM_ERROR }, rocketmq_log::with_causes(&*error))
}
