//! When a node that is being drained may stop. The controller moves its masters, and the drain mostly waits for that.
//!
//! [`Drain`] makes the decisions, without I/O. A node uses it before its own stop, and the `drain` command from
//! outside.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use rocketmq_broker::{Broker, DrainReport};
use rocketmq_codec::body::{ReplicaIdentity, ReplicasInfo};
use rocketmq_env::{Clock, sleep, sleep_until};

use crate::error::NodeError;

/// The pause between two looks at the cluster.
const POLL: Duration = Duration::from_millis(100);
/// With the shutdown after it, this fits into the 10 s that Docker allows by default.
const HAND_OVER_TIMEOUT: Duration = Duration::from_secs(5);
/// A controller that has not learned of the drain by then is Apache's.
const CONTROLLER_PATIENCE: Duration = Duration::from_secs(3);
/// For a node that cannot tell which clients it has: Apache's refresh their routes every 30 s.
const ROUTE_REFRESH: Duration = Duration::from_secs(32);

/// One look at a node and at its controllers.
#[derive(Debug)]
pub struct DrainState {
    /// Of the node's brokers, as the controller knows them.
    pub addresses: Vec<String>,
    /// The replica groups of which the node believes that it is the master.
    pub leads: Vec<String>,
    /// For how long clients may still send to the node; `None` if it does not know the request for a drain.
    pub clients_need: Option<Duration>,
    /// The node's replica groups by their names. Empty if no controller leads.
    pub groups: BTreeMap<String, ReplicasInfo>,
}

/// What has become of the masters of a drained node, by broker name.
#[derive(Debug)]
pub struct Drained {
    /// Other nodes lead these now.
    pub handed_over: Vec<String>,
    /// No other replica can take these over, so their sends fail while the node is down.
    pub kept: Vec<String>,
}

/// An election that the drain has to ask for, because the controller does not move the role by itself.
#[derive(Debug)]
pub struct HandOver {
    /// Of the replica group.
    pub broker_name: String,
    /// The id of the replica to elect.
    pub to: i64,
}

/// What follows from one look.
#[derive(Debug)]
pub enum DrainStep {
    /// The drain has to look again.
    Wait {
        /// Continues the words "waiting for".
        awaited: String,
        /// To ask for first.
        hand_over: Option<HandOver>,
    },
    /// The node may stop.
    Done(Drained),
}

impl DrainStep {
    fn wait_for(awaited: impl Into<String>) -> Self {
        Self::Wait { awaited: awaited.into(), hand_over: None }
    }
}

/// The move of a node's masters and clients, from one look at the cluster to the next.
#[derive(Debug, Default)]
pub struct Drain {
    /// The replica groups that the node has led during the drain.
    led: BTreeSet<String>,
    /// When the node last led a group that another replica could take over.
    last_led: Option<Duration>,
    /// By broker name and id, the replicas that have been complete during the drain.
    complete: BTreeSet<(String, i64)>,
}

impl Drain {
    /// Decides by a look that was taken `elapsed` after the drain began.
    pub fn step(&mut self, state: &DrainState, elapsed: Duration) -> DrainStep {
        self.led.extend(state.leads.iter().cloned());
        for (name, group) in &state.groups {
            let complete = replicas(group).filter(|replica| replica.is_complete());
            self.complete.extend(complete.map(|replica| (name.clone(), replica.identity.broker_id)));
        }
        if state.groups.is_empty() {
            return self.done(state.leads.clone());
        }
        let mut kept = Vec::new();
        for (name, group) in &state.groups {
            let master = replicas(group).find(|replica| Some(replica.identity.broker_id) == group.master_broker_id);
            let Some(Replica { identity: master, .. }) = master else { continue };
            let is_own = |replica: &ReplicaIdentity| state.addresses.contains(&replica.broker_address);
            let others: Vec<_> = replicas(group).filter(|it| it.identity.alive && !is_own(it.identity)).collect();
            let another_master = format!("another master of {name}");
            if is_own(master) {
                self.led.insert(name.clone());
                if !others.iter().any(Replica::can_take_over) {
                    kept.push(name.clone());
                    continue;
                }
                self.last_led = Some(elapsed);
                let must_ask = !master.draining && (state.clients_need.is_none() || elapsed > CONTROLLER_PATIENCE);
                let successor = others.iter().find(|it| must_ask && it.is_in_sync && it.can_take_over());
                let hand_over = successor.map(|it| HandOver { broker_name: name.clone(), to: it.identity.broker_id });
                return DrainStep::Wait { awaited: another_master, hand_over };
            }
            if !master.alive {
                continue;
            }
            if state.leads.contains(name) {
                return DrainStep::wait_for(another_master);
            }
            let was_complete =
                |replica: &Replica<'_>| self.complete.contains(&(name.clone(), replica.identity.broker_id));
            if let Some(joining) = others.iter().find(|replica| !replica.is_in_sync && was_complete(replica)) {
                let address = &joining.identity.broker_address;
                return DrainStep::wait_for(format!("{address} to be in sync with the master of {name}"));
            }
        }
        let has_clients = match state.clients_need {
            Some(need) => !need.is_zero(),
            None => self.last_led.is_some_and(|last_led| elapsed < last_led + ROUTE_REFRESH),
        };
        if kept.is_empty() && has_clients {
            return DrainStep::wait_for("Apache's clients to refresh their routes");
        }
        self.done(kept)
    }

