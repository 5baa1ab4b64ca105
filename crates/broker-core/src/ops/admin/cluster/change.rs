//! The keeper's changes of the cluster's record.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use rocketmq_codec::Refusal;
use serde::{Deserialize, Serialize};

use super::{replace_record, when_saved};
use crate::context::Core;
use crate::limits;
use crate::meta::cluster::{AdditionalSet, ClusterRecord, ClusterSetting, TakeOver};
use crate::meta::journal::Key;
use crate::meta::quotas::QuotaTable;
use crate::ops::admin::refusal::invalid;
use crate::ops::admin::settings;
use crate::persist::Written;
use crate::quota::Subject;

/// As many as a controller has replica groups.
const MAX_SETS: usize = 1_000;
const MAX_SETTINGS: usize = 10_000;

/// The body of request 21055.
#[derive(Debug, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", rename_all_fields = "camelCase", deny_unknown_fields)]
#[cfg_attr(feature = "typescript", derive(ts_rs::TS))]
pub enum ClusterChange {
    /// Changes settings, all or none.
    Settings {
        /// By key. `None` lets each broker go back to its own value.
        values: BTreeMap<String, Option<String>>,
        /// Only for the replicas with this name.
        broker: Option<String>,
    },
    /// Ends the differences between the sets in one quota.
    ChooseQuota {
        /// Whom it is for.
        subject: Subject,
        /// The set whose version all get. Default: the cluster's.
        set: Option<String>,
    },
    /// An additional node set follows the keeper from now on, or has other replica groups.
    Join {
        /// Their names. The first is that of the set.
        groups: Vec<String>,
        /// Its own quotas, unless it is new or follows already.
        quotas: Option<QuotaTable>,
    },
    /// A replica group has taken a former cluster over.
    TakeOver(TakeOver),
    /// A controller of a former cluster knows that it has been taken over.
    Notified {
        /// The former cluster's id.
        cluster_id: String,
        /// Its address.
        controller: String,
    },
    /// The users in which a set differs have changed. `rocketmq-auth` stores them.
    Users,
}

/// Makes a change as the keeper. Calls `then` when it applies here, and is on disk and confirmed.
pub fn change(core: &Arc<Core>, change: ClusterChange, then: Written) -> Result<(), Refusal> {
    edit(core, |record| {
        match change {
            ClusterChange::Settings { values, broker } => set_settings(core, record, values, broker.as_ref())?,
            ClusterChange::ChooseQuota { subject, set } => choose_quota(core, record, &subject, set.as_deref()),
            ClusterChange::Join { groups, quotas } => join(core, record, groups, quotas)?,
            ClusterChange::TakeOver(take_over) => record.add_take_over(take_over),
            ClusterChange::Notified { cluster_id, controller } => {
                for take_over in record.take_overs.iter_mut().filter(|each| each.cluster_id == cluster_id) {
                    take_over.controllers.retain(|other| *other != controller);
                }
            }
            ClusterChange::Users => {}
        }
        record.changes += 1;
        Ok(())
    })?;
    when_saved(core, core.writer.confirming(then));
    Ok(())
}

/// Runs `change` on a copy of the record, under the lock of the cluster's state, and keeps the result unless it fails.
pub(in crate::ops::admin) fn edit<T>(
    core: &Core,
    change: impl FnOnce(&mut ClusterRecord) -> Result<T, Refusal>,
) -> Result<T, Refusal> {
    core.writer.check_confirmable()?;
    let mut copy = core.meta.cluster.lock();
    let mut record = copy.record.clone();
    let result = change(&mut record)?;
    copy.updates += 1;
    if replace_record(core, &mut copy, record) {
        core.meta.journal.note(|| Key::Cluster);
    }
    Ok(result)
}

fn set_settings(
    core: &Core,
    record: &mut ClusterRecord,
    values: BTreeMap<String, Option<String>>,
    broker: Option<&String>,
) -> Result<(), Refusal> {
    for (key, given) in values {
        let (value, instead_of) = core.meta.live_config.check(&key, given.as_deref()).map_err(settings::refusal)?;
        // A value for all brokers replaces those for single ones.
        record.settings.retain(|other| other.key != key || (broker.is_some() && other.broker.as_ref() != broker));
        if let (Some(value), Some(given)) = (value, given) {
            let (broker, change) = (broker.cloned(), record.changes);
            record.settings.push(ClusterSetting { key, value, given, broker, instead_of, change });
        }
    }
    limits::check(record.settings.len(), MAX_SETTINGS, "settings of the cluster")
}

fn choose_quota(core: &Core, record: &mut ClusterRecord, subject: &Subject, chosen: Option<&str>) {
    for (name, set) in &mut record.sets {
        let version = set.quotas.remove(subject);
        if chosen == Some(name) && version.is_some() {
            core.meta.quotas.put(subject, version);
        }
    }
}

fn join(core: &Core, record: &mut ClusterRecord, groups: Vec<String>, own: Option<QuotaTable>) -> Result<(), Refusal> {
    let name = groups.first().ok_or_else(|| invalid("a set needs a replica group".to_owned()))?.clone();
    if let Some(set) = record.sets.get_mut(&name) {
        set.groups = groups;
        return Ok(());
    }
    limits::check(record.sets.len() + 1, MAX_SETS, "sets of nodes")?;
    let mut quotas = QuotaTable::new();
    if let Some(own) = own {
        let of_cluster = core.meta.quotas.all();
        for subject in own.keys().chain(of_cluster.keys()).collect::<BTreeSet<_>>() {
            if own.get(subject) != of_cluster.get(subject) {
                quotas.insert(subject.clone(), own.get(subject).cloned().unwrap_or_default());
            }
        }
    }
    record.sets.insert(name, AdditionalSet { groups, quotas });
    Ok(())
}
