//! Decodes the responses to a pull on the I/O thread.

use std::sync::atomic::{AtomicUsize, Ordering};

use parking_lot::Mutex;
use rocketmq_codec::header::PullMessageResponseHeader;
use rocketmq_codec::message::TagSet;
use rocketmq_codec::{Command, response_code};

use crate::chunks::Chunks;
use crate::completions::{Completions, Pulled, Target};
use crate::inflate::{Bounds, Inflated, MAX_BODY_BYTES};

/// A pull that waits for its responses.
pub struct PendingPull {
    pub token: u32,
    tags: Option<TagSet>,
    max_body_bytes: usize,
    /// What its further responses may grow to together.
    room_bytes: AtomicUsize,
}

impl PendingPull {
    /// A pull without room is a probe, which needs only a message's identity. Its body stays compressed.
    pub fn new(token: u32, tags: Option<TagSet>, room_bytes: usize) -> Self {
        let max_body_bytes = if room_bytes == 0 { 0 } else { MAX_BODY_BYTES };
        Self { token, tags, max_body_bytes, room_bytes: AtomicUsize::new(room_bytes) }
    }

    /// Passes on one of several responses. Returns false if it must be the last, because the next would continue behind
    /// messages that are left out here.
    pub fn progress(&self, response: &Command<'_>, completions: &Mutex<Completions>) -> bool {
        let room_bytes = self.room_bytes.load(Ordering::Relaxed);
        if response.code != response_code::SUCCESS || room_bytes == 0 {
            return false;
        }
        let Ok(header) = response.header::<PullMessageResponseHeader>() else { return false };
        let (messages, inflated) = self.decode(response.body);
        if !inflated.rest.is_empty() || !inflated.unreadable.is_empty() {
            return false;
        }
        self.room_bytes.store(room_bytes.saturating_sub(messages.bytes()), Ordering::Relaxed);
        let pulled = Pulled { messages, unreadable: None, is_partial: true };
        completions.lock().pulled(self.token, response.code, None, &header, pulled);
        true
    }

    /// Passes on the last response.
    pub fn complete(&self, response: &Command<'_>, completions: &Mutex<Completions>) {
        let Ok(mut header) = response.header::<PullMessageResponseHeader>() else {
            // Responses without offsets are errors; JavaScript reads code and remark.
            return completions.lock().response(Target::all(self.token), response);
        };
        let (messages, inflated) =
            self.decode(if response.code == response_code::SUCCESS { response.body } else { &[] });
        let offset_delta = header.offset_delta.unwrap_or_default();
        if let (Some(error), 0) = (&inflated.error, inflated.count) {
            return completions.lock().malformed(Target::all(self.token), &error.to_string());
        }
        // The next pull begins with what was left. If that is a malformed record, that pull fails loudly.
        if !inflated.rest.is_empty() {
            let after_last = inflated.last_queue_offset.unwrap_or_default().wrapping_add(1);
            let next = inflated.next_record().map_or(after_last, |record| record.queue_offset);
            header.next_begin_offset = next.wrapping_add(offset_delta);
        }
        let causes =
            inflated.unreadable.iter().map(|(offset, cause)| format!("{}: {cause}", offset.wrapping_add(offset_delta)));
        let unreadable = (!inflated.unreadable.is_empty()).then(|| causes.collect::<Vec<_>>().join("; "));
        let pulled = Pulled { messages, unreadable, is_partial: false };
        completions.lock().pulled(self.token, response.code, response.remark.as_deref(), &header, pulled);
    }

    fn decode<'a>(&self, stored: &'a [u8]) -> (Chunks, Inflated<'a>) {
        let enough_bytes = self.room_bytes.load(Ordering::Relaxed);
        let bounds = Bounds { max_body_bytes: self.max_body_bytes, enough_bytes };
        Chunks::inflate(stored, self.tags.as_ref(), bounds)
    }
}
