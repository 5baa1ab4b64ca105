//! The broker on the network: the remoting and gRPC front ends and the links to other servers, around `rocketmq-broker-core`.
//!
//! The sends of one socket read are collected into a batch, stored by one append and acknowledged together. The thread
//! that stored them then serves the pulls that waited for them.

#![forbid(unsafe_code)]

mod broker;
mod cluster;
mod fields;
mod front;
mod grpc;
mod identity;
mod listener;
mod metrics_server;
mod outgoing;
mod ports;
mod security;
mod store_id;
mod tasks;

pub use broker::{Broker, ShutdownSummary};
pub use cluster::own_drain::DrainReport;
pub use cluster::site::{rejoin, take_over, unreplicated_from};
pub use front::bodies;
pub use rocketmq_broker_core::backup::restore::{check_state, restore, restored_settings};
pub use rocketmq_broker_core::backup::topic::BackedUpTopic;
pub use rocketmq_broker_core::config::{
    BrokerConfig, BrokerConfigFile, BrokerRole, ConfigError, MetricsExporterType, OwnController, Placement,
    ReplicationConfig, check_name_server_keys,
};
pub use rocketmq_broker_core::embedded::{EmbeddedStore, check_queue};
pub use rocketmq_broker_core::error::BrokerError;
pub use rocketmq_broker_core::event::{BrokerEvent, EventSink};
pub use rocketmq_broker_core::metrics::cluster::{ControllerState, controllers_suffice, replicas_suffice};
pub use rocketmq_broker_core::offline::inspect::{rebuild, verify};
pub use rocketmq_broker_core::offline::lite_export::export_lite_topics;
pub use rocketmq_broker_core::offline::migration::Report as MigrationReport;
