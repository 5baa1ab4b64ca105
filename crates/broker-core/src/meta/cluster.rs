//! `config/clusterState.json`: what belongs to the whole cluster, besides users and quotas. One replica group, the
//! keeper, changes it. Every other node has a copy, which each of its replica groups writes.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize};

use parking_lot::{Mutex, MutexGuard};
use rocketmq_auth::Checks;
use rocketmq_codec::json;
use serde::{Deserialize, Serialize};

use super::live_config::LiveConfig;
use super::node_wide::NodeWide;
use super::quotas::QuotaTable;
use crate::config::BrokerConfig;
use crate::error::BrokerError;
use crate::persist::table_file::TableFile;
use crate::persist::{Table, Written};

/// Beyond this many the oldest are forgotten. A take-over has one for each replica group.
const MAX_TAKE_OVERS: usize = 1_000;

/// A setting for all brokers, or for the replicas of one that can be elected.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct ClusterSetting {
    pub(crate) key: String,
    /// As a broker shows it.
    pub(crate) value: String,
    /// As it was written, so that a declaration can tell that it is set.
    pub(crate) given: String,
    pub(crate) broker: Option<String>,
    /// The keeper's value without it. A standby that has another one differs on purpose.
    pub(crate) instead_of: String,
    /// The record's count of changes when it was set, so that setting the same value again overrides a broker's own.
    pub(crate) change: u64,
}

/// An additional node set that follows the keeper.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct AdditionalSet {
    /// The names of its replica groups.
    pub groups: Vec<String>,
    /// The quotas in which it differed when it began to follow. It keeps them until an administrator chooses one
    /// version.
    pub quotas: QuotaTable,
}

/// Where the history of a former cluster ends in the log of a replica group that has taken it over.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
#[cfg_attr(feature = "typescript", derive(ts_rs::TS))]
pub struct TakeOver {
    /// The id of the former cluster.
    pub cluster_id: String,
    /// The replica groups of a cluster have logs of their own, and often the same epochs.
    pub broker_name: String,
    /// Those of its controllers that have not been told yet.
    pub controllers: Vec<String>,
    /// Numbers and starts.
    pub epochs: Vec<(i32, i64)>,
    /// The end of the log at the take-over.
    pub log_end: i64,
}

/// The part that is equal on all brokers.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct ClusterRecord {
    pub(crate) changes: u64,
    pub(crate) settings: Vec<ClusterSetting>,
    /// By the name of the set's first replica group.
    pub sets: BTreeMap<String, AdditionalSet>,
    /// The oldest first.
    pub take_overs: Vec<TakeOver>,
}

impl ClusterRecord {
    /// One that is known stays as it is, with the controllers that have been told since.
    pub(crate) fn add_take_over(&mut self, new: TakeOver) {
        let is_same = |known: &TakeOver| known.cluster_id == new.cluster_id && known.broker_name == new.broker_name;
        if !self.take_overs.iter().any(is_same) {
            self.take_overs.push(new);
            self.take_overs.drain(..self.take_overs.len().saturating_sub(MAX_TAKE_OVERS));
        }
    }

    /// The settings that apply to a broker, by key. One for its name comes first, but leaves standbys out.
    pub(crate) fn settings_of(&self, config: &BrokerConfig) -> BTreeMap<&str, &ClusterSetting> {
        let for_all = self.settings.iter().filter(|setting| setting.broker.is_none());
        let own = self
            .settings
            .iter()
            .filter(|setting| setting.broker.as_ref() == Some(&config.broker_name) && !config.replication.is_learner);
        for_all.chain(own).map(|setting| (&*setting.key, setting)).collect()
    }
}

/// A master of the keeper.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Origin {
    /// The id of its cluster; empty without one.
    pub cluster: String,
    /// The name of its replica group.
    pub group: String,
    /// Its epoch; 0 with fixed roles.
    pub epoch: i32,
}

#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct ClusterCopy {
    pub(crate) record: ClusterRecord,
    /// The latest master that this node has followed. A master that was replaced must not undo a revocation, also after
    /// a restart.
    pub(crate) origin: Origin,
    /// What the cluster is known to demand of its clients. `None` until there was any check.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) checks: Option<Checks>,
    /// Counts the changes and copies of the record and the quotas since the start, also those that changed nothing.
    #[serde(skip)]
    pub(crate) updates: u64,
}

/// A node's copy, and whether it may serve clients with it.
#[derive(Debug, Default)]
pub(crate) struct NodeCopy {
    copy: Mutex<ClusterCopy>,
    /// Set while the node lacks the users and settings of the cluster.
    pub(crate) is_awaited: AtomicBool,
    /// Set while the node has weaker security settings than the cluster.
    pub(crate) lacks_checks: AtomicBool,
}

#[derive(Debug)]
pub(crate) struct ClusterTable {
    pub(crate) node: NodeWide<NodeCopy>,
    file: TableFile,
    settings: Arc<LiveConfig>,
    /// How many changes of the cluster's settings have changed routes that the name servers do not have yet.
    pub(crate) unrouted: Arc<AtomicUsize>,
}

impl ClusterTable {
    pub(super) fn load(file: TableFile, settings: Arc<LiveConfig>) -> Result<Self, BrokerError> {
        let copy = Mutex::new(file.file().load()?.unwrap_or_default());
        Ok(Self {
            node: NodeWide::new(NodeCopy { copy, ..NodeCopy::default() }),
            file: file.loaded(),
            settings,
            unrouted: Arc::default(),
        })
    }

    /// Quotas and the cluster's settings change only under this lock. Call [`changed`](Self::changed) after a change of
    /// the copy.
    pub(crate) fn lock(&self) -> MutexGuard<'_, ClusterCopy> {
        self.node.copy.lock()
    }

    pub(crate) fn changed(&self) {
        self.file.changed("", false);
    }

    /// Runs `then` when all changes so far are on disk, or could not be written.
    pub(crate) fn when_written(&self, then: Written) {
        self.file.when_written(then);
    }
}

impl Table for ClusterTable {
    fn persist(&self) -> bool {
        self.file.write(|| {
            // The version of the file first: a change in between is then written again.
            let pending = (self.file.due(), json::to_vec_pretty(&*self.lock()));
            // A setting is applied when the record changes. So one that a crash lost while the record has it would stay
            // lost.
            self.settings.persist();
            pending
        })
    }

    fn unsaved_changes(&self) -> Option<String> {
        self.file.unsaved_changes("the cluster's state")
    }
}
