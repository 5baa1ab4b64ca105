//! Clients that requested a topic that does not exist yet, and are notified as soon as it does. Apache's name server
//! has no such feature: its clients poll every 30 s.

use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;

use rocketmq_codec::header::GetRouteInfoRequestHeader;
use rocketmq_codec::{FLAG_ONEWAY, FrameWriter, Head, SerializeType, request_code};
use rocketmq_remoting::Connection;

/// Limits on the number of remembered requests and on name length. Clients beyond them are not notified and must poll.
const MAX_AWAITED: usize = 10_000;
const MAX_TOPIC_BYTES: usize = 255;
/// A client that needs a topic asks for it again at each poll. One that has stopped asking may stay connected for ever.
const MAX_WAIT: Duration = Duration::from_secs(600);

/// By the id of their connection.
type Clients = HashMap<u64, Waiting>;

#[derive(Debug)]
pub(crate) struct Waiting {
    connection: Arc<Connection>,
    /// The running time of its last request.
    asked_at: Duration,
}

/// The clients that wait for a topic.
#[derive(Debug, Default)]
pub(crate) struct AwaitedTopics {
    waiting: HashMap<String, Clients>,
    count: usize,
    appeared: Vec<(String, Clients)>,
}

impl AwaitedTopics {
    /// Registers a client for a topic's notification.
    pub(crate) fn add(&mut self, topic: &str, client: &Arc<Connection>, now: Duration) {
        if self.count >= MAX_AWAITED || topic.len() > MAX_TOPIC_BYTES {
            return;
        }
        let clients = self.waiting.entry(topic.to_owned()).or_default();
        let waiting = Waiting { connection: Arc::clone(client), asked_at: now };
        self.count += usize::from(clients.insert(client.id(), waiting).is_none());
    }

    /// A client is gone.
    pub(crate) fn forget(&mut self, connection_id: u64) {
        self.waiting.retain(|_, clients| {
            self.count -= usize::from(clients.remove(&connection_id).is_some());
            !clients.is_empty()
        });
    }

    /// Forgets the requests that have not been repeated.
    pub(crate) fn expire(&mut self, now: Duration) {
        self.waiting.retain(|_, clients| {
            self.count -= clients.extract_if(|_, waiting| waiting.asked_at + MAX_WAIT < now).count();
            !clients.is_empty()
        });
    }

    /// A topic has queues.
    pub(crate) fn appeared(&mut self, topic: &str) {
        if let Some(appeared) = self.waiting.remove_entry(topic) {
            self.count -= appeared.1.len();
            self.appeared.push(appeared);
        }
    }

    /// The topics that have appeared since the last call, with their waiting clients.
    pub(crate) fn take_appeared(&mut self) -> Vec<(String, Clients)> {
        std::mem::take(&mut self.appeared)
    }
}

/// Sends the waiting clients a oneway request: they can fetch the topic's route (105) now.
pub(crate) fn tell(topics: Vec<(String, Clients)>) {
    let mut frame_bytes = Vec::new();
    for (topic, clients) in topics {
        frame_bytes.clear();
        let head = Head { flag: FLAG_ONEWAY, ..Head::request(request_code::GET_ROUTEINFO_BY_TOPIC, 0) };
        let mut frame = FrameWriter::begin(&mut frame_bytes, SerializeType::Json, head);
        frame.header(&GetRouteInfoRequestHeader { topic: topic.into(), accept_standard_json_only: None });
        if frame.finish().is_ok() {
            for client in clients.values() {
                client.connection.send(&frame_bytes);
            }
        }
    }
}
