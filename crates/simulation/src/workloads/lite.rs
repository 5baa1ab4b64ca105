//! Lite topics: each name keeps its messages at their offsets, and a group that has subscribed once gets all of them,
//! in order. That also holds if the group has limits, and if its names wait at a master that then fails. A planned
//! stop ends no lease and no wait, and forgets no ack.

use std::collections::{BTreeSet, VecDeque};

use rocketmq_codec::message::ORDERLY_REVIVE_QUEUE;
use rocketmq_codec::message::properties::{self, name};
use rocketmq_codec::request_code::{
    ACK_MESSAGE, CHANGE_MESSAGE_INVISIBLETIME, LITE_SUBSCRIPTION_CTL, POP_LITE_MESSAGE,
};
use rocketmq_codec::response_code::POLLING_TIMEOUT;
use serde_json::{Value, json};

use super::ledger::Ledger;
use super::message::name_of;
use super::{Workload, create_topic, set_group};
use crate::client::{Attempt, Client, Fields};
use crate::kernel::{self, random};
use crate::layout::Group;
use crate::plan::MAX_CLOCK_ERROR;

pub(crate) const TOPIC: &str = "Streams";
const GROUP: &str = "agents";
const MEMBER: &str = "agent";
const NAMES: [&str; 3] = ["0", "1", "2"];
const INVISIBLE_MS: i64 = 1_000;
/// It outlasts a planned stop.
const LONG_INVISIBLE_MS: i64 = 4_000;
const MAX_IN_FLIGHT: usize = 2;

/// A popped message.
pub(crate) struct Delivery {
    pub(crate) name: String,
    pub(crate) lite_topic: usize,
    offset: i64,
    pub(crate) attempts: i32,
    handle: String,
}

/// Creates the parent, and the group with these further attributes, whose member subscribes to `names`.
pub(crate) fn create(client: &mut Client, names: &[String], mut attributes: Value) -> Attempt {
    create_topic(client, TOPIC, NAMES.len(), ",+message.type=LITE")?;
    attributes["+lite.bind.topic"] = TOPIC.into();
    set_group(client, &json!({"groupName": GROUP, "retryMaxTimes": 999, "attributes": attributes}))?;
    let change =
        json!({"action": "PARTIAL_ADD", "clientId": MEMBER, "group": GROUP, "topic": TOPIC, "liteTopicSet": names});
    client.call(LITE_SUBSCRIPTION_CTL, &[], json!({"subscriptionSet": [change]}).to_string().as_bytes()).map(drop)
}

fn invisible_ms(client: &Client) -> i64 {
    if client.plan.has_only_planned_stops { LONG_INVISIBLE_MS } else { INVISIBLE_MS }
}

/// When a lease or a wait that a request is about to begin ends at the earliest.
fn earliest_end_ms(duration_ms: i64) -> i64 {
    kernel::now_ms() + duration_ms - MAX_CLOCK_ERROR.as_millis() as i64
}

pub(crate) fn pop(client: &mut Client, max_per_name: usize, poll_ms: i64) -> Attempt<Vec<Delivery>> {
    let invisible_ms = invisible_ms(client);
    let fields: &Fields<'_> = &[
        ("consumerGroup", &GROUP),
        ("topic", &TOPIC),
        ("invisibleTime", &invisible_ms),
        ("clientId", &MEMBER),
        ("maxMsgNum", &32),
        ("maxPerName", &max_per_name),
        ("pollTime", &poll_ms),
    ];
    let response = client.ask(POP_LITE_MESSAGE, fields, &[POLLING_TIMEOUT])?;
    let mut deliveries = Vec::new();
    for (index, record) in response.records().iter().enumerate() {
        let property = |key| properties::get(&record.properties, key);
        let (name, time, broker) = (name_of(record), response.text("popTime"), Group::FIRST.name());
        let offset = property("INNER_MULTI_QUEUE_OFFSET").unwrap().parse().unwrap();
        let attempts: i32 = response.text("orderCountInfo").split(';').nth(index).unwrap().parse().unwrap();
        // A crash keeps or loses the failure and the attempts together.
        if let Some((failed, used)) = property("__FAILURE").and_then(|failure| failure.rsplit_once(' ')) {
            trace!("{name} returns from a wait");
            assert_eq!(failed, name, "the failure of another message");
            assert!(attempts >= used.parse::<i32>().unwrap(), "{name} has {attempts} of its {used} attempts");
        }
        let handle = format!("0 {time} {invisible_ms} {ORDERLY_REVIVE_QUEUE} 0 {broker} 0 {offset}");
        let lite_topic = property(name::LITE_TOPIC).unwrap().parse().unwrap();
        deliveries.push(Delivery { name, lite_topic, offset, attempts, handle });
    }
    Ok(deliveries)
}

