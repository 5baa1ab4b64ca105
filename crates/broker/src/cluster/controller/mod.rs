//! A broker in controller mode: takes the role that the controller assigns, and as master maintains the in-sync set (`ReplicasManager`).

pub(super) mod api;
mod identity;

use std::sync::Arc;
use std::time::Duration;

use rocketmq_codec::body::SyncStateSet;
use rocketmq_codec::header::{
    AlterSyncStateSetRequestHeader, ElectMasterRequestHeader, RegisterBrokerToControllerRequestHeader,
    ReplicaGroupHeader,
};
use rocketmq_codec::request_code::{
    CONTROLLER_ALTER_SYNC_STATE_SET, CONTROLLER_ELECT_MASTER, CONTROLLER_GET_REPLICA_INFO, CONTROLLER_REGISTER_BROKER,
};
use rocketmq_codec::{json, response_code};
use rocketmq_env::sleep;
use rocketmq_remoting::OwnedCommand;
use tokio::sync::{Notify, watch};

use super::node::{Attempt, Node, Retry, parsed, successful};
use super::slave::follow;
use api::ControllerApi;

const MAX_RETRY_PAUSE: Duration = Duration::from_millis(250);
/// After a hint, a request in flight gets this long: its controller may be the machine that failed.
const HINT_PATIENCE: Duration = Duration::from_millis(100);

/// Id and address of a master.
type Master = (i64, String);

struct Member<'a> {
    api: &'a ControllerApi,
    is_registered: bool,
    /// The epoch and the master that this broker has acted on.
    role: (i32, Option<Master>),
    poll_due: Duration,
    /// This replica's id and the master to copy from.
    upstream: watch::Sender<Option<(i64, String)>>,
}

/// Runs until it is dropped. `hint` is notified when the role may have changed.
pub(super) async fn take_roles(api: Arc<ControllerApi>, hint: Arc<Notify>) {
    let (upstream, mut assigned) = watch::channel(None);
    let member = Member { api: &api, is_registered: false, role: (0, None), poll_due: Duration::ZERO, upstream };
    let copying = async {
        loop {
            let master = assigned.borrow_and_update().clone();
            let copy = async {
                match master {
                    Some((id, address)) => follow(&api.node, id, Some(&address)).await,
                    None => std::future::pending().await,
                }
            };
            // One task and this order: after a change of the role, the old link never runs again.
            tokio::select! {
                biased;
                _ = tokio::task::unconstrained(assigned.changed()) => {}
                () = copy => {}
            }
        }
    };
    tokio::join!(member.run(&hint), copying);
}

