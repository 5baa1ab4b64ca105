//! `config/versions.json`: how recent each topic and group is, so that the replica groups of a cluster can tell whose entry is the
//! newest. A broker that is alone in its process records none.

use std::collections::BTreeMap;

use parking_lot::Mutex;
use rocketmq_codec::json;
use serde::{Deserialize, Serialize};

use crate::error::BrokerError;
use crate::persist::Table;
use crate::persist::table_file::TableFile;

/// What is changed as a whole. An item sorts after those that it depends on.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum Item {
    /// A topic's settings.
    Topic(String),
    /// A consumer group's settings.
    Group(String),
    /// Whether a group, named first, pulls or pops a topic.
    Mode(String, String),
    /// Whether a group, named first, is forbidden to read a topic.
    Ban(String, String),
}

/// The most replica groups that a node runs.
const MAX_GROUPS: usize = 8;
/// A counter's remainder by this is the index of the replica group that has made the change.
const STRIDE: i64 = 1_024;

/// What the master that deleted a topic saw of a replica group, in the replica on its own node. The records up to there
/// were stored before the deletion, whatever the clocks say.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct Seen {
    /// The last epoch of that log; 0 without any.
    pub(crate) epoch: i32,
    pub(crate) log_end: i64,
    pub(crate) has_topic: bool,
}

/// By the index of the group.
pub(crate) type SeenGroups = [Option<Seen>; MAX_GROUPS];

fn is_nothing_seen(seen: &SeenGroups) -> bool {
    seen.iter().all(Option::is_none)
}

/// The version of an [`Item`]. One that no administrator has touched has the default.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct Version {
    /// How often it was deleted. Tools send a deletion to every master, and with a count all of them record the same one.
    pub(crate) deletions: u32,
    pub(crate) is_deleted: bool,
    /// Greater than that of every change it replaced. Earlier releases use the time, under that name.
    #[serde(rename = "changedMs")]
    pub(crate) counter: i64,
    /// The time of the last deletion. It only decides when that is forgotten.
    pub(crate) deleted_ms: i64,
    /// The replica groups at the last deletion of a topic. Earlier releases record none.
    #[serde(skip_serializing_if = "is_nothing_seen")]
    pub(crate) seen: SeenGroups,
    /// The last deletion of a group took its offsets with it.
    pub(crate) cleans_offsets: bool,
    /// Some replica group may not have recorded the last deletion yet.
    pub(crate) is_spreading: bool,
}

impl Version {
    /// The higher rank wins.
    pub(crate) fn rank(&self) -> (u32, bool, i64) {
        (self.deletions, !self.is_deleted, self.counter)
    }

    /// The version after a change by the replica group with this index. Changes that two groups make without seeing each other get
    /// different counters, so that all groups choose the same one.
    pub(crate) fn changed_by(self, group: usize) -> Self {
        let counter = (self.counter / STRIDE + 1).saturating_mul(STRIDE).saturating_add(group as i64 % STRIDE);
        Self { is_deleted: false, counter, ..self }
    }

    /// Whether the item may have been created in the replica group with this index, and not copied to it.
    pub(crate) fn may_stem_from(&self, group: usize) -> bool {
        self.counter == 0 || self.counter % STRIDE == group as i64
    }
}

#[derive(Debug, Default, Serialize, Deserialize)]
struct VersionsFile {
    versions: Vec<(Item, Version)>,
}

#[derive(Debug)]
pub(crate) struct Versions {
    /// With the number of its changes.
    table: Mutex<(BTreeMap<Item, Version>, u64)>,
    file: TableFile,
}

impl Versions {
    pub(crate) fn load(file: TableFile) -> Result<Self, BrokerError> {
        let VersionsFile { versions } = file.file().load()?.unwrap_or_default();
        Ok(Self { table: Mutex::new((versions.into_iter().collect(), 0)), file: file.loaded() })
    }

    pub(crate) fn get(&self, item: &Item) -> Option<Version> {
        self.table.lock().0.get(item).copied()
    }

    pub(crate) fn all(&self) -> Vec<(Item, Version)> {
        self.table.lock().0.iter().map(|(item, version)| (item.clone(), *version)).collect()
    }

    /// Changes whenever a version does.
    pub(crate) fn generation(&self) -> u64 {
        self.table.lock().1
    }

    /// A deletion also drops the versions of what is deleted with the item.
    pub(crate) fn set(&self, item: Item, version: Option<Version>) {
        self.change(|table| {
            if version.is_some_and(|version| version.is_deleted) {
                let mut dependents = table.split_off(&Item::Mode(String::new(), String::new()));
                dependents.retain(|dependent, _| match (&item, dependent) {
                    (Item::Group(name), Item::Mode(group, _) | Item::Ban(group, _)) => name != group,
                    (Item::Topic(name), Item::Mode(_, topic)) => name != topic,
                    _ => true,
                });
                table.extend(dependents);
            }
            let before = match version {
                Some(version) => table.insert(item, version),
                None => table.remove(&item),
            };
            before != version
        });
    }

    /// Makes the table equal to the master's.
    pub(crate) fn replace(&self, master: Vec<(Item, Version)>) {
        self.change(|table| std::mem::replace(table, master.into_iter().collect()) != *table);
    }

    /// `change` returns whether it has changed anything.
    fn change(&self, change: impl FnOnce(&mut BTreeMap<Item, Version>) -> bool) {
        let (table, generation) = &mut *self.table.lock();
        if change(table) {
            *generation += 1;
            self.file.changed("", false);
        }
    }
}

impl Table for Versions {
    fn persist(&self) -> bool {
        // The version of the file first: a change in between is then written again.
        self.file.write(|| (self.file.due(), json::to_vec_pretty(&VersionsFile { versions: self.all() })))
    }

    fn unsaved_changes(&self) -> Option<String> {
        self.file.unsaved_changes("versions of topics and groups")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_change_outranks_the_one_that_it_replaces_and_never_ties_with_that_of_another_group() {
        let of_earlier_release: Version = serde_json::from_str(r#"{"changedMs":1900000000000}"#).unwrap();
        for before in [Version::default(), of_earlier_release] {
            let (first, second) = (before.changed_by(0), before.changed_by(2));
            assert!(before.rank() < first.rank() && first.rank() < second.rank());
            assert!(second.rank() < second.changed_by(0).rank());
        }
    }
}
