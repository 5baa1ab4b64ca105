//! Compares the wall clocks of a group's replicas. The middle one counts, so one wrong clock among three has no effect
//! however far the other two have drifted apart. The controller's own wall clock has no part in it.

use std::time::Duration;

use rocketmq_codec::header::{ClockReading, ClockVerdict, MAX_CLOCK_SKEW_MS};

/// A request that was held up looks like a clock that is behind. So a clock counts against another only if its readings have been
/// consistent for this long.
const STEADY_AFTER: Duration = Duration::from_millis(500);
/// How long a replica waits for the readings of the others.
const PATIENCE: Duration = Duration::from_secs(2);
/// More than two of Apache's `syncBrokerMetadataPeriod`.
const MAX_AGE: Duration = Duration::from_secs(12);

/// What is known about the clock of a replica that is alive.
#[derive(Debug, Clone, Copy)]
pub(crate) enum PeerClock {
    /// It has not announced any readings: it is Apache's.
    Hidden,
    /// Its first reading has yet to reach this controller, which takes long on a busy machine or after an election.
    Awaited,
    Read(Sample),
}

impl PeerClock {
    pub(crate) fn sample(self) -> Option<Sample> {
        match self {
            Self::Read(sample) => Some(sample),
            Self::Hidden | Self::Awaited => None,
        }
    }
}

/// What the readings of one replica have shown. Times are the controller's uptime.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Sample {
    /// Its wall clock minus the controller's uptime.
    offset_ms: i64,
    is_confirmed: bool,
    /// The first reading after its last step.
    since: Duration,
    at: Duration,
    /// By its last verdict.
    is_wrong: bool,
}

impl Sample {
    pub(crate) fn new(reading: &ClockReading, before: Option<Self>, now: Duration) -> Self {
        let offset_ms = reading.wall_ms.saturating_sub(now.as_millis() as i64);
        let new = Self { offset_ms, is_confirmed: reading.is_confirmed, since: now, at: now, is_wrong: false };
        let continued = before.filter(|before| before.is_current(now) && before.agrees(&new));
        continued.map_or(new, |Self { since, is_wrong, .. }| Self { since, is_wrong, ..new })
    }

    pub(crate) fn is_wrong(&self, now: Duration) -> bool {
        self.is_wrong && self.is_current(now)
    }

    fn is_current(&self, now: Duration) -> bool {
        now - self.at <= MAX_AGE
    }

    fn agrees(&self, other: &Self) -> bool {
        self.offset_ms.abs_diff(other.offset_ms) <= MAX_CLOCK_SKEW_MS.unsigned_abs()
    }

    fn is_steady(&self) -> bool {
        self.at - self.since >= STEADY_AFTER
    }

    /// Judges the latest reading. `others` has an entry for each other replica that is alive.
    pub(crate) fn judge(&mut self, others: &[PeerClock]) -> ClockVerdict {
        let samples = others.iter().filter_map(|other| other.sample());
        let known: Vec<_> = samples.filter(|other| other.is_current(self.at)).collect();
        let is_patient = self.at - self.since < PATIENCE;
        let are_all_hidden = !others.is_empty() && others.iter().all(|other| matches!(other, PeerClock::Hidden));
        let verdict = if !known.is_empty() {
            let expects_more = is_patient && known.len() < others.len();
            self.compare(known, expects_more)
        } else if is_patient {
            ClockVerdict::Pending
        } else if are_all_hidden {
            ClockVerdict::Uncompared
        } else {
            ClockVerdict::Alone
        };
        match verdict {
            ClockVerdict::Agreed => self.is_wrong = false,
            ClockVerdict::Ahead(_) => self.is_wrong = true,
            _ => {}
        }
        verdict
    }

    /// `clocks` has at least one other clock.
    fn compare(&self, mut clocks: Vec<Self>, expects_more: bool) -> ClockVerdict {
        clocks.push(*self);
        clocks.sort_by_key(|clock| clock.offset_ms);
        let earlier = clocks[(clocks.len() - 1) / 2];
        let later = clocks[clocks.len() / 2];
        // Between two middle clocks that disagree, one that was confirmed wins.
        let counts = match (earlier.is_confirmed, later.is_confirmed) {
            _ if earlier.agrees(&later) => Some(if self.agrees(&later) { later } else { earlier }),
            (true, false) => Some(earlier),
            (false, true) => Some(later),
            _ => None,
        };
        if counts.is_some_and(|clock| clock.agrees(self)) {
            return ClockVerdict::Agreed;
        }
        let other = counts.unwrap_or(if self.offset_ms >= later.offset_ms { earlier } else { later });
        // An older reading may precede a step of all clocks, or a pause of this controller.
        let is_witness = self.is_steady() && other.is_steady() && other.at >= self.since;
        let lead_ms = self.offset_ms.saturating_sub(other.offset_ms);
        match counts {
            Some(_) if is_witness => ClockVerdict::Ahead(lead_ms),
            None if is_witness && !expects_more => ClockVerdict::Disputed(Some(lead_ms)),
            _ => ClockVerdict::Pending,
        }
    }
}

