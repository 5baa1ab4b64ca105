//! When a node of a cluster begins to lead and to serve clients: a new one once it has the state, and one that returns
//! once it has fetched the state or has tried for a moment. Neither does while it has [weaker security
//! settings](super::checks) than the cluster.

use std::sync::Arc;
use std::time::Duration;

use rocketmq_auth::{AuditKind, AuditLine, Checks};
use rocketmq_broker_core::context::Core;
use rocketmq_broker_core::event::BrokerEvent;
use rocketmq_broker_core::ops::admin::cluster;
use rocketmq_broker_core::ops::offload::Lane;
use rocketmq_env::sleep;

use super::ClusterState;
use crate::cluster::calls::Attempt;

/// Long enough for the keeper's election when a whole cluster starts.
const PATIENCE: Duration = Duration::from_secs(3);

impl ClusterState {
    /// Runs before `core` listens.
    pub(crate) fn restrict(core: &Core) {
        let config = core.config();
        cluster::set_awaited(core, config.replication.controller_mode);
        let checks = if core.is_master() { Checks::of(&config.security) } else { cluster::checks(core) };
        cluster::set_checks(core, checks);
    }

    /// Records that the node has the keeper's state, or that its master has none to give.
    pub(in crate::cluster) fn fetched(&self) {
        cluster::set_awaited(&self.core, false);
        self.has_fetched.send_if_modified(|has_fetched| !std::mem::replace(has_fetched, true));
    }

    /// Lets a node that is cut off serve by what it last knew.
    pub(crate) async fn open_after_patience(self: Arc<Self>) {
        if !self.is_new {
            self.wait_for_state().await;
            cluster::set_awaited(&self.core, false);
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
        cluster::check_protected(core).map_err(|refusal| refusal.remark)?;
        let is_first = Arc::ptr_eq(core, &self.core);
        if is_first && self.has_to_join() {
            // A set with a state of its own serves by that until it can join.
            let joined = self.join(&*self.client()?).await;
            if !self.has_own_state() {
                joined.map_err(|cause| format!("this new set does not have the cluster's state yet: {cause}"))?;
            }
        }
        if is_first && !self.is_in_additional_set() {
            self.create_administrator().await;
            self.fetched();
        }
        if !self.wait_for_state().await && !self.is_new {
            cluster::set_awaited(core, false);
        }
        Ok(cluster::check_admitted(core).map_err(|refusal| refusal.remark)?)
    }

    /// It needs no record in the log, because each slave of a new master compares all users before it is in sync.
    async fn create_administrator(self: &Arc<Self>) {
        if !self.access.lacks_administrator() {
            return;
        }
        let created = self.in_lane(Lane::Users, |this| this.access.create_administrator()).await;
        match created.and_then(|created| Ok(created?)) {
            Ok(None) => {}
            Ok(Some(name)) => {
                let text = format!("created User:{name}, the administrator in the settings");
                self.audit.record(AuditKind::Change, || AuditLine::new("create user", text));
            }
            Err(cause) => {
                let text = format!("the administrator in the settings is not created until the next election: {cause}");
                self.core.config().events.emit(BrokerEvent::ReplicationProblem { text });
            }
        }
    }
}
