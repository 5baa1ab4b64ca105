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

struct Transactions {
    ledger: Ledger,
    committed: BTreeSet<String>,
}

pub(super) fn set_up(client: &mut Client) -> Attempt<Box<dyn Workload>> {
    create_topic(client, TOPIC, 1, "")?;
    Ok(Box::new(Transactions { ledger: Ledger::new(TOPIC, 1), committed: BTreeSet::new() }))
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
        self.end(client, &message.name, (response.number("queueOffset"), position), false)
    }

    fn end(&self, client: &mut Client, name: &str, (offset, position): (i64, i64), is_checked: bool) -> Attempt {
        let commits = self.committed.contains(name);
        trace!("{} {name} at {offset}", if commits { "commits" } else { "rolls back" });
        let fields: &Fields<'_> = &[
            ("producerGroup", &PRODUCER_GROUP),
            ("tranStateTableOffset", &offset),
            ("commitLogOffset", &position),
            ("commitOrRollback", &if commits { TRANSACTION_COMMIT } else { TRANSACTION_ROLLBACK }),
            ("fromTransactionCheck", &is_checked),
        ];
        // Another producer of the group may answer a check at the same moment, so that two ends race in the broker.
        if random::one_in(4) {
            client.connection()?.oneway(END_TRANSACTION, fields, &[])?;
            client.disconnect();
        }
        client.connection()?.oneway(END_TRANSACTION, fields, &[])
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

impl Workload for Transactions {
    fn step(&mut self, client: &mut Client) -> Attempt {
        match random::number(0..4) {
            0 => self.answer_checks(client),
            1 => self.ledger.follow(client).map(drop),
            _ => self.begin(client),
        }
    }

    fn check(&mut self, client: &mut Client) -> Attempt {
        self.answer_checks(client)?;
        self.ledger.check(client)
    }
}
