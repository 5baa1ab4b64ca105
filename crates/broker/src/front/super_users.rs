//! What no policy can grant: the values of the [table's](super::table) column `guard`.

use rocketmq_auth::User;
use rocketmq_codec::{Refusal, response_code};
use rocketmq_remoting::reply::Handled;

use super::context::Call;
use super::keeper_relay::is_by_super_user;

/// Refuses a caller that has passed the check of its permissions.
pub(super) type Guard = fn(&Call<'_>) -> Handled;

/// The messages of all topics take what copying the log does.
pub(super) fn may_copy_messages(call: &Call<'_>) -> Handled {
    let is_listed = call.core.config().replication.lists(call.connection.peer().ip());
    require(is_listed || is_unrestricted(call), "only a super user may copy the archive or the log")
}

/// A backup has every message.
pub(super) fn may_back_up(call: &Call<'_>) -> Handled {
    require(is_unrestricted(call), "only a super user may take a backup")
}

pub(super) fn may_copy_secrets(call: &Call<'_>) -> Handled {
    recipient_of_secrets(call).map(drop)
}

/// Passwords and keys are encrypted with the caller's password, so a broker without authentication gives none.
pub(super) fn recipient_of_secrets<'a>(call: &Call<'a>) -> Result<&'a User, Refusal> {
    let refusal = || Refusal::new(response_code::NO_PERMISSION, "only a super user may copy the users and keys");
    call.user.filter(|user| user.is_super()).map(|user| &**user).ok_or_else(refusal)
}

pub(super) fn may_change_cluster(call: &Call<'_>) -> Handled {
    require(is_by_super_user(call), "this change of the cluster needs a super user")
}

fn is_unrestricted(call: &Call<'_>) -> bool {
    !call.front.access.config().authentication_enabled || call.user.is_some_and(|user| user.is_super())
}

fn require(is_allowed: bool, remark: &'static str) -> Handled {
    if is_allowed { Ok(()) } else { Err(Refusal::new(response_code::NO_PERMISSION, remark)) }
}
