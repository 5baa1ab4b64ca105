//! Pauses all services of a master, so that its progress stands still while it is passed on.

use std::sync::Arc;

use parking_lot::Mutex;
use rocketmq_env::Unparker;

/// What every round of a master's service has to pass.
#[derive(Default)]
pub(crate) struct Rounds(Mutex<State>);

#[derive(Default)]
struct State {
    pauses: usize,
    running: usize,
    /// The services that have left out a round, by name.
    waiting: Vec<(&'static str, Unparker)>,
}

/// A round that has begun.
pub(crate) struct Running<'a>(&'a Rounds);

/// No round begins until it is dropped.
pub struct Pause(Arc<Rounds>);

impl Rounds {
    /// `None` during a pause, at whose end `service` is woken.
    pub(crate) fn begin(&self, name: &'static str, service: &Unparker) -> Option<Running<'_>> {
        let mut state = self.0.lock();
        if state.pauses > 0 {
            state.waiting.retain(|(other, _)| *other != name);
            state.waiting.push((name, service.clone()));
            return None;
        }
        state.running += 1;
        Some(Running(self))
    }

    /// As [`begin`](Self::begin), for a request. Nobody is woken.
    pub(crate) fn try_begin(&self) -> Option<Running<'_>> {
        let mut state = self.0.lock();
        if state.pauses > 0 {
            return None;
        }
        state.running += 1;
        Some(Running(self))
    }

    pub(crate) fn pause(self: &Arc<Self>) -> Pause {
        self.0.lock().pauses += 1;
        Pause(Arc::clone(self))
    }
}

impl Drop for Running<'_> {
    fn drop(&mut self) {
        self.0.0.lock().running -= 1;
    }
}

impl Pause {
    /// Whether the rounds that had begun before it have ended.
    pub fn is_complete(&self) -> bool {
        self.0.0.lock().running == 0
    }
}

impl Drop for Pause {
    fn drop(&mut self) {
        let mut state = self.0.0.lock();
        state.pauses -= 1;
        let waiting = std::mem::take(&mut state.waiting);
        drop(state);
        for (_, service) in waiting {
            service.unpark();
        }
    }
}
