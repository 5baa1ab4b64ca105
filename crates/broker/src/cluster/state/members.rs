//! Which brokers follow the keeper and where sets differ, for the result of a change and for `doctor`.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use futures_util::StreamExt;
use futures_util::stream::FuturesUnordered;
use rocketmq_broker_core::ops::admin::cluster;
use rocketmq_codec::body::ReplicasInfo;
use rocketmq_remoting::Client;
use serde::Serialize;

use super::ClusterState;
use crate::cluster::survey::{KnownGroups, all_groups_at};

/// For each of two requests, which together are shorter than a node waits that has passed the request on.
const CONTROLLER_TIMEOUT: Duration = Duration::from_millis(300);

/// A replica as the controller knows it, which unlike a name server also knows those that are down.
#[derive(Debug, Clone, Serialize)]
#[serde(rename_all = "camelCase")]
#[cfg_attr(feature = "typescript", derive(ts_rs::TS))]
pub(super) struct Member {
    pub(super) broker_name: String,
    pub(super) address: String,
    pub(super) is_alive: bool,
}

#[derive(Serialize)]
#[cfg_attr(feature = "typescript", derive(ts_rs::TS))]
struct Difference {
    /// Such as `User:shop` or `Quota:Topic:Orders`.
    entry: String,
    set: String,
}

/// The replica groups and replicas of a cluster, as its keeper knows them.
#[derive(Serialize)]
#[cfg_attr(feature = "typescript", derive(ts_rs::TS))]
pub struct Members {
    /// The names of all replica groups that follow, and the keeper's.
    pub(super) groups: Vec<String>,
    /// The name of its set, for each group of an additional node set.
    sets: BTreeMap<String, String>,
    /// Also those of groups that do not follow, such as a set that has yet to join.
    pub(super) replicas: Vec<Member>,
    differences: Vec<Difference>,
}

impl ClusterState {
    /// `client` signs for the controllers. If none of them responds, the replicas are those that were known last.
    pub(super) async fn members(&self, client: &Client) -> Members {
        let sets = cluster::with_record(&self.core, |record| record.sets.clone());
        let mut groups = self.own_groups();
        let difference = |entry, set: &str| Difference { entry, set: set.to_owned() };
        let users = self.access.users();
        let mut differences: Vec<_> =
            users.differences().map(|(name, set)| difference(format!("User:{name}"), set)).collect();
        drop(users);
        let mut set_of_group = BTreeMap::new();
        for (name, set) in sets {
            set_of_group.extend(set.groups.iter().map(|group| (group.clone(), name.clone())));
            groups.extend(set.groups);
            differences.extend(set.quotas.keys().map(|subject| difference(format!("Quota:{subject}"), &name)));
        }
        if let Some(replicas) = self.ask_for_replicas(client).await {
            *self.members.lock() = replicas;
        }
        Members { groups, sets: set_of_group, replicas: self.members.lock().clone(), differences }
    }

    /// The replicas of all groups. Without a leader they are those that any controller lists, and all count as alive.
    pub(super) async fn ask_for_replicas(&self, client: &Client) -> Option<Vec<Member>> {
        let controllers = self.core.config().replication.controllers.clone();
        let mut responses: FuturesUnordered<_> =
            controllers.iter().map(|address| all_groups_at(client, address, CONTROLLER_TIMEOUT)).collect();
        let mut listed = BTreeSet::new();
        while let Some(response) = responses.next().await {
            match response {
                Some(KnownGroups::Described(groups)) => {
                    return Some(groups.into_values().flat_map(members_of).collect());
                }
                Some(KnownGroups::Listed(groups)) => {
                    for (name, addresses) in groups {
                        listed.extend(addresses.into_iter().map(|address| (name.clone(), address)));
                    }
                }
                None => {}
            }
        }
        let member = |(broker_name, address)| Member { broker_name, address, is_alive: true };
        (!listed.is_empty()).then(|| listed.into_iter().map(member).collect())
    }
}

fn members_of(group: ReplicasInfo) -> impl Iterator<Item = Member> {
    let replicas = group.in_sync_replicas.into_iter().chain(group.not_in_sync_replicas);
    replicas.map(|it| Member { broker_name: it.broker_name, address: it.broker_address, is_alive: it.alive })
}
