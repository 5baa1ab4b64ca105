//! The broker without a wire protocol (`org.apache.rocketmq.broker`). A front end decodes a request, calls a function of [`ops`] with typed
//! values, and encodes the result. Errors are [`rocketmq_codec::Refusal`]s, with RocketMQ's status codes.
//!
//! Imports point down only:
//!
//! 1. `role` opens and closes the core, also for `backup` and for the commands in `offline`.
//!    `embedded` is the store of an application, whose directory `role` may open later.
//! 2. `ops` and `metrics` are what front ends call, on the parts in `context`.
//! 3. `group` and `services` own consumer groups and background work, whose states implement `derived`.
//! 4. `pipeline` is the write path.
//! 5. `replicas`, `acks`, `deduplication`, `lite`, `waiters`, `time`, `message` and `index` are what a write consults.
//! 6. `lanes`, `meta`, `clients`, `quota`, `stats` and `persist` are threads, tables, connections, counters and files.
//! 7. `deletion` is the event by which all of them forget a topic or a group.

#![forbid(unsafe_code)]

mod acks;
pub mod backup;
pub mod clients;
pub mod config;
pub mod context;
mod deduplication;
mod deletion;
mod derived;
pub mod embedded;
pub mod error;
pub mod event;
mod group;
mod index;
mod lanes;
pub mod limits;
mod lite;
mod message;
pub mod meta;
pub mod metrics;
pub mod names;
pub mod offline;
pub mod ops;
pub mod persist;
pub mod pipeline;
pub mod quota;
pub mod replicas;
pub mod role;
mod services;
pub mod stats;
pub mod subscription;
pub mod time;
mod waiters;
