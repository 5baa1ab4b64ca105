//! The response to a change of the [cluster's state](crate::cluster::state), which can say who lacks the change.

use std::sync::Arc;
use std::time::Duration;

use rocketmq_remoting::reply::{Responder, Written};
use rocketmq_remoting::task::spawn;
use tokio::sync::oneshot;

use super::context::Call;
use super::deferred::{respond_to, respond_when_written};

/// Not Apache's: the caller asks for the keeper's report as the body, within so many milliseconds.
pub(super) const REPORT_WITHIN_MS: &str = "reportWithinMs";
/// Shorter than a node waits that has passed the change on.
const MAX_WAIT: Duration = Duration::from_millis(4_500);

/// Responds when the change is confirmed. Without a report the body is empty, as that of Apache's broker is.
pub(super) fn respond_with_report(call: &Call<'_>) -> Written {
    let Call { front, core, connection, request, .. } = *call;
    let wait = request.ext.get(REPORT_WITHIN_MS).and_then(|text| text.parse().ok()).map(Duration::from_millis);
    let (Some(wait), true) = (wait, front.state.is_keeper()) else { return respond_when_written(connection, request) };
    let deadline = core.connection_clock().uptime() + wait.min(MAX_WAIT);
    let (state, controllers) = (Arc::clone(&front.state), front.name_server_client.clone());
    let responder = Responder::of(connection, request);
    let (confirm, confirmed) = oneshot::channel();
    spawn(async move {
        // The handler has refused the change, and has responded itself.
        let Ok(outcome) = confirmed.await else { return };
        let mut body = Vec::new();
        if let (Ok(()), Some(controllers)) = (&outcome, controllers.upgrade()) {
            match state.report(&controllers, deadline).await {
                Ok(report) => body = report,
                Err(cause) => tracing::debug!(%cause, "the caller has to find out which brokers lack its change"),
            }
        }
        respond_to(responder, body)(outcome);
    });
    // The task ends early only with the broker, which closes the connection.
    Box::new(move |outcome| drop(confirm.send(outcome)))
}
