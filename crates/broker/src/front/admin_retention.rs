//! A topic's retention and size, and purges: 21030 and 21031. Apache's broker has neither.

use std::sync::Arc;

use rocketmq_broker_core::ops::admin::retention;
use rocketmq_codec::{Command, Refusal, json, response_code};
use rocketmq_remoting::Connection;
use rocketmq_remoting::reply::{Handled, Responder, field, needed, succeed_with_json};
use serde::Serialize;

use super::context::Call;

/// Milliseconds since the epoch.
fn before(request: &Command<'_>) -> Result<Option<i64>, Refusal> {
    let invalid =
        |_| Refusal::new(response_code::INVALID_PARAMETER, "before must be a time in milliseconds since the epoch");
    request.ext.get("before").map(str::parse).transpose().map_err(invalid)
}

/// With `waiting` it also counts the delayed messages and retries from before that time. With `expiry` it counts what a retention that
/// ends there would drop, and not a purge.
pub(super) fn get_topic_storage(Call { core, request, out, .. }: Call<'_>) -> Handled {
    let topic = field(request, "topic")?;
    match before(request)? {
        Some(before) if is_waiting_included(request) => {
            succeed_with_json(request, out, &retention::preview_purge(core, topic, before)?)
        }
        Some(before) if request.ext.get("expiry") == Some("true") => {
            succeed_with_json(request, out, &retention::preview_expiry(core, topic, before)?)
        }
        before => succeed_with_json(request, out, &retention::storage(core, topic, before)?),
    }
}

/// With `waiting` it also drops those.
pub(super) fn purge_topic(Call { core, connection, request, .. }: Call<'_>) -> Handled {
    let selection = (needed(before(request)?, "before")?, is_waiting_included(request));
    retention::purge(core, field(request, "topic")?, selection, respond(connection, request))
}

fn is_waiting_included(request: &Command<'_>) -> bool {
    request.ext.get("waiting") == Some("true")
}

fn respond<T: Serialize>(
    connection: &Arc<Connection>,
    request: &Command<'_>,
) -> impl FnOnce(Result<T, Refusal>) + use<T> {
    let responder = Responder::of(connection, request);
    move |result| match result {
        Ok(body) => {
            responder.send(&responder.frame(response_code::SUCCESS, None, |frame| {
                frame.begin_body().extend_from_slice(&json::to_vec(&body))
            }))
        }
        Err(refusal) => responder.refuse(&refusal),
    }
}
