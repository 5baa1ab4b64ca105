//! A node: the name server and the brokers of one process. The addon and the simulation both run it.
//!
//! A caller gets the first broker's settings from [`Membership::settings`] and those of the other replica groups from
//! [`plan_groups`]. It parses them, adds its listeners, and passes them to [`Node::start`].

#![forbid(unsafe_code)]

mod drain;
mod error;
mod groups;
mod membership;
mod node;
mod settings;
mod threads;

pub use drain::{Drain, DrainState, DrainStep, Drained, HandOver};
pub use error::NodeError;
pub use groups::{FIRST_GROUP, GroupPlan, PORT_STRIDE, group_directory, group_name, plan_groups};
pub use membership::{Membership, Peers};
pub use node::{ABANDON_TIMEOUT, Node, NodeConfig, NodeSummary, controller_directory};
pub use threads::NodeThreads;
