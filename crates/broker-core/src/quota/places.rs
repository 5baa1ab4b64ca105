//! The places in line of a user's readers whose request has ended before its turn. Without them, a reader with a short poll time would
//! start at the back each time, and never be served.

use std::collections::HashMap;
use std::time::Duration;

use parking_lot::Mutex;

/// A reader repeats its request long before this.
const KEPT: Duration = Duration::from_secs(30);
const MAX_PLACES: usize = 4_096;

/// By a hash of the reader: since when it waits, and when it left. Times are uptimes of the connection clock.
#[derive(Debug, Default)]
pub(crate) struct Places(Mutex<HashMap<u64, (Duration, Duration)>>);

impl Places {
    /// Since when a reader has been waiting.
    pub(crate) fn take(&self, reader: u64, now: Duration) -> Duration {
        self.0.lock().remove(&reader).filter(|(_, left)| now < *left + KEPT).map_or(now, |(since, _)| since)
    }

    pub(crate) fn keep(&self, reader: u64, since: Duration, now: Duration) {
        let mut places = self.0.lock();
        if places.len() >= MAX_PLACES {
            places.retain(|_, (_, left)| now < *left + KEPT);
        }
        if places.len() < MAX_PLACES {
            // The queues of a topic share a hash while their offsets are equal.
            let place = places.entry(reader).or_insert((since, now));
            *place = (since.min(place.0), now);
        }
    }
}
