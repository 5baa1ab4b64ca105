//! The refusal of a request whose sender is unknown or lacks a permission.

use rocketmq_auth::{AuditKind, AuditLine, Denied};
use rocketmq_codec::{Command, Refusal};
use rocketmq_remoting::Connection;

use super::context::{Front, name_of};

/// Also writes it to the audit log.
pub(super) fn refusal(front: &Front, connection: &Connection, request: &Command<'_>, denied: Denied) -> Refusal {
    let redacted = || denied.redacted(|name| front.access.users().may_log(name));
    front.audit.record(AuditKind::Refusal, || AuditLine::denied(name_of(request), connection.peer(), &redacted()));
    // The refusal of a one-way request also goes to the log.
    Refusal::from(if request.is_oneway() { redacted() } else { denied })
}
