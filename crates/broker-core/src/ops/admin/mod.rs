//! Changes that administrators make to topics, groups, offsets, settings, users and the state of the cluster.

mod catalog;
pub(crate) mod catalog_copier;
pub mod cluster;
mod copied_deletion;
pub mod delete;
pub mod drain;
pub mod groups;
mod purged_ids;
pub mod quotas;
pub(crate) mod refusal;
mod removal;
pub mod reset_offset;
pub mod retention;
pub mod retry_count;
pub mod settings;
pub mod topics;
pub mod users;
mod waiting_copies;
