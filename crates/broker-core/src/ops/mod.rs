//! Typed operations for clients and administrators. None blocks on a disk write: those that must wait for one return a
//! ticket or take a callback.

pub mod access;
pub mod assignment;
mod background;
pub mod backlog;
mod catalog;
pub(crate) mod catalog_copier;
pub mod delete;
mod forbidden_retries;
pub mod groups;
pub mod heartbeat;
pub mod locks;
pub mod offsets;
pub mod pop;
pub mod pop_ack;
mod pop_check;
pub mod pop_discard;
pub mod pop_hold;
pub mod pull;
mod pull_check;
pub mod pull_hold;
pub mod query;
pub mod recall;
mod removal;
pub mod reset_offset;
pub mod retention;
pub mod send;
pub mod send_back;
mod send_check;
mod send_request;
pub mod settings;
pub mod tickets;
pub mod topics;
pub mod traffic;
pub mod transaction;
pub mod users;
