//! READ_BACKUP, which Apache's broker does not have.

use rocketmq_auth::AuditKind;
use rocketmq_broker_core::backup::source::{self, LogRequest};
use rocketmq_broker_core::role::archive::ArchiveRequest;
use rocketmq_codec::{Refusal, response_code};
use rocketmq_remoting::reply::{Handled, field};

use super::context::Call;
use super::snapshots;

/// Responds with the `part` of a backup. That has every message, password and generated key, so no policy grants it.
/// The last request has the part `complete`, and the time of the state as its body.
pub(super) fn read_backup(call: Call<'_>) -> Handled {
    let Call { front, core, connection, request, user, .. } = call;
    let user = user.filter(|user| user.is_super());
    if front.access.config().authentication_enabled && user.is_none() {
        return Err(Refusal::new(response_code::NO_PERMISSION, "only a super user may take a backup"));
    }
    if !core.is_master() {
        return Err(core.not_master());
    }
    let part = field(request, "part")?;
    if part == "users" || part == "keys" || part == "state" && request.ext.get("from") == Some("0") {
        let caller = call.caller();
        let text = format!("{caller} copied the {part} for a backup");
        front.audit.record(AuditKind::Change, || caller.line(String::new(), text));
    }
    match (part, user) {
        ("state", _) => front.snapshots.page(connection, request, call.out, || source::state(core)),
        ("log", _) => snapshots::read_store(core, request, call.out, LogRequest::serve),
        ("archive", _) => snapshots::read_store(core, request, call.out, ArchiveRequest::serve),
        ("users", Some(user)) => front
            .snapshots
            .page(connection, request, call.out, || front.access.export_file(user).map_err(std::io::Error::other)),
        ("keys", Some(user)) => front.snapshots.page(connection, request, call.out, || source::keys(core, user)),
        ("complete", _) => snapshots::read_store(core, request, call.out, source::record),
        _ => Err(Refusal::new(response_code::INVALID_PARAMETER, "this broker has no such part of a backup")),
    }
}
