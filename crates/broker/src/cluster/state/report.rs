//! The keeper's report on a change: how each replica stands with it.
//!
//! The caller could not always find that out. It may have changed its own password, or may not reach the slaves.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use futures_util::StreamExt;
use futures_util::future::join_all;
use futures_util::stream::FuturesUnordered;
use rocketmq_codec::operation::Operation;
use rocketmq_codec::response_code;
use rocketmq_remoting::Client;
use serde::Serialize;

use super::ClusterState;
use super::members::Member;
use super::protocol::{IS_CURRENT, send};
use super::serve::Response;
use crate::cluster::calls::{Attempt, level_of, parsed, replicas_at};

/// For a replica that its controller takes for dead, so that it does not hold up every change.
const DEAD_TIMEOUT: Duration = Duration::from_millis(500);
/// A little longer than a node tries to get the state.
const LIVE_TIMEOUT: Duration = Duration::from_secs(3);
/// With less, a healthy replica would be blamed for the time that the confirmation has taken.
const MIN_TIME: Duration = Duration::from_millis(400);

#[derive(Serialize)]
#[serde(rename_all = "camelCase", tag = "standing")]
#[cfg_attr(feature = "typescript", derive(ts_rs::TS))]
enum Standing {
    Current,
    /// Apache's broker, which copies nothing.
    Foreign,
    Outdated,
    Unknown {
        error: String,
    },
    /// It is down, and its broker does not follow the keeper.
    Unreached,
}

#[derive(Serialize)]
#[cfg_attr(feature = "typescript", derive(ts_rs::TS), ts(rename = "ReplicaStanding"))]
struct Line {
    #[serde(flatten)]
    replica: Member,
    #[serde(flatten)]
    standing: Standing,
}

/// How each replica stands with a change.
#[derive(Serialize)]
#[cfg_attr(feature = "typescript", derive(ts_rs::TS), ts(rename = "ChangeReport"))]
pub struct Report {
    /// The names of the replica groups that follow the keeper, and its own.
    groups: Vec<String>,
    replicas: Vec<Line>,
}

impl ClusterState {
    /// Has all replicas fetch the state, waits for them until the uptime `deadline`, and returns the report as JSON.
    ///
    /// # Errors
    /// A replica does not accept this node, or too little time is left. The caller then has to ask them.
    pub(crate) async fn report(self: &Arc<Self>, controllers: &Client, deadline: Duration) -> Attempt<Vec<u8>> {
        let (client, members) = (self.client()?, self.members(controllers).await);
        let mut replicas = members.replicas;
        if replicas.is_empty() && self.core.config().replication.is_enabled() {
            replicas = self.registered_replicas(&client).await?;
        }
        // A replaced machine leaves a dead replica at the address of a live one.
        replicas.sort_by_key(|replica| replica.is_alive);
        let by_address: BTreeMap<_, _> = replicas.into_iter().map(|it| (it.address.clone(), it)).collect();
        let (followers, separate): (Vec<_>, Vec<_>) =
            by_address.into_values().partition(|replica| members.groups.contains(&replica.broker_name));

        let mut digests = Response::default();
        digests.add("epoch", self.own_epoch());
        self.add_digests(&mut digests, self.access.own_user().cloned().map(Arc::new)).await?;
        let time = deadline.saturating_sub(self.core.connection_clock().uptime());
        if time < MIN_TIME {
            return Err("too little time is left".into());
        }
        let fields: Vec<_> = digests.fields.iter().map(|(key, value)| (&**key, &**value)).collect();
        let standings = join_all(followers.iter().map(|it| self.standing_of(it, &client, &fields, time)));
        let (standings, ()) = tokio::join!(standings, self.wait_for_routes());

        let mut replicas = Vec::new();
        for (replica, standing) in followers.into_iter().zip(standings) {
            replicas.push(Line { replica, standing: standing? });
        }
        let unreached = separate.into_iter().filter(|replica| !replica.is_alive);
        replicas.extend(unreached.map(|replica| Line { replica, standing: Standing::Unreached }));
        Ok(serde_json::to_vec(&Report { groups: members.groups, replicas })?)
    }

    /// With fixed roles no controller knows the replicas.
    async fn registered_replicas(&self, client: &Client) -> Attempt<Vec<Member>> {
        let config = Arc::clone(&self.core.config());
        if config.replication.controller_mode {
            return Err("no controller has named the replicas".into());
        }
        let groups = [self.own_group()];
        let mut lists: FuturesUnordered<_> =
            config.namesrv_addrs.iter().map(|address| replicas_at(client, address, &groups)).collect();
        while let Some(list) = lists.next().await {
            if let Some(addresses) = list {
                let member = |address| Member { broker_name: self.own_group(), address, is_alive: true };
                return Ok(addresses.into_iter().map(member).collect());
            }
        }
        Err("no name server has named the replicas".into())
    }

    async fn standing_of(
        &self,
        replica: &Member,
        client: &Client,
        fields: &[(&str, &str)],
        time: Duration,
    ) -> Attempt<Standing> {
        if self.own_addresses().contains(&replica.address) {
            return Ok(Standing::Current);
        }
        let timeout = time.min(if replica.is_alive { LIVE_TIMEOUT } else { DEAD_TIMEOUT });
        let response = match send(client, &replica.address, Operation::CompareState, fields, timeout).await {
            Ok(response) => response,
            Err(cause) => return Ok(Standing::Unknown { error: format!("the keeper does not reach it: {cause}") }),
        };
        match response.code {
            response_code::SUCCESS => {}
            response_code::SERVICE_NOT_AVAILABLE => {
                return Ok(Standing::Unknown { error: response.remark.unwrap_or_default() });
            }
            code => return Err(format!("{} has refused this node with code {code}", replica.address).into()),
        }
        let Some(level) = level_of(&response) else { return Ok(Standing::Foreign) };
        if let Err(cause) = level.check() {
            return Ok(Standing::Unknown { error: cause.to_string() });
        }
        Ok(if parsed(&response, IS_CURRENT) == Some(true) { Standing::Current } else { Standing::Outdated })
    }
}
