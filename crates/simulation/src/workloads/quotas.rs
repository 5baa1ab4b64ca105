//! Quotas of topics: a confirmed one holds on every replica, a refused message is not stored, and only the oldest messages are dropped.
//! Senders and readers under one rate take turns, and new connections do not escape it.

use std::time::Duration;

use rocketmq_codec::message::batch;
use rocketmq_codec::request_code::{
    AUTH_CREATE_ACL, AUTH_CREATE_USER, GET_MIN_OFFSET, GET_QUOTAS, GET_TOPIC_STORAGE, SEND_BATCH_MESSAGE,
    SEND_MESSAGE_V2, SET_QUOTA,
};
use serde_json::{Value, json};

use super::ledger::{Fate, Ledger, pull};
use super::message::{Message, PRODUCER_GROUP, name_of};
use super::{Workload, create_topic};
use crate::client::{Attempt, Client, Connection, Fields, until};
use crate::cluster::Cluster;
use crate::kernel::{self, random};

/// It has a rate and a size, at which it refuses.
const LIMITED: &str = "Limited";
/// Its rate never changes.
const PACED: &str = "Paced";
/// It drops its oldest messages.
const RING: &str = "Ring";
const RING_BYTES: u64 = 8_000;
/// No record of this workload is larger.
const RECORD_BYTES: u64 = 1_300;
/// A greedy and a quiet client share a rate on it.
const SHARED: &str = "Shared";
/// How long the quiet one may have to wait. Each greedy request costs several times as much of the rate.
const QUIET_WAIT: Duration = Duration::from_secs(1);

struct Quotas {
    ledger: Ledger,
    /// The offset and name of the last message that was acknowledged for the ring.
    newest: Option<(i64, String)>,
    /// Sends to the ring that failed. Any of them may arrive after that one.
    unconfirmed: u64,
    /// Topics that exist only as the subject of a quota, with its confirmed rate. One whose change failed is given up.
    marks: Vec<(String, Option<u64>)>,
    serial: u64,
    /// Senders were seen to take turns. That takes seconds, and is the same on every replica.
    has_seen_turns: bool,
}

pub(crate) fn set(client: &mut Client, topic: &str, change: &Value) -> Attempt {
    set_for(client, &format!("Topic:{topic}"), change)
}

fn set_for(client: &mut Client, subject: &str, change: &Value) -> Attempt {
    trace!("sets the quota of {subject} to {change}");
    client.call(SET_QUOTA, &[("subject", &subject)], change.to_string().as_bytes()).map(drop)
}

/// Sets a rate without the debts of an earlier attempt.
fn reset_rate(client: &mut Client, subject: &str, limit: &str, rate: u64) -> Attempt {
    set_for(client, subject, &json!({"limits": {limit: null}}))?;
    set_for(client, subject, &json!({"limits": {limit: rate}}))
}

fn in_time(what: &str, request: impl FnOnce() -> Attempt) -> Attempt {
    let began = kernel::now();
    request()?;
    let took = kernel::now() - began;
    if took <= QUIET_WAIT { Ok(()) } else { Err(format!("{what} took {took:?} beside a greedy one")) }
}

/// Before each quiet send, a new connection sends a batch that costs 8 s of the rate.
fn check_senders_take_turns(client: &mut Client) -> Attempt {
    reset_rate(client, &format!("Topic:{SHARED}"), "sendMessagesPerSecond", 5)?;
    let mut rows = Vec::new();
    (0..40).for_each(|_| batch::append(&mut rows, 0, b"row", "").unwrap());
    let mut greedy = Vec::new();
    for _ in 0..4 {
        let mut connection = Connection::open(client.connection()?.to);
        with_send_fields(0, true, |fields| connection.write(SEND_BATCH_MESSAGE, 0, fields, &rows))?;
        greedy.push(connection);
        kernel::sleep(Duration::from_millis(100));
        in_time("a quiet send", || Message::new(SHARED, SHARED, 0).send(client).map(drop))?;
    }
    let mut accepted = 0;
    for connection in &mut greedy {
        accepted += usize::from(connection.next_response()?.0.code == 0);
    }
    if accepted == 1 { Ok(()) } else { Err(format!("{accepted} of the large batches were accepted, instead of one")) }
}

