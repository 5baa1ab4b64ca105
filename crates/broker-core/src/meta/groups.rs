//! Consumer groups as configured (`broker/subscription/SubscriptionGroupManager.java`).

use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use arc_swap::ArcSwap;
use parking_lot::{Mutex, RwLock};
use rocketmq_codec::body::{DataVersion, SubscriptionGroupConfig, SubscriptionGroupWrapper};
use rocketmq_codec::json;
use serde::Serialize;

use super::journal::{Journal, Key};
use super::lite::LiteGroup;
use super::{attributes, group_topics};
use crate::config::BrokerConfig;
use crate::error::BrokerError;
use crate::names;
use crate::persist::table_file::{PendingWrite, TableFile};
use crate::persist::{Table, Written};
use crate::stats::topic::GroupTable;

/// Forbidden to read (`PermName#INDEX_PERM_READ`).
const READ_BIT: i32 = 1 << 2;

/// Groups in one response, at about 500 bytes each.
const PAGE_GROUPS: usize = 10_000;

/// Groups that every broker knows (`SubscriptionGroupManager#init`).
const SYSTEM_GROUPS: [&str; 8] = [
    names::TOOLS_GROUP,
    "FILTERSRV_CONSUMER",
    "SELF_TEST_C_GROUP",
    "CID_ONS-HTTP-PROXY",
    "CID_ONSAPI_PULL",
    "CID_ONSAPI_PERMISSION",
    "CID_ONSAPI_OWNER",
    "CID_RMQ_SYS_TRANS",
];

type Forbidden = BTreeMap<String, BTreeMap<String, i32>>;

/// All configured consumer groups, in memory and in `config/subscriptionGroup.json`.
#[derive(Debug)]
pub struct SubscriptionGroupManager {
    pub(super) table: GroupTable,
    /// Forbidden-permission bits by group and topic.
    forbidden: ArcSwap<Forbidden>,
    data_version: Mutex<DataVersion>,
    /// Held across check and update.
    changes: Mutex<()>,
    file: TableFile,
    auto_create: AtomicBool,
    is_copy: AtomicBool,
    journal: Arc<Journal>,
}

/// `config/subscriptionGroup.json`, as [`TableFile`] requires it; it is read as a [`SubscriptionGroupWrapper`].
#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct GroupsFile<'a> {
    forbidden_table: &'a Forbidden,
    subscription_group_table: BTreeMap<&'a str, &'a SubscriptionGroupConfig>,
    data_version: DataVersion,
}

impl SubscriptionGroupManager {
    /// The system groups, overlaid with `config/subscriptionGroup.json`.
    pub(crate) fn load(config: &BrokerConfig, file: TableFile, journal: Arc<Journal>) -> Result<Self, BrokerError> {
        let mut table: HashMap<String, Arc<SubscriptionGroupConfig>> = HashMap::new();
        for group in SYSTEM_GROUPS {
            table.insert(group.to_owned(), Arc::new(plain(group)));
        }
        let mut data_version = DataVersion { timestamp: file.file().now_ms(), ..DataVersion::default() };
        let mut forbidden = BTreeMap::new();
        if let Some(stored) = file.file().load::<SubscriptionGroupWrapper>()? {
            for (group_name, group) in stored.subscription_group_table {
                table.insert(group_name.clone(), Arc::new(SubscriptionGroupConfig { group_name, ..group }));
            }
            forbidden = stored.forbidden_table;
            data_version = stored.data_version;
        }
        Ok(Self {
            table: Arc::new(RwLock::new(table)),
            forbidden: ArcSwap::from_pointee(forbidden),
            data_version: Mutex::new(data_version),
            changes: Mutex::new(()),
            file,
            journal,
            is_copy: AtomicBool::new(false),
            auto_create: AtomicBool::new(config.auto_create_subscription_group),
        })
    }

    /// The group's configuration; a missing group is created when that is allowed (`#findSubscriptionGroupConfig`).
    pub fn find(&self, group: &str) -> Option<Arc<SubscriptionGroupConfig>> {
        self.find_or(group, || plain(group))
    }

    /// As [`find`](Self::find), with the settings for a new group.
    pub(crate) fn find_or(
        &self,
        group: &str,
        new: impl FnOnce() -> SubscriptionGroupConfig,
    ) -> Option<Arc<SubscriptionGroupConfig>> {
        if let Some(config) = self.get(group) {
            return Some(config);
        }
        let may_create = self.auto_create.load(Ordering::Relaxed) || group.starts_with(names::CID_RMQ_SYS_PREFIX);
        if !may_create || names::validate_group(group).is_err() {
            return None;
        }
        if self.is_copy() {
            return Some(Arc::new(new()));
        }
        let _changing = self.changes.lock();
        Some(self.get(group).unwrap_or_else(|| self.put(new())))
    }

    /// Whether the table follows a master's change log. It then gets no group of its own, which a promotion would bring back.
    pub(crate) fn is_copy(&self) -> bool {
        self.is_copy.load(Ordering::Relaxed)
    }

