//! Delay levels, timers, recalls, retries and dead letters: what waits is delivered, and not early.

use rocketmq_codec::message::properties::name;
use rocketmq_codec::request_code::{CONSUMER_SEND_MSG_BACK, RECALL_MESSAGE};
use serde_json::json;

use super::ledger::{Fate, Ledger};
use super::message::{Message, name_of};
use super::{Workload, create_topic, set_group};
use crate::client::{Attempt, Client, Fields};
use crate::kernel::{self, random};
use crate::plan::{DELAY_LEVELS_MS, MAX_CLOCK_ERROR};

const GROUP: &str = "failing";
const TOPICS: [&str; 3] = ["Later", "%RETRY%failing", "%DLQ%failing"];

struct Waiting {
    /// In the order of [`TOPICS`].
    ledgers: [Ledger; 3],
    /// The names and log positions of messages that the consumer has read, and will fail.
    failing: Vec<(String, i64)>,
}

pub(super) fn set_up(client: &mut Client) -> Attempt<Box<dyn Workload>> {
    set_group(client, &json!({"groupName": GROUP}))?;
    TOPICS.iter().try_for_each(|topic| create_topic(client, topic, 1, ""))?;
    Ok(Box::new(Waiting { ledgers: TOPICS.map(|topic| Ledger::new(topic, 1)), failing: Vec::new() }))
}

impl Waiting {
    fn send(&mut self, client: &mut Client) -> Attempt {
        let (ledger, level, is_timer) = (&mut self.ledgers[0], random::index(DELAY_LEVELS_MS.len()), random::one_in(2));
        let due_ms = kernel::now_ms() + DELAY_LEVELS_MS[level];
        let (mut message, not_before_ms) = match is_timer {
            true if random::one_in(2) => (
                ledger.message().with(name::TIMER_DELAY_MS, DELAY_LEVELS_MS[level]),
                due_ms - client.plan.timer_precision_ms,
            ),
            true => (ledger.message().with(name::TIMER_DELIVER_MS, due_ms), due_ms - client.plan.timer_precision_ms),
            false => (ledger.message().with("DELAY", level + 1), due_ms),
        };
        trace!(
            "{} waits {} ms for a {}",
            message.name,
            DELAY_LEVELS_MS[level],
            if is_timer { "timer" } else { "level" }
        );
        let promise = ledger.promise(&message.name);
        (promise.may_repeat, promise.not_before_ms) = (true, not_before_ms);
        let response = message.send_with_retries(client)?;
        let Some(handle) = response.0.ext_field("recallHandle").filter(|_| random::one_in(4)) else {
            promise.fate = Fate::Required;
            return Ok(());
        };
        let recall =
            |client: &mut Client| client.call(RECALL_MESSAGE, &[("topic", &TOPICS[0]), ("recallHandle", &handle)], &[]);
        // The repeat of a recall that has failed may find the first marker, and promises as much as one that stores it.
        recall(client).or_else(|_| recall(client))?;
        if kernel::now_ms() + (MAX_CLOCK_ERROR.as_millis() as i64) < not_before_ms {
            trace!("has recalled {}", message.name);
            promise.fate = Fate::Forbidden;
        }
        Ok(())
    }

    fn consume(&mut self, client: &mut Client) -> Attempt {
        let response = self.ledgers[0].follow(client)?;
        self.failing.extend(response.records().iter().map(|record| (name_of(record), record.physical_offset)));
        // After a power cut, another record may be at such a position.
        while client.plan.may_lose_what_was_read() && !self.failing.is_empty() {
            self.send_back(client).inspect_err(|_| self.failing.clear())?;
        }
        Ok(())
    }

    fn send_back(&mut self, client: &mut Client) -> Attempt {
        let Some((name, position)) = self.failing.pop() else { return self.consume(client) };
        let (ledger, level) = if random::one_in(3) { (&mut self.ledgers[2], -1) } else { (&mut self.ledgers[1], 1) };
        trace!("sends {name} back, to {}", ledger.topic);
        let promise = ledger.promises.entry(name.clone()).or_default();
        promise.may_repeat = true;
        let fields: &Fields<'_> = &[("offset", &position), ("group", &GROUP), ("delayLevel", &level)];
        if level > 0 && random::one_in(2) {
            // What consumers do if a send-back fails. Their copy has the properties of an earlier retry.
            Message::new(TOPICS[1], &name, 0).with("DELAY", level).with("WAIT", false).send(client)?;
        } else if level > 0 && random::one_in(2) {
            let delay_ms = DELAY_LEVELS_MS[random::index(DELAY_LEVELS_MS.len())];
            client.call(CONSUMER_SEND_MSG_BACK, &[fields, &[("delayMs", &delay_ms)]].concat(), &[])?;
        } else {
            client.call(CONSUMER_SEND_MSG_BACK, fields, &[])?;
        }
        promise.fate = Fate::Required;
        Ok(())
    }
}

impl Workload for Waiting {
    fn step(&mut self, client: &mut Client) -> Attempt {
        if random::one_in(2) { self.send_back(client) } else { self.send(client) }
    }

    fn check(&mut self, client: &mut Client) -> Attempt {
        self.ledgers.iter_mut().try_for_each(|ledger| ledger.check(client))
    }
}
