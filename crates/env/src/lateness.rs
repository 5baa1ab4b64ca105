//! Delays that expose races, as a busy machine would. Builds with assertions add them if `ROCKETMQ_TEST_LATE` is set.

use std::hash::{BuildHasher, RandomState};
use std::ops::Range;
use std::sync::LazyLock;
use std::time::{Duration, Instant};

static IS_ON: LazyLock<bool> = LazyLock::new(|| std::env::var_os("ROCKETMQ_TEST_LATE").is_some());

/// A random delay in this range of milliseconds, if the setting is on.
pub fn lateness(millis: Range<u64>) -> Option<Duration> {
    IS_ON.then(|| Duration::from_millis(millis.start + RandomState::new().hash_one(()) % (millis.end - millis.start)))
}

/// Makes a thread wake late.
#[derive(Default)]
pub(crate) struct LateWake {
    punctual_until: Option<Instant>,
}

impl LateWake {
    /// After each delay the thread is on time for as long. Otherwise every one of many synchronous flushes in a row would be delayed, and
    /// work of seconds would take many minutes.
    pub(crate) fn delay(&mut self) {
        let is_due = || self.punctual_until.is_none_or(|until| until <= Instant::now());
        if let Some(delay) = lateness(0..40).filter(|_| is_due()) {
            std::thread::sleep(delay);
            self.punctual_until = Some(Instant::now() + delay);
        }
    }
}
