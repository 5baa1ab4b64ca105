//! Users and policies: 3001 to 3010 and 21052 (`broker/processor/AdminBrokerProcessor.java`).

use std::sync::Arc;

use rocketmq_auth::{AccessControl, AuditKind, Change, ChangeError, User};
use rocketmq_broker_core::ops::access::enforce_revocations;
use rocketmq_broker_core::ops::admin::users::UserChange;
use rocketmq_codec::body::{AclInfo, UserInfo};
use rocketmq_codec::{Command, Refusal, json, response_code};
use rocketmq_remoting::reply::{Handled, Responder, field, json_body, succeed_with_body, succeed_with_json};
use serde::Serialize;

use super::context::{Call, Front};
use super::deferred::respond_when_written;
use super::master_users;
use super::user_relay::{BY_SUPER_USER, pass_on, resource_of};
use crate::cluster::user_sync;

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
    succeed_with_json(request, out, &serde_json::json!({ "matches": matches }))
}

pub(super) fn list_users(call: Call<'_>) -> Handled {
    // Without authentication, no broker copies users.
    if let Some(user) = call.user.filter(|_| call.request.ext.get(user_sync::PART).is_some()) {
        return master_users::serve(&call, Arc::clone(user));
    }
    let Call { front, request, out, .. } = call;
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

/// Responds once the change is on disk, in force and confirmed. Changes are applied in order of arrival, off the event loop.
///
/// A slave takes them too, because tools send them to every replica, as Apache's do not replicate users. `asMaster` is not Apache's:
/// the caller takes this broker for the master.
fn apply(call: &Call<'_>, change: Change) -> Handled {
    let Call { front, core, connection, request, user, .. } = *call;
    let first = front.first_group.get().map(|first| first.upgrade().ok_or_else(|| core.not_master())).transpose()?;
    if let Some(first) = first.as_ref().filter(|first| !first.core.is_master()) {
        return pass_on(call, Arc::clone(first), &change);
    }
    let (core, by_super_user) = (first.as_ref().map_or(core, |first| &first.core), request.ext.get(BY_SUPER_USER));
    let needs_master = first.is_some() || by_super_user.is_some() || request.ext.get("asMaster") == Some("true");
    let accepted = UserChange::begin(core, needs_master)?;
    let user = user.filter(|_| by_super_user != Some("false"));
    let (core, access, audit) = (Arc::clone(core), Arc::clone(&front.access), Arc::clone(&front.audit));
    let (responder, caller, user) = (Responder::of(connection, request), call.caller(), user.cloned());
    let respond = respond_when_written(connection, request);
    let run = move || match access.apply(&change, user.as_deref()) {
        Ok(name) => {
            first.inspect(|first| first.shared_users.applied(&change, core.connection_clock().uptime()));
            enforce_revocations(&core);
            audit.record(AuditKind::Change, || caller.line(resource_of(&change), format!("{caller} {change}")));
            accepted.confirm(name, respond);
        }
        // The first of the requests may still wait for its confirmation.
        Err(ChangeError::Invalid(_))
            if first.as_ref().is_some_and(|first| is_repeated(first, &change, user.as_deref())) =>
        {
            accepted.confirm(change.user_name().to_owned(), respond);
        }
        // The master, which gets the same request, says whether the change is valid.
        Err(ChangeError::Invalid(_)) if accepted.may_have_copied() && is_in_effect(&access, &change) => respond(Ok(())),
        Err(error) => {
            audit.record(AuditKind::Refusal, || {
                caller.line(resource_of(&change), format!("refused a change of users by {caller}: {error}"))
            });
            let is_forbidden = matches!(error, ChangeError::NeedsSuperUser(_));
            let code = if is_forbidden { response_code::NO_PERMISSION } else { response_code::SYSTEM_ERROR };
            responder.refuse(&Refusal::new(code, error.to_string()));
        }
    };
    front.user_changes.push(run)
}

/// With several replica groups one master gets the requests that a tool sends to each. Whether this one asks for what is in effect.
fn is_repeated(first: &Front, change: &Change, caller: Option<&User>) -> bool {
    let by_super_user = caller.is_some_and(User::is_super);
    match change {
        Change::CreateUser(info) => {
            first.access.users().get(&info.username).is_some_and(|user| user.is_as_created(info, by_super_user))
        }
        _ => first.shared_users.has_revoked(change, first.core.connection_clock().uptime()),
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
