//! The order of sends around a refusal by a quota, and the waits that it asks for.

use std::sync::Arc;

use crate::numbered::{OUT_OF_SEQUENCE, STORED, entry, first, follows, outcome};
use crate::support::{Peer, Received, TestBroker};
use rocketmq_codec::request_code::SET_QUOTA;
use rocketmq_codec::response_code::SUCCESS;
use rocketmq_env::VirtualClock;

/// A broker on which T may get one message a second. Its time stands still, so a delayed response would never come.
fn with_slow_topic() -> (TestBroker, Peer) {
    let server = TestBroker::start_with(Arc::new(VirtualClock::new(1_700_000_000_000)), |_| {});
    let mut peer = server.connect();
    for topic in ["T", "Free"] {
        assert_eq!(peer.update_topic(topic, "1", "1").code, SUCCESS);
    }
    limit(&mut peer, "Topic:T");
    (server, peer)
}

fn limit(admin: &mut Peer, subject: &str) {
    let change = br#"{"limits":{"sendMessagesPerSecond":1}}"#;
    assert_eq!(admin.call(SET_QUOTA, &[("subject", subject)], change).code, SUCCESS);
}

/// The user's and the topic's.
fn waits(response: &Received) -> [u32; 2] {
    ["userWaitMs", "topicWaitMs"].map(|name| response.optional(name).map_or(0, |ms| ms.parse().unwrap()))
}

#[test]
fn a_producer_gets_its_wait_at_once_and_is_refused_if_it_ignores_that() {
    let (_server, mut peer) = with_slow_topic();
    let attempts = [first(1), follows(2), follows(3), follows(4), follows(5), follows(6)];
    let responses = attempts.map(|series| peer.attempt_with(series, &[], b"x"));
    assert_eq!(responses.each_ref().map(outcome), [STORED, STORED, STORED, STORED, "2 quota", "2 quota"]);
    assert_eq!(responses.each_ref().map(waits), [0, 1_000, 2_000, 2_000, 2_000, 2_000].map(|ms| [0, ms]));
}

#[test]
fn an_attempt_that_is_out_of_sequence_is_not_charged() {
    let (_server, mut peer) = with_slow_topic();
    assert_eq!(peer.attempt(follows(1)), OUT_OF_SEQUENCE);
    assert_eq!(waits(&peer.attempt_with(first(2), &[], b"x")), [0, 0]);
}

#[test]
fn the_wait_for_one_topic_is_not_given_to_another_in_the_same_frame() {
    let (_server, mut peer) = with_slow_topic();
    let entries = ["T", "Free", "T", "Free"].map(|topic| entry(topic, 0));
    assert_eq!(peer.attempt_all(&entries, waits), [[0, 0], [0, 0], [0, 1_000], [0, 0]]);
}
