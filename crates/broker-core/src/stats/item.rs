//! Counters that track their growth over the last minute, hour and day (`common/stats/StatsItem.java`).

use std::collections::VecDeque;
use std::sync::atomic::{AtomicU64, Ordering};

use parking_lot::Mutex;
use serde::Serialize;

/// Minute, hour and day: the sampling interval in milliseconds, and the number of samples kept.
const SPANS: [(i64, usize); 3] = [(10_000, 7), (600_000, 7), (3_600_000, 25)];

/// A sampled counter.
#[derive(Debug, Default)]
pub struct StatsItem {
    times: AtomicU64,
    sum: AtomicU64,
    bytes: AtomicU64,
    /// The samples of each span, omitting unchanged ones; `None` if nothing was ever counted.
    history: Mutex<Option<Box<[Vec<Found>; 3]>>>,
}

/// Which of its sums is meant: Apache's broker counts messages and their bytes in two items.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Part {
    /// Messages or milliseconds.
    Sum,
    Bytes,
}

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
struct Counts {
    times: u64,
    sum: u64,
    bytes: u64,
}

#[derive(Debug, Clone, Copy)]
struct Found {
    at_ms: i64,
    counts: Counts,
}

/// The increase over a time span (`StatsSnapshot.java`, `BrokerStatsItem.java`).
#[derive(Debug, Clone, Copy, Default, PartialEq, Serialize)]
pub(crate) struct Growth {
    /// Average per counted event.
    avgpt: f64,
    sum: u64,
    /// A second.
    tps: f64,
}

/// `BrokerStatsData.java`.
#[derive(Debug, Clone, Copy, Default, PartialEq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct StatsData {
    stats_day: Growth,
    stats_hour: Growth,
    stats_minute: Growth,
}

/// When the counters were sampled, for each span, in milliseconds of the clock's uptime.
#[derive(Debug)]
pub struct Sampler([VecDeque<i64>; 3]);

/// One sampling of the counters.
#[derive(Debug)]
pub(crate) struct Sample {
    at_ms: i64,
    /// For each span that is due, the time of its oldest kept sample.
    kept_since_ms: [Option<i64>; 3],
}

impl Sampler {
    /// Starts with an implicit sample of zeros (`StatsItem#samplingInSeconds`).
    pub(crate) fn new(now_ms: i64) -> Self {
        Self(SPANS.map(|(step_ms, _)| VecDeque::from([now_ms - step_ms])))
    }

    /// Starts a sample if one is due.
    pub(crate) fn next(&mut self, now_ms: i64) -> Option<Sample> {
        let mut kept_since_ms = [None; 3];
        for ((sampler, (step_ms, kept)), since_ms) in self.0.iter_mut().zip(SPANS).zip(&mut kept_since_ms) {
            if sampler.back().is_none_or(|last_ms| last_ms.div_euclid(step_ms) < now_ms.div_euclid(step_ms)) {
                if sampler.len() == kept {
                    sampler.pop_front();
                }
                sampler.push_back(now_ms);
                *since_ms = sampler.front().copied();
            }
        }
        kept_since_ms.iter().any(Option::is_some).then_some(Sample { at_ms: now_ms, kept_since_ms })
    }
}

impl StatsItem {
    /// Counts `times` events.
    pub fn add(&self, times: u64, sum: u64, bytes: u64) {
        for (counter, value) in [(&self.times, times), (&self.sum, sum), (&self.bytes, bytes)] {
            if value > 0 {
                counter.fetch_add(value, Ordering::Relaxed);
            }
        }
    }

    fn counts(&self) -> Counts {
        let [times, sum, bytes] = [&self.times, &self.sum, &self.bytes].map(|counter| counter.load(Ordering::Relaxed));
        Counts { times, sum, bytes }
    }

    /// All that was counted since the start.
    pub fn total(&self) -> u64 {
        self.sum.load(Ordering::Relaxed)
    }

    /// Bytes of all that was counted since the start.
    pub fn bytes(&self) -> u64 {
        self.bytes.load(Ordering::Relaxed)
    }

    /// Records the counters' current values.
    pub(crate) fn sample(&self, sample: &Sample) {
        let counts = self.counts();
        if counts == Counts::default() {
            return;
        }
        let mut history = self.history.lock();
        for (found, since_ms) in history.get_or_insert_default().iter_mut().zip(sample.kept_since_ms) {
            let Some(since_ms) = since_ms else { continue };
            if found.last().is_none_or(|last| last.counts != counts) {
                found.push(Found { at_ms: sample.at_ms, counts });
            }
            // The newest earlier sample is the baseline.
            let old = found.partition_point(|found| found.at_ms <= since_ms).saturating_sub(1);
            found.drain(..old);
        }
    }

    /// The per-second rate over the last minute.
    pub fn tps(&self, sampler: &Sampler) -> f64 {
        self.data(sampler, Part::Sum).unwrap_or_default().stats_minute.tps
    }

