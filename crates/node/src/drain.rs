//! A node's drain of itself, and the rule by which any drain decides whether its node can be spared.

use napi::bindgen_prelude::Buffer;
use napi::{Env, Result, Task};
use napi_derive::napi;
use rocketmq_broker::{Broker, ControllerState};
use rocketmq_codec::body::ReplicaIdentity;
use rocketmq_codec::json;

use crate::failure::failure;
use crate::server::{Running, stopped};

pub struct DrainNode {
    pub(crate) running: Running<Broker>,
}

impl Task for DrainNode {
    type Output = Vec<u8>;
    type JsValue = Buffer;

    fn compute(&mut self) -> Result<Vec<u8>> {
        let running = self.running.lock();
        let (broker, threads) = running.as_ref().ok_or_else(stopped)?;
        Ok(json::to_vec_strict(&threads.wait_for(broker.drain())?))
    }

    fn resolve(&mut self, _: Env, report: Vec<u8>) -> Result<Buffer> {
        Ok(report.into())
    }
}

pub struct HandOver {
    pub(crate) running: Running<Broker>,
    pub(crate) to: i64,
}

impl Task for HandOver {
    type Output = ();
    type JsValue = ();

    fn compute(&mut self) -> Result<()> {
        let running = self.running.lock();
        let (broker, threads) = running.as_ref().ok_or_else(stopped)?;
        threads.wait_for(broker.hand_over(self.to))?.map_err(|error| failure(&error))
    }

    fn resolve(&mut self, _: Env, (): ()) -> Result<()> {
        Ok(())
    }
}

/// A member of an in-sync set.
#[napi(object)]
pub struct NativeMember {
    /// Whether its heartbeats arrive.
    pub alive: bool,
    /// Whether its node is about to stop.
    pub draining: Option<bool>,
}

/// Whether sends are acknowledged with these members of the in-sync set, which are those of the other nodes.
#[napi(catch_unwind)]
pub fn replicas_suffice(others: Vec<NativeMember>, min_in_sync: u32) -> bool {
    let identity = |NativeMember { alive, draining }| ReplicaIdentity {
        alive,
        draining: draining == Some(true),
        ..ReplicaIdentity::default()
    };
    let others: Vec<_> = others.into_iter().map(identity).collect();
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
