//! Writes the changes of lite topics' offsets, batches and subscriptions to the log.

use rocketmq_codec::Refusal;

use super::writer::{Ticket, Writer};
use crate::lite::entry::encode;
use crate::lite::state::State;

/// Entries in one append.
const LOGGED_ENTRIES: usize = 1_024;

impl Writer {
    /// Appends the changes of the lite topics that are not in the log. What cannot be written stays for the next call.
    pub(crate) fn log_lite(&self, state: &mut State) -> Result<Ticket, Refusal> {
        // The offsets last, so that they do not pile up while the log fails.
        let ticket = self.log_entries(state)?;
        state.note_offsets(self.store.max_physical_offset());
        Ok(ticket.and(self.log_entries(state)?))
    }

    /// Appends the offsets and batches of one group that are not in the log.
    pub(crate) fn record_lite_batches(&self, state: &mut State, parent: &str, group: &str) -> Result<Ticket, Refusal> {
        let logged = self.log_entries(state).and_then(|_| {
            state.note_offsets_of(parent, group, self.store.max_physical_offset());
            self.log_entries(state)
        });
        self.batch_ticket(logged)
    }

    fn log_entries(&self, state: &mut State) -> Result<Ticket, Refusal> {
        let mut ticket = Ticket::default();
        while !state.unlogged.is_empty() {
            let count = state.unlogged.len().min(LOGGED_ENTRIES);
            ticket =
                self.append(&mut encode(&self.store, &self.meta, &state.unlogged[..count], self.clock.now_ms())?)?;
            state.unlogged.drain(..count);
        }
        Ok(ticket)
    }
}
