//! The brokers that a controller keeps refusing. No other list has them, because they are not registered.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use parking_lot::Mutex;

/// A refused broker tries again several times in this time.
const REMEMBERED: Duration = Duration::from_secs(3);
const MAX_BROKERS: usize = 64;
const MAX_REASON_BYTES: usize = 1024;

/// By the broker's address.
#[derive(Default)]
pub(crate) struct Refusals(Mutex<BTreeMap<String, (String, Instant)>>);

impl Refusals {
    pub(crate) fn record(&self, address: &str, reason: &str) {
        let mut all = self.0.lock();
        all.retain(|_, (_, at)| at.elapsed() < REMEMBERED);
        if all.len() < MAX_BROKERS && address.len() + reason.len() <= MAX_REASON_BYTES {
            all.insert(address.to_owned(), (reason.to_owned(), Instant::now()));
        }
    }

    /// Each names its broker, the cause and the remedy.
    pub(crate) fn reasons(&self) -> Vec<String> {
        self.0.lock().values().filter(|(_, at)| at.elapsed() < REMEMBERED).map(|(reason, _)| reason.clone()).collect()
    }
}
