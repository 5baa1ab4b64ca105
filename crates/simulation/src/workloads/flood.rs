//! One topic floods the log. A small topic that has no retention of its own and no group keeps all its messages.

use super::ledger::Ledger;
use super::message::Message;
use super::{Workload, create_topic_with};
use crate::client::{Attempt, Client};
use crate::kernel::random;

const QUIET: &str = "Quiet";
const FLOODED: &str = "Flooded";

/// So many of the largest messages stay below a tenth of the log.
const QUIET_MESSAGES: usize = 16;

struct Flood(Ledger);

pub(super) fn set_up(client: &mut Client) -> Attempt<Box<dyn Workload>> {
    [QUIET, FLOODED].into_iter().try_for_each(|topic| create_topic_with(client, topic, 2, ""))?;
    Ok(Box::new(Flood(Ledger::new(QUIET, 2))))
}

impl Workload for Flood {
    fn step(&mut self, client: &mut Client) -> Attempt {
        let Self(quiet) = self;
        if quiet.promises.len() < QUIET_MESSAGES && random::one_in(4) {
            let message = quiet.message();
            return quiet.send(client, message);
        }
        for _ in 0..16 {
            Message::new(FLOODED, "flood", random::index(2)).send(client)?;
        }
        quiet.follow(client).map(drop)
    }

    fn check(&mut self, client: &mut Client) -> Attempt {
        self.0.check(client)
    }
}
