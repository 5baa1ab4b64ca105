//! Backups: what a master passes to one, and what becomes of it at a restore.

pub mod restore;
pub mod source;
pub mod topic;
