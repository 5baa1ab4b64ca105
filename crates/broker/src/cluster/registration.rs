//! Registration with the name servers (`BrokerController#registerBrokerAll`, `broker/out/BrokerOuterAPI.java`).

use std::collections::BTreeMap;
use std::iter;
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use rocketmq_broker_core::context::Core;
use rocketmq_broker_core::event::BrokerEvent;
use rocketmq_broker_core::meta::Meta;
use rocketmq_broker_core::meta::routes::{RouteRequest, RouteRequests, Waiter};
use rocketmq_broker_core::meta::topic::topic_sys_flag;
use rocketmq_broker_core::meta::topics::TopicChanges;
use rocketmq_broker_core::meta::unpublished::ChangeFeed;
use rocketmq_broker_core::ops::offload::{self, Lane};
use rocketmq_codec::body::{
    DataVersion, KVTable, RegisterBrokerBody, STORE_SCHEME, TopicConfig, TopicConfigSerializeWrapper, perm,
};
use rocketmq_codec::header::{
    QueryDataVersionRequestHeader, RegisterBrokerRequestHeader, UnRegisterBrokerRequestHeader,
};
use rocketmq_codec::message::body_crc;
use rocketmq_codec::{EncodeHeader, FrameWriter, json, request_code, response_code};
use rocketmq_env::{Clock, sleep, sleep_until};
use rocketmq_remoting::{Client, FailureKind, OwnedCommand};
use tokio::sync::watch;
use tokio::task::JoinSet;

use super::replica_groups;
use super::route_waiters::RouteWaiters;
use crate::store_id::StoreId;

/// How long the acknowledgement of a message waits for the route of its new topic. Sends time out after 3 s by default.
const SEND_PATIENCE: Duration = Duration::from_millis(750);
/// How long an administrator's change waits for the name servers. Nothing waits for one whose registration has taken longer.
const ROUND_PATIENCE: Duration = Duration::from_secs(2);
/// How long a name server has to respond to the unregistration.
const UNREGISTER_TIMEOUT: Duration = Duration::from_secs(3);
/// How often a broker asks a name server that it has lost whether that still knows it.
const PROBE_INTERVAL: Duration = Duration::from_millis(500);
/// A name server that forgets this broker also closes its connection, unless its machine has lost power.
const CONNECTED_PROBE_INTERVAL: Duration = Duration::from_secs(5);
/// The longest header field that our name servers accept, in bytes.
const MAX_FIELD_BYTES: usize = 512;

/// What the body of a registration has.
#[derive(Clone, Copy)]
enum Scope<'a> {
    All,
    /// The changed topics. The header has this list of removed ones.
    Changes(Option<&'a str>),
}

/// A header of a registration, with the topics that were removed.
struct WithRemoved<'a>(RegisterBrokerRequestHeader<'a>, Scope<'a>);

impl EncodeHeader for WithRemoved<'_> {
    fn encode(&self, writer: &mut FrameWriter<'_>) {
        self.0.encode(writer);
        if let Scope::Changes(Some(removed)) = self.1 {
            writer.ext_str("removedTopics", removed);
        }
    }
}

/// The names with commas in between; `None` if there are none, or if a header field cannot hold them.
fn list_of(topics: &[String]) -> Option<String> {
    let is_ambiguous = topics.iter().any(|topic| topic.contains(','));
    Some(topics.join(",")).filter(|list| !is_ambiguous && (1..=MAX_FIELD_BYTES).contains(&list.len()))
}

/// A request to register with all name servers. One that is busy skips to the latest.
#[derive(Clone, Copy, Default)]
struct Round {
    number: u64,
    /// The number of the latest round that sends the full table.
    last_full: u64,
}

#[derive(Default)]
struct Progress {
    /// The last round that has completed or failed.
    finished: u64,
    /// The registration in flight has taken longer than [`ROUND_PATIENCE`].
    is_overdue: bool,
}

/// The last round that all name servers have finished, except those that hang.
fn finished_round(progress: &BTreeMap<String, Progress>) -> u64 {
    progress.values().filter(|each| !each.is_overdue).map(|each| each.finished).min().unwrap_or(u64::MAX)
}

/// Registers the broker with every name server. Each has a task of its own, so that one that hangs delays no other.
pub(crate) struct Registrar {
    core: Arc<Core>,
    meta: Arc<Meta>,
    broker_addr: String,
    /// Registered as its first filter server.
    grpc_advertisement: Option<String>,
    store_id: Arc<StoreId>,
    client: Arc<Client>,
    clock: Arc<dyn Clock>,
    /// By the address of the name server.
    progress: watch::Sender<BTreeMap<String, Progress>>,
    /// A slave's master, as a name server named it last.
    pub(crate) master: watch::Sender<Option<String>>,
}

