//! What precedes the replacement of a master that is alive.

use std::pin::pin;
use std::time::Duration;

use futures_util::future::{join, join_all};
use rocketmq_codec::header::Impairment;
use rocketmq_codec::request_code::PREPARE_HAND_OVER;

use crate::liveness::Status;
use crate::node::Node;
use crate::state::Group;

/// Replicas hold requests for 2 s, which has to cover the election too.
const TIMEOUT: Duration = Duration::from_millis(750);
/// How long the master is left alone while the slaves finish the requests that they have forwarded.
const HEAD_START: Duration = Duration::from_millis(250);

impl Node {
    /// Lets the replicas hold new requests and finish those in flight, so that none fails, and the master pass on what
    /// it knows, so that nothing repeats. Apache's brokers refuse it, and the election loses nothing without it.
    pub(crate) async fn prepare_hand_over(&self, broker_name: &str, group: &Group) {
        let is_fit = |id: &i64| {
            let status = self.liveness().status(broker_name, *id);
            let can_serve = |impairment| matches!(impairment, None | Some(Impairment::WrongClock));
            matches!(status, Status::Alive(report) if can_serve(report.impairment) && report.is_responsive)
        };
        let Some(master) = group.master.filter(is_fit) else { return };
        let master_address = group.master_address().unwrap_or_default();
        let client = &self.consensus.peers.client;
        let prepare = |address, timeout| client.invoke(address, PREPARE_HAND_OVER, &(), &[], timeout);
        // The slaves begin, so that the progress which the master passes on has the commits that they have forwarded.
        let slaves = group.replicas.iter().filter(|(id, _)| **id != master && is_fit(id));
        let mut slaves = pin!(join_all(slaves.map(|(_, replica)| prepare(replica.address.as_str(), TIMEOUT))));
        if tokio::time::timeout(HEAD_START, &mut slaves).await.is_ok() {
            let _ = prepare(master_address.as_str(), TIMEOUT).await;
        } else {
            let _ = join(slaves, prepare(master_address.as_str(), TIMEOUT.saturating_sub(HEAD_START))).await;
        }
    }
}