#[cfg(test)]
mod tests {
    use ClockVerdict::{Agreed, Ahead, Alone, Disputed, Pending, Uncompared};
    use PeerClock::{Awaited, Hidden, Read};

    use super::*;

    const HOUR_MS: i64 = 3_600_000;

    /// A clock with this error, as read in these seconds.
    fn read(error_ms: i64, is_confirmed: bool, seconds: &[u32]) -> Sample {
        let last = seconds.iter().fold(None, |before, second| {
            let reading = ClockReading { replica_id: 1, wall_ms: i64::from(*second) * 1_000 + error_ms, is_confirmed };
            Some(Sample::new(&reading, before, Duration::from_secs((*second).into())))
        });
        last.unwrap()
    }

    #[test]
    fn a_clock_is_wrong_only_against_a_majority_that_was_read_after_its_step() {
        let right = [Read(read(0, true, &[1, 2, 3])); 2];
        assert_eq!(read(900, false, &[3]).judge(&right), Agreed);
        assert_eq!(read(HOUR_MS, false, &[3]).judge(&right), Pending);
        assert_eq!(read(HOUR_MS, false, &[3, 4]).judge(&right), Ahead(HOUR_MS));
        assert_eq!(read(-HOUR_MS, false, &[3, 4]).judge(&right), Ahead(-HOUR_MS));
        assert_eq!(read(HOUR_MS, false, &[4, 5]).judge(&right), Pending);
    }

    #[test]
    fn a_confirmed_clock_wins_against_one_other_but_not_against_two() {
        let mut ahead = read(HOUR_MS, false, &[1, 4]);
        assert_eq!(ahead.judge(&[Read(read(0, true, &[1, 4]))]), Ahead(HOUR_MS));
        assert_eq!(ahead.judge(&[Read(read(0, false, &[1, 4]))]), Disputed(Some(HOUR_MS)));
        assert_eq!(read(0, true, &[1, 4]).judge(&[Read(ahead)]), Agreed);
        assert_eq!(read(0, true, &[1, 4]).judge(&[Read(ahead); 2]), Ahead(-HOUR_MS));
    }

    #[test]
    fn of_three_clocks_that_all_disagree_the_middle_one_counts() {
        let [mut early, mut middle, mut late] = [0, 7_000, HOUR_MS].map(|error_ms| read(error_ms, false, &[1, 2]));
        assert_eq!(early.judge(&[Read(middle), Read(late)]), Ahead(-7_000));
        assert_eq!(middle.judge(&[Read(late), Read(early)]), Agreed);
        assert_eq!(late.judge(&[Read(early), Read(middle)]), Ahead(HOUR_MS - 7_000));
    }

    #[test]
    fn two_clocks_are_in_dispute_only_if_no_third_reading_is_on_its_way() {
        let ahead = Read(read(HOUR_MS, false, &[1, 2]));
        assert_eq!(read(0, false, &[1, 2]).judge(&[ahead, Awaited]), Pending);
        assert_eq!(read(0, false, &[1, 2]).judge(&[ahead]), Disputed(Some(-HOUR_MS)));
    }

    #[test]
    fn replicas_that_send_no_readings_are_awaited_only_briefly() {
        assert_eq!(read(0, false, &[1]).judge(&[Hidden]), Pending);
        assert_eq!(read(0, false, &[1, 3]).judge(&[Hidden]), Uncompared);
        assert_eq!(read(0, false, &[1, 3]).judge(&[]), Alone);
    }

    #[test]
    fn a_replica_whose_reading_is_late_does_not_make_a_clock_free_to_follow_its_machine() {
        let mut ahead = read(HOUR_MS, false, &[14, 17]);
        assert_eq!(ahead.judge(&[Awaited]), Alone);
        assert_eq!(ahead.judge(&[Hidden, Awaited]), Alone);
        assert_eq!(ahead.judge(&[Read(read(0, true, &[1]))]), Alone);
    }
}
