//! One client's connection to the master.

use std::collections::HashMap;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;
use std::{fmt, mem};

use parking_lot::Mutex;
use rocketmq_codec::{
    Command, FrameWriter, Head, MAX_FRAME_BYTES, Refusal, SerializeType, frame_length, request_code, response_code,
};
use rocketmq_env::sleep;
use rocketmq_remoting::reply::Handled;
use rocketmq_remoting::task::spawn;
use rocketmq_remoting::{ByteStream, Connection};
use tokio::sync::Notify;

use super::oneways::RefusedOneways;
use crate::cluster::master_location::{MasterLocation, PATIENCE};
use crate::outgoing::Outgoing;

pub(super) const CLIENT_FIELD: &str = "client";
/// Above this many unsent bytes or open requests the client is not read, and above as many unread bytes the master is not.
const MAX_BYTES: usize = 4 * 1024 * 1024;
const MAX_REQUESTS: usize = 65_536;
/// How long the last responses may take once the master has changed or the client has gone.
const CLOSE_GRACE: Duration = Duration::from_secs(1);
/// A master that owes responses and sends nothing for this long, or at most twice as long, is given up.
const MAX_SILENCE: Duration = Duration::from_secs(15);

type Attempt<T = ()> = Result<T, Box<dyn std::error::Error + Send + Sync>>;

/// Dropping it closes the connection, after what was pushed is sent.
pub(super) struct Link(Arc<Shared>);

struct Shared {
    address: Arc<str>,
    broker_name: String,
    client: Arc<Connection>,
    master: Arc<MasterLocation>,
    refused_oneways: Arc<RefusedOneways>,
    state: Mutex<State>,
    pushed: Notify,
    dropped: Notify,
}

#[derive(Default)]
struct State {
    unsent: Vec<u8>,
    /// By opaque.
    open: HashMap<i32, Request>,
    /// Those of them that are no long polls.
    due: usize,
    /// Why it has ended.
    failure: Option<Refusal>,
}

struct Request {
    serialize_type: SerializeType,
    is_long_poll: bool,
}

impl Link {
    pub(super) fn open(
        client: &Arc<Connection>,
        broker_name: &str,
        address: Arc<str>,
        master: &Arc<MasterLocation>,
        refused_oneways: &Arc<RefusedOneways>,
        outgoing: &Arc<Outgoing>,
    ) -> Self {
        let shared = Arc::new(Shared {
            address,
            broker_name: broker_name.to_owned(),
            client: Arc::clone(client),
            master: Arc::clone(master),
            refused_oneways: Arc::clone(refused_oneways),
            state: Mutex::default(),
            pushed: Notify::new(),
            dropped: Notify::new(),
        });
        // On the client's event loop, so that the two never contend.
        spawn(Arc::clone(&shared).run(Arc::clone(outgoing)));
        Self(shared)
    }

    pub(super) fn leads_to(&self, address: &str) -> bool {
        *self.0.address == *address && self.0.state.lock().failure.is_none()
    }

    pub(super) fn has_room(&self) -> bool {
        let state = self.0.state.lock();
        state.unsent.len() < MAX_BYTES && state.open.len() < MAX_REQUESTS
    }

    pub(super) fn awaits_responses(&self) -> bool {
        !self.0.state.lock().is_settled()
    }

    pub(super) fn push(&self, request: &Command<'_>, frame: &[u8]) -> Handled {
        let mut state = self.0.state.lock();
        if let Some(failure) = &state.failure {
            return Err(failure.clone());
        }
        if !request.is_oneway() {
            let is_long_poll = matches!(request.code, request_code::POP_MESSAGE | request_code::NOTIFICATION);
            self.0.close_request(&mut state, request.opaque);
            state.open.insert(request.opaque, Request { serialize_type: request.serialize_type, is_long_poll });
            state.due += usize::from(!is_long_poll);
            self.0.master.forwarded.fetch_add(usize::from(!is_long_poll), Ordering::AcqRel);
        }
        if state.unsent.is_empty() {
            self.0.pushed.notify_one();
        }
        state.unsent.extend_from_slice(frame);
        Ok(())
    }
}

impl Drop for Link {
    fn drop(&mut self) {
        self.0.dropped.notify_one();
    }
}

impl fmt::Debug for Link {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("Link").field(&self.0.address).finish()
    }
}

impl State {
    fn is_settled(&self) -> bool {
        self.due == 0 && self.unsent.is_empty()
    }
}

impl Shared {
    async fn run(self: Arc<Self>, outgoing: Arc<Outgoing>) {
        let relayed = async {
            let mut stream = tokio::select! {
                stream = self.connect(&outgoing) => stream?,
                () = sleep(self.master.connection_clock(), PATIENCE) => return Err("it did not respond".into()),
            };
            tokio::select! {
                failed = self.relay(&mut stream, false) => return failed,
                () = self.master.has_left(&self.address) => {}
                () = self.dropped.notified() => {}
            }
            tokio::select! {
                settled = self.relay(&mut stream, true) => settled,
                () = sleep(self.master.connection_clock(), CLOSE_GRACE) => Ok(()),
            }
        };
        let cause = relayed.await.err().map_or_else(|| "it is no longer the master".to_owned(), |why| why.to_string());
        self.fail(&cause);
    }

