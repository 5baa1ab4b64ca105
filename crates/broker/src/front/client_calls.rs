//! Requests to clients that expect a response (`broker/client/net/Broker2Client.java#callClient`). Callers await the
//! response; no thread blocks.

use std::collections::HashMap;
use std::future::poll_fn;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::Duration;

use parking_lot::Mutex;
use rocketmq_broker_core::clients::channel::ClientChannel;
use rocketmq_codec::{Command, FrameError, FrameWriter, Head, SerializeType};
use rocketmq_env::{Clock, Sleep, sleep};
use rocketmq_remoting::Connection;
use tokio::sync::oneshot;

use super::channel::{RemotingChannel, next_opaque};

/// The timeout of a client's response.
pub(crate) const CALL_TIMEOUT: Duration = Duration::from_secs(10);
/// Maximum number of calls in flight.
const MAX_CALLS: usize = 65_536;

/// A client's response.
#[derive(Debug)]
pub(crate) struct ClientResponse {
    pub(crate) code: i32,
    pub(crate) remark: Option<String>,
    pub(crate) ext: Vec<(String, String)>,
    pub(crate) body: Vec<u8>,
}

/// Why there is no response.
#[derive(Debug, thiserror::Error)]
pub(crate) enum CallError {
    #[error("the client did not respond within {} ms", .0.as_millis())]
    TimedOut(Duration),
    #[error("the connection of the client ended")]
    Disconnected,
    #[error("the client does not read what it is sent, or too many calls wait for clients")]
    Overload,
    #[error("the call cannot be sent: {0}")]
    NotSent(#[from] FrameError),
}

#[derive(Debug)]
struct Waiting {
    connection_id: u64,
    answer: oneshot::Sender<ClientResponse>,
}

/// The calls in flight, by opaque.
#[derive(Debug)]
pub(crate) struct ClientCalls {
    waiting: Mutex<HashMap<i32, Waiting>>,
    clock: Arc<dyn Clock>,
}

impl ClientCalls {
    pub(crate) fn new(clock: &Arc<dyn Clock>) -> Self {
        Self { waiting: Mutex::default(), clock: Arc::clone(clock) }
    }

    /// Passes a response to its caller. A late one is dropped.
    pub(crate) fn answered(&self, connection: &Connection, answer: &Command<'_>) {
        let mut calls = self.waiting.lock();
        if calls.get(&answer.opaque).is_none_or(|call| call.connection_id != connection.id()) {
            return;
        }
        let waiting = calls.remove(&answer.opaque);
        drop(calls);
        if let Some(waiting) = waiting {
            // The caller may have given up just now.
            let _ = waiting.answer.send(ClientResponse {
                code: answer.code,
                remark: answer.remark.as_deref().map(str::to_owned),
                ext: answer.ext.iter().map(|(key, value)| (key.to_owned(), value.to_owned())).collect(),
                body: answer.body.to_vec(),
            });
        }
    }

    /// Fails the calls to a closed connection.
    pub(crate) fn disconnected(&self, connection: &Connection) {
        self.waiting.lock().retain(|_, call| call.connection_id != connection.id());
    }
}

/// A call that was sent.
#[derive(Debug)]
pub(crate) struct ClientCall {
    calls: Arc<ClientCalls>,
    opaque: i32,
    answer: oneshot::Receiver<ClientResponse>,
    limit: Duration,
    timeout: Sleep,
}

impl ClientCall {
    /// Waits for the response.
    pub(crate) async fn answer(mut self) -> Result<ClientResponse, CallError> {
        poll_fn(|context| self.poll_answer(context)).await
    }

    /// As [`answer`](Self::answer), for a task that waits for many calls.
    pub(crate) fn poll_answer(&mut self, context: &mut Context<'_>) -> Poll<Result<ClientResponse, CallError>> {
        // A response that has arrived wins over the timeout, however late this is polled.
        if let Poll::Ready(answer) = Pin::new(&mut self.answer).poll(context) {
            return Poll::Ready(answer.map_err(|_dropped| CallError::Disconnected));
        }
        Pin::new(&mut self.timeout).poll(context).map(|()| Err(CallError::TimedOut(self.limit)))
    }
}

impl Drop for ClientCall {
    fn drop(&mut self) {
        self.calls.waiting.lock().remove(&self.opaque);
    }
}

impl ClientCalls {
    /// Sends a request to a client, with what `fill` adds. It has to respond within `limit`.
    pub(crate) fn call(
        self: &Arc<Self>,
        client: &dyn ClientChannel,
        limit: Duration,
        code: i32,
        fill: impl FnOnce(&mut FrameWriter<'_>),
    ) -> Result<ClientCall, CallError> {
        let connection = RemotingChannel::connection_of(client).ok_or(CallError::Disconnected)?;
        let opaque = next_opaque();
        let mut request = Vec::new();
        let mut frame = FrameWriter::begin(&mut request, SerializeType::Json, Head::request(code, opaque));
        fill(&mut frame);
        frame.finish()?;
        let (sender, answer) = oneshot::channel();
        {
            let mut calls = self.waiting.lock();
            if calls.len() >= MAX_CALLS || client.is_congested() {
                return Err(CallError::Overload);
            }
            calls.insert(opaque, Waiting { connection_id: client.id(), answer: sender });
        }
        let timeout = sleep(&self.clock, limit);
        let call = ClientCall { calls: Arc::clone(self), opaque, answer, limit, timeout };
        connection.send_coalesced(&request);
        // If the connection closed before the call was registered, no disconnect will fail it.
        if client.is_open() { Ok(call) } else { Err(CallError::Disconnected) }
    }
}
