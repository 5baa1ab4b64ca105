//! Subscriptions by expressions over the properties of messages.

use std::sync::Arc;
use std::time::Duration;

use crate::support::{Peer, Received, TestBroker, until};
use rocketmq_codec::{request_code, response_code};
use rocketmq_env::VirtualClock;

fn start() -> (Arc<VirtualClock>, TestBroker) {
    let clock = Arc::new(VirtualClock::new(1_700_000_000_000));
    let server = TestBroker::start_with(Arc::clone(&clock) as _, |config| {
        config.enable_property_filter = true;
        // Hours pass here without a heartbeat.
        config.channel_expired_timeout = i64::MAX;
    });
    (clock, server)
}

fn subscription(expression: &str) -> String {
    format!(r#"{{"expressionType":"SQL92","subString":"{expression}","subVersion":1,"topic":"T"}}"#)
}

fn subscribe(peer: &mut Peer, expression: &str) {
    let data = subscription(expression);
    let body =
        format!(r#"{{"clientID":"c1","consumerDataSet":[{{"groupName":"CG","subscriptionDataSet":[{data}]}}]}}"#);
    assert_eq!(peer.call(request_code::HEART_BEAT, &[], body.as_bytes()).code, response_code::SUCCESS);
}

/// The frame of a pull that uses the group's subscription, or brings its own.
fn pull(peer: &mut Peer, offset: &str, suspend_ms: &str, own: Option<&str>) -> Vec<u8> {
    let flags = if suspend_ms == "0" { 0 } else { 2 } + if own.is_some() { 4 } else { 0 };
    let flags = flags.to_string();
    let mut fields = vec![
        ("consumerGroup", "CG"),
        ("topic", "T"),
        ("queueId", "0"),
        ("queueOffset", offset),
        ("maxMsgNums", "32"),
        ("sysFlag", &flags),
        ("suspendTimeoutMillis", suspend_ms),
        ("subVersion", "1"),
        ("expressionType", "SQL92"),
    ];
    fields.extend(own.map(|expression| ("subscription", expression)));
    peer.frame(request_code::PULL_MESSAGE, &fields, &[])
}

fn pulled(peer: &mut Peer, offset: &str, own: Option<&str>) -> Received {
    let frame = pull(peer, offset, "0", own);
    peer.write(&frame);
    peer.receive()
}

fn bodies(received: &Received) -> Vec<&[u8]> {
    received.records().iter().map(|record| record.body).collect()
}

#[test]
fn a_consumer_gets_the_messages_whose_properties_its_expression_is_true_of() {
    let (_, server) = start();
    let mut peer = server.connect();
    peer.send("T", 0, b"none", "");
    for (body, properties) in
        [(&b"low"[..], "a\u{1}5\u{2}"), (b"high", "a\u{1}6\u{2}b\u{1}x\u{2}"), (b"text", "a\u{1}x\u{2}")]
    {
        peer.send("T", 0, body, properties);
    }
    subscribe(&mut peer, "a > 5 AND b = 'x'");
    let found = pulled(&mut peer, "0", None);
    assert_eq!((bodies(&found), found.number("nextBeginOffset")), (vec![&b"high"[..]], 4));
    let own = pulled(&mut peer, "0", Some("a <= 5"));
    assert_eq!(bodies(&own), [b"low"]);
    let none = pulled(&mut peer, "3", None);
    assert_eq!((none.code, none.number("nextBeginOffset")), (response_code::PULL_RETRY_IMMEDIATELY, 4));
}

/// Sends a pull that waits. Requests of a connection are served in their order, so it does once another has been answered.
fn wait_from(consumer: &mut Peer, offset: &str) {
    let frame = pull(consumer, offset, "20000", None);
    consumer.write(&frame);
    consumer.call(request_code::GET_MAX_OFFSET, &[("topic", "T"), ("queueId", "0")], &[]);
}

#[test]
fn a_waiting_pull_is_answered_by_a_message_that_matches_and_by_no_other() {
    let (clock, server) = start();
    // One connection, so that the pull waits again before the next message comes. If one comes while another thread
    // reads for the pull, that ends with the request to pull again.
    let mut peer = server.connect();
    peer.send("T", 0, b"first", "");
    subscribe(&mut peer, "a > 5");
    wait_from(&mut peer, "1");
    for _ in 0..3 {
        peer.send("T", 0, b"no", "a\u{1}1\u{2}");
    }
    peer.send("T", 0, b"yes", "a\u{1}7\u{2}");
    let found = peer.receive();
    assert_eq!((found.code, bodies(&found)), (response_code::SUCCESS, vec![&b"yes"[..]]), "{found:?}");

    wait_from(&mut peer, "5");
    peer.send("T", 0, b"no", "a\u{1}1\u{2}");
    clock.advance(Duration::from_secs(21));
    let nothing = peer.receive();
    assert_eq!(nothing.number("nextBeginOffset"), 6, "what did not match is not looked at again: {nothing:?}");
}

#[test]
fn a_wrong_expression_is_told_to_whoever_checks_it_and_to_whoever_pulls_with_it() {
    let (_, server) = start();
    let mut peer = server.connect();
    peer.send("T", 0, b"x", "");
    let check = |peer: &mut Peer, expression: &str| {
        let data = subscription(expression);
        let body = format!(r#"{{"clientId":"c1","group":"CG","subscriptionData":{data}}}"#);
        peer.call(request_code::CHECK_CLIENT_CONFIG, &[], body.as_bytes())
    };
    assert_eq!(check(&mut peer, "a > 5").code, response_code::SUCCESS);
    let refused = check(&mut peer, "a > ");
    assert_eq!(refused.code, response_code::SUBSCRIPTION_PARSE_FAILED);
    assert!(!refused.remark.is_empty());
    assert_eq!(pulled(&mut peer, "0", Some("a >")).code, response_code::SUBSCRIPTION_PARSE_FAILED);
    subscribe(&mut peer, "a >");
    assert_eq!(pulled(&mut peer, "0", None).code, response_code::FILTER_DATA_NOT_EXIST);

    let strict = TestBroker::start();
    let mut peer = strict.connect();
    peer.send("T", 0, b"x", "");
    for answer in [check(&mut peer, "a > 5"), pulled(&mut peer, "0", Some("a > 5"))] {
        assert_eq!(answer.code, response_code::SYSTEM_ERROR);
        assert!(answer.remark.contains("does not support consumer to filter message by SQL92"), "{answer:?}");
    }
}

#[test]
fn the_filters_of_groups_are_kept_in_apaches_file() {
    let (clock, server) = start();
    let mut peer = server.connect();
    subscribe(&mut peer, "a > 5");
    let path = server.directory.path().join("config/consumerFilter.json");
    let read = || std::fs::read_to_string(&path).unwrap_or_default().split_whitespace().collect::<String>();
    let has = |part: &str| {
        until(part, || {
            clock.advance(Duration::from_secs(5));
            read().contains(part)
        });
    };
    has(r#""bloomFilterData":{"bitNum":112,"bitPos":[0,73,34]}"#);
    has(
        r#""clientVersion":1,"consumerGroup":"CG","dead":false,"deadTime":0,"expression":"a>5","expressionType":"SQL92""#,
    );
    assert!(read().starts_with(r#"{"filterDataByTopic":{"T":{"groupFilterData":{"CG":{"#), "{}", read());
    peer.call(request_code::UNREGISTER_CLIENT, &[("clientID", "c1"), ("consumerGroup", "CG")], &[]);
    has(r#""dead":true"#);
    until("it is forgotten", || {
        clock.advance(Duration::from_secs(3600));
        !read().contains("CG")
    });
}
