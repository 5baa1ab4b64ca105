//! The order of numbered attempts.

use std::sync::atomic::{AtomicI32, Ordering};

use rocketmq_codec::message::batch;
use rocketmq_codec::message::sends::Entry;
use rocketmq_codec::request_code::SEND_MESSAGE_V2;

use crate::numbered::{OUT_OF_SEQUENCE, PRODUCER, STORED, entry, first, follows, outcome};
use crate::support::{TestBroker, send_fields};

#[test]
fn an_attempt_overtakes_no_lost_one_and_a_late_one_is_fenced_on_any_connection() {
    let server = TestBroker::start();
    let (mut old, mut new) = (server.connect(), server.connect());
    assert_eq!(old.heartbeat("client", "CG", "T").field("checksOrder"), "true");
    assert_eq!(old.attempt(follows(0)), OUT_OF_SEQUENCE);
    assert_eq!([old.attempt(first(1)), new.attempt(follows(2))], [STORED; 2]);
    assert_eq!(new.attempt(follows(4)), OUT_OF_SEQUENCE);
    assert_eq!(new.attempt(first(5)), STORED);
    assert_eq!([follows(3), first(3), first(5)].map(|late| old.attempt(late)), [OUT_OF_SEQUENCE; 3]);
    assert_eq!(new.attempt(follows(6)), STORED);
    assert_eq!(new.pull("T", 0, 0, "*").records().len(), 4);
}

#[test]
fn numbers_wrap() {
    let server = TestBroker::start();
    let (mut peer, highest) = (server.connect(), (1 << 30) - 1);
    let outcomes = [first(highest), follows(0), first(highest)].map(|series| peer.attempt(series));
    assert_eq!(outcomes, [STORED, STORED, OUT_OF_SEQUENCE]);
}

#[test]
fn each_producer_topic_and_queue_has_its_own_numbers_and_other_sends_have_none() {
    let server = TestBroker::start();
    let mut peer = server.connect();
    assert_eq!(peer.attempt(first(9)), STORED);
    for change in [("producerId", "fedcba9876543210"), ("b", "Other"), ("e", "1")] {
        assert_eq!(outcome(&peer.attempt_with(first(1), &[change], b"x")), STORED);
    }
    let series = follows(1).to_string();
    let mut fields = [send_fields("T", "0", ""), vec![("series", &series)]].concat();
    assert_eq!(outcome(&peer.call(SEND_MESSAGE_V2, &fields, b"without an id")), STORED);
    fields.push(PRODUCER);
    peer.oneway(SEND_MESSAGE_V2, &fields, b"one-way");
    assert_eq!(peer.attempt_with(follows(10), &[], b"x").number("queueOffset"), 4);
}

#[test]
fn one_round_names_all_illegal_messages_and_spares_other_queues() {
    let server = TestBroker::start();
    let mut peer = server.connect();
    let mut list = Vec::new();
    batch::append(&mut list, 0, b"listed", "").unwrap();
    let too_long = |series| Entry { properties: format!("p\u{1}{:40000}\u{2}", 1).into(), ..entry("T", series) };
    let entries = [
        Entry { is_batch: true, body: &list, ..entry("T", first(1)) },
        too_long(follows(2)),
        entry("T", follows(3)),
        too_long(follows(4)),
        Entry { is_batch: true, body: &list, ..entry("T", follows(5)) },
        Entry { queue_id: 1, ..entry("T", first(1)) },
    ];
    assert_eq!(peer.attempt_all(&entries, outcome), [STORED, "13", OUT_OF_SEQUENCE, "13", OUT_OF_SEQUENCE, STORED]);
    assert_eq!(peer.attempt_with(follows(2), &[], b"x").number("queueOffset"), 1);
}

#[test]
fn a_message_that_waits_in_another_queue_counts_for_the_one_that_it_was_sent_to() {
    let server = TestBroker::start();
    let mut peer = server.connect();
    assert_eq!(peer.attempt(first(0)), STORED);
    let kinds = ["TRAN_MSG\u{1}true\u{2}PGROUP\u{1}PG", "TIMER_DELAY_MS\u{1}600000", "DELAY\u{1}9"];
    for (number, properties) in (1..).zip(kinds) {
        let mut attempt = || outcome(&peer.attempt_with(follows(number), &[("i", properties)], b"x"));
        assert_eq!([attempt(), attempt()], [STORED, OUT_OF_SEQUENCE]);
    }
}

#[test]
fn the_number_of_a_retry_counts_although_its_message_was_stored_before() {
    let server = TestBroker::start();
    let (mut peer, id) = (server.connect(), ("i", "UNIQ_KEY\u{1}A\u{2}"));
    assert_eq!(peer.attempt_with(first(1), &[id], b"x").number("queueOffset"), 0);
    // The retry has to read more of the log than fits into one step.
    (0..17).for_each(|_| assert_eq!(outcome(&peer.send("Filler", 0, &[0; 1 << 20], "")), STORED));
    assert_eq!(peer.attempt_with(first(2), &[id, ("retryAge", "600000")], b"x").number("queueOffset"), 0);
    assert_eq!(peer.attempt_with(follows(3), &[], b"x").number("queueOffset"), 1);
}

#[test]
fn a_read_only_broker_says_so_whatever_the_number() {
    let server = TestBroker::start();
    let mut peer = server.connect();
    assert_eq!(peer.attempt(first(1)), STORED);
    server.broker.set_writable(false).unwrap();
    assert_eq!([peer.attempt(first(2)), peer.attempt(follows(3))], ["14 notMaster"; 2]);
}

#[test]
fn connections_that_race_store_ascending_numbers_and_exactly_those_acknowledged() {
    const RUN: i32 = 50;
    let (server, next) = (TestBroker::start(), AtomicI32::new(0));
    let race = || {
        let (mut peer, mut stored) = (server.connect(), Vec::new());
        for _ in 0..50 {
            let start = next.fetch_add(RUN, Ordering::Relaxed);
            let entries = Vec::from_iter((start..start + RUN).map(|flag| Entry { flag, ..entry("T", first(flag)) }));
            let outcomes = (start..).zip(peer.attempt_all(&entries, outcome));
            stored.extend(outcomes.filter(|(_, outcome)| outcome == STORED).map(|(number, _)| number));
        }
        stored
    };
    let mut stored =
        std::thread::scope(|scope| [(); 4].map(|()| scope.spawn(race)).map(|it| it.join().unwrap())).concat();
    stored.sort_unstable();
    assert!(!stored.is_empty());
    let (mut reader, mut read) = (server.connect(), Vec::new());
    while read.len() < stored.len() {
        let pulled = reader.pull("T", 0, read.len() as i64, "*");
        assert!(!pulled.body.is_empty(), "{pulled:?}");
        read.extend(pulled.records().iter().map(|record| record.flag));
    }
    assert_eq!(read, stored);
}
