//! Requests and the replies to them.

use std::sync::Arc;
use std::time::Duration;

use crate::support::{Peer, Received, TestBroker, send_fields};
use rocketmq_codec::message::properties;
use rocketmq_codec::message::sends::{ENTRY_FIELD, Entry, Stored};
use rocketmq_codec::{request_code, response_code};
use rocketmq_env::VirtualClock;

const REPLY_TOPIC: &str = "DefaultCluster_REPLY_TOPIC";
const ASKED_BY_C1: &str =
    "MSG_TYPE\u{1}reply\u{2}CORRELATION_ID\u{1}id-1\u{2}REPLY_TO_CLIENT\u{1}c1\u{2}TTL\u{1}3000\u{2}";

/// The frame of a reply with these properties.
fn reply(replier: &mut Peer, properties: &str) -> Vec<u8> {
    replier.frame(request_code::SEND_REPLY_MESSAGE_V2, &send_fields(REPLY_TOPIC, "0", properties), b"pong")
}

fn stored_replies(peer: &mut Peer) -> Vec<Vec<u8>> {
    let pulled = peer.pull(REPLY_TOPIC, 0, 0, "*");
    pulled.records().iter().map(|record| record.body.to_vec()).collect()
}

/// The reply that is pushed to a client, to be answered.
fn receive_push(requester: &mut Peer) -> Received {
    let push = requester.receive();
    assert_eq!((push.code, push.flag, &*push.body), (request_code::PUSH_REPLY_MESSAGE_TO_CLIENT, 0, &b"pong"[..]));
    push
}

#[test]
fn a_reply_reaches_the_client_that_asked_and_the_replier_hears_that_it_did() {
    let server = TestBroker::start();
    let (mut requester, mut replier) = (server.connect(), server.connect());
    requester.heartbeat("c1", "CG", "T");
    let request =
        requester.send("T", 0, b"ping", "CORRELATION_ID\u{1}id-1\u{2}REPLY_TO_CLIENT\u{1}c1\u{2}TTL\u{1}3000\u{2}");
    assert_eq!(request.code, response_code::SUCCESS, "{request:?}");
    let pulled = replier.pull("T", 0, 0, "*");
    assert_eq!(properties::get(&pulled.records()[0].properties, "CORRELATION_ID"), Some("id-1"));

    let frame = reply(&mut replier, ASKED_BY_C1);
    replier.write(&frame);
    let push = receive_push(&mut requester);
    let text = push.field("properties");
    assert_eq!(properties::get(text, "CORRELATION_ID"), Some("id-1"));
    assert!(properties::get(text, "PUSH_REPLY_TIME").is_some_and(|time| time.parse::<i64>().is_ok()));
    assert_eq!((push.field("topic"), push.field("storeHost")), (REPLY_TOPIC, &*server.broker.local_addr().to_string()));
    assert_eq!(push.field("bornHost"), replier.stream.local_addr().unwrap().to_string());
    requester.answer(&push, response_code::SUCCESS, &[], &[]);
    let answer = replier.receive();
    assert_eq!((answer.code, answer.number("queueOffset")), (response_code::SUCCESS, 0), "{answer:?}");
    assert!(answer.field("msgId").len() > 1, "the id of the stored reply");
    assert_eq!(stored_replies(&mut replier), [b"pong"]);
}

#[test]
fn the_broker_serves_others_while_a_client_thinks() {
    let server = TestBroker::start();
    let (mut requester, mut replier) = (server.connect(), server.connect());
    requester.heartbeat("c1", "CG", "T");
    let frame = reply(&mut replier, ASKED_BY_C1);
    replier.write(&frame);
    let push = receive_push(&mut requester);
    assert_eq!(replier.send("T", 0, b"meanwhile", "").code, response_code::SUCCESS);
    assert_eq!(requester.send("T", 0, b"meanwhile", "").code, response_code::SUCCESS);
    requester.answer(&push, response_code::SUCCESS, &[], &[]);
    assert_eq!(replier.receive().code, response_code::SUCCESS);
}

