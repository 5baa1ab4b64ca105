//! The [compression](rocketmq_codec::compression::wire) of what a connection sends.
//!
//! Senders only queue their frames, and the connection's task compresses them. So no application's thread does that
//! work, and the frames that are queued meanwhile share their blocks.

use std::sync::atomic::Ordering;

use parking_lot::MutexGuard;
use rocketmq_codec::compression::wire;

use super::{Connection, Outbound};
use crate::input::KEEP_BYTES;

/// What the connection's task reuses.
#[derive(Debug, Default)]
pub(super) struct Compressor {
    frames: Vec<u8>,
    blocks: Vec<u8>,
}

impl Connection {
    /// Lets the peer compress what it sends. This end then does the same.
    pub(crate) fn allow_compression(&self) {
        self.allows_compression.store(true, Ordering::Release);
    }

    pub(super) fn allows_compression(&self) -> bool {
        self.allows_compression.load(Ordering::Acquire)
    }

    /// Compresses all that is sent from now on.
    pub(crate) fn start_compression(&self) {
        self.allow_compression();
        // The mark is sent under the same lock, or a plain frame of another thread could follow it.
        let mut outbound = self.outbound.lock();
        if outbound.to_compress.is_none() {
            outbound.to_compress = Some(Vec::new());
            self.transmit(outbound, [&wire::MARK, &[]]);
        }
    }

    /// Queues frames if the connection is compressed, and otherwise gives the lock back.
    pub(super) fn queue_if_compressed<'a>(
        &self,
        mut outbound: MutexGuard<'a, Outbound>,
        parts: [&[u8]; 2],
    ) -> Option<MutexGuard<'a, Outbound>> {
        let Some(frames) = &mut outbound.to_compress else { return Some(outbound) };
        parts.iter().for_each(|part| frames.extend_from_slice(part));
        self.count_queued(parts[0].len() + parts[1].len());
        drop(outbound);
        self.changed.notify_one();
        None
    }

    /// Compresses and sends the queued frames. Only the connection's task calls this, which keeps them in order.
    pub(super) fn send_compressed(&self, Compressor { frames, blocks }: &mut Compressor) {
        if !self.allows_compression() {
            return;
        }
        if let Some(queued) = &mut self.outbound.lock().to_compress {
            std::mem::swap(queued, frames);
        }
        if frames.is_empty() {
            return;
        }
        let saved_bytes = wire::compress(frames, blocks);
        // A channel compares the written bytes with the place of a request among the plain ones. Without the saved
        // bytes it would take a request for unsent that the peer has, and its retry would not say that it is one.
        self.written_bytes.fetch_add(saved_bytes as u64, Ordering::AcqRel);
        self.transmit(self.outbound.lock(), [blocks, &[]]);
        self.count_written(frames.len());
        for buffer in [frames, blocks] {
            buffer.clear();
            if buffer.capacity() > KEEP_BYTES {
                *buffer = Vec::new();
            }
        }
    }
}
