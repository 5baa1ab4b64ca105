//! When a node of a cluster begins to serve clients: a new one once it has the state, and one that returns once it has
//! fetched the state or has tried for a moment.

use std::sync::Arc;
use std::time::Duration;

use rocketmq_broker_core::context::Core;
use rocketmq_broker_core::ops::admin::cluster;
use rocketmq_env::sleep;

use super::ClusterState;
use crate::cluster::calls::Attempt;

/// Long enough for the keeper's election when a whole cluster starts.
const PATIENCE: Duration = Duration::from_secs(3);

impl ClusterState {
    pub(super) fn is_awaited(&self) -> bool {
        cluster::check_not_awaited(&self.core).is_err()
    }

    /// Records that the node has the keeper's state, or that its master has none to give.
    pub(in crate::cluster) fn fetched(&self) {
        self.open();
        self.has_fetched.send_if_modified(|has_fetched| !std::mem::replace(has_fetched, true));
    }

    fn open(&self) {
        if self.is_awaited() {
            cluster::set_awaited(&self.core, false);
            self.mirror();
        }
    }

    /// Lets a node that is cut off serve by what it last knew.
    pub(crate) async fn open_after_patience(self: Arc<Self>) {
        if !self.is_new {
            self.wait_for_state().await;
            self.open();
        }
    }

    async fn wait_for_state(&self) -> bool {
        let mut has_fetched = self.has_fetched.subscribe();
        self.wake.notify_one();
        tokio::select! {
            biased;
            _ = has_fetched.wait_for(|has_fetched| *has_fetched) => true,
            () = sleep(self.core.connection_clock(), PATIENCE) => false,
        }
    }

    /// Runs before `core`, one of this node's brokers, becomes a master. The election may come long after the start,
    /// and then the keeper may have returned too.
    pub(in crate::cluster) async fn prepare_to_lead(self: &Arc<Self>, core: &Arc<Core>) -> Attempt {
        let is_first = Arc::ptr_eq(core, &self.core);
        if is_first && self.has_to_join() {
            // A set of an earlier release serves by its own state until it can join.
            let joined = self.join(&*self.client()?).await;
            if !self.has_own_state() {
                joined.map_err(|cause| format!("this new set does not have the cluster's state yet: {cause}"))?;
            }
        }
        if is_first && !self.is_in_further_set() {
            self.fetched();
        }
        if !self.wait_for_state().await && !self.is_new {
            self.open();
        }
        self.mirror_in_lane().await;
        Ok(cluster::check_not_awaited(core).map_err(|refusal| refusal.remark)?)
    }
}
