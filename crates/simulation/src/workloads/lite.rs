//! Lite topics: each name keeps its messages at their offsets, and a group that has subscribed once gets all of them, in order.

use std::collections::BTreeSet;

use rocketmq_codec::message::ORDERLY_REVIVE_QUEUE;
use rocketmq_codec::message::properties::{self, name};
use rocketmq_codec::request_code::{ACK_MESSAGE, LITE_SUBSCRIPTION_CTL, POP_LITE_MESSAGE};
use rocketmq_codec::response_code::POLLING_TIMEOUT;
use serde_json::json;

use super::ledger::Ledger;
use super::message::name_of;
use super::{Workload, create_topic, set_group};
use crate::client::{Attempt, Client, Fields};
use crate::kernel::random;
use crate::layout::Group;

const TOPIC: &str = "Streams";
const GROUP: &str = "agents";
const MEMBER: &str = "agent";
const NAMES: [&str; 3] = ["0", "1", "2"];
const INVISIBLE_MS: i64 = 1_000;

struct Lite {
    ledger: Ledger,
    /// An ack was sent for these.
    done: BTreeSet<String>,
    /// For each name, the offset after the last of those.
    next_offsets: [i64; NAMES.len()],
}

pub(super) fn set_up(client: &mut Client) -> Attempt<Box<dyn Workload>> {
    create_topic(client, TOPIC, NAMES.len(), ",+message.type=LITE")?;
    set_group(client, &json!({"groupName": GROUP, "retryMaxTimes": 999, "attributes": {"+lite.bind.topic": TOPIC}}))?;
    let change =
        json!({"action": "PARTIAL_ADD", "clientId": MEMBER, "group": GROUP, "topic": TOPIC, "liteTopicSet": NAMES});
    client.call(LITE_SUBSCRIPTION_CTL, &[], json!({"subscriptionSet": [change]}).to_string().as_bytes())?;
    let mut ledger = Ledger::new(TOPIC, NAMES.len());
    ledger.is_lite = true;
    Ok(Box::new(Lite { ledger, done: BTreeSet::new(), next_offsets: Default::default() }))
}

impl Lite {
    fn pop(&mut self, client: &mut Client, acks: usize) -> Attempt {
        let common: &Fields<'_> = &[("consumerGroup", &GROUP), ("topic", &TOPIC), ("invisibleTime", &INVISIBLE_MS)];
        let fields: &Fields<'_> = &[("clientId", &MEMBER), ("maxMsgNum", &32), ("pollTime", &random::pick(&[0, 200]))];
        let response = client.ask(POP_LITE_MESSAGE, &[common, fields].concat(), &[POLLING_TIMEOUT])?;
        for record in response.records().iter().take(acks) {
            let number = |property| properties::get(&record.properties, property).unwrap().parse::<i64>().unwrap();
            let (name, lite_topic, offset) =
                (name_of(record), number(name::LITE_TOPIC), number("INNER_MULTI_QUEUE_OFFSET"));
            trace!("acknowledges {name} at {lite_topic}/{offset}");
            let next = &mut self.next_offsets[lite_topic as usize];
            assert!(offset <= *next, "{name} overtakes offset {next}");
            *next = (offset + 1).max(*next);
            self.done.insert(name);
            let time = response.text("popTime");
            let broker = Group::FIRST.name();
            let handle = format!("0 {time} {INVISIBLE_MS} {ORDERLY_REVIVE_QUEUE} 0 {broker} 0 {offset}");
            let fields: &Fields<'_> =
                &[("queueId", &0), ("liteTopic", &lite_topic), ("offset", &offset), ("extraInfo", &handle)];
            client.call(ACK_MESSAGE, &[common, fields].concat(), &[])?;
        }
        Ok(())
    }
}

impl Workload for Lite {
    fn step(&mut self, client: &mut Client) -> Attempt {
        match random::number(0..4) {
            0 => self.ledger.follow(client).map(drop),
            1 => self.pop(client, random::pick(&[0, 1, 32, 32])),
            _ => {
                let message = self.ledger.message();
                let lite_topic = NAMES[message.queue];
                self.ledger.send(client, message.with(name::LITE_TOPIC, lite_topic))
            }
        }
    }

    fn check(&mut self, client: &mut Client) -> Attempt {
        self.ledger.check(client)?;
        self.pop(client, usize::MAX)?;
        let missing = self.ledger.required().find(|name| !self.done.contains(*name));
        missing.map_or(Ok(()), |name| Err(format!("{name} is not delivered")))
    }
}
