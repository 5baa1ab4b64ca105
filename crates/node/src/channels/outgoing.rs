//! The way of a send to its channel: directly, or through its template's queue and the compression threads.

use std::sync::Arc;
use std::time::Duration;

use napi::{Error, Result};
use rocketmq_codec::compression::CompressionError;
use rocketmq_codec::message::sends::{Entries, Entry};
use rocketmq_env::panics::{catch, injection_point};
use rocketmq_remoting::{Channel, ChannelHandler, Held};

use super::{Encoding, Handler, Pending};
use crate::completions::Target;
use crate::compression_threads::CompressionThreads;
use crate::failure::invalid;
use crate::send_queue::SendQueue;
use crate::sends::{Framer, NativeSendTemplate, PendingAlone, PendingShared};
use crate::submission::Records;

/// The sends of one producer to one broker.
pub struct Template {
    pub fields: NativeSendTemplate,
    pub level: i32,
    pub producer: u32,
    pub queue: SendQueue,
}

/// A batch, or a send that is a request of its own, without its bytes.
pub(super) struct Outgoing {
    pub handler: Arc<Handler>,
    pub channel: Arc<Channel<Handler>>,
    pub template: Arc<Template>,
    pub encoding: Encoding,
    pub token: u32,
    /// `None` for one-way sends.
    pub timeout: Option<Duration>,
    /// Set when it enters the queue.
    pub held: Option<Held>,
}

/// What became of the bodies of a batch. Empty if none was to be compressed.
#[derive(Default)]
struct Compressed {
    /// By entry.
    body_bytes: Vec<u32>,
    errors: Vec<(u32, CompressionError)>,
}

impl Outgoing {
    pub fn send(self, bytes: &[u8], may_share: bool) -> Result<()> {
        let entries = Entries::submitted(bytes).map_err(|error| invalid(&error))?;
        if entries.needs_compression() {
            return self.compress_and_send(bytes, may_share);
        }
        if self.template.queue.is_empty() {
            self.submit_batch(bytes, entries, may_share, Compressed::default());
            return Ok(());
        }
        self.enqueue(bytes, move |this, bytes| {
            this.submit_batch(bytes, entries_of(bytes)?, may_share, Compressed::default());
            Ok(())
        });
        Ok(())
    }

    /// Returns true if the socket has taken the entries, and otherwise a completion follows.
    pub fn send_oneway(self, bytes: &[u8]) -> Result<bool> {
        self.in_order_oneway(bytes, |this, bytes| {
            let (mut entries, framer) = (entries_of(bytes)?, this.framer());
            Ok(this.channel.submit_oneways(this.held, Pending::Invoke(this.token), |out, opaque| {
                entries.try_for_each(|entry| framer.oneway(out, opaque, &entry))
            }))
        })
    }

    /// The same for the request that `record` describes.
    pub fn request_oneway(self, record: &[u8]) -> Result<bool> {
        self.in_order_oneway(record, |this, record| this.encoding.submit_oneway(&this.channel, this.held, record))
    }

    /// Sends the request that `record` describes after what is queued.
    pub fn enqueue_request(self, record: &[u8]) {
        self.enqueue(record, |this, record| {
            let record = Records::new(record).next_record()?.ok_or_else(|| Error::from_reason("no record"))?;
            this.channel.submit_held(this.held, |submission| this.encoding.add(submission, record));
            Ok(())
        });
    }

    fn in_order_oneway(self, bytes: &[u8], submit: fn(&Self, &[u8]) -> Result<bool>) -> Result<bool> {
        if self.template.queue.is_empty() {
            return submit(&self, bytes);
        }
        self.enqueue(bytes, move |this, bytes| {
            if submit(this, bytes)? {
                this.handler.written(Pending::Invoke(this.token));
                this.handler.batch_ended();
            }
            Ok(())
        });
        Ok(false)
    }

    fn enqueue(mut self, bytes: &[u8], submit: impl FnOnce(&Self, &[u8]) -> Result<()> + Send + 'static) {
        let bytes = bytes.to_vec();
        let slot = self.reserve();
        self.fill(slot, move |this| submit(this, &bytes));
    }

