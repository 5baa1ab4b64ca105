//! The core's part in the state of the cluster: its [record](ClusterRecord) and the quotas. The keeper
//! [changes](change) them, and all other brokers [adopt] them.

mod admission;
mod change;

use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::Ordering;

use serde::{Deserialize, Serialize};

use super::settings;
use crate::context::Core;
use crate::meta::cluster::{ClusterCopy, ClusterRecord, Origin, TakeOver};
use crate::meta::quotas::QuotaTable;
use crate::persist::Written;
pub use admission::{
    check_admitted, check_protected, checks, has_epochs, is_awaited, is_upgraded_replica, require_checks, set_awaited,
    set_checks,
};
pub(super) use change::edit;
pub use change::{ClusterChange, change};

/// The state of the cluster without its users.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub struct SharedState {
    /// Settings, additional node sets and take-overs.
    pub record: ClusterRecord,
    /// The quotas that have a limit.
    pub quotas: QuotaTable,
}

impl SharedState {
    /// What this broker has.
    pub fn of(core: &Core) -> Self {
        let copy = core.meta.cluster.lock();
        Self { record: copy.record.clone(), quotas: core.meta.quotas.all() }
    }

    /// With the quotas in which `set` differs.
    #[must_use]
    pub fn as_in(mut self, set: &str) -> Self {
        if let Some(set) = self.record.sets.get(set) {
            self.quotas.extend(set.quotas.clone());
            self.quotas.retain(|_, quota| !quota.limits.is_empty());
        }
        self
    }

    /// Bytes that are equal on all brokers that have this state, whichever set they are in. A change of a quota in
    /// which a set differs shows in the record's count of changes.
    pub fn into_common_bytes(mut self) -> Vec<u8> {
        let differing: BTreeSet<_> = self.record.sets.values().flat_map(|set| set.quotas.keys()).collect();
        self.quotas.retain(|subject, _| !differing.contains(subject));
        rocketmq_codec::json::to_vec_strict(&self)
    }
}

/// Reads this broker's record.
pub fn with_record<T>(core: &Core, read: impl FnOnce(&ClusterRecord) -> T) -> T {
    read(&core.meta.cluster.lock().record)
}

/// Differs whenever this broker's state may. The log of a slave changes quotas too.
pub fn version(core: &Core) -> u64 {
    core.meta.cluster.lock().updates + core.meta.quotas.generation()
}

/// The latest master of the keeper that this broker has followed.
pub fn origin(core: &Core) -> Origin {
    core.meta.cluster.lock().origin.clone()
}

/// Records that this broker follows `origin`.
pub fn set_origin(core: &Core, origin: Origin) {
    let mut copy = core.meta.cluster.lock();
    if copy.origin != origin {
        copy.origin = origin;
        write_copies(core);
    }
}

/// Adds a take-over to this broker's copy at its start. If it becomes the keeper, no slave is then in sync without it.
pub fn note_take_over(core: &Core, take_over: &TakeOver) {
    let mut copy = core.meta.cluster.lock();
    copy.record.add_take_over(take_over.clone());
    copy.updates += 1;
    write_copies(core);
}

/// Makes `core` a neighbor of `first`, the first replica group of its node, and of that one's neighbors. From now on it
/// has their state.
pub fn join(core: &Arc<Core>, first: &Arc<Core>) {
    // Held throughout, so that no change passes it by.
    let copy = first.meta.cluster.lock();
    let loaded = with_record(core, ClusterRecord::clone);
    settings::follow(core, &loaded, &copy.record);
    core.meta.quotas.join(&first.meta.quotas);
    core.meta.cluster.node.join(&first.meta.cluster.node);
    core.meta.cluster.changed();
    core.join(first);
}

/// Has each replica group of the node write its file.
fn write_copies(core: &Core) {
    core.meta.cluster.changed();
    core.neighbors().iter().for_each(|other| other.meta.cluster.changed());
}

/// Returns whether the record differed. Each replica group of the node applies its settings.
fn replace_record(core: &Core, copy: &mut ClusterCopy, record: ClusterRecord) -> bool {
    if copy.record == record {
        return false;
    }
    settings::follow(core, &copy.record, &record);
    core.neighbors().iter().for_each(|other| settings::follow(other, &copy.record, &record));
    copy.record = record;
    write_copies(core);
    true
}

/// Makes the keeper's state this node's. A state that was requested at an earlier [`version`] may be older than what
/// has come since, and is not adopted. Returns whether it was.
pub fn adopt(core: &Core, SharedState { record, quotas }: SharedState, requested_at: Option<u64>) -> bool {
    let mut copy = core.meta.cluster.lock();
    if requested_at.is_some_and(|version| version != copy.updates + core.meta.quotas.generation()) {
        return false;
    }
    copy.updates += 1;
    core.meta.quotas.replace(quotas);
    replace_record(core, &mut copy, record);
    true
}

/// Calls `then` when this broker's state is on disk, or could not be written.
pub fn when_saved(core: &Core, then: Written) {
    let meta = Arc::clone(&core.meta);
    let after_quotas = after_success(then, move |then| meta.cluster.when_written(then));
    let meta = Arc::clone(&core.meta);
    core.meta.live_config.when_written(after_success(after_quotas, move |then| meta.quotas.when_written(then)));
}

fn after_success(then: Written, wait: impl FnOnce(Written) + Send + 'static) -> Written {
    Box::new(move |outcome| match outcome {
        Ok(()) => wait(then),
        failed => then(failed),
    })
}

/// Whether the name servers have the routes that follow from the cluster's settings, such as those of a read-only
/// broker.
pub fn is_routed(core: &Core) -> bool {
    core.meta.cluster.unrouted.load(Ordering::Acquire) == 0
}
