//! The evidence that a connection lives, and that it is getting closer to the response of a request.
//!
//! Requests are named by their serial, which counts them in the order of their frames. Recording takes constant time,
//! and a request is compared with the records only when timeouts are due.

use std::collections::VecDeque;

use super::terms::Timing;

/// A shorter silence does not indicate a dead connection: the peer may be in a GC pause.
const MIN_SILENCE_MS: u64 = 500;
/// About 1 Mbit/s. Nothing shows how a frame moves through the buffers of a proxy, so it is given the time of this
/// rate.
const UNSEEN_BYTES_PER_MS: usize = 128;
/// Fewer bytes get no time of their own.
const MIN_UNSEEN_BYTES: usize = 16 * 1024;
const MAX_STEPS: usize = 1024;

/// Progress for the request with this serial and all later ones.
struct Step {
    serial: u64,
    at_ms: u64,
}

/// Bytes that the peer has to read before it has anything to respond to.
struct Stretch {
    last_serial: u64,
    transit_ms: u64,
}

#[derive(Default)]
pub(super) struct Progress {
    /// When bytes last arrived, or the peer took some.
    life_ms: u64,
    /// Serials and times both ascend.
    steps: Vec<Step>,
    /// When data last arrived that responses may be stuck behind.
    bulk_ms: u64,
    /// When the latest request that has had a response was written.
    responded_up_to_ms: u64,
    /// Those that no response has confirmed, without any that a longer one follows.
    stretches: VecDeque<Stretch>,
    /// The start of the first wait that has timed out without a sign of life since.
    silent_since_ms: Option<u64>,
}

impl Progress {
    pub fn new(now_ms: u64) -> Self {
        Self { life_ms: now_ms, ..Self::default() }
    }

    pub fn note_life(&mut self, now_ms: u64) {
        self.life_ms = now_ms;
        self.silent_since_ms = None;
    }

    pub fn note_bulk(&mut self, now_ms: u64) {
        self.bulk_ms = now_ms;
    }

    pub fn note_step(&mut self, serial: u64, now_ms: u64) {
        while self.steps.pop_if(|last| last.serial >= serial).is_some() {}
        if self.steps.last().is_none_or(|last| last.at_ms < now_ms) {
            self.steps.push(Step { serial, at_ms: now_ms });
        }
    }

