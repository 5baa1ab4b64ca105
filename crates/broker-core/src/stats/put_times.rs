//! How long puts took within a minute (`StoreStatsService#setPutMessageEntireTimeMax`, `#findPutMessageEntireTimePX`).

use std::sync::atomic::{AtomicU32, AtomicU64, Ordering};

use parking_lot::Mutex;

/// Durations of this length or more share one bucket.
const LONGEST_MS: usize = 10_000;
/// Apache's bucket names, with their exclusive upper bounds in milliseconds.
const CLASSES: [(&str, usize); 13] = [
    ("[<=0ms]", 1),
    ("[0~10ms]", 10),
    ("[10~50ms]", 50),
    ("[50~100ms]", 100),
    ("[100~200ms]", 200),
    ("[200~500ms]", 500),
    ("[500ms~1s]", 1_000),
    ("[1~2s]", 2_000),
    ("[2~3s]", 3_000),
    ("[3~4s]", 4_000),
    ("[4~5s]", 5_000),
    ("[5~10s]", LONGEST_MS),
    ("[10s~]", usize::MAX),
];

/// Counts puts by the milliseconds they took.
#[derive(Debug)]
pub(crate) struct PutTimes {
    by_ms: Box<[AtomicU32]>,
    /// The longest since the start.
    max_ms: AtomicU64,
    last_minute: Mutex<LastMinute>,
}

/// The statistics of the previous minute.
#[derive(Debug, Clone, Default, PartialEq)]
pub(crate) struct LastMinute {
    by_class: [u64; CLASSES.len()],
    /// The p99 put latency in milliseconds.
    pub(crate) p99_ms: usize,
    /// The same of 99.9 %.
    pub(crate) p999_ms: usize,
}

impl Default for PutTimes {
    fn default() -> Self {
        let by_ms = (0..=LONGEST_MS).map(|_| AtomicU32::new(0)).collect();
        Self { by_ms, max_ms: AtomicU64::new(0), last_minute: Mutex::default() }
    }
}

impl PutTimes {
    /// Counts puts that took `took_ms`.
    pub(crate) fn add(&self, took_ms: u64, puts: usize) {
        let index = usize::try_from(took_ms).unwrap_or(usize::MAX).min(LONGEST_MS);
        if let Some(count) = self.by_ms.get(index) {
            count.fetch_add(u32::try_from(puts).unwrap_or(u32::MAX), Ordering::Relaxed);
        }
        if took_ms > self.max_ms.load(Ordering::Relaxed) {
            self.max_ms.fetch_max(took_ms, Ordering::Relaxed);
        }
    }

    pub(crate) fn max_ms(&self) -> u64 {
        self.max_ms.load(Ordering::Relaxed)
    }

    /// Begins a new minute.
    pub(crate) fn next_minute(&self) {
        let counts: Vec<u64> = self.by_ms.iter().map(|count| count.swap(0, Ordering::Relaxed).into()).collect();
        let total: u64 = counts.iter().sum();
        let mut minute = LastMinute::default();
        let mut class = 0;
        let mut seen = 0;
        for (ms, count) in counts.into_iter().enumerate().filter(|(_, count)| *count > 0) {
            class += CLASSES.iter().skip(class).take_while(|(_, end_ms)| *end_ms <= ms).count();
            if let Some(of_class) = minute.by_class.get_mut(class) {
                *of_class += count;
            }
            for (percentile_ms, per_mille) in [(&mut minute.p99_ms, 990), (&mut minute.p999_ms, 999)] {
                if seen * 1_000 < total * per_mille {
                    *percentile_ms = ms;
                }
            }
            seen += count;
        }
        *self.last_minute.lock() = minute;
    }

    pub(crate) fn last_minute(&self) -> LastMinute {
        self.last_minute.lock().clone()
    }
}

impl LastMinute {
    /// The count of each bucket, each followed by a space.
    pub(crate) fn classes(&self) -> String {
        CLASSES.iter().zip(self.by_class).map(|((name, _), count)| format!("{name}:{count} ")).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_minute_tells_how_many_puts_took_how_long() {
        let times = PutTimes::default();
        for (took_ms, puts) in [(0, 980), (3, 15), (10, 3), (49, 1), (70_000, 1)] {
            times.add(took_ms, puts);
        }
        assert_eq!(times.last_minute(), LastMinute::default(), "the minute is not over");
        times.next_minute();
        let minute = times.last_minute();
        assert!(
            minute.classes().starts_with("[<=0ms]:980 [0~10ms]:15 [10~50ms]:4 [50~100ms]:0 "),
            "{}",
            minute.classes()
        );
        assert!(minute.classes().ends_with("[5~10s]:0 [10s~]:1 "), "{}", minute.classes());
        assert_eq!((minute.p99_ms, minute.p999_ms, times.max_ms()), (3, 49, 70_000));
        times.next_minute();
        assert_eq!(times.last_minute(), LastMinute::default());
    }
}
