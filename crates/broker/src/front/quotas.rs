//! The gate's part in quotas: connections, what a request creates, and lookups.

use std::sync::Arc;

use rocketmq_auth::User;
use rocketmq_broker_core::context::Core;
use rocketmq_broker_core::names;
use rocketmq_broker_core::ops::quotas::connections::account_of;
use rocketmq_broker_core::ops::quotas::creations::{Kind, creating, using_groups};
use rocketmq_broker_core::ops::quotas::reads::{self, Reader};
use rocketmq_codec::request_code::*;
use rocketmq_codec::{Command, Refusal};
use rocketmq_remoting::reply::Handled;

use super::context::Call;
use super::send::send_header;
use super::session_quotas::SessionQuotas;
use super::table::Row;

/// Finds the account of the request's user, and counts the connection for it. One that no user may keep is closed after the refusal.
#[inline]
pub(super) fn admit(call: &mut Call<'_>, user: Option<&User>) -> Handled {
    let (core, request) = (call.core, call.request);
    let SessionQuotas { users, is_detached, account, .. } = &mut call.session.quotas;
    match user {
        None => *account = None,
        Some(user) if *is_detached => *account = account_of(core, user),
        Some(user) => match users.admit(core, user, || is_finishing(request)) {
            // The count of references is shared with other event loops.
            Ok(found) if found.map(Arc::as_ptr) == account.as_ref().map(Arc::as_ptr) => {}
            Ok(found) => *account = found.cloned(),
            Err(refusal) => {
                if users.is_empty() {
                    call.connection.finish();
                }
                return Err(refusal);
            }
        },
    }
    Ok(())
}

/// Whether a request finishes what its client has begun, so that no quota refuses it.
fn is_finishing(request: &Command<'_>) -> bool {
    match request.code {
        ACK_MESSAGE | BATCH_ACK_MESSAGE | CHANGE_MESSAGE_INVISIBLETIME | CONSUMER_SEND_MSG_BACK | END_TRANSACTION => {
            true
        }
        UPDATE_CONSUMER_OFFSET | UNLOCK_BATCH_MQ | UNREGISTER_CLIENT => true,
        SEND_MESSAGE | SEND_MESSAGE_V2 | SEND_MESSAGE_ONCE => {
            send_header(request).is_ok_and(|header| names::group_of(&header.topic).is_some())
        }
        _ => false,
    }
}

/// Runs the handler. Sends and heartbeats count what they create in the core, and so do pulls and pops with what they read.
#[inline]
pub(super) fn handle(call: Call<'_>, row: &Row) -> Handled {
    let (core, request) = (call.core, call.request);
    let account = |call: &Call<'_>| call.session.quotas.account.clone();
    match request.code {
        _ if call.session.quotas.account.is_none() => (row.handler)(call),
        PULL_MESSAGE
        | LITE_PULL_MESSAGE
        | POP_MESSAGE
        | POP_LITE_MESSAGE
        | NOTIFICATION
        | POLLING_INFO
        | GET_CONSUMER_RUNNING_INFO => {
            using_groups(core, account(&call).as_ref(), request.ext.get("consumerGroup"), || (row.handler)(call))?
        }
        GET_SUBSCRIPTIONGROUP_CONFIG | SET_MESSAGE_REQUEST_MODE | LITE_SUBSCRIPTION_CTL => {
            let groups = named(core, request, row, Kind::Group)?;
            using_groups(core, account(&call).as_ref(), groups.iter().map(|name| &**name), || (row.handler)(call))?
        }
        UPDATE_AND_CREATE_SUBSCRIPTIONGROUP | UPDATE_AND_CREATE_SUBSCRIPTIONGROUP_LIST => {
            create(call, row, Kind::Group)
        }
        UPDATE_AND_CREATE_TOPIC | UPDATE_AND_CREATE_TOPIC_LIST | UPDATE_AND_CREATE_STATIC_TOPIC => {
            create(call, row, Kind::Topic)
        }
        SET_SCHEDULE => {
            let names = (Kind::Schedule, request.ext.get("name"));
            creating(core, account(&call).as_ref(), names, || create(call, row, Kind::Topic))?
        }
        PEEK_MESSAGE => {
            using_groups(core, account(&call).as_ref(), request.ext.get("consumerGroup"), || look_up(call, row))?
        }
        QUERY_MESSAGE | VIEW_MESSAGE_BY_ID => look_up(call, row),
        _ => (row.handler)(call),
    }
}

fn create(call: Call<'_>, row: &Row, kind: Kind) -> Handled {
    let (core, account) = (call.core, call.session.quotas.account.clone());
    let names = named(core, call.request, row, kind)?;
    creating(core, account.as_ref(), (kind, names.iter().map(|name| &**name)), || (row.handler)(call))?
}

/// The topics or the groups among the resources of a request.
fn named(core: &Core, request: &Command<'_>, row: &Row, kind: Kind) -> Result<Vec<String>, Refusal> {
    let mut names = Vec::new();
    row.visit_resources(core, request, |resource, _| {
        names.extend((resource.is_group() == (kind == Kind::Group)).then(|| resource.name().to_owned()));
        Ok(())
    })?;
    Ok(names)
}

fn look_up(Call { front, core, connection, session, request, out, user }: Call<'_>, row: &Row) -> Handled {
    let (account, before) = (session.quotas.account.clone(), out.len());
    let reader = Reader::new(account.as_ref(), connection.peer(), "");
    reads::check_lookup(core, reader)?;
    (row.handler)(Call { front, core, connection, session, request, out, user })?;
    reads::charge(core, reader, out.len() - before);
    Ok(())
}
