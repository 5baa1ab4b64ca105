//! One topic floods the log or the disk. A small topic that has no retention of its own and no group keeps all its
//! messages. So does a larger one with a long retention, although its group has read them.

use rocketmq_codec::request_code::UPDATE_CONSUMER_OFFSET;
use serde_json::json;

use super::ledger::Ledger;
use super::message::Message;
use super::{Workload, create_topic_with, set_group};
use crate::client::{Attempt, Client, Fields};
use crate::kernel::random;

const QUIET: &str = "Quiet";
const AUDIT: &str = "Audit";
const FLOODED: &str = "Flooded";
const GROUP: &str = "prompt";

/// So many of the largest messages stay below a tenth of the log.
const QUIET_MESSAGES: usize = 16;
/// So many are more than that, and less than a flood that fills the disk.
const AUDIT_MESSAGES: usize = 120;

struct Flood {
    quiet: Ledger,
    audit: Ledger,
    /// Whether the group finishes the flood too.
    is_read: bool,
}

pub(super) fn set_up(client: &mut Client) -> Attempt<Box<dyn Workload>> {
    [QUIET, FLOODED].into_iter().try_for_each(|topic| create_topic_with(client, topic, 2, ""))?;
    create_topic_with(client, AUDIT, 1, "+retention.ms=7776000000")?;
    set_group(client, &json!({"groupName": GROUP}))?;
    Ok(Box::new(Flood { quiet: Ledger::new(QUIET, 2), audit: Ledger::new(AUDIT, 1), is_read: random::one_in(2) }))
}

fn commit(client: &mut Client, topic: &str, queue: usize, offset: i64) -> Attempt {
    let fields: &Fields<'_> =
        &[("consumerGroup", &GROUP), ("topic", &topic), ("queueId", &queue), ("commitOffset", &offset)];
    client.call(UPDATE_CONSUMER_OFFSET, fields, &[]).map(drop)
}

impl Workload for Flood {
    fn step(&mut self, client: &mut Client) -> Attempt {
        let Self { quiet, audit, is_read } = self;
        if quiet.promises.len() < QUIET_MESSAGES && random::one_in(4) {
            let message = quiet.message();
            return quiet.send(client, message);
        }
        if audit.promises.len() < AUDIT_MESSAGES {
            for _ in 0..12 {
                let message = audit.message();
                audit.send(client, message)?;
            }
            let read_to = audit.follow(client)?.number("nextBeginOffset");
            commit(client, AUDIT, 0, read_to)?;
        }
        let (queue, mut sent_to) = (random::index(2), 0);
        for _ in 0..16 {
            sent_to = Message::new(FLOODED, "flood", queue).send(client)?.number("queueOffset");
        }
        if *is_read {
            commit(client, FLOODED, queue, sent_to)?;
        }
        quiet.follow(client).map(drop)
    }

    fn check(&mut self, client: &mut Client) -> Attempt {
        self.quiet.check(client)?;
        self.audit.check(client)
    }
}