impl Delivery {
    pub(crate) fn acknowledge(&self, client: &mut Client) -> Attempt {
        trace!("acknowledges {} at {}/{}", self.name, self.lite_topic, self.offset);
        self.settle(client, ACK_MESSAGE, &[])
    }

    /// Fails it, and leaves it and the rest of its batch to the broker.
    pub(crate) fn hand_back(&self, client: &mut Client, wait_ms: i64) -> Attempt {
        trace!("hands back {} at {}/{} for {wait_ms} ms", self.name, self.lite_topic, self.offset);
        let used = self.attempts + 1;
        let failure = format!("{} {used}", self.name);
        let fields: &Fields<'_> =
            &[("handsBack", &true), ("invisibleTime", &wait_ms), ("usedAttempts", &used), ("failure", &failure)];
        self.settle(client, CHANGE_MESSAGE_INVISIBLETIME, fields)
    }

    fn renew(&self, client: &mut Client) -> Attempt {
        trace!("renews {} at {}/{}", self.name, self.lite_topic, self.offset);
        let invisible_ms = invisible_ms(client);
        self.settle(client, CHANGE_MESSAGE_INVISIBLETIME, &[("invisibleTime", &invisible_ms)])
    }

    fn settle(&self, client: &mut Client, code: i32, more: &Fields<'_>) -> Attempt {
        let fields: &Fields<'_> = &[
            ("consumerGroup", &GROUP),
            ("topic", &TOPIC),
            ("queueId", &0),
            ("liteTopic", &self.lite_topic),
            ("offset", &self.offset),
            ("extraInfo", &self.handle),
        ];
        client.call(code, &[fields, more].concat(), &[]).map(drop)
    }
}

struct Lite {
    ledger: Ledger,
    /// The most names that a pop may deliver.
    max_names: usize,
    /// An ack was sent for these.
    done: BTreeSet<String>,
    /// For each name, the offset after the last of those.
    next_offsets: [i64; NAMES.len()],
    names: [Name; NAMES.len()],
}

/// What the member has of a lite topic, and what planned stops have to keep.
#[derive(Default)]
struct Name {
    /// The messages of its turn that have no confirmed ack.
    running: VecDeque<Delivery>,
    /// When its lease or its wait ends at the earliest.
    closed_until_ms: i64,
    /// The offset after the last message that was acknowledged within its lease.
    acknowledged: i64,
}

impl Name {
    fn is_closed(&self) -> bool {
        kernel::now_ms() < self.closed_until_ms
    }
}

pub(super) fn set_up(client: &mut Client) -> Attempt<Box<dyn Workload>> {
    let in_flight = MAX_IN_FLIGHT.to_string();
    let (limits, max_names) = random::pick(&[
        (json!({}), NAMES.len()),
        (json!({"+limit.inflight": in_flight}), MAX_IN_FLIGHT),
        (json!({"+limit.inflight": in_flight, "+limit.rate": "100"}), MAX_IN_FLIGHT),
    ]);
    create(client, &NAMES.map(str::to_owned), limits)?;
    let mut ledger = Ledger::new(TOPIC, NAMES.len());
    ledger.is_lite = true;
    let (done, next_offsets, names) = Default::default();
    Ok(Box::new(Lite { ledger, max_names, done, next_offsets, names }))
}

