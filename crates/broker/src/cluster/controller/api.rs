//! Requests to the controllers. None waits for all of them, because the machine that failed often runs one.

use std::collections::BTreeSet;
use std::hash::{BuildHasher, RandomState};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use parking_lot::Mutex;
use rocketmq_broker_core::config::BrokerConfig;
use rocketmq_broker_core::error::BrokerError;
use rocketmq_broker_core::ops::admin::cluster::check_protected;
use rocketmq_broker_core::replicas::Standing;
use rocketmq_codec::body::{BrokerReplicasInfo, ReplicaIdentity};
use rocketmq_codec::header::{
    BrokerHeartbeatRequestHeader, CONTROLLERS_FIELD, ElectMasterRequestHeader, ReplicaGroupHeader, StoreClaim,
};
use rocketmq_codec::{EncodeHeader, FrameWriter, json, request_code, response_code};
use rocketmq_env::sleep;
use rocketmq_remoting::{Client, OwnedCommand};
use rocketmq_store::StoreError;
use tokio::task::JoinSet;

use crate::cluster::calls::{Attempt, Failure, parsed, successful};
use crate::cluster::node::Node;
use crate::cluster::store_identity;

/// More than a cluster can have.
const MAX_CONTROLLERS: usize = 64;

/// A request's header, and who sends it.
struct Claimed<'a, H>(&'a H, StoreClaim<'static>);

impl<H: EncodeHeader> EncodeHeader for Claimed<'_, H> {
    fn encode(&self, writer: &mut FrameWriter<'_>) {
        self.0.encode(writer);
        self.1.encode(writer);
    }
}

pub(crate) struct ControllerApi {
    pub(super) node: Arc<Node>,
    pub(super) config: Arc<BrokerConfig>,
    /// This replica's id, once it is registered.
    pub(super) id: OnceLock<i64>,
    pub(super) standing: Mutex<Standing>,
    /// The id in the store, registered or not.
    pub(super) stored_id: OnceLock<i64>,
    instance: i64,
    is_superseded: AtomicBool,
    /// At the start. They count as a byte of the log, so that a cluster is founded on them.
    had_topics: bool,
    client: Arc<Client>,
    timeout: Duration,
    leader: Mutex<Option<String>>,
}

impl ControllerApi {
    pub(crate) fn new(node: Arc<Node>) -> Result<Self, BrokerError> {
        let stored_id = store_identity::load(&node)
            .map_err(|cause| BrokerError::Replication(format!("cannot read the identity of the store: {cause}")))?;
        let config = Arc::clone(&node.core.meta.config());
        let client = Arc::new(node.client(
            config.security.name_server_credentials.as_ref().or(config.security.acl.inner_credentials.as_ref()),
        ));
        let timeout = (node.config.heartbeat_timeout / 2).clamp(Duration::from_millis(500), Duration::from_secs(3));
        let standing = Mutex::new(Standing::new(&node.config, node.core.connection_clock.running_time()));
        let topics = &node.core.meta.topics;
        let had_topics = topics.all().iter().any(|topic| !topics.is_system_topic(topic.name()));
        Ok(Self {
            had_topics,
            instance: RandomState::new().hash_one(node.core.connection_clock.now_ms()).cast_signed(),
            node,
            config,
            id: OnceLock::new(),
            standing,
            stored_id: stored_id.map_or_else(OnceLock::new, OnceLock::from),
            is_superseded: AtomicBool::new(false),
            client,
            timeout,
            leader: Mutex::default(),
        })
    }

