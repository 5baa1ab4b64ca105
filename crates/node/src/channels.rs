//! The client's channels as JavaScript drives them: submissions in, completions out, one wake-up a batch.

mod outgoing;

use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use napi::bindgen_prelude::{Buffer, Function, Uint8Array};
use napi::threadsafe_function::{ThreadsafeFunction, ThreadsafeFunctionCallMode};
use napi::{Error, Result, Status};
use napi_derive::napi;
use parking_lot::{Mutex, RwLock};
use rocketmq_codec::message::TagSet;
use rocketmq_codec::{
    Command, FLAG_ONEWAY, FLAG_RESPONSE, FrameError, FrameWriter, Head, SerializeType, Signer, language_code,
    request_code,
};
use rocketmq_env::panics::injection_point;
use rocketmq_remoting::{
    Channel, ChannelHandler, ChannelOptions, Channels, Connection, Failure, Held, Limits, Submission, TlsClient,
    TlsClientOptions, TunnelEntries, Verification,
};

use self::outgoing::{Outgoing, Template};
use crate::completions::{Completions, Target};
use crate::compression_threads::CompressionThreads;
use crate::failure::invalid;
use crate::guard::guard_finalizer;
use crate::pulls::PendingPull;
use crate::send_queue::SendQueue;
use crate::sends::{NativeSendTemplate, PendingAlone, PendingShared};
use crate::submission::{NONE, Record, Records};
use crate::threads::SharedThreads;

/// Limits of a client's channels, and how they connect.
#[napi(object)]
pub struct NativeChannelOptions {
    pub connect_timeout_ms: u32,
    pub json_headers: bool,
    pub max_frame_bytes: u32,
    pub max_pending_requests: u32,
    pub max_pending_bytes: u32,
    pub tls: Option<NativeTls>,
    pub credentials: Option<NativeCredentials>,
    /// Every connection goes through one of the addresses of `setTunnelEntries`.
    pub tunnel: Option<bool>,
}

/// How a client speaks TLS: certificates in PEM, the key as PKCS #8 in DER.
#[napi(object)]
pub struct NativeTls {
    pub authorities: String,
    /// The authorities are those of the system: those that cannot be used are passed over.
    pub lenient: bool,
    pub certificate: Option<String>,
    pub private_key: Option<Buffer>,
    pub server_name: Option<String>,
    pub verify_certificate: bool,
    pub verify_name: bool,
}

/// Whom requests are signed for.
#[napi(object)]
pub struct NativeCredentials {
    pub access_key: String,
    pub secret_key: String,
    pub security_token: Option<String>,
}

/// A request that waits for its answer.
enum Pending {
    Alone(PendingAlone),
    Shared(PendingShared),
    /// Any other request, sends in their queue, or one-way requests that wait for the socket.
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

struct Handler {
    completions: Mutex<Completions>,
    channels: Mutex<Vec<Arc<Channel<Handler>>>>,
    /// Taken out when the channels are closed: as long as it is here, everything that the function knows stays in memory.
    wake: Mutex<Option<Wake>>,
    /// JavaScript was woken and has not fetched everything yet.
    awake: AtomicBool,
    /// Thrown by `fetch`, upon which JavaScript replaces the channels.
    panic: OnceLock<String>,
    /// Read while queued sends are submitted. `close` waits for that, or their outcome could follow the last `fetch`.
    submitting: RwLock<()>,
}

impl ChannelHandler for Handler {
    type Pending = Pending;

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

/// The channels of one client.
#[napi(custom_finalize)]
pub struct NativeChannels {
    handler: Arc<Handler>,
    /// `None` once they are closed, so that the threads end with the last client, and not when this is collected.
    channels: Mutex<Option<Channels<Handler>>>,
    /// Keeps those threads between batches, until the channels are closed.
    compression: Mutex<Option<Arc<CompressionThreads>>>,
    templates: Mutex<Vec<Arc<Template>>>,
    encoding: Mutex<Encoding>,
    tls: Option<TlsClient>,
    tunnel: Option<Arc<TunnelEntries>>,
}

guard_finalizer!(NativeChannels);

/// The I/O thread of all clients of this process.
static IO: SharedThreads = SharedThreads::new("rocketmq-client");

#[napi]
impl NativeChannels {
    /// `wake` is called, on the main thread, when completions wait and none did since the last `fetch` that emptied them.
    #[napi(catch_unwind, constructor)]
    pub fn new(options: NativeChannelOptions, wake: Function<'_, (), ()>) -> Result<Self> {
        let wake = wake.build_threadsafe_function::<()>().weak::<true>().build()?;
        injection_point("constructor");
        let (loops, clock) = IO.get(1)?;
        let handler = Arc::new(Handler {
            completions: Mutex::default(),
            channels: Mutex::default(),
            wake: Mutex::new(Some(wake)),
            awake: AtomicBool::new(false),
            panic: OnceLock::new(),
            submitting: RwLock::default(),
        });
        let limits = Limits { max_frame_bytes: options.max_frame_bytes as usize, ..Limits::default() };
        let tls = options.tls.as_ref().map(|tls| TlsClient::new(tls_options(tls)));
        let tls = tls.transpose().map_err(|error| invalid(&error))?;
        let tunnel = (options.tunnel == Some(true)).then(Arc::default);
        let channel_options = ChannelOptions {
            limits,
            connect_timeout: Duration::from_millis(u64::from(options.connect_timeout_ms)),
            max_pending_requests: options.max_pending_requests as usize,
            max_pending_bytes: options.max_pending_bytes as usize,
            tls: tls.clone(),
            tunnel: tunnel.clone(),
            ..ChannelOptions::default()
        };
        let serialize_type = if options.json_headers { SerializeType::Json } else { SerializeType::RocketMq };
        let channels = Mutex::new(Some(Channels::new(Arc::clone(&handler), loops, clock, channel_options)));
        let encoding = Mutex::new(Encoding { serialize_type, signer: options.credentials.as_ref().map(signer) });
        let compression = Mutex::new(Some(CompressionThreads::get()));
        Ok(Self { handler, channels, compression, templates: Mutex::default(), encoding, tls, tunnel })
    }