    async fn connect(&self, outgoing: &Outgoing) -> Attempt<ByteStream> {
        let mut stream =
            ByteStream::connect_checked(&self.address, outgoing.tls.as_ref(), outgoing.wants_compression).await?;
        stream.charge_to(&self.client)?;
        let head = Head::request(request_code::FORWARD_FOR_CLIENT, 0);
        let mut greeting = FrameWriter::begin(&mut stream.output, SerializeType::Json, head);
        if let Some(signer) = &outgoing.signer {
            greeting.sign_with(signer);
        }
        greeting.ext_str(CLIENT_FIELD, &self.client.peer().to_string());
        greeting.finish()?;
        // Nothing is sent before the response, or the master might take it for this node's own request.
        loop {
            let Some((response, length)) = first_frame(&stream.input)? else {
                stream.exchange().await?;
                continue;
            };
            if stream.take_verdict(&response)? {
                stream.input.drain(..length);
                continue;
            }
            if response.code != response_code::SUCCESS {
                return Err(format!("it refused this node: {}", response.remark.unwrap_or_default()).into());
            }
            stream.input.drain(..length);
            if stream.is_input_compressed() {
                stream.start_compression();
            }
            // The size of a read.
            stream.input.reserve(64 * 1024);
            return Ok(stream);
        }
    }

    /// Moves requests and responses until that fails, or until none is due. Cancel safe.
    async fn relay(&self, stream: &mut ByteStream, ends_when_settled: bool) -> Attempt {
        let (mut watchdog, mut is_silent) = (sleep(self.master.connection_clock(), MAX_SILENCE), false);
        loop {
            if !stream.is_sending() {
                let mut state = self.state.lock();
                if ends_when_settled && state.is_settled() {
                    return Ok(());
                }
                mem::swap(&mut state.unsent, &mut stream.output);
            }
            while (self.client.outbound_bytes() > MAX_BYTES || self.client.exceeds_share()) && self.client.is_open() {
                self.master.pause().await;
            }
            tokio::select! {
                biased;
                () = self.pushed.notified() => {}
                exchanged = stream.exchange() => exchanged?,
                () = &mut watchdog => {
                    if is_silent {
                        return Err(format!("it was silent for {} s", MAX_SILENCE.as_secs()).into());
                    }
                    is_silent = self.state.lock().due > 0 || stream.is_sending();
                    watchdog = sleep(self.master.connection_clock(), MAX_SILENCE);
                }
            }
            is_silent &= stream.input.is_empty();
            self.pass_on(&mut stream.input)?;
        }
    }

    /// Gives the client the complete frames of `input`.
    fn pass_on(&self, input: &mut Vec<u8>) -> Attempt {
        let (mut state, mut end) = (self.state.lock(), 0);
        let read = loop {
            match first_frame(&input[end..]) {
                Ok(Some((frame, length))) => {
                    if frame.is_response() {
                        self.close_request(&mut state, frame.opaque);
                    }
                    end += length;
                }
                other => break other.map(drop),
            }
        };
        self.client.send(&input[..end]);
        input.drain(..end);
        read
    }

    fn close_request(&self, state: &mut State, opaque: i32) {
        if state.open.remove(&opaque).is_some_and(|request| !request.is_long_poll) {
            state.due -= 1;
            self.master.forwarded.fetch_sub(1, Ordering::AcqRel);
        }
    }

    /// Refuses all that is open, with a code that clients retry.
    fn fail(&self, cause: &str) {
        let Self { broker_name, address, .. } = self;
        let remark = format!(
            "this replica of broker {broker_name} could not forward the request to its master at {address}: {cause}; \
             fetch the route again"
        );
        let refusal = Refusal::not_master(remark);
        let ended = State { failure: Some(refusal.clone()), ..State::default() };
        let State { unsent, open, due, .. } = mem::replace(&mut *self.state.lock(), ended);
        let mut refusals = Vec::new();
        open.iter().for_each(|(opaque, request)| refusal.write(&mut refusals, request.serialize_type, *opaque));
        self.client.send(&refusals);
        self.master.forwarded.fetch_sub(due, Ordering::AcqRel);
        let mut rest = &unsent[..];
        while let Ok(Some((request, length))) = first_frame(rest) {
            if request.is_oneway() {
                self.refused_oneways.note_request(&self.client, &request, &refusal);
            }
            rest = &rest[length..];
        }
    }
}

/// The first frame and its length, if it is complete.
fn first_frame(bytes: &[u8]) -> Attempt<Option<(Command<'_>, usize)>> {
    let frame = frame_length(bytes, MAX_FRAME_BYTES)?.and_then(|length| bytes.get(..length));
    Ok(frame.map(Command::decode).transpose()?.zip(frame.map(<[u8]>::len)))
}
