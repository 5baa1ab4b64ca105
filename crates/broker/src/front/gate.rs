//! The one gate that every request passes: namespace, identity, permission, shutdown, role, quotas.

use rocketmq_auth::AuditKind;
use rocketmq_broker_core::ops::access::authorize;
use rocketmq_broker_core::ops::admin::cluster::{check_admitted, check_protected};
use rocketmq_broker_core::ops::verdict::check_role;
use rocketmq_codec::response_code::SERVICE_NOT_AVAILABLE;
use rocketmq_codec::{Command, Refusal, Signer, request_code};
use rocketmq_remoting::reply::Handled;
use rocketmq_remoting::{Connection, Trust};

use super::context::{Call, name_of};
use super::denial::refusal;
use super::forward::{Forwarding, forward};
use super::table::{Class, Row};
use super::{namespace, quotas};

/// Checks a request, and forwards it or runs its handler if it passes. A code without a row has no handler.
pub(super) fn admit(mut call: Call<'_>, row: Option<&Row>, forwarding: Option<Forwarding<'_>>) -> Handled {
    namespace::check(&mut call, row)?;
    let Call { front, core, connection, request, .. } = call;
    let config = front.access.config();
    // Controllers do not sign it, and nothing in it is trusted.
    let is_hint =
        || request.code == request_code::NOTIFY_BROKER_ROLE_CHANGED && core.config().replication.controller_mode;
    let needs_admission = row.is_none_or(|row| row.needs_cluster_state);
    if !config.authentication_enabled || is_hint() {
        if row.is_some_and(|row| row.is_between_nodes) {
            check_protected(core)?;
        } else if needs_admission && !is_hint() {
            check_admitted(core)?;
        }
        return match forwarding {
            Some(forwarding) => forward(call, forwarding),
            None if leaves_event_loop(&mut call, row) => Ok(()),
            None => handle(call, row),
        };
    }
    let (users, peer) = (front.access.users(), connection.peer());
    let refuse = |denied| refusal(front, connection, request, denied);
    // The master could not check a proof, which is for the session with this node.
    let is_local_send = forwarding.is_none() && row.is_some_and(|row| row.class == Class::Send);
    let user = users.authenticate(request.access_key(), |key| {
        is_local_send && has_session_proof(connection, request, key) || key.verify(request)
    });
    // Before a refusal of the user, which the cluster may have.
    if let Err(not_admitted) = check_admitted(core)
        && needs_admission
        && !user.as_ref().is_ok_and(|user| user.is_node())
    {
        return Err(not_admitted);
    }
    match &user {
        Ok(user) => connection.authenticated_as(user.name()),
        Err(_) if config.authentication_whitelist.contains(&request.code) => connection.raise_trust(Trust::Anonymous),
        Err(denied) => return Err(refuse(denied.clone())),
    }
    quotas::admit(&mut call, user.as_deref().ok().map(|user| &**user))?;
    // Before the check of permissions, which may read a record or parse a large body.
    if forwarding.is_none() && leaves_event_loop(&mut call, row) {
        return Ok(());
    }
    let Some(row) = row else { return handle(call, None) };
    // The master checks the permissions of what is forwarded: they may depend on a record that this replica lacks.
    // Those of a send do not, and the master of an additional node set may get a revocation later than this node.
    let checks_permissions = forwarding.is_none() || row.class == Class::Send;
    if checks_permissions && config.authorizes(request.code) && !user.as_ref().is_ok_and(|user| user.is_super()) {
        row.visit_resources(core, request, |resource, actions| {
            user.clone().and_then(|user| authorize(user, resource, actions, peer.ip())).map_err(refuse)
        })?;
    }
    if let Some(forwarding) = forwarding {
        return forward(call, forwarding);
    }
    let call = Call { user: user.ok(), ..call };
    if row.class != Class::Change {
        return handle(call, Some(row));
    }
    let caller = call.caller();
    handle(call, Some(row))?;
    front.audit.record(AuditKind::Change, || {
        let mut resources = Vec::new();
        // The handler has accepted the same fields.
        let _ = row.visit_resources(core, request, |resource, _| {
            resources.push(resource.to_string());
            Ok(())
        });
        let resources = resources.join(", ");
        let text = format!("{caller} requested {} for {resources}", name_of(request));
        caller.line(resources, text)
    });
    Ok(())
}

/// Notes in the session if the request belongs in a lane. It passes the gate again there, with the users of that time.
#[inline]
fn leaves_event_loop(call: &mut Call<'_>, row: Option<&Row>) -> bool {
    if call.session.quotas.is_detached {
        return false;
    }
    call.session.lane = row.and_then(|row| row.lane(call.core, call.request));
    call.session.lane.is_some()
}

/// Checked for each request against the user's current key, so the connection has nothing that a change could outdate.
fn has_session_proof(connection: &Connection, request: &Command<'_>, key: &Signer) -> bool {
    let Some(proof) = request.session_proof() else { return false };
    connection.channel_binding().is_some_and(|binding| key.verify_proof(proof, binding.as_bytes()))
}

#[cold]
fn check_while_stopping(Call { front, core, request, .. }: &Call<'_>, row: &Row) -> Handled {
    if !front.is_closing() && !row.delivers {
        return Ok(());
    }
    let config = core.config();
    // Its sender would not repeat it. A replica cannot store it, because it has passed its role on.
    let is_stored = row.class == Class::Send && request.is_oneway() && !config.replication.is_enabled();
    if matches!(row.class, Class::Send | Class::Data) && !is_stored {
        return Err(Refusal::new(SERVICE_NOT_AVAILABLE, "the broker is shutting down"));
    }
    // The next master would not learn of a commit any more, so the client has to take it there.
    if row.is_forwarded && row.needs_role && config.replication.controller_mode {
        return Err(core.not_master());
    }
    Ok(())
}

fn handle(call: Call<'_>, row: Option<&Row>) -> Handled {
    let row = row.ok_or_else(|| Refusal::not_supported(call.request.code))?;
    if call.core.is_stopping() {
        check_while_stopping(&call, row)?;
    }
    if let Some(guard) = row.guard {
        guard(&call)?;
    }
    if !call.core.is_master() {
        if row.needs_master {
            return Err(call.core.not_master());
        }
        if row.needs_role {
            check_role(call.core)?;
        }
    }
    quotas::handle(call, row)
}
