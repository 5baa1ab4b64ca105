//! What the offline checks report.

use std::path::PathBuf;

/// Something wrong at a place of a file.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Fault {
    /// The file, or the directory it should be in.
    pub file: PathBuf,
    /// Byte of the file.
    pub offset: u64,
    /// What is wrong.
    pub what: String,
}
