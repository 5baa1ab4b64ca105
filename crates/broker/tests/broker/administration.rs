//! What administrators change and ask for: lists, offsets, permissions, settings, metrics.

use std::sync::{Arc, mpsc};

use crate::support::{Peer, Received, TestBroker, pull_fields};
use parking_lot::Mutex;
use rocketmq_broker::{BrokerEvent, EventSink, MetricsExporterType};
use rocketmq_codec::body::{SubscriptionGroupWrapper, TopicConfigSerializeWrapper};
use rocketmq_codec::{request_code, response_code};
use rocketmq_env::{OsFs, SystemClock};
use serde_json::{Value, json};

fn ask(peer: &mut Peer, code: i32, fields: &[(&str, &str)], body: &Value) -> Received {
    let body = if body.is_null() { Vec::new() } else { serde_json::to_vec(body).unwrap() };
    let answer = peer.call(code, fields, &body);
    assert_eq!(answer.code, response_code::SUCCESS, "{code}: {}", answer.remark);
    answer
}

fn told(peer: &mut Peer, code: i32, fields: &[(&str, &str)]) -> Value {
    serde_json::from_slice(&ask(peer, code, fields, &Value::Null).body).unwrap()
}

fn commit(peer: &mut Peer, group: &str, topic: &str, offset: &str) {
    let fields = [("consumerGroup", group), ("topic", topic), ("queueId", "0"), ("commitOffset", offset)];
    ask(peer, request_code::UPDATE_CONSUMER_OFFSET, &fields, &Value::Null);
}

fn make_groups(peer: &mut Peer, groups: &[&str]) {
    let list: Vec<_> = groups.iter().map(|group| json!({ "groupName": group })).collect();
    let code = request_code::UPDATE_AND_CREATE_SUBSCRIPTIONGROUP_LIST;
    ask(peer, code, &[], &json!({ "groupConfigList": list }));
}

#[test]
fn ten_thousand_topics_and_a_thousand_groups_come_with_one_request_each_and_are_listed() {
    let server = TestBroker::start();
    let mut peer = server.connect();
    let topics: Vec<_> =
        (0..10_000).map(|n| json!({ "topicName": format!("T{n}"), "readQueueNums": 1, "writeQueueNums": 1 })).collect();
    ask(&mut peer, request_code::UPDATE_AND_CREATE_TOPIC_LIST, &[], &json!({ "topicConfigList": topics }));
    let groups: Vec<_> = (0..1_000).map(|n| format!("G{n}")).collect();
    make_groups(&mut peer, &groups.iter().map(String::as_str).collect::<Vec<_>>());
    let topics = ask(&mut peer, request_code::GET_ALL_TOPIC_CONFIG, &[], &Value::Null);
    let topics: TopicConfigSerializeWrapper = crate::support::parse(&topics.body);
    assert!(topics.topic_config_table.contains_key("T9999") && topics.topic_config_table.len() > 10_000);
    let groups = ask(&mut peer, request_code::GET_ALL_SUBSCRIPTIONGROUP_CONFIG, &[], &Value::Null);
    let groups: SubscriptionGroupWrapper = crate::support::parse(&groups.body);
    assert!(groups.subscription_group_table.contains_key("G999"));
}

#[test]
fn more_than_ten_thousand_groups_are_listed_in_pages() {
    let server = TestBroker::start();
    let mut peer = server.connect();
    let groups: Vec<_> = (0..10_000).map(|n| format!("G{n}")).collect();
    make_groups(&mut peer, &groups.iter().map(String::as_str).collect::<Vec<_>>());
    let mut page = |fields: &[(&str, &str)]| {
        let response = ask(&mut peer, request_code::GET_ALL_SUBSCRIPTIONGROUP_CONFIG, fields, &Value::Null);
        (crate::support::parse::<SubscriptionGroupWrapper>(&response.body), response.number("totalGroupNum"))
    };
    let (first, _) = page(&[("groupSeq", "0")]);
    let version = serde_json::to_string(&first.data_version).unwrap();
    let (rest, total) = page(&[("groupSeq", "10000"), ("dataVersion", &version)]);
    assert_eq!((first.subscription_group_table.len(), rest.subscription_group_table.len(), total), (10_000, 8, 10_008));
}

#[test]
fn one_topic_that_cannot_be_keeps_a_list_from_being_made() {
    let server = TestBroker::start();
    let mut peer = server.connect();
    for wrong in [json!({ "topicName": "a b" }), json!({ "topicName": "B", "attributes": { "+colour": "red" } })] {
        let body = json!({ "topicConfigList": [{ "topicName": "A" }, wrong] });
        let answer = peer.call(request_code::UPDATE_AND_CREATE_TOPIC_LIST, &[], &serde_json::to_vec(&body).unwrap());
        assert_ne!(answer.code, response_code::SUCCESS);
        let topic = peer.call(request_code::GET_TOPIC_CONFIG, &[("topic", "A")], &[]);
        assert_eq!(topic.code, response_code::TOPIC_NOT_EXIST);
    }
}

