//! An additional node set begins to follow the keeper. A new one takes the cluster's state as it is. One whose data is
//! from before 0.6.0 has its own, and first has the keeper record where that differs.

use std::sync::Arc;

use rocketmq_auth::Selection;
use rocketmq_broker_core::event::BrokerEvent;
use rocketmq_broker_core::ops::admin::cluster::{self, ClusterChange, SharedState};
use rocketmq_broker_core::ops::offload::Lane;
use rocketmq_codec::Refusal;
use rocketmq_codec::operation::{Operation, USERS_OF};
use rocketmq_codec::request_code::CHANGE_CLUSTER_STATE;
use rocketmq_remoting::Client;
use tokio::sync::RwLockReadGuard;

use super::ClusterState;
use super::copy::{Path, Source};
use super::protocol::{DIGEST_TIMEOUT, PAGE_TIMEOUT, SET, ask, is_member, origin_of};
use crate::cluster::calls::{Attempt, successful};
use crate::fields::Fields;

impl ClusterState {
    /// Whether this node belongs to an additional node set that does not follow the keeper yet. Controllers without a
    /// broker of their own name no keeper.
    pub(super) fn has_to_join(&self) -> bool {
        let has_other_keeper = self.named.lock().as_ref().is_some_and(|named| named.group != self.own_group());
        has_other_keeper && self.core.config().placement.founders > 0 && !self.is_in_additional_set()
    }

    /// To be held during a change that is made on this node, so that the keeper learns of it if the set joins.
    pub(crate) fn hold_own_state(&self) -> Result<RwLockReadGuard<'_, ()>, Refusal> {
        let joining = || {
            let set = self.own_group();
            let remark = format!("the set of broker {set} is joining the cluster's state; repeat the change");
            Refusal::not_master(remark)
        };
        let held = self.joining.try_read().map_err(|_locked| joining())?;
        // It has joined since the change arrived.
        if self.core.is_master() && self.is_in_additional_set() {
            return Err(joining());
        }
        Ok(held)
    }

    pub(super) async fn join_or_report(self: &Arc<Self>, client: &Client) -> Attempt {
        let Err(cause) = self.join(client).await else { return Ok(()) };
        let text = format!("this set keeps its own users, quotas and settings for now: {cause}");
        let last = std::mem::replace(&mut *self.join_obstacle.lock(), text.clone());
        if last != text {
            self.core.config().events.emit(BrokerEvent::ReplicationChanged { text });
        }
        Err(cause)
    }

    pub(super) async fn join(self: &Arc<Self>, client: &Client) -> Attempt {
        let named = self.named.lock().clone().ok_or("the controllers name no keeper")?;
        let address = named.address.ok_or("the first set's first broker has no master")?;
        let set = self.own_group();
        let digests = ask(client, &address, Operation::GetStateDigests, &[(SET, &set)], DIGEST_TIMEOUT).await?;
        let origin = origin_of(&digests).map_err(|cause| format!("{address}: {cause}"))?;
        if origin.cluster != self.cluster() {
            return Err(format!("{address} does not keep the state of this cluster").into());
        }
        let _joining = self.joining.write().await;
        if !is_member(&digests) {
            self.report_own_state(client, &address).await?;
        }
        let source = Source { client, address: &address, path: Path::Any };
        self.copy(&source, &self.request(&source, Operation::GetStateDigests, &[]).await?).await?;
        *self.source.lock() = Some(address);
        let text = format!("this set follows the users, quotas and settings of {}", named.group);
        self.core.config().events.emit(BrokerEvent::ReplicationChanged { text });
        Ok(())
    }

    /// Whether the set has served without the keeper, as far as this node can tell.
    pub(super) fn has_own_state(&self) -> bool {
        !self.is_new || self.parts.store.max_physical_offset() > 0 || self.core.is_master()
    }

    async fn report_own_state(self: &Arc<Self>, client: &Client, keeper: &str) -> Attempt {
        let has_own_state = self.has_own_state();
        let send = async |fields: &[(&str, &str)], body: &[u8]| {
            let response = client.invoke(keeper, CHANGE_CLUSTER_STATE, &Fields(fields), body, PAGE_TIMEOUT).await?;
            successful(CHANGE_CLUSTER_STATE, response)
        };
        let has_own_users = has_own_state && self.authenticates();
        // Each page begins after the last name of the one before, and the first after the empty name.
        let mut after = if has_own_users { Some(String::new()) } else { None };
        while let Some(last) = after {
            let export = move |Self { access, .. }: &Self| {
                access.own_user().map(|node| access.export_users(&Selection::After(last), node))
            };
            let page = self.in_lane(Lane::Users, export).await?.ok_or("the nodes have no credentials")??;
            send(&[(USERS_OF, &self.own_group())], &page.sealed).await?;
            after = page.next;
        }
        let quotas = has_own_state.then(|| SharedState::of(&self.core).quotas);
        send(&[], &serde_json::to_vec(&ClusterChange::Join { groups: self.own_groups(), quotas })?).await.map(drop)
    }

    /// Tells the keeper when the set has got more replica groups, so that a change can name all brokers that lack it.
    pub(super) async fn report_groups(&self) -> Attempt {
        let groups = self.own_groups();
        let known = cluster::with_record(&self.core, |record| record.sets.get(&groups[0]).map(|set| set.groups.len()));
        if self.core.is_master() && known.is_some_and(|known| known < groups.len()) {
            self.submit(&ClusterChange::Join { groups, quotas: None }).await?;
        }
        Ok(())
    }
}
