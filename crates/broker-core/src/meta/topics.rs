//! The topic table (`broker/topic/TopicConfigManager.java`).

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicI32, AtomicU64, AtomicUsize, Ordering};

use parking_lot::{Mutex, RwLock};
use rocketmq_codec::body::{DataVersion, TopicConfig, TopicConfigSerializeWrapper, perm};
use rocketmq_codec::{Refusal, excerpt, json, response_code};
use rocketmq_env::prefetch_bytes;
use rocketmq_store::RetentionRules;
use serde::Serialize;
use smol_str::SmolStr;

use super::attributes;
use super::journal::{Journal, Key};
use super::retention::{RETRY_ORIGINS, Rules};
use super::routes::{Published, RouteUpdates};
use super::system_topics::{auto_create_template, plain, system_topics};
use super::topic::{Topic, TopicWait};
use super::unpublished::{ChangeFeed, Changes, Unpublished};
use crate::config::BrokerConfig;
use crate::error::BrokerError;
use crate::persist::config_file::ConfigFile;
use crate::persist::snapshot::Snapshot;
use crate::persist::table_file::{PendingWrite, TableFile};
use crate::persist::{Table, Written};
use crate::stats::topic::GroupTable;
use crate::{limits, names};

/// All topics of the broker, in memory and in `config/topics.json`.
#[derive(Debug)]
pub struct TopicConfigManager {
    /// Names are stored inline unless they are long.
    table: RwLock<HashMap<SmolStr, Arc<Topic>>>,
    /// Advances with every change of the table; lets a connection cache a topic lookup.
    generation: AtomicU64,
    /// The master epoch in controller mode, else 0.
    epoch: AtomicI32,
    data_version: Mutex<DataVersion>,
    /// Held across check and update.
    changes: Mutex<()>,
    unpublished: Unpublished,
    /// The table version that added the newest topic.
    last_added: AtomicU64,
    /// The topics that were added up to this version have their routes, or the name servers took too long.
    routed: AtomicU64,
    file: TableFile,
    auto_create_topic_enable: AtomicBool,
    /// With gRPC on, they let a topic that a send creates accept every type of message.
    auto_created_attributes: attributes::Attributes,
    own_system_topics: Vec<String>,
    /// An upper bound of the table's size as JSON.
    bytes: AtomicUsize,
    /// Deleted topics whose queues still exist.
    deleting: Mutex<Vec<String>>,
    /// Under a controller: deletions that have begun, on any master, and that the current one has to finish.
    pub(super) unfinished: Snapshot<BTreeSet<String>>,
    /// Follows the table.
    retention: Arc<Mutex<Rules>>,
    has_had_lite: AtomicBool,
    /// For the counters of the topics.
    groups: GroupTable,
    routes: RouteUpdates,
    journal: Arc<Journal>,
}

/// `config/topics.json`, as [`TableFile`] requires it; it is read as a [`TopicConfigSerializeWrapper`].
#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct TopicsFile<'a> {
    topic_config_table: BTreeMap<&'a str, &'a TopicConfig>,
    data_version: DataVersion,
}

/// The topic changes to register, see [`TopicConfigManager::take_changes`].
#[derive(Debug)]
pub struct TopicChanges {
    /// The version of the table.
    pub data_version: DataVersion,
    /// Topics added or changed since the last call; `None` if all count as changed, as they do initially.
    pub changed: Option<BTreeMap<String, TopicConfig>>,
    /// Topics removed since the last call. One that was added again is also among the changed ones.
    pub removed: Vec<String>,
    /// All topics, if requested or if all count as changed.
    pub all: Option<BTreeMap<String, TopicConfig>>,
}