#[test]
fn a_replier_hears_why_its_reply_did_not_arrive() {
    let clock = Arc::new(VirtualClock::new(1_700_000_000_000));
    let server = TestBroker::start_with(Arc::clone(&clock) as _, |config| config.store_reply_message_enable = false);
    let (mut requester, mut replier) = (server.connect(), server.connect());
    let refused = |replier: &mut Peer, cause: &str| {
        let answer = replier.receive();
        assert_eq!(answer.code, response_code::SYSTEM_ERROR, "{answer:?}");
        assert!(answer.remark.contains(cause), "{answer:?}");
    };
    for (properties, cause) in [("", "[REPLY_TO_CLIENT] is null"), (ASKED_BY_C1, "channel of <c1> not found")] {
        let frame = reply(&mut replier, properties);
        replier.write(&frame);
        refused(&mut replier, cause);
    }
    requester.heartbeat("c1", "CG", "T");
    let frame = reply(&mut replier, ASKED_BY_C1);

    replier.write(&frame);
    let push = receive_push(&mut requester);
    requester.answer(&push, response_code::SYSTEM_ERROR, &[], &[]);
    refused(&mut replier, "push reply message to c1 fail");

    replier.write(&frame);
    let late = receive_push(&mut requester);
    clock.advance(Duration::from_secs(10));
    refused(&mut replier, "did not respond within 10000 ms");
    requester.answer(&late, response_code::SUCCESS, &[], &[]);

    replier.write(&frame);
    receive_push(&mut requester);
    drop(requester);
    refused(&mut replier, "the connection of the client ended");
    assert_eq!(stored_replies(&mut replier), Vec::<Vec<u8>>::new(), "storeReplyMessageEnable=false");
}

#[test]
fn a_client_with_several_producers_gets_replies_until_the_last_of_them_leaves() {
    let server = TestBroker::start();
    let (mut requester, mut replier) = (server.connect(), server.connect());
    let groups = r#"{"clientID":"c1","producerDataSet":[{"groupName":"PG1"},{"groupName":"PG2"}]}"#;
    requester.call(request_code::HEART_BEAT, &[], groups.as_bytes());
    let leave = |requester: &mut Peer, group: &str| {
        let left =
            requester.call(request_code::UNREGISTER_CLIENT, &[("clientID", "c1"), ("producerGroup", group)], &[]);
        assert_eq!(left.code, response_code::SUCCESS);
    };
    leave(&mut requester, "PG1");
    let frame = reply(&mut replier, ASKED_BY_C1);
    replier.write(&frame);
    let push = receive_push(&mut requester);
    requester.answer(&push, response_code::SUCCESS, &[], &[]);
    assert_eq!(replier.receive().code, response_code::SUCCESS);
    leave(&mut requester, "PG2");
    replier.write(&frame);
    assert!(replier.receive().remark.contains("channel of <c1> not found"));
    assert_eq!(stored_replies(&mut replier).len(), 2, "stored whether it arrives or not");
}

#[test]
fn replies_share_a_frame_with_sends_and_none_waits_for_the_requester_of_another() {
    let server = TestBroker::start();
    let (mut slow, mut quick, mut replier) = (server.connect(), server.connect(), server.connect());
    assert_eq!(slow.heartbeat("slow", "CG", "T").field("sharesReplies"), "true");
    quick.heartbeat("quick", "CG2", "T");
    assert_eq!(replier.send("T", 0, b"first", "").code, response_code::SUCCESS);
    let mut body = Vec::new();
    for client_id in ["slow", "quick", "gone"] {
        let properties = format!("MSG_TYPE\u{1}reply\u{2}REPLY_TO_CLIENT\u{1}{client_id}\u{2}").into();
        Entry { topic: REPLY_TOPIC.into(), is_reply: true, body: b"pong", properties, ..Entry::default() }
            .append(&mut body);
    }
    Entry { topic: "T".into(), body: b"plain", ..Entry::default() }.append(&mut body);
    let frame = replier.frame(request_code::SEND_MESSAGES, &[("a", "PG"), ("c", "TBW102")], &body);
    replier.write(&frame);
    let stored = |response: Received| -> Vec<_> {
        Stored::all(&response.body).flatten().map(|stored| (stored.entry, stored.queue_offset)).collect()
    };

    let mut responses = [replier.receive(), replier.receive()];
    responses.sort_by_key(|response| response.code);
    let [plain, gone] = responses;
    assert_eq!(stored(plain), [(3, 1)]);
    assert_eq!((gone.code, gone.field(ENTRY_FIELD)), (response_code::SYSTEM_ERROR, "2"));
    assert!(gone.remark.contains("channel of <gone> not found"), "{gone:?}");
    for (requester, expected) in [(&mut quick, (1, 1)), (&mut slow, (0, 0))] {
        let push = receive_push(requester);
        requester.answer(&push, response_code::SUCCESS, &[], &[]);
        assert_eq!(stored(replier.receive()), [expected]);
    }
    assert_eq!(stored_replies(&mut replier), [b"pong"; 3]);
}