impl Lite {
    /// Returns whether there was a message.
    fn consume(&mut self, client: &mut Client, is_diligent: bool) -> Attempt<bool> {
        let max_per_name = if is_diligent { 32 } else { random::pick(&[1, 4, 32]) };
        let until_ms = earliest_end_ms(invisible_ms(client));
        let mut deliveries = VecDeque::from(pop(client, max_per_name, random::pick(&[0, 200]))?);
        let mut lite_topics = Vec::new();
        while let Some(Delivery { name, lite_topic, offset, .. }) = deliveries.front() {
            let (lite_topic, held) = (*lite_topic, &mut self.names[*lite_topic]);
            if client.plan.has_only_planned_stops {
                assert!(!held.is_closed(), "{name} is delivered during a lease or a wait");
                assert!(*offset >= held.acknowledged, "{name} is delivered after its ack");
            }
            let count = deliveries.iter().take_while(|delivery| delivery.lite_topic == lite_topic).count();
            assert!(count <= max_per_name, "a turn has {count} messages");
            (held.running, held.closed_until_ms) = (deliveries.drain(..count).collect(), until_ms);
            lite_topics.push(lite_topic);
        }
        assert!(lite_topics.len() <= self.max_names, "{} names are in flight", lite_topics.len());
        for lite_topic in &lite_topics {
            if is_diligent { self.finish(client, *lite_topic, usize::MAX) } else { self.work(client, *lite_topic) }?;
        }
        Ok(!lite_topics.is_empty())
    }

    /// Goes on with a turn. What it leaves running, or fails to settle, may go to another master in a later step.
    fn work(&mut self, client: &mut Client, lite_topic: usize) -> Attempt {
        self.finish(client, lite_topic, random::pick(&[0, 1, usize::MAX, usize::MAX]))?;
        let held = &mut self.names[lite_topic];
        let Some(last) = held.running.back() else { return Ok(()) };
        match random::number(0..6) {
            0 | 1 => {
                let wait_ms = random::pick(&[0, 300, 3_000]);
                let (lease_end_ms, until_ms) = (std::mem::take(&mut held.closed_until_ms), earliest_end_ms(wait_ms));
                std::mem::take(&mut held.running)[0].hand_back(client, wait_ms)?;
                if kernel::now_ms() < lease_end_ms {
                    held.closed_until_ms = until_ms;
                }
            }
            2 => {
                let until_ms = earliest_end_ms(invisible_ms(client));
                last.renew(client)?;
                if held.is_closed() {
                    held.closed_until_ms = until_ms;
                }
            }
            // The rest expires, as after a crash.
            3 => held.running.clear(),
            _ => {}
        }
        Ok(())
    }

    /// Acknowledges up to `count` messages of a turn.
    fn finish(&mut self, client: &mut Client, lite_topic: usize, count: usize) -> Attempt {
        let (held, next) = (&mut self.names[lite_topic], &mut self.next_offsets[lite_topic]);
        for _ in 0..count.min(held.running.len()) {
            let (delivery @ Delivery { name, offset, .. }, lease_end_ms) = (&held.running[0], held.closed_until_ms);
            assert!(*offset <= *next, "{name} overtakes offset {next}");
            *next = (offset + 1).max(*next);
            self.done.insert(name.clone());
            if held.running.len() == 1 {
                // The name may open even if the response is lost.
                held.closed_until_ms = 0;
            }
            delivery.acknowledge(client)?;
            if kernel::now_ms() < lease_end_ms {
                held.acknowledged = offset + 1;
            }
            held.running.pop_front();
        }
        Ok(())
    }
}

impl Workload for Lite {
    fn step(&mut self, client: &mut Client) -> Attempt {
        match random::number(0..5) {
            0 => self.ledger.follow(client).map(drop),
            1 => self.consume(client, false).map(drop),
            2 => (0..NAMES.len()).try_for_each(|lite_topic| self.work(client, lite_topic)),
            _ => {
                let message = self.ledger.message();
                let lite_topic = NAMES[message.queue];
                self.ledger.send(client, message.with(name::LITE_TOPIC, lite_topic))
            }
        }
    }

    fn check(&mut self, client: &mut Client) -> Attempt {
        self.ledger.check(client)?;
        while self.consume(client, true)? {}
        let missing = self.ledger.required().find(|name| !self.done.contains(*name));
        missing.map_or(Ok(()), |name| Err(format!("{name} is not delivered")))
    }
}