impl TopicConfigManager {
    /// The system topics, overlaid with `config/topics.json`.
    pub(crate) fn load(
        config: &BrokerConfig,
        file: TableFile,
        unfinished: ConfigFile,
        groups: GroupTable,
        routes: RouteUpdates,
        journal: Arc<Journal>,
    ) -> Result<Self, BrokerError> {
        let system = system_topics(config);
        let own_system_topics = system.iter().map(|topic| topic.topic_name.clone()).collect();
        let mut table: HashMap<SmolStr, Arc<Topic>> = HashMap::new();
        for topic in system {
            table.insert(SmolStr::from(&topic.topic_name), Arc::new(Topic::new(topic, 0, true, groups.clone())));
        }
        let mut data_version = DataVersion { timestamp: file.file().now_ms(), ..DataVersion::default() };
        if let Some(stored) = file.file().load::<TopicConfigSerializeWrapper>()? {
            for (topic_name, topic) in stored.topic_config_table {
                let topic = TopicConfig { topic_name, ..topic };
                let is_system = table.contains_key(&*topic.topic_name) || names::is_system_topic(&topic.topic_name);
                table.insert(
                    SmolStr::from(&topic.topic_name),
                    Arc::new(Topic::new(topic, 0, is_system, groups.clone())),
                );
            }
            data_version = stored.data_version;
        }
        let mut rules = Rules::default();
        table.values().for_each(|topic| rules.put(&topic.config));
        Ok(Self {
            retention: Arc::new(Mutex::new(rules)),
            has_had_lite: table.values().any(|topic| topic.is_lite()).into(),
            bytes: AtomicUsize::new(table.values().map(|topic| json_bytes(&topic.config)).sum()),
            deleting: Mutex::default(),
            groups,
            unfinished: Snapshot::new(unfinished.load_or_reset(), unfinished, None),
            routes,
            journal,
            table: RwLock::new(table),
            generation: AtomicU64::new(1),
            epoch: AtomicI32::new(0),
            data_version: Mutex::new(data_version),
            changes: Mutex::new(()),
            unpublished: Unpublished::default(),
            last_added: AtomicU64::new(0),
            routed: AtomicU64::new(0),
            file,
            auto_create_topic_enable: AtomicBool::new(config.auto_create_topic_enable),
            auto_created_attributes: config.grpc_port.iter().map(|_| ("message.type".into(), "MIXED".into())).collect(),
            own_system_topics,
        })
    }

    /// The topic's current version.
    pub fn select(&self, topic: &str) -> Option<Arc<Topic>> {
        let table = self.table.read();
        let found = table.get(topic)?;
        // Prefetch all of it, rather than miss on each cache line.
        prefetch_bytes(Arc::as_ptr(found).cast(), size_of::<Topic>());
        Some(Arc::clone(found))
    }

    /// As [`select`](Self::select), with Apache's refusal for a topic that does not exist.
    pub(crate) fn find(&self, topic: &str) -> Result<Arc<Topic>, Refusal> {
        self.select(topic).ok_or_else(|| {
            let remark = format!(
                "topic[{topic}] not exist, apply first please! {}",
                names::SUGGEST_TODO,
                topic = excerpt(topic)
            );
            Refusal::new(response_code::TOPIC_NOT_EXIST, remark)
        })
    }

    /// The topic's configuration and whether its deletion is unfinished, after any change that is being made.
    pub(crate) fn entry(&self, topic: &str) -> (Option<TopicConfig>, bool) {
        let _unchanged = self.changes.lock();
        (self.select(topic).map(|topic| topic.config.clone()), self.unfinished.lock().contains(topic))
    }

    /// Whether a topic has been neither changed nor deleted since this version was selected.
    pub(crate) fn is_current(&self, version: &Arc<Topic>) -> bool {
        self.table.read().get(version.name()).is_some_and(|current| Arc::ptr_eq(current, version))
    }

    /// Whether the topic exists.
    pub fn contains(&self, topic: &str) -> bool {
        self.table.read().contains_key(topic)
    }

    /// Changes whenever any topic changes.
    pub fn generation(&self) -> u64 {
        self.generation.load(Ordering::Acquire)
    }

    /// Whether any topic is, or was since the start, a parent of lite topics.
    pub(crate) fn has_had_lite(&self) -> bool {
        self.has_had_lite.load(Ordering::Acquire)
    }

    /// The topics that have a retention of their own. It is the same map until one of them changes.
    pub(crate) fn retention_rules(&self) -> RetentionRules {
        self.retention.lock().all()
    }

    /// As [`retention_rules`](Self::retention_rules), for the store, which outlives this table.
    pub(crate) fn retention_source(&self) -> impl Fn() -> RetentionRules + Send + Sync + use<> {
        let rules = Arc::clone(&self.retention);
        move || rules.lock().all()
    }

