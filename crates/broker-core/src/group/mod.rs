//! The one owner of a consumer group, for both front ends: whether it may read, its members and their filters, its offsets and
//! their generations, its messages in flight, its limits, its retries and attempts, what it has missed, and what goes when it or a topic is deleted.
//!
//! The tables in `meta` and `clients` only store this state. The rules that span them are here.

mod access;
pub(crate) mod attempts;
pub(crate) mod checkpoints;
mod claims;
pub(crate) mod contested;
pub(crate) mod crashes;
mod deferred;
mod deletion;
mod deletion_fence;
pub(crate) mod dropped_retries;
mod filter;
pub(crate) mod gaps;
pub(crate) mod limits;
mod members;
mod pop_locks;
mod progress;
mod rate_window;
pub(crate) mod readers;
pub(crate) mod retries;
mod returns;
pub(crate) mod skips;
pub(crate) mod start;
pub(crate) mod stranded;

use std::collections::HashSet;
use std::sync::Arc;

use parking_lot::Mutex;
use rocketmq_env::Unparker;

use crate::clients::Clients;
use crate::persist::config_file::ConfigFile;
use crate::pipeline::writer::Writer;
pub(crate) use access::{ReadAccess, forbidden_type, no_permission};
use checkpoints::Checkpoints;
use claims::Claims;
use contested::ContestedFilters;
use crashes::CrashCounts;
use deferred::Deferred;
use deletion_fence::DeletionFence;
pub(crate) use deletion_fence::Fenced;
use dropped_retries::DroppedRetries;
pub(crate) use filter::{ReadFilter, is_for_others_only, wants};
use gaps::Gaps;
use limits::LimitLocks;
use pop_locks::PopLocks;
pub(crate) use progress::{Moved, QueueOf};
use returns::Returns;
pub(crate) use returns::{Fate, Returned};

/// All consumer groups of a broker.
pub(crate) struct Groups {
    writer: Arc<Writer>,
    clients: Arc<Clients>,
    pub(crate) checkpoints: Arc<Checkpoints>,
    pub(crate) claims: Claims,
    contested: ContestedFilters,
    pub(crate) crashes: CrashCounts,
    pub(crate) deferred: Deferred,
    pub(crate) deletion_fence: Arc<DeletionFence>,
    dropped_retries: DroppedRetries,
    pub(crate) gaps: Arc<Gaps>,
    limit_locks: LimitLocks,
    pub(crate) pop_locks: PopLocks,
    pub(crate) returns: Returns,
    /// The groups of which a member has lost its connection without leaving, and may return with its offsets.
    with_lost_members: Mutex<HashSet<String>>,
    /// Wakes the service in [`stranded`], while the broker is writable.
    pub(crate) mover: Mutex<Option<Unparker>>,
}

impl Groups {
    pub(crate) fn new(writer: &Arc<Writer>, clients: &Arc<Clients>, filters: ConfigFile) -> Self {
        let expiry_ms = writer.meta.config().channel_expired_timeout;
        let (gaps, deletion_fence) = (Arc::new(Gaps::new(Arc::clone(writer))), Arc::default());
        Self {
            writer: Arc::clone(writer),
            clients: Arc::clone(clients),
            checkpoints: Arc::new(Checkpoints::new(Arc::clone(writer), Arc::clone(&gaps), Arc::clone(&deletion_fence))),
            gaps,
            deletion_fence,
            mover: Mutex::default(),
            with_lost_members: Mutex::default(),
            contested: ContestedFilters::load(filters, clients, writer.clock.now_ms().saturating_add(expiry_ms)),
            claims: Claims::default(),
            crashes: CrashCounts::default(),
            deferred: Deferred::default(),
            dropped_retries: DroppedRetries::default(),
            limit_locks: LimitLocks::default(),
            pop_locks: PopLocks::default(),
            returns: Returns::default(),
        }
    }
}
