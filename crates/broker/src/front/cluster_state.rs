//! Changes of the [cluster's state](crate::cluster::state) other than those of users and quotas: 21055.

use std::convert::identity;

use rocketmq_auth::{AuditKind, Change};
use rocketmq_broker_core::ops::admin::cluster::{self, ClusterChange};
use rocketmq_codec::{Refusal, excerpt, response_code};
use rocketmq_remoting::reply::{Handled, json_body};

use super::admin_users;
use super::change_report::respond_with_report;
use super::context::Call;
use super::deferred::respond_when_written;
use super::keeper_relay::{is_by_super_user, pass_on};
use crate::cluster::state::USERS_OF;

/// With the field `username` it chooses the version of that user which the field `set` names.
pub(super) fn change(call: Call<'_>) -> Handled {
    let Call { front, request, .. } = call;
    let check_super_user = || match is_by_super_user(&call) {
        true => Ok(()),
        false => Err(Refusal::new(response_code::NO_PERMISSION, "this change of the cluster needs a super user")),
    };
    if let Some(username) = request.ext.get("username") {
        check_super_user()?;
        let set = request.ext.get("set").map(str::to_owned);
        return admin_users::apply(&call, Change::Choose { username: username.to_owned(), set });
    }
    if let Some(set) = request.ext.get(USERS_OF) {
        check_super_user()?;
        return note_differences(&call, set);
    }
    let change: ClusterChange = json_body(request)?;
    if !matches!(change, ClusterChange::Settings { .. }) {
        check_super_user()?;
    }
    let caller = call.caller();
    let text = format!("{caller} changed the cluster's state: {}", excerpt(&String::from_utf8_lossy(request.body)));
    let line = caller.line("Cluster".to_owned(), text);
    if !front.state.is_keeper() {
        return pass_on(&call, line, identity);
    }
    // The keeper would not learn of them, and so replace them when the set joins.
    let _held = front.state.hold_own_state()?;
    cluster::change(front.state.first(), change, respond_with_report(&call))?;
    front.audit.record(AuditKind::Change, || line);
    Ok(())
}

/// Takes a page of the users of a set that is about to join. Blocks.
fn note_differences(call: &Call<'_>, set: &str) -> Handled {
    let Call { front, connection, request, .. } = *call;
    let first = front.state.first();
    if !front.state.is_keeper() {
        return Err(first.not_master());
    }
    front.access.note_differences(set, request.body).map_err(Refusal::system_error)?;
    cluster::change(first, ClusterChange::Users, respond_when_written(connection, request))
}
