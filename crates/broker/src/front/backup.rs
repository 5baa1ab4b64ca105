//! The operations with which a backup reads a master. Apache's broker has none.

use rocketmq_auth::AuditKind;
use rocketmq_broker_core::backup::source::{self, LogRequest};
use rocketmq_codec::{Refusal, response_code};
use rocketmq_remoting::reply::{Handled, succeed};

use super::context::Call;
use super::snapshots;
use super::super_users::recipient_of_secrets;

pub(super) fn back_up_state(call: Call<'_>) -> Handled {
    let Call { front, core, connection, request, .. } = call;
    if request.ext.get("from") == Some("0") {
        audit(&call, "state");
    }
    front.snapshots.page(connection, request, call.out, || source::state(core))
}

pub(super) fn back_up_log(Call { core, request, out, .. }: Call<'_>) -> Handled {
    snapshots::read_store(core, request, out, LogRequest::serve)
}

pub(super) fn back_up_users(call: Call<'_>) -> Handled {
    let Call { front, connection, request, .. } = call;
    let user = recipient_of_secrets(&call)?;
    audit(&call, "users");
    front
        .snapshots
        .page(connection, request, call.out, || front.access.export_file(user).map_err(std::io::Error::other))
}

pub(super) fn back_up_keys(call: Call<'_>) -> Handled {
    let Call { front, core, connection, request, .. } = call;
    let user = recipient_of_secrets(&call)?;
    audit(&call, "keys");
    front.snapshots.page(connection, request, call.out, || source::keys(core, user))
}

pub(super) fn complete_backup(Call { core, request, out, .. }: Call<'_>) -> Handled {
    let time_ms = serde_json::from_slice(request.body).map_err(Refusal::system_error)?;
    source::record(core, time_ms, request.ext.get("store"))?;
    succeed(request, out, |_| ())
}

pub(super) fn refuse_unknown_part(_: Call<'_>) -> Handled {
    Err(Refusal::new(response_code::INVALID_PARAMETER, "this broker has no such part of a backup"))
}

fn audit(call: &Call<'_>, copied: &str) {
    let caller = call.caller();
    let text = format!("{caller} copied the {copied} for a backup");
    call.front.audit.record(AuditKind::Change, || caller.line(String::new(), text));
}
