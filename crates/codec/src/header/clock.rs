//! How the replicas of a group compare their clocks, in CONTROLLER_GET_REPLICA_INFO (1004). Not Apache's.

use std::fmt;
use std::str::FromStr;

use super::headers;

/// Clocks that differ by no more than this agree.
pub const MAX_CLOCK_SKEW_MS: i64 = 5_000;

/// The response's field with the [`ClockVerdict`]. It is absent if the controller compares no clocks, or the group has one replica.
pub const CLOCK_VERDICT_FIELD: &str = "clockVerdict";

headers! {
    /// What a replica adds to the request.
    pub struct ClockReading {
        /// The replica; 0 in a request without a reading.
        replica_id: i64 = "clockOf",
        /// Its machine's wall clock.
        wall_ms: i64 = "clockMs",
        /// A majority has agreed with this clock, and it has not been stepped since.
        is_confirmed: bool = "clockIsConfirmed",
    }
}

/// How a [`ClockReading`] compares with those of the other replicas.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ClockVerdict {
    /// A majority agrees with it.
    Agreed,
    /// It is this many milliseconds ahead of the majority; negative if it is behind.
    Ahead(i64),
    /// More readings are expected shortly.
    Pending,
    /// The clocks disagree, and none has a majority.
    Disputed,
    /// No other replica is alive, or those that compare clocks have sent no reading yet.
    Alone,
    /// The other replicas send no readings: they are Apache's, or of an earlier release.
    Uncompared,
}

impl fmt::Display for ClockVerdict {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Agreed => f.write_str("AGREED"),
            Self::Ahead(ms) => write!(f, "{ms}"),
            Self::Pending => f.write_str("PENDING"),
            Self::Disputed => f.write_str("DISPUTED"),
            Self::Alone => f.write_str("ALONE"),
            Self::Uncompared => f.write_str("UNCOMPARED"),
        }
    }
}

impl FromStr for ClockVerdict {
    type Err = std::num::ParseIntError;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let named = [Self::Agreed, Self::Pending, Self::Disputed, Self::Alone, Self::Uncompared];
        named.into_iter().find(|it| it.to_string() == text).map_or_else(|| text.parse().map(Self::Ahead), Ok)
    }
}