    /// The `host:port` through which new connections go, with the option `tunnel`.
    #[napi(catch_unwind)]
    pub fn set_tunnel_entries(&self, addresses: Vec<String>) {
        if let Some(tunnel) = &self.tunnel {
            tunnel.set(addresses);
        }
    }

    /// Signs what is submitted from now on for another user, or the same with another key.
    #[napi(catch_unwind)]
    pub fn set_credentials(&self, credentials: NativeCredentials) {
        self.encoding.lock().signer = Some(signer(&credentials));
    }

    /// Uses these certificates for new connections. If it throws, the previous ones stay in use.
    #[napi(catch_unwind)]
    pub fn set_tls(&self, tls: NativeTls) -> Result<()> {
        let client = self.tls.as_ref().ok_or_else(|| Error::new(Status::InvalidArg, "the channels do not use TLS"))?;
        client.renew(tls_options(&tls)).map_err(|error| invalid(&error))
    }

    /// Whether the next request on the channel opens a new connection.
    #[napi(catch_unwind)]
    pub fn is_idle(&self, channel: u32) -> Result<bool> {
        Ok(self.channel_at(channel)?.is_idle())
    }

    /// The number of the channel to `address`, for `submit`. Connects when first used.
    #[napi(catch_unwind)]
    pub fn channel(&self, address: String) -> Result<u32> {
        let channel = self.channels.lock().as_ref().map(|channels| channels.channel(&address));
        let channel = channel.ok_or_else(|| Error::new(Status::GenericFailure, "the channels are closed"))?;
        let mut known = self.handler.channels.lock();
        let index = known.iter().position(|one| Arc::ptr_eq(one, &channel)).unwrap_or_else(|| {
            known.push(channel);
            known.len() - 1
        });
        Ok(u32::try_from(index).unwrap_or(NONE))
    }

    /// Closes the connection of the channel when it has answered what was submitted; it connects again when it is used again.
    #[napi(catch_unwind)]
    pub fn leave(&self, channel: u32) {
        let channel = self.handler.channels.lock().get(channel as usize).cloned();
        if let Some(channel) = channel {
            channel.leave("it is not needed any more");
        }
    }

    /// Closes the connection of the channel at once; requests in flight fail with `reason`.
    #[napi(catch_unwind)]
    pub fn disconnect(&self, channel: u32, reason: String) {
        let channel = self.handler.channels.lock().get(channel as usize).cloned();
        if let Some(channel) = channel {
            channel.disconnect(&reason);
        }
    }

    /// Registers the constant part of send headers, with the arguments of `compressAsync`; returns its number.
    #[napi(catch_unwind)]
    pub fn send_template(&self, template: NativeSendTemplate, level: i32, producer: u32) -> u32 {
        let mut templates = self.templates.lock();
        templates.push(Arc::new(Template { fields: template, level, producer, queue: SendQueue::default() }));
        u32::try_from(templates.len() - 1).unwrap_or(NONE)
    }

