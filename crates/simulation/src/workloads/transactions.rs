//! Transactions: a message is delivered exactly if its local transaction committed, whether the producer says so or is asked.

use std::collections::BTreeSet;

use rocketmq_codec::message::message_id::decode_offset_id;
use rocketmq_codec::message::properties::name;
use rocketmq_codec::message::sys_flag::{TRANSACTION_COMMIT, TRANSACTION_PREPARED, TRANSACTION_ROLLBACK};
use rocketmq_codec::request_code::{CHECK_TRANSACTION_STATE, END_TRANSACTION, HEART_BEAT};
use serde_json::json;

use super::ledger::{Fate, Ledger};
use super::message::{PRODUCER_GROUP, name_of};
use super::{Workload, create_topic};
use crate::client::{Attempt, Client, Fields};
use crate::kernel::random;

const TOPIC: &str = "Payments";

/// The queue offset of a half message, and its position in the log.
type Place = (i64, i64);

struct Transactions {
    ledger: Ledger,
    committed: BTreeSet<String>,
    /// Those whose rollback was acknowledged.
    rolled_back: Vec<Place>,
}

pub(super) fn set_up(client: &mut Client) -> Attempt<Box<dyn Workload>> {
    create_topic(client, TOPIC, 1, "")?;
    Ok(Box::new(Transactions { ledger: Ledger::new(TOPIC, 1), committed: BTreeSet::new(), rolled_back: Vec::new() }))
}

impl Transactions {
    fn begin(&mut self, client: &mut Client) -> Attempt {
        let (message, has_id) = (self.ledger.message(), client.plan.deduplicates() && random::one_in(3));
        let message = if has_id { message.with_id() } else { message };
        let mut message = message.with("TRAN_MSG", true).with(name::PRODUCER_GROUP, PRODUCER_GROUP);
        message.sys_flag = TRANSACTION_PREPARED;
        let promise = self.ledger.promise(&message.name);
        (promise.fate, promise.may_repeat) = (Fate::Forbidden, !has_id);
        let response = message.send_with_retries(client)?;
        if !random::one_in(3) {
            promise.fate = Fate::Required;
            self.committed.insert(message.name.clone());
        }
        if random::one_in(3) {
            return self.answer_checks(client);
        }
        let (_, position) = decode_offset_id(response.text("msgId")).unwrap();
        let place = (response.number("queueOffset"), position);
        if self.committed.contains(&message.name) || random::one_in(3) {
            return self.end(client, &message.name, place, false);
        }
        trace!("rolls back {} at {place:?}, and waits for the response", message.name);
        with_end_fields(place, TRANSACTION_ROLLBACK, false, |fields| client.call(END_TRANSACTION, fields, &[]))?;
        self.rolled_back.push(place);
        Ok(())
    }

    fn end(&self, client: &mut Client, name: &str, place: Place, is_checked: bool) -> Attempt {
        let commits = self.committed.contains(name);
        trace!("{} {name} at {place:?}", if commits { "commits" } else { "rolls back" });
        let flag = if commits { TRANSACTION_COMMIT } else { TRANSACTION_ROLLBACK };
        // Another producer of the group may answer a check at the same moment, so that two ends race in the broker.
        if random::one_in(4) {
            end_oneway(client, place, flag, is_checked)?;
            client.disconnect();
        }
        end_oneway(client, place, flag, is_checked)
    }

    /// An acknowledged rollback holds on every later master, so the message stays forbidden.
    fn commit_too_late(&self, client: &mut Client) -> Attempt {
        let place = random::pick(&self.rolled_back);
        trace!("commits at {place:?}, which was rolled back");
        end_oneway(client, place, TRANSACTION_COMMIT, false)
    }

    fn answer_checks(&self, client: &mut Client) -> Attempt {
        let heartbeat = json!({"clientID": "shop", "producerDataSet": [{"groupName": PRODUCER_GROUP}]});
        client.call(HEART_BEAT, &[], heartbeat.to_string().as_bytes())?;
        let requests = std::mem::take(&mut client.connection()?.requests);
        for check in requests.iter().filter(|request| request.0.code == CHECK_TRANSACTION_STATE && !random::one_in(4)) {
            let place = (check.number("tranStateTableOffset"), check.number("commitLogOffset"));
            self.end(client, &name_of(&check.records()[0]), place, true)?;
        }
        Ok(())
    }
}

fn with_end_fields<T>(place: Place, flag: i32, is_checked: bool, send: impl FnOnce(&Fields<'_>) -> T) -> T {
    let (offset, position) = place;
    send(&[
        ("producerGroup", &PRODUCER_GROUP),
        ("tranStateTableOffset", &offset),
        ("commitLogOffset", &position),
        ("commitOrRollback", &flag),
        ("fromTransactionCheck", &is_checked),
    ])
}

fn end_oneway(client: &mut Client, place: Place, flag: i32, is_checked: bool) -> Attempt {
    with_end_fields(place, flag, is_checked, |fields| client.connection()?.oneway(END_TRANSACTION, fields, &[]))
}

impl Workload for Transactions {
    fn step(&mut self, client: &mut Client) -> Attempt {
        match random::number(0..5) {
            0 => self.answer_checks(client),
            1 => self.ledger.follow(client).map(drop),
            2 if !self.rolled_back.is_empty() => self.commit_too_late(client),
            _ => self.begin(client),
        }
    }

    fn check(&mut self, client: &mut Client) -> Attempt {
        self.answer_checks(client)?;
        self.ledger.check(client)
    }
}
