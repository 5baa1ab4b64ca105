//! Gets the master's lite topics for a slave whose log cannot tell them: it begins later than they do, or was truncated.

use rocketmq_broker_core::role::snapshot::LiteSnapshot;

use super::master_api::MasterApi;
use crate::cluster::node::{Attempt, Node};

pub(super) struct LiteCopy<'a> {
    node: &'a Node,
    /// `None` for a master that cannot send them.
    api: Option<&'a MasterApi>,
    /// Waits for the log.
    snapshot: Option<LiteSnapshot>,
}

impl<'a> LiteCopy<'a> {
    pub(super) fn new(node: &'a Node, api: Option<&'a MasterApi>) -> Self {
        Self { node, api, snapshot: None }
    }

    /// Returns whether this slave may report its position. It must not count as in sync, and be elected, before it has them.
    pub(super) async fn follow(&mut self) -> Attempt<bool> {
        let (Node { core, runtime, .. }, Some(api)) = (self.node, self.api) else { return Ok(true) };
        if self.snapshot.is_none() && runtime.needs_lite_snapshot()? {
            self.snapshot = Some(LiteSnapshot::parse(&api.snapshot_bytes("liteTopics").await?)?);
        }
        let end = core.store.max_physical_offset();
        self.snapshot.take_if(|it| it.log_end() <= end).map_or(Ok(()), |due| runtime.adopt_lite_snapshot(due))?;
        Ok(self.snapshot.as_ref().is_none_or(|pending| end < pending.confirmed()))
    }
}
