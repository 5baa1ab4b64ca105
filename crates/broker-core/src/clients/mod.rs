//! Connected clients, as their heartbeats describe them.

pub mod agreement;
pub mod channel;
pub(crate) mod consumers;
mod filters;
pub mod member_lists;
pub(crate) mod producers;
pub(crate) mod renewer;

use std::collections::HashMap;

use parking_lot::Mutex;

use crate::deletion::{Deleted, Deletion, Holder};
use consumers::ConsumerManager;
use producers::ProducerManager;

/// All connected clients.
#[derive(Debug, Default)]
pub(crate) struct Clients {
    /// Consumers by group.
    pub(crate) consumers: ConsumerManager,
    /// Producers by group.
    pub(crate) producers: ProducerManager,
    /// Group to fingerprint of its last heartbeat.
    pub(crate) fingerprints: Mutex<HashMap<String, i32>>,
}

impl Holder for Clients {
    fn forget(&self, deletion: Deletion<'_>) {
        // A client stays what its heartbeats say, for as long as it is connected.
        let Self { consumers, producers: _, fingerprints } = self;
        consumers.stop_expecting_of(deletion);
        if let Deleted::Group(group) = deletion.of {
            fingerprints.lock().remove(group);
        }
    }
}
