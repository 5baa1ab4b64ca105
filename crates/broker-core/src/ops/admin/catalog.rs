//! One catalog of topics and consumer groups for all replica groups of a node.
//!
//! Any master accepts a change and gives it a [`Version`]. Every node has a replica of every group, so each master finds the newest
//! entry in its own process and copies it. No group depends on another one having a master.

use std::sync::Arc;

use parking_lot::MutexGuard;
use rocketmq_codec::Refusal;

use super::copied_deletion::{Verdict, judge, see};
use super::removal::{remove_groups, remove_topics};
use super::retention::purge_log_before;
use crate::context::Core;
use crate::event::BrokerEvent;
use crate::group::limits::wake_after_change;
use crate::group::start::Start;
use crate::meta::journal::Key;
use crate::meta::versions::{Item, SeenGroups, Version};

/// A deletion is remembered until every replica group has recorded it, and at least this long, because a failover may undo that record.
const DELETION_KEPT_MS: i64 = 7 * 24 * 3_600_000;

/// The neighbors whose tables are a master's or a copy of one. Any other may be outdated, or of another cluster.
fn sources(core: &Core) -> Vec<Arc<Core>> {
    let mut sources = core.neighbors();
    sources.retain(|other| other.meta.is_master() || other.meta.groups.is_copy());
    sources
}

/// What a master sees of the catalog.
pub(super) struct Catalog<'a> {
    pub(super) core: &'a Arc<Core>,
    pub(super) sources: Vec<Arc<Core>>,
    now_ms: i64,
}

impl<'a> Catalog<'a> {
    pub(super) fn of(core: &'a Arc<Core>) -> Self {
        Self { core, sources: sources(core), now_ms: core.clock.now_ms() }
    }

    /// Retries, dead letters, system topics and static topics belong to one broker.
    fn is_shared(&self, item: &Item) -> bool {
        let Item::Topic(name) = item else { return true };
        let is_own = |core: &Arc<Core>| {
            core.meta.topics.is_system_topic(name) || core.meta.static_topics.mapping(name).is_some()
        };
        let is_broker = self.core.meta.config().placement.groups.contains(name);
        !(name.starts_with('%') || is_broker || is_own(self.core) || self.sources.iter().any(is_own))
    }

    fn is_forgotten(&self, version: &Version) -> bool {
        !version.is_spreading && version.deleted_ms < self.now_ms - DELETION_KEPT_MS
    }

    fn sees_all_groups(&self) -> bool {
        self.sources.len() + 1 >= self.core.meta.config().placement.groups.len()
    }

    /// The version of an item in the tables of `core`. An item that exists after its deletion was created automatically.
    fn version_in(&self, Core { meta, .. }: &Core, item: &Item) -> Option<Version> {
        // First, because it is written last.
        let stored = meta.versions.get(item);
        let exists = match item {
            Item::Topic(name) => meta.topics.contains(name),
            Item::Group(name) => meta.groups.get(name).is_some(),
            Item::Mode(group, topic) => meta.request_modes.find(group, topic).is_some(),
            Item::Ban(group, topic) => stored.is_some() || meta.groups.is_read_forbidden(group, topic),
        };
        if exists {
            Some(Version { is_deleted: false, ..stored.unwrap_or_default() })
        } else {
            stored.filter(|version| version.is_deleted && !self.is_forgotten(version))
        }
    }

    /// Who has the newest version. Between equal ones the first group decides, because it has what was set before there were others.
    fn newest(&self, item: &Item) -> Option<(&Arc<Core>, Version)> {
        let all = self.sources.iter().chain([self.core]);
        let versions = all.filter_map(|core| Some((core, self.version_in(core, item)?)));
        // Of equal ones this is the last, which is this broker's.
        versions.max_by_key(|(core, version)| (version.rank(), !core.meta.config().is_further_group()))
    }

    fn set(&self, item: &Item, mut version: Option<Version>) {
        let meta = &self.core.meta;
        if let Some(version) = version.as_mut().filter(|_| self.sees_all_groups()) {
            version.is_spreading &=
                self.sources.iter().any(|other| recorded_deletions(other, item) < version.deletions);
        }
        let version = version.filter(|version| *version != Version::default());
        if meta.versions.get(item) != version {
            meta.versions.set(item.clone(), version);
            meta.journal.note(|| Key::Version(item.clone()));
        }
    }