    /// Whether the topic is marked as ordered.
    pub fn is_order_topic(&self, topic: &str) -> bool {
        self.table.read().get(topic).is_some_and(|topic| topic.config.order)
    }

    /// Whether the name is a system topic of this broker (`TopicValidator#isSystemTopic`).
    pub fn is_system_topic(&self, topic: &str) -> bool {
        names::is_system_topic(topic) || self.own_system_topics.iter().any(|own| own == topic)
    }

    /// The names of all system topics of this broker.
    pub fn system_topics(&self) -> impl Iterator<Item = &str> {
        names::SYSTEM_TOPICS.into_iter().chain(self.own_system_topics.iter().map(String::as_str))
    }

    /// All topics.
    pub fn all(&self) -> Vec<Arc<Topic>> {
        self.table.read().values().cloned().collect()
    }

    /// All configurations with the version they belong to.
    pub fn snapshot(&self) -> (BTreeMap<String, TopicConfig>, DataVersion) {
        let (topics, data_version) = {
            let _unchanged = self.changes.lock();
            (self.table.read().values().cloned().collect::<Vec<_>>(), self.data_version())
        };
        (configs(&topics), data_version)
    }

    /// Starts to collect the changes for a name server.
    pub fn change_feed(&self) -> ChangeFeed {
        self.unpublished.feed()
    }

    /// Takes the changes to register with a name server.
    pub fn take_changes(&self, feed: &ChangeFeed, everything: bool) -> TopicChanges {
        let (changed, removed, all, data_version) = {
            let _unchanged = self.changes.lock();
            let table = self.table.read();
            let Changes { names: changed, removed } = feed.take();
            let changed =
                changed.map(|names| names.iter().filter_map(|name| table.get(name).cloned()).collect::<Vec<_>>());
            let all = (everything || changed.is_none()).then(|| table.values().cloned().collect::<Vec<_>>());
            (changed, removed, all, self.data_version())
        };
        let (changed, all) = (changed.as_deref().map(configs), all.as_deref().map(configs));
        TopicChanges { data_version, changed, removed: removed.into_iter().map(String::from).collect(), all }
    }

    /// The version of the table.
    pub fn data_version(&self) -> DataVersion {
        self.data_version.lock().clone()
    }

    /// Whether the topic would survive a restart.
    pub fn is_on_disk(&self, topic: &Topic) -> bool {
        self.file.is_written(topic.since)
    }

    /// What an acknowledgement that names this topic has to wait for.
    pub(crate) fn wait_of(&self, topic: &Topic) -> TopicWait {
        match (self.is_on_disk(topic), self.is_routed(topic.since)) {
            (false, _) => TopicWait::DiskAndRoute,
            (true, false) => TopicWait::Route,
            (true, true) => TopicWait::None,
        }
    }

    /// A number that grows with each new topic.
    pub fn last_added(&self) -> u64 {
        self.last_added.load(Ordering::Acquire)
    }

    /// Ends the wait for the routes of the topics up to a value of [`last_added`](Self::last_added).
    pub fn set_routed(&self, added: u64) {
        self.routed.fetch_max(added, Ordering::AcqRel);
    }

    fn is_routed(&self, added: u64) -> bool {
        self.routed.load(Ordering::Acquire) >= added
    }

    /// Runs `then` when the topics up to `added` have their routes, or the name servers have taken too long.
    pub(super) fn when_routed(&self, added: u64, then: Published) {
        if self.is_routed(added) { then() } else { self.routes.when_published(then) }
    }

    /// Runs `then` when all changes so far are in the file or could not be written, see [`TableFile::when_written`].
    pub fn when_written(&self, then: Written) {
        self.file.when_written(then);
    }

