//! A broker in controller mode: takes the role that the controller assigns, and as master maintains the in-sync set (`ReplicasManager`).

pub(super) mod api;
mod archive;
mod clock;
mod identity;

use std::sync::Arc;
use std::time::Duration;

use rocketmq_broker_core::event::BrokerEvent;
use rocketmq_broker_core::metrics::in_sync::note_assignment;
use rocketmq_broker_core::replicas::{Assignment, Proposal, RoleChange};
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
use rocketmq_store::RunFile;
use tokio::sync::{Notify, watch};

use super::calls::{Attempt, parsed, successful};
use super::node::{Node, Retry};
use super::slave::follow;
use super::state::NamedKeeper;
use api::ControllerApi;
use archive::complete_from_peers;
use clock::ClockCheck;

const MAX_RETRY_PAUSE: Duration = Duration::from_millis(250);
/// After a hint, a request in flight gets this long: its controller may be the machine that failed.
const HINT_PATIENCE: Duration = Duration::from_millis(100);
/// How long an elected replica waits for the repair of its damage. A complete replica that runs supplies a copy or
/// takes over by then.
const REPAIR_PATIENCE: Duration = Duration::from_secs(5);
const ACKS_ALONE: &str = "until a slave has copied its log, this master acknowledges sends alone, as it did as a single broker, \
    and cannot fail over; `peers wait` shows the progress";

struct Member<'a> {
    api: &'a ControllerApi,
    poll_due: Duration,
    /// The running time since which it has been elected, and has waited for a repair.
    awaits_repair_since: Option<Duration>,
    clock: ClockCheck<'a>,
    upstream: watch::Sender<Option<Source>>,
}

/// What a replica copies.
#[derive(Clone, PartialEq)]
enum Source {
    /// With its own id, from the master at this address.
    Master(i64, String),
    /// The rest of the archive from any replica, because it is elected.
    Peers,
}

