//! What a master knows about one connected slave.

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
    /// A position that the slave lacks, and the time at which that was noticed.
    pub(super) behind: Option<(i64, Duration)>,
    /// From the master's append until it sends the bytes, which with `SYNC_FLUSH` includes its sync.
    pub(super) sending: Pace,
    /// From then until the slave's report.
    pub(super) confirming: Pace,
    /// A second of the running time, and the bytes sent in it and in the one before.
    rate: (u64, [i64; 2]),
}

impl Link {
    /// A link to a slave that has the log up to `acked`, and gets it from `start` on.
    pub fn new(peer: SocketAddr, broker_id: Option<i64>, is_learner: bool, acked: i64, start: i64) -> Self {
        let (sending, confirming) = Default::default();
        Self {
            peer,
            broker_id,
            sent: start,
            acked,
            is_learner,
            start,
            behind: None,
            sending,
            confirming,
            rate: (0, [0; 2]),
        }
    }

    pub(super) fn voter(&self) -> Voter {
        self.broker_id.map_or(Voter::Host(self.peer.ip()), Voter::Broker)
    }

    /// For how long the slave has been behind, given that the log ends at `end` now.
    pub(super) fn lag(&mut self, end: i64, now: Duration) -> Duration {
        if self.acked >= end {
            return Duration::ZERO;
        }
        now.saturating_sub(self.behind.get_or_insert((end, now)).1)
    }

    pub(super) fn advance(&mut self, sent: i64, now: Duration) {
        if self.rate.0 != now.as_secs() {
            self.rate = (now.as_secs(), [0, self.bytes_per_second(now)]);
        }
        self.rate.1[0] += sent - self.sent;
        self.sent = sent;
    }

    /// The bytes sent in the last whole second before the running time `now`.
    pub fn bytes_per_second(&self, now: Duration) -> i64 {
        match now.as_secs().saturating_sub(self.rate.0) {
            0 => self.rate.1[1],
            1 => self.rate.1[0],
            _ => 0,
        }
    }
}
