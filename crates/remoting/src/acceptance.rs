//! Notifications that a server refuses connections: one when that starts and one when it ends.

use std::fmt;

use parking_lot::Mutex;

/// How new connections are handled from now on.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Acceptance {
    /// Those of the largest holders are refused, or none is even accepted.
    Refused {
        /// Why, and what to do.
        cause: String,
    },
    /// They are accepted again: none was refused for some seconds.
    Resumed,
}

impl fmt::Display for Acceptance {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Refused { cause } => write!(f, "new connections are refused: {cause}"),
            Self::Resumed => f.write_str("new connections are accepted again"),
        }
    }
}

/// Whether connections are being refused.
#[derive(Default)]
pub(crate) struct Refusals(Mutex<State>);

#[derive(Default)]
struct State {
    /// The service was notified of a refusal, but not yet of the end.
    told: bool,
    /// A connection was refused since the last check.
    again: bool,
}

impl Refusals {
    /// Records a refusal; returns whether to report it.
    pub(crate) fn add(&self) -> bool {
        let mut state = self.0.lock();
        state.again = true;
        !std::mem::replace(&mut state.told, true)
    }

    /// Whether to report the end: nothing was refused since the last call.
    pub(crate) fn have_ended(&self) -> bool {
        let mut state = self.0.lock();
        let have_ended = state.told && !state.again;
        *state = State { told: state.told && !have_ended, again: false };
        have_ended
    }
}
