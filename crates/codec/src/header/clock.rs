//! How the replicas of a group compare their clocks, in CONTROLLER_GET_REPLICA_INFO (1004). Not Apache's.

use super::{EncodeHeader, headers};
use crate::frame::FrameWriter;

/// Clocks that differ by no more than this agree.
pub const MAX_CLOCK_SKEW_MS: i64 = 5_000;

/// The response's field with the [`ClockVerdict`]. It is absent if the controller compares no clocks, or the group has one replica.
const VERDICT_FIELD: &str = "clockVerdict";
/// The number of a dispute, which a bare number in the verdict could not be told from.
const LEAD_FIELD: &str = "clockLeadMs";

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
    /// It agrees with the clock that counts: the middle one.
    Agreed,
    /// It is this many milliseconds ahead of the clock that counts; negative if it is behind.
    Ahead(i64),
    /// More readings are expected shortly.
    Pending,
    /// There are two middle clocks, and they disagree. It is this many milliseconds ahead of the one on the other side.
    /// A controller of 0.5.0, which [goes on voting](crate::level::Level::of_controller), does not tell.
    Disputed(Option<i64>),
    /// No other replica is alive, or those that compare clocks have sent no reading yet.
    Alone,
    /// The other replicas send no readings: they are Apache's.
    Uncompared,
}

impl ClockVerdict {
    /// Reads it from the fields of a response; `None` if that has none.
    pub fn from_fields<'a>(field: impl Fn(&str) -> Option<&'a str>) -> Option<Self> {
        Some(match field(VERDICT_FIELD)? {
            "AGREED" => Self::Agreed,
            "PENDING" => Self::Pending,
            "DISPUTED" => Self::Disputed(field(LEAD_FIELD).and_then(|lead| lead.parse().ok())),
            "ALONE" => Self::Alone,
            "UNCOMPARED" => Self::Uncompared,
            number => Self::Ahead(number.parse().ok()?),
        })
    }
}

impl EncodeHeader for ClockVerdict {
    fn encode(&self, writer: &mut FrameWriter<'_>) {
        let text = match self {
            Self::Agreed => "AGREED",
            Self::Ahead(ms) => &ms.to_string(),
            Self::Pending => "PENDING",
            Self::Disputed(_) => "DISPUTED",
            Self::Alone => "ALONE",
            Self::Uncompared => "UNCOMPARED",
        };
        writer.ext_str(VERDICT_FIELD, text);
        if let Self::Disputed(Some(lead_ms)) = self {
            writer.ext_str(LEAD_FIELD, &lead_ms.to_string());
        }
    }
}
