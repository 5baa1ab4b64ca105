//! Requests for the [cluster's state](crate::cluster::state), by other nodes and by tools that compare it.

use std::sync::Arc;

use rocketmq_codec::operation::Operation;
use rocketmq_codec::{Refusal, response_code};
use rocketmq_remoting::OwnedCommand;
use rocketmq_remoting::reply::{Handled, Responder};
use rocketmq_remoting::task::spawn;

use super::context::Call;

pub(super) fn get_digests(call: Call<'_>) -> Handled {
    serve(&call, Operation::GetStateDigests)
}

pub(super) fn copy_users(call: Call<'_>) -> Handled {
    serve(&call, Operation::CopyUsers)
}

pub(super) fn copy_shared_state(call: Call<'_>) -> Handled {
    serve(&call, Operation::CopySharedState)
}

pub(super) fn compare(call: Call<'_>) -> Handled {
    serve(&call, Operation::CompareState)
}

fn serve(call: &Call<'_>, operation: Operation) -> Handled {
    let Call { front, core, connection, request, user, .. } = *call;
    let slot = front.state.relayed.take_slot()?;
    let controllers = front.name_server_client.upgrade().ok_or_else(|| core.not_master())?;
    let (state, user) = (Arc::clone(&front.state), user.cloned());
    let responder = Responder::of(connection, request);
    let request = OwnedCommand::from_command(request);
    spawn(async move {
        match state.respond(operation, &request, user, &controllers).await {
            Ok(response) => responder.send(&responder.frame(response_code::SUCCESS, None, |frame| {
                response.fields.iter().for_each(|(key, value)| frame.ext_str(key, value));
                frame.begin_body().extend_from_slice(&response.body);
            })),
            Err(cause) => responder.refuse(&Refusal::system_error(cause)),
        }
        drop(slot);
    });
    Ok(())
}
