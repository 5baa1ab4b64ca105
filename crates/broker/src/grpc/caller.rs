//! Who made a call, for checking permissions after it has returned.

use std::net::SocketAddr;

use rocketmq_auth::Resource;

use crate::identity::Identity;

/// The address and credentials of a call.
#[derive(Debug, Clone)]
pub(super) struct Caller {
    pub(super) peer: SocketAddr,
    pub(super) identity: Option<Identity>,
}

impl Caller {
    /// Whether its user still has Sub on a resource, even if the password has changed.
    pub(super) fn may_keep(&self, resource: Resource<'_>) -> bool {
        self.identity.as_ref().is_none_or(|identity| identity.may_keep(resource, self.peer.ip()))
    }
}
