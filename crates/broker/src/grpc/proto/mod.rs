//! The messages of `apache.rocketmq.v2` that this broker reads or writes, declared here so that the build needs no `protoc`.
//! Names are those of Apache's `.proto` files, which `__test__/unit/grpc-messages.test.ts` compares with these declarations.

mod definition;
mod enums;
mod service;
mod status;
mod time;

pub(crate) use definition::*;
pub(crate) use enums::*;
pub(crate) use service::*;
pub(crate) use status::Status;
pub(crate) use time::{Duration, Timestamp};

/// Every response has its status in field 1, so this is a valid response to any method.
#[derive(Clone, PartialEq, prost::Message)]
pub(crate) struct StatusResponse {
    #[prost(message, optional, tag = "1")]
    pub(crate) status: Option<Status>,
}

/// The name of a topic or group; empty if there is none. Like Apache's proxy, this broker ignores the namespace.
pub(crate) fn name_of(resource: &Option<Resource>) -> &str {
    resource.as_ref().map_or("", |resource| &resource.name)
}
