//! A batch of sends until it leaves: its compression, its withdrawn entries, and the choice of its frames.

use std::collections::BTreeSet;
use std::sync::Arc;

use napi::Result;
use rocketmq_codec::compression::CompressionError;
use rocketmq_codec::message::sends::{Entries, Entry};
use rocketmq_env::panics::injection_point;
use rocketmq_remoting::{Channel, ChannelHandler, Frames, Ticket};

use super::encoding::Encoding;
use super::handler::{Handler, Kind, Pending};
use crate::completions::Target;
use crate::compression_threads::CompressionThreads;
use crate::failure::invalid;
use crate::sends::{Framer, NativeSendTemplate, PendingAlone, PendingShared};

/// The sends of one producer to one broker.
pub struct Template {
    pub fields: NativeSendTemplate,
    pub level: i32,
    pub producer: u32,
}

impl Template {
    fn framer<'a>(&'a self, encoding: &'a Encoding, is_oneway: bool) -> Framer<'a> {
        let Encoding { serialize_type, language, signer } = encoding;
        Framer::new(&self.fields, is_oneway, *serialize_type, *language, signer.as_deref())
    }

    pub fn frame_oneways(
        &self,
        token: u32,
        encoding: &Encoding,
        bytes: &[u8],
        frames: &mut Frames<'_, Handler>,
    ) -> Result<()> {
        let mut entries = entries_of(bytes)?;
        let framer = self.framer(encoding, true);
        frames.oneways(Some(Pending::Invoke(token)), |out, opaque| {
            entries.try_for_each(|entry| framer.oneway(out, opaque, &entry))
        });
        Ok(())
    }
}

/// Sends that get responses, without their bytes.
pub struct Batch {
    template: Arc<Template>,
    may_share: bool,
    count: usize,
    withdrawn: BTreeSet<u32>,
    compressed: Compressed,
}

/// What became of the bodies of a batch. Empty if none was to be compressed.
#[derive(Default)]
struct Compressed {
    /// By entry.
    body_bytes: Vec<u32>,
    errors: Vec<(u32, CompressionError)>,
}

impl Batch {
    pub fn new(template: Arc<Template>, count: usize, may_share: bool) -> Self {
        Self { template, may_share, count, withdrawn: BTreeSet::new(), compressed: Compressed::default() }
    }

    /// Returns whether the entry was still to be sent.
    pub fn withdraw(&mut self, entry: u32) -> bool {
        (entry as usize) < self.count && self.withdrawn.insert(entry)
    }

    pub fn is_empty(&self) -> bool {
        self.withdrawn.len() == self.count
    }

    pub fn frame(self, token: u32, encoding: &Encoding, bytes: &[u8], frames: &mut Frames<'_, Handler>) -> Result<()> {
        let Compressed { body_bytes, errors } = self.compressed;
        let entries = entries_of(bytes)?;
        let framer = self.template.framer(encoding, false);
        let alone = |index: u32, entry: &Entry<'_>| {
            let body_bytes = body_bytes.get(index as usize).copied().unwrap_or_default();
            Pending::Alone(PendingAlone::new(Target { token, entry: index }, entry, body_bytes))
        };
        // The responses to a shared frame name its entries by their position, so none of them may be left out.
        let is_whole = errors.is_empty() && self.withdrawn.is_empty();
        if is_whole && let (1, Some(entry)) = (entries.len(), entries.clone().next()) {
            let framer = framer.bound_to(frames.binding());
            frames.request_with_body(
                alone(0, &entry),
                |out, opaque| framer.head_alone(out, opaque, &entry),
                entry.body,
            );
            return Ok(());
        }
        if is_whole && self.may_share {
            let pending = Pending::Shared(PendingShared::new(token, &entries, body_bytes));
            let framer = framer.bound_to(frames.binding());
            frames.request_with_body(pending, |out, opaque| framer.shared(out, opaque, bytes), bytes);
            return Ok(());
        }
        for (index, entry) in (0..).zip(entries).filter(|(index, _)| !self.withdrawn.contains(index)) {
            let pending = alone(index, &entry);
            match errors.iter().find(|(failed, _)| *failed == index) {
                Some((_, error)) => frames.unsendable(pending, error),
                None => frames.request(pending, |out, opaque| framer.alone(out, opaque, &entry)),
            }
        }
        Ok(())
    }
}

/// The compression of a batch that its channel holds.
pub struct Compression {
    pub handler: Arc<Handler>,
    pub channel: Arc<Channel<Handler>>,
    pub ticket: Ticket,
    pub template: Arc<Template>,
}

impl Compression {
    pub fn start(self, bytes: &[u8]) -> Result<()> {
        let threads = CompressionThreads::get();
        let mut plain = threads.take_buffer();
        plain.extend_from_slice(bytes);
        let (producer, buffers) = (self.template.producer, Arc::clone(&threads));
        let job = move || {
            self.handler.supervise(|| self.run(&plain, buffers.take_buffer()));
            buffers.reuse(plain);
        };
        threads.run(producer, Box::new(job))
    }

    /// Gives up as soon as the batch has failed.
    fn run(&self, plain: &[u8], mut out: Vec<u8>) -> Result<()> {
        injection_point("compression");
        let mut entries = Entries::submitted(plain).map_err(|error| invalid(&error))?;
        let mut compressed = Compressed { body_bytes: vec![0; entries.len()], errors: Vec::new() };
        for (index, body_bytes) in (0..).zip(&mut compressed.body_bytes) {
            if !self.channel.may_be_queued(self.ticket) {
                return Ok(());
            }
            match entries.compress_next(self.template.level, &mut out) {
                Ok(bytes) => *body_bytes = bytes,
                Err(error) => compressed.errors.push((index, error)),
            }
        }
        let wire_bytes = out.len();
        self.channel.release(self.ticket, out, |request| {
            if let Kind::Batch(batch) = &mut request.kind {
                batch.compressed = compressed;
            }
            self.handler.completions.lock().compressed(request.token, wire_bytes);
        });
        self.handler.batch_ended();
        Ok(())
    }
}

fn entries_of(bytes: &[u8]) -> Result<Entries<'_>> {
    Entries::new(bytes).map_err(|error| invalid(&error))
}
