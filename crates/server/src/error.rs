//! Why a node does not start, drain or stop.

use std::io;
use std::sync::mpsc::RecvTimeoutError;
use std::time::Duration;

use rocketmq_broker::BrokerError;
use rocketmq_namesrv::NameServerError;

use crate::groups::PORT_STRIDE;

/// Why a node does not start, drain or stop.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum NodeError {
    /// A broker has failed.
    #[error(transparent)]
    Broker(#[from] BrokerError),
    /// The name server does not start.
    #[error(transparent)]
    NameServer(#[from] NameServerError),
    /// The operating system has refused a thread, or does not name the working directory.
    #[error(transparent)]
    System(#[from] io::Error),
    /// The last replica group would need a port above 65535.
    #[error(
        "{name} {port} is too high for {groups} replica groups, whose ports are {PORT_STRIDE} apart: choose a lower one"
    )]
    PortTooHigh {
        /// The setting with the port.
        name: &'static str,
        /// The port of the first group.
        port: u16,
        /// How many groups the node has.
        groups: u8,
    },
    /// A controller has nowhere to keep its state.
    #[error("a name server with peers needs a data directory")]
    NoDirectory,
    /// A panic has stopped the node, or a reason that allows it no further request.
    #[error("{0}")]
    Failed(String),
    /// After such a failure, the node could not close its files either.
    #[error("{reason}; then {then}")]
    FailedTwice {
        /// Of the first failure.
        reason: String,
        /// What went wrong while the node was abandoned, with its causes.
        then: String,
    },
    /// The node's files are still open, probably because its disk hangs.
    #[error("a server did not stop")]
    NotStopped(#[source] RecvTimeoutError),
    /// A drain has used up its time.
    #[error("it has waited {} s for {awaited}", waited.as_secs())]
    NotDrained {
        /// Since the drain began.
        waited: Duration,
        /// Continues the words "waiting for".
        awaited: String,
    },
}
