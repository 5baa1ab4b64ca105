//! When a node fetches the state, and from whom: once a second over any chain of links that works, and as a slave of
//! the keeper before it acknowledges the record of a change.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use futures_util::StreamExt;
use futures_util::stream::FuturesUnordered;
use rocketmq_broker_core::meta::cluster::Origin;
use rocketmq_broker_core::ops::admin::cluster::{self, is_routed};
use rocketmq_broker_core::role::slave::Named;
use rocketmq_codec::operation::Operation;
use rocketmq_env::sleep;
use rocketmq_remoting::{Client, OwnedCommand};

use super::ClusterState;
use super::copy::{Path, Source};
use super::protocol::is_member;
use crate::cluster::calls::{Attempt, replicas_at};
use crate::cluster::master_location::Place;

const INTERVAL: Duration = Duration::from_secs(1);
/// Between the rounds of a node that keeps clients waiting.
const SHORT_INTERVAL: Duration = Duration::from_millis(200);
/// How long a comparison waits for the keeper's state, and how often it looks.
const CATCH_UP_PATIENCE: Duration = Duration::from_secs(2);
const CATCH_UP_POLL: Duration = Duration::from_millis(10);
/// Together with the wait for the state it is shorter than a client's timeout.
const ROUTE_PATIENCE: Duration = Duration::from_millis(500);

/// What a slave's open link leads to.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Master {
    Native,
    /// Apache's broker, or one whose main port is unknown.
    Foreign,
}

/// A slave's open link to its master.
pub(in crate::cluster) struct Link<'a>(&'a ClusterState);

impl Drop for Link<'_> {
    fn drop(&mut self) {
        *self.0.link.lock() = None;
    }
}

impl ClusterState {
    /// Follows until it is dropped. A failure is no stall: the node goes on with the state that it has.
    /// `controllers` signs for the controllers.
    pub(crate) async fn run(self: Arc<Self>, client: Arc<Client>, controllers: Arc<Client>) {
        tokio::join!(self.follow(&client), self.list_relays(&client), self.raise_checks(&client, &controllers));
    }

    async fn follow(self: &Arc<Self>, client: &Client) {
        loop {
            let interval = if cluster::is_awaited(&self.core) { SHORT_INTERVAL } else { INTERVAL };
            tokio::select! {
                () = self.wake.notified() => {}
                () = sleep(self.core.connection_clock(), interval) => {}
            }
            let number = self.rounds_started.fetch_add(1, Ordering::AcqRel) + 1;
            let outcome = self.round(client).await;
            match outcome {
                Ok(()) => self.last_successful_round.store(number, Ordering::Release),
                Err(cause) => tracing::trace!(%cause, "the cluster's state was not fetched"),
            }
        }
    }

    async fn round(self: &Arc<Self>, client: &Client) -> Attempt {
        if self.core.is_master() && self.has_to_join() {
            return self.join_or_report(client).await;
        }
        // A master looks for a successor that it has not been told of only to stop accepting revoked users.
        let may_be_replaced = self.core.config().replication.controller_mode && self.authenticates();
        if self.is_keeper() && !may_be_replaced {
            return Err("this is the keeper".into());
        }
        let link = *self.link.lock();
        if link == Some(Master::Foreign) || (link.is_none() && !self.core.config().replication.controller_mode) {
            return Err("this slave has no master that keeps the state".into());
        }
        let known = self.source.lock().clone();
        let mut found = match known {
            Some(address) => self.digests_at(client, address).await,
            None => None,
        };
        if found.is_none() {
            *self.source.lock() = None;
            found = self.search(client).await;
        }
        let (address, digests) = found.ok_or("no link leads to the keeper")?;
        *self.source.lock() = Some(address.clone());
        if self.core.is_master() && self.is_in_additional_set() && !is_member(&digests) {
            return self.join_or_report(client).await;
        }
        self.copy(&Source { client, address: &address, path: Path::Any }, &digests).await?;
        self.report_groups().await
    }

    /// Asks the masters and all replicas that a name server knows or knew, and takes the first that reaches the keeper.
    async fn search(&self, client: &Client) -> Option<(String, OwnedCommand)> {
        let config = Arc::clone(&self.core.config());
        let mut groups = vec![self.own_group()];
        let mut addresses = Vec::new();
        if let Place::At(master) = self.master.place() {
            addresses.push(master.to_string());
        }
        if self.is_in_additional_set() || (self.is_new && self.has_to_join()) {
            let named = self.named.lock().clone();
            groups.push(named.as_ref().map_or_else(|| self.keeper(), |named| named.group.clone()));
            addresses.extend(named.and_then(|named| named.address));
        }
        addresses.extend(self.relays.lock().keys().cloned());
        let mut lists: FuturesUnordered<_> =
            config.namesrv_addrs.iter().map(|address| replicas_at(client, address, &groups)).collect();
        let mut asked = BTreeSet::from([self.own_address()]);
        let mut responses = FuturesUnordered::new();
        loop {
            for address in std::mem::take(&mut addresses) {
                if asked.insert(address.clone()) {
                    responses.push(self.digests_at(client, address));
                }
            }
            tokio::select! {
                Some(found) = responses.next() => if found.is_some() { return found },
                Some(listed) = lists.next() => addresses = listed.unwrap_or_default(),
                else => return None,
            }
        }
    }

