//! The one owner of a consumer group, for both front ends: whether it may read, its members and their filters, its offsets and
//! their generations, its messages in flight, its retries and attempts, and what goes when it or a topic is deleted.
//!
//! The tables in `meta` and `clients` only store this state. The rules that span them are here.

mod access;
pub(crate) mod attempts;
pub(crate) mod checkpoints;
mod deletion;
mod filter;
mod members;
mod pop_locks;
mod progress;
pub(crate) mod retries;
mod returns;
pub(crate) mod stranded;

use std::sync::Arc;

use crate::clients::Clients;
use crate::pipeline::writer::Writer;
pub(crate) use access::{Reader, forbidden_type, no_permission};
use checkpoints::Checkpoints;
pub(crate) use filter::ReadFilter;
use pop_locks::PopLocks;
pub(crate) use progress::{Moved, QueueOf};
pub(crate) use returns::Returned;
use returns::Returns;

/// All consumer groups of a broker.
pub(crate) struct Groups {
    writer: Arc<Writer>,
    clients: Arc<Clients>,
    pub(crate) checkpoints: Arc<Checkpoints>,
    pub(crate) pop_locks: PopLocks,
    pub(crate) returns: Returns,
}

impl Groups {
    pub(crate) fn new(writer: &Arc<Writer>, clients: &Arc<Clients>) -> Self {
        Self {
            writer: Arc::clone(writer),
            clients: Arc::clone(clients),
            checkpoints: Arc::new(Checkpoints::new(Arc::clone(writer))),
            pop_locks: PopLocks::default(),
            returns: Returns::default(),
        }
    }
}
