//! A schedule fires every second exactly once, however often it is set again.

use rocketmq_codec::message::properties::{self, name};
use rocketmq_codec::request_code::SET_SCHEDULE;
use serde_json::json;

use super::ledger::pull;
use super::{Workload, create_topic};
use crate::client::{Attempt, Client};
use crate::kernel::{self, random};
use crate::plan::MAX_CLOCK_ERROR;

const TOPIC: &str = "Ticks";
const EVERY_MS: i64 = 1_000;

struct Schedules {
    /// The latest time at which the first firing is due.
    first_due_ms: i64,
}

pub(super) fn set_up(client: &mut Client) -> Attempt<Box<dyn Workload>> {
    create_topic(client, TOPIC, 1, "")?;
    set(client)?;
    Ok(Box::new(Schedules { first_due_ms: latest_clock_ms() + EVERY_MS }))
}

fn latest_clock_ms() -> i64 {
    kernel::now_ms() + MAX_CLOCK_ERROR.as_millis() as i64
}

fn set(client: &mut Client) -> Attempt {
    let message = json!({"body": "eA==", "properties": {"version": kernel::now_ms().to_string()}});
    let schedule = json!({"timing": {"everyMs": EVERY_MS}, "catchUp": "all", "message": message});
    client.call(SET_SCHEDULE, &[("name", &"tick"), ("topic", &TOPIC)], schedule.to_string().as_bytes()).map(drop)
}

impl Workload for Schedules {
    fn step(&mut self, client: &mut Client) -> Attempt {
        if random::one_in(20) { set(client) } else { Ok(()) }
    }

    fn check(&mut self, client: &mut Client) -> Attempt {
        let (began_ms, mut offset, mut last_ms) = (kernel::now_ms(), 0, None);
        loop {
            let response = pull(client, TOPIC, (0, false), offset, 0)?;
            for record in response.records() {
                let due_ms: i64 = properties::get(&record.properties, name::SCHEDULE_DUE_MS).unwrap().parse().unwrap();
                let is_next = last_ms.map_or(due_ms <= self.first_due_ms, |last_ms| due_ms == last_ms + EVERY_MS);
                assert!(is_next, "{due_ms} has fired after {last_ms:?}, at {}", record.store_timestamp);
                assert!(due_ms <= latest_clock_ms(), "{due_ms} has fired early");
                last_ms = Some(due_ms);
            }
            offset = response.number("nextBeginOffset");
            if response.0.body.is_empty() {
                let is_current = last_ms > Some(began_ms - EVERY_MS);
                return if is_current { Ok(()) } else { Err(format!("the last firing was due at {last_ms:?}")) };
            }
        }
    }
}
