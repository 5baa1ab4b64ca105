//! The client's channels as JavaScript drives them: submissions in, completions out, one wake-up a batch.

mod batch;
mod encoding;
mod handler;

use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use napi::bindgen_prelude::{Buffer, Function, Uint8Array};
use napi::{Error, Result, Status};
use napi_derive::napi;
use parking_lot::Mutex;
use rocketmq_codec::message::sends::Entries;
use rocketmq_codec::{SerializeType, Signer, language_code};
use rocketmq_env::panics::injection_point;
use rocketmq_remoting::{
    Channel, ChannelOptions, Channels, Limits, Submission, Subqueue, Terms, TlsClient, TlsClientOptions, TunnelEntries,
    Verification,
};

use self::batch::{Batch, Compression, Template};
use self::encoding::Encoding;
use self::handler::{Handler, Kind};
use crate::compression_threads::CompressionThreads;
use crate::failure::invalid;
use crate::guard::guard_finalizer;
use crate::sends::NativeSendTemplate;
use crate::shared_buffers::MaybeShared;
use crate::submission::{Envelope, NONE};
use crate::threads::SharedThreads;

/// Limits of a client's channels, and how they connect.
#[napi(object)]
pub struct NativeChannelOptions {
    pub connect_timeout_ms: u32,
    pub json_headers: bool,
    pub max_frame_bytes: u32,
    pub max_pending_requests: u32,
    pub max_pending_bytes: u32,
    /// A connection without a sign of life for this long is checked before it gets more requests.
    pub max_quiet_ms: Option<u32>,
    pub tls: Option<NativeTls>,
    pub credentials: Option<NativeCredentials>,
    /// Every connection goes through one of the addresses of `setTunnelEntries`.
    pub tunnel: Option<bool>,
    /// Servers are asked to compress the connections.
    pub wire_compression: Option<bool>,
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

/// The channels of one client.
#[napi(custom_finalize)]
pub struct NativeChannels {
    handler: Arc<Handler>,
    /// `None` once they are closed, so that the threads end with the last client, and not when this is collected.
    channels: Mutex<Option<Channels<Handler>>>,
    /// Keeps those threads between batches, until the channels are closed.
    compression: Mutex<Option<Arc<CompressionThreads>>>,
    templates: Mutex<Vec<Arc<Template>>>,
    tls: Option<TlsClient>,
    tunnel: Option<Arc<TunnelEntries>>,
}

guard_finalizer!(NativeChannels);

/// A worker thread may end without closing its client. The handler and its channels refer to each other, so they would
/// stay in memory with all the records that wait there.
impl Drop for NativeChannels {
    fn drop(&mut self) {
        self.close();
    }
}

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
        let serialize_type = if options.json_headers { SerializeType::Json } else { SerializeType::RocketMq };
        let signer = options.credentials.as_ref().map(signer);
        let handler = Arc::new(Handler {
            completions: Mutex::default(),
            channels: Mutex::default(),
            wake: Mutex::new(Some(wake)),
            awake: AtomicBool::new(false),
            panic: OnceLock::new(),
            encoding: Mutex::new(Encoding { serialize_type, signer, language: language_code::NODE_JS }),
            name_servers: Mutex::default(),
            foreign_servers: Mutex::default(),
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
            max_quiet: options.max_quiet_ms.map(|ms| Duration::from_millis(ms.into())),
            tls: tls.clone(),
            tunnel: tunnel.clone(),
            wants_compression: options.wire_compression == Some(true),
            ..ChannelOptions::default()
        };
        let channels = Mutex::new(Some(Channels::new(Arc::clone(&handler), loops, clock, channel_options)));
        let compression = Mutex::new(Some(CompressionThreads::get()));
        Ok(Self { handler, channels, compression, templates: Mutex::default(), tls, tunnel })
    }

    /// The `host:port` through which new connections go, with the option `tunnel`.
    #[napi(catch_unwind)]
    pub fn set_tunnel_entries(&self, addresses: Vec<String>) {
        if let Some(tunnel) = &self.tunnel {
            tunnel.set(addresses);
        }
    }

    /// What is submitted for these addresses from now on names the language `OTHER` instead of `NODE_JS`.
    #[napi(catch_unwind)]
    pub fn set_foreign_servers(&self, addresses: Vec<String>) {
        *self.handler.foreign_servers.lock() = addresses.into_iter().collect();
    }

    /// Signs what is submitted from now on for another user, or the same with another key.
    #[napi(catch_unwind)]
    pub fn set_credentials(&self, credentials: NativeCredentials) {
        self.handler.encoding.lock().signer = Some(signer(&credentials));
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
        templates.push(Arc::new(Template { fields: template, level, producer }));
        u32::try_from(templates.len() - 1).unwrap_or(NONE)
    }

