//! Typed operations for clients and administrators. None blocks on a disk write: those that must wait for one return a
//! ticket or take a callback.

pub mod access;
pub mod ack;
pub mod admin;
pub mod backlog;
pub mod clients;
mod forbidden_retries;
mod held;
pub mod lite;
pub mod offload;
pub mod pop;
pub mod pull;
pub mod query;
pub mod quotas;
mod retain;
pub mod schedules;
pub mod send;
mod spent;
pub mod tickets;
pub mod traffic;
pub mod verdict;
