//! The sender of a request with a lasting effect, such as a held pull or a heartbeat. Its rights are checked again when
//! users change.

use std::net::IpAddr;
use std::sync::Arc;

use rocketmq_auth::{AccessControl, Actions, Denied, Resource, User};
use rocketmq_broker_core::ops::access::authorize;
use rocketmq_broker_core::quota::Account;

#[derive(Debug, Clone)]
pub(crate) struct Identity {
    pub(crate) access: Arc<AccessControl>,
    /// `None` for an unsigned request on the whitelist.
    pub(crate) user: Option<Arc<User>>,
    pub(crate) needs_permission: bool,
    /// `None` if no quota of a user can apply.
    pub(crate) account: Option<Arc<Account>>,
}

impl Identity {
    /// Checks its credentials and its permission against the current users and policies.
    pub(crate) fn authorize(&self, resource: Resource<'_>, actions: Actions, address: IpAddr) -> Result<(), Denied> {
        let users = self.access.users();
        let current = self.user.as_deref().map(|user| users.reauthenticate(user)).transpose()?;
        if self.needs_permission {
            authorize(current.ok_or(Denied::Unsigned)?, resource, actions, address)?;
        }
        Ok(())
    }

    /// Whether it still has Sub on a group or a topic, even if its password has changed.
    pub(crate) fn may_keep(&self, resource: Resource<'_>, address: IpAddr) -> bool {
        let Some(user) = &self.user else { return true };
        self.access
            .users()
            .get(user.name())
            .filter(|user| user.is_enabled())
            .is_some_and(|user| !self.needs_permission || authorize(user, resource, Actions::SUB, address).is_ok())
    }
}
