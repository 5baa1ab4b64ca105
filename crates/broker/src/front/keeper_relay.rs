//! Passes changes of the [cluster's state](crate::cluster::state) on to the keeper.

use std::sync::Arc;

use rocketmq_auth::{AuditKind, AuditLine};
use rocketmq_codec::{Refusal, response_code};
use rocketmq_remoting::reply::{Handled, Responder, Written};
use rocketmq_remoting::task::spawn;

use super::change_report::REPORT_WITHIN_MS;
use super::context::Call;
use super::deferred::respond_to;

/// In a change that another node has passed on: whether its caller is a super user. It can only lower the rights of the
/// signer.
pub(super) const BY_SUPER_USER: &str = "bySuperUser";
/// The header fields of the changes.
const FIELDS: [&str; 7] = ["username", "subject", "policyType", "resource", "set", "isRepeated", REPORT_WITHIN_MS];

/// Whether a super user has asked for the change, or nobody has to be one.
pub(super) fn is_by_super_user(call: &Call<'_>) -> bool {
    let is_signed_by_one = call.user.is_some_and(|user| user.is_super());
    !call.front.access.config().authentication_enabled
        || is_signed_by_one && call.request.ext.get(BY_SUPER_USER) != Some("false")
}

/// Passes a change, which this node has authorized, on to the keeper's master, and responds as that does. After a
/// success it writes `line` to the audit log, because the master's own names only this node. Once the change applies
/// here, `delay` gets the response, and may make it wait for more.
pub(super) fn pass_on(
    call: &Call<'_>,
    line: AuditLine,
    delay: impl FnOnce(Written) -> Written + Send + 'static,
) -> Handled {
    let Call { front, connection, request, .. } = *call;
    if request.ext.get(BY_SUPER_USER).is_some() {
        return Err(front.state.first().not_master());
    }
    let slot = front.state.relayed.take_slot()?;
    let own = FIELDS.map(|key| Some((key, request.ext.get(key)?.to_owned())));
    let by_super_user = (BY_SUPER_USER, is_by_super_user(call).to_string());
    let fields: Vec<_> = own.into_iter().flatten().chain([by_super_user]).collect();
    let responder = Responder::of(connection, request);
    let (code, body) = (request.code, request.body.to_vec());
    let (state, audit) = (Arc::clone(&front.state), Arc::clone(&front.audit));
    spawn(async move {
        let fields: Vec<_> = fields.iter().map(|(key, value)| (*key, value.as_str())).collect();
        match state.ask_keeper(code, &fields, &body).await {
            Ok(response) if response.code == response_code::SUCCESS => {
                audit.record(AuditKind::Change, || line);
                state.catch_up().await;
                delay(respond_to(responder, response.body))(Ok(()));
            }
            Ok(refusal) => responder.send(&responder.frame(refusal.code, refusal.remark.as_deref(), |frame| {
                refusal.ext.iter().for_each(|(key, value)| frame.ext_str(key, value));
            })),
            Err(cause) => {
                let keeper = state.keeper();
                let remark = format!(
                    "users, quotas and the cluster's settings are changed by the master of {keeper}, but {cause}; repeat the change"
                );
                responder.refuse(&Refusal::not_master(remark));
            }
        }
        drop(slot);
    });
    Ok(())
}