    /// Creates the topic from an inheritable template, as a producer's first send to it does
    /// (`#createTopicInSendMessageMethod`). `None` when the template does not allow it.
    pub fn create_in_send_message(
        &self,
        topic: &str,
        default_topic: &str,
        client_default_topic_queue_nums: i32,
        topic_sys_flag: i32,
        is_lite: bool,
    ) -> Option<Result<Arc<Topic>, Refusal>> {
        let _changing = self.changes.lock();
        if let Some(topic) = self.select(topic) {
            return Some(Ok(topic));
        }
        if default_topic == names::AUTO_CREATE_TOPIC_KEY_TOPIC && !self.auto_create_topic_enable.load(Ordering::Relaxed)
        {
            return None;
        }
        let template = self.select(default_topic)?;
        if template.config.perm & perm::INHERIT == 0 {
            return None;
        }
        let queue_nums = client_default_topic_queue_nums.min(template.config.write_queue_nums).max(0);
        let mut attributes = self.auto_created_attributes.clone();
        attributes.extend(is_lite.then(|| (attributes::MESSAGE_TYPE.to_owned(), super::lite::TYPE.to_owned())));
        let config = TopicConfig {
            read_queue_nums: queue_nums,
            write_queue_nums: queue_nums,
            perm: template.config.perm & !perm::INHERIT,
            topic_sys_flag,
            topic_filter_type: template.config.topic_filter_type,
            attributes,
            ..plain(topic, queue_nums, perm::READ | perm::WRITE)
        };
        Some(self.create(config, 0))
    }

    /// A retry, dead letter or system topic, created if it is missing (`#createTopicInSendMessageBackMethod`).
    pub(crate) fn ensure(
        &self,
        topic: &str,
        queue_nums: i32,
        order: bool,
        topic_sys_flag: i32,
    ) -> Result<Arc<Topic>, Refusal> {
        if let Some(existing) = self.select(topic).filter(|existing| existing.config.order == order) {
            return Ok(existing);
        }
        let _changing = self.changes.lock();
        match self.select(topic) {
            Some(existing) => Ok(self.put(TopicConfig { order, ..existing.config.clone() })),
            None => {
                let config =
                    TopicConfig { order, topic_sys_flag, ..plain(topic, queue_nums, perm::READ | perm::WRITE) };
                self.create(config, limits::INTERNAL_TOPIC_RESERVE_BYTES)
            }
        }
    }

    /// Adds a topic automatically, and publishes it; `changes` is held.
    fn create(&self, config: TopicConfig, reserve: usize) -> Result<Arc<Topic>, Refusal> {
        self.check_not_deleting(&config.topic_name)?;
        self.check_room(std::slice::from_ref(&config), reserve)?;
        let topic = self.put(config);
        self.routes.publish(None);
        Ok(topic)
    }

    /// Refuses new topics that would make the table too large to register; `reserve` is added to the limit.
    pub(crate) fn check_room(&self, configs: &[TopicConfig], reserve: usize) -> Result<(), Refusal> {
        let added: usize = configs.iter().filter(|config| !self.contains(&config.topic_name)).map(json_bytes).sum();
        if added == 0 {
            return Ok(());
        }
        let what = "bytes of the topic table (delete unused topics, or add a broker)";
        limits::check(self.bytes.load(Ordering::Relaxed) + added, limits::MAX_TOPIC_TABLE_BYTES + reserve, what)
    }

    /// Whether a topic has left the table, and its queues are still to be deleted.
    pub(crate) fn is_being_deleted(&self, topic: &str) -> bool {
        let is_begun_here = self.deleting.lock().iter().any(|deleting| deleting == topic);
        is_begun_here || self.unfinished.lock().contains(topic)
    }

    /// Refuses to recreate a topic whose queues are about to be deleted: its new messages would go with them.
    pub(crate) fn check_not_deleting(&self, topic: &str) -> Result<(), Refusal> {
        if self.is_being_deleted(topic) {
            let remark = format!("topic {topic} is being deleted; retry in a moment to create it again");
            return Err(Refusal::new(response_code::SERVICE_NOT_AVAILABLE, remark));
        }
        Ok(())
    }

    /// Creates a topic or changes one. `config.attributes` are changes (`+key` sets, `-key` deletes) against those it
    /// has; `has_messages_from` returns whether any queue from that id on has messages. Returns whether anything
    /// changed; the error is Apache's remark.
    ///
    /// Messages in a removed queue become unreadable, and the clients' `createTopic`, which services call at every
    /// start, sends the same request as `mqadmin updateTopic` (`MQClientAPIImpl#createTopic`). So equal read and write
    /// queue counts are treated as a minimum. Unequal counts, which only an administrator requests, are applied as
    /// given. To remove queues, first lower the write count, and once they are empty set equal counts.
    pub fn update(&self, mut config: TopicConfig, has_messages_from: impl Fn(i32) -> bool) -> Result<bool, String> {
        let _changing = self.changes.lock();
        self.check_not_deleting(&config.topic_name).map_err(|refusal| refusal.remark)?;
        let current = self.select(&config.topic_name);
        let current = current.as_ref().map(|current| &current.config);
        if let Some(current) = current {
            keep_queues(&mut config, current, has_messages_from);
        }
        let attributes = current.map(|current| current.attributes.clone());
        config.attributes = attributes::alter_topic_attributes(attributes, &config.attributes)?;
        current.inspect(|current| super::lite::keep_share(&mut config, current));
        let changes = current != Some(&config);
        if changes {
            self.put(config);
        }
        Ok(changes)
    }

