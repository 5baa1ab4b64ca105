//! A POP consumer of group CG that builds its handles from the response header, as Apache's client does.

use rocketmq_codec::message::properties;
use rocketmq_codec::request_code::*;
use rocketmq_codec::response_code::{POLLING_TIMEOUT, SUCCESS};

use crate::support::{Peer, Received};

pub type Fields<'a> = &'a [(&'a str, &'a str)];

/// A value of the field `acks` that ends no message.
pub const NO_CHECKPOINT: &str = "0 0 0 9999999999999 1 0 0";

/// A popped message.
#[derive(Debug, Clone)]
pub struct Job {
    pub body: String,
    pub topic: String,
    pub reconsume_times: i32,
    pub properties: String,
    pub store_timestamp: i64,
    pub handle: Vec<String>,
}

/// Up to 32 messages of all queues of T for 30 s, unless `changes` say otherwise.
pub fn pop_fields<'a>(changes: Fields<'a>) -> Vec<(&'a str, &'a str)> {
    let mut fields = vec![
        ("consumerGroup", "CG"),
        ("topic", "T"),
        ("queueId", "-1"),
        ("maxMsgNums", "32"),
        ("invisibleTime", "30000"),
        ("pollTime", "0"),
        ("bornTime", "0"),
        ("initMode", "0"),
    ];
    fields.retain(|(key, _)| changes.iter().all(|(changed, _)| changed != key));
    fields.extend(changes);
    fields
}

pub fn jobs(response: &Received) -> Vec<Job> {
    assert!([SUCCESS, POLLING_TIMEOUT].contains(&response.code), "{response:?}");
    let job = |record: &rocketmq_codec::message::MessageRecord<'_>| {
        let (queue_id, offset) = (record.queue_id, record.queue_offset);
        let handle = properties::get(&record.properties, "POP_CK").map(str::to_owned).unwrap_or_else(|| {
            let key = format!("0 {queue_id} ");
            let entry = |field| response.field(field).split(';').find_map(|entry| entry.strip_prefix(&key)).unwrap();
            assert!(entry("msgOffsetInfo").split(',').any(|listed| listed == offset.to_string()));
            let [pop_time, invisible, revive] =
                ["popTime", "invisibleTime", "reviveQid"].map(|name| response.field(name));
            format!("{} {pop_time} {invisible} {revive} 0 broker {queue_id} {offset}", entry("startOffsetInfo"))
        });
        Job {
            body: String::from_utf8_lossy(record.body).into_owned(),
            topic: record.topic.to_string(),
            reconsume_times: record.reconsume_times,
            properties: record.properties.to_string(),
            store_timestamp: record.store_timestamp,
            handle: handle.split(' ').map(str::to_owned).collect(),
        }
    };
    response.records().iter().map(job).collect()
}

/// The field `acks` of a pop, with an entry for each.
pub fn acks_of(jobs: &[Job]) -> String {
    let entry = |job: &Job| [4, 6, 0, 1, 2, 3, 7].map(|field| job.handle[field].as_str()).join(" ");
    jobs.iter().map(entry).collect::<Vec<_>>().join(";")
}

pub fn bodies(jobs: &[Job]) -> Vec<&str> {
    jobs.iter().map(|job| job.body.as_str()).collect()
}

impl Peer {
    pub fn pop(&mut self, changes: Fields<'_>) -> Vec<Job> {
        jobs(&self.call(POP_MESSAGE, &pop_fields(changes), &[]))
    }

    /// Waits until there is something to pop.
    pub fn pop_waiting(&mut self, changes: Fields<'_>) -> Vec<Job> {
        self.pop(&[changes, &[("pollTime", "999999999")]].concat())
    }

    /// Sends a request, and returns once the broker holds it.
    pub fn hold(&mut self, code: i32, changes: Fields<'_>) {
        let frame = self.frame(code, &pop_fields(changes), &[]);
        self.write(&frame);
        // Requests of a connection are handled in order, and this checks that the next response is its own.
        assert_eq!(self.call(POLLING_INFO, &pop_fields(changes), &[]).code, SUCCESS);
    }

    pub fn with_handle(&mut self, code: i32, job: &Job, more: Fields<'_>) -> Received {
        let topic = match job.handle[4].as_str() {
            "0" => job.topic.clone(),
            kind => format!("%RETRY%CG{}{}", if kind == "1" { '_' } else { '+' }, job.topic),
        };
        let extra_info = job.handle.join(" ");
        let fields = [
            ("consumerGroup", "CG"),
            ("topic", &topic),
            ("queueId", &job.handle[6]),
            ("offset", &job.handle[7]),
            ("extraInfo", &extra_info),
        ];
        self.call(code, &[&fields, more].concat(), &[])
    }

    pub fn ack(&mut self, job: &Job) {
        let response = self.with_handle(ACK_MESSAGE, job, &[]);
        assert_eq!(response.code, SUCCESS, "{}", response.remark);
    }

    /// Returns the message with its new handle.
    pub fn change(&mut self, job: &Job, invisible_time: &str, more: Fields<'_>) -> Job {
        let response =
            self.with_handle(CHANGE_MESSAGE_INVISIBLETIME, job, &[more, &[("invisibleTime", invisible_time)]].concat());
        assert_eq!(response.code, SUCCESS, "{}", response.remark);
        let mut job = job.clone();
        job.handle[0] = job.handle[7].clone();
        for (index, name) in (1..).zip(["popTime", "invisibleTime", "reviveQid"]) {
            job.handle[index] = response.field(name).to_owned();
        }
        job
    }

    /// Lag and in-flight count of CG, as tools compute them.
    pub fn backlog(&mut self) -> (i64, i64) {
        let stats = self.call(GET_CONSUME_STATS, &[("consumerGroup", "CG")], &[]);
        let text = String::from_utf8_lossy(&stats.body);
        let sum = |name: &str| -> i64 {
            let number = |rest: &str| rest.split([',', '}']).next().unwrap().parse::<i64>().unwrap();
            text.split(&format!("\"{name}\":")).skip(1).map(number).sum()
        };
        (sum("brokerOffset") - sum("consumerOffset"), sum("pullOffset") - sum("consumerOffset"))
    }
}
