//! Lite topics: each name keeps its messages at their offsets, and a group that has subscribed once gets all of them,
//! in order. That also holds if the group has limits, and if its names wait at a master that then fails.

use std::collections::BTreeSet;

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
use crate::kernel::random;
use crate::layout::Group;

pub(crate) const TOPIC: &str = "Streams";
const GROUP: &str = "agents";
const MEMBER: &str = "agent";
const NAMES: [&str; 3] = ["0", "1", "2"];
const INVISIBLE_MS: i64 = 1_000;
const MAX_IN_FLIGHT: usize = 2;

/// A popped message.
pub(crate) struct Delivery {
    pub(crate) name: String,
    pub(crate) lite_topic: usize,
    offset: i64,
    attempts: i32,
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

pub(crate) fn pop(client: &mut Client, max_per_name: usize, poll_ms: i64) -> Attempt<Vec<Delivery>> {
    let fields: &Fields<'_> = &[
        ("consumerGroup", &GROUP),
        ("topic", &TOPIC),
        ("invisibleTime", &INVISIBLE_MS),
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
        // A failover forgets the failure and the attempts together.
        if let Some((failed, used)) = property("__FAILURE").and_then(|failure| failure.rsplit_once(' ')) {
            trace!("{name} returns from a wait");
            assert_eq!(failed, name, "the failure of another message");
            assert!(attempts >= used.parse::<i32>().unwrap(), "{name} has {attempts} of its {used} attempts");
        }
        let handle = format!("0 {time} {INVISIBLE_MS} {ORDERLY_REVIVE_QUEUE} 0 {broker} 0 {offset}");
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
    Ok(Box::new(Lite { ledger, max_names, done: BTreeSet::new(), next_offsets: Default::default() }))
}

impl Lite {
    /// Returns whether there was a message.
    fn consume(&mut self, client: &mut Client, is_diligent: bool) -> Attempt<bool> {
        let max_per_name = if is_diligent { 32 } else { random::pick(&[1, 4, 32]) };
        let deliveries = pop(client, max_per_name, random::pick(&[0, 200]))?;
        let turns: Vec<_> = deliveries.chunk_by(|a, b| a.lite_topic == b.lite_topic).collect();
        assert!(turns.len() <= self.max_names, "{} names are in flight", turns.len());
        for turn in turns {
            assert!(turn.len() <= max_per_name, "a turn has {} messages", turn.len());
            let finished = if is_diligent { turn.len() } else { random::pick(&[0, 1, turn.len(), turn.len()]) };
            for delivery in &turn[..finished] {
                self.note_done(delivery);
                delivery.acknowledge(client)?;
            }
            // Otherwise the rest expires, as after a crash.
            if let Some(failed) = turn.get(finished)
                && random::one_in(2)
            {
                failed.hand_back(client, random::pick(&[0, 300, 3_000]))?;
            }
        }
        Ok(!deliveries.is_empty())
    }

    fn note_done(&mut self, Delivery { name, lite_topic, offset, .. }: &Delivery) {
        let next = &mut self.next_offsets[*lite_topic];
        assert!(*offset <= *next, "{name} overtakes offset {next}");
        *next = (offset + 1).max(*next);
        self.done.insert(name.clone());
    }
}

impl Workload for Lite {
    fn step(&mut self, client: &mut Client) -> Attempt {
        match random::number(0..4) {
            0 => self.ledger.follow(client).map(drop),
            1 => self.consume(client, false).map(drop),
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
