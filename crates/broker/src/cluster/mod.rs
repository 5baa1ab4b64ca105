//! The broker's links to other servers.

mod calls;
mod controller;
mod frames;
mod master;
pub(crate) mod master_location;
pub(crate) mod node;
pub(crate) mod own_drain;
mod peers;
mod planned_stop;
pub(crate) mod registration;
pub(crate) mod repair;
pub(crate) mod replica_groups;
pub(crate) mod replication;
mod route_waiters;
pub(crate) mod site;
mod slave;
pub(crate) mod slave_level;
pub(crate) mod state;
mod store_identity;
pub(crate) mod survey;
pub(crate) mod topic_routes;
