//! POP: a message returns until it is acknowledged, and not afterwards. An orderly consumer gets no message before its predecessors.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::Ordering;

use rocketmq_codec::message::MessageRecord;
use rocketmq_codec::message::properties::{self, name};
use rocketmq_codec::request_code::{ACK_MESSAGE, CHANGE_MESSAGE_INVISIBLETIME, DELETE_SUBSCRIPTIONGROUP, POP_MESSAGE};
use rocketmq_codec::response_code::{POLLING_TIMEOUT, PULL_NOT_FOUND};
use serde_json::json;

use super::ledger::Ledger;
use super::message::name_of;
use super::{Workload, create_topic, set_group};
use crate::client::{Attempt, Client, Fields, Frame};
use crate::clocks::TIME_MAY_JUMP;
use crate::kernel::{self, random};
use crate::layout::Group;
use crate::plan::MAX_CLOCK_ERROR;

const TOPIC: &str = "Jobs";
const GROUP: &str = "workers";

struct Pop {
    ledger: Ledger,
    is_orderly: bool,
    /// An ack was sent for these.
    done: BTreeSet<String>,
    /// When a message may return at the earliest. Among faults only its first delivery promises that, because a crash
    /// can repeat a redelivery, and loses the batches of orderly pops.
    invisible_until_ms: BTreeMap<String, i64>,
    /// For each queue, the offset after the last one that was delivered.
    next_offsets: [i64; 2],
    running: Vec<Lease>,
    /// These have failed, and the response to that counts as lost.
    unconfirmed: Vec<Lease>,
}

/// A popped message.
#[derive(Clone)]
struct Lease {
    name: String,
    handle: String,
    queue_id: i32,
    offset: i64,
    until_ms: i64,
}

impl Lease {
    fn of(response: &Frame, record: &MessageRecord<'_>, until_ms: i64) -> Self {
        let (name, handle) = (name_of(record), handle_of(response, record));
        Self { name, handle, queue_id: record.queue_id, offset: record.queue_offset, until_ms }
    }

    fn request(&self, client: &mut Client, code: i32, is_repeatable_failure: bool) -> Attempt {
        let is_retry = self.handle.split(' ').nth(4) != Some("0");
        let fields: &Fields<'_> = &[
            ("consumerGroup", &GROUP),
            ("topic", &if is_retry { format!("%RETRY%{GROUP}_{TOPIC}") } else { TOPIC.into() }),
            ("queueId", &self.queue_id),
            ("offset", &self.offset),
            ("extraInfo", &self.handle),
            ("invisibleTime", &500),
            ("failed", &is_repeatable_failure),
            ("repeatable", &is_repeatable_failure),
        ];
        client.call(code, fields, &[]).map(drop)
    }

    /// Its entry in the field `acks` of a pop.
    fn entry(&self) -> String {
        let fields: Vec<_> = self.handle.split(' ').collect();
        [4, 6, 0, 1, 2, 3, 7].map(|index| fields[index]).join(" ")
    }
}

pub(super) fn set_up(client: &mut Client) -> Attempt<Box<dyn Workload>> {
    create_topic(client, TOPIC, 2, "")?;
    create_group(client)?;
    let (ledger, (done, invisible_until_ms, next_offsets, running, unconfirmed)) =
        (Ledger::new(TOPIC, 2), Default::default());
    Ok(Box::new(Pop {
        ledger,
        is_orderly: random::one_in(4),
        done,
        invisible_until_ms,
        next_offsets,
        running,
        unconfirmed,
    }))
}

fn create_group(client: &mut Client) -> Attempt {
    set_group(client, &json!({"groupName": GROUP, "retryMaxTimes": 999}))
}

