//! Consuming lite topics. Their state is in `pipeline::lite`, because every append changes it.

pub mod ack;
pub mod members;
pub mod pop;
pub mod pull;
pub(super) mod reset;
pub(crate) mod upkeep;

use std::sync::Arc;

use super::held::{Held, Request};
use crate::context::Core;
use crate::lite::state::State;

/// Lets a request wait under the number that `note` has entered in the state. Both happen under its lock, so that no call is missed.
fn wait_for_call<R: Request>(core: &Arc<Core>, held: Box<Held<R>>, note: impl FnOnce(&R, &mut State) -> u64) {
    let mut held = Some(held);
    let wait = |state: &mut State| held.take().map(|held| core.waiters.wait_for_call(note(&held.request, state), held));
    if let Some((refusal, held)) = core.writer.lite.serve(wait).err().zip(held) {
        held.finish(core, Err(refusal));
    }
}
