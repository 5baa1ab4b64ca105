//! Serves requests in lanes, whose threads may wait for the disk.

use std::sync::Arc;

use rocketmq_broker_core::ops::offload::{self, Lane};
use rocketmq_broker_core::ops::send::wake_consumers;
use rocketmq_broker_core::ops::traffic::{RequestTimer, Served};
use rocketmq_codec::Command;
use rocketmq_env::panics::contain;
use rocketmq_remoting::reply::{Handled, respond};
use rocketmq_remoting::{Burst, Connection};
use tokio::runtime::Handle;

use super::channel::RemotingChannel;
use super::context::{Call, Front, Session};
use super::gate::admit;
use super::pop_ack::record_acks;
use super::send::store_batch;
use super::served::served;
use super::shared_send::refuse_rest;
use super::table::row_of;

/// It bounds the memory of the requests that wait in a lane. A larger one makes its connection wait instead.
const MAX_QUEUED_FRAME_BYTES: usize = 16 * 1024;

/// Serves the burst's last request in a lane. Later requests of its connection may overtake it, unless they go to the
/// same serial lane.
pub(super) fn serve_in_lane(front: &Front, connection: &Arc<Connection>, lane: Lane, burst: &mut Burst<'_>) -> Handled {
    let frame = burst.last_frame();
    let job = request_job(front, connection, frame);
    if frame.len() > MAX_QUEUED_FRAME_BYTES {
        burst.wait_for(awaited(front, connection, lane, job));
        return Ok(());
    }
    offload::submit(&front.core, lane, &RemotingChannel::of(connection), || move |_: &Arc<_>, _: &mut Vec<u8>| job())
}

fn request_job(front: &Front, connection: &Arc<Connection>, frame: &[u8]) -> impl FnOnce() + Send + use<> {
    let timer = RequestTimer::start(&front.core);
    let event_loop = Handle::current();
    let (front, connection, frame) = (front.this.clone(), Arc::clone(connection), frame.to_vec());
    move || {
        let Some(front) = front.upgrade() else { return };
        // A long queue must not delay the shutdown. Its requests have got no response, so none was promised.
        if front.core.is_stopping() && !connection.is_open() {
            return;
        }
        // A handler that asks another node starts a task for that.
        let _entered = event_loop.enter();
        match contain(|| serve(&front, &connection, &mut Session::default(), Some(&frame))) {
            Ok(served) => timer.iter().for_each(|timer| timer.record(served.as_slice())),
            Err(panic) => {
                tracing::error!(peer = %connection.peer(), "a connection is closed: {panic}");
                connection.close(&panic);
            }
        }
    }
}

/// Runs `job` for a connection that waits for it.
fn awaited<J: FnOnce() + Send + 'static>(
    front: &Front,
    connection: &Arc<Connection>,
    lane: Lane,
    job: J,
) -> impl Future<Output = ()> + Send + use<J> {
    let done = offload::run(&front.core, lane, Some(connection.holder()), job);
    let connection = Arc::clone(connection);
    async move {
        if let Err(refusal) = done.await {
            // Its later sends must not be stored without the earlier ones.
            connection.close(&refusal.remark);
        }
    }
}

/// Stores the session's batch on another thread, and then serves the request in `frame` there. The connection waits for the result, which
/// keeps its order and limits it to one thread.
pub(super) fn serve_in_order(
    front: &Front,
    connection: &Arc<Connection>,
    session: &mut Session,
    frame: Option<&[u8]>,
) -> impl Future<Output = ()> + Send + use<> {
    let (this, frame) = (front.this.clone(), frame.map(<[u8]>::to_vec));
    let (batch, pending_sends) = (session.batch.take(), std::mem::take(&mut session.pending_sends));
    let blocked_entry = session.blocked_entry.take();
    let of_thread = Arc::clone(connection);
    let event_loop = Handle::current();
    let job = move || {
        let Some(front) = this.upgrade() else { return };
        // A reply and a refused one-way send start tasks.
        let _entered = event_loop.enter();
        let mut session = Session { batch, pending_sends, blocked_entry, ..Session::default() };
        serve(&front, &of_thread, &mut session, frame.as_deref());
    };
    awaited(front, connection, Lane::Messages, job)
}

/// Stores the session's batch, serves the request in `frame`, and responds. Returns how that counts. Blocks.
fn serve(front: &Front, connection: &Arc<Connection>, session: &mut Session, frame: Option<&[u8]>) -> Option<Served> {
    let (core, mut responses) = (&front.core, Vec::new());
    // The connection's own session has counted it.
    session.quotas.is_detached = true;
    store_batch(front, connection, session, &mut responses);
    let mut counted = None;
    if let Some(request) = &frame.and_then(|frame| Command::decode(frame).ok()) {
        let handled = respond(request, &mut responses, |out| {
            loop {
                let call = Call { front, core, connection, session, request, out, user: None };
                let admitted = admit(call, row_of(request).as_ref(), None);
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
        if let Err(refusal) = &handled {
            tracing::debug!(request = request.code, peer = %connection.peer(), code = refusal.code, "request refused");
            if request.is_oneway() {
                front.refused_oneways.note_request(connection, request, refusal);
            }
        }
        counted = served(request, &handled, &responses);
        record_acks(core, connection, session, &mut responses);
        store_batch(front, connection, session, &mut responses);
    }
    if !responses.is_empty() {
        connection.send(&responses);
    }
    wake_consumers(core, &mut session.records);
    counted
}
