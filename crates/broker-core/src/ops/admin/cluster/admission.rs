//! Whether a node may lead and serve clients: it has the cluster's state, and checks no less than the cluster.

use std::sync::atomic::Ordering;

use rocketmq_auth::Checks;
use rocketmq_codec::{Refusal, response_code};

use super::write_copies;
use crate::context::Core;
use crate::meta::cluster::ClusterCopy;

/// Sets whether this node waits for the cluster's state before it serves clients.
pub fn set_awaited(core: &Core, is_awaited: bool) {
    core.meta.cluster.node.is_awaited.store(is_awaited, Ordering::Release);
}

/// Whether this node waits for the cluster's state.
#[inline]
pub fn is_awaited(core: &Core) -> bool {
    core.meta.cluster.node.is_awaited.load(Ordering::Acquire)
}

/// What the cluster is known to demand of its clients.
pub fn checks(core: &Core) -> Checks {
    core.meta.cluster.lock().checks.unwrap_or_default()
}

/// Whether the store has been a replica, but has never learned of any checks. If it has users, it comes from a release
/// before 0.7.0.
pub fn is_upgraded_replica(core: &Core) -> bool {
    has_epochs(core) && core.meta.cluster.lock().checks.is_none()
}

/// Whether the store has been a master or a slave under a controller.
pub fn has_epochs(core: &Core) -> bool {
    core.epochs.as_ref().is_some_and(|file| !file.up_to(i64::MAX).is_empty())
}

/// Adds to what the cluster is known to demand. No other node can take anything away, so a master that has missed the
/// news opens nothing.
pub fn require_checks(core: &Core, checks: Checks) {
    let mut copy = core.meta.cluster.lock();
    let all = copy.checks.unwrap_or_default() | checks;
    store(core, &mut copy, all);
}

/// For a start. The settings of a master without controllers say what its slaves have to check.
pub fn set_checks(core: &Core, checks: Checks) {
    store(core, &mut core.meta.cluster.lock(), checks);
}

fn store(core: &Core, copy: &mut ClusterCopy, mut checks: Checks) {
    let config = core.config();
    let own = Checks::of(&config.security);
    if config.security.allows_unsecured {
        checks = checks & own;
    }
    core.meta.cluster.node.lacks_checks.store(checks.without(own) != Checks::NONE, Ordering::Release);
    if copy.checks.unwrap_or_default() != checks {
        copy.checks = Some(checks);
        write_copies(core);
    }
}

/// Refuses while this node has weaker security settings than its cluster.
#[inline]
pub fn check_protected(core: &Core) -> Result<(), Refusal> {
    if core.meta.cluster.node.lacks_checks.load(Ordering::Acquire) { Err(unprotected(core)) } else { Ok(()) }
}

#[cold]
fn unprotected(core: &Core) -> Refusal {
    let config = core.config();
    let lacking = checks(core).without(Checks::of(&config.security));
    let remark = format!(
        "the cluster of broker {} requires {}, but this node does not, so it serves nobody: start it with {}, or open \
         the cluster on purpose with --allow-unsecured and the settings that turn that off",
        config.broker_name,
        lacking.description(),
        lacking.flags()
    );
    Refusal::new(response_code::SERVICE_NOT_AVAILABLE, remark)
}

/// Refuses while this node has weaker security settings than its cluster, or waits for its state.
#[inline]
pub fn check_admitted(core: &Core) -> Result<(), Refusal> {
    check_protected(core)?;
    if !is_awaited(core) {
        return Ok(());
    }
    let remark = format!(
        "broker {} does not have the cluster's users and settings yet; it gets them once it reaches the first set's first master",
        core.config().broker_name
    );
    Err(Refusal::new(response_code::SERVICE_NOT_AVAILABLE, remark))
}