    /// Takes over the configuration that another replica group has, as [`update`](Self::update) would. Nobody has looked at the
    /// queues here, so none with messages becomes unreadable. Returns whether anything changed.
    pub(crate) fn copy(
        &self,
        mut config: TopicConfig,
        has_messages_from: impl Fn(i32) -> bool,
    ) -> Result<bool, Refusal> {
        let _changing = self.changes.lock();
        let Some(current) = self.select(&config.topic_name) else { return self.create(config, 0).map(|_| true) };
        keep_queues(&mut config, &current.config, &has_messages_from);
        if config.read_queue_nums < current.config.read_queue_nums && has_messages_from(config.read_queue_nums) {
            config.read_queue_nums = current.config.read_queue_nums;
        }
        let changes = config != current.config;
        if changes {
            self.put(config);
            self.routes.publish(None);
        }
        Ok(changes)
    }

    /// Changes a topic on the broker's own account, if it exists.
    pub(crate) fn edit(&self, topic: &str, change: impl FnOnce(&mut TopicConfig)) {
        let _changing = self.changes.lock();
        let Some(current) = self.select(topic) else { return };
        let mut config = current.config.clone();
        change(&mut config);
        if config != current.config {
            self.put(config);
        }
    }

    /// Lets a pull group's retry topic keep its messages as long as `origin` does, if that has a retention of its own.
    pub(crate) fn inherit_retention(&self, retry_topic: &Topic, origin: &str) {
        let is_listed = |config: &TopicConfig| {
            config.attributes.get(RETRY_ORIGINS).is_some_and(|list| list.split(',').any(|other| other == origin))
        };
        if !self.retention.lock().has_own(origin) || is_listed(&retry_topic.config) {
            return;
        }
        self.edit(retry_topic.name(), |config| {
            let listed = config.attributes.remove(RETRY_ORIGINS).unwrap_or_default();
            let origins: BTreeSet<_> = listed.split(',').filter(|other| self.contains(other)).chain([origin]).collect();
            config.attributes.insert(RETRY_ORIGINS.to_owned(), Vec::from_iter(origins).join(","));
        });
    }

    /// Undoes [`inherit_retention`](Self::inherit_retention) for a deleted topic.
    pub(crate) fn end_inheritance(&self, retry_topic: &str, origin: &str) {
        self.edit(retry_topic, |config| {
            let Some(listed) = config.attributes.remove(RETRY_ORIGINS) else { return };
            let others: Vec<_> = listed.split(',').filter(|other| *other != origin).collect();
            if !others.is_empty() {
                config.attributes.insert(RETRY_ORIGINS.to_owned(), others.join(","));
            }
        });
    }

    /// Whether [`TopicConfigManager::update`] would accept the attributes; the error is Apache's remark.
    pub fn check_attributes(&self, config: &TopicConfig) -> Result<(), String> {
        let current = self.select(&config.topic_name).map(|current| current.config.attributes.clone());
        attributes::alter_topic_attributes(current, &config.attributes).map(drop)
    }

    /// Applies changed settings to the system topics. Topics that the changes do not affect keep any edits by an
    /// administrator.
    pub(crate) fn reconfigure(&self, before: &BrokerConfig, config: &BrokerConfig) {
        self.auto_create_topic_enable.store(config.auto_create_topic_enable, Ordering::Relaxed);
        let _changing = self.changes.lock();
        let previous = system_topics(before);
        for topic in system_topics(config) {
            let was = previous.iter().find(|other| other.topic_name == topic.topic_name);
            if was.is_some_and(|was| *was != topic) || !self.contains(&topic.topic_name) {
                self.put(topic);
            }
        }
        // The template outlives `autoCreateTopicEnable=false`, and is used again when that is reverted.
        if !(before.auto_create_topic_enable && config.auto_create_topic_enable)
            && before.default_topic_queue_nums != config.default_topic_queue_nums
            && self.contains(names::AUTO_CREATE_TOPIC_KEY_TOPIC)
        {
            self.put(auto_create_template(config));
        }
    }

