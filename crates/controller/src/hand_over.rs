//! What precedes the replacement of a master that is alive.

use std::time::Duration;

use futures_util::future::join_all;
use rocketmq_codec::header::Impairment;
use rocketmq_codec::request_code::PREPARE_HAND_OVER;

use crate::liveness::Status;
use crate::node::Node;
use crate::state::Group;

/// Replicas hold requests for 2 s, which has to cover the election too.
const TIMEOUT: Duration = Duration::from_millis(750);

impl Node {
    /// Lets the replicas hold new requests and finish those in flight, so that none fails. Only a courtesy: Apache's
    /// brokers refuse it, and the election is safe without it.
    pub(crate) async fn prepare_hand_over(&self, broker_name: &str, group: &Group) {
        let is_fit = |id: &i64| {
            let status = self.liveness().status(broker_name, *id);
            let can_serve = |impairment| matches!(impairment, None | Some(Impairment::WrongClock));
            matches!(status, Status::Alive(report) if can_serve(report.impairment) && report.is_responsive)
        };
        if group.master.as_ref().is_some_and(is_fit) {
            let (client, fit) = (&self.consensus.peers.client, group.replicas.iter().filter(|(id, _)| is_fit(id)));
            join_all(fit.map(|(_, replica)| client.invoke(&replica.address, PREPARE_HAND_OVER, &(), &[], TIMEOUT)))
                .await;
        }
    }
}
