//! Ends the messages in flight that a reset skips.

use rocketmq_codec::Refusal;
use rocketmq_codec::message::ReceiptHandle;

use super::in_flight::SourceName;
use super::{CLOSED_AT_ONCE, Checkpoints, State};
use crate::pipeline::writer::Ticket;

impl State {
    /// Whether the consumer of a skipped message still works on it. A change of its invisible time would bring it back.
    pub(super) fn is_skipped(&self, source: &SourceName, handle: &ReceiptHandle<'_>) -> bool {
        self.skipped_to.get(source).is_some_and(|end| handle.queue_offset < *end)
    }
}

impl Checkpoints {
    /// Ends a group's messages in flight from these topics, as if they were acknowledged. The caller holds the lock of
    /// their pops.
    pub(crate) fn skip(&self, group: &str, topics: &[&str]) -> Result<Ticket, Refusal> {
        let is_selected = |source: &SourceName| source.group == group && topics.contains(&&*source.topic);
        let mut ticket = Ticket::default();
        loop {
            let mut state = self.lock()?;
            let selected = state.in_flight.iter().filter(|open| is_selected(&open.source.name));
            let checkpoints: Vec<_> = selected.take(CLOSED_AT_ONCE).cloned().collect();
            if checkpoints.is_empty() {
                return Ok(ticket);
            }
            ticket = ticket.and(self.close(&mut state, &checkpoints)?);
            for open in &checkpoints {
                let end = state.skipped_to.entry(open.source.name.clone()).or_default();
                *end = open.offsets(open.pending).map(|offset| offset + 1).fold(*end, i64::max);
            }
        }
    }
}
