//! The state of the cluster: users, policies, quotas, settings and take-overs.
//!
//! The master of one replica group, the keeper, changes it. That is the first group of the first set of nodes. Every
//! other node fetches it from there, whether it is a slave, a standby or a node of an additional node set, and its
//! replica groups share the copy. Nodes pass requests on to the keeper's master and never respond from their own copy,
//! so that master's epoch orders all responses.

mod admission;
mod checks;
mod copy;
mod follow;
mod join;
mod members;
mod protocol;
mod relayed;
mod relays;
mod report;
mod serve;

use std::sync::atomic::AtomicU64;
use std::sync::{Arc, Weak};
use std::time::Duration;

use parking_lot::Mutex;
use rocketmq_auth::{AccessControl, AuditLog};
use rocketmq_broker_core::context::Core;
use rocketmq_broker_core::meta::cluster::Origin;
use rocketmq_broker_core::ops::admin::cluster::{self, ClusterChange};
use rocketmq_broker_core::ops::offload::{self, Lane};
use rocketmq_broker_core::role::{CoreParts, Runtime};
use rocketmq_codec::request_code::CHANGE_CLUSTER_STATE;
use rocketmq_remoting::{Client, OwnedCommand};
use tokio::sync::{Notify, RwLock, watch};

use super::calls::{Attempt, successful};
use super::master_location::{MasterLocation, Place};
use crate::fields::Fields;
pub(super) use follow::Link;
pub use members::Members;
pub use report::Report;

/// Longer than a master waits for its slaves, so that the caller gets the cause.
const CHANGE_TIMEOUT: Duration = Duration::from_secs(5);

/// What the controller last said about the keeper.
#[derive(Debug, Clone)]
pub(super) struct NamedKeeper {
    /// Empty while the controller's own broker starts.
    pub(super) group: String,
    pub(super) epoch: i32,
    pub(super) address: Option<String>,
}

/// A node's copy of the state. Its brokers share it.
pub(crate) struct ClusterState {
    /// The broker of the node's first replica group.
    core: Arc<Core>,
    parts: CoreParts,
    pub(crate) access: Arc<AccessControl>,
    audit: Arc<AuditLog>,
    master: Arc<MasterLocation>,
    /// It signs as a node. Weak, because a client owns the event loops.
    client: Weak<Client>,
    /// Whether the node has started with an empty store.
    is_new: bool,
    named: Mutex<Option<NamedKeeper>>,
    /// The broker through which the keeper was reached last.
    source: Mutex<Option<String>>,
    relays: Mutex<relays::Relays>,
    /// Set while this slave's log is known to be a copy of its master's.
    link: Mutex<Option<follow::Master>>,
    /// Whether the node has had the keeper's state since its start.
    has_fetched: watch::Sender<bool>,
    /// Held for writing while a joining set tells the keeper its own state, and for reading during a change of that.
    joining: RwLock<()>,
    /// Why this set could not join last time, so that the log has each cause once.
    join_obstacle: Mutex<String>,
    wake: Notify,
    rounds_started: AtomicU64,
    last_successful_round: AtomicU64,
    /// The digest of the shared state, and the version that it is of.
    digest: Mutex<Option<(u64, String)>>,
    members: Mutex<Vec<members::Member>>,
    pub(crate) relayed: relayed::RelayedChanges,
}

impl ClusterState {
    /// `runtime` and `master` are those of the node's first replica group.
    pub(crate) fn new(
        runtime: &Runtime,
        access: &Arc<AccessControl>,
        audit: &Arc<AuditLog>,
        master: &Arc<MasterLocation>,
        client: &Arc<Client>,
    ) -> Arc<Self> {
        let (core, parts) = (Arc::clone(runtime.core()), runtime.core_parts());
        Arc::new(Self {
            is_new: parts.store.max_physical_offset() == 0 && cluster::origin(&core) == Origin::default(),
            core,
            parts,
            access: Arc::clone(access),
            audit: Arc::clone(audit),
            master: Arc::clone(master),
            client: Arc::downgrade(client),
            named: Mutex::default(),
            source: Mutex::default(),
            relays: Mutex::default(),
            link: Mutex::default(),
            has_fetched: watch::Sender::new(false),
            join_obstacle: Mutex::default(),
            joining: RwLock::default(),
            wake: Notify::new(),
            rounds_started: AtomicU64::new(0),
            last_successful_round: AtomicU64::new(0),
            digest: Mutex::default(),
            members: Mutex::default(),
            relayed: relayed::RelayedChanges::new(),
        })
    }

    /// The broker that changes the state if this node is the keeper's master.
    pub(crate) fn first(&self) -> &Arc<Core> {
        &self.core
    }

    /// Whether this node belongs to an additional node set that follows the keeper.
    pub(crate) fn is_in_additional_set(&self) -> bool {
        self.may_be_in_additional_set()
            && cluster::with_record(&self.core, |it| it.sets.contains_key(&self.own_group()))
    }

