//! Single messages, batches, shared frames, one-way sends, retries and ids: each is stored once, keeps its offset, and is found by its key.

use rocketmq_codec::request_code::QUERY_MESSAGE;
use rocketmq_codec::response_code::QUERY_NOT_FOUND;

use super::ledger::Ledger;
use super::message::{Message, name_of};
use super::{Workload, create_topic};
use crate::client::{Attempt, Client, Fields};
use crate::kernel::random;

const TOPIC: &str = "Orders";

struct Sends {
    ledger: Ledger,
    ids: Vec<String>,
}

pub(super) fn set_up(client: &mut Client) -> Attempt<Box<dyn Workload>> {
    create_topic(client, TOPIC, 2, "")?;
    Ok(Box::new(Sends { ledger: Ledger::new(TOPIC, 2), ids: Vec::new() }))
}

impl Workload for Sends {
    fn step(&mut self, client: &mut Client) -> Attempt {
        let Self { ledger, ids } = self;
        let message = match random::number(0..9) {
            0 | 1 => return ledger.follow(client).map(drop),
            2 => return ledger.message().send_oneway(client),
            3 => Message::batch(&[ledger.message(), ledger.message(), ledger.message()]),
            4 if client.plan.deduplicates() => {
                let message = ledger.message().with_id();
                ids.push(message.name.clone());
                message
            }
            5 if !ids.is_empty() => Message::new(TOPIC, &random::pick(ids), 0).with_id(),
            6 => return ledger.send_together(client),
            // Also right after a restart, a broker that serves a message must not deny its key.
            7 => {
                return ledger
                    .reread(client)?
                    .records()
                    .iter()
                    .take(2)
                    .try_for_each(|record| look_up(client, &name_of(record)));
            }
            _ => ledger.message(),
        };
        ledger.send(client, message)
    }

    fn check(&mut self, client: &mut Client) -> Attempt {
        for id in self.ids.iter().step_by(3) {
            self.ledger.send(client, Message::new(TOPIC, id, 0).with_id())?;
        }
        self.ledger.check(client)?;
        self.ledger.required().step_by(7).try_for_each(|key| look_up(client, key))
    }
}

/// The broker may refuse the lookup of a stored message, but not say that there is none.
fn look_up(client: &mut Client, key: &str) -> Attempt {
    let fields: &Fields<'_> =
        &[("topic", &TOPIC), ("key", &key), ("maxNum", &32), ("beginTimestamp", &0), ("endTimestamp", &i64::MAX)];
    let found =
        client.ask(QUERY_MESSAGE, fields, &[QUERY_NOT_FOUND]).map_err(|cause| format!("the key {key}: {cause}"))?;
    assert!(found.records().iter().any(|record| name_of(record) == key), "the key {key} does not find its message");
    Ok(())
}