    pub(crate) fn set_is_copy(&self, is_copy: bool) {
        self.is_copy.store(is_copy, Ordering::Relaxed);
    }

    /// The group's configuration, if it is there.
    pub fn get(&self, group: &str) -> Option<Arc<SubscriptionGroupConfig>> {
        self.table.read().get(group).cloned()
    }

    /// Whether there are others than those that every broker knows.
    pub(crate) fn has_created(&self) -> bool {
        self.len() > SYSTEM_GROUPS.len()
    }

    pub(crate) fn names(&self) -> Vec<String> {
        self.table.read().keys().cloned().collect()
    }

    /// The declared groups that name a topic for which `is_wanted` holds.
    pub(crate) fn declaring(&self, is_wanted: impl Fn(&str) -> bool) -> Vec<Arc<SubscriptionGroupConfig>> {
        let declares = |config: &&Arc<SubscriptionGroupConfig>| {
            config.declaration.is_some() && group_topics::of(&config.attributes).any(&is_wanted)
        };
        self.table.read().values().filter(declares).cloned().collect()
    }

    /// Each lite group with its parent.
    pub(crate) fn lite_groups(&self) -> Vec<(String, String)> {
        let with_parent =
            |(name, config): (&String, &Arc<_>)| Some((name.clone(), LiteGroup::of(config)?.parent.to_owned()));
        self.table.read().iter().filter_map(with_parent).collect()
    }

    /// Whether a group gets all lite topics of its parent.
    pub(crate) fn is_wildcard(&self, group: &str) -> bool {
        self.get(group).is_some_and(|config| LiteGroup::of(&config).is_some_and(|lite| lite.is_wildcard()))
    }

    /// Group and topic of each entry with forbidden permissions.
    pub(crate) fn forbidden_pairs(&self) -> Vec<(String, String)> {
        let forbidden = self.forbidden.load();
        forbidden.iter().flat_map(|(group, topics)| topics.keys().map(|topic| (group.clone(), topic.clone()))).collect()
    }

    /// How many there are.
    pub(crate) fn len(&self) -> usize {
        self.table.read().len()
    }

    /// Whether reading the topic is forbidden to the group (`#getForbidden` with `INDEX_PERM_READ`).
    pub fn is_read_forbidden(&self, group: &str, topic: &str) -> bool {
        let forbidden = self.forbidden.load();
        let bits = forbidden.get(group).and_then(|topics| topics.get(topic)).copied().unwrap_or_default();
        bits > 0 && bits & READ_BIT != 0
    }

    /// Forbids the group to read the topic, or allows it again (`#updateForbidden` with `INDEX_PERM_READ`).
    pub fn forbid_reading(&self, group: &str, topic: &str, forbid: bool) {
        let _changing = self.changes.lock();
        let mut forbidden = (**self.forbidden.load()).clone();
        let topics = forbidden.entry(group.to_owned()).or_default();
        let bits = topics.remove(topic).unwrap_or_default();
        let bits = if forbid { bits | READ_BIT } else { bits & !READ_BIT };
        if bits > 0 {
            topics.insert(topic.to_owned(), bits);
        }
        forbidden.retain(|_, topics| !topics.is_empty());
        self.forbidden.store(Arc::new(forbidden));
        self.changed(group, false);
    }

    /// The attributes that [`SubscriptionGroupManager::update`] would give the group; the error is Apache's remark.
    pub fn check_attributes(&self, config: &SubscriptionGroupConfig) -> Result<attributes::Attributes, String> {
        let current = self.get(&config.group_name).map(|current| current.attributes.clone());
        attributes::alter_group_attributes(current, &config.attributes)
    }

    /// Whether a consumer of an unknown group creates it from now on.
    pub fn set_auto_create(&self, auto_create: bool) {
        self.auto_create.store(auto_create, Ordering::Relaxed);
    }

    /// Creates or replaces a group; `config.attributes` are changes. The error is Apache's remark.
    pub fn update(&self, mut config: SubscriptionGroupConfig) -> Result<(), String> {
        let _changing = self.changes.lock();
        let current = self.get(&config.group_name).map(|current| current.attributes.clone());
        config.attributes = attributes::alter_group_attributes(current, &config.attributes)?;
        self.put(config);
        Ok(())
    }

    /// Forgets a group.
    pub fn delete(&self, group: &str) {
        let _changing = self.changes.lock();
        let was_forbidden = self.forbidden.load().contains_key(group);
        if was_forbidden {
            let mut forbidden = (**self.forbidden.load()).clone();
            forbidden.remove(group);
            self.forbidden.store(Arc::new(forbidden));
        }
        if self.table.write().remove(group).is_some() || was_forbidden {
            self.changed(group, false);
        }
    }

    /// The group's forbidden-permission bits, by topic.
    pub(crate) fn forbidden_of(&self, group: &str) -> BTreeMap<String, i32> {
        self.forbidden.load().get(group).cloned().unwrap_or_default()
    }