#[test]
fn a_group_goes_on_where_another_one_is_and_the_slowest_is_known() {
    let server = TestBroker::start();
    let mut peer = server.connect();
    for _ in 0..5 {
        peer.send("T", 0, b"x", "");
    }
    make_groups(&mut peer, &["Fast", "Slow", "New"]);
    commit(&mut peer, "Fast", "T", "4");
    commit(&mut peer, "Slow", "T", "2");
    let fields = [("srcGroup", "Fast"), ("destGroup", "New"), ("topic", ""), ("offline", "true")];
    ask(&mut peer, request_code::CLONE_GROUP_OFFSET, &fields, &Value::Null);
    let topics = told(&mut peer, request_code::QUERY_TOPICS_BY_CONSUMER, &[("group", "New")]);
    assert_eq!(topics["topicList"], json!(["T"]));
    let correction = |peer: &mut Peer, left_out| {
        let fields = [("topic", "T"), ("compareGroup", "New"), ("filterGroups", left_out)];
        let answer = ask(peer, request_code::QUERY_CORRECTION_OFFSET, &fields, &Value::Null);
        String::from_utf8(answer.body).unwrap()
    };
    assert_eq!(correction(&mut peer, ""), r#"{"correctionOffsets":{0:2}}"#);
    assert_eq!(correction(&mut peer, "Slow"), r#"{"correctionOffsets":{0:4}}"#);
    let span = told(&mut peer, request_code::QUERY_CONSUME_TIME_SPAN, &[("topic", "T"), ("group", "Slow")]);
    let first = &span["consumeTimeSpanSet"][0];
    assert!(first["minTimeStamp"].as_i64() <= first["consumeTimeStamp"].as_i64(), "{first}");
    assert!(first["consumeTimeStamp"].as_i64() <= first["maxTimeStamp"].as_i64(), "{first}");
}

#[test]
fn a_group_that_is_forbidden_a_topic_gets_nothing_of_it_until_it_is_allowed_again() {
    let server = TestBroker::start();
    let mut peer = server.connect();
    peer.send("T", 0, b"x", "");
    peer.heartbeat("client", "CG", "T");
    // By what the group subscribes to, as consumers with a listener pull.
    let pull =
        |peer: &mut Peer| peer.call(request_code::PULL_MESSAGE, &pull_fields("T", "0", "0", "*", "0", "0"), &[]).code;
    assert_eq!(pull(&mut peer), response_code::SUCCESS);
    let code = request_code::UPDATE_AND_GET_GROUP_FORBIDDEN;
    for (readable, expected) in [("false", response_code::NO_PERMISSION), ("true", response_code::SUCCESS)] {
        let state = told(&mut peer, code, &[("group", "CG"), ("topic", "T"), ("readable", readable)]);
        assert_eq!(state["readable"].to_string(), readable);
        assert_eq!(pull(&mut peer), expected);
    }
}

#[test]
fn a_group_that_is_deleted_is_forbidden_nothing_after_a_restart() {
    let server = TestBroker::start();
    let mut peer = server.connect();
    let code = request_code::UPDATE_AND_GET_GROUP_FORBIDDEN;
    // Nobody has made the group.
    told(&mut peer, code, &[("group", "CG"), ("topic", "T"), ("readable", "false")]);
    let deleted = peer.call(request_code::DELETE_SUBSCRIPTIONGROUP, &[("groupName", "CG")], &[]);
    assert_eq!(deleted.code, response_code::SUCCESS);
    let (_, directory) = server.stop();
    let server = TestBroker::start_in(directory, Arc::new(OsFs), Arc::new(SystemClock::new()), |_| {});
    let state = told(&mut server.connect(), code, &[("group", "CG"), ("topic", "T")]);
    assert_eq!(state["readable"], true);
}

#[test]
fn a_setting_that_was_changed_holds_after_a_restart() {
    let server = TestBroker::start();
    let mut peer = server.connect();
    let update = |peer: &mut Peer, text: &str| peer.call(request_code::UPDATE_BROKER_CONFIG, &[], text.as_bytes());
    assert_eq!(update(&mut peer, "autoCreateTopicEnable=false\n").code, response_code::SUCCESS);
    assert_eq!(peer.send("New", 0, b"x", "").code, response_code::TOPIC_NOT_EXIST);
    assert_eq!(update(&mut peer, "listenPort=1\n").code, response_code::INVALID_PARAMETER);
    assert_eq!(update(&mut peer, "brokerConfigPath=/tmp/x\n").code, response_code::NO_PERMISSION);
    let (_, directory) = server.stop();
    let server = TestBroker::start_in(directory, Arc::new(OsFs), Arc::new(SystemClock::new()), |_| {});
    let mut peer = server.connect();
    assert_eq!(peer.send("New", 0, b"x", "").code, response_code::TOPIC_NOT_EXIST);
    assert_eq!(update(&mut peer, "autoCreateTopicEnable=true\n").code, response_code::SUCCESS);
    assert_eq!(peer.send("New", 0, b"x", "").code, response_code::SUCCESS);
}

#[test]
fn prometheus_reads_what_came_what_went_and_how_far_groups_are_behind() {
    let server = TestBroker::start_with(Arc::new(SystemClock::new()), |config| {
        config.metrics_exporter_type = MetricsExporterType::Prom;
        config.metrics_prom_exporter_port = 0;
    });
    let mut peer = server.connect();
    for _ in 0..5 {
        peer.send("T", 0, &[b'x'; 2_000], "");
    }
    make_groups(&mut peer, &["Gone"]);
    commit(&mut peer, "Gone", "T", "2");
    peer.pull("T", 0, 0, "*");
    let page = server.get("/metrics");
    assert!(page.starts_with("HTTP/1.1 200 OK\r\n"), "{page}");
    let value = |name: &str, label: &str| {
        let sample = page.lines().find(|line| line.starts_with(&format!("{name}{{")) && line.contains(label));
        sample.unwrap_or_else(|| panic!("no {name} with {label}")).rsplit(' ').next().unwrap().to_owned()
    };
    assert_eq!(value("rocketmq_messages_in_total", r#"topic="T""#), "5");
    assert_eq!(value("rocketmq_messages_out_total", r#"consumer_group="CG""#), "5");
    assert_eq!(value("rocketmq_consumer_lag_messages", r#"consumer_group="Gone""#), "3");
    assert_eq!(value("rocketmq_message_size_bucket", r#"le="1024.0""#), "0");
    assert_eq!(value("rocketmq_message_size_bucket", r#"le="4096.0""#), "5");
    assert_eq!(value("rocketmq_rpc_latency_milliseconds_count", r#"request_code="send_message_v2""#), "5");
    let creations = "rocketmq_consumer_group_create_execution_time_milliseconds_count";
    assert_eq!(value(creations, r#"invocation_status="success""#), "1");
    assert!(server.get("/other").starts_with("HTTP/1.1 404 Not Found\r\n"));
}

#[test]
fn a_change_that_takes_long_holds_up_later_changes_but_no_send_or_query_of_its_connection() {
    let (release, released) = mpsc::channel::<()>();
    let released = Mutex::new(released);
    let server = TestBroker::start_with(Arc::new(SystemClock::new()), |config| {
        // The change that keeps the queues reports that before it ends.
        config.events = EventSink::new(move |event| {
            if matches!(event, BrokerEvent::QueuesKept { .. }) {
                released.lock().recv().unwrap();
            }
        });
    });
    let mut peer = server.connect();
    assert_eq!(peer.send("T", 3, b"first", "").code, response_code::SUCCESS);
    let fewer_queues = [
        ("topic", "T"),
        ("readQueueNums", "1"),
        ("writeQueueNums", "1"),
        ("perm", "6"),
        ("topicFilterType", "SINGLE_TAG"),
    ];
    peer.oneway(request_code::UPDATE_AND_CREATE_TOPIC, &fewer_queues, &[]);
    peer.oneway(request_code::UPDATE_AND_CREATE_SUBSCRIPTIONGROUP, &[], br#"{"groupName":"Later"}"#);
    let has_group = |peer: &mut Peer| {
        told(peer, request_code::GET_ALL_SUBSCRIPTIONGROUP_CONFIG, &[])["subscriptionGroupTable"]["Later"].is_object()
    };
    assert_eq!(peer.send("T", 0, b"second", "").code, response_code::SUCCESS);
    assert!(!has_group(&mut peer));
    release.send(()).unwrap();
    make_groups(&mut peer, &["Last"]);
    assert!(has_group(&mut peer));
    server.stop();
}

#[test]
fn a_refusal_quotes_only_the_beginning_of_a_large_name_and_keeps_its_cause() {
    let server = TestBroker::start();
    for name in ["?".repeat(20_000), "a b ".repeat(5_000)] {
        let remark = server.connect().update_topic(&name, "1", "1").remark;
        assert!(remark.len() < 500 && remark.contains("… (20000 bytes)"), "{remark}");
        assert!(remark.contains("contains illegal characters"), "{remark}");
    }
    server.stop();
}
