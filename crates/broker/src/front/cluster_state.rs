//! Changes of the [cluster's state](crate::cluster::state) other than those of users and quotas: 21055.

use std::convert::identity;

use rocketmq_auth::{AuditKind, Change};
use rocketmq_broker_core::ops::admin::cluster::{self, ClusterChange};
use rocketmq_codec::operation::USERS_OF;
use rocketmq_codec::{Refusal, excerpt};
use rocketmq_remoting::reply::{Handled, field, json_body};

use super::admin_users;
use super::change_report::respond_with_report;
use super::context::Call;
use super::deferred::respond_when_written;
use super::keeper_relay::pass_on;
use super::super_users::may_change_cluster;

pub(super) fn choose_user(call: Call<'_>) -> Handled {
    let username = field(call.request, "username")?.to_owned();
    let set = call.request.ext.get("set").map(str::to_owned);
    admin_users::apply(&call, Change::Choose { username, set })
}

/// Of the changes in the body, a policy can grant only those of settings.
pub(super) fn change(call: Call<'_>) -> Handled {
    let Call { front, request, .. } = call;
    let change: ClusterChange = json_body(request)?;
    if !matches!(change, ClusterChange::Settings { .. }) {
        may_change_cluster(&call)?;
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
pub(super) fn offer_users(Call { front, connection, request, .. }: Call<'_>) -> Handled {
    let first = front.state.first();
    if !front.state.is_keeper() {
        return Err(first.not_master());
    }
    front.access.note_differences(field(request, USERS_OF)?, request.body).map_err(Refusal::system_error)?;
    cluster::change(first, ClusterChange::Users, respond_when_written(connection, request))
}
