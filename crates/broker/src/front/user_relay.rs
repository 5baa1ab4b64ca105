//! Passes changes of the [shared users](super::shared_users) on to the master of the first replica group.

use std::sync::Arc;
use std::time::Duration;

use rocketmq_auth::{AuditKind, Change};
use rocketmq_codec::{Refusal, response_code};
use rocketmq_remoting::OwnedCommand;
use rocketmq_remoting::reply::{Handled, Responder};
use rocketmq_remoting::task::spawn;

use super::context::{Call, Front};
use crate::cluster::master_location::Place;
use crate::fields::Fields;

/// In a change that another node has passed on: whether its caller is a super user. It can only lower the rights of the signer.
pub(super) const BY_SUPER_USER: &str = "bySuperUser";
/// Longer than the master waits for its slaves, so that the caller gets the cause.
const TIMEOUT: Duration = Duration::from_secs(5);

/// What a change concerns, for the audit log.
pub(super) fn resource_of(change: &Change) -> String {
    format!("User:{}", change.user_name())
}

/// Passes a change, which this node has authorized, on to the master of the `first` group, and responds as that does.
pub(super) fn pass_on(call: &Call<'_>, first: Arc<Front>, change: &Change) -> Handled {
    let Call { connection, request, user, .. } = *call;
    if request.ext.get(BY_SUPER_USER).is_some() {
        return Err(first.core.not_master());
    }
    let slot = first.shared_users.take_slot()?;
    let own =
        ["username", "subject", "policyType", "resource"].map(|key| Some((key, request.ext.get(key)?.to_owned())));
    let is_super = user.is_some_and(|user| user.is_super());
    let fields: Vec<_> = own.into_iter().flatten().chain([(BY_SUPER_USER, is_super.to_string())]).collect();
    let (responder, code, body) = (Responder::of(connection, request), request.code, request.body.to_vec());
    let caller = call.caller();
    let line = caller.line(resource_of(change), format!("{caller} {change}"));
    spawn(async move {
        let fields: Vec<_> = fields.iter().map(|(key, value)| (*key, value.as_str())).collect();
        match ask_master(&first, code, &fields, &body).await {
            Ok(response) => {
                // The master's own line names only this node.
                if response.code == response_code::SUCCESS {
                    first.audit.record(AuditKind::Change, || line);
                }
                responder.send(&responder.frame(response.code, response.remark.as_deref(), |_| {}));
            }
            Err(cause) => {
                let name = &first.core.config().broker_name;
                let remark = format!("users are changed by the master of {name}, but {cause}; repeat the change");
                responder.refuse(&Refusal::new(response_code::SERVICE_NOT_AVAILABLE, remark));
            }
        }
        drop(slot);
    });
    Ok(())
}

async fn ask_master(first: &Front, code: i32, fields: &[(&str, &str)], body: &[u8]) -> Result<OwnedCommand, String> {
    let address = loop {
        match first.master.place() {
            Place::At(address) => break address,
            Place::Changing => first.master.pause().await,
            Place::Here => break first.core.advertised().address().into(),
            Place::Nowhere => return Err("this node reaches none that runs this release".to_owned()),
        }
    };
    let client = first.name_server_client.upgrade().ok_or("this node is stopping")?;
    let response = client.invoke(&address, code, &Fields(fields), body, TIMEOUT).await;
    response.map_err(|failure| format!("{address} has not confirmed it: {}", failure.message))
}