fn with_send_fields<T>(queue: usize, is_batch: bool, request: impl FnOnce(&Fields<'_>) -> T) -> T {
    let born_ms = kernel::now_ms();
    request(&[
        ("a", &PRODUCER_GROUP),
        ("b", &SHARED),
        ("e", &queue),
        ("f", &0),
        ("g", &born_ms),
        ("h", &0),
        ("m", &is_batch),
    ])
}

/// Only a user has a rate for reads, so this needs a layout. The greedy reader's message costs 6 s of the rate.
pub(crate) fn check_readers_take_turns(cluster: &Cluster) {
    const USER: &str = "reader";
    const PASSWORD: &str = "the password of the reader";
    /// So many readers of one machine may be in debt at once, whatever they have read.
    const MAX_GREEDY_READS: usize = 8;
    let (subject, group) = (format!("User:{USER}"), cluster.groups()[0]);
    let allow = |resource| json!({"resource": resource, "actions": ["Sub"], "decision": "Allow"});
    let user = json!({"password": PASSWORD, "userType": "Normal"});
    let policy = json!({"policies": [{"entries": [allow("Topic:*"), allow("Group:*")]}]});
    for (code, body) in [(AUTH_CREATE_USER, user), (AUTH_CREATE_ACL, policy)] {
        let fields: &Fields<'_> = &[("username", &USER), ("subject", &subject), ("asMaster", &true)];
        until(|| cluster.client_of_master(group)?.call(code, fields, body.to_string().as_bytes()));
    }
    until(|| create_topic(&mut cluster.client_of_master(group)?, SHARED, 2, ""));
    let (large, small) = (0, 1);
    for (queue, bytes) in [(large, 4_000), (small, 1)] {
        let send =
            |fields: &Fields<'_>| cluster.client_of_master(group)?.call(SEND_MESSAGE_V2, fields, &vec![b'x'; bytes]);
        until(|| with_send_fields(queue, false, send));
    }
    let read = |client: &mut Client, queue| match pull(client, SHARED, (queue, false), 0, 0)?.records().len() {
        0 => Err(format!("queue {queue} of {SHARED} gives nothing")),
        _ => Ok(()),
    };
    until(|| {
        let mut admin = cluster.client_of_master(group)?;
        let master = admin.connection()?.to;
        let connect = || Client::of_user(cluster.plan, master, USER, PASSWORD);
        reset_rate(&mut admin, &subject, "readBytesPerSecond", 700)?;
        let (mut greedy, mut quiet) = (connect(), connect());
        read(&mut greedy, large)?;
        (0..3).try_for_each(|_| in_time("a quiet read", || read(&mut quiet, small)))?;
        if read(&mut greedy, large).is_ok() {
            return Err("a reader is served although it is in debt".to_owned());
        }
        match (0..MAX_GREEDY_READS).try_for_each(|_| read(&mut connect(), large)) {
            Ok(()) => Err("new connections escape the rate for reads".to_owned()),
            Err(_) => Ok(()),
        }
    });
}

pub(super) fn set_up(client: &mut Client) -> Attempt<Box<dyn Workload>> {
    create_topic(client, LIMITED, 1, "")?;
    create_topic(client, RING, 1, "")?;
    create_topic(client, PACED, 1, "")?;
    create_topic(client, SHARED, 1, "")?;
    set(client, PACED, &json!({"limits": {"sendMessagesPerSecond": 7}}))?;
    set(client, RING, &json!({"limits": {"maxBytes": RING_BYTES}, "whenFull": "dropOldest"}))?;
    Ok(Box::new(Quotas {
        ledger: Ledger::new(LIMITED, 1),
        newest: None,
        unconfirmed: 0,
        marks: Vec::new(),
        serial: 0,
        has_seen_turns: false,
    }))
}

impl Quotas {
    fn send(&mut self, client: &mut Client) -> Attempt {
        let messages: Vec<_> = (0..random::pick(&[1, 1, 12])).map(|_| self.ledger.message()).collect();
        let mut batch = Message::batch(&messages);
        let outcome = batch.send(client).map(drop);
        let fate = match &outcome {
            Ok(()) => Fate::Required,
            Err(cause) if cause.contains("[QUOTA ") => Fate::Forbidden,
            Err(_) => Fate::Possible,
        };
        messages.iter().for_each(|message| self.ledger.promise(&message.name).fate = fate);
        outcome
    }

    fn mark(&mut self, client: &mut Client) -> Attempt {
        let current = self.marks.pop_if(|_| random::one_in(2));
        let topic = current.map_or_else(|| format!("Mark{}", self.serial), |(topic, _)| topic);
        let rate = (!random::one_in(3)).then_some(self.serial);
        set(client, &topic, &json!({"limits": {"sendMessagesPerSecond": rate}}))?;
        self.marks.push((topic, rate));
        Ok(())
    }

    fn check_ring(&self, client: &mut Client) -> Attempt {
        let bytes = client.call(GET_TOPIC_STORAGE, &[("topic", &RING)], &[])?.json()["bytes"].as_u64().unwrap();
        if bytes > RING_BYTES {
            return Err(format!("{RING} still has {bytes} bytes"));
        }
        let first = client.call(GET_MIN_OFFSET, &[("topic", &RING), ("queueId", &0)], &[])?.number("offset");
        if first > 0 && bytes + RECORD_BYTES < RING_BYTES {
            // A new master may lack unconfirmed messages, which must not have pushed out others.
            return Err(format!("{RING} has dropped messages although it has only {bytes} bytes"));
        }
        let is_kept = (self.unconfirmed + 1) * RECORD_BYTES <= RING_BYTES;
        let Some((offset, name)) = self.newest.as_ref().filter(|_| is_kept) else { return Ok(()) };
        let found = pull(client, RING, (0, false), *offset, 0)?.records().first().map(name_of);
        if found.as_ref() == Some(name) { Ok(()) } else { Err(format!("{RING} has {found:?} instead of {name}")) }
    }

    /// Whichever replica is the master enforces the rate.
    fn check_rate(client: &mut Client) -> Attempt {
        let began = kernel::now();
        (0..10).try_for_each(|_| Message::new(PACED, PACED, 0).send(client).map(drop))?;
        let took = kernel::now() - began;
        // A hand-over in between brings a second burst, so this may be repeated.
        if took >= Duration::from_millis(400) {
            Ok(())
        } else {
            Err(format!("10 messages at 7 a second took {took:?}"))
        }
    }
}

impl Workload for Quotas {
    fn step(&mut self, client: &mut Client) -> Attempt {
        self.serial += 1;
        match random::number(0..12) {
            0 => {
                let (rate, size) = (random::pick(&[5, 5, 40]), random::pick(&[None, None, Some(20_000)]));
                set(client, LIMITED, &json!({"limits": {"sendMessagesPerSecond": rate, "maxBytes": size}}))
            }
            1 => self.mark(client),
            2 => self.ledger.follow(client).map(drop),
            3 => self.ledger.message().send_oneway(client),
            4..=6 => self.send(client),
            _ => {
                let mut message = Message::new(RING, &format!("{RING}-{}", self.serial), 0);
                let response = message.send(client).inspect_err(|_| self.unconfirmed += 1)?;
                self.newest = Some((response.number("queueOffset"), message.name));
                Ok(())
            }
        }
    }

    fn check(&mut self, client: &mut Client) -> Attempt {
        let found = client.call(GET_QUOTAS, &[], &[])?.json();
        for (topic, rate) in &self.marks {
            let stored = found["quotas"][format!("Topic:{topic}")]["limits"]["sendMessagesPerSecond"].as_u64();
            assert_eq!(stored, *rate, "the rate of {topic}");
        }
        self.check_ring(client)?;
        self.ledger.check(client)?;
        if !self.has_seen_turns {
            check_senders_take_turns(client)?;
            self.has_seen_turns = true;
        }
        Self::check_rate(client)
    }
}
