//! Which brokers have a topic, and where their masters' gRPC ports are. Calls use the latest route, and refresh it in the background.
//!
//! A broker registers its gRPC address in the list of filter servers. Every name server, Apache's too, passes that list on in
//! routes, and remoting clients have ignored it since 4.3.

use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;
use std::time::{Duration, Instant};

use parking_lot::RwLock;
use rocketmq_broker_core::meta::topic::topic_sys_flag;
use rocketmq_codec::body::{GRPC_SCHEME, MASTER_ID, QueueData, RETIRED_AFTER, TopicRouteData, perm};
use rocketmq_remoting::task::spawn;
use smol_str::SmolStr;

use crate::cluster::replica_groups::absent_queues;
use crate::cluster::topic_routes::{KEPT_UNUSED, TopicRoutes};

/// A slow response makes an absence seem this much shorter. Beyond that, the master has been back in between.
const SAME_DEPARTURE: Duration = Duration::from_secs(5);
const TOPIC_OF_EVERY_BROKER: &str = "SELF_TEST_TOPIC";
const MAX_AGE: Duration = Duration::from_secs(1);
/// How long the sends for a broker that is away wait for it. Longer than `registerNameServerPeriod` is by default.
const MAX_ABSENCE: Duration = Duration::from_secs(35);
/// Clients name the topics, so all are forgotten when they are this many.
const MAX_TOPICS: usize = 100_000;

/// A broker of a topic.
#[derive(Debug, Clone)]
pub(super) struct Target {
    pub(super) name: SmolStr,
    /// Whether it takes messages without a message group.
    pub(super) is_writable: bool,
    /// Its share of the message groups.
    pub(super) ordered_queues: i32,
    absence: Option<Absence>,
}

impl Target {
    /// Whether routes have lacked it for so long that its message groups move. It keeps its share, so no others do.
    pub(super) fn is_overdue(&self) -> bool {
        self.absence.is_some_and(|absence| absence.duration() >= MAX_ABSENCE)
    }
}

/// For how long routes have lacked a broker.
#[derive(Debug, Clone, Copy)]
struct Absence {
    noticed_at: Instant,
    /// Before that, according to a name server.
    earlier: Duration,
    /// Whether the latest route reported it. Apache's name server does not, nor one that has just restarted.
    is_told: bool,
}

impl Absence {
    fn duration(self) -> Duration {
        self.earlier + self.noticed_at.elapsed()
    }
}

struct Entry {
    /// Sorted by name.
    targets: Arc<[Target]>,
    /// When the lookup of these began, and when the latest one did.
    as_of: Instant,
    requested_at: Instant,
    /// When a lookup last ended, with a route or without.
    checked_at: Instant,
}

pub(super) struct Directory {
    routes: TopicRoutes,
    own_name: SmolStr,
    topics: RwLock<HashMap<SmolStr, Entry>>,
    /// By broker name. One that name servers have forgotten keeps its last address, because they may just have restarted.
    masters: RwLock<HashMap<SmolStr, Option<SmolStr>>>,
}

/// The `host:port` of the gRPC port of the broker at `address`.
fn grpc_address_at<'r>(route: &'r TopicRouteData, address: &str) -> Option<&'r str> {
    route.filter_server_table.get(address)?.iter().find_map(|each| each.strip_prefix(GRPC_SCHEME))
}

/// That of any replica of a broker.
pub(super) fn grpc_address<'r>(route: &'r TopicRouteData, broker_name: &str) -> Option<&'r str> {
    let broker = route.broker_datas.iter().find(|broker| broker.broker_name == broker_name)?;
    broker.broker_addrs.values().find_map(|address| grpc_address_at(route, address))
}

/// Whether a name server has a broker, or knows that it has just left. It then also knows that broker's topics.
fn tells_of(route: &TopicRouteData, broker_name: &str) -> bool {
    let absent = route.absent_masters.iter().map(|master| &master.queue_data);
    route.queue_datas.iter().chain(absent).any(|data| data.broker_name == broker_name)
}

/// The brokers of a route that have a gRPC port, and those that it has lost.
pub(super) fn targets_in(own_name: &str, topic: &str, route: &TopicRouteData, before: &[&Target]) -> Arc<[Target]> {
    let mut targets = BTreeMap::new();
    let fresh = Absence { noticed_at: Instant::now(), earlier: Duration::ZERO, is_told: false };
    for &target in before {
        let absence = Absence { is_told: false, ..target.absence.unwrap_or(fresh) };
        if absence.duration() < RETIRED_AFTER {
            targets.insert(&*target.name, Target { is_writable: false, absence: Some(absence), ..target.clone() });
        }
    }
    let present = |name: &str, is_writable, ordered_queues: i32| Target {
        name: name.into(),
        is_writable,
        ordered_queues: ordered_queues.clamp(0, 1 << 16),
        absence: None,
    };
    let is_reachable = |name: &str| name == own_name || grpc_address(route, name).is_some();
    let share = |data: &QueueData| match data.perm & perm::WRITE != 0 && data.write_queue_nums > 0 {
        true => topic_sys_flag::lite_share(data.topic_sys_flag).unwrap_or(data.write_queue_nums),
        false => 0,
    };
    for master in route.absent_masters.iter().filter(|master| master.has_grpc_port) {
        let name = master.queue_data.broker_name.as_str();
        let remembered = targets.get(name).and_then(|target| target.absence).map(Absence::duration);
        let reported = Duration::from_millis(master.absent_ms);
        let earlier = match remembered {
            Some(remembered) if remembered <= reported + SAME_DEPARTURE => remembered.max(reported),
            _ => reported,
        };
        let absence = Some(Absence { earlier, is_told: true, ..fresh });
        targets.insert(name, Target { absence, ..present(name, false, share(&master.queue_data)) });
    }
    for data in route.queue_datas.iter().filter(|data| is_reachable(&data.broker_name)) {
        let queues = share(data);
        targets.insert(&data.broker_name, present(&data.broker_name, queues > 0, queues));
    }
    let absent = absent_queues(topic, route, is_reachable);
    for data in &absent {
        targets.insert(&data.broker_name, present(&data.broker_name, false, share(data)));
    }
    // `broker-a:8;broker-b:8` fixes the shares, whatever becomes of those brokers.
    let fixed = route.order_topic_conf.iter().flat_map(|text| text.split(';'));
    let fixed: Vec<_> = fixed
        .filter_map(|part| part.split_once(':'))
        .filter_map(|(name, count)| Some((name, count.parse().ok()?)))
        .collect();
    if !fixed.is_empty() {
        targets.values_mut().for_each(|target| target.ordered_queues = 0);
    }
    for (name, count) in fixed {
        let is_writable = targets.get(name).is_some_and(|target| target.is_writable);
        targets.insert(name, present(name, is_writable, count));
    }
    targets.into_values().collect()
}

