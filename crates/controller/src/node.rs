//! One controller: it watches the masters and, while it leads, replaces those that fail.

use std::sync::Arc;
use std::time::Duration;

use parking_lot::{Mutex, MutexGuard};
use rocketmq_codec::{Refusal, request_code};
use rocketmq_remoting::task::{boxed, spawn};
use tokio::runtime::Handle;
use tokio::sync::Notify;

use crate::election::{Chooser, Election};
use crate::liveness::Liveness;
use crate::raft::Consensus;
use crate::requests::{in_sync_body, master_header};
use crate::state::Group;
use crate::superseded::Superseded;
use crate::{Event, OnEvent};

/// While a master is missing, late or impaired, and while all are fit.
const MIN_SCAN_INTERVAL: Duration = Duration::from_millis(50);
const MAX_SCAN_INTERVAL: Duration = Duration::from_millis(500);
const BALANCE_INTERVAL: Duration = Duration::from_millis(200);
/// A follower only looks whether it has become the leader.
const FOLLOWER_BALANCE_INTERVAL: Duration = Duration::from_secs(1);
const NOTIFY_TIMEOUT: Duration = Duration::from_secs(3);

pub(crate) struct Node {
    pub(crate) consensus: Arc<Consensus>,
    pub(crate) on_event: OnEvent,
    pub(crate) superseded: Superseded,
    liveness: Mutex<Liveness>,
    broker_lost: Notify,
}

impl Node {
    pub(crate) fn start(
        consensus: Arc<Consensus>,
        superseded: Superseded,
        on_event: OnEvent,
        runtime: &Handle,
    ) -> Arc<Self> {
        let node =
            Arc::new(Self { consensus, on_event, superseded, liveness: Mutex::default(), broker_lost: Notify::new() });
        runtime.spawn(boxed(Arc::clone(&node).watch_masters()));
        runtime.spawn(boxed(Arc::clone(&node).move_masters()));
        node
    }

    pub(crate) fn liveness(&self) -> MutexGuard<'_, Liveness> {
        let (mut liveness, now) = (self.liveness.lock(), self.consensus.time.read());
        liveness.advance(now.real);
        liveness.discount(now.paused);
        liveness
    }

    pub(crate) fn disconnected(&self, connection: u64) {
        self.consensus.disconnected(connection);
        if self.liveness().disconnected(connection) {
            self.broker_lost.notify_one();
        }
    }

    /// Takes a decision about `group` with the heartbeats of this moment.
    pub(crate) fn decide<T>(&self, broker_name: &str, group: &Group, decision: impl FnOnce(&Election<'_>) -> T) -> T {
        decision(&Election { broker_name, group, liveness: &self.liveness() })
    }

    /// Makes `id` the master, unless the group has changed since `before`, and notifies the replicas.
    pub(crate) async fn promote(
        &self,
        broker_name: &str,
        before: &Group,
        id: i64,
        chooser: Chooser,
    ) -> Result<Group, Refusal> {
        self.prepare_hand_over(broker_name, before).await;
        let (change, remark, is_failover) = self.decide(broker_name, before, |election| {
            (election.elect(id, chooser), election.remark(id), election.is_failover(id, chooser))
        });
        let group = self.consensus.write(broker_name, change).await?;
        let event = if is_failover { Event::Problem } else { Event::Change };
        (self.on_event)(event(format!(
            "{broker_name}: elected replica {id} at {} as master of epoch {}{remark}",
            group.master_address().unwrap_or_default(),
            group.epochs.master,
        )));
        self.notify(&group);
        Ok(group)
    }

    /// Only a shortcut: brokers also poll for their role.
    pub(crate) fn notify(&self, group: &Group) {
        for replica in group.replicas.values() {
            let header = master_header(group);
            let (peers, address, body) =
                (Arc::clone(&self.consensus.peers), replica.address.clone(), in_sync_body(group));
            spawn(async move {
                let _ = peers
                    .client
                    .invoke(&address, request_code::NOTIFY_BROKER_ROLE_CHANGED, &header, &body, NOTIFY_TIMEOUT)
                    .await;
            });
        }
    }

    fn successor(&self, broker_name: &str, group: &Group) -> Option<i64> {
        self.decide(broker_name, group, |election| election.successor())
    }

    /// A follower judges the masters too, so that it fails over at once when it becomes the leader.
    fn scan_interval(&self) -> Duration {
        let quiet_for = self.consensus.storage.read(|state| {
            state.groups.iter().map(|(name, group)| self.decide(name, group, |election| election.quiet_for())).min()
        });
        quiet_for.unwrap_or(MAX_SCAN_INTERVAL).clamp(MIN_SCAN_INTERVAL, MAX_SCAN_INTERVAL)
    }

    async fn watch_masters(self: Arc<Self>) {
        loop {
            let _ = tokio::time::timeout(self.scan_interval(), self.broker_lost.notified()).await;
            if !self.consensus.believes_it_leads() {
                continue;
            }
            let failed: Vec<_> = self.consensus.storage.read(|state| {
                let failed = state.groups.iter().filter(|(name, group)| self.successor(name, group).is_some());
                failed.map(|(name, _)| name.clone()).collect()
            });
            // A failure means that the group or the leader has changed. The next scan starts over.
            futures_util::future::join_all(failed.iter().map(|name| self.fail_over(name))).await;
        }
    }

    async fn fail_over(&self, broker_name: &str) -> Result<(), Refusal> {
        let group = self.consensus.group(broker_name).await?;
        if let Some(id) = self.successor(broker_name, &group) {
            self.promote(broker_name, &group, id, Chooser::Controller).await?;
        }
        Ok(())
    }

    /// Moves one master at a time, so that clients can retry on the other groups. It is a task of its own, because no failover
    /// may wait for a planned move.
    async fn move_masters(self: Arc<Self>) {
        loop {
            let pause = if self.consensus.follows_a_leader() { FOLLOWER_BALANCE_INTERVAL } else { BALANCE_INTERVAL };
            tokio::time::sleep(pause).await;
            if !self.consensus.believes_it_leads() {
                continue;
            }
            let due = self.consensus.storage.read(|state| {
                let mut groups = state.groups.iter();
                groups.find(|(name, group)| self.planned_successor(name, group).is_some()).map(|(name, _)| name.clone())
            });
            if let Some(name) = due {
                // A failure means that the group or the leader has changed. The next round starts over.
                let _ = self.move_as_planned(&name).await;
            }
        }
    }

    fn planned_successor(&self, broker_name: &str, group: &Group) -> Option<i64> {
        self.decide(broker_name, group, |election| election.planned_successor())
    }

    /// Reading the group confirms that this controller leads, so that one that was replaced does not disturb a master.
    async fn move_as_planned(&self, broker_name: &str) -> Result<(), Refusal> {
        let group = self.consensus.group(broker_name).await?;
        if let Some(id) = self.planned_successor(broker_name, &group) {
            self.promote(broker_name, &group, id, Chooser::Controller).await?;
        }
        Ok(())
    }
}