/// Runs until it is dropped. `hint` is notified when the role may have changed.
pub(super) async fn take_roles(api: Arc<ControllerApi>, hint: Arc<Notify>) {
    let (upstream, mut assigned) = watch::channel(None);
    let member = Member {
        api: &api,
        poll_due: Duration::ZERO,
        awaits_repair_since: None,
        clock: ClockCheck::new(&api.node),
        upstream,
    };
    let copying = async {
        loop {
            let master = assigned.borrow_and_update().clone();
            let copy = async {
                match master {
                    Some(Source::Master(id, address)) => follow(&api.node, id, Some(&address)).await,
                    Some(Source::Peers) => {
                        complete_from_peers(&api.node, &api).await;
                        hint.notify_one();
                    }
                    None => {}
                }
                std::future::pending::<()>().await;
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
        let (Node { core, .. }, mut retry) = (node, Retry::new(node, "controller", MAX_RETRY_PAUSE));
        // Any peer can send a hint, so hints never interrupt two rounds in a row.
        let mut may_interrupt = true;
        loop {
            let mut is_hinted = false;
            let interruption = async {
                hint.notified().await;
                is_hinted = true;
                sleep(&core.connection_clock, HINT_PATIENCE).await;
            };
            let outcome = tokio::select! {
                outcome = self.round() => Some(outcome),
                () = interruption, if may_interrupt => None,
            };
            may_interrupt = outcome.is_some();
            match outcome {
                // Nodes never start at the same moment, so the first one has to wait for the others.
                Some(Err(cause)) if !is_hinted && core.meta.broker_id().is_none() => {
                    let text = |cause| format!("the broker waits for a controller to give it a role: {cause}");
                    retry.failed_as(cause, |cause| BrokerEvent::ReplicationProblem { text: text(cause) }).await;
                }
                Some(Err(cause)) if !is_hinted => retry.failed(cause).await,
                Some(Ok(())) if !is_hinted => {
                    retry.succeeded();
                    let pause = self.pause();
                    tokio::select! {
                        () = hint.notified() => {}
                        () = core.writer.replicas.review.notified() => continue,
                        () = sleep(&core.connection_clock, pause) => continue,
                    }
                }
                _ => {}
            }
            self.api.forget_leader();
            self.poll_due = Duration::ZERO;
        }
    }

    /// Until the next round. Only a master has something to do between its polls.
    fn pause(&self) -> Duration {
        let Node { core, config, .. } = &*self.api.node;
        let until_poll = self.poll_due.saturating_sub(core.connection_clock.uptime());
        self.clock.pause(if core.meta.is_master() { until_poll.min(config.lag_check_interval) } else { until_poll })
    }

    async fn round(&mut self) -> Attempt {
        let Node { core, config, .. } = &*self.api.node;
        if self.api.is_superseded() {
            self.step_aside()?;
        }
        let id = match self.api.id.get() {
            Some(id) if self.api.standing.lock().is_registered(self.run_id()) => *id,
            _ => self.register().await?,
        };
        if core.connection_clock.uptime() >= self.poll_due || self.clock.is_doubtful() {
            if !self.poll(id).await? {
                // The first replica of a new group that asks becomes its master.
                if config.is_learner {
                    return Err("there is no master for this standby to copy".into());
                }
                let refusal = self.elect(id).await?.remark.unwrap_or_default();
                if !self.poll(id).await? {
                    return Err(format!("there is no master; start a member of the in-sync set ({refusal})").into());
                }
            }
            self.poll_due = core.connection_clock.uptime() + config.role_poll_interval;
        }
        while let Some(proposal) = core.writer.replicas.propose() {
            self.alter_set(id, &proposal).await?;
        }
        Ok(())
    }

    /// Two processes must never acknowledge as one replica.
    fn step_aside(&mut self) -> Attempt {
        let (Node { core, runtime, .. }, standing) = (&*self.api.node, &self.api.standing);
        if let Some(&id) = self.api.id.get().filter(|_| standing.lock().is_registered(self.run_id())) {
            let none = Assignment { epoch: standing.lock().epoch(), ..Assignment::default() };
            self.upstream.send_replace(None);
            runtime.demote(id, none.epoch)?;
            self.api.node.master.role_changed();
            standing.lock().adopt(id, &none, core.connection_clock.running_time());
            standing.lock().registered(None, core.connection_clock.running_time());
        }
        Ok(())
    }

    async fn register(&mut self) -> Attempt<i64> {
        let (broker_id, core) = (identity::load_or_apply(self.api).await?, &self.api.node.core);
        let (ReplicaGroupHeader { cluster_name, broker_name }, runs) = (self.api.group(), self.runs());
        let header = RegisterBrokerToControllerRequestHeader {
            cluster_name,
            broker_name,
            broker_id,
            broker_address: core.meta.advertised().address().into(),
            invoke_time: core.connection_clock.now_ms(),
            runs: Some(runs.iter().map(u64::to_string).collect::<Vec<_>>().join(";").into()),
            max_offset: Some(core.store.max_physical_offset()),
        };
        let response = self.api.ask(CONTROLLER_REGISTER_BROKER, &header).await?;
        self.api.id.get_or_init(|| broker_id);
        self.api.heartbeat();
        if master_in(&response).is_none() && !self.api.node.config.is_learner {
            self.elect(broker_id).await?;
        }
        self.api.standing.lock().registered(runs.last().copied(), core.connection_clock.running_time());
        self.api.node.registered_run.send_replace(runs.last().copied());
        self.poll_due = Duration::ZERO;
        Ok(broker_id)
    }

    fn runs(&self) -> Vec<u64> {
        self.api.node.core.runs.as_deref().map(RunFile::ids).unwrap_or_default()
    }

    fn run_id(&self) -> u64 {
        self.runs().pop().unwrap_or_default()
    }

    /// Requests an election. The next poll shows the outcome.
    async fn elect(&self, broker_id: i64) -> Attempt<OwnedCommand> {
        self.api.check_founders().await?;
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
        let poll = self.clock.poll(self.api.group(), id);
        let response = self.api.call(CONTROLLER_GET_REPLICA_INFO, &poll, &[]).await?;
        if response.code == response_code::CONTROLLER_BROKER_METADATA_NOT_EXIST {
            self.api.standing.lock().registered(None, self.api.node.core.connection_clock.running_time());
        }
        let response = successful(CONTROLLER_GET_REPLICA_INFO, response)?;
        self.clock.adopt(&poll, &response);
        self.api.node.state.note_keeper(keeper_in(&response));
        let (epoch, master) = (parsed(&response, "masterEpoch").unwrap_or(0), master_in(&response));
        let assigned = Assignment { epoch, master, set: json::from_slice(&response.body)? };
        let (Node { core, runtime, .. }, standing) = (&*self.api.node, &self.api.standing);
        core.writer.replicas.upstream.lock().is_master_short = assigned.set.sync_state_set.len()
            < self.api.node.config.min_in_sync_replicas
            && !assigned.set.awaits_first_copy;
        let change = standing.lock().decide(id, self.run_id(), self.api.last_epoch(), &assigned)?;
        let awaits_repair = self.awaits_repair(&change);
        match change {
            RoleChange::Register => return Err("the controller does not know yet that the log was cut".into()),
            RoleChange::Keep => _ = self.update_set(&assigned.set, false),
            RoleChange::Lead if self.clock.is_awaited() || awaits_repair => return Ok(true),
            RoleChange::Lead if core.store.is_archive_incomplete() => {
                self.upstream.send_if_modified(|source| source.replace(Source::Peers) != Some(Source::Peers));
                standing.lock().failed_to_lead(core.connection_clock.running_time());
                return Ok(true);
            }
            RoleChange::Lead => {
                self.upstream.send_replace(None);
                let prepared = self.api.node.state.prepare_to_lead(runtime.core()).await;
                prepared.inspect_err(|_| standing.lock().failed_to_lead(core.connection_clock.running_time()))?;
                let promoted = runtime.promote(id, epoch, assigned.set.clone());
                promoted.inspect_err(|_| standing.lock().failed_to_lead(core.connection_clock.running_time()))?;
                self.api.node.master.role_changed();
                if core.writer.replicas.acks_alone() {
                    self.api.node.warn(ACKS_ALONE.to_owned());
                }
            }
            RoleChange::Follow(address) => {
                self.upstream.send_replace(None);
                runtime.demote(id, epoch)?;
                self.api.node.master.role_changed();
                self.upstream.send_replace(address.map(|address| Source::Master(id, address)));
            }
        }
        standing.lock().adopt(id, &assigned, core.connection_clock.running_time());
        note_assignment(runtime.core(), id, &assigned);
        if assigned.master.is_none() {
            // The election may be waiting for the final position of this log.
            self.api.heartbeat();
        }
        Ok(assigned.master.is_some())
    }

    /// Whether a replica that is elected does not lead yet, because its readers would wait for damage and its queues
    /// may lack offsets.
    fn awaits_repair(&mut self, change: &RoleChange) -> bool {
        let core = &self.api.node.core;
        if !matches!(change, RoleChange::Lead) || core.store.damage_counts().waiting == 0 {
            self.awaits_repair_since = None;
            return false;
        }
        let now = core.connection_clock.running_time();
        now < *self.awaits_repair_since.get_or_insert(now) + REPAIR_PATIENCE
    }

    async fn alter_set(&self, master_broker_id: i64, Proposal { set, is_retry }: &Proposal) -> Attempt {
        let header = {
            let standing = self.api.standing.lock();
            AlterSyncStateSetRequestHeader {
                broker_name: self.api.group().broker_name,
                master_broker_id,
                master_epoch: standing.epoch(),
                min_in_sync_replicas: standing.min_in_sync(),
                is_retry: *is_retry,
            }
        };
        let response = self.api.call(CONTROLLER_ALTER_SYNC_STATE_SET, &header, &json::to_vec(set)).await?;
        // After any other failure an earlier copy of the request may have been applied.
        if matches!(
            response.code,
            response_code::CONTROLLER_INVALID_REPLICAS | response_code::CONTROLLER_BROKER_NOT_ALIVE
        ) {
            self.api.node.core.writer.replicas.proposal_refused();
        }
        let agreed = json::from_slice(&successful(CONTROLLER_ALTER_SYNC_STATE_SET, response)?.body)?;
        self.api.standing.lock().observe_set(
            master_broker_id,
            &agreed,
            self.api.node.core.connection_clock.running_time(),
        );
        if self.update_set(&agreed, true) {
            Ok(())
        } else {
            Err("the controller responded with an old in-sync set".into())
        }
    }

    fn update_set(&self, set: &SyncStateSet, is_requested: bool) -> bool {
        let is_new = self.api.node.core.writer.replicas.update_set(set, is_requested);
        if is_new {
            self.api.node.inform(format!("the in-sync set is {:?}", set.sync_state_set));
        }
        is_new
    }
}

fn keeper_in(response: &OwnedCommand) -> Option<NamedKeeper> {
    let group = parsed(response, "keeper")?;
    Some(NamedKeeper { group, epoch: parsed(response, "keeperEpoch")?, address: parsed(response, "keeperAddress") })
}

fn master_in(response: &OwnedCommand) -> Option<(i64, String)> {
    parsed(response, "masterBrokerId")
        .zip(parsed(response, "masterAddress").filter(|address: &String| !address.is_empty()))
}
