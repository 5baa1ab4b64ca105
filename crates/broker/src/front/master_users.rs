//! Requests for the [master's users](crate::cluster::user_sync). They are requests for the list of users with the field [`PART`].

use std::sync::Arc;

use rocketmq_auth::User;
use rocketmq_codec::{Refusal, response_code};
use rocketmq_remoting::OwnedCommand;
use rocketmq_remoting::reply::{Handled, Responder};
use rocketmq_remoting::task::spawn;

use super::context::Call;
use crate::cluster::user_sync::{PAGE, PART};

pub(super) fn serve(call: &Call<'_>, user: Arc<User>) -> Handled {
    let Call { front, core, connection, request, .. } = *call;
    let first = front.first_group.get().unwrap_or(&front.this).upgrade().ok_or_else(|| core.not_master())?;
    let starting = || Refusal::new(response_code::SERVICE_NOT_AVAILABLE, "the broker is starting");
    let sync = Arc::clone(first.user_sync.get().ok_or_else(starting)?);
    if request.ext.get(PART) == Some(PAGE) && !user.is_super() {
        return Err(Refusal::new(response_code::NO_PERMISSION, "only a super user may copy the users"));
    }
    let slot = first.shared_users.take_slot()?;
    let (responder, request) = (Responder::of(connection, request), OwnedCommand::from_command(request));
    spawn(async move {
        match sync.respond(&request, user).await {
            Ok((fields, body)) => responder.send(&responder.frame(response_code::SUCCESS, None, |frame| {
                fields.iter().for_each(|(key, value)| frame.ext_str(key, value));
                frame.begin_body().extend_from_slice(&body);
            })),
            Err(cause) => responder.refuse(&Refusal::system_error(cause)),
        }
        drop(slot);
    });
    Ok(())
}