    /// The store of an additional node set keeps the state itself once it runs alone, or with controllers of its own.
    fn may_be_in_additional_set(&self) -> bool {
        let config = self.core.config();
        config.replication.controller_mode && !config.placement.has_name_server
    }

    /// Whether changes are made here.
    pub(crate) fn is_keeper(&self) -> bool {
        self.core.is_master() && !self.is_in_additional_set()
    }

    /// Whether several masters pass a change on to this one, as tools send it to each.
    pub(crate) fn has_other_masters(&self) -> bool {
        self.core.config().has_neighbors() || cluster::with_record(&self.core, |record| !record.sets.is_empty())
    }

    pub(super) fn note_keeper(&self, keeper: Option<NamedKeeper>) {
        let mut named = self.named.lock();
        if named.is_some() && keeper.as_ref().is_some_and(|keeper| keeper.group.is_empty()) {
            return;
        }
        let has_moved = named.as_ref().map(|it| it.epoch) != keeper.as_ref().map(|it| it.epoch);
        *named = keeper;
        if has_moved {
            self.wake.notify_one();
        }
    }

    /// Sends a request to the keeper's master, which may be this node. The error says why there is no response.
    pub(crate) async fn ask_keeper(&self, code: i32, fields: &[(&str, &str)], body: &[u8]) -> Attempt<OwnedCommand> {
        let address = self.keepers_address().await.ok_or("this node reaches none")?;
        let response = self.client()?.invoke(&address, code, &Fields(fields), body, CHANGE_TIMEOUT).await;
        Ok(response.map_err(|failure| format!("{address} has not confirmed it: {}", failure.message))?)
    }

    async fn keepers_address(&self) -> Option<String> {
        if self.is_in_additional_set() {
            return self.named.lock().as_ref()?.address.clone();
        }
        loop {
            match self.master.place() {
                Place::At(address) => return Some(address.to_string()),
                Place::Changing => self.master.pause().await,
                Place::Here => return Some(self.own_address()),
                Place::Nowhere => return None,
            }
        }
    }

    /// Has the keeper make and confirm a change.
    pub(super) async fn submit(&self, change: &ClusterChange) -> Attempt {
        let response = self.ask_keeper(CHANGE_CLUSTER_STATE, &[], &serde_json::to_vec(change)?).await?;
        successful(CHANGE_CLUSTER_STATE, response).map(drop)
    }

    /// The name of the replica group that keeps the state.
    pub(crate) fn keeper(&self) -> String {
        if self.is_in_additional_set() { cluster::origin(&self.core).group } else { self.own_group() }
    }

    /// Runs work whose cost grows with the number of users or quotas. It does not begin after the future was dropped,
    /// because what an ended link has brought may be outdated by then.
    async fn in_lane<T: Send + 'static>(
        self: &Arc<Self>,
        lane: Lane,
        work: impl FnOnce(&Self) -> T + Send + 'static,
    ) -> Attempt<T> {
        let this = Arc::clone(self);
        let waiting = Arc::new(());
        let waiter = Arc::downgrade(&waiting);
        let unless_dropped = move || waiter.upgrade().map(|_| work(&this));
        let result = offload::run(&self.core, lane, None, unless_dropped).await?;
        drop(waiting);
        Ok(result.ok_or("nothing waited for the work")?)
    }

    pub(crate) fn client(&self) -> Attempt<Arc<Client>> {
        Ok(self.client.upgrade().ok_or("this node is stopping")?)
    }

    /// The last epoch of this replica's log, or 0.
    fn own_epoch(&self) -> i32 {
        let CoreParts { epochs, store, .. } = &self.parts;
        epochs.as_ref().and_then(|file| file.up_to(store.max_physical_offset()).pop()).map_or(0, |last| last.number)
    }

    /// The epoch of the latest master of `group` that this node has followed in this cluster, or 0.
    fn followed_epoch(&self, group: &str) -> i32 {
        let origin = cluster::origin(&self.core);
        let has_epochs = self.core.config().replication.controller_mode;
        if has_epochs && origin.cluster == self.cluster() && origin.group == group { origin.epoch } else { 0 }
    }

    fn cluster(&self) -> String {
        self.parts.meta.cluster_id.lock().clone().unwrap_or_default()
    }

    fn own_group(&self) -> String {
        self.core.config().broker_name.clone()
    }

    /// The names of this node's replica groups.
    fn own_groups(&self) -> Vec<String> {
        let config = self.core.config();
        if config.has_neighbors() { config.placement.groups.clone() } else { vec![config.broker_name.clone()] }
    }

    fn own_address(&self) -> String {
        self.core.advertised().address()
    }

    /// Those of all brokers of this node.
    fn own_addresses(&self) -> Vec<String> {
        self.core.neighbors().iter().chain([&self.core]).map(|core| core.advertised().address()).collect()
    }
}