    pub(crate) fn claim(&self) -> StoreClaim<'static> {
        let core = &self.node.core;
        let cluster_id = core.meta.cluster_id.lock().clone();
        StoreClaim {
            instance: self.instance,
            address: core.meta.advertised().address().into(),
            cluster_id: cluster_id.map(Into::into),
            replica_id: self.stored_id.get().copied(),
            log_end: core.store.max_physical_offset().max(self.had_topics.into()),
            last_epoch: self.last_epoch(),
        }
    }

    /// Whether another process has this store's identity. This one must then have no role until it is registered again.
    pub(super) fn is_superseded(&self) -> bool {
        self.is_superseded.load(Ordering::Relaxed)
    }

    pub(super) fn group(&self) -> ReplicaGroupHeader<'_> {
        ReplicaGroupHeader {
            cluster_name: self.config.broker_cluster_name.as_str().into(),
            broker_name: self.config.broker_name.as_str().into(),
        }
    }

    /// The leader's response, whatever its code.
    pub(super) async fn call(
        &self,
        code: i32,
        header: &(impl EncodeHeader + Sync),
        body: &[u8],
    ) -> Attempt<OwnedCommand> {
        let known = self.leader.lock().clone();
        let leader = match known {
            Some(leader) => leader,
            None => self.find_leader().await?,
        };
        let response = self.client.invoke(&leader, code, &Claimed(header, self.claim()), body, self.timeout).await?;
        if response.code == response_code::SUCCESS {
            store_identity::check_controller(&self.node, &response)?;
            store_identity::bind(&self.node, &response)?;
            self.is_superseded.store(false, Ordering::Relaxed);
            self.follow_controllers(&response)?;
        } else if response.code == response_code::CONTROLLER_BROKER_ID_INVALID && self.stored_id.get().is_some() {
            self.is_superseded.store(true, Ordering::Relaxed);
        }
        Ok(response)
    }

    /// The leader's response if it is a success.
    pub(super) async fn ask(&self, code: i32, header: &(impl EncodeHeader + Sync)) -> Attempt<OwnedCommand> {
        successful(code, self.call(code, header, &[]).await?)
    }

    /// The addresses of all replicas of this broker's group.
    pub(crate) async fn replicas(&self) -> Attempt<Vec<String>> {
        Ok(self.group_state().await?.1.into_iter().map(|it| it.broker_address).collect())
    }

    /// Has replica `broker_id` elected, as an operator's hand-over does.
    pub(crate) async fn hand_over(&self, broker_id: i64) -> Attempt {
        let ReplicaGroupHeader { cluster_name, broker_name } = self.group();
        let header = ElectMasterRequestHeader { cluster_name, broker_name, broker_id, designate_elect: true };
        self.ask(request_code::CONTROLLER_ELECT_MASTER, &header).await.map(drop)
    }

    /// Fails while this replica is empty, and its new group lacks some of its [founders](rocketmq_broker_core::config::Placement).
    pub(super) async fn check_founders(&self) -> Attempt {
        let founders = self.config.placement.founders;
        if founders == 0 || self.node.core.store.max_physical_offset() > 0 {
            return Ok(());
        }
        let (epoch, replicas) = self.group_state().await?;
        let running = replicas.iter().filter(|it| it.alive && !it.standby).count();
        if epoch == 0 && running < founders {
            return Err(format!("only {running} of the {founders} nodes of this new set run; start the others").into());
        }
        Ok(())
    }

    /// The master's epoch, and the replicas.
    async fn group_state(&self) -> Attempt<(i32, Vec<ReplicaIdentity>)> {
        let (code, name) = (request_code::CONTROLLER_GET_SYNC_STATE_DATA, &self.config.broker_name);
        let response = successful(code, self.call(code, &(), &json::to_vec(&[name])).await?)?;
        let mut info: BrokerReplicasInfo = json::from_slice(&response.body)?;
        let group = info.replicas_info_table.remove(name).ok_or("the controller does not know this broker")?;
        Ok((group.master_epoch, group.in_sync_replicas.into_iter().chain(group.not_in_sync_replicas).collect()))
    }

    pub(super) fn forget_leader(&self) {
        *self.leader.lock() = None;
    }

    /// Takes over the controllers that the leader names.
    fn follow_controllers(&self, response: &OwnedCommand) -> Attempt {
        let (Some(list), meta) = (response.ext_field(CONTROLLERS_FIELD), &self.node.core.meta) else { return Ok(()) };
        let named: Vec<_> = list.split(';').take(MAX_CONTROLLERS + 1).map(str::to_owned).collect();
        if named.len() > MAX_CONTROLLERS {
            return Err(format!("the controller names more than {MAX_CONTROLLERS} controllers").into());
        }
        if BTreeSet::from_iter(&named) != BTreeSet::from_iter(&meta.config().replication.controllers) {
            meta.follow_controllers(named);
            self.node.inform(format!("the controllers are now {list}"));
        }
        Ok(())
    }

    /// Asks the current controllers and those of the start. The peers may have changed since either, so it also asks a leader that
    /// one of them names.
    async fn find_leader(&self) -> Attempt<String> {
        let (mut calls, code) = (JoinSet::new(), request_code::CONTROLLER_GET_METADATA_INFO);
        let mut tried = BTreeSet::new();
        let mut ask = |calls: &mut JoinSet<_>, address: String| {
            if tried.insert(address.clone()) {
                let (client, timeout, claim) = (Arc::clone(&self.client), self.timeout, self.claim());
                calls.spawn(async move { (client.invoke(&address, code, &claim, &[], timeout).await, address) });
            }
        };
        let current = self.node.core.meta.config().replication.controllers.clone();
        for address in current.iter().chain(&self.node.config.controllers) {
            ask(&mut calls, address.clone());
        }
        let mut causes = Vec::new();
        while let Some(joined) = calls.join_next().await {
            let (response, address) = joined?;
            let refused = |cause: Failure| Failure::from(format!("{address}: {cause}"));
            match response.map_err(Into::into).and_then(|response| successful(code, response).map_err(refused)) {
                Ok(response) if parsed(&response, "isLeader") == Some(true) => {
                    match store_identity::check_controller(&self.node, &response) {
                        Ok(()) => return Ok(self.leader.lock().insert(address).clone()),
                        Err(cause) => causes.push(cause.to_string()),
                    }
                }
                Ok(response) => {
                    let named =
                        response.ext_field(CONTROLLERS_FIELD).and(response.ext_field("controllerLeaderAddress"));
                    if let Some(leader) = named.filter(|_| causes.len() < MAX_CONTROLLERS) {
                        ask(&mut calls, leader.to_owned());
                    }
                    causes.push(format!("{address} is not the leader"));
                }
                Err(cause) => causes.push(cause.to_string()),
            }
        }
        causes.sort();
        Err(format!("no controller in controllerAddr is the leader: {}", causes.join("; ")).into())
    }

    /// Sends heartbeats until it is dropped.
    pub(crate) async fn keep_alive(self: Arc<Self>) {
        loop {
            self.node.core.writer.replicas.fitness.watch_syncs(&*self.node.fs);
            self.heartbeat();
            sleep(&self.node.core.connection_clock, self.node.config.heartbeat_interval).await;
        }
    }

    /// A broker whose disk has failed sends none, so that another replica takes over.
    pub(super) fn heartbeat(&self) {
        let Node { core, config, .. } = &*self.node;
        if self.id.get().is_none()
            || self.is_superseded()
            || matches!(core.store.writable(), Err(StoreError::Poisoned { .. }))
        {
            return;
        }
        // Locked first, so that the position is not older than the idle epoch.
        let standing = self.standing.lock();
        let (ReplicaGroupHeader { cluster_name, broker_name }, end) = (self.group(), core.store.max_physical_offset());
        // Without its archive, during a fresh copy or before a repair it cannot lead at once, so any other replica
        // comes first.
        let awaits_repair = !core.meta.is_master() && core.store.damage_counts().waiting > 0;
        let is_incomplete = core.store.is_archive_incomplete() || core.store.is_copying_afresh() || awaits_repair;
        // A node that has weaker security settings than its cluster cannot lead at all, but an election may need its
        // position.
        let is_kept_out = check_protected(self.node.runtime.core()).is_err();
        let can_write = core.writer.replicas.fitness.can_write() && !is_incomplete && !is_kept_out;
        let header = BrokerHeartbeatRequestHeader {
            cluster_name,
            broker_name,
            broker_addr: core.meta.advertised().address().into(),
            broker_id: self.id.get().copied(),
            epoch: Some(self.last_epoch()),
            max_offset: Some(end),
            confirm_offset: Some(core.writer.replicas.confirm_offset()),
            heartbeat_timeout_mills: Some(config.heartbeat_timeout.as_millis() as i64),
            election_priority: Some(config.election_priority),
            min_in_sync_replicas: standing.min_in_sync(),
            idle_epoch: Some(standing.idle_epoch()),
            impairment: standing.impairment(can_write, core.connection_clock.running_time()),
            is_preferred: self.config.placement.is_preferred.then_some(true),
            is_draining: core.writer.replicas.drain.is_on().then_some(true),
            is_standby: config.is_learner.then_some(true),
            compares_clock: core.cluster_clock.is_some().then_some(true),
        };
        let header = Claimed(&header, self.claim());
        for address in &core.meta.config().replication.controllers {
            self.client.oneway(address, request_code::BROKER_HEARTBEAT, &header, &[]);
        }
    }

    /// The last epoch of this broker's log; 0 without any.
    pub(super) fn last_epoch(&self) -> i32 {
        let core = &self.node.core;
        core.epochs
            .as_ref()
            .and_then(|file| file.up_to(core.store.max_physical_offset()).pop())
            .map_or(0, |last| last.number)
    }

    /// Closes the connections, so that the controllers learn immediately that this broker is gone.
    pub(crate) fn close(&self) {
        self.client.close();
    }
}
