//! Requests that need a file of an index. A read on an event loop would fail its assertion, and close the connection.

use std::sync::Arc;

use rocketmq_codec::message::sends::Entry;
use rocketmq_codec::request_code::*;
use rocketmq_codec::response_code::SUCCESS;
use rocketmq_env::{OsFs, SystemClock};
use serde_json::json;

use crate::numbered::{STORED, entry, first, follows, outcome};
use crate::support::{Peer, Received, TestBroker, send_fields};

#[track_caller]
fn succeeded(response: Received) -> Received {
    assert_eq!(response.code, SUCCESS, "{}", response.remark);
    response
}

/// A broker that has only in the files of a directory what `write` has added to that index.
fn with_files(index: &str, write: impl FnOnce(&mut Peer)) -> (TestBroker, Peer) {
    let server = TestBroker::start();
    let mut peer = server.connect();
    write(&mut peer);
    // A stop writes an index once the log has grown by 16 MiB.
    (0..17).for_each(|_| drop(succeeded(peer.send("Filler", 0, &[0; 1 << 20], ""))));
    let (_, directory) = server.stop();
    assert!(directory.path().join(index).join(format!("{:020}", 1)).exists());
    let server = TestBroker::start_in(directory, Arc::new(OsFs), Arc::new(SystemClock::new()), |_| {});
    let peer = server.connect();
    (server, peer)
}

fn id(id: &str) -> String {
    format!("__DEDUPLICATION_ID\u{1}{id}\u{2}")
}

#[test]
fn sends_keep_their_order_while_ids_are_looked_up_in_files() {
    let (_server, mut peer) = with_files("deduplication", |peer| {
        ["a", "b", "c"].iter().for_each(|old| drop(succeeded(peer.send("T", 0, old.as_bytes(), &id(old)))));
    });
    let mut frames = Vec::new();
    // The query divides the sends into two batches.
    for name in ["d", "a", "e", "query", "f", "b", "d", "g"] {
        frames.extend(match name {
            "query" => peer.frame(GET_MAX_OFFSET, &[("topic", "T"), ("queueId", "0")], &[]),
            _ => peer.frame(SEND_MESSAGE_V2, &send_fields("T", "0", &id(name)), name.as_bytes()),
        });
    }
    peer.write(&frames);
    let mut responses: Vec<_> = (0..8).map(|_| succeeded(peer.receive())).collect();
    responses.sort_by_key(|response| response.opaque);
    assert_eq!(responses.remove(3).number("offset"), 5);
    assert_eq!(responses.iter().map(|it| it.number("queueOffset")).collect::<Vec<_>>(), [3, 0, 4, 5, 1, 3, 6]);
}

#[test]
fn a_oneway_send_that_needs_a_file_is_stored_although_its_connection_has_closed() {
    let (server, mut peer) = with_files("deduplication", |peer| drop(succeeded(peer.send("T", 0, b"a", &id("a")))));
    ["a", "b"].iter().for_each(|name| peer.oneway(SEND_MESSAGE_V2, &send_fields("T", "0", &id(name)), name.as_bytes()));
    drop(peer);
    let mut reader = server.connect();
    crate::support::until("the new one is stored", || reader.pull("T", 0, 1, "*").code == SUCCESS);
    assert_eq!(reader.pull("T", 0, 0, "*").records().iter().map(|it| it.body).collect::<Vec<_>>(), [b"a", b"b"]);
}

#[test]
fn a_subscription_finds_its_start_in_the_files_of_lite_topics() {
    let mut stored_ms = 0;
    let (_server, mut peer) = with_files("lite", |peer| {
        let topic = [("topic", "T"), ("readQueueNums", "1"), ("writeQueueNums", "1"), ("perm", "6")];
        let kind = [("topicFilterType", "SINGLE_TAG"), ("attributes", "+message.type=LITE")];
        succeeded(peer.call(UPDATE_AND_CREATE_TOPIC, &[&topic[..], &kind].concat(), &[]));
        let mut send = |body: &[u8]| {
            let offset = succeeded(peer.send("T", 0, body, "__LITE_TOPIC\u{1}n\u{2}")).number("queueOffset");
            peer.pull("T", 0, offset, "*").records().first().map_or(0, |record| record.store_timestamp)
        };
        let first_ms = send(b"early");
        crate::support::until("one is stored later", || {
            stored_ms = send(b"maybe");
            stored_ms > first_ms
        });
    });
    let option = json!({"type": "TIMESTAMP", "value": stored_ms});
    let change = json!({
        "action": "PARTIAL_ADD", "clientId": "c", "group": "G", "topic": "T", "liteTopicSet": ["n"], "offsetOption": option,
    });
    succeeded(peer.call(LITE_SUBSCRIPTION_CTL, &[], json!({"subscriptionSet": [change]}).to_string().as_bytes()));
    let who = [("clientId", "c"), ("consumerGroup", "G"), ("topic", "T"), ("bornTime", "0")];
    let how = [("maxMsgNum", "32"), ("invisibleTime", "60000"), ("pollTime", "0"), ("attemptId", "")];
    let popped = succeeded(peer.call(POP_LITE_MESSAGE, &[who, how].concat(), &[]));
    assert_eq!(popped.records().iter().map(|record| record.store_timestamp).collect::<Vec<_>>(), [stored_ms]);
}

#[test]
fn the_numbers_of_a_batch_that_is_repeated_in_a_lane_count_once() {
    let (_server, mut peer) = with_files("deduplication", |peer| drop(succeeded(peer.send("T", 0, b"a", &id("a")))));
    let repeat = Entry { properties: id("a").into(), is_once: true, ..entry("T", follows(2)) };
    assert_eq!(peer.attempt_all(&[entry("T", first(1)), repeat, entry("T", follows(3))], outcome), [STORED; 3]);
    assert_eq!(peer.attempt_with(follows(4), &[], b"x").number("queueOffset"), 3);
}
