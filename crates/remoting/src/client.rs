//! Requests as futures, for the server's own calls: a broker to its name servers.

use std::sync::Arc;
use std::time::Duration;

use rocketmq_auth::Credentials;
use rocketmq_codec::{
    Command, EncodeHeader, FLAG_ONEWAY, FrameError, FrameWriter, Head, SerializeType, Signer, response_code,
};
use rocketmq_env::Clock;
use tokio::sync::{oneshot, watch};

use crate::channel::{Channel, Frames, Terms};
use crate::channel_handler::{ChannelHandler, ChannelOptions, Failure, FailureKind};
use crate::channels::Channels;
use crate::connection::Connection;
use crate::event_loops::EventLoops;
use crate::reply::{Refusal, Responder};

/// A response that owns its bytes.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct OwnedCommand {
    /// Response code.
    pub code: i32,
    /// Version of the peer.
    pub version: i32,
    /// Usually the error message.
    pub remark: Option<String>,
    /// Header fields.
    pub ext: Vec<(String, String)>,
    /// Body, empty when there is none.
    pub body: Vec<u8>,
}

impl OwnedCommand {
    /// Copies a command out of its buffer.
    pub fn from_command(command: &Command<'_>) -> Self {
        Self {
            code: command.code,
            version: command.version,
            remark: command.remark.as_deref().map(str::to_owned),
            ext: command.ext.iter().map(|(key, value)| (key.to_owned(), value.to_owned())).collect(),
            body: command.body.to_vec(),
        }
    }

    /// The value of a header field.
    pub fn ext_field(&self, name: &str) -> Option<&str> {
        self.ext.iter().find(|(key, _)| key == name).map(|(_, value)| value.as_str())
    }
}

type Waiter = oneshot::Sender<Result<OwnedCommand, Failure>>;

/// A request without its body.
struct Request {
    /// A frame with its code, flag and fields, which outlives the caller's header.
    draft: Vec<u8>,
    signer: Option<Arc<Signer>>,
    /// `None` if it is one-way.
    waiter: Option<Waiter>,
}

/// The fields of a decoded frame, as a header.
struct FieldsOf<'a>(&'a Command<'a>);

impl EncodeHeader for FieldsOf<'_> {
    fn encode(&self, frame: &mut FrameWriter<'_>) {
        for (key, value) in self.0.ext.iter() {
            frame.ext_str(key, value);
        }
    }
}

#[derive(Debug, Default)]
struct WakeFutures {
    closings: watch::Sender<()>,
}

impl ChannelHandler for WakeFutures {
    type Request = Request;
    type Pending = Waiter;

    const SKIPS_PAUSES: bool = true;

    fn frame(&self, Request { draft, signer, waiter }: Request, body: &[u8], frames: &mut Frames<'_, Self>) {
        let write = |out: &mut Vec<u8>, opaque| {
            let draft = Command::decode(&draft)?;
            let head = Head { flag: draft.flag, ..Head::request(draft.code, opaque) };
            encode(out, head, signer.as_deref(), &FieldsOf(&draft), body)
        };
        match waiter {
            Some(waiter) => frames.request(waiter, write),
            None => frames.oneways(None, write),
        }
    }

    fn not_sent(&self, request: Request, failure: Failure) {
        if let Some(waiter) = request.waiter {
            self.failed(waiter, failure);
        }
    }

    fn completed(&self, waiter: Waiter, response: &Command<'_>) {
        // The future may have been dropped; the response is then discarded.
        let _ = waiter.send(Ok(OwnedCommand::from_command(response)));
    }

    fn failed(&self, waiter: Waiter, failure: Failure) {
        let _ = waiter.send(Err(failure));
    }

    fn requested(&self, _: &Arc<Channel<Self>>, connection: &Arc<Connection>, request: &Command<'_>) {
        let remark = "a server takes no requests on the connections it made itself";
        Responder::of(connection, request).refuse(&Refusal::new(response_code::REQUEST_CODE_NOT_SUPPORTED, remark));
    }

    fn closed(&self, _: &str, _: &str) {
        self.closings.send_replace(());
    }
}

/// Calls other servers.
pub struct Client {
    channels: Channels<WakeFutures>,
    signer: Option<Arc<Signer>>,
}

impl Client {
    /// A client without connections; they are opened on first use.
    pub fn new(loops: Arc<EventLoops>, clock: Arc<dyn Clock>, options: ChannelOptions) -> Self {
        Self { channels: Channels::new(Arc::default(), loops, clock, options), signer: None }
    }

    /// Signs all requests with these credentials, if there are any.
    #[must_use]
    pub fn with_credentials(mut self, credentials: Option<&Credentials>) -> Self {
        self.signer = credentials.map(|user| Signer::new(&user.access_key, user.secret_key.expose(), None).into());
        self
    }

    /// Sends a request to `address` (`host:port`) and waits for the response, whatever its code.
    pub async fn invoke(
        &self,
        address: &str,
        code: i32,
        header: &impl EncodeHeader,
        body: &[u8],
        timeout: Duration,
    ) -> Result<OwnedCommand, Failure> {
        let (waiter, answer) = oneshot::channel();
        let request = self.request(Head::request(code, 0), header, Some(waiter));
        let request = request.map_err(|error| Failure::unsendable(address, &error))?;
        let terms = Terms { timeout: Some(timeout), ..Terms::default() };
        self.channels.channel(address).submit(|submission| submission.add(request, terms, body));
        answer.await.unwrap_or_else(|_| Err(Failure::new(FailureKind::Closed, address, "the client was shut down")))
    }

    /// Sends a request that gets no response. It is lost if the server cannot be reached.
    pub fn oneway(&self, address: &str, code: i32, header: &impl EncodeHeader, body: &[u8]) {
        if let Ok(request) = self.request(Head { flag: FLAG_ONEWAY, ..Head::request(code, 0) }, header, None) {
            self.channels.channel(address).submit(|submission| submission.add(request, Terms::default(), body));
        }
    }

    fn request(
        &self,
        head: Head<'_>,
        header: &impl EncodeHeader,
        waiter: Option<Waiter>,
    ) -> Result<Request, FrameError> {
        let mut draft = Vec::new();
        encode(&mut draft, head, None, header, &[])?;
        Ok(Request { draft, signer: self.signer.clone(), waiter })
    }

    /// Appends a request to `out`, signed if this client has credentials.
    pub fn encode(
        &self,
        out: &mut Vec<u8>,
        head: Head<'_>,
        header: &impl EncodeHeader,
        body: &[u8],
    ) -> Result<(), FrameError> {
        encode(out, head, self.signer.as_deref(), header, body)
    }

    /// Changes whenever one of its connections closes.
    pub fn closings(&self) -> watch::Receiver<()> {
        self.channels.handler().closings.subscribe()
    }

    /// Fails pending requests and closes every connection.
    pub fn close(&self) {
        self.channels.close();
    }
}

fn encode(
    out: &mut Vec<u8>,
    head: Head<'_>,
    signer: Option<&Signer>,
    header: &impl EncodeHeader,
    body: &[u8],
) -> Result<(), FrameError> {
    let mut frame = FrameWriter::begin(out, SerializeType::Json, head);
    if let Some(signer) = signer {
        frame.sign_with(signer);
    }
    frame.header(header);
    frame.begin_body().extend_from_slice(body);
    frame.finish()
}
