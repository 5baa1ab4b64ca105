//! Registration with the name servers (`BrokerController#registerBrokerAll`, `broker/out/BrokerOuterAPI.java`).

use std::collections::BTreeMap;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use rocketmq_broker_core::event::BrokerEvent;
use rocketmq_broker_core::meta::Meta;
use rocketmq_broker_core::meta::routes::RouteRequests;
use rocketmq_broker_core::meta::topics::TopicChanges;
use rocketmq_codec::body::{DataVersion, KVTable, RegisterBrokerBody, TopicConfig, TopicConfigSerializeWrapper, perm};
use rocketmq_codec::header::{
    QueryDataVersionRequestHeader, RegisterBrokerRequestHeader, UnRegisterBrokerRequestHeader,
};
use rocketmq_codec::message::body_crc;
use rocketmq_codec::{EncodeHeader, json, request_code, response_code};
use rocketmq_env::{Clock, sleep};
use rocketmq_remoting::{Client, FailureKind, OwnedCommand};
use tokio::sync::watch;
use tokio::task::JoinSet;

/// How long a response waits for the name servers to learn of a change. Clients time out after 3 s.
const ROUND_PATIENCE: Duration = Duration::from_secs(2);
/// How long a name server has to respond to the unregistration.
const UNREGISTER_TIMEOUT: Duration = Duration::from_secs(3);
/// How often a broker in controller mode checks that each name server still knows it.
const PROBE_INTERVAL: Duration = Duration::from_millis(500);

/// The contents of one round of registrations.
struct Round {
    number: u64,
    data_version: DataVersion,
    /// The body with all topics, built lazily.
    whole: OnceLock<Vec<u8>>,
    /// `None` after a topic deletion, because topics omitted from an increment stay registered. Also `None` when the
    /// full table makes it unnecessary.
    increment: Option<Increment>,
    /// Always send the full table too. It follows the increment with the same version, so it changes no known topic.
    everything: bool,
}

/// The topics that changed since the round before. A name server overwrites every topic in a registration with a new
/// version, so a full registration would undo `wipeWritePerm` for all of them
/// (`BrokerController#registerIncrementBrokerData`, `RouteInfoManager#registerBroker`).
struct Increment {
    /// The previous round's version. A name server with any other version needs the full table.
    since: DataVersion,
    body: Vec<u8>,
}

/// Registers the broker with every name server. Each has a task of its own, so that one that hangs delays no other.
pub(crate) struct Registrar {
    meta: Arc<Meta>,
    broker_addr: String,
    /// Registered as its only filter server.
    grpc_advertisement: Option<String>,
    client: Arc<Client>,
    clock: Arc<dyn Clock>,
    /// For each name server, the number of the last round that it has completed or failed.
    finished: watch::Sender<BTreeMap<String, u64>>,
    /// A slave's master, as a name server named it last.
    pub(crate) master: watch::Sender<Option<String>>,
}

impl Registrar {
    pub(crate) fn new(
        meta: Arc<Meta>,
        client: Arc<Client>,
        clock: Arc<dyn Clock>,
        grpc_advertisement: Option<String>,
    ) -> Arc<Self> {
        let finished =
            watch::Sender::new(meta.config().namesrv_addrs.iter().map(|address| (address.clone(), 0)).collect());
        Arc::new(Self {
            broker_addr: meta.advertised().address(),
            grpc_advertisement,
            meta,
            client,
            clock,
            finished,
            master: watch::Sender::new(None),
        })
    }

    /// Waits for the first round: for one name server as long as it takes, and for the others a little longer.
    pub(crate) async fn first_round(&self) {
        self.until(|finished| finished.is_empty() || finished.values().any(|number| *number > 0)).await;
        self.round_finished(1).await;
    }

    /// Waits a limited time for the name servers that are not still busy with an earlier round.
    async fn round_finished(&self, number: u64) {
        tokio::select! {
            () = self.until(|finished| finished.values().all(|last| *last != number - 1)) => {}
            () = sleep(&self.clock, ROUND_PATIENCE) => {}
        }
    }

    async fn until(&self, condition: impl FnMut(&BTreeMap<String, u64>) -> bool) {
        // It cannot fail while `self` holds the sender.
        let _ = self.finished.subscribe().wait_for(condition).await;
    }

    /// Sends the latest round to one name server in a loop. Only changes of the outcome are events.
    async fn serve(self: Arc<Self>, address: String, mut rounds: watch::Receiver<Option<Arc<Round>>>) {
        let mut worked = None;
        let probes = self.meta.config().replication.controller_mode;
        loop {
            tokio::select! {
                changed = rounds.changed() => if changed.is_err() { return },
                () = self.forgotten_by(&address), if probes => {}
            }
            let Some(round) = rounds.borrow_and_update().clone() else { continue };
            if self.meta.broker_id().is_none() {
                // Taking a role starts another round.
                self.finish(&address, &round);
                continue;
            }
            let outcome = self.publish(&address, &round).await;
            if worked.replace(outcome.is_ok()) != Some(outcome.is_ok()) {
                let namesrv_addr = address.clone();
                self.meta.config().events.emit(match outcome {
                    Ok(()) => BrokerEvent::Registered { namesrv_addr },
                    Err(cause) => BrokerEvent::RegistrationFailed { namesrv_addr, cause },
                });
            }
            self.finish(&address, &round);
        }
    }

