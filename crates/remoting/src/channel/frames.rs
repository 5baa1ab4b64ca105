//! The frames of the requests that are leaving, collected for one write.

use std::fmt::Display;
use std::sync::atomic::Ordering;

use rocketmq_codec::FrameError;

use super::Channel;
use super::terms::Timing;
use super::wire::{Entry, Wire};
use crate::channel_handler::{ChannelHandler, Failure};
use crate::connection::ChannelBinding;
use crate::input::KEEP_BYTES;

/// From this size on, a body is written from where it lies, and the connection's event loop writes a caller's collected
/// frames, so that the caller can prepare the next requests during the long system call.
const LARGE_BYTES: usize = 16 * 1024;
/// A larger body is no batch of small messages, so its caller has little else to do.
const MAX_HANDED_BYTES: usize = 256 * 1024;

/// What the next write has. The memory is reused.
pub(super) struct Buffers<P> {
    bytes: Vec<u8>,
    first_serial: Option<u64>,
    requests: Vec<(u64, Entry<P>)>,
    oneways: Vec<P>,
}

impl<P> Default for Buffers<P> {
    fn default() -> Self {
        Self { bytes: Vec::new(), first_serial: None, requests: Vec::new(), oneways: Vec::new() }
    }
}

impl<P> Buffers<P> {
    pub fn len(&self) -> usize {
        self.bytes.len()
    }

    /// Writes the frames now. `last_body` completes the last of them. Returns the one-way sends that the socket has
    /// taken.
    pub fn write(&mut self, wire: &Wire<P>, last_body: &[u8]) -> Vec<P> {
        self.register(wire, last_body.len());
        wire.connection.send_parts([&self.bytes, last_body]);
        self.clear();
        if self.oneways.is_empty() || wire.has_room() {
            return std::mem::take(&mut self.oneways);
        }
        wire.in_flight.lock().oneways.append(&mut self.oneways);
        wire.connection.ask_for_room();
        Vec::new()
    }

    /// As [`write`](Self::write), on a thread that has other work.
    pub fn write_or_hand_over(&mut self, wire: &Wire<P>) -> Vec<P> {
        if self.bytes.len() < LARGE_BYTES || !self.oneways.is_empty() {
            return self.write(wire, &[]);
        }
        self.register(wire, 0);
        wire.connection.hand_over(&mut self.bytes);
        self.clear();
        Vec::new()
    }

    /// Before the write, because a response can arrive before that returns.
    fn register(&mut self, wire: &Wire<P>, body_bytes: usize) {
        let Some(first_serial) = self.first_serial.take() else { return };
        let last_serial = wire.next_serial() - 1;
        let mut in_flight = wire.in_flight.lock();
        let stretch_bytes = in_flight.oneway_bytes + self.bytes.len() + body_bytes;
        in_flight.progress.note_stretch(last_serial, stretch_bytes);
        in_flight.writing_serial = first_serial;
        if !self.oneways.is_empty() {
            in_flight.unconfirmed_oneway = Some(last_serial);
            in_flight.oneway_bytes = stretch_bytes;
        }
        if !self.requests.is_empty() {
            in_flight.oneway_bytes = 0;
        }
        in_flight.requests.extend(self.requests.drain(..));
    }

    fn clear(&mut self) {
        self.bytes.clear();
        if self.bytes.capacity() > KEEP_BYTES {
            self.bytes = Vec::new();
        }
    }
}

/// Takes the frames of one request. Each `write` appends frames that carry the opaque given.
pub struct Frames<'a, H: ChannelHandler> {
    pub(super) channel: &'a Channel<H>,
    pub(super) wire: &'a Wire<H::Pending>,
    pub(super) buffers: &'a mut Buffers<H::Pending>,
    pub(super) timing: Timing,
    pub(super) now_ms: u64,
    /// Whether the request leaves during its caller's call, and not from the queue.
    pub(super) is_direct: bool,
}

impl<H: ChannelHandler> Frames<'_, H> {
    /// The binding of the connection on which the frames leave, if the server has offered it.
    pub fn binding(&self) -> Option<ChannelBinding> {
        self.wire.connection.shared_binding().copied()
    }

    /// Adds a frame that gets a response.
    pub fn request(&mut self, pending: H::Pending, write: impl FnOnce(&mut Vec<u8>, i32) -> Result<(), FrameError>) {
        self.request_with_body(pending, write, &[]);
    }

    /// The same for a frame that is what `write_head` appends and then `body`. A large one is copied only as far as the
    /// socket does not take it now, unless its caller is busy.
    pub fn request_with_body(
        &mut self,
        pending: H::Pending,
        write_head: impl FnOnce(&mut Vec<u8>, i32) -> Result<(), FrameError>,
        body: &[u8],
    ) {
        let shared = &self.channel.shared;
        if shared.has_too_many_requests() {
            return self.refuse(pending, self.channel.too_many_requests());
        }
        let start_byte = self.wire.connection.written_bytes() + self.buffers.len() as u64;
        let serial = match self.append(write_head) {
            Ok(serial) => serial,
            Err(error) => return self.unsendable(pending, &error),
        };
        shared.pending_requests.fetch_add(1, Ordering::Relaxed);
        let entry = Entry { pending, timing: self.timing, written_ms: self.now_ms, start_byte };
        self.buffers.requests.push((serial, entry));
        if body.len() < LARGE_BYTES || (body.len() <= MAX_HANDED_BYTES && self.is_caller_busy()) {
            return self.buffers.bytes.extend_from_slice(body);
        }
        self.channel.report_written(self.buffers.write(self.wire, body));
    }

    /// Adds frames that get no response, all or none. The handler gets any `pending` when they are
    /// [written](ChannelHandler::written), or have failed.
    pub fn oneways(
        &mut self,
        pending: Option<H::Pending>,
        write: impl FnOnce(&mut Vec<u8>, i32) -> Result<(), FrameError>,
    ) {
        let appended = self.append(write);
        let Some(pending) = pending else { return };
        match appended {
            Ok(_) => self.buffers.oneways.push(pending),
            Err(error) => self.unsendable(pending, &error),
        }
    }

    /// Fails a request for which no frame can be written.
    pub fn unsendable(&self, pending: H::Pending, error: &dyn Display) {
        self.refuse(pending, Failure::unsendable(self.channel.address(), error));
    }

    /// A caller with other requests in flight has their responses to handle, and a copy takes less of its time than the
    /// write. A patient request is a part of a bulk, which is limited by the CPU time of all threads.
    fn is_caller_busy(&self) -> bool {
        self.is_direct
            && !self.timing.terms.is_patient
            && self.wire.connection.is_plain()
            && !self.wire.in_flight.lock().requests.is_empty()
    }

    fn append(&mut self, write: impl FnOnce(&mut Vec<u8>, i32) -> Result<(), FrameError>) -> Result<u64, FrameError> {
        let (serial, opaque) = self.wire.number_frame();
        let Buffers { bytes, first_serial, .. } = self.buffers;
        let start = bytes.len();
        write(bytes, opaque).inspect_err(|_| bytes.truncate(start))?;
        first_serial.get_or_insert(serial);
        Ok(serial)
    }

    fn refuse(&self, pending: H::Pending, failure: Failure) {
        self.channel.shared.handler.failed(pending, failure);
        self.channel.shared.handler.batch_ended();
    }
}