    /// Applies a record of the change log.
    pub(crate) fn adopt(&self, group: &str, config: Option<SubscriptionGroupConfig>, forbidden: BTreeMap<String, i32>) {
        if config.is_none() {
            self.delete(group);
        }
        let _changing = self.changes.lock();
        if let Some(config) = config.filter(|config| self.get(group).as_deref() != Some(config)) {
            self.put(config);
        }
        if self.forbidden_of(group) != forbidden {
            let mut all = (**self.forbidden.load()).clone();
            all.insert(group.to_owned(), forbidden);
            all.retain(|_, topics| !topics.is_empty());
            self.forbidden.store(Arc::new(all));
            self.changed(group, false);
        }
    }

    /// Makes the table equal to the master's.
    pub(crate) fn replace(&self, master: SubscriptionGroupWrapper) {
        self.names()
            .iter()
            .filter(|group| !master.subscription_group_table.contains_key(*group))
            .for_each(|group| self.delete(group));
        let _changing = self.changes.lock();
        for (group_name, config) in master.subscription_group_table {
            let config = SubscriptionGroupConfig { group_name, ..config };
            if self.get(&config.group_name).as_deref() != Some(&config) {
                self.put(config);
            }
        }
        if **self.forbidden.load() != master.forbidden_table {
            self.forbidden.store(Arc::new(master.forbidden_table));
            self.changed("", false);
        }
    }

    /// The version of the table.
    pub fn data_version(&self) -> DataVersion {
        self.data_version.lock().clone()
    }

    /// Everything, as code 201 and the file have it.
    pub fn wrapper(&self) -> SubscriptionGroupWrapper {
        let table = self.table.read();
        SubscriptionGroupWrapper {
            subscription_group_table: table.iter().map(|(name, group)| (name.clone(), (**group).clone())).collect(),
            forbidden_table: (**self.forbidden.load()).clone(),
            data_version: self.data_version.lock().clone(),
        }
    }

    /// The groups from number `first` on, by name, that fit one response; from the start if the table is no longer at `version`. Also
    /// returns the number of all groups (`#subGroupTable`).
    pub fn page(&self, first: usize, version: Option<&DataVersion>) -> (SubscriptionGroupWrapper, usize) {
        let (mut groups, data_version) = {
            let _unchanged = self.changes.lock();
            (self.table.read().values().cloned().collect::<Vec<_>>(), self.data_version())
        };
        groups.sort_unstable_by(|a, b| a.group_name.cmp(&b.group_name));
        let rest = groups.get(if version == Some(&data_version) { first } else { 0 }..).unwrap_or_default();
        // Apache's clients stop when one group is left.
        let count = if rest.len() > PAGE_GROUPS + 1 { PAGE_GROUPS } else { rest.len() };
        let subscription_group_table =
            rest[..count].iter().map(|group| (group.group_name.clone(), (**group).clone())).collect();
        let forbidden_table = (**self.forbidden.load()).clone();
        (SubscriptionGroupWrapper { subscription_group_table, forbidden_table, data_version }, groups.len())
    }

    /// Runs `then` when all changes so far are in the file or could not be written, see [`TableFile::when_written`].
    pub fn when_written(&self, then: Written) {
        self.file.when_written(then);
    }

    /// Puts a group into the table; `changes` is held.
    fn put(&self, config: SubscriptionGroupConfig) -> Arc<SubscriptionGroupConfig> {
        let config = Arc::new(config);
        let existing = self.table.write().insert(config.group_name.clone(), Arc::clone(&config));
        self.changed(&config.group_name, existing.is_none());
        config
    }

    fn changed(&self, group: &str, is_new: bool) {
        self.data_version.lock().next(0, self.file.file().now_ms());
        self.file.changed(group, is_new);
        self.journal.note(|| Key::Group(group.to_owned()));
    }

    fn due(&self) -> (PendingWrite, Vec<Arc<SubscriptionGroupConfig>>, DataVersion) {
        let _unchanged = self.changes.lock();
        let due = self.file.due();
        let table = self.table.read();
        let groups = match &due.added {
            Some(names) => names.iter().filter_map(|name| table.get(name).cloned()).collect(),
            None => table.values().cloned().collect(),
        };
        (due, groups, self.data_version.lock().clone())
    }
}

impl Table for SubscriptionGroupManager {
    fn persist(&self) -> bool {
        self.file.write(|| {
            let (due, groups, data_version) = self.due();
            let subscription_group_table = groups.iter().map(|group| (group.group_name.as_str(), &**group)).collect();
            let forbidden_table = &self.forbidden.load();
            (due, json::to_vec_pretty(&GroupsFile { forbidden_table, subscription_group_table, data_version }))
        })
    }

    fn unsaved_changes(&self) -> Option<String> {
        self.file.unsaved_changes("groups")
    }
}

fn plain(group: &str) -> SubscriptionGroupConfig {
    SubscriptionGroupConfig { group_name: group.to_owned(), ..SubscriptionGroupConfig::default() }
}
