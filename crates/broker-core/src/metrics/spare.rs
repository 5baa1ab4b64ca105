//! Whether the cluster goes on without a node. `ready` asks that about every node, and `drain` about one.

use rocketmq_codec::body::ReplicaIdentity;

use super::cluster::ControllerState;

/// Whether sends are acknowledged with these members of the in-sync set, which are those of the other nodes.
pub fn replicas_suffice<'a>(others: impl IntoIterator<Item = &'a ReplicaIdentity>, min_in_sync: usize) -> bool {
    others.into_iter().filter(|replica| replica.alive && !replica.draining).count() >= min_in_sync.max(1)
}

/// Whether the controllers keep their majority if one stops, and `others` are the rest. A single controller, or two,
/// never have one to spare, so for them it is enough that all others vote.
pub fn controllers_suffice(others: &[ControllerState]) -> bool {
    let total = others.len() + 1;
    let majority = total / 2 + 1;
    others.iter().filter(|state| state.votes()).count() >= majority.min(others.len())
}
