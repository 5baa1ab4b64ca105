//! A node's drain of itself, and the rules by which the `drain` command decides.

use std::time::Duration;

use napi::{Env, Result, Task};
use napi_derive::napi;
use rocketmq_broker::ControllerState;
use rocketmq_codec::body::{ReplicaIdentity, ReplicasInfo};
use rocketmq_server::{Drain, DrainState, DrainStep, Drained};

use crate::callback::Callback;
use crate::failure::failure;
use crate::guard::guard_finalizer;
use crate::server::{Running, stopped};

/// What has become of the masters of a drained node, by broker name.
#[napi(object)]
pub struct NativeDrained {
    /// Other nodes lead these now.
    pub handed_over: Vec<String>,
    /// No other replica can take these over.
    pub kept: Vec<String>,
}

impl From<Drained> for NativeDrained {
    fn from(Drained { handed_over, kept }: Drained) -> Self {
        Self { handed_over, kept }
    }
}

pub struct DrainNode {
    pub(crate) running: Running,
    pub(crate) clients_timeout: Duration,
    pub(crate) on_waiting: Callback<String>,
}

impl Task for DrainNode {
    type Output = Drained;
    type JsValue = NativeDrained;

    fn compute(&mut self) -> Result<Drained> {
        let running = self.running.lock();
        let node = running.as_ref().ok_or_else(stopped)?;
        let drained = node.drain(self.clients_timeout, |awaited| self.on_waiting.call(awaited.to_owned()));
        drained.map_err(|error| failure(&error))
    }

    fn resolve(&mut self, _: Env, drained: Drained) -> Result<NativeDrained> {
        Ok(drained.into())
    }
}

/// A replica, as its controller describes it.
#[napi(object)]
pub struct NativeReplica {
    pub id: i64,
    pub address: String,
    pub alive: bool,
    pub in_sync: bool,
    pub eligible: bool,
    pub impaired: Option<bool>,
    pub wrong_clock: Option<bool>,
    pub draining: Option<bool>,
}

impl From<NativeReplica> for ReplicaIdentity {
    fn from(replica: NativeReplica) -> Self {
        Self {
            broker_id: replica.id,
            broker_address: replica.address,
            alive: replica.alive,
            eligible: Some(replica.eligible),
            impaired: replica.impaired == Some(true),
            wrong_clock: replica.wrong_clock == Some(true),
            draining: replica.draining == Some(true),
            ..Self::default()
        }
    }
}

/// A replica group, as its controller describes it.
#[napi(object)]
pub struct NativeReplicaGroup {
    pub broker_name: String,
    #[napi(ts_type = "NativeReplica | undefined")]
    pub master: Option<NativeReplica>,
    #[napi(ts_type = "readonly NativeReplica[]")]
    pub replicas: Vec<NativeReplica>,
}

impl NativeReplicaGroup {
    fn into_entry(self) -> (String, ReplicasInfo) {
        let mut group = ReplicasInfo { master_broker_id: self.master.map(|master| master.id), ..Default::default() };
        for replica in self.replicas {
            let list = if replica.in_sync { &mut group.in_sync_replicas } else { &mut group.not_in_sync_replicas };
            list.push(replica.into());
        }
        (self.broker_name, group)
    }
}

/// What a node reports about its drain.
#[napi(object)]
pub struct NativeDrainedNode {
    #[napi(ts_type = "readonly string[]")]
    pub addresses: Vec<String>,
    #[napi(ts_type = "readonly string[]")]
    pub leads: Vec<String>,
    #[napi(ts_type = "number | undefined")]
    pub clients_need_ms: Option<i64>,
}

/// What follows from one look at the cluster: either `drained` or `awaited`.
#[napi(object)]
pub struct NativeDrainStep {
    pub drained: Option<NativeDrained>,
    /// Continues the words "waiting for".
    pub awaited: Option<String>,
    /// An election to ask for before the next look.
    pub hand_over: Option<NativeHandOver>,
}

/// Has the replica with the id `to` elected.
#[napi(object)]
pub struct NativeHandOver {
    pub broker_name: String,
    pub to: i64,
}

/// The decisions of one drain, for a caller outside the node.
#[napi(custom_finalize)]
#[derive(Default)]
pub struct NativeDrain {
    drain: Drain,
}

guard_finalizer!(NativeDrain);

#[napi]
impl NativeDrain {
    /// A drain that has seen nothing yet.
    #[napi(catch_unwind, constructor)]
    pub fn new() -> Self {
        Self::default()
    }

    /// Decides by a look that was taken `elapsed_ms` after the drain began. `groups` are those of the node.
    #[napi(catch_unwind)]
    pub fn step(
        &mut self,
        node: NativeDrainedNode,
        groups: Vec<NativeReplicaGroup>,
        elapsed_ms: i64,
    ) -> NativeDrainStep {
        let duration = |ms: i64| Duration::from_millis(ms.unsigned_abs());
        let state = DrainState {
            addresses: node.addresses,
            leads: node.leads,
            clients_need: node.clients_need_ms.map(duration),
            groups: groups.into_iter().map(NativeReplicaGroup::into_entry).collect(),
        };
        match self.drain.step(&state, duration(elapsed_ms)) {
            DrainStep::Done(drained) => {
                NativeDrainStep { drained: Some(drained.into()), awaited: None, hand_over: None }
            }
            DrainStep::Wait { awaited, hand_over } => NativeDrainStep {
                drained: None,
                awaited: Some(awaited),
                hand_over: hand_over.map(|it| NativeHandOver { broker_name: it.broker_name, to: it.to }),
            },
        }
    }
}

/// Whether sends are acknowledged with these members of the in-sync set, which are those of the other nodes.
#[napi(catch_unwind)]
pub fn replicas_suffice(others: Vec<NativeReplica>, min_in_sync: u32) -> bool {
    let others: Vec<_> = others.into_iter().map(ReplicaIdentity::from).collect();
    rocketmq_broker::replicas_suffice(&others, min_in_sync as usize)
}

/// What a controller reports about itself.
#[napi(object)]
pub struct NativeControllerStatus {
    /// Such as `follower`.
    pub state: String,
    /// Whether it belongs to a majority with a leader.
    pub has_quorum: bool,
}

/// Whether the controllers keep their majority if one stops, and `others` are the rest.
#[napi(catch_unwind)]
pub fn controllers_suffice(others: Vec<NativeControllerStatus>) -> bool {
    let states: Vec<_> = others.iter().map(|it| ControllerState::of_status(&it.state, it.has_quorum)).collect();
    rocketmq_broker::controllers_suffice(&states)
}
