//! What a master knows about one connected slave.
//!
//! The master *sends* the log, and the slave *reports* how far it has it. Both positions only grow, and the reported
//! one never passes the sent one. A slave's *lag* is a time and not a number of bytes: the master notes where its log
//! ends, and measures how long the slave takes to get there.

use std::net::{IpAddr, SocketAddr};
use std::time::Duration;

use super::pace::Pace;

/// The identity of a link's peer. Each replica has one vote, however many links it has.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Voter {
    Broker(i64),
    /// Apache's slaves name no id outside controller mode.
    Host(IpAddr),
}

/// A link to a slave. Positions are those of the commit log.
#[derive(Debug, Clone)]
pub struct Link {
    /// The slave's end of the connection.
    pub peer: SocketAddr,
    /// Its id, if it named one.
    pub broker_id: Option<i64>,
    /// Up to where the log was sent.
    pub sent: i64,
    /// The position that the slave has acknowledged.
    pub acked: i64,
    pub(super) is_learner: bool,
    /// Where the transfer began.
    pub(super) start: i64,
    behind: Option<Behind>,
    /// From the master's append until it sends the bytes, which with `SYNC_FLUSH` includes its sync.
    pub(super) sending: Pace,
    /// From then until the slave's report.
    pub(super) confirming: Pace,
    rate: Rate,
}

/// A position that the slave lacks, and the time at which that was noticed.
#[derive(Debug, Clone, Copy)]
struct Behind {
    position: i64,
    since: Duration,
}

/// The bytes sent in one second of the running time, and in the second before it.
#[derive(Debug, Clone, Default)]
struct Rate {
    second: u64,
    bytes: i64,
    bytes_before: i64,
}

impl Link {
    /// A link to a slave that has the log up to `acked`, and gets it from `start` on.
    pub fn new(peer: SocketAddr, broker_id: Option<i64>, is_learner: bool, acked: i64, start: i64) -> Self {
        debug_assert!(acked <= start, "the transfer begins at {start}, before the reported position {acked}");
        Self {
            peer,
            broker_id,
            sent: start,
            acked,
            is_learner,
            start,
            behind: None,
            sending: Pace::default(),
            confirming: Pace::default(),
            rate: Rate::default(),
        }
    }

    pub(super) fn voter(&self) -> Voter {
        self.broker_id.map_or(Voter::Host(self.peer.ip()), Voter::Broker)
    }

    /// Starts to measure the lag if the slave lacks part of a log that ends at `end`, unless a measurement is running.
    pub(super) fn note_lag(&mut self, end: i64, now: Duration) {
        if self.acked < end && self.behind.is_none() {
            self.behind = Some(Behind { position: end, since: now });
        }
    }

    /// For how long the slave is [known](Self::note_lag) to have been behind, given that the log ends at `end`.
    pub(super) fn lag(&self, end: i64, now: Duration) -> Duration {
        match self.behind {
            Some(behind) if self.acked < end => now.saturating_sub(behind.since),
            _ => Duration::ZERO,
        }
    }

    /// Records the slave's report. If that ends a measurement of the lag, returns the result.
    pub(super) fn record_report(&mut self, position: i64, now: Duration) -> Option<Duration> {
        self.acked = self.acked.max(position);
        debug_assert!(self.acked <= self.sent, "a slave counts only for bytes that were sent to it: {self:?}");
        let behind = self.behind?;
        if position < behind.position {
            return None;
        }
        self.behind = None;
        Some(now.saturating_sub(behind.since))
    }

    /// Records that the log is being sent up to `sent`.
    pub(super) fn advance(&mut self, sent: i64, now: Duration) {
        debug_assert!(sent >= self.sent, "a link sends the log in order, but goes back to {sent}: {self:?}");
        if self.rate.second != now.as_secs() {
            self.rate = Rate { second: now.as_secs(), bytes: 0, bytes_before: self.bytes_per_second(now) };
        }
        self.rate.bytes += sent - self.sent;
        self.sent = sent;
    }

    /// The bytes sent in the last whole second before the running time `now`.
    pub fn bytes_per_second(&self, now: Duration) -> i64 {
        match now.as_secs().saturating_sub(self.rate.second) {
            0 => self.rate.bytes_before,
            1 => self.rate.bytes,
            _ => 0,
        }
    }
}
