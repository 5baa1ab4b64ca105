//! Waiting messages under a size quota: every replica counts them, none is dropped, and they stop counting when they
//! are delivered, recalled or purged.

use rocketmq_codec::message::properties::name;
use rocketmq_codec::request_code::{GET_TOPIC_STORAGE, PURGE_TOPIC, RECALL_MESSAGE};
use serde_json::{Value, json};

use super::message::Message;
use super::{Workload, create_topic, quotas};
use crate::client::{Attempt, Client, Fields};
use crate::kernel::{self, random};
use crate::plan::DELAY_LEVELS_MS;

/// It drops its oldest messages, and its timers outlast the run.
const REMINDERS: &str = "Reminders";
const REMINDERS_BYTES: u64 = 6_000;
/// All its messages are delivered or recalled in the end.
const SETTLED: &str = "Settled";

/// Neither a run nor a wrong clock reaches it.
const FAR_MS: i64 = 10 * 86_400_000;
/// What a timer's record has at least besides its body.
const OVERHEAD_BYTES: u64 = 200;

#[derive(Default)]
struct Sizes {
    serial: u64,
    /// The reminders that were acknowledged, and a lower bound of their bytes.
    reminders: u64,
    reminder_bytes: u64,
    /// The handles of the timers that have yet to be recalled.
    to_recall: Vec<String>,
    /// A timer may wait whose handle has not arrived.
    has_lost_handle: bool,
}

pub(super) fn set_up(client: &mut Client) -> Attempt<Box<dyn Workload>> {
    [REMINDERS, SETTLED].into_iter().try_for_each(|topic| create_topic(client, topic, 1, ""))?;
    quotas::set(client, REMINDERS, &json!({"limits": {"maxBytes": REMINDERS_BYTES}, "whenFull": "dropOldest"}))?;
    quotas::set(client, SETTLED, &json!({"limits": {"maxBytes": 20_000}}))?;
    Ok(Box::<Sizes>::default())
}

/// With the number of its waiting messages, which the ledger has no part in.
fn storage(client: &mut Client, topic: &str) -> Attempt<Value> {
    let fields: &Fields<'_> = &[("topic", &topic), ("before", &i64::MAX), ("waiting", &true)];
    Ok(client.call(GET_TOPIC_STORAGE, fields, &[])?.json())
}

impl Sizes {
    fn message(&mut self, topic: &str) -> Message {
        self.serial += 1;
        Message::new(topic, &format!("{topic}-{}", self.serial), 0)
    }

    fn timer(&mut self, topic: &str, delay_ms: i64) -> Message {
        self.message(topic).with(name::TIMER_DELIVER_MS, kernel::now_ms() + delay_ms)
    }

    fn remind(&mut self, client: &mut Client) -> Attempt {
        let mut message = self.timer(REMINDERS, FAR_MS);
        message.send(client)?;
        self.reminders += 1;
        self.reminder_bytes += message.body_bytes() + OVERHEAD_BYTES;
        Ok(())
    }

    fn send_to_recall(&mut self, client: &mut Client) -> Attempt {
        let sent = self.timer(SETTLED, FAR_MS).send(client);
        self.has_lost_handle |= sent.as_ref().is_err_and(|cause| !cause.contains("[QUOTA "));
        self.to_recall.push(sent?.text("recallHandle").to_owned());
        Ok(())
    }

    fn recall(&mut self, client: &mut Client) -> Attempt {
        while let Some(handle) = self.to_recall.last() {
            client.call(RECALL_MESSAGE, &[("topic", &SETTLED), ("recallHandle", handle)], &[])?;
            self.to_recall.pop();
        }
        Ok(())
    }

    fn check_reminders(&mut self, client: &mut Client) -> Attempt {
        let found = storage(client, REMINDERS)?;
        let [delayed, waiting, stored] = [&found["waiting"]["delayed"], &found["waitingBytes"], &found["bytes"]]
            .map(|number| number.as_u64().unwrap_or(0));
        if delayed < self.reminders || waiting < self.reminder_bytes {
            return Err(format!("{} reminders of {} bytes were sent: {found}", self.reminders, self.reminder_bytes));
        }
        if stored > REMINDERS_BYTES {
            return Err(format!("{REMINDERS} is too large: {found}"));
        }
        if waiting < REMINDERS_BYTES {
            return self.message(REMINDERS).send(client).map(drop);
        }
        match self.remind(client) {
            Err(cause) if cause.contains("[QUOTA maxBytes]") => Ok(()),
            Err(cause) => Err(cause),
            Ok(()) => Err(format!("{REMINDERS} accepts a reminder although it is full of them")),
        }
    }

    fn check_settled(&mut self, client: &mut Client) -> Attempt {
        self.recall(client)?;
        let found = storage(client, SETTLED)?;
        if found["waitingBytes"] == 0 {
            return Ok(());
        }
        if self.has_lost_handle && found["waiting"]["delayed"] != 0 {
            client.call(PURGE_TOPIC, &[("topic", &SETTLED), ("before", &i64::MAX), ("waiting", &true)], &[])?;
        }
        Err(format!("something still waits for {SETTLED}: {found}"))
    }
}

impl Workload for Sizes {
    fn step(&mut self, client: &mut Client) -> Attempt {
        let level = random::index(DELAY_LEVELS_MS.len());
        match random::number(0..10) {
            0 | 1 => self.remind(client),
            2 | 3 => self.message(REMINDERS).send(client).map(drop),
            // They are carried forward with every deletion of their file, so they must stay few.
            4 | 5 if self.serial < 60 => self.send_to_recall(client),
            6 => self.timer(SETTLED, DELAY_LEVELS_MS[level]).send(client).map(drop),
            7 => self.message(SETTLED).with("DELAY", level + 1).send(client).map(drop),
            _ => self.recall(client),
        }
    }

    fn check(&mut self, client: &mut Client) -> Attempt {
        self.check_settled(client)?;
        self.check_reminders(client)
    }
}