    fn finish(&self, address: &str, round: &Round) {
        self.finished.send_modify(|finished| {
            if let Some(last) = finished.get_mut(address) {
                *last = round.number;
            }
        });
    }

    /// Starts and stops the tasks of the name servers that were added or removed before round `number`.
    fn follow_name_servers(
        self: &Arc<Self>,
        tasks: &mut BTreeMap<String, JoinSet<()>>,
        rounds: &watch::Sender<Option<Arc<Round>>>,
        number: u64,
    ) {
        let addresses = &Arc::clone(&self.meta.config()).namesrv_addrs;
        tasks.retain(|address, _| addresses.contains(address));
        self.finished.send_modify(|finished| {
            finished.retain(|address, _| addresses.contains(address));
            for address in addresses {
                finished.entry(address.clone()).or_insert(number - 1);
            }
        });
        for address in addresses {
            // A set, because dropping it stops the task.
            let task = tasks.entry(address.clone()).or_default();
            if task.is_empty() {
                task.spawn(Arc::clone(self).serve(address.clone(), rounds.subscribe()));
            }
        }
    }

    /// Resolves when a name server responds but does not know this broker. Without this, a rolling restart that is faster than
    /// `registerNameServerPeriod` would leave no name server with routes.
    async fn forgotten_by(&self, address: &str) {
        loop {
            sleep(&self.clock, PROBE_INTERVAL).await;
            let response = self.query_version(address, &DataVersion::default()).await;
            if response.is_ok_and(|response| response.code == response_code::SUCCESS && response.body.is_empty()) {
                return;
            }
        }
    }

    /// Sends a full registration immediately and every `registerNameServerPeriod`, regardless of requests in between,
    /// to restore anything a name server lost (`BrokerController#start`, `forceRegister`). Runs until dropped.
    pub(crate) async fn run(self: Arc<Self>, mut requests: RouteRequests) {
        let (rounds, mut tasks) = (watch::Sender::new(None), BTreeMap::new());
        let mut waiting = Vec::new();
        let mut previous = None;
        let mut everything_due = self.clock.uptime();
        for number in 1.. {
            // Changes requested meanwhile are already in the tables, so one round covers them all.
            while let Ok(then) = requests.try_recv() {
                waiting.extend(then);
            }
            let now = self.clock.uptime();
            let everything = everything_due <= now;
            if everything {
                let period_ms = self.meta.config().register_name_server_period.clamp(10_000, 60_000);
                everything_due = now + Duration::from_millis(period_ms);
            }
            self.follow_name_servers(&mut tasks, &rounds, number);
            if !tasks.is_empty() {
                let round = self.round(number, previous, everything);
                previous = Some(round.data_version.clone());
                rounds.send_replace(Some(Arc::new(round)));
                // A slave that is promoted must not wait for the name server of the machine that failed.
                if self.meta.is_master() || !waiting.is_empty() {
                    self.round_finished(number).await;
                }
            }
            for then in waiting.drain(..) {
                then();
            }
            tokio::select! {
                () = sleep(&self.clock, everything_due.saturating_sub(self.clock.uptime())) => {}
                asked = requests.recv() => match asked {
                    Some(then) => waiting.extend(then),
                    None => return,
                },
            }
        }
    }

    /// The next round; `previous` is the version of the one before.
    fn round(&self, number: u64, previous: Option<DataVersion>, everything: bool) -> Round {
        let TopicChanges { data_version, changed, all } = self.meta.topics.take_changes(everything);
        let increment = previous.zip(changed.filter(|changed| !everything || !changed.is_empty()));
        let increment = increment.map(|(since, changed)| Increment { since, body: self.body(&data_version, changed) });
        let whole = all.map(|all| self.body(&data_version, all).into()).unwrap_or_default();
        Round { number, data_version, whole, increment, everything }
    }

    fn body(&self, data_version: &DataVersion, mut topics: BTreeMap<String, TopicConfig>) -> Vec<u8> {
        let permission = self.meta.config().broker_permission;
        if permission & (perm::READ | perm::WRITE) != perm::READ | perm::WRITE {
            for topic in topics.values_mut() {
                topic.perm &= permission;
            }
        }
        json::to_vec(&RegisterBrokerBody {
            filter_server_list: self.grpc_advertisement.iter().cloned().collect(),
            topic_config_serialize_wrapper: TopicConfigSerializeWrapper {
                data_version: data_version.clone(),
                mapping_data_version: Some(Default::default()),
                topic_config_table: topics,
                topic_queue_mapping_detail_map: Some(Default::default()),
                topic_queue_mapping_info_map: Some(self.meta.static_topics.infos(&self.meta.config().broker_name)),
            },
        })
    }

