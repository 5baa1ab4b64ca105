//! Rare administrative work that waits for the disk, off the event loops.

use std::error::Error;
use std::sync::Arc;

use parking_lot::Mutex;
use rocketmq_codec::Refusal;
use rocketmq_env::panics::FaultDomain;
use rocketmq_log::with_causes;

use crate::context::Core;
use crate::persist::{Table, Written};
use crate::services::runner::Attempt;

/// Runs `work` on a thread of its own and passes its result to `then`.
pub(super) fn in_background(core: &Arc<Core>, work: impl FnOnce(&Core) -> Attempt + Send + 'static, then: Written) {
    start_thread(core, Box::new(work), then);
}

/// Not generic, so that it is compiled once.
fn start_thread(core: &Arc<Core>, work: Box<dyn FnOnce(&Core) -> Attempt + Send>, then: Written) {
    let (core, then) = (Arc::clone(core), Arc::new(Mutex::new(Some(then))));
    let finish = move |outcome| {
        if let Some(then) = then.lock().take() {
            then(outcome);
        }
    };
    let in_thread = finish.clone();
    let join_domain = FaultDomain::inherit();
    let run = move || {
        join_domain();
        in_thread(work(&core).map_err(|error| refusal_of(&*error)));
    };
    if let Err(error) = std::thread::Builder::new().name("rocketmq-admin".to_owned()).spawn(run) {
        finish(Err(Refusal::system_error(format_args!("cannot start a thread: {error}"))));
    }
}

/// Keeps the cause of a refusal, such as that the role has changed during the work.
fn refusal_of(error: &(dyn Error + 'static)) -> Refusal {
    let cause = error.downcast_ref::<Refusal>().and_then(|refusal| refusal.cause);
    Refusal { cause, ..Refusal::system_error(with_causes(error)) }
}

/// Writes the consumer offsets now. Blocks.
pub(super) fn save_offsets(core: &Core) -> Attempt {
    if core.meta.offsets.persist() {
        Ok(())
    } else {
        Err(core.meta.offsets.unsaved_changes().unwrap_or_default().into())
    }
}
