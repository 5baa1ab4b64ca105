//! A master that stops on purpose passes on all that it knows, so that the next one repeats nothing.
//!
//! First its services pause, so that none acts on what the next master will not learn. Then each
//! [state](super::states) appends what it has only in memory. A single broker then saves its files. A master with
//! slaves appends a *last word*, which a slave acknowledges only once it has fetched and adopted the master's progress.

use rocketmq_log::with_causes;

use super::states::states;
use crate::context::Core;
pub use crate::services::pause::Pause;

/// Pauses all services of a master.
pub fn pause_services(core: &Core) -> Pause {
    core.rounds.pause()
}

/// Appends what the slaves lack, and the last word. They have it all once they have the whole log. Blocks.
pub fn pass_on_to_slaves(core: &Core) {
    pass_on_states(core);
    if let Err(refusal) = core.writer.record_last_word() {
        warn_of_repeats("progress", &refusal.remark);
    }
}

/// A failure does not hold up the stop, which then repeats as much as a crash.
pub(super) fn pass_on_states(core: &Core) {
    for (listed, state) in states(core) {
        if let Err(error) = state.pass_on(&core.writer) {
            warn_of_repeats(listed.name, &with_causes(&*error));
        }
    }
}

fn warn_of_repeats(state: &str, cause: &str) {
    tracing::warn!(state, cause, "cannot pass on a state, so the next master may repeat or delay messages");
}