    /// Its growth; `None` if nothing was ever counted.
    pub(crate) fn data(&self, sampler: &Sampler, part: Part) -> Option<StatsData> {
        if self.counts() == Counts::default() {
            return None;
        }
        let history = self.history.lock();
        let Some(history) = &*history else { return Some(StatsData::default()) };
        let [minute, hour, day] = history.each_ref();
        let [looks_of_minute, looks_of_hour, looks_of_day] = &sampler.0;
        Some(StatsData {
            stats_day: growth(looks_of_day, day, part),
            stats_hour: growth(looks_of_hour, hour, part),
            stats_minute: growth(looks_of_minute, minute, part),
        })
    }
}

/// (`StatsItem#computeStatsData`)
fn growth(sampler: &VecDeque<i64>, found: &[Found], part: Part) -> Growth {
    // An item starts at the sample before its first non-zero one.
    let before_first =
        found.first().map(|first| sampler.partition_point(|at_ms| *at_ms < first.at_ms).saturating_sub(1));
    let (Some(begin_ms), Some(end_ms)) = (before_first.and_then(|index| sampler.get(index)), sampler.back()) else {
        return Growth::default();
    };
    let at = |ms: i64| found.iter().rfind(|found| found.at_ms <= ms).map(|found| found.counts).unwrap_or_default();
    let (begin, end) = (at(*begin_ms), at(*end_ms));
    let sum = match part {
        Part::Sum => end.sum - begin.sum,
        Part::Bytes => end.bytes - begin.bytes,
    };
    let times = end.times - begin.times;
    Growth {
        avgpt: if times > 0 { sum as f64 / times as f64 } else { 0.0 },
        sum,
        tps: sum as f64 * 1_000.0 / (end_ms - begin_ms) as f64,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Samples the item every second up to a time.
    fn look_until(item: &StatsItem, sampler: &mut Sampler, from_s: i64, to_s: i64) {
        for second in from_s..=to_s {
            if let Some(sample) = sampler.next(second * 1_000) {
                item.sample(&sample);
            }
        }
    }

    fn grown(sum: u64, seconds: u32, avgpt: f64) -> Growth {
        Growth { avgpt, sum, tps: f64::from(u32::try_from(sum).unwrap()) / f64::from(seconds) }
    }

    #[test]
    fn what_came_is_seen_for_a_minute_an_hour_and_a_day() {
        let (item, mut sampler) = (StatsItem::default(), Sampler::new(0));
        let none = Growth::default();
        look_until(&item, &mut sampler, 0, 9);
        assert_eq!(item.data(&sampler, Part::Sum), None);
        item.add(4, 6, 600);
        assert_eq!(item.data(&sampler, Part::Sum), Some(StatsData::default()), "nobody has looked yet");
        let data = |sampler: &Sampler, part| {
            let data = item.data(sampler, part).unwrap();
            [data.stats_minute, data.stats_hour, data.stats_day]
        };
        // As with Apache's items, the idle time before the first event counts from the preceding sample.
        look_until(&item, &mut sampler, 10, 10);
        assert_eq!(data(&sampler, Part::Sum), [grown(6, 10, 1.5), none, none]);
        assert_eq!(data(&sampler, Part::Bytes), [grown(600, 10, 150.0), none, none]);
        look_until(&item, &mut sampler, 11, 60);
        assert_eq!(data(&sampler, Part::Sum), [grown(6, 60, 1.5), none, none]);
        look_until(&item, &mut sampler, 61, 600);
        assert_eq!(data(&sampler, Part::Sum), [none, grown(6, 600, 1.5), none]);
        look_until(&item, &mut sampler, 601, 3_600);
        assert_eq!(data(&sampler, Part::Sum), [none, grown(6, 3_600, 1.5), grown(6, 3_600, 1.5)]);
        look_until(&item, &mut sampler, 3_601, 24 * 3_600);
        assert_eq!(data(&sampler, Part::Sum), [none, none, grown(6, 24 * 3_600, 1.5)]);
        look_until(&item, &mut sampler, 24 * 3_600 + 1, 25 * 3_600);
        assert_eq!(data(&sampler, Part::Sum), [none; 3]);
    }

    #[test]
    fn no_more_is_kept_than_somebody_can_ask_for() {
        let (item, mut sampler) = (StatsItem::default(), Sampler::new(0));
        for minute in 0..48 * 60 {
            item.add(1, 1, 0);
            look_until(&item, &mut sampler, minute * 60, minute * 60 + 59);
        }
        let kept = |item: &StatsItem| item.history.lock().as_ref().unwrap().each_ref().map(Vec::len);
        assert_eq!(kept(&item), [2, 7, 25]);
        look_until(&item, &mut sampler, 48 * 3_600, 76 * 3_600);
        assert_eq!(kept(&item), [1, 1, 1]);
    }
}
