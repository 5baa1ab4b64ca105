//! The remoting front end: decodes requests, calls the core and encodes the responses. One file for each family of requests.

mod admin_groups;
mod admin_offsets;
mod admin_settings;
mod admin_stats;
mod admin_topics;
mod admin_users;
mod call_consumer;
mod channel;
mod client_calls;
mod clients;
mod consume_stats;
pub(crate) mod context;
mod deferred;
mod gate;
mod offsets;
pub(crate) mod oneways;
mod permission;
mod pull;
mod query;
mod query_assignment;
mod query_queue;
mod replication;
mod reply_message;
mod send;
mod serial_queue;
mod service;
mod table;
