//! Where a request waits, and for how long.

use std::time::Duration;

/// The requests of one subqueue leave in the order of their submission.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
pub enum Subqueue {
    /// Overtakes the other subqueues.
    #[default]
    Control,
    /// These subqueues overtake each other only while one waits for a request that is [held](super::Channel::hold).
    Bulk(u32),
}

/// How a channel treats a request.
#[derive(Debug, Clone, Copy, Default)]
pub struct Terms {
    /// Its place in the queue.
    pub subqueue: Subqueue,
    /// `None` if it gets no response. It then waits as long as its connection lasts.
    pub timeout: Option<Duration>,
    /// Its timeout begins again whenever there is progress towards its response.
    pub is_patient: bool,
    /// The peer holds it on purpose, and responds to later requests meanwhile.
    pub is_long_poll: bool,
    /// Nobody waits for its response, which only shows that the sends before it have arrived.
    pub is_probe: bool,
    /// Names it for [`Channel::withdraw`](super::Channel::withdraw).
    pub key: Option<u32>,
}

impl Terms {
    /// Whether it is a send that somebody waits for.
    pub(super) fn is_awaited_send(self) -> bool {
        self.subqueue != Subqueue::Control && self.timeout.is_some() && !self.is_probe
    }
}

/// The time of one request.
#[derive(Debug, Clone, Copy)]
pub(super) struct Timing {
    pub terms: Terms,
    /// When its timeout has begun.
    pub since_ms: u64,
    /// From when it has waited only for the connection. The time for which it was held is no silence of that.
    pub ready_ms: u64,
}

impl Timing {
    pub fn new(terms: Terms, now_ms: u64) -> Self {
        Self { terms, since_ms: now_ms, ready_ms: now_ms }
    }

    pub fn timeout_ms(&self) -> u64 {
        self.terms.timeout.and_then(|timeout| u64::try_from(timeout.as_millis()).ok()).unwrap_or(u64::MAX).max(1)
    }

    pub fn deadline_ms(&self) -> u64 {
        self.since_ms.saturating_add(self.timeout_ms())
    }

    pub fn note_progress(&mut self, at_ms: u64) {
        if self.terms.is_patient {
            self.since_ms = self.since_ms.max(at_ms);
        }
    }

    /// That counts as progress, because compression cannot get stuck.
    pub fn note_held_until(&mut self, now_ms: u64) {
        self.ready_ms = now_ms;
        self.note_progress(now_ms);
    }

    /// When its wait has begun, if the connection has shown no life in all of it.
    pub fn silent_since_ms(&self, life_ms: u64) -> Option<u64> {
        if self.terms.is_patient {
            // The last sign of life may be what has restarted its timeout.
            return (self.since_ms >= life_ms).then_some(self.since_ms);
        }
        (self.ready_ms > life_ms).then_some(self.ready_ms)
    }
}