    /// Keeps the steps bounded, by moving them into the timings of all requests in flight.
    pub fn compact<'a>(&mut self, in_flight: impl Iterator<Item = (u64, &'a mut Timing)>) {
        if self.steps.len() < MAX_STEPS {
            return;
        }
        in_flight.for_each(|(serial, timing)| self.apply_steps(serial, timing));
        // Queued requests need the last one.
        self.steps.drain(..self.steps.len() - 1);
    }

    fn apply_steps(&self, serial: u64, timing: &mut Timing) {
        let count = self.steps.partition_point(|step| step.serial <= serial);
        if let Some(step) = self.steps[..count].last() {
            timing.note_progress(step.at_ms);
        }
    }

    pub fn note_stretch(&mut self, last_serial: u64, bytes: usize) {
        if bytes < MIN_UNSEEN_BYTES {
            return;
        }
        let transit_ms = (bytes / UNSEEN_BYTES_PER_MS) as u64;
        while self.stretches.back().is_some_and(|last| last.transit_ms <= transit_ms) {
            self.stretches.pop_back();
        }
        self.stretches.push_back(Stretch { last_serial, transit_ms });
    }

    /// `written_ms` is unknown for a request that has timed out.
    pub fn note_response(&mut self, serial: u64, written_ms: Option<u64>, now_ms: u64) {
        self.note_step(serial, now_ms);
        self.responded_up_to_ms = self.responded_up_to_ms.max(written_ms.unwrap_or(0));
        self.end_stretches(serial);
    }

    /// The bytes up to this request excuse no further silence.
    pub fn end_stretches(&mut self, serial: u64) {
        while self.stretches.front().is_some_and(|first| first.last_serial <= serial) {
            self.stretches.pop_front();
        }
    }

    /// For how long a connection that carries bytes may show nothing of that.
    pub fn transit_ms(&self) -> u64 {
        self.stretches.front().map_or(0, |longest| longest.transit_ms)
    }

    /// When the request expires unless there is more progress. A queued one has the serial `u64::MAX`.
    pub fn deadline_ms(&self, serial: u64, timing: &mut Timing) -> u64 {
        if !timing.terms.is_patient {
            return timing.deadline_ms();
        }
        self.apply_steps(serial, timing);
        self.with_bulk(*timing).deadline_ms().saturating_add(self.transit_ms())
    }

    fn with_bulk(&self, mut timing: Timing) -> Timing {
        // A response in time would have come before that to a request which was written after its deadline.
        if self.responded_up_to_ms <= timing.deadline_ms() {
            timing.note_progress(self.bulk_ms);
        }
        timing
    }

    /// When the connection has last shown life.
    pub fn life_ms(&self) -> u64 {
        self.life_ms
    }

    /// For how long requests have been timing out without a sign of life.
    pub fn silence_ms(&self, now_ms: u64) -> u64 {
        self.silent_since_ms.map_or(0, |since_ms| now_ms.saturating_sub(since_ms))
    }

    /// Returns whether the connection counts as silent, now that this request has timed out.
    pub fn note_timeout(&mut self, timing: Timing, now_ms: u64) -> bool {
        let Some(since_ms) = self.with_bulk(timing).silent_since_ms(self.life_ms) else { return false };
        let since_ms = self.silent_since_ms.map_or(since_ms, |earlier| earlier.min(since_ms));
        self.silent_since_ms = Some(since_ms);
        now_ms.saturating_sub(since_ms) >= MIN_SILENCE_MS + self.transit_ms()
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;
    use crate::Terms;

    fn one_second(is_patient: bool, now_ms: u64) -> Timing {
        Timing::new(Terms { timeout: Some(Duration::from_secs(1)), is_patient, ..Terms::default() }, now_ms)
    }

    #[test]
    fn only_responses_to_earlier_requests_restart_a_timeout_and_only_a_patient_one() {
        let mut progress = Progress::new(0);
        progress.note_response(4, None, 300);
        progress.note_response(2, None, 400);
        progress.note_response(6, None, 900);
        assert_eq!(progress.deadline_ms(5, &mut one_second(true, 0)), 1400);
        assert_eq!(progress.deadline_ms(1, &mut one_second(true, 0)), 1000);
        assert_eq!(progress.deadline_ms(5, &mut one_second(false, 0)), 1000);
    }

    #[test]
    fn steps_are_bounded_and_none_is_lost() {
        let (mut progress, mut timing) = (Progress::new(0), one_second(true, 0));
        for serial in 0..5000 {
            progress.note_step(serial, serial);
            progress.compact([(7, &mut timing)].into_iter());
        }
        assert!(progress.steps.len() < MAX_STEPS);
        assert_eq!(progress.deadline_ms(7, &mut timing), 1007);
    }

    #[test]
    fn arriving_bulk_data_counts_until_the_response_cannot_be_behind_it() {
        let (mut progress, mut timing) = (Progress::new(0), one_second(true, 0));
        progress.note_bulk(5000);
        progress.note_response(2, Some(900), 5000);
        assert_eq!(progress.deadline_ms(1, &mut timing), 6000);
        progress.note_response(3, Some(1100), 5000);
        assert_eq!(progress.deadline_ms(1, &mut timing), 1000);
    }

    #[test]
    fn a_large_frame_excuses_silence_for_a_time_or_until_a_response_confirms_it() {
        let mut progress = Progress::new(0);
        progress.note_stretch(1, 8000 * UNSEEN_BYTES_PER_MS);
        assert_eq!(progress.deadline_ms(2, &mut one_second(true, 0)), 9000);
        assert!(!progress.note_timeout(one_second(false, 1), 1001));
        assert!(progress.note_timeout(one_second(false, 8000), 9000));
        progress.note_response(1, None, 9000);
        assert_eq!(progress.transit_ms(), 0);
    }

    #[test]
    fn a_timeout_with_a_sign_of_life_in_it_is_no_silence() {
        let mut progress = Progress::new(0);
        progress.note_life(200);
        assert!(!progress.note_timeout(one_second(false, 100), 1100));
        assert!(progress.note_timeout(one_second(false, 300), 1300));
    }
}