    /// Sends the entries of a batch (`rocketmq_codec::message::sends`): in one frame if the broker takes that and they
    /// are several, and otherwise in Apache's request for each. Each gets a completion with its index.
    #[napi(catch_unwind)]
    pub fn send(
        &self,
        channel: u32,
        template: u32,
        bytes: &[u8],
        token: u32,
        timeout_ms: u32,
        may_share: bool,
    ) -> Result<()> {
        let timeout = Duration::from_millis(timeout_ms.into());
        self.outgoing(channel, template, token, Some(timeout))?.send(bytes, may_share)
    }

    /// Sends the entries of a batch one-way. Returns true if the socket has taken them, and otherwise a completion follows.
    #[napi(catch_unwind)]
    pub fn send_oneway(&self, channel: u32, template: u32, bytes: &[u8], token: u32) -> Result<bool> {
        self.outgoing(channel, template, token, None)?.send_oneway(bytes)
    }

    /// As [`send_oneway`](Self::send_oneway), for the one request that `record` describes.
    #[napi(catch_unwind)]
    pub fn submit_oneway(&self, channel: u32, record: &[u8]) -> Result<bool> {
        if let Some(Record::Invoke { token, template: Some(template), .. }) = Records::new(record).next_record()? {
            return self.outgoing(channel, template, token, None)?.request_oneway(record);
        }
        self.encoding.lock().submit_oneway(&self.channel_at(channel)?, None, record)
    }

    /// Sends what the first `used` bytes of `records` describe, in one write as a rule.
    #[napi(catch_unwind)]
    pub fn submit(&self, channel: u32, records: &[u8], used: u32) -> Result<()> {
        let records =
            records.get(..used as usize).ok_or_else(|| Error::new(Status::InvalidArg, "used is too large"))?;
        let mut result = Ok(());
        self.channel_at(channel)?
            .submit(|submission| result = self.add_all(channel, submission, Records::new(records)));
        result
    }

    /// Copies completions into `into`; returns their bytes, 0 when there are none. More than `into` has: the first needs
    /// that much room.
    #[napi(catch_unwind)]
    pub fn fetch(&self, mut into: Uint8Array) -> Result<u32> {
        let handler = &self.handler;
        let mut completions = handler.completions.lock();
        if let Some(panic) = handler.panic.get() {
            return Err(Error::from_reason(panic.clone()));
        }
        if completions.is_empty() {
            handler.awake.store(false, Ordering::Release);
            return Ok(0);
        }
        // SAFETY: the array belongs to the caller, who is blocked in this very call on the only thread that may touch it.
        let into = unsafe { into.as_mut() };
        Ok(u32::try_from(completions.fetch(into)).unwrap_or(NONE))
    }

    /// The body that a completion named; `null` when it was taken already.
    #[napi(catch_unwind)]
    pub fn take_body(&self, index: u32) -> Option<Buffer> {
        self.handler.completions.lock().take_body(index).map(Buffer::from)
    }

    /// Fails what waits and closes every connection; the failures can be fetched afterwards. `wake` is not called any more
    /// and can be collected.
    #[napi(catch_unwind)]
    pub fn close(&self) {
        if let Some(channels) = self.channels.lock().take() {
            channels.close();
        }
        drop(self.handler.submitting.write());
        self.compression.lock().take();
        self.handler.channels.lock().clear();
        self.handler.wake.lock().take();
    }

    fn channel_at(&self, index: u32) -> Result<Arc<Channel<Handler>>> {
        let channel = self.handler.channels.lock().get(index as usize).cloned();
        channel.ok_or_else(|| Error::new(Status::InvalidArg, "unknown channel"))
    }

    fn template_at(&self, index: u32) -> Result<Arc<Template>> {
        let template = self.templates.lock().get(index as usize).cloned();
        template.ok_or_else(|| Error::new(Status::InvalidArg, "unknown send template"))
    }

    fn outgoing(&self, channel: u32, template: u32, token: u32, timeout: Option<Duration>) -> Result<Outgoing> {
        let (channel, template) = (self.channel_at(channel)?, self.template_at(template)?);
        let (handler, encoding) = (Arc::clone(&self.handler), self.encoding.lock().clone());
        Ok(Outgoing { handler, channel, template, encoding, token, timeout, held: None })
    }

