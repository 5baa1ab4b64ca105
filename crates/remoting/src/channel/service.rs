//! Serves a channel's connection: completes requests with responses, and passes incoming requests to the handler.

use std::sync::Arc;
use std::sync::atomic::Ordering;

use parking_lot::Mutex;
use rocketmq_codec::Command;
use rocketmq_codec::response_code::GO_AWAY;
use tokio::sync::oneshot;

use super::Channel;
use super::terms::Subqueue;
use super::wire::Wire;
use crate::burst::Burst;
use crate::channel_handler::{ChannelHandler, FailureKind};
use crate::connection::{Connection, PEER_CLOSED_UNHEARD, Service};
use crate::identity::{Accepted, NameCheck};

/// A read with this many bytes has filled a packet, so more may be waiting behind it.
const BULK_BYTES: usize = 1200;

pub(super) struct ChannelService<H: ChannelHandler> {
    pub channel: Arc<Channel<H>>,
    pub wire: Arc<Wire<H::Pending>>,
    /// `None` for an IP address.
    pub check: Option<NameCheck>,
    pub accept: Mutex<Option<oneshot::Sender<Accepted>>>,
}

impl<H: ChannelHandler> ChannelService<H> {
    /// Returns the time.
    fn note_life(&self) -> u64 {
        let Self { channel, wire, .. } = self;
        let now_ms = channel.shared.now_ms();
        // After a pause of this process, these bytes may be as old as that.
        if channel.next_check_ms(wire, now_ms) <= now_ms {
            channel.check_if_quiet(&mut channel.state.lock(), now_ms);
        }
        wire.quiet.restart(now_ms, &*channel.shared.clock);
        wire.in_flight.lock().note_life(now_ms);
        now_ms
    }

    /// The connection is always read, so a peer that leaves its responses unread gets no more of them, and times out.
    fn take_request(&self, request: &Command<'_>) {
        let Self { channel, wire, .. } = self;
        let limits = channel.shared.options.limits;
        let unread_bytes =
            || channel.state.lock().queue.bytes_before(Subqueue::Control) + wire.connection.outbound_bytes();
        if request.is_oneway() || unread_bytes() <= limits.max_outbound_bytes.saturating_add(limits.max_frame_bytes) {
            channel.shared.handler.requested(channel, &wire.connection, request);
        }
    }

    fn take_response(&self, response: &Command<'_>, now_ms: u64) {
        let Self { channel, wire, .. } = self;
        let shared = &channel.shared;
        wire.connection.note_offered_binding(response);
        if response.code == GO_AWAY && !response.is_partial() {
            // The peer is about to shut down (`NettyRemotingClient.java#invokeImpl`).
            channel.replace(wire, "the peer asked for another connection (GO_AWAY)");
        }
        let Some(serial) = wire.serial_of(response.opaque) else { return self.take_verdict(response) };
        let mut in_flight = wire.in_flight.lock();
        in_flight.note_response(serial, now_ms);
        if in_flight.probe_serial == Some(serial) {
            return wire.probed.notify_waiters();
        }
        if response.is_partial()
            && let Some(entry) = in_flight.requests.get(&serial)
            && shared.handler.progressed(&entry.pending, response)
        {
            return;
        }
        // Without one, the request has timed out.
        let Some(entry) = in_flight.requests.remove(&serial) else { return };
        drop(in_flight);
        shared.pending_requests.fetch_sub(1, Ordering::Relaxed);
        shared.handler.completed(entry.pending, response);
    }

    /// Acts on a response that matches no request, if it is the server's verdict on the name.
    fn take_verdict(&self, response: &Command<'_>) {
        match self.check.as_ref().and_then(|check| check.verdict(response)) {
            Some(Ok(accepted)) => drop(self.accept.lock().take().map(|accept| accept.send(accepted))),
            Some(Err(cause)) => {
                self.wire.connection.close(&cause);
                self.channel.lose(&self.wire, &cause, &self.channel.cannot_connect(&cause));
            }
            None => {}
        }
    }
}

impl<H: ChannelHandler> Service for ChannelService<H> {
    type Session = ();

    fn serve(&self, _: &Arc<Connection>, _: &mut (), burst: &mut Burst<'_>) {
        let now_ms = self.note_life();
        self.channel.note_health(None);
        let is_large = burst.unserved_bytes() >= BULK_BYTES;
        while let Some(command) = burst.next_command() {
            if command.is_response() {
                self.take_response(&command, now_ms);
            } else {
                self.take_request(&command);
            }
        }
        if is_large || burst.unserved_bytes() > 0 {
            self.wire.in_flight.lock().progress.note_bulk(now_ms);
        }
        self.wire.close_if_unused();
        self.channel.shared.handler.batch_ended();
    }

    fn peer_took_bytes(&self) {
        let now_ms = self.note_life();
        let in_flight = &mut *self.wire.in_flight.lock();
        in_flight.progress.note_step(in_flight.writing_serial, now_ms);
    }

    fn has_room(&self) {
        let Self { channel, wire, .. } = self;
        let mut in_flight = wire.in_flight.lock();
        // Another thread may have filled the socket again, with further one-way sends.
        if !wire.has_room() {
            return wire.connection.ask_for_room();
        }
        channel.report_written(std::mem::take(&mut in_flight.oneways));
        drop(in_flight);
        wire.close_if_unused();
        channel.write_queued();
    }

    fn disconnected(&self, _: &Arc<Connection>, reason: &str) {
        let Self { channel, wire, .. } = self;
        let may_need_tls = reason == PEER_CLOSED_UNHEARD && channel.shared.options.tls.is_none();
        let advice = if may_need_tls { " (if it requires TLS, set the option tls)" } else { "" };
        let reason = format!("{reason}{advice}");
        let message = format!("connection to {} lost: {reason}", channel.address);
        channel.lose(wire, &reason, &channel.failure(FailureKind::ConnectionLost, message));
    }
}
