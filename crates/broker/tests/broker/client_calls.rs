//! What administrators ask of the members of a group, and have done to them, through the broker.

use std::sync::Arc;
use std::time::Duration;

use crate::support::{Peer, Received, TestBroker, parse, pull_fields};
use rocketmq_codec::body::MessageQueueKey;
use rocketmq_codec::{request_code, response_code};
use rocketmq_env::VirtualClock;

const BIG: i64 = 9_007_199_254_740_993;

fn queue(id: i32) -> String {
    format!(r#"{{"brokerName":"broker-test","queueId":{id},"topic":"T"}}"#)
}

/// The offsets by queue in a member of a JSON body.
fn offsets(body: &[u8], member: &str) -> Vec<(i32, i64)> {
    type Body = std::collections::BTreeMap<String, std::collections::BTreeMap<MessageQueueKey, i64>>;
    let body: Body = parse(body);
    body[member].iter().map(|(queue, offset)| (queue.0.queue_id, *offset)).collect()
}

fn reset(peer: &mut Peer, more: &[(&str, &str)]) -> Received {
    let fields = [&[("topic", "T"), ("group", "CG"), ("isForce", "true")], more].concat();
    peer.call(request_code::INVOKE_BROKER_TO_RESET_OFFSET, &fields, &[])
}

fn commit(peer: &mut Peer, queue_id: &str, offset: &str) -> Received {
    let fields = [("consumerGroup", "CG"), ("topic", "T"), ("queueId", queue_id), ("commitOffset", offset)];
    peer.call(request_code::UPDATE_CONSUMER_OFFSET, &fields, &[])
}

fn committed(peer: &mut Peer, queue_id: &str) -> i64 {
    let fields = [("consumerGroup", "CG"), ("topic", "T"), ("queueId", queue_id)];
    peer.call(request_code::QUERY_CONSUMER_OFFSET, &fields, &[]).number("offset")
}

#[test]
fn a_reset_sends_a_waiting_consumer_to_the_new_offset_and_ignores_what_it_commits_until_then() {
    let server = TestBroker::start();
    let (mut admin, mut consumer) = (server.connect(), server.connect());
    for body in [b"a", b"b", b"c"] {
        admin.send("T", 0, body, "");
    }
    consumer.heartbeat("c1", "CG", "T");
    commit(&mut consumer, "0", "3");
    let pull = consumer.frame(request_code::PULL_MESSAGE, &pull_fields("T", "0", "3", "*", "6", "600000"), &[]);
    consumer.write(&pull);
    let answer = reset(&mut admin, &[("timestamp", "0")]);
    assert_eq!(answer.code, response_code::SUCCESS, "{answer:?}");
    assert_eq!(offsets(&answer.body, "offsetTable"), [(0, 0), (1, 0), (2, 0), (3, 0)]);
    let moved = consumer.receive();
    assert_eq!((moved.code, moved.number("nextBeginOffset")), (response_code::PULL_OFFSET_MOVED, 0), "{moved:?}");
    assert_eq!(consumer.pull("T", 0, 0, "*").records().len(), 3, "it goes on from there");

    // No pull of queue 1 has heard of the reset.
    assert_eq!(commit(&mut consumer, "1", "7").remark, "Offset has been previously reset");
    assert_eq!(committed(&mut admin, "1"), 0);
    assert_eq!(consumer.pull("T", 1, 7, "*").code, response_code::PULL_OFFSET_MOVED);
    commit(&mut consumer, "1", "7");
    assert_eq!(committed(&mut admin, "1"), 7);
}

#[test]
fn a_reset_holds_for_a_group_that_is_not_connected_and_after_a_restart() {
    let server = TestBroker::start();
    let mut admin = server.connect();
    for body in [b"a", b"b", b"c"] {
        admin.send("T", 0, body, "");
    }
    admin.heartbeat("c1", "CG", "T");
    commit(&mut admin, "0", "3");
    admin.call(request_code::UNREGISTER_CLIENT, &[("clientID", "c1"), ("consumerGroup", "CG")], &[]);
    let one = [("timestamp", "-1"), ("queueId", "0"), ("offset", "1")];
    assert_eq!(offsets(&reset(&mut admin, &one).body, "offsetTable"), [(0, 1)]);
    let outside = [("timestamp", "-1"), ("queueId", "0"), ("offset", "5")];
    assert!(reset(&mut admin, &outside).remark.contains("Target offset 5 not in consume queue range [0-3]"));
    let (_, directory) = server.stop();
    let server = TestBroker::start_in(directory, Arc::new(rocketmq_env::OsFs), Arc::new(VirtualClock::new(1)), |_| {});
    assert_eq!(committed(&mut server.connect(), "0"), 1);
    let unknown = server.connect().call(
        request_code::INVOKE_BROKER_TO_RESET_OFFSET,
        &[("topic", "T"), ("group", "Nobody"), ("timestamp", "0"), ("isForce", "true")],
        &[],
    );
    assert_eq!(unknown.code, response_code::SUBSCRIPTION_GROUP_NOT_EXIST, "{unknown:?}");
}

#[test]
fn members_reset_their_offsets_themselves_where_the_broker_is_told_so() {
    let clock = Arc::new(VirtualClock::new(1_700_000_000_000));
    let server = TestBroker::start_with(clock, |config| config.use_server_side_reset_offset = false);
    let (mut admin, mut consumer) = (server.connect(), server.connect());
    admin.send("T", 0, b"a", "");
    assert!(reset(&mut admin, &[("timestamp", "0")]).remark.contains("group <CG> not exist"));
    consumer.heartbeat("c1", "CG", "T");
    for queue_id in ["0", "1", "2", "3"] {
        commit(&mut consumer, queue_id, &BIG.to_string());
    }
    let answer = reset(&mut admin, &[("timestamp", "0")]);
    let expected = [(0, 0), (1, 0), (2, 0), (3, 0)];
    assert_eq!((answer.code, offsets(&answer.body, "offsetTable")), (response_code::SUCCESS, expected.to_vec()));
    let told = consumer.receive();
    assert_eq!((told.code, told.flag), (request_code::RESET_CONSUMER_CLIENT_OFFSET, 2));
    assert_eq!((told.field("topic"), told.field("group")), ("T", "CG"));
    assert_eq!(offsets(&told.body, "offsetTable"), expected);
    consumer.call(request_code::UNREGISTER_CLIENT, &[("clientID", "c1"), ("consumerGroup", "CG")], &[]);
    assert_eq!(reset(&mut admin, &[("timestamp", "0")]).code, response_code::CONSUMER_NOT_ONLINE);
}

#[test]
fn members_tell_how_far_they_are_and_those_that_do_not_answer_are_left_out() {
    let clock = Arc::new(VirtualClock::new(1_700_000_000_000));
    let server = TestBroker::start_with(Arc::clone(&clock) as _, |_| {});
    let (mut admin, mut first, mut second) = (server.connect(), server.connect(), server.connect());
    let ask = |admin: &mut Peer, client: &str| {
        let fields = [("topic", "T"), ("group", "CG"), ("clientAddr", client)];
        let frame = admin.frame(request_code::INVOKE_BROKER_TO_GET_CONSUMER_STATUS, &fields, &[]);
        admin.write(&frame);
    };
    ask(&mut admin, "");
    assert!(admin.receive().remark.contains("No Any Consumer online"));
    first.heartbeat("c1", "CG", "T");
    second.heartbeat("c2", "CG", "T");
    assert_eq!(first.receive().code, request_code::NOTIFY_CONSUMER_IDS_CHANGED);
    ask(&mut admin, "");
    let asked = first.receive();
    assert_eq!((asked.code, asked.field("topic")), (request_code::GET_CONSUMER_STATUS_FROM_CLIENT, "T"));
    let table = format!(r#"{{"messageQueueTable":{{{}:{BIG}}}}}"#, queue(0));
    first.answer(&asked, response_code::SUCCESS, &[], table.as_bytes());
    // Once this is answered the broker has read the answer before it.
    first.heartbeat("c1", "CG", "T");
    assert_eq!(second.receive().code, request_code::GET_CONSUMER_STATUS_FROM_CLIENT);
    clock.advance(Duration::from_secs(5));
    let body = String::from_utf8(admin.receive().body).unwrap();
    assert_eq!(body, format!(r#"{{"consumerTable":{{"c1":{{{}:{BIG}}}}},"messageQueueTable":{{}}}}"#, queue(0)));
}

#[test]
fn a_consumer_is_asked_what_it_does_and_consumes_a_message_directly() {
    let clock = Arc::new(VirtualClock::new(1_700_000_000_000));
    let server = TestBroker::start_with(Arc::clone(&clock) as _, |_| {});
    let (mut admin, mut consumer) = (server.connect(), server.connect());
    let of_client = [("consumerGroup", "CG"), ("clientId", "c1")];
    let offline = admin.call(request_code::GET_CONSUMER_RUNNING_INFO, &of_client, &[]);
    assert_eq!(offline.remark, "The Consumer <CG> <c1> not online");
    consumer.heartbeat("c1", "CG", "T");

    let frame = admin.frame(
        request_code::GET_CONSUMER_RUNNING_INFO,
        &[&of_client[..], &[("jstackEnable", "false")]].concat(),
        &[],
    );
    admin.write(&frame);
    let asked = consumer.receive();
    assert_eq!((asked.code, asked.field("jstackEnable")), (request_code::GET_CONSUMER_RUNNING_INFO, "false"));
    consumer.answer(&asked, response_code::SUCCESS, &[("some", "field")], b"{\"properties\":{}}");
    let told = admin.receive();
    assert_eq!(
        (told.code, told.field("some"), &*told.body),
        (response_code::SUCCESS, "field", &b"{\"properties\":{}}"[..])
    );

    let sent = admin.send("T", 0, b"again", "");
    let consume = [&of_client[..], &[("msgId", sent.field("msgId")), ("topic", "T")]].concat();
    let frame = admin.frame(request_code::CONSUME_MESSAGE_DIRECTLY, &consume, &[]);
    admin.write(&frame);
    let asked = consumer.receive();
    assert_eq!((asked.field("brokerName"), asked.field("groupSysFlag")), ("broker-test", "0"));
    assert_eq!(asked.records()[0].body, b"again");
    clock.advance(Duration::from_secs(10));
    let late = admin.receive();
    assert_eq!(late.code, response_code::CONSUME_MSG_TIMEOUT, "{late:?}");
    let gone = [&of_client[..], &[("msgId", "7F0000010000000000000000000F4240")]].concat();
    let missing = admin.call(request_code::CONSUME_MESSAGE_DIRECTLY, &gone, &[]);
    assert!(missing.remark.contains("has no message"), "{missing:?}");
}