    fn add_all(&self, channel: u32, submission: &mut Submission<'_, Handler>, mut records: Records<'_>) -> Result<()> {
        injection_point("submit");
        let encoding = self.encoding.lock().clone();
        while let Some(record) = records.next_record()? {
            if let Record::Invoke { token, timeout, template: Some(template), bytes, .. } = record
                && !self.template_at(template)?.queue.is_empty()
            {
                self.outgoing(channel, template, token, (token != NONE).then_some(timeout))?.enqueue_request(bytes);
                continue;
            }
            encoding.add(submission, record);
        }
        Ok(())
    }
}

/// How requests are written. One that is queued keeps the credentials with which it was submitted.
#[derive(Clone)]
struct Encoding {
    serialize_type: SerializeType,
    signer: Option<Arc<Signer>>,
}

impl Encoding {
    fn submit_oneway(&self, channel: &Arc<Channel<Handler>>, held: Option<Held>, record: &[u8]) -> Result<bool> {
        let Some(Record::Invoke { token, code, remark, ext, body, .. }) = Records::new(record).next_record()? else {
            return Err(Error::new(Status::InvalidArg, "the record is no request"));
        };
        Ok(channel.submit_oneways(held, Pending::Invoke(token), |out, opaque| {
            let head = Head { flag: FLAG_ONEWAY, remark, ..head(code, opaque) };
            write_frame(out, self.serialize_type, head, self.signer.as_deref(), &ext, body)
        }))
    }

    fn add(&self, submission: &mut Submission<'_, Handler>, record: Record<'_>) {
        let (serialize_type, signer) = (self.serialize_type, self.signer.as_deref());
        match record {
            Record::Invoke { token, timeout, code, remark, ext, body, .. } => {
                let head = |opaque, flag| Head { flag, remark, ..head(code, opaque) };
                if token == NONE {
                    submission.oneway(|out, opaque| {
                        write_frame(out, serialize_type, head(opaque, FLAG_ONEWAY), signer, &ext, body)
                    });
                } else {
                    submission.request(Pending::Invoke(token), timeout, |out, opaque| {
                        write_frame(out, serialize_type, head(opaque, 0), signer, &ext, body)
                    });
                }
            }
            Record::Respond { opaque, code, remark, ext, body } => {
                submission.oneway(|out, _| {
                    // Brokers forward some responses to tools, and 4.x cannot encode a language that it does not know.
                    let head =
                        Head { flag: FLAG_RESPONSE, remark, language: language_code::JAVA, ..head(code, opaque) };
                    // Only requests are signed.
                    write_frame(out, serialize_type, head, None, &ext, body)
                });
            }
            Record::Pull { token, timeout, room_bytes, ext, tags } => {
                let tags = (!tags.is_empty()).then(|| tags.iter().copied().collect::<TagSet>());
                let pull = PendingPull::new(token, tags, room_bytes as usize);
                submission.request(Pending::Pull(pull), timeout, |out, opaque| {
                    write_frame(out, serialize_type, head(request_code::PULL_MESSAGE, opaque), signer, &ext, &[])
                });
            }
        }
    }
}

fn signer(credentials: &NativeCredentials) -> Arc<Signer> {
    Arc::new(Signer::new(&credentials.access_key, &credentials.secret_key, credentials.security_token.as_deref()))
}

fn tls_options(tls: &NativeTls) -> TlsClientOptions<'_> {
    TlsClientOptions {
        authorities: tls.authorities.as_bytes(),
        lenient: tls.lenient,
        certificate: tls.certificate.as_deref().map(str::as_bytes),
        private_key: tls.private_key.as_deref(),
        server_name: tls.server_name.as_deref(),
        verification: match (tls.verify_certificate, tls.verify_name) {
            (true, true) => Verification::Full,
            (true, false) => Verification::NameIgnored,
            (false, _) => Verification::None,
        },
    }
}

fn head(code: i32, opaque: i32) -> Head<'static> {
    // Brokers choose the body format of a reset by the language, and those that do not know ours yet throw
    // (`AdminBrokerProcessor.java#resetOffset`).
    let language = match code {
        request_code::INVOKE_BROKER_TO_RESET_OFFSET => language_code::JAVA,
        _ => language_code::NODE_JS,
    };
    Head { language, ..Head::request(code, opaque) }
}

fn write_frame(
    out: &mut Vec<u8>,
    serialize_type: SerializeType,
    head: Head<'_>,
    signer: Option<&Signer>,
    ext: &[(&str, &str)],
    body: &[u8],
) -> std::result::Result<(), FrameError> {
    let mut frame = FrameWriter::begin(out, serialize_type, head);
    if let Some(signer) = signer {
        frame.sign_with(signer);
    }
    for (key, value) in ext {
        frame.ext_str(key, value);
    }
    frame.begin_body().extend_from_slice(body);
    frame.finish()
}
