//! The broker's metadata: settings, topics, groups and offsets.

pub(crate) mod absences;
pub mod advertised;
pub mod attributes;
pub mod checkpoint;
pub mod cluster;
pub(crate) mod consumer_filters;
pub mod creators;
pub(crate) mod deduplication;
pub mod delay_offsets;
pub(crate) mod finished;
pub(crate) mod generation;
pub(crate) mod group_limits;
pub(crate) mod group_topics;
pub(crate) mod groups;
pub(crate) mod journal;
pub(crate) mod last_backup;
pub mod lite;
pub(crate) mod live_config;
pub(crate) mod locks;
mod node_wide;
pub mod offset_tables;
pub mod offsets;
pub(crate) mod order_info;
pub mod progress;
pub mod quotas;
pub mod request_modes;
pub(crate) mod retention;
pub mod routes;
pub mod schedules;
pub mod static_topics;
mod system_topics;
pub mod topic;
pub mod topics;
pub mod unpublished;
pub mod versions;

use std::net::SocketAddr;
use std::sync::atomic::{AtomicBool, AtomicI64, Ordering};
use std::sync::{Arc, OnceLock};

use arc_swap::Guard;
use parking_lot::Mutex;
use rocketmq_codec::body::{MASTER_ID, MessageQueue, MessageQueueKey};
use rocketmq_env::{Clocks, Unparker};
use rocketmq_store::MessageStore;

use crate::config::BrokerConfig;
use crate::deletion::{Deleted, Deletion, Deletions, Holder, Offsets};
use crate::error::BrokerError;
use crate::persist::Table;
use crate::persist::config_file::ConfigFile;
use crate::persist::snapshot::Snapshot;
use crate::persist::table_file::TableFile;
use crate::stats::BrokerStats;
use absences::Absences;
use advertised::Advertised;
use checkpoint::TableCheckpoint;
use cluster::ClusterTable;
use consumer_filters::ConsumerFilters;
use creators::{Creators, Kind};
use delay_offsets::DelayOffsets;
use groups::SubscriptionGroupManager;
use journal::Journal;
use last_backup::LastBackup;
use live_config::LiveConfig;
use locks::RebalanceLockManager;
use offsets::ConsumerOffsetManager;
use order_info::OrderInfos;
use quotas::Quotas;
use request_modes::RequestModes;
use routes::RouteUpdates;
use schedules::Schedules;
use static_topics::StaticTopics;
use topics::TopicConfigManager;
use versions::Versions;

/// When a table is written.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum WritePolicy {
    /// At once, because responses wait for it.
    OnChange,
    /// Every `flushConsumerOffsetInterval`.
    Periodic,
}

/// All tables.
#[derive(Debug)]
pub struct Meta {
    pub(crate) live_config: Arc<LiveConfig>,
    /// Topics.
    pub topics: TopicConfigManager,
    /// Queue mappings of static topics.
    pub static_topics: StaticTopics,
    /// Consumer groups as configured.
    pub(crate) groups: SubscriptionGroupManager,
    /// Whether groups pull or pop.
    pub(crate) request_modes: RequestModes,
    /// How recent the entries of the tables above are.
    pub(crate) versions: Versions,
    /// Recurring schedules.
    pub(crate) schedules: Schedules,
    /// Quotas of users and topics.
    pub(crate) quotas: Quotas,
    /// What else belongs to the whole cluster.
    pub(crate) cluster: ClusterTable,
    /// Who has created the topics, groups and schedules.
    pub(crate) creators: Creators,
    /// Queue locks of orderly consumers.
    pub(crate) locks: RebalanceLockManager,
    /// Committed offsets.
    pub(crate) offsets: ConsumerOffsetManager,
    /// Since when groups have stayed away from their topics.
    pub(crate) absences: Snapshot<Absences>,
    /// The batches of orderly pops.
    pub(crate) order_infos: Snapshot<OrderInfos>,
    /// Progress of the delay levels.
    pub(crate) delay_offsets: Snapshot<DelayOffsets>,
    /// The latest timer checkpoint of the master, which may be this broker, in the format of `config/timercheck`.
    pub(crate) timer_checkpoint: Mutex<Vec<u8>>,
    /// On a slave: the same, until the timer service has taken it.
    pub(crate) sent_timer_checkpoint: Mutex<Option<Vec<u8>>>,
    pub(crate) last_backup: Snapshot<LastBackup>,
    /// SQL92 filters of groups.
    pub(crate) consumer_filters: ConsumerFilters,
    pub(crate) journal: Arc<Journal>,
    /// Where a topic or a group that has left its table is announced.
    pub(crate) deletions: Deletions,
    /// How much of the change log the tables have.
    pub checkpoint: TableCheckpoint,
    /// Requests to register with the name servers.
    pub routes: RouteUpdates,
    advertised: OnceLock<Advertised>,
    /// Where slaves connect, as `host:port`; unset without a replication port.
    pub ha_address: OnceLock<String>,
    /// The cluster that the store belongs to, under this package's controller.
    pub cluster_id: Mutex<Option<String>>,
    /// Whether this broker, as a slave, gets its users from its master.
    pub copies_users: AtomicBool,
    /// Negative until a controller has assigned a role.
    broker_id: AtomicI64,
}

