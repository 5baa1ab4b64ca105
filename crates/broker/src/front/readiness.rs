//! GET_BROKER_READINESS, which Apache's broker does not have.

use std::sync::Arc;

use rocketmq_codec::{Refusal, response_code};
use rocketmq_remoting::reply::{Handled, Responder};
use rocketmq_remoting::task::spawn;

use super::context::{Call, MAX_READINESS_CHECKS};
use crate::cluster::survey::node_readiness;

/// The response has the field `ready`, and `reason` if that is false.
pub(super) fn get_broker_readiness(Call { front, core, connection, request, .. }: Call<'_>) -> Handled {
    let slot = Arc::clone(&front.readiness_checks).try_acquire_owned().map_err(|_full| {
        Refusal::new(
            response_code::SYSTEM_BUSY,
            format!("{MAX_READINESS_CHECKS} readiness checks are in flight already"),
        )
    })?;
    let (responder, core, client) =
        (Responder::of(connection, request), Arc::clone(core), front.name_server_client.clone());
    spawn(async move {
        let readiness = node_readiness(&core, &client).await;
        drop(slot);
        responder.send(&responder.frame(response_code::SUCCESS, None, |frame| {
            frame.ext_bool("ready", readiness.is_ok());
            if let Err(reason) = &readiness {
                frame.ext_str("reason", reason);
            }
        }));
    });
    Ok(())
}