    /// Sends the entries of a batch (`rocketmq_codec::message::sends`): in one frame if the broker takes that and they
    /// are several, and otherwise in Apache's request for each. Each gets a completion with its index.
    #[napi(catch_unwind)]
    #[allow(clippy::too_many_arguments, reason = "an object would be built and read for each batch")]
    pub fn send(
        &self,
        channel: u32,
        template: u32,
        bytes: &[u8],
        token: u32,
        timeout_ms: u32,
        may_share: bool,
        is_patient: bool,
    ) -> Result<()> {
        injection_point("submit");
        let timeout = Some(Duration::from_millis(timeout_ms.into()));
        let terms = Terms { timeout, is_patient, key: Some(token), ..in_subqueue_of(template) };
        let (channel, template) = (self.channel_at(channel)?, self.template_at(template)?);
        let entries = Entries::submitted(bytes).map_err(|error| invalid(&error))?;
        let batch = Batch::new(Arc::clone(&template), entries.len(), may_share);
        let request = self.handler.request(channel.address(), token, Kind::Batch(batch));
        if !entries.needs_compression() {
            channel.submit(|submission| submission.add(request, terms, bytes));
            return Ok(());
        }
        let Some(ticket) = channel.hold(request, terms) else { return Ok(()) };
        Compression { handler: Arc::clone(&self.handler), channel, ticket, template }.start(bytes)
    }

    /// Fails an entry of the request with this token, or all of it, if that is still queued.
    #[napi(catch_unwind)]
    pub fn withdraw(&self, channel: u32, token: u32, entry: u32) -> Result<()> {
        self.channel_at(channel)?.withdraw(token, |request, failure| self.handler.withdraw(request, entry, &failure));
        Ok(())
    }

    /// Sends a patient request without an effect, behind the sends with this template.
    #[napi(catch_unwind)]
    pub fn probe(&self, channel: u32, template: u32, token: u32, timeout_ms: u32) -> Result<()> {
        let timeout = Some(Duration::from_millis(timeout_ms.into()));
        let terms = Terms { timeout, is_patient: true, is_probe: true, ..in_subqueue_of(template) };
        let channel = self.channel_at(channel)?;
        let request = self.handler.request(channel.address(), token, Kind::Probe);
        channel.submit(|submission| submission.add(request, terms, &[]));
        Ok(())
    }

    /// Sends the entries of a batch one-way. Returns true if the socket has taken them, and otherwise a completion follows.
    #[napi(catch_unwind)]
    pub fn send_oneway(&self, channel: u32, template: u32, bytes: &[u8], token: u32) -> Result<bool> {
        let channel = self.channel_at(channel)?;
        let request = self.handler.request(channel.address(), token, Kind::OnewayBatch(self.template_at(template)?));
        Ok(channel.submit_oneway(request, in_subqueue_of(template), bytes))
    }

    /// As [`send_oneway`](Self::send_oneway), for the one request that `record` describes.
    #[napi(catch_unwind)]
    pub fn submit_oneway(&self, channel: u32, record: &[u8]) -> Result<bool> {
        let Envelope { token, terms, bytes, .. } = Envelope::first_of(record)?;
        let channel = self.channel_at(channel)?;
        Ok(channel.submit_oneway(self.handler.request(channel.address(), token, Kind::Record), terms, bytes))
    }

    /// Sends what the first `used` bytes of `records` describe, in one write as a rule.
    #[napi(catch_unwind)]
    pub fn submit(&self, channel: u32, records: &[u8], used: u32) -> Result<()> {
        let records =
            records.get(..used as usize).ok_or_else(|| Error::new(Status::InvalidArg, "used is too large"))?;
        injection_point("submit");
        let (channel, mut result) = (self.channel_at(channel)?, Ok(()));
        channel.submit(|submission| result = self.add_all(channel.address(), submission, records));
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

    /// The body that a completion named; `null` when it was taken already. It is a `SharedArrayBuffer` if all of those
    /// from the addon then have at most `shared_limit_bytes`.
    #[napi(catch_unwind, ts_return_type = "Buffer | SharedArrayBuffer | null")]
    pub fn take_body(&self, index: u32, shared_limit_bytes: Option<u32>) -> Option<MaybeShared> {
        let bytes = self.handler.completions.lock().take_body(index)?;
        Some(MaybeShared { bytes, limit_bytes: shared_limit_bytes.unwrap_or_default() as usize })
    }

    /// Fails what waits and closes every connection; the failures can be fetched afterwards. `wake` is not called any more
    /// and can be collected.
    #[napi(catch_unwind)]
    pub fn close(&self) {
        if let Some(channels) = self.channels.lock().take() {
            channels.close();
        }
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

    fn add_all(&self, address: &str, submission: &mut Submission<'_, Handler>, mut records: &[u8]) -> Result<()> {
        while !records.is_empty() {
            let Envelope { token, terms, is_for_name_server, bytes } = Envelope::first_of(records)?;
            if is_for_name_server {
                self.handler.name_servers.lock().insert(address.to_owned());
            }
            submission.add(self.handler.request(address, token, Kind::Record), terms, bytes);
            records = &records[bytes.len()..];
        }
        Ok(())
    }
}

fn in_subqueue_of(template: u32) -> Terms {
    Terms { subqueue: Subqueue::Bulk(template), ..Terms::default() }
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
