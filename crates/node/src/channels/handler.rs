//! What the channels call: frames for the requests of JavaScript, and completions for their outcomes.

use std::collections::HashSet;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, OnceLock};

use napi::Status;
use napi::threadsafe_function::{ThreadsafeFunction, ThreadsafeFunctionCallMode};
use parking_lot::Mutex;
use rocketmq_codec::{Command, FrameError, language_code};
use rocketmq_env::panics::{catch, injection_point};
use rocketmq_remoting::{Channel, ChannelHandler, Connection, Failure, Frames};

use super::batch::{Batch, Template};
use super::encoding::Encoding;
use crate::completions::{Completions, Target};
use crate::compression_threads::CompressionThreads;
use crate::pulls::PendingPull;
use crate::sends::{PendingAlone, PendingShared};
use crate::submission::{NONE, Record};

/// A request that has no frames yet.
pub struct Request {
    /// [`NONE`] if nobody waits for its outcome.
    pub token: u32,
    pub encoding: Encoding,
    pub kind: Kind,
}

/// What the bytes of a request are.
pub enum Kind {
    Record,
    Batch(Batch),
    OnewayBatch(Arc<Template>),
    /// It has none.
    Probe,
}

/// A request that waits for its answer.
pub enum Pending {
    Alone(PendingAlone),
    Shared(PendingShared),
    /// Any other request, or one-way requests that wait for the socket.
    Invoke(u32),
    Pull(PendingPull),
}

impl Pending {
    fn target(&self) -> Target {
        match self {
            Self::Alone(send) => send.target,
            Self::Shared(PendingShared { token, .. }) | Self::Invoke(token) | Self::Pull(PendingPull { token, .. }) => {
                Target::all(*token)
            }
        }
    }
}

type Wake = ThreadsafeFunction<(), (), (), Status, false, true>;

pub struct Handler {
    pub completions: Mutex<Completions>,
    pub channels: Mutex<Vec<Arc<Channel<Handler>>>>,
    /// Taken out when the channels are closed: as long as it is here, everything that the function knows stays in
    /// memory.
    pub wake: Mutex<Option<Wake>>,
    /// JavaScript was woken and has not fetched everything yet.
    pub awake: AtomicBool,
    /// Thrown by `fetch`, upon which JavaScript replaces the channels.
    pub panic: OnceLock<String>,
    pub encoding: Mutex<Encoding>,
    /// The addresses that have got a name server's request.
    pub name_servers: Mutex<HashSet<String>>,
    /// The addresses whose servers may not know the language of `encoding`.
    pub foreign_servers: Mutex<HashSet<String>>,
}

impl Handler {
    pub fn request(&self, address: &str, token: u32, kind: Kind) -> Request {
        Request { token, encoding: self.encoding_for(address), kind }
    }

    fn encoding_for(&self, address: &str) -> Encoding {
        let encoding = self.encoding.lock().clone();
        if self.foreign_servers.lock().contains(address) {
            return Encoding { language: language_code::OTHER, ..encoding };
        }
        encoding
    }

    /// Fails an entry of a queued request, or all with [`NONE`]. Returns whether nothing of it is left.
    pub fn withdraw(&self, request: &mut Request, entry: u32, failure: &Failure) -> bool {
        let (is_new, is_empty) = match &mut request.kind {
            Kind::Batch(batch) if entry != NONE => (batch.withdraw(entry), batch.is_empty()),
            _ => (true, true),
        };
        if is_new {
            self.completions.lock().failed(Target { token: request.token, entry }, failure);
        }
        is_empty
    }

    /// An error means malformed bytes from JavaScript. It counts as a panic, as it does when a call throws it. After a
    /// panic nothing more is done, because the sends before it may be lost. JavaScript fails all requests then.
    pub fn supervise(&self, work: impl FnOnce() -> napi::Result<()>) {
        if self.panic.get().is_none()
            && let Err(reason) = catch(work).and_then(|outcome| outcome.map_err(|error| error.to_string()))
        {
            self.panicked(reason);
        }
    }
}

impl ChannelHandler for Handler {
    type Request = Request;
    type Pending = Pending;

    fn frame(&self, Request { token, encoding, kind }: Request, bytes: &[u8], frames: &mut Frames<'_, Self>) {
        self.supervise(|| {
            match kind {
                Kind::Record => encoding.frame(Record::read(bytes)?, frames),
                Kind::Batch(batch) => batch.frame(token, &encoding, bytes, frames)?,
                Kind::OnewayBatch(template) => template.frame_oneways(token, &encoding, bytes, frames)?,
                Kind::Probe => frames.request(Pending::Invoke(token), |out, opaque| encoding.broker_probe(out, opaque)),
            }
            Ok(())
        });
    }

    fn not_sent(&self, request: Request, failure: Failure) {
        if request.token != NONE {
            self.failed(Pending::Invoke(request.token), failure);
        }
    }

    fn reuse(&self, buffer: Vec<u8>) {
        CompressionThreads::get().reuse(buffer);
    }

    fn probe(&self, address: &str, out: &mut Vec<u8>, opaque: i32) -> Result<(), FrameError> {
        let encoding = self.encoding_for(address);
        if self.name_servers.lock().contains(address) {
            return encoding.name_server_probe(out, opaque);
        }
        encoding.broker_probe(out, opaque)
    }

    fn completed(&self, pending: Pending, response: &Command<'_>) {
        injection_point("response");
        match pending {
            Pending::Alone(send) => send.complete(response, &mut self.completions.lock()),
            Pending::Shared(sends) => sends.complete(response, &mut self.completions.lock()),
            Pending::Invoke(token) => self.completions.lock().response(Target::all(token), response),
            Pending::Pull(pull) => pull.complete(response, &self.completions),
        }
    }

    fn progressed(&self, pending: &Pending, response: &Command<'_>) -> bool {
        match pending {
            Pending::Shared(sends) => sends.progress(response, &mut self.completions.lock()),
            Pending::Pull(pull) => pull.progress(response, &self.completions),
            Pending::Alone(_) | Pending::Invoke(_) => false,
        }
    }

    fn written(&self, pending: Pending) {
        self.completions.lock().written(pending.target());
    }

    fn failed(&self, pending: Pending, failure: Failure) {
        self.completions.lock().failed(pending.target(), &failure);
    }

    fn requested(&self, channel: &Arc<Channel<Self>>, _: &Arc<Connection>, request: &Command<'_>) {
        let index = self.channels.lock().iter().position(|known| Arc::ptr_eq(known, channel));
        let index = index.and_then(|index| u32::try_from(index).ok()).unwrap_or(NONE);
        self.completions.lock().requested(index, request);
    }

    fn closed(&self, address: &str, reason: &str) {
        self.completions.lock().closed(address, reason);
    }

    fn health_changed(&self, address: &str, fault: Option<&Failure>) {
        self.completions.lock().health(address, fault);
    }

    fn panicked(&self, reason: String) {
        self.panic.get_or_init(|| reason);
        if let Some(wake) = &*self.wake.lock() {
            wake.call((), ThreadsafeFunctionCallMode::NonBlocking);
        }
    }

    fn batch_ended(&self) {
        if !self.completions.lock().is_empty()
            && !self.awake.swap(true, Ordering::AcqRel)
            && let Some(wake) = &*self.wake.lock()
        {
            wake.call((), ThreadsafeFunctionCallMode::NonBlocking);
        }
    }
}