impl Member<'_> {
    async fn run(mut self, hint: &Notify) {
        let node = &*self.api.node;
        let (Node { core, config, .. }, mut retry) = (node, Retry::new(node, "controller", MAX_RETRY_PAUSE));
        // Any peer can send a hint, so hints never interrupt two rounds in a row.
        let mut may_interrupt = true;
        loop {
            let mut is_hinted = false;
            let interruption = async {
                hint.notified().await;
                is_hinted = true;
                sleep(&core.clock, HINT_PATIENCE).await;
            };
            let outcome = tokio::select! {
                outcome = self.round() => Some(outcome),
                () = interruption, if may_interrupt => None,
            };
            may_interrupt = outcome.is_some();
            match outcome {
                Some(Err(cause)) if !is_hinted => retry.failed(cause).await,
                Some(Ok(())) if !is_hinted => {
                    retry.succeeded();
                    tokio::select! {
                        () = hint.notified() => {}
                        () = core.writer.replicas.review.notified() => continue,
                        () = sleep(&core.clock, config.lag_check_interval.min(config.role_poll_interval)) => continue,
                    }
                }
                _ => {}
            }
            self.api.forget_leader();
            self.poll_due = Duration::ZERO;
        }
    }

    async fn round(&mut self) -> Attempt {
        let Node { core, config, .. } = &*self.api.node;
        let id = match self.api.id.get() {
            Some(id) if self.is_registered => *id,
            _ => self.register().await?,
        };
        if core.clock.uptime() >= self.poll_due {
            if !self.poll(id).await? {
                let refusal = self.elect(id).await?.remark.unwrap_or_default();
                if !self.poll(id).await? {
                    return Err(format!("there is no master; start a member of the in-sync set ({refusal})").into());
                }
            }
            self.poll_due = core.clock.uptime() + config.role_poll_interval;
        }
        while let Some(proposal) = core.writer.replicas.propose() {
            self.alter_set(id, &proposal).await?;
        }
        Ok(())
    }

    async fn register(&mut self) -> Attempt<i64> {
        let (broker_id, core) = (identity::load_or_apply(self.api).await?, &self.api.node.core);
        let ReplicaGroupHeader { cluster_name, broker_name } = self.api.group();
        let header = RegisterBrokerToControllerRequestHeader {
            cluster_name,
            broker_name,
            broker_id,
            broker_address: core.meta.advertised().address().into(),
            invoke_time: core.clock.now_ms(),
        };
        let response = self.api.ask(CONTROLLER_REGISTER_BROKER, &header).await?;
        self.api.id.get_or_init(|| broker_id);
        self.api.heartbeat();
        if master_in(&response).is_none() {
            self.elect(broker_id).await?;
        }
        self.is_registered = true;
        Ok(broker_id)
    }

    /// Requests an election. The next poll shows the outcome.
    async fn elect(&self, broker_id: i64) -> Attempt<OwnedCommand> {
        let ReplicaGroupHeader { cluster_name, broker_name } = self.api.group();
        self.api
            .call(
                CONTROLLER_ELECT_MASTER,
                &ElectMasterRequestHeader { cluster_name, broker_name, broker_id, designate_elect: false },
                &[],
            )
            .await
    }

    /// Queries the current master and acts on the result. Returns whether there is one.
    async fn poll(&mut self, id: i64) -> Attempt<bool> {
        let response = self.api.call(CONTROLLER_GET_REPLICA_INFO, &self.api.group(), &[]).await?;
        self.is_registered &= response.code != response_code::CONTROLLER_BROKER_METADATA_NOT_EXIST;
        let response = successful(CONTROLLER_GET_REPLICA_INFO, response)?;
        let (epoch, master) = (parsed(&response, "masterEpoch").unwrap_or(0), master_in(&response));
        let known = self.role.0.max(self.api.last_epoch());
        if epoch < known {
            return Err(format!(
                "the controller is at epoch {epoch}, but this broker has seen {known}; restore the controller's data"
            )
            .into());
        }
        let (set, runtime) = (json::from_slice(&response.body)?, &self.api.node.runtime);
        if (epoch, &master) == (self.role.0, &self.role.1) {
            self.update_set(&set);
        } else {
            self.upstream.send_replace(None);
            match &master {
                Some((master_id, _)) if *master_id == id => runtime.promote(id, epoch, set)?,
                other => {
                    runtime.demote(id, epoch)?;
                    self.upstream.send_replace(other.clone().map(|(_, address)| (id, address)));
                }
            }
            self.role = (epoch, master);
        }
        Ok(self.role.1.is_some())
    }

    async fn alter_set(&self, master_broker_id: i64, proposal: &SyncStateSet) -> Attempt {
        let header = AlterSyncStateSetRequestHeader {
            broker_name: self.api.group().broker_name,
            master_broker_id,
            master_epoch: self.role.0,
        };
        let response = self.api.call(CONTROLLER_ALTER_SYNC_STATE_SET, &header, &json::to_vec(proposal)).await?;
        // After any other failure an earlier copy of the request may have been applied.
        if matches!(
            response.code,
            response_code::CONTROLLER_INVALID_REPLICAS | response_code::CONTROLLER_BROKER_NOT_ALIVE
        ) {
            self.api.node.core.writer.replicas.proposal_refused();
        }
        let agreed = json::from_slice(&successful(CONTROLLER_ALTER_SYNC_STATE_SET, response)?.body)?;
        if self.update_set(&agreed) { Ok(()) } else { Err("the controller responded with an old in-sync set".into()) }
    }

    fn update_set(&self, set: &SyncStateSet) -> bool {
        let is_new = self.api.node.core.writer.replicas.update_set(set);
        if is_new {
            self.api.node.inform(format!("the in-sync set is {:?}", set.sync_state_set));
        }
        is_new
    }
}

fn master_in(response: &OwnedCommand) -> Option<Master> {
    parsed(response, "masterBrokerId")
        .zip(parsed(response, "masterAddress").filter(|address: &String| !address.is_empty()))
}
