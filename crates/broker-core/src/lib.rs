//! The broker without a wire protocol (`org.apache.rocketmq.broker`). A front end decodes a request, calls a function of [`ops`] with typed
//! values, and encodes the result. Errors are [`rocketmq_codec::Refusal`]s, with RocketMQ's status codes.
//!
//! Imports point down only: `role`, `ops` and `metrics`, `context`, `group`, `services`, `pipeline`, `lanes`, `meta`
//! and `clients`, `quota`, `stats`, `persist`.

#![forbid(unsafe_code)]

pub mod clients;
pub mod config;
pub mod context;
pub mod error;
pub mod event;
mod group;
mod lanes;
mod limits;
pub mod meta;
pub mod metrics;
pub mod names;
pub mod ops;
pub mod persist;
pub mod pipeline;
pub mod quota;
pub mod role;
mod services;
pub mod stats;
pub mod subscription;
