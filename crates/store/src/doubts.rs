//! Parts of the log that were written while the time was in doubt. Their store timestamps may be too early, so their
//! messages count as stored later than those say.

use serde::{Deserialize, Serialize};

/// One such part.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Doubt {
    /// Where it starts in the log.
    pub position: i64,
    /// No store timestamp in it is earlier, in milliseconds since the epoch.
    pub from_ms: i64,
    /// `None` while the time is still not known.
    pub end: Option<DoubtEnd>,
}

/// What was found when the time became known.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct DoubtEnd {
    /// Where the part ends in the log.
    pub position: i64,
    /// The right time at that moment.
    pub time_ms: i64,
    /// By how much the clock was behind, at most. It is `None` if an earlier master's clock has written some of the
    /// part.
    pub error_ms: Option<i64>,
}

impl Doubt {
    /// The store timestamp before which messages were certainly stored before `time_ms`, as far as this part goes.
    pub(crate) fn stamped_before(&self, time_ms: i64) -> i64 {
        match self.end {
            _ if time_ms <= self.from_ms => time_ms,
            Some(end) if time_ms > end.time_ms => time_ms,
            Some(DoubtEnd { error_ms: Some(error_ms), .. }) => self.from_ms.max(time_ms.saturating_sub(error_ms)),
            _ => self.from_ms,
        }
    }

    /// For a log that has lost its tail.
    pub(crate) fn capped(self, log_end: i64) -> Self {
        let end = self.end.map(|end| DoubtEnd { position: end.position.min(log_end), ..end });
        Self { position: self.position.min(log_end), end, ..self }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_message_that_was_stored_in_doubt_expires_later_by_the_error_of_the_clock() {
        let bounds = |end| {
            let doubt = Doubt { position: 0, from_ms: 1_000, end };
            [900, 1_200, 1_700, 2_001].map(|time_ms| doubt.stamped_before(time_ms))
        };
        let end = |error_ms| Some(DoubtEnd { position: 9, time_ms: 2_000, error_ms });
        assert_eq!(bounds(end(Some(500))), [900, 1_000, 1_200, 2_001]);
        assert_eq!(bounds(end(None)), [900, 1_000, 1_000, 2_001]);
        assert_eq!(bounds(None), [900, 1_000, 1_000, 1_000]);
    }
}
