//! The sends of a producer that has an id and numbers its attempts.

use rocketmq_codec::message::sends::{ENTRY_FIELD, Entry, Stored};
use rocketmq_codec::request_code::{SEND_MESSAGE_V2, SEND_MESSAGES};

use crate::support::{Peer, Received, send_fields};

pub const PRODUCER: (&str, &str) = ("producerId", "0123456789abcdef");
pub const STORED: &str = "0";
pub const OUT_OF_SEQUENCE: &str = "2 outOfSequence";

/// The `series` of an attempt that depends on no other.
pub fn first(number: i32) -> i32 {
    i32::MIN | number
}

pub fn follows(number: i32) -> i32 {
    first(number) | 1 << 30
}

/// The code of a response, and its cause if it has one.
pub fn outcome(response: &Received) -> String {
    let code = response.code;
    response.optional("cause").map_or(code.to_string(), |cause| format!("{code} {cause}"))
}

pub fn entry(topic: &str, series: i32) -> Entry<'_> {
    Entry { topic: topic.into(), series: Some(series), body: b"x", ..Entry::default() }
}

impl Peer {
    /// Sends to queue 0 of T, unless `changes` replace those fields.
    pub fn attempt_with(&mut self, series: i32, changes: &[(&str, &str)], body: &[u8]) -> Received {
        let series = series.to_string();
        let mut fields = [send_fields("T", "0", ""), vec![PRODUCER, ("series", &series)]].concat();
        fields.retain(|(name, _)| changes.iter().all(|(changed, _)| changed != name));
        fields.extend(changes);
        self.call(SEND_MESSAGE_V2, &fields, body)
    }

    pub fn attempt(&mut self, series: i32) -> String {
        outcome(&self.attempt_with(series, &[], b"x"))
    }

    /// Sends entries in one frame, and returns what `read` makes of the response to each.
    pub fn attempt_all<T>(&mut self, entries: &[Entry<'_>], read: impl Fn(&Received) -> T) -> Vec<T> {
        let mut body = Vec::new();
        entries.iter().for_each(|entry| entry.append(&mut body));
        let frame = self.frame(SEND_MESSAGES, &[("a", "PG"), ("c", "TBW102"), PRODUCER], &body);
        self.write(&frame);
        let mut results = Vec::new();
        while results.len() < entries.len() {
            let response = self.receive();
            let alone = response.optional(ENTRY_FIELD).map(|index| index.parse().unwrap());
            let indexes = Stored::all(&response.body).map(|stored| stored.unwrap().entry).chain(alone);
            results.extend(indexes.map(|index| (index, read(&response))));
        }
        results.sort_by_key(|(index, _)| *index);
        results.into_iter().map(|(_, result)| result).collect()
    }
}
