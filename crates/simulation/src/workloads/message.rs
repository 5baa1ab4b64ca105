//! A message to send. Its body is its name, padded with spaces so that log files fill up.

use std::collections::BTreeSet;
use std::fmt::Display;
use std::sync::atomic::{AtomicU64, Ordering};

use rocketmq_codec::message::properties::{self, name};
use rocketmq_codec::message::sends::{Entry, Stored};
use rocketmq_codec::message::{MessageRecord, batch};
use rocketmq_codec::request_code::{SEND_BATCH_MESSAGE, SEND_MESSAGE_ONCE, SEND_MESSAGE_V2, SEND_MESSAGES};

use crate::client::{Attempt, Client, Fields, Frame};
use crate::kernel::{self, random};

pub(super) const PRODUCER_GROUP: &str = "producers";
/// What our client adds to the age of a retry, for the time that it is in flight.
const TRANSIT_MS: i64 = 10_000;

static SERIAL: AtomicU64 = AtomicU64::new(0);

pub(crate) fn name_of(record: &MessageRecord<'_>) -> String {
    String::from_utf8_lossy(record.body).trim_end().to_owned()
}

#[derive(Clone)]
pub(crate) struct Message {
    pub(crate) name: String,
    pub(super) queue: usize,
    pub(super) sys_flag: i32,
    code: i32,
    topic: String,
    body: Vec<u8>,
    properties: String,
    born_ms: i64,
    was_sent: bool,
}

impl Message {
    pub(crate) fn new(topic: &str, name: &str, queue: usize) -> Self {
        let body = (name.to_owned() + &" ".repeat(random::index(random::pick(&[1, 200, 800])))).into_bytes();
        let (topic, properties, born_ms) = (topic.to_owned(), String::new(), kernel::now_ms());
        Self {
            name: name.to_owned(),
            queue,
            sys_flag: 0,
            code: SEND_MESSAGE_V2,
            topic,
            body,
            properties,
            born_ms,
            was_sent: false,
        }
        .with(name::UNIQ_KEY, format!("{:032X}", SERIAL.fetch_add(1, Ordering::Relaxed)))
        .with(name::KEYS, name)
    }

    /// One request for all of them, to the queue of the first.
    pub(super) fn batch(messages: &[Self]) -> Self {
        let (first, mut body) = (&messages[0], Vec::new());
        messages.iter().for_each(|each| batch::append(&mut body, 0, &each.body, &each.properties).unwrap());
        let name = messages.iter().map(|each| &*each.name).collect::<Vec<_>>().join(" ");
        Self { name, code: SEND_BATCH_MESSAGE, topic: first.topic.clone(), body, properties: String::new(), ..*first }
    }

    pub(crate) fn with(mut self, property: &str, value: impl Display) -> Self {
        properties::set(&mut self.properties, property, &value.to_string());
        self
    }

    pub(super) fn body_bytes(&self) -> u64 {
        self.body.len() as u64
    }

    /// Its name is its deduplication id.
    pub(super) fn with_id(self) -> Self {
        let id = self.name.clone();
        Self { code: SEND_MESSAGE_ONCE, ..self }.with(name::DEDUPLICATION_ID, id)
    }

    /// Each further call is a retry, as our client makes them.
    pub(crate) fn send(&mut self, client: &mut Client) -> Attempt<Frame> {
        let response = self.request(|code, fields, body| client.call(code, fields, body))?;
        trace!("{} is stored at {}/{}", self.name, response.text("queueId"), response.text("queueOffset"));
        Ok(response)
    }

    /// Also drops some responses, which a fault would rarely hit.
    pub(super) fn send_with_retries(&mut self, client: &mut Client) -> Attempt<Frame> {
        for _ in 0..if client.plan.deduplicates() { random::number(0..4) } else { 0 } {
            match self.send(client) {
                Ok(response) if !random::one_in(6) => return Ok(response),
                outcome => trace!("will retry: {}", outcome.err().as_deref().unwrap_or("the response is lost")),
            }
            kernel::sleep(random::millis(0..random::pick(&[30, 30, 1_000])));
        }
        self.send(client)
    }

    /// Sends them in one frame. `on_stored` gets the index, queue and offset of each that is acknowledged.
    pub(super) fn send_together(
        messages: &[Self],
        client: &mut Client,
        mut on_stored: impl FnMut(usize, usize, i64),
    ) -> Attempt {
        let mut body = Vec::new();
        for message in messages {
            trace!("sends {} in a shared frame", message.name);
            let entry = Entry {
                topic: message.topic.as_str().into(),
                queue_id: message.queue as i32,
                born_timestamp: message.born_ms,
                body: &message.body,
                properties: message.properties.as_str().into(),
                ..Entry::default()
            };
            entry.append(&mut body);
        }
        let connection = client.connection()?;
        connection.write(SEND_MESSAGES, 0, &[("a", &PRODUCER_GROUP)], &body)?;
        let mut open: BTreeSet<usize> = (0..messages.len()).collect();
        while !open.is_empty() {
            let Frame(response) = connection.next_response()?;
            if response.code != 0 {
                return Err(format!("code {}: {}", response.code, response.remark.unwrap_or_default()));
            }
            for stored in Stored::all(&response.body) {
                let Stored { entry, queue_id, queue_offset, .. } = stored.expect("a compact response is well-formed");
                assert!(open.remove(&entry.into()), "entry {entry} got a second response");
                on_stored(entry.into(), queue_id as usize, queue_offset);
            }
        }
        Ok(())
    }

    pub(super) fn send_oneway(&mut self, client: &mut Client) -> Attempt {
        self.request(|code, fields, body| client.connection()?.oneway(code, fields, body))
    }

    fn request<T>(&mut self, make: impl FnOnce(i32, &Fields<'_>, &[u8]) -> T) -> T {
        trace!("sends {}", self.name);
        let fields: &Fields<'_> = &[
            ("retryAge", &(kernel::now_ms() - self.born_ms + TRANSIT_MS)),
            ("a", &PRODUCER_GROUP),
            ("b", &self.topic),
            ("e", &self.queue),
            ("f", &self.sys_flag),
            ("g", &self.born_ms),
            ("h", &0),
            ("i", &self.properties),
            ("m", &(self.code == SEND_BATCH_MESSAGE)),
        ];
        let is_retry = std::mem::replace(&mut self.was_sent, true);
        make(self.code, if is_retry { fields } else { &fields[1..] }, &self.body)
    }
}