impl Registrar {
    pub(crate) fn new(
        core: Arc<Core>,
        meta: Arc<Meta>,
        client: Arc<Client>,
        clock: Arc<dyn Clock>,
        grpc_advertisement: Option<String>,
        store_id: Arc<StoreId>,
    ) -> Arc<Self> {
        let progress = watch::Sender::new(
            meta.config().namesrv_addrs.iter().map(|address| (address.clone(), Progress::default())).collect(),
        );
        Arc::new(Self {
            broker_addr: meta.advertised().address(),
            grpc_advertisement,
            store_id,
            core,
            meta,
            client,
            clock,
            progress,
            master: watch::Sender::new(None),
        })
    }

    /// Waits for the first round: for one name server as long as it takes, and for the others a little longer.
    pub(crate) async fn first_round(&self) {
        let is_over = |all: &BTreeMap<String, Progress>| {
            finished_round(all) > 0 && (all.is_empty() || all.values().any(|each| each.finished > 0))
        };
        // It cannot fail while `self` holds the sender.
        let _ = self.progress.subscribe().wait_for(is_over).await;
    }

    /// Sends the latest round to one name server in a loop. Only changes of the outcome are events.
    async fn serve(self: Arc<Self>, address: String, mut rounds: watch::Receiver<Round>) {
        let (feed, mut registered, mut finished, mut worked) =
            (Arc::new(self.meta.topics.change_feed()), None, 0, None);
        loop {
            tokio::select! {
                changed = rounds.changed() => if changed.is_err() { return },
                () = self.forgotten_by(&address) => {}
            }
            #[cfg(debug_assertions)]
            if let Some(delay) = rocketmq_env::lateness(100..300) {
                sleep(&self.clock, delay).await;
            }
            let round = *rounds.borrow_and_update();
            // Taking a role starts another round.
            if self.meta.broker_id().is_some() {
                let mut publishing = pin!(self.publish(&address, &feed, registered, round.last_full > finished));
                let outcome = tokio::select! {
                    outcome = &mut publishing => outcome,
                    () = sleep(&self.clock, ROUND_PATIENCE) => {
                        self.report(&address, Progress { finished, is_overdue: true });
                        publishing.await
                    }
                };
                registered = outcome.clone().ok();
                if worked.replace(outcome.is_ok()) != Some(outcome.is_ok()) {
                    let namesrv_addr = address.clone();
                    self.meta.config().events.emit(match outcome {
                        Ok(_) => BrokerEvent::Registered { namesrv_addr },
                        Err(cause) => BrokerEvent::RegistrationFailed { namesrv_addr, cause },
                    });
                }
            }
            finished = round.number;
            self.report(&address, Progress { finished, is_overdue: false });
        }
    }

    fn report(&self, address: &str, progress: Progress) {
        self.progress.send_modify(|all| {
            if let Some(own) = all.get_mut(address) {
                *own = progress;
            }
        });
    }