    fn done(&self, kept: Vec<String>) -> DrainStep {
        let handed_over = self.led.iter().filter(|name| !kept.contains(name)).cloned().collect();
        DrainStep::Done(Drained { handed_over, kept })
    }
}

struct Replica<'a> {
    identity: &'a ReplicaIdentity,
    is_in_sync: bool,
}

impl Replica<'_> {
    /// Right after an election the slaves are only eligible. Apache's controller knows only the in-sync set.
    fn is_complete(&self) -> bool {
        self.identity.eligible.unwrap_or(self.is_in_sync)
    }

    fn can_take_over(&self) -> bool {
        let ReplicaIdentity { impaired, wrong_clock, draining, .. } = *self.identity;
        self.is_complete() && (!impaired || wrong_clock) && !draining
    }
}

fn replicas(group: &ReplicasInfo) -> impl Iterator<Item = Replica<'_>> {
    let members = group.in_sync_replicas.iter().map(|identity| Replica { identity, is_in_sync: true });
    members.chain(group.not_in_sync_replicas.iter().map(|identity| Replica { identity, is_in_sync: false }))
}

/// Drains the node of these named `brokers` over their own links, so it needs no connection and no user.
pub(crate) async fn before_stop(
    brokers: &[(String, Broker)],
    clock: &Arc<dyn Clock>,
    clients_timeout: Duration,
    mut on_waiting: impl FnMut(&str),
) -> Result<Drained, NodeError> {
    let Some((_, first)) = brokers.first() else { return Ok(Drained { handed_over: Vec::new(), kept: Vec::new() }) };
    let (began, mut drain) = (clock.uptime(), Drain::default());
    let (mut limit, mut reported) = (HAND_OVER_TIMEOUT, "the controllers".to_owned());
    loop {
        // A controller that hangs holds up each look for seconds, which must not extend the stop.
        let report = tokio::select! {
            biased;
            report = first.drain() => report,
            () = sleep_until(clock, began + limit) => return Err(NodeError::NotDrained { waited: limit, awaited: reported }),
        };
        let elapsed = clock.uptime() - began;
        let awaits_leader = report.awaits_leader;
        let state = state_of(report, elapsed < clients_timeout);
        let step = match awaits_leader {
            true => DrainStep::wait_for("the controllers to elect a leader"),
            false => drain.step(&state, elapsed),
        };
        let (awaited, hand_over) = match step {
            DrainStep::Done(drained) => return Ok(drained),
            DrainStep::Wait { awaited, hand_over } => (awaited, hand_over),
        };
        if let Some(HandOver { broker_name, to }) = hand_over
            && let Some((_, broker)) = brokers.iter().find(|(name, _)| *name == broker_name)
        {
            broker.hand_over(to).await?;
        }
        let serves_clients = state.leads.is_empty() && state.clients_need != Some(Duration::ZERO);
        limit = if serves_clients { clients_timeout + HAND_OVER_TIMEOUT } else { HAND_OVER_TIMEOUT };
        if elapsed >= limit {
            return Err(NodeError::NotDrained { waited: elapsed, awaited });
        }
        if awaited != reported {
            on_waiting(&awaited);
            reported = awaited;
        }
        sleep(clock, POLL).await;
    }
}

fn state_of(DrainReport { node, groups, .. }: DrainReport, waits_for_clients: bool) -> DrainState {
    let clients_need_ms = if waits_for_clients { node.clients_need_ms } else { 0 };
    DrainState {
        addresses: node.replicas.iter().map(|replica| replica.address.clone()).collect(),
        leads: node.replicas.into_iter().filter(|replica| replica.is_master).map(|it| it.broker_name).collect(),
        clients_need: Some(Duration::from_millis(clients_need_ms)),
        groups,
    }
}