impl Meta {
    /// Replaces `controllerAddr` for this run. If the former controllers were all in `namesrvAddr`, they are replaced there too.
    pub fn follow_controllers(&self, controllers: Vec<String>) {
        self.live_config.follow_controllers(&controllers);
        self.routes.publish(None);
    }

    /// Reads all tables. `writer` is woken when one has to be written.
    pub(crate) fn load(
        live_config: LiveConfig,
        store: &Arc<MessageStore>,
        clocks: &Clocks,
        file: impl Fn(&'static str) -> ConfigFile,
        writer: &Unparker,
        routes: RouteUpdates,
    ) -> Result<Self, BrokerError> {
        let live_config = Arc::new(live_config);
        let config = live_config.get();
        let table_file = |name| TableFile::new(file(name), writer.clone());
        let delays = file("delayOffset.json").after_flush_of(store);
        let delays_lost = "how far delayed messages are delivered: the last ones are duplicated";
        let batches = file("consumerOrderInfo.json").after_flush_of(store);
        let last_backup = file("lastBackup.json");
        let absences = file("groupAbsences.json");
        let journal = Arc::new(Journal::new(writer.clone()));
        let offsets = file("consumerOffset.json").after_flush_of(store);
        // A pause or a new timing passes the times before it, whose messages have to be on disk first.
        let schedules = TableFile::new(file("schedules.json").after_flush_of(store), writer.clone());
        let groups = SubscriptionGroupManager::load(&config, table_file("subscriptionGroup.json"), journal.clone())?;
        Ok(Self {
            topics: TopicConfigManager::load(
                &config,
                table_file("topics.json"),
                file("unfinishedDeletions.json"),
                groups.table.clone(),
                routes.clone(),
                journal.clone(),
            )?,
            static_topics: StaticTopics::load(table_file("topicQueueMapping.json"))?,
            groups,
            request_modes: RequestModes::load(table_file("messageRequestMode.json"))?,
            versions: Versions::load(table_file("versions.json"))?,
            schedules: Schedules::load(schedules, journal.clone())?,
            quotas: Quotas::load(table_file("quotas.json"), journal.clone())?,
            cluster: ClusterTable::load(table_file("clusterState.json"), Arc::clone(&live_config))?,
            creators: Creators::load(table_file("creators.json"), journal.clone())?,
            locks: RebalanceLockManager::load(clocks.clone(), table_file("queueLocks.json"), journal.clone()),
            offsets: ConsumerOffsetManager::load(&config, offsets, journal.clone())?,
            absences: Snapshot::new(absences.load_or_reset(), absences, None),
            // Without the file, the only effect is that blocked queues open early.
            order_infos: Snapshot::new(batches.load().ok().flatten().unwrap_or_default(), batches, None),
            delay_offsets: Snapshot::new(delays.load()?.unwrap_or_default(), delays, Some(delays_lost)),
            last_backup: Snapshot::new(last_backup.load_or_reset(), last_backup, None),
            consumer_filters: ConsumerFilters::load(file("consumerFilter.json")),
            checkpoint: TableCheckpoint::load(file("changeLog.json"), writer.clone()),
            journal,
            deletions: Deletions::default(),
            live_config,
            routes,
            advertised: OnceLock::new(),
            ha_address: OnceLock::new(),
            cluster_id: Mutex::default(),
            timer_checkpoint: Mutex::default(),
            sent_timer_checkpoint: Mutex::default(),
            copies_users: AtomicBool::new(false),
            broker_id: AtomicI64::new(if config.replication.controller_mode { -1 } else { config.broker_id }),
        })
    }

    /// The one list of persisted tables.
    pub(crate) fn tables<'a>(&'a self, stats: &'a BrokerStats) -> Vec<(&'a dyn Table, WritePolicy)> {
        use WritePolicy::{OnChange, Periodic};
        vec![
            (&*self.live_config, OnChange),
            (&self.topics.unfinished, OnChange),
            (&self.topics, OnChange),
            (&self.static_topics, OnChange),
            (&self.groups, OnChange),
            (&self.request_modes, OnChange),
            (&self.versions, OnChange),
            (&self.locks, OnChange),
            (&self.schedules, OnChange),
            (&self.quotas, OnChange),
            (&self.cluster, OnChange),
            (&self.creators, OnChange),
            (&self.offsets, Periodic),
            (&self.absences, Periodic),
            (&self.order_infos, Periodic),
            (&self.delay_offsets, Periodic),
            (&self.last_backup, Periodic),
            (&self.consumer_filters.table, Periodic),
            (&stats.half_messages, Periodic),
            (&stats.timers.metrics, Periodic),
        ]
    }

