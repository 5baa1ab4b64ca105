//! Users and policies: 3001 to 3010 and 21052 (`broker/processor/AdminBrokerProcessor.java`).

use std::convert::identity;

use rocketmq_auth::{AccessControl, AuditKind, Change, ChangeError, User};
use rocketmq_broker_core::ops::access::enforce_revocations;
use rocketmq_broker_core::ops::admin::users::UserChange;
use rocketmq_codec::body::{AclInfo, UserInfo};
use rocketmq_codec::{Cause, Command, Refusal, json, response_code};
use rocketmq_remoting::reply::{Handled, field, json_body, succeed_with_body, succeed_with_json};
use serde::Serialize;

use super::change_report::respond_with_report;
use super::context::Call;
use super::keeper_relay::{BY_SUPER_USER, pass_on};
use crate::cluster::state::ClusterState;

pub(super) fn create_user(call: Call<'_>) -> Handled {
    apply(&call, Change::CreateUser(user_info(call.request)?))
}

pub(super) fn update_user(call: Call<'_>) -> Handled {
    apply(&call, Change::UpdateUser(user_info(call.request)?))
}

pub(super) fn delete_user(call: Call<'_>) -> Handled {
    apply(&call, Change::DeleteUser(field(call.request, "username")?.to_owned()))
}

/// Apache's proxy checks the signatures of its clients with the password in this response.
pub(super) fn get_user(call: Call<'_>) -> Handled {
    let Call { front, request, user: caller, .. } = call;
    let info_of = |user: &User| caller.map_or_else(|| user.info(), |by| user.info_for(by, front.access.config()));
    let info = front.access.users().get(field(request, "username")?).map(|user| info_of(user));
    if let Some(UserInfo { username, password: Some(_), .. }) = &info {
        let (caller, resource) = (call.caller(), format!("User:{username}"));
        let text = format!("{caller} read the password of {resource}");
        front.audit.record(AuditKind::Change, || caller.line(resource, text));
    }
    succeed_with_optional(request, call.out, info)
}

/// Not Apache's. Only a caller that may replace the password learns whether it is this one.
pub(super) fn check_password(Call { front, request, out, user: caller, .. }: Call<'_>) -> Handled {
    let (UserInfo { username, password, .. }, users) = (user_info(request)?, front.access.users());
    let by_super_user = !front.access.config().authentication_enabled || caller.is_some_and(|it| it.is_super());
    let matches = users
        .get(&username)
        .zip(password)
        .map_or(Ok(false), |(user, password)| user.has_password(&password, by_super_user))
        .map_err(|error| Refusal::new(response_code::NO_PERMISSION, error.to_string()))?;
    succeed_with_json(request, out, &PasswordCheck { matches })
}

/// Whether a user has the password that the request has named.
#[derive(Serialize)]
#[cfg_attr(feature = "typescript", derive(ts_rs::TS))]
pub struct PasswordCheck {
    matches: bool,
}

pub(super) fn list_users(Call { front, request, out, .. }: Call<'_>) -> Handled {
    let (users, filter) = (front.access.users(), request.ext.get("filter").unwrap_or_default());
    let found: Vec<_> = users.iter().filter(|user| user.name().contains(filter)).map(|user| user.info()).collect();
    succeed_with_json(request, out, &found)
}

/// Creating and updating are the same in Apache's broker too.
pub(super) fn put_acl(call: Call<'_>) -> Handled {
    let mut acl: AclInfo = json_body(call.request)?;
    if acl.subject.is_empty() {
        field(call.request, "subject")?.clone_into(&mut acl.subject);
    }
    apply(&call, Change::PutAcl(acl))
}

pub(super) fn delete_acl(call: Call<'_>) -> Handled {
    let given = |name| call.request.ext.get(name).filter(|value| !value.is_empty()).map(str::to_owned);
    let subject = field(call.request, "subject")?.to_owned();
    apply(&call, Change::DeleteAcl { subject, policy_type: given("policyType"), resource: given("resource") })
}

pub(super) fn get_acl(Call { front, request, out, .. }: Call<'_>) -> Handled {
    let users = front.access.users();
    succeed_with_optional(
        request,
        out,
        users.subject(field(request, "subject")?).map_err(Refusal::system_error)?.acl(""),
    )
}

pub(super) fn list_acls(Call { front, request, out, .. }: Call<'_>) -> Handled {
    let [subject, resource] = ["subjectFilter", "resourceFilter"].map(|name| request.ext.get(name).unwrap_or_default());
    let users = front.access.users();
    let found: Vec<_> =
        users.iter().filter_map(|user| user.acl(resource)).filter(|acl| acl.subject.contains(subject)).collect();
    succeed_with_json(request, out, &found)
}