    async fn publish(&self, address: &str, round: &Round) -> Result<(), String> {
        if let Some(increment) = &round.increment
            && self.has_version(address, &increment.since).await?
        {
            self.register(address, &increment.body, false).await?;
            if !round.everything {
                return Ok(());
            }
        }
        // For a name server that missed the round before; the topics may be newer by now.
        let whole = || {
            let (topics, data_version) = self.meta.topics.snapshot();
            self.body(&data_version, topics)
        };
        self.register(address, round.whole.get_or_init(whole), true).await
    }

    /// Whether the name server has this version of the table; false if it missed a round, restarted or expired this
    /// broker. (`BrokerOuterAPI#needRegister`)
    async fn has_version(&self, address: &str, version: &DataVersion) -> Result<bool, String> {
        let response = self.query_version(address, version).await?;
        Ok(response.code == response_code::SUCCESS && response.ext_field("changed") == Some("false"))
    }

    async fn query_version(&self, address: &str, version: &DataVersion) -> Result<OwnedCommand, String> {
        let config = Arc::clone(&self.meta.config());
        let header = QueryDataVersionRequestHeader {
            broker_name: config.broker_name.as_str().into(),
            broker_addr: self.broker_addr.as_str().into(),
            cluster_name: config.broker_cluster_name.as_str().into(),
            broker_id: self.meta.broker_id().unwrap_or(config.broker_id),
        };
        self.call(address, request_code::QUERY_DATA_VERSION, &header, &json::to_vec(version)).await
    }

    async fn register(&self, address: &str, body: &[u8], all_topics: bool) -> Result<(), String> {
        let config = Arc::clone(&self.meta.config());
        let cluster_id = self.meta.cluster_id.lock().clone();
        let header = RegisterBrokerRequestHeader {
            broker_name: config.broker_name.as_str().into(),
            broker_addr: self.broker_addr.as_str().into(),
            cluster_name: config.broker_cluster_name.as_str().into(),
            ha_server_addr: self.meta.ha_address.get().map_or("", String::as_str).into(),
            broker_id: self.meta.broker_id().unwrap_or(config.broker_id),
            heartbeat_timeout_millis: None,
            enable_acting_master: Some(false),
            compressed: false,
            body_crc32: body_crc(body),
            zone_name: None,
            all_topics: Some(all_topics),
            cluster_id: cluster_id.map(Into::into),
        };
        let answer = self.call(address, request_code::REGISTER_BROKER, &header, body).await?;
        if answer.code != response_code::SUCCESS {
            return Err(format!("code {}: {}", answer.code, answer.remark.unwrap_or_default()));
        }
        if let Some(named) = answer.ext_field("masterAddr") {
            self.master.send_if_modified(|master| master.replace(named.to_owned()).as_deref() != Some(named));
        }
        if !answer.body.is_empty() && self.meta.is_master() {
            let order: KVTable = json::from_slice(&answer.body).map_err(|error| error.to_string())?;
            self.meta.topics.mark_order_topics(order.table.keys().map(String::as_str));
        }
        Ok(())
    }

    async fn call(
        &self,
        address: &str,
        code: i32,
        header: &impl EncodeHeader,
        body: &[u8],
    ) -> Result<OwnedCommand, String> {
        let timeout = Duration::from_millis(self.meta.config().register_broker_timeout_mills);
        let invoke = || self.client.invoke(address, code, header, body, timeout);
        match invoke().await {
            // A name server closes the connection of a broker that it has expired. Without a retry, the routes would be missing until the
            // next period.
            Err(failure) if failure.kind == FailureKind::ConnectionLost => invoke().await,
            outcome => outcome,
        }
        .map_err(|failure| failure.to_string())
    }

    /// Unregisters from every name server. Returns how many responded.
    pub(crate) async fn unregister_all(self: &Arc<Self>) -> usize {
        let mut requests = JoinSet::new();
        for address in self.meta.config().namesrv_addrs.clone() {
            let Some(broker_id) = self.meta.broker_id() else { break };
            let this = Arc::clone(self);
            requests.spawn(async move {
                let config = Arc::clone(&this.meta.config());
                let header = UnRegisterBrokerRequestHeader {
                    broker_name: config.broker_name.as_str().into(),
                    broker_addr: this.broker_addr.as_str().into(),
                    cluster_name: config.broker_cluster_name.as_str().into(),
                    broker_id,
                };
                let code = request_code::UNREGISTER_BROKER;
                this.client.invoke(&address, code, &header, &[], UNREGISTER_TIMEOUT).await.is_ok()
            });
        }
        let mut taken = 0;
        while let Some(response) = requests.join_next().await {
            taken += usize::from(matches!(response, Ok(true)));
        }
        self.client.close();
        taken
    }
}