    /// Starts and stops the tasks of the name servers that were added or removed.
    fn follow_name_servers(self: &Arc<Self>, tasks: &mut BTreeMap<String, JoinSet<()>>, rounds: &watch::Sender<Round>) {
        let addresses = &Arc::clone(&self.meta.config()).namesrv_addrs;
        tasks.retain(|address, _| addresses.contains(address));
        self.progress.send_modify(|all| {
            all.retain(|address, _| addresses.contains(address));
            for address in addresses {
                all.entry(address.clone()).or_default();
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
        let mut closings = self.client.closings();
        loop {
            sleep(&self.clock, PROBE_INTERVAL).await;
            closings.mark_unchanged();
            let response = self.query_version(address, &DataVersion::default()).await;
            let Some(response) = response.ok().filter(|it| it.code == response_code::SUCCESS) else { continue };
            if response.body.is_empty() {
                return;
            }
            tokio::select! {
                Ok(()) = closings.changed() => {}
                () = sleep(&self.clock, CONNECTED_PROBE_INTERVAL - PROBE_INTERVAL) => {}
            }
        }
    }

    /// Sends a full registration immediately and every `registerNameServerPeriod`, regardless of requests in between,
    /// to restore anything a name server lost (`BrokerController#start`, `forceRegister`). Runs until dropped.
    pub(crate) async fn run(self: Arc<Self>, mut requests: RouteRequests) {
        let (rounds, mut tasks) = (watch::Sender::new(Round::default()), BTreeMap::new());
        let (mut sends, mut changes) = (RouteWaiters::new(SEND_PATIENCE), RouteWaiters::new(ROUND_PATIENCE));
        let (mut round, mut full_due, mut last_added) = (Round::default(), Duration::ZERO, 0);
        let (mut progress, mut received) = (self.progress.subscribe(), None);
        loop {
            let (mut new_sends, mut new_changes) = (Vec::new(), Vec::new());
            // Changes requested meanwhile are already in the tables, so one round covers them all.
            for request in received.take().into_iter().chain(iter::from_fn(|| requests.try_recv().ok())) {
                match request {
                    RouteRequest::Await(waiter) => new_sends.push(waiter),
                    RouteRequest::Publish(waiter) => new_changes.push(waiter),
                }
            }
            let (now, added) = (self.clock.uptime(), self.meta.topics.last_added());
            if full_due <= now || !new_changes.is_empty() || (!new_sends.is_empty() && added > last_added) {
                round.number += 1;
                if full_due <= now {
                    let period_ms = self.meta.config().register_name_server_period.clamp(10_000, 60_000);
                    (full_due, round.last_full) = (now + Duration::from_millis(period_ms), round.number);
                }
                self.follow_name_servers(&mut tasks, &rounds);
                rounds.send_replace(round);
                let meta = Arc::clone(&self.meta);
                new_sends.insert(0, Waiter::new(Box::new(move || meta.topics.set_routed(added))));
                last_added = added;
            }
            sends.add(round.number, now, new_sends);
            changes.add(round.number, now, new_changes);
            let finished = finished_round(&progress.borrow_and_update());
            let deadlines = [sends.release(finished, now), changes.release(finished, now)];
            tokio::select! {
                () = sleep_until(&self.clock, deadlines.into_iter().flatten().fold(full_due, Duration::min)) => {}
                _ = progress.changed() => {}
                request = requests.recv() => if request.is_some() { received = request } else { return },
            }
        }
    }

    fn body(&self, data_version: &DataVersion, mut topics: BTreeMap<String, TopicConfig>) -> Vec<u8> {
        let config = self.meta.config();
        for topic in topics.values_mut() {
            topic.topic_sys_flag = topic_sys_flag::for_routes(topic, &config);
            if config.broker_permission & (perm::READ | perm::WRITE) != perm::READ | perm::WRITE {
                topic.perm &= config.broker_permission;
            }
        }
        json::to_vec(&RegisterBrokerBody {
            filter_server_list: self
                .grpc_advertisement
                .iter()
                .cloned()
                .chain(replica_groups::advertisement(&self.meta.config()))
                .chain(self.store_id.get().map(|id| format!("{STORE_SCHEME}{id}")))
                .collect(),
            topic_config_serialize_wrapper: TopicConfigSerializeWrapper {
                data_version: data_version.clone(),
                mapping_data_version: Some(Default::default()),
                topic_config_table: topics,
                topic_queue_mapping_detail_map: Some(Default::default()),
                topic_queue_mapping_info_map: Some(self.meta.static_topics.infos(&self.meta.config().broker_name)),
            },
        })
    }

    /// Brings a name server from the version `since` up to date, and returns the version that it has then.
    ///
    /// A name server overwrites every topic in a registration with a new version, so a full registration would undo
    /// `wipeWritePerm` for all of them (`BrokerController#registerIncrementBrokerData`,
    /// `RouteInfoManager#registerBroker`). So the changed topics go first. With `is_full`, and after a deletion that
    /// the name server has not confirmed, the whole table follows under the same version, which changes no known topic.
    async fn publish(
        self: &Arc<Self>,
        address: &str,
        feed: &Arc<ChangeFeed>,
        since: Option<DataVersion>,
        is_full: bool,
    ) -> Result<DataVersion, String> {
        let (version, is_complete) = self.send_table(address, feed, since, is_full).await?;
        if is_complete {
            return Ok(version);
        }
        Ok(self.send_table(address, feed, Some(version), true).await?.0)
    }

    /// One step of [`publish`](Self::publish). It also returns false if the name server may still have deleted topics.
    async fn send_table(
        self: &Arc<Self>,
        address: &str,
        feed: &Arc<ChangeFeed>,
        since: Option<DataVersion>,
        is_full: bool,
    ) -> Result<(DataVersion, bool), String> {
        let takes_increment = match &since {
            Some(since) => self.has_version(address, since).await?,
            None => false,
        };
        let (this, feed) = (Arc::clone(self), Arc::clone(feed));
        let encode = move || {
            let TopicChanges { data_version, changed, removed, all } =
                this.meta.topics.take_changes(&feed, is_full || !takes_increment);
            let sends_changed = takes_increment && (all.is_none() || since.as_ref() != Some(&data_version));
            let body = |topics| this.body(&data_version, topics);
            let changed = if sends_changed { changed.map(body) } else { None };
            let all = all.map(body);
            (data_version, changed, removed, all)
        };
        // The whole table has up to 15 MiB.
        let encoded = offload::run(&self.core, Lane::Messages, None, encode).await;
        let (data_version, changed, removed, all) = encoded.map_err(|refusal| refusal.remark)?;
        let mut is_complete = removed.is_empty();
        if let Some(changed) = changed {
            let response = self.register(address, &changed, Scope::Changes(list_of(&removed).as_deref())).await?;
            is_complete |= response.ext_field("topicsRemoved") == Some("true");
        }
        if let Some(all) = all {
            self.register(address, &all, Scope::All).await?;
            is_complete = true;
        }
        Ok((data_version, is_complete))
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

    async fn register(&self, address: &str, body: &[u8], scope: Scope<'_>) -> Result<OwnedCommand, String> {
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
            all_topics: Some(matches!(scope, Scope::All)),
            cluster_id: cluster_id.map(Into::into),
            outside_addr: self.meta.advertised().outside_address.as_deref().map(Into::into),
        };
        let answer = self.call(address, request_code::REGISTER_BROKER, &WithRemoved(header, scope), body).await?;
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
        Ok(answer)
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