    /// The address, and the digests of the keeper's current master if it can be reached there.
    async fn digests_at(&self, client: &Client, address: String) -> Option<(String, OwnedCommand)> {
        let digests = self
            .request(&Source { client, address: &address, path: Path::Any }, Operation::GetStateDigests, &[])
            .await
            .ok()?;
        Some((address, digests))
    }

    /// Whether this node may take the state from the master `origin`, which decides whose users the node trusts.
    /// `is_member` says that this master counts the node's set among those that follow it.
    pub(super) fn accepts(&self, origin: &Origin, is_member: bool, path: Path) -> bool {
        let is_replaced = origin.epoch < self.followed_epoch(&origin.group);
        if is_replaced {
            return false;
        }
        let is_of_own_set = origin.group == self.own_group();
        match path {
            Path::OwnMaster if is_of_own_set || !is_member => !self.is_in_additional_set(),
            Path::OwnMaster => self.accepts_other_set(origin, is_member),
            Path::Any if origin.cluster != self.cluster() => false,
            Path::Any if is_of_own_set => self.accepts_own_set(origin),
            Path::Any => self.accepts_other_set(origin, is_member),
        }
    }

    /// Only an additional node set follows another set's master, and none from before the one that the controllers have
    /// named.
    fn accepts_other_set(&self, origin: &Origin, is_member: bool) -> bool {
        let follows_keeper = self.may_be_in_additional_set() && (is_member || self.is_in_additional_set());
        let named_epoch = self.named.lock().as_ref().map_or(0, |named| named.epoch);
        follows_keeper && origin.epoch >= named_epoch
    }

    /// For a master of this node's own set that a search has found. A master that was replaced while it could not reach
    /// the controllers finds its successor here.
    fn accepts_own_set(&self, origin: &Origin) -> bool {
        if self.is_in_additional_set() {
            return false;
        }
        // A store that has copied nothing yet may turn out to be of another history, and then keeps its state.
        let has_history = self.own_epoch() > 0 || self.link.lock().is_some();
        if !has_history {
            return false;
        }
        if self.core.is_master() { origin.epoch > self.own_epoch() } else { origin.epoch >= self.own_epoch() }
    }

    /// To be held by a slave of the first replica group while its log is known to be a copy of its master's.
    pub(in crate::cluster) fn link(&self, is_native: bool) -> Link<'_> {
        *self.link.lock() = Some(if is_native { Master::Native } else { Master::Foreign });
        self.wake.notify_one();
        Link(self)
    }

    /// Fetches what has changed from this slave's own master, or without `changes` all that differs.
    pub(in crate::cluster) async fn fetch_from_master(
        self: &Arc<Self>,
        client: &Client,
        address: &str,
        changes: Option<Named>,
    ) -> Attempt {
        let source = Source { client, address, path: Path::OwnMaster };
        match changes {
            // A quota comes with its record.
            Some(Named { users, has_shared_state: false }) => self.copy_users(&source, users).await,
            _ => self.copy(&source, &self.request(&source, Operation::GetStateDigests, &[]).await?).await,
        }
    }

    /// Waits for a moment until `is_done` holds, or a round that has begun after this call has succeeded. Returns
    /// whether it has come to that.
    pub(super) async fn wait_for_round<F: Future<Output = bool>>(
        &self,
        min_epoch: i32,
        is_done: impl Fn() -> F,
    ) -> bool {
        let clock = self.core.connection_clock();
        let earlier_rounds = self.rounds_started.load(Ordering::Acquire);
        let deadline = clock.uptime() + CATCH_UP_PATIENCE;
        loop {
            let has_compared = self.last_successful_round.load(Ordering::Acquire) > earlier_rounds;
            if (has_compared && self.followed_epoch(&self.keeper()) >= min_epoch) || is_done().await {
                return true;
            }
            if clock.uptime() >= deadline {
                return false;
            }
            if self.rounds_started.load(Ordering::Acquire) == earlier_rounds {
                self.wake.notify_one();
            }
            sleep(clock, CATCH_UP_POLL).await;
        }
    }

    /// Waits for a moment until clients can get the routes that follow from the state.
    pub(super) async fn wait_for_routes(&self) {
        let clock = self.core.connection_clock();
        let deadline = clock.uptime() + ROUTE_PATIENCE;
        while !self.core.neighbors().iter().chain([&self.core]).all(|core| is_routed(core)) && clock.uptime() < deadline
        {
            sleep(clock, CATCH_UP_POLL).await;
        }
    }

    /// Lets a change that the keeper has confirmed apply on this node, if it can within a moment.
    pub(crate) async fn catch_up(self: &Arc<Self>) {
        self.wait_for_round(0, || std::future::ready(self.is_keeper())).await;
    }
}
