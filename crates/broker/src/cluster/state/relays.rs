//! The other nodes that could pass a request on to the keeper. They are listed ahead, because a node that needs one has
//! often lost its links to the name servers too.

use std::collections::BTreeMap;
use std::time::Duration;

use futures_util::future::join_all;
use rocketmq_broker_core::ops::admin::cluster;
use rocketmq_codec::operation::Operation;
use rocketmq_env::sleep;
use rocketmq_remoting::Client;

use super::ClusterState;
use super::protocol::{DIGEST_TIMEOUT, ask};
use crate::cluster::calls::replicas_at;

const INTERVAL: Duration = Duration::from_secs(1);
const MAX_PAUSE: Duration = Duration::from_secs(16);
/// A name server that has just started, or is cut off itself, lists too few nodes.
const KEPT: Duration = Duration::from_secs(600);

/// As many brokers as a name server takes.
const MAX_RELAYS: usize = 10_000;

/// Their addresses, each with the uptime at which it was last listed.
pub(super) type Relays = BTreeMap<String, Duration>;

impl ClusterState {
    /// Lists the nodes of all sets until it is dropped.
    pub(super) async fn list_relays(&self, client: &Client) {
        let clock = self.core.connection_clock();
        let mut listed_groups = Vec::new();
        let mut pause = INTERVAL;
        let mut due = Duration::ZERO;
        let mut has_fetched = self.has_fetched.subscribe();
        while self.core.config().replication.controller_mode {
            let mut groups = cluster::with_record(&self.core, |record| record.sets.keys().cloned().collect::<Vec<_>>());
            groups.push(self.keeper());
            if groups != listed_groups || clock.uptime() >= due {
                // Nodes come in bursts: when a cluster starts, and when a set joins.
                let has_grown = self.add_relays(client, &groups).await || groups != listed_groups;
                pause = if has_grown { INTERVAL } else { MAX_PAUSE.min(pause * 2) };
                due = clock.uptime() + pause;
                listed_groups = groups;
            }
            tokio::select! {
                () = sleep(clock, INTERVAL) => {}
                // Only now a new node knows the other sets.
                Ok(()) = has_fetched.changed() => due = Duration::ZERO,
            }
        }
    }

    /// Returns whether a name server has listed a new one.
    async fn add_relays(&self, client: &Client, groups: &[String]) -> bool {
        let name_servers = self.core.config().namesrv_addrs.clone();
        let lists = join_all(name_servers.iter().map(|address| replicas_at(client, address, groups))).await;
        let mut new = Vec::new();
        for address in lists.into_iter().flatten().flatten() {
            if self.note_relay(&address) {
                new.push(address);
            }
        }
        let now = self.core.connection_clock().uptime();
        self.relays.lock().retain(|_, listed_at| now < *listed_at + KEPT);
        // Of two nodes the later one knows the other first. Its request makes it known there, whatever the response.
        let own = self.own_address();
        let fields = [("via", &*own)];
        let others = new.iter().filter(|address| **address != own);
        join_all(others.map(|address| ask(client, address, Operation::GetStateDigests, &fields, DIGEST_TIMEOUT))).await;
        !new.is_empty()
    }

    /// Returns whether it is new.
    pub(super) fn note_relay(&self, address: &str) -> bool {
        let mut relays = self.relays.lock();
        if relays.len() >= MAX_RELAYS && !relays.contains_key(address) {
            return false;
        }
        relays.insert(address.to_owned(), self.core.connection_clock().uptime()).is_none()
    }
}
