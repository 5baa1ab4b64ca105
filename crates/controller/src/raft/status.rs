//! What a controller reports about itself.

use openraft::ServerState;
use rocketmq_codec::Refusal;
use serde::Serialize;

use super::Consensus;
use super::start::RECOVERY;

/// The body of the response to `CONTROLLER_GET_STATUS`.
#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct Status {
    cluster_id: Option<String>,
    index: u64,
    peers: Vec<String>,
    state: &'static str,
    leader: Option<String>,
    has_quorum: bool,
    /// The cause, and what the operator can do.
    problem: Option<String>,
    /// Why brokers are refused.
    refusals: Vec<String>,
}

impl Consensus {
    pub(crate) fn status_json(&self) -> Result<Vec<u8>, Refusal> {
        serde_json::to_vec(&self.status()).map_err(Refusal::system_error)
    }

    fn status(&self) -> Status {
        let (metrics, has_quorum) = (self.metrics(), self.has_quorum());
        let stopped = metrics.as_ref().and_then(|metrics| metrics.running_state.as_ref().err());
        let stopped = stopped.map(|cause| format!("the controller has stopped; restart this node: {cause}"));
        let (state, problem) = match (stopped.or_else(|| self.storage.failure()), &metrics) {
            (Some(failure), _) => ("failed", Some(failure)),
            (None, None) => ("waiting", self.waiting.borrow().clone()),
            (None, Some(metrics)) => {
                // The leader has not finished a change while the committed membership is a joint one.
                let configs = metrics.committed_membership_config.membership().get_joint_config();
                let is_behind = self.storage.log.get().floor > self.storage.log.get().last_id();
                let state = match metrics.state {
                    ServerState::Leader => "leader",
                    ServerState::Learner => "learner",
                    _ if is_behind || configs.iter().any(|voters| !voters.contains(&metrics.id)) => "learner",
                    _ => "follower",
                };
                (state, (!has_quorum).then(|| self.explain_lost_quorum()))
            }
        };
        let leader = metrics.and_then(|metrics| metrics.current_leader).filter(|_| has_quorum);
        Status {
            cluster_id: self.storage.cluster_id(),
            index: self.position.id,
            peers: self.peers.addresses.clone(),
            state,
            leader: leader.map(|id| self.peers.address(id).to_owned()),
            has_quorum,
            problem,
            refusals: self.refusals.reasons(),
        }
    }

    fn explain_lost_quorum(&self) -> String {
        let failing = self.peers.failing.lock();
        let causes: String =
            failing.iter().map(|(id, fault)| format!("; {}: {}", self.peers.address(*id), fault.cause)).collect();
        format!("the controller reaches no majority of its peers{causes}. Start or reconnect them. {RECOVERY}")
    }
}
