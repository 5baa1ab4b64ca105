//! Requests as futures, for the server's own calls: a broker to its name servers.

use std::sync::Arc;
use std::time::Duration;

use rocketmq_auth::Credentials;
use rocketmq_codec::{
    Command, EncodeHeader, FLAG_ONEWAY, FrameError, FrameWriter, Head, SerializeType, Signer, response_code,
};
use rocketmq_env::Clock;
use tokio::sync::{oneshot, watch};

use crate::channel::Channel;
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

#[derive(Debug, Default)]
struct WakeFutures {
    closings: watch::Sender<()>,
}

impl ChannelHandler for WakeFutures {
    type Pending = Waiter;

    const SKIPS_PAUSES: bool = true;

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
    signer: Option<Signer>,
}

impl Client {
    /// A client without connections; they are opened on first use.
    pub fn new(loops: Arc<EventLoops>, clock: Arc<dyn Clock>, options: ChannelOptions) -> Self {
        Self { channels: Channels::new(Arc::default(), loops, clock, options), signer: None }
    }

    /// Signs all requests with these credentials, if there are any.
    #[must_use]
    pub fn with_credentials(mut self, credentials: Option<&Credentials>) -> Self {
        self.signer = credentials.map(|user| Signer::new(&user.access_key, user.secret_key.expose(), None));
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
        self.channels.channel(address).submit(|submission| {
            submission
                .request(waiter, timeout, |out, opaque| self.encode(out, Head::request(code, opaque), header, body));
        });
        answer.await.unwrap_or_else(|_| Err(Failure::new(FailureKind::Closed, address, "the client was shut down")))
    }

    /// Sends a request that gets no response. It is lost if the server cannot be reached.
    pub fn oneway(&self, address: &str, code: i32, header: &impl EncodeHeader, body: &[u8]) {
        self.channels.channel(address).submit(|submission| {
            submission.oneway(|out, opaque| {
                self.encode(out, Head { flag: FLAG_ONEWAY, ..Head::request(code, opaque) }, header, body)
            });
        });
    }

    /// Appends a request to `out`, signed if this client has credentials.
    pub fn encode(
        &self,
        out: &mut Vec<u8>,
        head: Head<'_>,
        header: &impl EncodeHeader,
        body: &[u8],
    ) -> Result<(), FrameError> {
        let mut frame = FrameWriter::begin(out, SerializeType::Json, head);
        if let Some(signer) = &self.signer {
            frame.sign_with(signer);
        }
        frame.header(header);
        frame.begin_body().extend_from_slice(body);
        frame.finish()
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
