//! A topic's retention and size, and purges: 21030 and 21031. Apache's broker has neither.

use rocketmq_broker_core::ops::admin::retention;
use rocketmq_codec::{Command, Refusal, json, response_code};
use rocketmq_remoting::reply::{Handled, Responder, field, needed, succeed_with_json};

use super::context::Call;

/// Milliseconds since the epoch.
fn before(request: &Command<'_>) -> Result<Option<i64>, Refusal> {
    let invalid =
        |_| Refusal::new(response_code::INVALID_PARAMETER, "before must be a time in milliseconds since the epoch");
    request.ext.get("before").map(str::parse).transpose().map_err(invalid)
}

pub(super) fn get_topic_storage(Call { core, request, out, .. }: Call<'_>) -> Handled {
    succeed_with_json(request, out, &retention::storage(core, field(request, "topic")?, before(request)?)?)
}

pub(super) fn purge_topic(Call { core, connection, request, .. }: Call<'_>) -> Handled {
    let responder = Responder::of(connection, request);
    retention::purge(core, field(request, "topic")?, needed(before(request)?, "before")?, move |purged| match purged {
        Ok(dropped) => responder.send(&responder.frame(response_code::SUCCESS, None, |frame| {
            frame.begin_body().extend_from_slice(&json::to_vec(&dropped))
        })),
        Err(remark) => responder.refuse(&Refusal::system_error(remark)),
    })
}