    /// Registers all topics again under a new version, because the broker's permission has changed.
    pub fn republish_all(&self) {
        let _changing = self.changes.lock();
        self.unpublished.add_all();
        self.changed();
    }

    pub(crate) fn epoch(&self) -> i32 {
        self.epoch.load(Ordering::Acquire)
    }

    pub(super) fn set_epoch(&self, epoch: i32) {
        self.epoch.store(epoch, Ordering::Release);
        self.republish_all();
    }

    /// Makes the table equal to the master's, but keeps system topics.
    pub(crate) fn replace(&self, configs: BTreeMap<String, TopicConfig>) {
        let _changing = self.changes.lock();
        let before = self.generation();
        for topic in self.all() {
            if !configs.contains_key(topic.name()) && !self.is_system_topic(topic.name()) {
                self.remove(topic.name());
            }
        }
        for (topic_name, config) in configs {
            let config = TopicConfig { topic_name, ..config };
            if self.select(&config.topic_name).is_none_or(|topic| topic.config != config) {
                self.put(config);
            }
        }
        if self.generation() != before {
            self.routes.publish(None);
        }
    }

    /// Applies a record of the change log.
    pub(crate) fn adopt(&self, topic: &str, config: Option<TopicConfig>, is_deleting: bool) {
        let _changing = self.changes.lock();
        self.set_unfinished(topic, is_deleting);
        match config {
            Some(config) if self.select(topic).is_some_and(|own| own.config == config) => {}
            Some(config) => drop(self.put(config)),
            None => self.remove(topic),
        }
        self.routes.publish(None);
    }

    /// Drops a topic's cached queue handles, because handles of deleted queues reject puts.
    pub fn forget_queues(&self, topic: &str) {
        let _changing = self.changes.lock();
        if let Some(topic) = self.table.write().get_mut(topic) {
            *topic = Arc::new(topic.with(topic.config.clone()));
        }
        self.generation.fetch_add(1, Ordering::Release);
    }

    /// For a replica that has missed the removal of a topic, and so has kept its counters for the new one of that name.
    pub(super) fn forget_counters(&self, topic: &str) {
        let _changing = self.changes.lock();
        if let Some(topic) = self.table.write().get_mut(topic) {
            *topic = Arc::new(topic.without_stats(topic.config.clone()));
            self.generation.fetch_add(1, Ordering::Release);
        }
    }

    /// Removes a topic (`#deleteTopicConfig`). It cannot be created again until [`end_deletion`](Self::end_deletion), and if the deletion
    /// `may_be_resumed` not before it is [finished](Self::set_unfinished).
    pub(crate) fn begin_deletion(&self, topic: &str, may_be_resumed: bool) {
        let _changing = self.changes.lock();
        self.set_unfinished(topic, may_be_resumed);
        self.deleting.lock().push(topic.to_owned());
        self.remove(topic);
    }

    pub(crate) fn set_unfinished(&self, topic: &str, is_unfinished: bool) {
        let mut unfinished = self.unfinished.lock();
        if if is_unfinished { unfinished.insert(topic.to_owned()) } else { unfinished.remove(topic) } {
            self.journal.note(|| Key::Topic(topic.to_owned()));
        }
    }

    pub(crate) fn unfinished_deletions(&self) -> BTreeSet<String> {
        self.unfinished.lock().clone()
    }

    pub(crate) fn replace_unfinished_deletions(&self, topics: BTreeSet<String>) {
        *self.unfinished.lock() = topics;
    }

    /// Begins again the unfinished deletions that nothing works on. A topic that a broker without them has created again stays.
    pub(crate) fn resume_deletions(&self) -> Vec<String> {
        let (_changing, mut deleting) = (self.changes.lock(), self.deleting.lock());
        let idle = self.unfinished_deletions().into_iter().filter(|topic| !deleting.contains(topic));
        let (recreated, resumed): (Vec<_>, Vec<_>) = idle.partition(|topic| self.contains(topic));
        recreated.iter().for_each(|topic| self.set_unfinished(topic, false));
        deleting.extend_from_slice(&resumed);
        resumed
    }

