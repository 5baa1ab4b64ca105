//! The number that fences the commits of a group in a queue. An extension that Apache's broker and clients do not have.

use serde::{Deserialize, Serialize};

/// Clients keep a generation in a double.
pub(crate) const MAX_GENERATION: i64 = 1 << 52;

/// Generations start from the wall clock, so that a broker that has lost its latest ones hands out none of them again.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Generation {
    /// The one that the owner got when it took the queue.
    pub(super) taken: i64,
    /// Above `taken` after a reset or a deletion.
    pub(super) current: i64,
}

/// What the generation of a request says about its sender.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Standing {
    /// It owns the queue, or sends no generation.
    Current,
    /// It owns the queue, but has missed a reset, which began this generation.
    Reset(i64),
    /// Another member has taken the queue.
    Replaced,
}

impl Generation {
    pub(super) fn of_owner(number: i64) -> Self {
        Self { taken: number, current: number }
    }

    pub(super) fn next(&self, now_ms: i64) -> i64 {
        now_ms.max(self.current + 1)
    }

    /// `None` for a generation that this broker has lost in a crash or a failover.
    pub(super) fn standing_of(&self, number: i64) -> Option<Standing> {
        match number {
            _ if number > self.current => None,
            _ if number == self.current => Some(Standing::Current),
            _ if number >= self.taken => Some(Standing::Reset(self.current)),
            _ => Some(Standing::Replaced),
        }
    }
}
