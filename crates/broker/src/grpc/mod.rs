//! The gRPC front end: `apache.rocketmq.v2.MessagingService`, which Apache's 5.x SDKs speak. It does in the broker's process what
//! Apache's proxy does in front of one (`org.apache.rocketmq.proxy.grpc.v2`).

mod ack;
mod batch;
mod blocking;
mod caller;
pub(crate) mod channel;
mod client;
mod context;
mod destination;
mod directory;
mod forward;
mod framing;
mod incoming;
mod inspect;
mod leases;
mod links;
mod lite;
mod lite_groups;
mod membership;
mod memory;
mod message_types;
mod outgoing;
mod proto;
mod receive;
mod route;
mod send;
mod server;
mod service;
mod status;
mod telemetry;
mod transaction;

pub(crate) use context::Grpc;
pub(crate) use route::advertisement;
pub(crate) use server::GrpcServer;
