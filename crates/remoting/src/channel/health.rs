//! Tells the handler when a channel's server stops responding, and when it responds again.

use super::Channel;
use crate::channel_handler::{ChannelHandler, Failure};

/// A server counts as silent after this, even if its sends have more time. It is their default timeout.
pub(super) const MAX_SILENCE_MS: u64 = 3000;

impl<H: ChannelHandler> Channel<H> {
    /// `fault` is `None` if bytes have arrived from the server.
    pub(super) fn note_health(&self, fault: Option<&Failure>) {
        // Held during the call, or the timer's report could overtake that of a later response.
        let mut reported = self.sickness.lock();
        let sickness = fault.map(|fault| fault.kind);
        if *reported != sickness {
            *reported = sickness;
            self.shared.handler.health_changed(&self.address, fault);
        }
    }
}
