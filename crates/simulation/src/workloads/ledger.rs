//! What a topic must, may and must not contain, compared with everything that is read from it.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::Ordering;

use rocketmq_codec::request_code::{PULL_MESSAGE, READ_MESSAGES};
use rocketmq_codec::response_code::{PULL_NOT_FOUND, PULL_OFFSET_MOVED, PULL_RETRY_IMMEDIATELY};

use super::message::{Message, name_of};
use crate::client::{Attempt, Client, Fields, Frame};
use crate::kernel::{self, random};
use crate::node::TAKEOVERS;
use crate::plan::MAX_CLOCK_ERROR;

/// The bits of a pull's `sysFlag`.
const HELD: i32 = 0b10;
const HAS_SUBSCRIPTION: i32 = 0b100;

#[derive(Clone, Copy, Default, PartialEq, Eq)]
pub(super) enum Fate {
    #[default]
    Possible,
    Required,
    Forbidden,
}

#[derive(Default)]
pub(super) struct Promise {
    pub(super) fate: Fate,
    /// After a crash. No planned stop repeats it.
    pub(super) may_repeat: bool,
    pub(super) not_before_ms: i64,
    /// Where it was read, and [`TAKEOVERS`] when it was sent: without one since, nothing may repeat.
    place: Option<(usize, i64)>,
    takeovers: u64,
}

pub(super) struct Ledger {
    pub(super) topic: String,
    pub(super) promises: BTreeMap<String, Promise>,
    /// Whether its queues are the lite topics `0`, `1` and so on.
    pub(super) is_lite: bool,
    /// What was acknowledged or read at a queue and offset.
    places: BTreeMap<(usize, i64), String>,
    /// Where its reader continues in each queue.
    cursors: Vec<i64>,
}

impl Ledger {
    pub(super) fn new(topic: &str, queues: usize) -> Self {
        let (promises, is_lite, places) = Default::default();
        Self { topic: topic.to_owned(), promises, is_lite, places, cursors: vec![0; queues] }
    }

    /// A new message, which may be in the topic from now on.
    pub(super) fn message(&mut self) -> Message {
        let name = format!("{}-{}", self.topic, self.promises.len());
        self.promises
            .insert(name.clone(), Promise { takeovers: TAKEOVERS.load(Ordering::Relaxed), ..Promise::default() });
        Message::new(&self.topic, &name, random::index(self.cursors.len()))
    }

    pub(super) fn promise(&mut self, name: &str) -> &mut Promise {
        self.promises.get_mut(name).unwrap_or_else(|| panic!("{} has {name}, which was not sent to it", self.topic))
    }

    pub(super) fn required(&self) -> impl Iterator<Item = &String> {
        self.promises.iter().filter(|(_, promise)| promise.fate == Fate::Required).map(|(name, _)| name)
    }

    /// Sends a message that goes straight to its queue.
    pub(super) fn send(&mut self, client: &mut Client, mut message: Message) -> Attempt {
        let response = message.send_with_retries(client)?;
        // The parts of a retried batch need not be neighbors.
        let has_places = !self.is_lite && response.0.ext_field("positions").is_none();
        for (name, offset) in message.name.split(' ').zip(response.number("queueOffset")..) {
            self.promise(name).fate = Fate::Required;
            if has_places {
                self.place(name, (response.number("queueId") as usize, offset), true);
            }
        }
        Ok(())
    }

    /// Sends a few messages in one frame, as our client does.
    pub(super) fn send_together(&mut self, client: &mut Client) -> Attempt {
        let messages = [self.message(), self.message(), self.message()];
        let sent = Message::send_together(&messages, client, |index, queue, offset| {
            let name = &messages[index].name;
            self.promise(name).fate = Fate::Required;
            self.place(name, (queue, offset), true);
        });
        sent.inspect_err(|_| client.disconnect())
    }

    fn place(&mut self, name: &str, place: (usize, i64), is_final: bool) {
        if let Some(known) = self.places.get(&place) {
            assert!(known == name, "{known} was replaced by {name} at {place:?}");
        } else if is_final {
            self.promise(name).fate = Fate::Required;
            self.places.insert(place, name.to_owned());
        }
    }