impl Directory {
    pub(super) fn new(routes: TopicRoutes, own_name: SmolStr) -> Arc<Self> {
        Arc::new(Self { routes, own_name, topics: RwLock::default(), masters: RwLock::default() })
    }

    /// Asks the name servers now.
    pub(super) async fn lookup(&self, topic: &str) -> Option<Arc<TopicRouteData>> {
        // Asked first, so that a broker which registers in between does not seem to have lost the topic.
        let everybody =
            if self.has_untold_absence(topic) { self.routes.lookup(TOPIC_OF_EVERY_BROKER).await } else { None };
        let (as_of, route) = (Instant::now(), self.routes.lookup(topic).await);
        let mut topics = self.topics.write();
        // Only before the table would grow, so that a lookup does not pass over all topics.
        if topics.len() == topics.capacity() && !topics.contains_key(topic) {
            topics.retain(|_, entry| entry.checked_at.elapsed() < KEPT_UNUSED);
        }
        if topics.len() >= MAX_TOPICS {
            topics.clear();
        }
        let entry = topics.entry(topic.into()).or_insert(Entry {
            targets: Arc::new([]),
            as_of,
            requested_at: as_of,
            checked_at: as_of,
        });
        entry.checked_at = Instant::now();
        // A slow lookup must not undo a later one.
        if let Some(route) = route.as_ref().filter(|_| as_of >= entry.as_of) {
            let may_be_away = |target: &&Target| !everybody.as_ref().is_some_and(|all| tells_of(all, &target.name));
            let before: Vec<_> = entry.targets.iter().filter(may_be_away).collect();
            (entry.targets, entry.as_of) = (targets_in(&self.own_name, topic, route, &before), as_of);
            if topic == TOPIC_OF_EVERY_BROKER {
                self.masters.write().extend(route.broker_datas.iter().map(|broker| {
                    let master = broker.broker_addrs.get(&MASTER_ID).and_then(|master| grpc_address_at(route, master));
                    (broker.broker_name.as_str().into(), master.map(Into::into))
                }));
            }
        }
        route
    }

    /// Whether a broker has left the topic's route for an unknown reason: it may be down, or have lost the topic.
    fn has_untold_absence(&self, topic: &str) -> bool {
        let is_untold = |target: &Target| target.absence.is_some_and(|absence| !absence.is_told);
        self.topics.read().get(topic).is_some_and(|entry| entry.targets.iter().any(is_untold))
    }

    /// The brokers of a topic that have a gRPC port, sorted by name. The first call after a pause waits for the name servers, because
    /// an old route would send a message group to another broker than the next call does.
    pub(super) async fn targets(self: &Arc<Self>, topic: &str) -> Arc<[Target]> {
        let is_outdated = self.topics.read().get(topic).is_some_and(|entry| entry.checked_at.elapsed() > 3 * MAX_AGE);
        if is_outdated {
            self.lookup(topic).await;
        }
        self.recent(topic, MAX_AGE).await
    }

    async fn recent(self: &Arc<Self>, topic: &str, max_age: Duration) -> Arc<[Target]> {
        let is_old = |entry: &Entry| entry.requested_at.elapsed() > max_age;
        let cached = || self.topics.read().get(topic).map(|entry| (Arc::clone(&entry.targets), is_old(entry)));
        let Some((targets, needs_refresh)) = cached() else {
            self.lookup(topic).await;
            return cached().map(|(targets, _)| targets).unwrap_or_default();
        };
        if needs_refresh && let Some(entry) = self.topics.write().get_mut(topic).filter(|entry| is_old(entry)) {
            entry.requested_at = Instant::now();
            let (this, topic) = (Arc::clone(self), SmolStr::from(topic));
            spawn(async move { this.lookup(&topic).await });
        }
        targets
    }

    /// The gRPC address of a broker's master. `max_age` makes the next refresh come sooner.
    pub(super) async fn master_of(self: &Arc<Self>, broker: &str, max_age: Option<Duration>) -> Option<SmolStr> {
        self.recent(TOPIC_OF_EVERY_BROKER, max_age.unwrap_or(MAX_AGE)).await;
        self.masters.read().get(broker).cloned().flatten()
    }

    /// Whether a name server has ever named this broker, or does so now.
    pub(super) async fn has(&self, broker: &str) -> bool {
        let is_known = || self.masters.read().contains_key(broker);
        is_known() || self.lookup(TOPIC_OF_EVERY_BROKER).await.is_some() && is_known()
    }
}
