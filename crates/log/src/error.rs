//! Log errors.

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
        /// The offset in the file.
        offset: u64,
        /// Why not.
        #[source]
        source: io::Error,
    },
    /// A sync failed. The disk's contents are unknown, even if a later sync succeeds.
    #[error("cannot fsync {}", path.display())]
    SyncFailed {
        /// The file or directory.
        path: PathBuf,
        /// Why not.
        #[source]
        source: io::Error,
    },
    /// A log cannot be truncated while it has readers.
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
        /// The first file after the gap.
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
    /// The affected file or directory and byte offset.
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

    /// Whether the disk was full, so the write can be retried later. This does not hold after a failed sync.
    pub fn is_storage_full(&self) -> bool {
        matches!(self, Self::Io { source, .. } if is_out_of_space(source))
    }
}

/// Maps the I/O error of an operation at `offset` of `path`.
pub fn io_failed(op: &'static str, path: &Path, offset: u64) -> impl Fn(io::Error) -> LogError {
    move |source| LogError::Io { op, path: path.to_owned(), offset, source }
}

/// Maps the I/O error of a sync of `path`.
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
