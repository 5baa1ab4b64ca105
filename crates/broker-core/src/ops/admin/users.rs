//! The core's part in a change of users or policies, which `rocketmq-auth` stores.

use std::sync::Arc;
use std::sync::atomic::Ordering;

use rocketmq_codec::Refusal;

use crate::context::Core;
use crate::persist::Written;

/// A change that was accepted under the role that the broker had then.
pub struct UserChange {
    core: Arc<Core>,
    is_master: bool,
    may_have_copied: bool,
}

impl UserChange {
    /// Refuses a change that a master could not confirm. With `needs_master`, a slave refuses it too.
    pub fn begin(core: &Arc<Core>, needs_master: bool) -> Result<Self, Refusal> {
        let is_master = core.meta.is_master();
        if is_master || needs_master {
            core.writer.check_confirmable()?;
        }
        let may_have_copied = !is_master && core.meta.copies_users.load(Ordering::Relaxed);
        Ok(Self { core: Arc::clone(core), is_master, may_have_copied })
    }

    /// Whether this is a slave that may have got the same change from its master already.
    pub fn may_have_copied(&self) -> bool {
        self.may_have_copied
    }

    /// Replicates the change of the user `name`, and calls `then` once it is confirmed.
    pub fn confirm(self, name: String, then: Written) {
        let Self { core, is_master, .. } = self;
        core.writer.user_changed(name);
        (if is_master { core.writer.confirming(then) } else { then })(Ok(()));
    }
}
