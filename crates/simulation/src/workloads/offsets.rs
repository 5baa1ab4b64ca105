//! Members of a group take a queue in turn and commit. After a planned stop the next one finds the last commit.

use rocketmq_codec::request_code::{QUERY_CONSUMER_OFFSET, UPDATE_CONSUMER_OFFSET};
use serde_json::json;

use super::ledger::Ledger;
use super::{Workload, create_topic, set_group};
use crate::client::{Attempt, Client, Fields};
use crate::kernel::random;

const TOPIC: &str = "Events";
const GROUP: &str = "committers";
const QUEUE: &Fields<'_> = &[("consumerGroup", &GROUP), ("topic", &TOPIC), ("queueId", &0)];
/// Stands for the messages that a member has finished beyond its commit. The broker does not read it.
const FINISHED: &str = "Ag==";

struct Offsets {
    ledger: Ledger,
    /// Under which the current member has the queue.
    generation: Option<i64>,
    sent: i64,
    accepted: i64,
}

pub(super) fn set_up(client: &mut Client) -> Attempt<Box<dyn Workload>> {
    create_topic(client, TOPIC, 1, "")?;
    set_group(client, &json!({"groupName": GROUP}))?;
    client.call(UPDATE_CONSUMER_OFFSET, &[QUEUE, &[("commitOffset", &0)]].concat(), &[])?;
    Ok(Box::new(Offsets { ledger: Ledger::new(TOPIC, 1), generation: None, sent: 0, accepted: 0 }))
}

impl Offsets {
    fn take_queue(&mut self, client: &mut Client) -> Attempt {
        let response = client.call(QUERY_CONSUMER_OFFSET, &[QUEUE, &[("take", &true)]].concat(), &[])?;
        if response.0.ext_field("generation").is_none() {
            return Err("only the master gives a queue to a member".to_owned());
        }
        self.generation = Some(response.number("generation"));
        let offset = response.number("offset");
        trace!("takes the queue at {offset}");
        if client.plan.has_only_planned_stops {
            assert!(offset >= self.accepted, "the commit of {} is lost: the group is at {offset}", self.accepted);
            assert!(offset <= self.sent, "the group is at {offset}, which nobody has committed");
            let finished = response.0.ext_field("finished");
            assert!(offset == 0 || finished == Some(FINISHED), "what was finished beyond {offset} is forgotten");
        }
        Ok(())
    }

    fn commit(&mut self, client: &mut Client, generation: i64) -> Attempt {
        let message = self.ledger.message();
        self.ledger.send(client, message)?;
        self.sent += 1;
        let commit: &Fields<'_> = &[("commitOffset", &self.sent), ("generation", &generation), ("finished", &FINISHED)];
        client.call(UPDATE_CONSUMER_OFFSET, &[QUEUE, commit].concat(), &[])?;
        trace!("has committed {}", self.sent);
        self.accepted = self.sent;
        Ok(())
    }
}

impl Workload for Offsets {
    fn step(&mut self, client: &mut Client) -> Attempt {
        let Some(generation) = self.generation.take() else { return self.take_queue(client) };
        self.commit(client, generation)?;
        // A change of the owner is in the log with its offset, so most commits have to come between two of those.
        self.generation = (!random::one_in(8)).then_some(generation);
        Ok(())
    }

    fn check(&mut self, client: &mut Client) -> Attempt {
        self.take_queue(client)?;
        self.ledger.check(client)
    }
}