impl Pop {
    /// The pop carries the ack of `finished`.
    fn pop(&mut self, client: &mut Client, is_diligent: bool, finished: Option<&Lease>) -> Attempt {
        self.done.extend(finished.map(|lease| lease.name.clone()));
        let (began_ms, invisible_ms) = (kernel::now_ms(), random::pick(&[1_000, 3_000]));
        let fields: &Fields<'_> = &[
            ("consumerGroup", &GROUP),
            ("topic", &TOPIC),
            ("queueId", &-1),
            ("maxMsgNums", &if is_diligent { 32 } else { random::pick(&[1, 4]) }),
            ("invisibleTime", &invisible_ms),
            ("pollTime", &if finished.is_some() { 0 } else { random::pick(&[0, 300]) }),
            ("bornTime", &began_ms),
            ("order", &self.is_orderly),
        ];
        let mut fields = fields.to_vec();
        let acks = finished.map(Lease::entry);
        if let Some(acks) = &acks {
            fields.push(("acks", acks));
        }
        let response = client.ask(POP_MESSAGE, &fields, &[POLLING_TIMEOUT, PULL_NOT_FOUND])?;
        let records = response.records();
        let lease_ms = if TIME_MAY_JUMP.load(Ordering::Relaxed) { 0 } else { invisible_ms };
        let until_ms = began_ms + lease_ms - MAX_CLOCK_ERROR.as_millis() as i64;
        let is_planned = client.plan.has_only_planned_stops;
        records.iter().for_each(|record| self.note_delivery(record, until_ms, is_planned));
        match finished {
            Some(lease) if response.has("acked") => self.note_ack(lease),
            Some(lease) => self.ack(client, lease)?,
            None => {}
        }
        let leases: Vec<_> = records.iter().map(|record| Lease::of(&response, record, until_ms)).collect();
        for (index, lease) in leases.iter().enumerate() {
            if is_diligent || !random::one_in(3) {
                self.ack(client, lease)?;
                continue;
            }
            if self.is_orderly {
                // The rest of its queue's batch returns with it.
                for later in leases[index + 1..].iter().filter(|later| later.queue_id == lease.queue_id) {
                    self.invisible_until_ms.remove(&later.name);
                }
            }
            if random::one_in(2) {
                trace!("returns {}", lease.name);
                self.invisible_until_ms.remove(&lease.name);
                let is_repeated = !self.is_orderly && random::one_in(2);
                self.unconfirmed.extend(is_repeated.then(|| lease.clone()));
                lease.request(client, CHANGE_MESSAGE_INVISIBLETIME, is_repeated)?;
            } else if !self.is_orderly && random::one_in(2) {
                self.running.push(lease.clone());
            }
        }
        Ok(())
    }

    fn ack(&mut self, client: &mut Client, lease: &Lease) -> Attempt {
        self.done.insert(lease.name.clone());
        lease.request(client, ACK_MESSAGE, false)?;
        self.note_ack(lease);
        Ok(())
    }

    fn note_ack(&mut self, lease: &Lease) {
        trace!("has acknowledged {}", lease.name);
        if kernel::now_ms() < lease.until_ms {
            self.invisible_until_ms.entry(lease.name.clone()).and_modify(|until_ms| *until_ms = i64::MAX);
        }
    }

    /// Repeats the ack of a long job until its lease ends, so the ack may go to another master than the pop did.
    fn finish_job(&mut self, client: &mut Client) -> Attempt {
        self.running.retain(|lease| kernel::now_ms() < lease.until_ms);
        let Some(lease) = self.running.pop() else { return Ok(()) };
        let acked = if random::one_in(2) { self.pop(client, false, Some(&lease)) } else { self.ack(client, &lease) };
        acked.inspect_err(|_| self.running.push(lease))
    }

    fn note_delivery(&mut self, record: &MessageRecord<'_>, until_ms: i64, is_planned: bool) {
        let (name, offset) = (name_of(record), record.queue_offset);
        trace!("gets {name} at {}/{offset}, after {} attempts", record.queue_id, record.reconsume_times);
        self.ledger.promise(&name);
        let promised_ms = self.invisible_until_ms.remove(&name).unwrap_or(0);
        assert!(promised_ms < i64::MAX, "{name} returns after its ack");
        assert!(promised_ms <= kernel::now_ms(), "{name} returns while it is invisible");
        if self.is_orderly {
            let next = &mut self.next_offsets[record.queue_id as usize];
            assert!(offset <= *next, "{name} overtakes offset {next}");
            *next = (offset + 1).max(*next);
        }
        if is_planned || !self.is_orderly && properties::get(&record.properties, name::POP_CK).is_none() {
            self.invisible_until_ms.insert(name, until_ms);
        }
    }
}

fn handle_of(response: &Frame, record: &MessageRecord<'_>) -> String {
    if let Some(handle) = properties::get(&record.properties, name::POP_CK) {
        return handle.to_owned();
    }
    let (queue, offset) = (record.queue_id, record.queue_offset);
    let start =
        response.text("startOffsetInfo").split(';').find_map(|it| it.strip_prefix(&format!("0 {queue} "))).unwrap();
    let [time, invisible, revive_queue] = ["popTime", "invisibleTime", "reviveQid"].map(|field| response.text(field));
    let broker = Group::FIRST.name();
    format!("{start} {time} {invisible} {revive_queue} 0 {broker} {queue} {offset}")
}

impl Workload for Pop {
    fn step(&mut self, client: &mut Client) -> Attempt {
        if random::one_in(20) {
            // The group keeps its offsets, and with them its messages in flight and its retries.
            trace!("deletes its group");
            client.call(DELETE_SUBSCRIPTIONGROUP, &[("groupName", &GROUP)], &[])?;
            return create_group(client);
        }
        if let Some(lease) = self.unconfirmed.pop_if(|_| random::one_in(3)) {
            trace!("repeats the failure of {}", lease.name);
            return lease.request(client, CHANGE_MESSAGE_INVISIBLETIME, true);
        }
        if !self.running.is_empty() && random::one_in(3) {
            return self.finish_job(client);
        }
        if random::one_in(2) {
            return self.pop(client, false, None);
        }
        let message = self.ledger.message();
        self.ledger.send(client, message)
    }

    fn check(&mut self, client: &mut Client) -> Attempt {
        self.pop(client, true, None)?;
        if let Some(name) = self.ledger.required().find(|name| !self.done.contains(*name)) {
            return Err(format!("{name} is not delivered"));
        }
        self.ledger.check(client)
    }
}
