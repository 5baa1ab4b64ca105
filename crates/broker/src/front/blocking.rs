//! Serves requests on threads that may wait for the disk.

use std::sync::Arc;

use rocketmq_broker_core::ops::send::wake_consumers;
use rocketmq_codec::Command;
use rocketmq_remoting::Connection;
use rocketmq_remoting::reply::respond;
use rocketmq_remoting::task::spawn_blocking;

use super::context::{Call, Front, Session};
use super::gate::admit;
use super::send::store_batch;
use super::shared_send::refuse_rest;
use super::table::row_of;

/// Stores the session's batch on another thread, and then serves the request in `frame` there. The connection waits for the result, which
/// keeps its order and limits it to one thread.
pub(super) fn serve_in_order(
    front: &Front,
    connection: &Arc<Connection>,
    session: &mut Session,
    frame: Option<&[u8]>,
) -> impl Future<Output = ()> + Send + use<> {
    let (front, connection, frame) = (front.this.clone(), Arc::clone(connection), frame.map(<[u8]>::to_vec));
    let (batch, pending_sends) = (session.batch.take(), std::mem::take(&mut session.pending_sends));
    let refused_series = Arc::clone(&session.quotas.refused_series);
    let blocked_entry = session.blocked_entry.take();
    let of_thread = Arc::clone(&connection);
    let serve = move || {
        let Some(front) = front.upgrade() else { return };
        let mut session = Session { batch, pending_sends, blocked_entry, ..Session::default() };
        session.quotas.refused_series = refused_series;
        serve(&front, &of_thread, &mut session, frame.as_deref());
    };
    async move {
        if spawn_blocking(serve).await.is_err() {
            // Its later sends must not be stored without the earlier ones.
            connection.close("a request has failed on another thread");
        }
    }
}

/// Stores the session's batch, serves the request in `frame`, and responds. Blocks.
pub(super) fn serve(front: &Front, connection: &Arc<Connection>, session: &mut Session, frame: Option<&[u8]>) {
    let (core, mut responses) = (&front.core, Vec::new());
    // The connection's own session has counted it.
    session.quotas.is_detached = true;
    store_batch(front, connection, session, &mut responses);
    if let Some(request) = &frame.and_then(|frame| Command::decode(frame).ok()) {
        let handled = respond(request, &mut responses, |out| {
            loop {
                let call = Call { front, core, connection, session, request, out, user: None };
                let admitted = admit(call, row_of(request.code).as_ref(), None);
                if let (Err(refusal), Some(first)) = (&admitted, session.blocked_entry) {
                    refuse_rest(core, request, first, refusal, out);
                    return Ok(());
                }
                admitted?;
                if !std::mem::take(&mut session.is_unfinished) {
                    return Ok(());
                }
            }
        });
        if let Some(refusal) = handled.err().filter(|_| request.is_oneway()) {
            front.refused_oneways.note_request(request, &refusal);
        }
        store_batch(front, connection, session, &mut responses);
    }
    if !responses.is_empty() {
        connection.send(&responses);
    }
    wake_consumers(core, &mut session.records);
}