    /// Takes a topic out of the table; `changes` is held.
    fn remove(&self, topic: &str) {
        let removed = self.table.write().remove(topic);
        if let Some(removed) = removed {
            self.retention.lock().remove(topic);
            self.bytes.fetch_sub(json_bytes(&removed.config), Ordering::Relaxed);
            self.unpublished.add_removal(topic);
            self.file.changed(topic, false);
            self.journal.note(|| Key::Topic(topic.to_owned()));
            self.changed();
        }
    }

    /// As [`begin_deletion`](Self::begin_deletion), unless the topic is in the table.
    pub(crate) fn begin_deletion_if_unused(&self, topic: &str) -> bool {
        let _changing = self.changes.lock();
        let is_unused = !self.contains(topic);
        self.deleting.lock().extend(is_unused.then(|| topic.to_owned()));
        is_unused
    }

    /// Allows the topic to be created again.
    pub(crate) fn end_deletion(&self, topic: &str) {
        let mut deleting = self.deleting.lock();
        if let Some(index) = deleting.iter().position(|deleting| deleting == topic) {
            deleting.swap_remove(index);
        }
    }

    /// Marks topics as ordered as reported by a name server (`#updateOrderTopicConfig`).
    pub fn mark_order_topics<'a>(&self, topics: impl Iterator<Item = &'a str>) {
        let _changing = self.changes.lock();
        for topic in topics {
            if let Some(existing) = self.select(topic).filter(|existing| !existing.config.order) {
                self.put(TopicConfig { order: true, ..existing.config.clone() });
            }
        }
    }

    /// Puts a configuration into the table; `changes` is held.
    fn put(&self, config: TopicConfig) -> Arc<Topic> {
        // Before the topic becomes visible, so that a sender cannot mistake an older table version for the one that
        // contains it, nor store its message before the topic's record.
        self.journal.note(|| Key::Topic(config.topic_name.clone()));
        self.retention.lock().put(&config);
        if config.attributes.get(attributes::MESSAGE_TYPE).is_some_and(|kind| kind == super::lite::TYPE) {
            self.has_had_lite.store(true, Ordering::Release);
        }
        let existing = self.select(&config.topic_name);
        let version = self.file.changed(&config.topic_name, existing.is_none());
        self.bytes.fetch_add(json_bytes(&config), Ordering::Relaxed);
        self.bytes.fetch_sub(existing.as_ref().map_or(0, |existing| json_bytes(&existing.config)), Ordering::Relaxed);
        let topic = Arc::new(match existing {
            Some(existing) => existing.with(config),
            None => {
                let is_system = self.is_system_topic(&config.topic_name);
                self.last_added.store(version, Ordering::Release);
                Topic::new(config, version, is_system, self.groups.clone())
            }
        });
        self.table.write().insert(SmolStr::from(topic.name()), Arc::clone(&topic));
        self.unpublished.add(topic.name());
        self.changed();
        topic
    }

    fn changed(&self) {
        self.data_version.lock().next(self.epoch().into(), self.file.file().now_ms());
        self.generation.fetch_add(1, Ordering::Release);
    }

    fn due(&self) -> (PendingWrite, Vec<Arc<Topic>>, DataVersion) {
        let _unchanged = self.changes.lock();
        let due = self.file.due();
        let table = self.table.read();
        let topics = match &due.added {
            Some(names) => names.iter().filter_map(|name| table.get(name.as_str()).cloned()).collect(),
            None => table.values().cloned().collect(),
        };
        (due, topics, self.data_version())
    }
}

impl Table for TopicConfigManager {
    fn persist(&self) -> bool {
        self.file.write(|| {
            let (due, topics, data_version) = self.due();
            let topic_config_table = topics.iter().map(|topic| (topic.name(), &topic.config)).collect();
            (due, json::to_vec_pretty(&TopicsFile { topic_config_table, data_version }))
        })
    }

    fn unsaved_changes(&self) -> Option<String> {
        self.file.unsaved_changes("topics")
    }
}

