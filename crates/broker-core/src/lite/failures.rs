//! Why the messages that members have handed back have failed. The texts share one budget of memory.

use std::ops::Range;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use rocketmq_codec::message::RecordParts;

use crate::message::failure;

/// For all groups of a broker.
const MAX_BYTES: usize = 64 * 1024 * 1024;

/// Counts the bytes of the failures that are kept.
#[derive(Debug, Default)]
pub(crate) struct FailureBudget(Arc<AtomicUsize>);

impl FailureBudget {
    /// `None` if the text is invalid or has no room. As with a POP retry, that never costs the retry itself.
    pub(crate) fn keep(&self, offset: i64, text: &str) -> Option<KeptFailure> {
        if !failure::is_valid(text) || self.0.load(Ordering::Relaxed) + text.len() > MAX_BYTES {
            return None;
        }
        self.0.fetch_add(text.len(), Ordering::Relaxed);
        Some(KeptFailure { offset, text: text.into(), used: Arc::clone(&self.0) })
    }
}

/// The last failure of one message. Dropping it frees its part of the budget.
#[derive(Debug)]
pub(crate) struct KeptFailure {
    /// That of the message in its lite topic.
    pub(crate) offset: i64,
    text: Box<str>,
    used: Arc<AtomicUsize>,
}

impl KeptFailure {
    pub(crate) fn text(&self) -> &str {
        &self.text
    }

    /// Adds the failure to the properties of the record at `place`, and returns the record's new end. What follows
    /// the record moves with that end.
    pub(crate) fn write_into(&self, records: &mut Vec<u8>, place: Range<usize>) -> usize {
        let Some(record) = self.added_to(&records[place.clone()]) else { return place.end };
        let end = place.start + record.len();
        records.splice(place, record);
        end
    }

    /// A record begins with its size, and ends with the length of its properties and their text.
    fn added_to(&self, record: &[u8]) -> Option<Vec<u8>> {
        let stored = RecordParts::of(record).ok()?.properties;
        let middle = record.get(size_of::<i32>()..record.len().checked_sub(size_of::<i16>() + stored.len())?)?;
        let mut text = str::from_utf8(stored).ok()?.to_owned();
        failure::record(&mut text, &self.text);
        let size = i32::try_from(record.len() - stored.len() + text.len()).ok()?;
        let length = i16::try_from(text.len()).ok()?;
        Some([&size.to_be_bytes(), middle, &length.to_be_bytes(), text.as_bytes()].concat())
    }
}

impl Drop for KeptFailure {
    fn drop(&mut self) {
        self.used.fetch_sub(self.text.len(), Ordering::Relaxed);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_failure_beyond_the_budget_is_kept_only_once_another_has_gone() {
        let (budget, text) = (FailureBudget::default(), "x".repeat(8_192));
        let mut kept: Vec<_> = (0..10_000).map_while(|offset| budget.keep(offset, &text)).collect();
        assert_eq!(kept.len() * text.len(), MAX_BYTES);
        kept.pop();
        assert!(budget.keep(0, &text).is_some());
    }
}
