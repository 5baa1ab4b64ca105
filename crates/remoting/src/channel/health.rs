//! Tells the handler when a channel's server stops responding, and when it responds again.

use super::Channel;
use crate::channel_handler::ChannelHandler;

/// A server counts as silent after this, even if its sends have more time. It is their default timeout.
pub(super) const MAX_SILENCE_MS: u64 = 3000;

impl<H: ChannelHandler> Channel<H> {
    /// `fault` is `None` if bytes have arrived from the server.
    pub(super) fn note_health(&self, fault: Option<&str>) {
        // Held during the call, or the timer's report could overtake that of a later response.
        let mut is_sick = self.is_sick.lock();
        if *is_sick != fault.is_some() {
            *is_sick = fault.is_some();
            self.shared.handler.health_changed(&self.address, fault);
        }
    }
}
