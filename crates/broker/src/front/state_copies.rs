//! Requests for the [cluster's state](crate::cluster::state), by other nodes and by tools that compare it.

use std::sync::Arc;

use rocketmq_codec::{Refusal, response_code};
use rocketmq_remoting::OwnedCommand;
use rocketmq_remoting::reply::{Handled, Responder};
use rocketmq_remoting::task::spawn;

use super::context::Call;
use crate::cluster::state::{PAGE, PART};

/// Serves a request for the list of users that has the field [`PART`].
pub(super) fn serve(call: &Call<'_>) -> Handled {
    let Call { front, core, connection, request, user, .. } = *call;
    if request.ext.get(PART) == Some(PAGE) && !user.is_some_and(|user| user.is_super()) {
        return Err(Refusal::new(response_code::NO_PERMISSION, "only a super user may copy the users"));
    }
    let slot = front.state.relayed.take_slot()?;
    let controllers = front.name_server_client.upgrade().ok_or_else(|| core.not_master())?;
    let (state, user) = (Arc::clone(&front.state), user.cloned());
    let responder = Responder::of(connection, request);
    let request = OwnedCommand::from_command(request);
    spawn(async move {
        match state.respond(&request, user, &controllers).await {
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