    /// Records that the tables in memory have every change before this position of the commit log.
    pub(crate) fn set_change_position(&self, position: i64) {
        self.checkpoint.set_applied(position);
        self.offsets.set_position(Some(position));
    }

    /// Moves positions back to the end of the log, so that they do not skip the records that are written there next.
    pub(crate) fn rewind_change_position(&self, log_end: i64) {
        if let Some(applied) = self.checkpoint.applied() {
            self.checkpoint.set_applied(applied.min(log_end));
        }
        self.offsets.set_position(self.offsets.position().map(|position| position.min(log_end)));
    }

    /// The current settings.
    pub fn config(&self) -> Guard<Arc<BrokerConfig>> {
        self.live_config.get()
    }

    /// The id in routes, 0 for the master; `None` until a controller has assigned a role.
    pub fn broker_id(&self) -> Option<i64> {
        Some(self.broker_id.load(Ordering::Acquire)).filter(|id| *id >= 0)
    }

    /// Whether this broker is the master of its replicas, or has none.
    pub fn is_master(&self) -> bool {
        self.broker_id() == Some(MASTER_ID)
    }

    /// Wraps `then`, so that a success reaches it only when the topics that exist now have their routes. The wait is limited, and never fails.
    pub(crate) fn after_routes<E: Send + 'static>(
        self: &Arc<Self>,
        then: impl FnOnce(Result<(), E>) + Send + 'static,
    ) -> Box<dyn FnOnce(Result<(), E>) + Send> {
        let (meta, added) = (Arc::downgrade(self), self.topics.last_added());
        Box::new(move |outcome| match meta.upgrade() {
            Some(meta) if outcome.is_ok() => meta.topics.when_routed(added, Box::new(move || then(outcome))),
            _ => then(outcome),
        })
    }

    /// Registers under a new id. Name servers use the epoch to distinguish the master from a deposed one.
    pub(crate) fn publish_role(&self, broker_id: i64, epoch: i32) {
        // First, so that a deposed master never registers as 0 with the epoch of its successor.
        self.broker_id.store(broker_id, Ordering::Release);
        self.topics.set_epoch(epoch);
        self.routes.publish(None);
    }

    /// Records where the broker listens. Later calls have no effect.
    pub(crate) fn advertise(&self, local: SocketAddr) {
        self.advertised.get_or_init(|| Advertised::new(&self.config(), local));
    }

    /// How clients and records name this broker. A request that arrives right after the bind waits here.
    pub fn advertised(&self) -> &Advertised {
        self.advertised.wait()
    }

    /// A queue of this broker.
    pub(crate) fn queue_key(&self, topic: &str, queue_id: i32) -> MessageQueueKey {
        MessageQueueKey(MessageQueue {
            topic: topic.to_owned(),
            broker_name: self.config().broker_name.clone(),
            queue_id,
        })
    }
}

impl Holder for Meta {
    fn forget(&self, deletion: Deletion<'_>) {
        let Self {
            topics,
            request_modes,
            creators,
            quotas,
            consumer_filters,
            absences,
            // The deletion begins in these.
            static_topics: _,
            groups: _,
            // `Groups` has the rules for these.
            offsets: _,
            order_infos: _,
            // It remembers the deletion for the other replica groups.
            versions: _,
            // A schedule waits for a new topic of the name.
            schedules: _,
            // A member trusts its lock until that expires, also in a new topic or group of the name.
            locks: _,
            // They have nothing by topic or group.
            live_config: _,
            cluster: _,
            delay_offsets: _,
            timer_checkpoint: _,
            sent_timer_checkpoint: _,
            last_backup: _,
            journal: _,
            deletions: _,
            checkpoint: _,
            routes: _,
            advertised: _,
            ha_address: _,
            cluster_id: _,
            copies_users: _,
            broker_id: _,
        } = self;
        consumer_filters.forget(deletion);
        absences.lock().forget(deletion);
        let (kind, name) = match deletion.of {
            Deleted::Topic(topic) => {
                topics.forget_counters(topic);
                // The quota itself stays, or a team could escape it by creating its topic again.
                if let Some(account) = quotas.topic(topic) {
                    account.forget_effects();
                }
                (Kind::Topic, topic)
            }
            Deleted::Group(group) => {
                topics.all().iter().filter_map(|topic| topic.known_stats()).for_each(|stats| stats.forget_group(group));
                (Kind::Group, group)
            }
        };
        if deletion.offsets != Offsets::Copied {
            creators.put(kind, name, None);
            request_modes.forget(|mode| deletion.covers(&mode.consumer_group, &mode.topic));
        }
    }
}
