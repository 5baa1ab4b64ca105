//! Quotas of topics: a confirmed one holds on every replica, a refused message is not stored, and only the oldest messages are dropped.

use std::time::Duration;

use rocketmq_codec::request_code::{GET_MIN_OFFSET, GET_QUOTAS, GET_TOPIC_STORAGE, SET_QUOTA};
use serde_json::{Value, json};

use super::ledger::{Fate, Ledger, pull};
use super::message::{Message, name_of};
use super::{Workload, create_topic};
use crate::client::{Attempt, Client};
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

struct Quotas {
    ledger: Ledger,
    /// The offset and name of the last message that was acknowledged for the ring.
    newest: Option<(i64, String)>,
    /// Sends to the ring that failed. Any of them may arrive after that one.
    unconfirmed: u64,
    /// Topics that exist only as the subject of a quota, with its confirmed rate. One whose change failed is given up.
    marks: Vec<(String, Option<u64>)>,
    serial: u64,
}

pub(crate) fn set(client: &mut Client, topic: &str, change: &Value) -> Attempt {
    trace!("sets the quota of {topic} to {change}");
    client.call(SET_QUOTA, &[("subject", &format!("Topic:{topic}"))], change.to_string().as_bytes()).map(drop)
}

pub(super) fn set_up(client: &mut Client) -> Attempt<Box<dyn Workload>> {
    create_topic(client, LIMITED, 1, "")?;
    create_topic(client, RING, 1, "")?;
    create_topic(client, PACED, 1, "")?;
    set(client, PACED, &json!({"limits": {"sendMessagesPerSecond": 7}}))?;
    set(client, RING, &json!({"limits": {"maxBytes": RING_BYTES}, "whenFull": "dropOldest"}))?;
    Ok(Box::new(Quotas { ledger: Ledger::new(LIMITED, 1), newest: None, unconfirmed: 0, marks: Vec::new(), serial: 0 }))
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
        Self::check_rate(client)
    }
}
