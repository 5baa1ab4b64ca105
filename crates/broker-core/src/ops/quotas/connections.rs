//! Counts a connection for each user that signs requests on it.

use std::sync::Arc;
use std::sync::atomic::Ordering;

use rocketmq_auth::User;
use rocketmq_codec::Refusal;

use super::refuse;
use crate::context::Core;
use crate::quota::{Account, Limit};

/// The users of one connection. It counts for them until this is dropped.
#[derive(Debug, Default)]
pub struct ConnectionUsers {
    counted: Vec<Arc<Account>>,
    has_super_user: bool,
}

impl ConnectionUsers {
    /// The account of a request's user; `None` for a super user.
    ///
    /// # Errors
    /// The user has its quota of other connections, and the request is not one that `is_exempt`.
    #[inline]
    pub fn admit(
        &mut self,
        core: &Core,
        user: &User,
        is_exempt: impl FnOnce() -> bool,
    ) -> Result<Option<&Arc<Account>>, Refusal> {
        if user.is_super() {
            self.has_super_user = true;
            return Ok(None);
        }
        if let Some(index) = self.counted.iter().position(|account| account.name() == user.name()) {
            return Ok(self.counted.get(index));
        }
        let account = core.meta.quotas.user(user.name());
        let max = account.meter(Limit::MaxConnections).limit().unwrap_or(u64::MAX);
        let count = |open: u64| (open < max).then_some(open + 1);
        if account.connections.try_update(Ordering::AcqRel, Ordering::Acquire, count).is_err() {
            return if is_exempt() { Ok(None) } else { Err(refuse(core, &account, Limit::MaxConnections)) };
        }
        self.counted.push(account);
        Ok(self.counted.last())
    }

    /// Whether no user was admitted, so that closing the connection harms nobody.
    pub fn is_empty(&self) -> bool {
        self.counted.is_empty() && !self.has_super_user
    }
}

impl Drop for ConnectionUsers {
    fn drop(&mut self) {
        self.counted.iter().for_each(|account| _ = account.connections.fetch_sub(1, Ordering::AcqRel));
    }
}

/// The account of a user, for a request whose connection was admitted already.
pub fn account_of(core: &Core, user: &User) -> Option<Arc<Account>> {
    (!user.is_super()).then(|| core.meta.quotas.user(user.name()))
}