    /// Brings an item up to date. Returns false if that has to be repeated shortly. The caller holds [`Core::catalog_lock`].
    pub(super) fn copy(&self, item: &Item) -> Result<bool, Refusal> {
        debug_assert!(self.core.catalog_lock.is_locked());
        let own = self.version_in(self.core, item);
        if own.is_some_and(|own| own.is_spreading) {
            self.set(item, own);
        }
        let Some((source, newest)) = self.newest(item) else {
            // A group that is away may still spread the deletion. Only the count keeps it from a new item of this name.
            if self.sees_all_groups() {
                self.set(item, None);
            }
            return Ok(true);
        };
        if Arc::ptr_eq(source, self.core) || !self.is_shared(item) {
            return Ok(true);
        }
        let has_missed_deletion = newest.deletions > recorded_deletions(self.core, item) && !self.is_forgotten(&newest);
        if has_missed_deletion && !self.copy_deletion(item, own, source, newest)? {
            return Ok(false);
        }
        if newest.is_deleted {
            return Ok(true);
        }
        // A new group takes no topics while it would refuse their sends.
        if self.core.writer.check_confirmable().is_err() {
            return Ok(false);
        }
        if let Item::Topic(name) = item
            && self.core.meta.topics.check_not_deleting(name).is_err()
        {
            return Ok(false);
        }
        if self.copy_value(item, source)? {
            self.set(item, Some(newest));
        }
        Ok(true)
    }

    /// Returns false if that has to be repeated shortly.
    fn copy_deletion(
        &self,
        item: &Item,
        own: Option<Version>,
        source: &Core,
        newest: Version,
    ) -> Result<bool, Refusal> {
        let core = self.core;
        // See `check_may_delete`.
        if core.groups.checkpoints.check_loaded().is_err() {
            return Ok(false);
        }
        let deleted = Version { is_deleted: true, counter: 0, ..newest };
        let removed = || self.set(item, Some(deleted));
        let log = Box::new(|deleted: Result<(), Refusal>| {
            deleted.unwrap_or_else(
                |cause| tracing::warn!(%cause, "a deletion of another replica group is not finished yet"),
            )
        });
        match (item, own) {
            (Item::Topic(name), Some(own)) if !own.is_deleted => match judge(core, name, &own, source, &newest) {
                Verdict::Delete { spared_from } => {
                    let fenced = core.groups.deletion_fence.lock();
                    remove_topics(core, fenced, std::slice::from_ref(name), spared_from, removed, log)
                }
                Verdict::DropBefore(position) if core.writer.check_confirmable().is_ok() => {
                    purge_log_before(core, name, position, log)?;
                    let text = format!(
                        "topic {name} was deleted on another broker and made again, so it keeps the messages here that may \
                         have been sent after the deletion; delete it again if they are not needed"
                    );
                    core.meta.config().events.emit(BrokerEvent::ReplicationProblem { text });
                    removed();
                }
                Verdict::DropBefore(_) | Verdict::Wait => return Ok(false),
            },
            (Item::Group(name), _) => {
                // A member that is connected may already work for a new group of this name.
                let cleans_offsets = newest.cleans_offsets && core.clients.consumers.members(name).is_empty();
                remove_groups(core, std::slice::from_ref(name), cleans_offsets, removed, log);
            }
            _ => removed(),
        }
        Ok(true)
    }

