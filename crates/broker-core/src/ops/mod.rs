//! What clients and administrators can ask of a broker, as typed operations. None blocks on a write to the disk: what has to wait for one returns
//! a ticket or takes a callback.

pub mod access;
mod background;
pub mod delete;
pub mod groups;
pub mod heartbeat;
pub mod offsets;
pub mod pop;
pub mod pop_ack;
mod pop_check;
pub mod pop_hold;
pub mod pull;
mod pull_backlog;
mod pull_check;
pub mod pull_hold;
pub mod recall;
pub mod reset_offset;
pub mod send;
pub mod send_back;
mod send_check;
pub mod settings;
pub mod topics;
pub mod transaction;
