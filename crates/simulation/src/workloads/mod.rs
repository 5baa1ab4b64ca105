//! The clients of a run. Each uses one feature on topics of its own, and knows what it was promised.

mod administration;
mod flood;
mod hoarding;
pub(crate) mod ledger;
pub(crate) mod lite;
pub(crate) mod message;
mod offsets;
mod pop;
pub(crate) mod quotas;
mod schedules;
mod sends;
mod sizes;
mod transactions;
mod waiting;

use rocketmq_codec::request_code::{UPDATE_AND_CREATE_SUBSCRIPTIONGROUP, UPDATE_AND_CREATE_TOPIC};
use serde_json::Value;

use crate::client::{Attempt, Client, Fields};

pub(crate) trait Workload: Send {
    /// Does one thing, while faults strike.
    fn step(&mut self, client: &mut Client) -> Attempt;

    /// Demands all that was promised, from the master of a healthy cluster. It is repeated until it succeeds.
    fn check(&mut self, client: &mut Client) -> Attempt;
}

type SetUp = fn(&mut Client) -> Attempt<Box<dyn Workload>>;

pub(crate) const WORKLOADS: [(&str, SetUp); 11] = [
    ("sends", sends::set_up),
    ("waiting", waiting::set_up),
    ("transactions", transactions::set_up),
    ("pop", pop::set_up),
    ("offsets", offsets::set_up),
    ("quotas", quotas::set_up),
    SIZES,
    ("lite", lite::set_up),
    ("schedules", schedules::set_up),
    ("hoarding", hoarding::set_up),
    ("admin", administration::set_up),
];

pub(crate) const SIZES: (&str, SetUp) = ("sizes", sizes::set_up);

/// Only for a run whose log or disk has a size limit.
pub(crate) const FLOOD: (&str, SetUp) = ("flood", flood::set_up);

/// Its messages outlive the run, in the archive if need be. Each of `attributes` begins with a comma.
pub(crate) fn create_topic(client: &mut Client, topic: &str, queues: usize, attributes: &str) -> Attempt {
    let window = if client.plan.deduplicates() { ",+deduplication.window.ms=3600000" } else { "" };
    create_topic_with(client, topic, queues, &format!("+retention.ms=86400000{window}{attributes}"))
}

/// With exactly these attributes.
pub(crate) fn create_topic_with(client: &mut Client, topic: &str, queues: usize, attributes: &str) -> Attempt {
    let fields: &Fields<'_> = &[
        ("topic", &topic),
        ("readQueueNums", &queues),
        ("writeQueueNums", &queues),
        ("perm", &6),
        ("topicFilterType", &"SINGLE_TAG"),
        ("attributes", &attributes),
    ];
    client.call(UPDATE_AND_CREATE_TOPIC, fields, &[]).map(drop)
}

fn set_group(client: &mut Client, config: &Value) -> Attempt {
    client.call(UPDATE_AND_CREATE_SUBSCRIPTIONGROUP, &[], config.to_string().as_bytes()).map(drop)
}