    fn compress_and_send(mut self, bytes: &[u8], may_share: bool) -> Result<()> {
        let threads = CompressionThreads::get();
        let mut plain = threads.take_buffer();
        plain.extend_from_slice(bytes);
        let (slot, producer, buffers) = (self.reserve(), self.template.producer, Arc::clone(&threads));
        let job = move || {
            let mut bytes = buffers.take_buffer();
            let compressed = self.supervised(|| self.compress(&plain, &mut bytes)).flatten();
            buffers.reuse(plain);
            self.fill(slot, move |this| {
                if let Some(compressed) = compressed {
                    this.submit_batch(&bytes, entries_of(&bytes)?, may_share, compressed);
                }
                buffers.reuse(bytes);
                Ok(())
            });
        };
        threads.run(producer, Box::new(job))
    }

    /// Appends the entries to `out` as they are sent. Gives up as soon as the batch has failed.
    fn compress(&self, plain: &[u8], out: &mut Vec<u8>) -> Result<Option<Compressed>> {
        injection_point("compression");
        let mut entries = Entries::submitted(plain).map_err(|error| invalid(&error))?;
        let mut compressed = Compressed { body_bytes: vec![0; entries.len()], errors: Vec::new() };
        for (index, body_bytes) in (0..).zip(&mut compressed.body_bytes) {
            if !self.is_wanted() {
                return Ok(None);
            }
            match entries.compress_next(self.template.level, out) {
                Ok(bytes) => *body_bytes = bytes,
                Err(error) => compressed.errors.push((index, error)),
            }
        }
        Ok(Some(compressed))
    }

    fn reserve(&mut self) -> u64 {
        self.held = Some(self.channel.hold(Pending::Invoke(self.token), self.timeout));
        self.template.queue.reserve()
    }

    fn fill(self, slot: u64, submit: impl FnOnce(&Self) -> Result<()> + Send + 'static) {
        Arc::clone(&self.template).queue.fill(slot, move || {
            let _submitting = self.handler.submitting.read();
            if self.is_wanted() {
                self.supervised(|| submit(&self));
            }
        });
    }

    /// After a panic nothing more leaves, because the sends before it may be lost.
    fn is_wanted(&self) -> bool {
        self.handler.panic.get().is_none() && self.held.is_some_and(|held| self.channel.is_holding(held))
    }

    /// An error means malformed bytes from JavaScript. It counts as a panic, as it does when a call throws it.
    fn supervised<T>(&self, work: impl FnOnce() -> Result<T>) -> Option<T> {
        let outcome = catch(work).and_then(|outcome| outcome.map_err(|error| error.to_string()));
        outcome.map_err(|reason| self.handler.panicked(reason)).ok()
    }

    fn framer(&self) -> Framer<'_> {
        let waited = self.held.map_or(Duration::ZERO, |held| self.channel.time_held(held));
        let time_left = self.timeout.map(|timeout| timeout.saturating_sub(waited));
        Framer::new(&self.template.fields, time_left, self.encoding.serialize_type, self.encoding.signer.as_deref())
    }

    fn submit_batch(&self, bytes: &[u8], entries: Entries<'_>, may_share: bool, compressed: Compressed) {
        injection_point("submit");
        let &Self { ref channel, token, held, .. } = self;
        let Compressed { body_bytes, errors } = compressed;
        let (framer, timeout) = (self.framer(), self.timeout.unwrap_or_default());
        let alone = |index: u32, entry: &Entry<'_>| {
            let body_bytes = body_bytes.get(index as usize).copied().unwrap_or_default();
            Pending::Alone(PendingAlone::new(Target { token, entry: index }, entry, body_bytes))
        };
        if errors.is_empty()
            && let (1, Some(entry)) = (entries.len(), entries.clone().next())
        {
            let write_head =
                |out: &mut Vec<u8>, opaque, binding| framer.bound_to(binding).head_alone(out, opaque, &entry);
            return channel.submit_with_body(held, alone(0, &entry), timeout, write_head, entry.body);
        }
        if errors.is_empty() && may_share {
            let pending = Pending::Shared(PendingShared::new(token, &entries, body_bytes));
            let write_head = |out: &mut Vec<u8>, opaque, binding| framer.bound_to(binding).shared(out, opaque, bytes);
            return channel.submit_with_body(held, pending, timeout, write_head, bytes);
        }
        channel.submit_held(held, |submission| {
            for (index, entry) in (0..).zip(entries) {
                let pending = alone(index, &entry);
                match errors.iter().find(|(failed, _)| *failed == index) {
                    Some((_, error)) => submission.unsendable(pending, error),
                    None => submission.request(pending, timeout, |out, opaque| framer.alone(out, opaque, &entry)),
                }
            }
        });
    }
}

fn entries_of(bytes: &[u8]) -> Result<Entries<'_>> {
    Entries::new(bytes).map_err(|error| invalid(&error))
}