    /// Reads on in one queue, as a consumer does.
    pub(super) fn follow(&mut self, client: &mut Client) -> Attempt<Frame> {
        let queue = random::index(self.cursors.len());
        let response = self.read(client, queue, self.cursors[queue], random::pick(&[0, 0, 0, 200]))?;
        self.cursors[queue] = response.number("nextBeginOffset");
        Ok(response)
    }

    /// Reads again what its reader has passed.
    pub(super) fn reread(&mut self, client: &mut Client) -> Attempt<Frame> {
        let queue = random::index(self.cursors.len());
        let offset = random::index(self.cursors[queue] as usize + 1);
        self.read(client, queue, offset as i64, 0)
    }

    fn read(&mut self, client: &mut Client, queue: usize, offset: i64, hold_ms: u64) -> Attempt<Frame> {
        let response = pull(client, &self.topic, (queue, self.is_lite), offset, hold_ms)?;
        let (records, next) = (response.records(), response.number("nextBeginOffset"));
        let names: Vec<_> = records.iter().map(name_of).collect();
        if next != offset {
            trace!("reads {}/{queue} from {offset} to {next}: {}", self.topic, names.join(" "));
        }
        assert!(
            next <= offset + names.len() as i64,
            "{}/{queue} skips messages between {offset} and {next}",
            self.topic
        );
        for (name, offset) in names.iter().zip(offset..) {
            let Promise { fate, not_before_ms, takeovers, ref mut place, .. } = *self.promise(name);
            let has_moved = *place.get_or_insert((queue, offset)) != (queue, offset);
            let may_have_crashed = !client.plan.has_only_planned_stops && takeovers < TAKEOVERS.load(Ordering::Relaxed);
            assert!(!has_moved || may_have_crashed, "{name} is delivered twice");
            let early_ms = not_before_ms - kernel::now_ms() - MAX_CLOCK_ERROR.as_millis() as i64;
            assert!(fate != Fate::Forbidden, "{name} must not be delivered");
            assert!(early_ms <= 0, "{name} is delivered {early_ms} ms early");
            self.place(name, (queue, offset), !client.plan.may_lose_what_was_read());
        }
        Ok(response)
    }

    /// Reads the whole topic.
    pub(super) fn check(&mut self, client: &mut Client) -> Attempt {
        let mut found = BTreeSet::new();
        for queue in 0..self.cursors.len() {
            let mut offset = 0;
            loop {
                let response = self.read(client, queue, offset, 0)?;
                for name in response.records().iter().map(name_of) {
                    assert!(found.insert(name.clone()) || self.promise(&name).may_repeat, "{name} is stored twice");
                }
                offset = response.number("nextBeginOffset");
                if response.0.body.is_empty() {
                    break;
                }
            }
        }
        self.required().find(|name| !found.contains(*name)).map_or(Ok(()), |name| Err(format!("{name} is missing")))
    }
}

pub(crate) fn pull(
    client: &mut Client,
    topic: &str,
    (queue, is_lite): (usize, bool),
    offset: i64,
    hold_ms: u64,
) -> Attempt<Frame> {
    let fields: &Fields<'_> = &[
        ("liteTopic", &queue),
        ("consumerGroup", &if is_lite { "" } else { "readers" }),
        ("topic", &topic),
        ("queueId", &if is_lite { 0 } else { queue }),
        ("queueOffset", &offset),
        ("maxMsgNums", &32),
        ("sysFlag", &(HAS_SUBSCRIPTION | if hold_ms > 0 { HELD } else { 0 })),
        ("subscription", &"*"),
        ("suspendTimeoutMillis", &hold_ms),
    ];
    let (code, fields) = if is_lite { (READ_MESSAGES, fields) } else { (PULL_MESSAGE, &fields[1..]) };
    client.ask(code, fields, &[PULL_NOT_FOUND, PULL_RETRY_IMMEDIATELY, PULL_OFFSET_MOVED])
}
