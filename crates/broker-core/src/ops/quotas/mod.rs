//! Enforces quotas. `docs/operate/quotas.md` has the rules. Super users have no account, so only the quotas of topics
//! apply to them.

pub mod connections;
pub mod creations;
pub mod reads;
pub mod sends;
pub(crate) mod sizes;

use rocketmq_codec::Refusal;

use crate::context::Core;
use crate::names;
use crate::quota::{Account, Limit, Purpose};

/// Whether a topic has the retries, dead letters or replays of a group that exists.
fn is_of_group(core: &Core, topic: &str) -> bool {
    names::group_of(topic).is_some_and(|group| core.meta.groups.get(group).is_some())
}

fn refuse(core: &Core, account: &Account, limit: Limit) -> Refusal {
    refuse_for(core, account, limit, Purpose::Application)
}

fn refuse_for(core: &Core, account: &Account, limit: Limit, purpose: Purpose) -> Refusal {
    account.refuse(limit, purpose, &core.config().broker_name, core.connection_clock().uptime())
}