    /// Returns whether this broker now has the value of `source`.
    fn copy_value(&self, item: &Item, source: &Core) -> Result<bool, Refusal> {
        let (Core { meta, .. }, theirs) = (&**self.core, &source.meta);
        // A setting must not pass from a deleted group or topic to a new one of that name.
        let deletions = |core: &Core, parent: &Item| self.version_in(core, parent).unwrap_or_default().deletions;
        if parents(item).iter().any(|parent| deletions(source, parent) != deletions(self.core, parent)) {
            return Ok(false);
        }
        match item {
            Item::Topic(name) => {
                let Some(topic) = theirs.topics.select(name) else { return Ok(false) };
                let is_new = !meta.topics.contains(name);
                meta.topics.copy(topic.config().clone(), |first| has_messages_from(self.core, name, first))?;
                if is_new {
                    self.core.groups.start_in_new_topic(name)?;
                }
            }
            Item::Group(name) => {
                let Some(config) = theirs.groups.get(name) else { return Ok(false) };
                let before = meta.groups.get(name);
                meta.groups.adopt(name, Some((*config).clone()), meta.groups.forbidden_of(name));
                self.core.groups.redeclared(before.as_deref(), &config, Start::Declaration)?;
                wake_after_change(&self.core.writer, name);
            }
            Item::Mode(group, topic) => {
                let has_parents = meta.topics.contains(topic) && meta.groups.get(group).is_some();
                let Some(mode) = theirs.request_modes.find(group, topic).filter(|_| has_parents) else {
                    return Ok(false);
                };
                if meta.request_modes.find(group, topic).as_ref() != Some(&mode) {
                    meta.request_modes.set(mode);
                    meta.journal.note(|| Key::Mode { group: group.clone(), topic: topic.clone() });
                }
            }
            Item::Ban(group, topic) => {
                let is_forbidden = theirs.groups.is_read_forbidden(group, topic);
                if meta.groups.is_read_forbidden(group, topic) != is_forbidden {
                    meta.groups.forbid_reading(group, topic, is_forbidden);
                }
            }
        }
        Ok(true)
    }
}

/// An administrator's change of some items. It has no effect on a broker that is alone in its process.
pub(super) struct Edit<'a> {
    catalog: Catalog<'a>,
    /// Each with its newest version before the change.
    items: Vec<(Item, Option<Version>)>,
    lock: Option<MutexGuard<'a, ()>>,
}

impl<'a> Edit<'a> {
    /// Brings the items up to date, so that the change builds on those that other masters have confirmed.
    pub(super) fn begin(core: &'a Arc<Core>, items: impl IntoIterator<Item = Item>) -> Result<Self, Refusal> {
        let lock = core.meta.config().has_neighbors().then(|| core.catalog_lock.lock());
        let (catalog, mut shared) = (Catalog::of(core), Vec::new());
        if lock.is_some() {
            core.writer.check_confirmable()?;
            for item in items.into_iter().filter(|item| catalog.is_shared(item)) {
                parents(&item).iter().chain([&item]).try_for_each(|each| catalog.copy(each).map(drop))?;
                let newest =
                    catalog.newest(&item).map(|(_, version)| version).or_else(|| core.meta.versions.get(&item));
                shared.push((item, newest));
            }
        }
        Ok(Self { catalog, items: shared, lock })
    }

    /// Whether the change may have been copied from another master already: tools send it to each.
    pub(super) fn may_be_repeated(&self) -> bool {
        self.lock.is_some()
    }

    /// Records that the items have their new values.
    pub(super) fn changed(self) {
        let group = self.catalog.core.meta.config().group_index();
        for (item, before) in &self.items {
            self.catalog.set(item, Some(before.unwrap_or_default().changed_by(group)));
        }
    }

    /// Records that the items have left the tables.
    pub(super) fn deleted(self, cleans_offsets: bool) {
        for (item, before) in &self.items {
            let before = before.unwrap_or_default();
            if !before.is_deleted || (cleans_offsets && !before.cleans_offsets) {
                let (deletions, deleted_ms) = (before.deletions.saturating_add(1), self.catalog.now_ms);
                let seen = match item {
                    Item::Topic(name) => see(self.catalog.core, &self.catalog.sources, name),
                    _ => SeenGroups::default(),
                };
                let version = Version {
                    deletions,
                    is_deleted: true,
                    counter: 0,
                    deleted_ms,
                    seen,
                    cleans_offsets,
                    is_spreading: true,
                };
                self.catalog.set(item, Some(version));
            }
        }
    }
}

fn recorded_deletions(core: &Core, item: &Item) -> u32 {
    core.meta.versions.get(item).unwrap_or_default().deletions
}

/// What a setting belongs to, and is deleted with.
fn parents(item: &Item) -> Vec<Item> {
    match item {
        Item::Topic(_) | Item::Group(_) => Vec::new(),
        Item::Mode(group, topic) => vec![Item::Topic(topic.clone()), Item::Group(group.clone())],
        Item::Ban(group, _) => vec![Item::Group(group.clone())],
    }
}

/// Whether a queue of the topic with this id or a higher one has messages.
pub(super) fn has_messages_from(core: &Core, topic: &str, first: i32) -> bool {
    let queues = core.store.queues_of(topic).into_iter().filter(|queue| queue.queue_id() >= first);
    queues.map(|queue| core.store.offsets(&queue)).any(|(min, max)| min < max)
}
