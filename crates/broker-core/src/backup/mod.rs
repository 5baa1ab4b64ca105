//! Backups: what a master passes to one, and what becomes of it at a restore.

pub mod completion;
pub mod restore;
pub mod source;
pub mod topic;