fn succeed_with_optional(request: &Command<'_>, out: &mut Vec<u8>, body: Option<impl Serialize>) -> Handled {
    succeed_with_body(request, out, &body.map(|body| json::to_vec(&body)).unwrap_or_default())
}

fn user_info(request: &Command<'_>) -> Result<UserInfo, Refusal> {
    let info: UserInfo = json_body(request).map_err(|_may_quote_the_password| {
        Refusal::system_error("the body must be JSON with password, userType or userStatus")
    })?;
    Ok(UserInfo { username: field(request, "username")?.to_owned(), ..info })
}

/// Responds once the change is on disk, in force and confirmed. Blocks.
///
/// A master that is not the keeper passes the change on to the keeper. Apache's brokers do not replicate users, so its
/// tools send a change to every replica. A slave of the first replica group therefore accepts the change too, and keeps
/// it until it next fetches the users.
///
/// Two fields of the request are not Apache's. With `asMaster` the caller takes this broker for the master, and with
/// `isRepeated` the caller has sent the change before.
pub(super) fn apply(call: &Call<'_>, change: Change) -> Handled {
    let Call { front, core, request, user, .. } = *call;
    let (state, caller) = (&*front.state, call.caller());
    let resource = format!("User:{}", change.user_name());
    let line = caller.line(resource.clone(), format!("{caller} {change}"));
    let is_passed_on = request.ext.get(BY_SUPER_USER).is_some();
    let needs_master = core.config().has_neighbors() || is_passed_on || request.ext.get("asMaster") == Some("true");
    if !state.is_keeper() && (core.is_master() || core.config().has_neighbors()) {
        return pass_on(call, line, identity);
    }
    let accepted = UserChange::begin(state.first(), needs_master)?;
    let may_be_repeated = state.has_other_masters() || request.ext.get("isRepeated") == Some("true");
    let user = if request.ext.get(BY_SUPER_USER) == Some("false") { None } else { user.map(|user| &**user) };
    let _held = state.hold_own_state()?;
    let respond = respond_with_report(call);
    match state.access.apply(&change, user) {
        Ok(name) => {
            state.relayed.applied(&change, state.first().connection_clock().uptime());
            enforce_revocations(state.first());
            front.audit.record(AuditKind::Change, || line);
            accepted.confirm(name, respond);
        }
        // The first of the requests may still wait for its confirmation.
        Err(ChangeError::Exists(_) | ChangeError::NotFound(_))
            if may_be_repeated && is_repeated(state, &change, user) =>
        {
            accepted.confirm(change.user_name().to_owned(), respond);
        }
        // The master, which gets the same request, says whether the change is valid.
        Err(ChangeError::Exists(_) | ChangeError::NotFound(_))
            if accepted.may_have_copied() && is_in_effect(&state.access, &change) =>
        {
            respond(Ok(()));
        }
        Err(error) => {
            let text = format!("refused a change of users by {caller}: {error}");
            front.audit.record(AuditKind::Refusal, || caller.line(resource, text));
            return Err(refusal_of(&error));
        }
    }
    Ok(())
}

fn refusal_of(error: &ChangeError) -> Refusal {
    let refusal = Refusal::system_error(error);
    match error {
        ChangeError::NeedsSuperUser(_) => Refusal { code: response_code::NO_PERMISSION, ..refusal },
        ChangeError::Exists(_) => refusal.because(Cause::Exists),
        ChangeError::NotFound(_) => refusal.because(Cause::NotFound),
        ChangeError::Invalid(_) | ChangeError::Storage(_) => refusal,
    }
}

/// Whether a change that the keeper may get several times asks for what is in effect.
fn is_repeated(state: &ClusterState, change: &Change, caller: Option<&User>) -> bool {
    let by_super_user = caller.is_some_and(User::is_super);
    match change {
        Change::CreateUser(info) => {
            state.access.users().get(&info.username).is_some_and(|user| user.is_as_created(info, by_super_user))
        }
        _ => state.relayed.has_revoked(change, state.first().connection_clock().uptime()),
    }
}

/// Whether a change may have failed only because it has been made.
fn is_in_effect(access: &AccessControl, change: &Change) -> bool {
    match change {
        Change::CreateUser(info) => access.users().get(&info.username).is_some(),
        Change::DeleteAcl { subject, .. } => access.users().subject(subject).is_ok(),
        _ => false,
    }
}
