//! One-way requests, which are not answered.

use std::sync::Arc;
use std::time::Duration;

use crate::support::{Peer, TestBroker, listen, send_fields, until};
use rocketmq_broker::BrokerEvent;
use rocketmq_codec::{FLAG_ONEWAY, language_code, request_code, response_code};
use rocketmq_env::{FaultFs, VirtualClock};

/// Topic, count and cause of the refusals that the operator was told of.
fn refusals(events: &[BrokerEvent]) -> Vec<(&str, u64, &str)> {
    let refusal = |event| match event {
        &BrokerEvent::OnewaysRefused { ref topic, count, ref cause } => Some((topic.as_str(), count, cause.as_str())),
        _ => None,
    };
    events.iter().filter_map(refusal).collect()
}

/// Waits until what was sent before has been dealt with.
fn settle(peer: &mut Peer) {
    peer.call(request_code::GET_MAX_OFFSET, &[("topic", "T"), ("queueId", "0")], &[]);
}

#[test]
fn the_first_refused_message_of_a_topic_is_told_of_at_once_and_the_others_are_counted() {
    let clock = Arc::new(VirtualClock::new(1_700_000_000_000));
    let mut events = Arc::default();
    let server = TestBroker::start_with(clock.clone(), |config| {
        config.auto_create_topic_enable = false;
        events = listen(config);
    });
    let mut peer = server.connect();
    for _ in 0..100 {
        peer.oneway(request_code::SEND_MESSAGE_V2, &send_fields("T", "0", ""), b"x");
    }
    let commit = [("consumerGroup", "CG"), ("topic", "U"), ("queueId", "0"), ("commitOffset", "1")];
    peer.oneway(request_code::UPDATE_CONSUMER_OFFSET, &commit, &[]);
    settle(&mut peer);
    let cause = "topic[T] not exist, apply first please!";
    assert_eq!(refusals(&events.lock()), [("T", 1, cause), ("U", 1, "Group CG not exist!")]);
    clock.advance(Duration::from_secs(10));
    until("the others are told of", || events.lock().len() == 3);
    assert_eq!(refusals(&events.lock())[2], ("T", 99, cause));
    peer.oneway(request_code::SEND_MESSAGE_V2, &send_fields("T", "0", ""), b"x");
    settle(&mut peer);
    server.stop();
    assert_eq!(refusals(&events.lock())[3..], [("T", 1, cause)], "the end leaves none out");
}

#[test]
fn however_many_topics_are_sent_to_in_vain_few_are_named() {
    let mut events = Arc::default();
    let server = TestBroker::start_with(Arc::new(VirtualClock::new(1_700_000_000_000)), |config| {
        events = listen(config);
    });
    let mut peer = server.connect();
    for number in 0..1_000 {
        peer.oneway(request_code::SEND_MESSAGE_V2, &send_fields(&format!("bad name {number}\n"), "0", ""), b"x");
    }
    settle(&mut peer);
    assert_eq!(refusals(&events.lock()).len(), 65);
    assert!(events.lock().iter().all(|event| !event.to_string().contains('\n')));
    server.stop();
    assert_eq!(refusals(&events.lock())[65..].iter().map(|(_, count, _)| count).sum::<u64>(), 1_000 - 65);
}

#[test]
fn messages_that_the_store_does_not_take_are_told_of_by_topic() {
    let faults = FaultFs::new();
    let mut events = Arc::default();
    let directory = Arc::new(tempfile::TempDir::new().unwrap());
    let clock = Arc::new(VirtualClock::new(1_700_000_000_000));
    let server = TestBroker::start_in(directory, faults.process(), clock, |config| events = listen(config));
    let mut peer = server.connect();
    assert_eq!(peer.send("T", 0, b"before", "").code, response_code::SUCCESS);
    faults.set_free_bytes(Some(0));
    peer.language = language_code::NODE_JS;
    peer.oneway(request_code::SEND_MESSAGE_V2, &send_fields("T", "0", ""), &[7; 200_000]);
    assert_eq!(notices_at_leaving(&mut peer), [("T".into(), 1)]);
    let events = events.lock();
    let [("T", 1, cause)] = refusals(&events)[..] else { panic!("{events:?}") };
    assert!(cause.starts_with("service not available now."), "{cause}");
}

/// A broker without topics, and a connection of this package's client.
fn with_own_client(clock: &Arc<VirtualClock>) -> (TestBroker, Peer) {
    let server = TestBroker::start_with(Arc::clone(clock) as _, |config| config.auto_create_topic_enable = false);
    let mut peer = server.connect();
    peer.language = language_code::NODE_JS;
    (server, peer)
}

fn send_oneways(peer: &mut Peer, topic: &str, count: usize) {
    (0..count).for_each(|_| peer.oneway(request_code::SEND_MESSAGE_V2, &send_fields(topic, "0", ""), b"x"));
}

/// Topic and count of the notices that come before the response to a request.
fn notices_before(peer: &mut Peer, code: i32, fields: &[(&str, &str)]) -> Vec<(String, i64)> {
    let frame = peer.frame(code, fields, &[]);
    peer.write(&frame);
    let notices = std::iter::repeat_with(|| peer.receive()).take_while(|received| received.flag == FLAG_ONEWAY);
    notices.map(|notice| (notice.field("topic").to_owned(), notice.number("count"))).collect()
}

fn notices_at_probe(peer: &mut Peer) -> Vec<(String, i64)> {
    notices_before(peer, request_code::UNREGISTER_CLIENT, &[("clientID", "probe")])
}

fn notices_at_leaving(peer: &mut Peer) -> Vec<(String, i64)> {
    notices_before(peer, request_code::UNREGISTER_CLIENT, &[("clientID", "c1"), ("producerGroup", "PG")])
}

#[test]
fn our_client_is_told_of_the_first_refusal_at_once_and_of_the_others_after_a_second_or_when_it_leaves() {
    let clock = Arc::new(VirtualClock::new(1_700_000_000_000));
    let (_server, mut peer) = with_own_client(&clock);
    send_oneways(&mut peer, "T", 100);
    assert_eq!(notices_at_probe(&mut peer), [("T".into(), 1)]);
    clock.advance(Duration::from_secs(1));
    let notice = peer.receive();
    assert_eq!((notice.code, notice.flag), (request_code::NOTIFY_ONEWAYS_REFUSED, FLAG_ONEWAY));
    assert_eq!(["producerGroup", "topic", "count", "code"].map(|name| notice.field(name)), ["PG", "T", "99", "17"]);
    assert!(notice.remark.starts_with("topic[T] not exist"), "{notice:?}");
    send_oneways(&mut peer, "T", 7);
    assert_eq!(notices_at_probe(&mut peer), []);
    assert_eq!(notices_at_leaving(&mut peer), [("T".into(), 7)]);
    assert_eq!(notices_at_leaving(&mut peer), []);
}

#[test]
fn the_notices_for_many_topics_are_few_and_count_every_send() {
    let (_server, mut peer) = with_own_client(&Arc::new(VirtualClock::new(1_700_000_000_000)));
    (0..1_000).for_each(|number| send_oneways(&mut peer, &format!("T{number}"), 1));
    let notices = notices_at_leaving(&mut peer);
    assert_eq!(notices[63..], [("T63".into(), 1), (String::new(), 1), (String::new(), 935)]);
}

#[test]
fn other_clients_get_no_notice() {
    let (server, _) = with_own_client(&Arc::new(VirtualClock::new(1_700_000_000_000)));
    let mut peer = server.connect();
    send_oneways(&mut peer, "T", 2);
    assert_eq!(notices_at_leaving(&mut peer), []);
}
