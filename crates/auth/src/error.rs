//! Why a server cannot start with its security settings.

use std::fmt::Display;
use std::path::{Path, PathBuf};

/// Settings or files that cannot be honoured. The text never contains a secret.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum SecurityError {
    /// A certificate, key, policy or settings file cannot be used.
    #[error("cannot use {}: {cause}", path.display())]
    File {
        /// The file.
        path: PathBuf,
        /// What is wrong with it.
        cause: String,
    },
    /// Settings are invalid or contradict each other.
    #[error("{0}")]
    Settings(String),
}

impl SecurityError {
    /// An error about the file at `path`.
    pub fn file(path: &Path, cause: impl Display) -> Self {
        Self::File { path: path.to_owned(), cause: cause.to_string() }
    }
}
