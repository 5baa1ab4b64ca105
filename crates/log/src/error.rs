//! What can go wrong with a log.

use std::error::Error;
use std::io;
use std::path::{Path, PathBuf};

use rocketmq_env::is_out_of_space;

/// A failure of one file or directory.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum LogError {
    /// A system call failed.
    #[error("cannot {op} {} at byte {offset}", path.display())]
    Io {
        /// The operation that failed.
        op: &'static str,
        /// The file or directory.
        path: PathBuf,
        /// The place in the file.
        offset: u64,
        /// Why not.
        #[source]
        source: io::Error,
    },
    /// A sync failed: what is on disk is unknown, and stays so if a later one succeeds.
    #[error("cannot fsync {}", path.display())]
    SyncFailed {
        /// The file or directory.
        path: PathBuf,
        /// Why not.
        #[source]
        source: io::Error,
    },
    /// A log cannot be cut while somebody reads it.
    #[error("{} cannot be cut while somebody reads it", directory.display())]
    InUse {
        /// Directory of the log.
        directory: PathBuf,
    },
    /// A file of the wrong length (Apache refuses it as well).
    #[error("{} has {have} bytes, the configured length is {need}", path.display())]
    SegmentLength {
        /// The file.
        path: PathBuf,
        /// Its length.
        have: u64,
        /// The configured length.
        need: u64,
    },
    /// Files are missing in the middle of a log. (Apache logs that and reads on across the gap, `MappedFileQueue#checkSelf`.)
    #[error(
        "{} is missing, but {} is there: bring the missing files back, or move the ones before the gap away to do \
         without them", missing.display(), next.display()
    )]
    SegmentMissing {
        /// The first file that is missing.
        missing: PathBuf,
        /// The first that is there again.
        next: PathBuf,
    },
    /// A file whose name is not the offset of its first byte.
    #[error("{} is not a segment: its name is no multiple of {segment_bytes}", path.display())]
    SegmentName {
        /// The file.
        path: PathBuf,
        /// The configured length.
        segment_bytes: u64,
    },
}

impl LogError {
    /// The file or directory, and the byte of it.
    pub fn place(&self) -> (&Path, u64) {
        match self {
            Self::Io { path, offset, .. } => (path, *offset),
            Self::SegmentLength { path, have, need } => (path, *have.min(need)),
            Self::InUse { directory: path } | Self::SegmentMissing { missing: path, .. } => (path, 0),
            Self::SyncFailed { path, .. } | Self::SegmentName { path, .. } => (path, 0),
        }
    }

    /// Whether it is a [`LogError::SyncFailed`].
    pub fn is_sync_failure(&self) -> bool {
        matches!(self, Self::SyncFailed { .. })
    }

    /// Whether the disk was full: what could not be written can be later. After a sync that failed it is not.
    pub fn is_storage_full(&self) -> bool {
        matches!(self, Self::Io { source, .. } if is_out_of_space(source))
    }
}

/// What a call at a byte of `path` that failed is told by.
pub fn io_failed(op: &'static str, path: &Path, offset: u64) -> impl Fn(io::Error) -> LogError {
    move |source| LogError::Io { op, path: path.to_owned(), offset, source }
}

/// What a sync of `path` that failed is told by.
pub fn sync_failed(path: &Path) -> impl Fn(io::Error) -> LogError {
    move |source| LogError::SyncFailed { path: path.to_owned(), source }
}

/// An error with its causes, as one line.
pub fn with_causes(error: &dyn Error) -> String {
    let (mut text, mut next) = (error.to_string(), error.source());
    while let Some(cause) = next {
        text = format!("{text}: {cause}");
        next = cause.source();
    }
    text
}
