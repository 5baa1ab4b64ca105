//! Quotas: 21050 and 21051. Apache's broker has none.

use std::collections::BTreeMap;
use std::sync::Arc;

use rocketmq_auth::{AuditKind, User};
use rocketmq_broker_core::context::Core;
use rocketmq_broker_core::metrics::quotas::{self, Usage};
use rocketmq_broker_core::ops;
use rocketmq_broker_core::quota::{Quota, Subject};
use rocketmq_codec::{Command, Refusal, excerpt, response_code};
use rocketmq_remoting::reply::{Handled, Written, field, json_body, succeed_with_json};
use serde::Serialize;

use super::change_report::respond_with_report;
use super::context::{Call, Front};
use super::keeper_relay::pass_on;

/// The quotas that are set, and their use on this broker.
#[derive(Serialize)]
#[cfg_attr(feature = "typescript", derive(ts_rs::TS))]
pub struct Quotas {
    #[cfg_attr(feature = "typescript", ts(as = "BTreeMap<String, Quota>"))]
    quotas: BTreeMap<Subject, Quota>,
    usage: Vec<Usage>,
}

fn subject(request: &Command<'_>) -> Result<Subject, Refusal> {
    Subject::try_from(field(request, "subject")?.to_owned()).map_err(invalid)
}

fn invalid(remark: String) -> Refusal {
    Refusal::new(response_code::INVALID_PARAMETER, remark)
}

/// The topic that would drop its oldest messages after this request.
pub(super) fn dropped_topic(core: &Core, request: &Command<'_>) -> Result<Option<String>, Refusal> {
    let subject = subject(request)?;
    let drops = ops::admin::quotas::would_drop(core, &subject, &json_body(request)?);
    Ok(if let (Subject::Topic(name), true) = (subject, drops) { Some(name) } else { None })
}

pub(super) fn set_quota(call: Call<'_>) -> Handled {
    let Call { front, core, request, user, .. } = call;
    let (subject, broker) = (subject(request)?, core.config().broker_name.clone());
    let is_own = |user: &User| subject == Subject::Default || subject == Subject::User(user.name().to_owned());
    let caller = call.caller();
    let line = |text| caller.line(subject.to_string(), text);
    if let Some(user) = user.filter(|user| !user.is_super() && is_own(user)) {
        let remark =
            format!("User:{} cannot change its own quota or the default; that needs a super user", user.name());
        front.audit.record(AuditKind::Refusal, || line(format!("refused a change of quotas by {caller}: {remark}")));
        return Err(Refusal::new(response_code::NO_PERMISSION, remark));
    }
    let allow = |quota: &Quota| match why_unused(front, &subject).filter(|_| *quota != Quota::default()) {
        Some(cause) => Err(invalid(format!("broker {broker} cannot set the quota of {subject}: {cause}"))),
        None => Ok(()),
    };
    if !front.state.is_keeper() {
        let text =
            format!("{caller} changed the quota of {subject}: {}", excerpt(&String::from_utf8_lossy(request.body)));
        let (line, core) = (line(text), Arc::clone(core));
        return pass_on(&call, line, move |then| once_in_force(&core, subject, then));
    }
    let _held = front.state.hold_own_state()?;
    let then = once_in_force(core, subject.clone(), respond_with_report(&call));
    let quota = ops::admin::quotas::set(front.state.first(), (&subject, &json_body(request)?), allow, then)?;
    front.audit.record(AuditKind::Change, || line(format!("{caller} set the quota of {subject}: {quota}")));
    Ok(())
}

/// Each master measures its own share of a topic.
fn once_in_force(core: &Arc<Core>, subject: Subject, then: Written) -> Written {
    let core = Arc::clone(core);
    Box::new(move |outcome| match outcome {
        Ok(()) => ops::admin::quotas::when_in_force(&core, &subject, then),
        failed => then(failed),
    })
}

/// Why a quota for this subject would limit nobody.
fn why_unused(front: &Front, subject: &Subject) -> Option<&'static str> {
    match subject {
        Subject::Topic(_) => None,
        _ if !front.access.config().authentication_enabled => {
            Some("it does not know who its clients are; start it with authenticationEnabled=true, or limit a topic")
        }
        Subject::Default => None,
        Subject::User(name) => match front.access.users().get(name) {
            None => Some("that user does not exist; create it first"),
            Some(user) => user.is_super().then_some("super users have no quotas; give the client an ordinary user"),
        },
    }
}

pub(super) fn get_quotas(Call { front, core, request, out, .. }: Call<'_>) -> Handled {
    let mut usage = quotas::usage(core);
    usage.retain(|usage| why_unused(front, &usage.subject).is_none());
    succeed_with_json(request, out, &Quotas { quotas: quotas::all(core), usage })
}
