//! Connected clients, as their heartbeats describe them.

pub mod channel;
pub mod consumers;
mod filters;
pub mod producers;

use std::collections::HashMap;

use parking_lot::Mutex;

use consumers::ConsumerManager;
use producers::ProducerManager;

/// All connected clients.
#[derive(Debug, Default)]
pub struct Clients {
    /// Consumers by group.
    pub consumers: ConsumerManager,
    /// Producers by group.
    pub producers: ProducerManager,
    /// Group to fingerprint of its last heartbeat.
    pub(crate) fingerprints: Mutex<HashMap<String, i32>>,
}
