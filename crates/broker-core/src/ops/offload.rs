//! The one way in which work leaves an event loop: it goes to a [`Lane`].

use std::error::Error;
use std::sync::Arc;

use rocketmq_auth::Holder;
use rocketmq_codec::Refusal;
use rocketmq_log::with_causes;
use tokio::sync::oneshot;

use super::backlog::overload;
use crate::clients::channel::ClientChannel;
use crate::context::Core;
use crate::error::Attempt;
pub use crate::lanes::Lane;
use crate::lanes::Requester;
use crate::persist::Written;

/// Runs the job that `make` returns for a client that goes on meanwhile. The job gets memory for its records.
///
/// # Errors
/// `SYSTEM_BUSY` if too many jobs wait in the lane. `make` has not been called then.
pub fn submit<J: FnOnce(&Arc<Core>, &mut Vec<u8>) + Send + 'static>(
    core: &Arc<Core>,
    lane: Lane,
    channel: &Arc<dyn ClientChannel>,
    make: impl FnOnce() -> J,
) -> Result<(), Refusal> {
    let queued = core.lanes.get(lane).submit(Requester::Client(channel), || {
        let core = Arc::downgrade(core);
        let job = make();
        Box::new(move |records| {
            if let Some(core) = core.upgrade() {
                job(&core, records);
            }
        })
    });
    queued.map_err(|cause| overload(&cause))
}

/// Starts `work` for a connection or call that waits for its result, or without a holder for the broker itself. The
/// work runs even if the future is dropped.
///
/// # Errors
/// No thread can be started, the broker has too many jobs of its own, or the work has panicked.
pub fn run<T, W>(
    core: &Core,
    lane: Lane,
    holder: Option<Holder>,
    work: W,
) -> impl Future<Output = Result<T, Refusal>> + Send + use<T, W>
where
    T: Send + 'static,
    W: FnOnce() -> T + Send + 'static,
{
    let (done, result) = oneshot::channel();
    // Whoever waited may have been cancelled.
    let queued = start(core, lane, holder, Box::new(move || drop(done.send(work()))));
    async move {
        queued?;
        result.await.map_err(|_dropped| Refusal::system_error("a request has failed on another thread"))
    }
}

/// Not generic, so that it is compiled once.
fn start(core: &Core, lane: Lane, holder: Option<Holder>, work: Box<dyn FnOnce() + Send>) -> Result<(), Refusal> {
    let requester = holder.map_or(Requester::Broker, Requester::Waiting);
    core.lanes.get(lane).submit(requester, || Box::new(|_| work())).map_err(|cause| overload(&cause))
}

/// Runs `work`, which completes an accepted change, and passes its result to `then`.
pub fn follow_up(core: &Arc<Core>, work: impl FnOnce(&Core) -> Attempt + Send + 'static, then: Written) {
    let mut unsubmitted = Some(then);
    let queued = core.lanes.get(Lane::FollowUps).submit(Requester::Broker, || {
        let core = Arc::clone(core);
        let then = unsubmitted.take();
        Box::new(move |_| {
            let outcome = work(&core).map_err(|error| refusal_of(&*error));
            if let Some(then) = then {
                then(outcome);
            }
        })
    });
    if let (Err(cause), Some(then)) = (queued, unsubmitted) {
        then(Err(overload(&cause)));
    }
}

/// Keeps the cause of a refusal, such as that the role has changed during the work.
fn refusal_of(error: &(dyn Error + 'static)) -> Refusal {
    let cause = error.downcast_ref::<Refusal>().and_then(|refusal| refusal.cause);
    Refusal { cause, ..Refusal::system_error(with_causes(error)) }
}

/// Waits until the changes of tables and users that have arrived are made.
pub async fn changes_made(core: &Core) {
    for lane in [Lane::Changes, Lane::Users] {
        core.lanes.get(lane).drained().await;
    }
}