/// Treats equal queue counts as a minimum, see [`TopicConfigManager::update`].
fn keep_queues(config: &mut TopicConfig, current: &TopicConfig, has_messages_from: impl Fn(i32) -> bool) {
    if config.read_queue_nums == config.write_queue_nums {
        config.write_queue_nums = config.write_queue_nums.max(current.write_queue_nums);
        let goes_on = current.read_queue_nums > current.write_queue_nums;
        let least = if goes_on && !has_messages_from(config.write_queue_nums) { 0 } else { current.read_queue_nums };
        config.read_queue_nums = config.write_queue_nums.max(least);
    }
}

fn configs(topics: &[Arc<Topic>]) -> BTreeMap<String, TopicConfig> {
    topics.iter().map(|topic| (topic.name().to_owned(), topic.config.clone())).collect()
}

/// An upper bound of a topic's entry in the table as JSON, where its name appears twice.
pub(crate) fn json_bytes(config: &TopicConfig) -> usize {
    let attributes: usize = config.attributes.iter().map(|(key, value)| key.len() + value.len() + 6).sum();
    155 + 2 * config.topic_name.len() + attributes
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use rocketmq_codec::body::TopicConfigSerializeWrapper;
    use rocketmq_env::{Clock, FaultFs, Fs, Parker, SystemClock};

    use super::*;
    use crate::config::BrokerConfig;
    use crate::event::EventSink;

    /// The topics of a process started now.
    fn topics(fs: &Arc<dyn Fs>, clock: &Arc<dyn Clock>) -> TopicConfigManager {
        let config = BrokerConfig::new("/store");
        let file = |name| ConfigFile::new(fs, clock, &EventSink::default(), &config.store.root, name);
        TopicConfigManager::load(
            &config,
            TableFile::new(file("topics.json"), Parker::new(clock).unparker()),
            file("unfinishedDeletions.json"),
            GroupTable::default(),
            RouteUpdates::channel().0,
            Arc::new(Journal::new(Parker::new(clock).unparker())),
        )
        .unwrap()
    }

    #[test]
    fn wherever_the_power_goes_off_every_topic_that_was_written_is_there_with_its_settings() {
        let clock: Arc<dyn Clock> = Arc::new(SystemClock::new());
        let mut ends = 0;
        for call in 1..100 {
            let mut ended = false;
            for seed in 0..20 {
                let fs = FaultFs::new();
                let process = topics(&fs.process(), &clock);
                assert!(process.persist());
                let mut written = Vec::new();
                fs.power_off_at(fs.calls() + call);
                for number in 0..4 {
                    let name = format!("T{number}");
                    process.create_in_send_message(&name, "TBW102", 4, 0, false).unwrap().unwrap();
                    if !process.persist() {
                        ended = true;
                        break;
                    }
                    written.push(name);
                }
                fs.power_cut(seed);
                let next = topics(&fs.process(), &clock);
                let known = next.snapshot().0;
                assert!(written.iter().all(|name| known.contains_key(name)), "call {call} seed {seed}: {written:?}");
                for (name, topic) in &known {
                    assert_eq!(
                        Some(topic),
                        process.select(name).map(|topic| topic.config().clone()).as_ref(),
                        "{name}"
                    );
                }
            }
            if !ended {
                break;
            }
            ends = call;
        }
        assert!((16..90).contains(&ends), "{ends} places");
    }

    #[test]
    fn what_was_added_can_be_read_by_any_reader_of_json_and_has_the_newest_version() {
        let (fs, clock): (_, Arc<dyn Clock>) = (FaultFs::new(), Arc::new(SystemClock::new()));
        let process = topics(&fs.process(), &clock);
        assert!(process.persist());
        for name in ["A", "B"] {
            process.create_in_send_message(name, "TBW102", 4, 0, false).unwrap().unwrap();
            assert!(process.persist());
        }
        let bytes = fs.read("/store/config/topics.json".as_ref(), 1 << 20).unwrap();
        let file: TopicConfigSerializeWrapper = serde_json::from_slice(&bytes).unwrap();
        assert_eq!((file.topic_config_table, file.data_version), process.snapshot());
        let text = String::from_utf8(bytes).unwrap();
        assert!(text.contains("\n\t\t},\n\t\t\"B\":{\n\t\t\t\"attributes\":{},\n"), "{text}");
    }
}
