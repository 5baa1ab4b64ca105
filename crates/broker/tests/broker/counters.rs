//! What a broker counts, by Apache's names: 315, 317, 61, and the rates in 202 and 208.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

use crate::support::{Peer, Received, TestBroker, parse, send_fields, until};
use rocketmq_codec::message::sys_flag;
use rocketmq_codec::{request_code, response_code};
use rocketmq_env::VirtualClock;
use rocketmq_store::FlushDiskType;
use serde::Deserialize;
use serde_json::Value;

const START_MS: i64 = 1_700_000_000_000;
/// How far apart the looks at the counters are.
const STEP: Duration = Duration::from_secs(10);
/// How long the thread that looks may need to wake up: what it saw is forgotten after six more steps.
const WAKING: Duration = Duration::from_millis(300);

/// `BrokerStatsData`, of which only the minute is looked at.
#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Data {
    stats_minute: Growth,
}

#[derive(Debug, Deserialize)]
struct Growth {
    sum: u64,
    tps: f64,
    avgpt: f64,
}

fn start() -> (Arc<VirtualClock>, TestBroker, Peer) {
    let clock = Arc::new(VirtualClock::new(START_MS));
    let server = TestBroker::start_with(Arc::clone(&clock) as _, |_| {});
    let peer = server.connect();
    (clock, server, peer)
}

fn view(peer: &mut Peer, name: &str, key: &str) -> Received {
    peer.call(request_code::VIEW_BROKER_STATS_DATA, &[("statsName", name), ("statsKey", key)], &[])
}

/// What came under a name and key within the last minute, once it is so much.
fn grown(clock: &VirtualClock, peer: &mut Peer, name: &str, key: &str, sum: u64) -> Growth {
    let (mut growth, mut moved) = (None, None::<Instant>);
    until(&format!("{name} of {key} is {sum}"), || {
        let answer = view(peer, name, key);
        assert_eq!(answer.code, response_code::SUCCESS, "{answer:?}");
        let minute = parse::<Data>(&answer.body).stats_minute;
        assert!(minute.sum <= sum, "{name} of {key}: {minute:?}");
        let is_there = minute.sum == sum;
        growth = Some(minute);
        if !is_there && moved.is_none_or(|moved| moved.elapsed() > WAKING) {
            clock.advance(STEP);
            moved = Some(Instant::now());
        }
        is_there
    });
    growth.unwrap()
}

/// Makes topic T, or changes it.
fn set_queues(peer: &mut Peer, count: &str) {
    let fields = [
        ("topic", "T"),
        ("defaultTopic", "TBW102"),
        ("readQueueNums", count),
        ("writeQueueNums", count),
        ("perm", "6"),
        ("topicFilterType", "SINGLE_TAG"),
        ("order", "false"),
    ];
    assert_eq!(peer.call(request_code::UPDATE_AND_CREATE_TOPIC, &fields, &[]).code, response_code::SUCCESS);
}

fn send_back(peer: &mut Peer, record_at: i64, delay_level: &str) {
    let offset = record_at.to_string();
    let fields = [("offset", &*offset), ("group", "CG"), ("delayLevel", delay_level), ("originTopic", "T")];
    assert_eq!(peer.call(request_code::CONSUMER_SEND_MSG_BACK, &fields, &[]).code, response_code::SUCCESS);
}

#[test]
fn topics_groups_and_the_broker_are_counted_under_apaches_names() {
    let (clock, _server, mut peer) = start();
    set_queues(&mut peer, "8");
    peer.heartbeat("client", "CG", "T");
    peer.send("T", 0, b"one", "");
    peer.send("T", 3, b"two", "");
    peer.send("T", 5, b"three", "");
    peer.send("T", 0, b"later", "DELAY\u{1}18\u{2}");
    let pulled = peer.pull("T", 0, 0, "*");
    let [record] = &pulled.records()[..] else { panic!("{pulled:?}") };
    peer.pull("T", 0, 1, "*");
    peer.pull("T", 3, 0, "*");
    send_back(&mut peer, record.physical_offset, "18");
    send_back(&mut peer, record.physical_offset, "-1");
    let counted = [
        ("TOPIC_PUT_NUMS", "T", 3),
        ("TOPIC_PUT_NUMS", "SCHEDULE_TOPIC_XXXX", 2),
        ("QUEUE_PUT_NUMS", "SCHEDULE_TOPIC_XXXX@17", 2),
        ("GROUP_GET_NUMS", "T@CG", 2),
        ("SNDBCK_PUT_NUMS", "T@CG", 2),
        ("SNDBCK2DLQ_TIMES", "null@T@CG@SEND_BACK_TO_DLQ", 1),
        ("BROKER_PUT_NUMS", "DefaultCluster", 4),
        ("BROKER_PUT_NUMS_WITHOUT_SYSTEM_TOPIC", "DefaultCluster", 3),
        ("BROKER_GET_NUMS", "DefaultCluster", 2),
        ("BROKER_GET_NUMS_WITHOUT_SYSTEM_TOPIC", "DefaultCluster", 2),
        ("CHANNEL_ACTIVITY", "CONNECT", 1),
    ];
    for (name, key, sum) in counted {
        grown(&clock, &mut peer, name, key, sum);
    }
    // The clock stands still while a message is put or got: what takes time is counted with 0 ms.
    for (name, key) in [
        ("TOPIC_PUT_LATENCY", "0@T"),
        ("TOPIC_PUT_LATENCY", "5@T"),
        ("TOPIC_PUT_LATENCY", "0@SCHEDULE_TOPIC_XXXX"),
        ("GROUP_GET_LATENCY", "0@T@CG"),
        ("CONSUMER_REGISTER_TIME", "DefaultCluster"),
        ("PRODUCER_REGISTER_TIME", "DefaultCluster"),
    ] {
        grown(&clock, &mut peer, name, key, 0);
    }
    let bytes = u64::try_from(record.body.len()).unwrap();
    let size: Data = parse(&view(&mut peer, "TOPIC_PUT_SIZE", "T").body);
    assert!(size.stats_minute.avgpt > bytes as f64 && size.stats_minute.sum > 3 * bytes, "{:?}", size.stats_minute);
    for (name, key) in [
        ("TOPIC_PUT_NUMS", "Unknown"),
        ("TOPIC_PUT_NUMS", "SELF_TEST_TOPIC"),
        ("TOPIC_PUT_LATENCY", "1@T"),
        ("GROUP_GET_NUMS", "T@Unknown"),
        ("GROUP_GET_NUMS", "T"),
        ("BROKER_PUT_NUMS", "OtherCluster"),
        ("GROUP_ACK_NUMS", "T@CG"),
    ] {
        let answer = view(&mut peer, name, key);
        assert_eq!(answer.code, response_code::SYSTEM_ERROR, "{answer:?}");
        assert_eq!(answer.remark, format!("The stats <{name}> <{key}> not exist"));
    }
}

#[test]
fn topics_and_groups_have_the_rates_of_the_last_minute() {
    let (clock, _server, mut peer) = start();
    for _ in 0..30 {
        peer.send("T", 0, b"x", "");
    }
    peer.pull("T", 0, 0, "*");
    let put = grown(&clock, &mut peer, "TOPIC_PUT_NUMS", "T", 30);
    assert!((0.5..=3.0).contains(&put.tps) && put.avgpt == 1.0, "{put:?}");
    let got = grown(&clock, &mut peer, "GROUP_GET_NUMS", "T@CG", 30);
    assert!((0.5..=3.0).contains(&got.tps) && got.avgpt == 30.0, "{got:?}");
    let topic: Value = parse(&peer.call(request_code::GET_TOPIC_STATS_INFO, &[("topic", "T")], &[]).body);
    assert!((0.5..=3.0).contains(&topic["topicPutTps"].as_f64().unwrap()), "{topic}");
    let asked = [("consumerGroup", "CG"), ("topic", "T")];
    let group: Value = parse(&peer.call(request_code::GET_CONSUME_STATS, &asked, &[]).body);
    assert!((0.5..=3.0).contains(&group["consumeTps"].as_f64().unwrap()), "{group}");
}

/// `ConsumeStatsList`.
#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct OfBroker {
    broker_addr: String,
    consume_stats_list: Vec<BTreeMap<String, Vec<OfTopic>>>,
    total_diff: i64,
    total_inflight_diff: i64,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct OfTopic {
    offset_table: BTreeMap<rocketmq_codec::body::MessageQueueKey, Offsets>,
}

#[derive(Debug, PartialEq, Deserialize)]
#[serde(rename_all = "camelCase")]
struct Offsets {
    broker_offset: i64,
    consumer_offset: i64,
    pull_offset: i64,
}

#[test]
fn how_far_all_groups_are_is_told_at_once() {
    let (_clock, server, mut peer) = start();
    for _ in 0..5 {
        peer.send("T", 0, b"x", "");
    }
    peer.pull("T", 0, 0, "*");
    let fields = [("consumerGroup", "CG"), ("topic", "T"), ("queueId", "0"), ("commitOffset", "2")];
    peer.call(request_code::UPDATE_CONSUMER_OFFSET, &fields, &[]);
    let mut all = |is_order| -> OfBroker {
        parse(&peer.call(request_code::GET_BROKER_CONSUME_STATS, &[("isOrder", is_order)], &[]).body)
    };
    let every = all("false");
    assert_eq!(every.broker_addr, server.broker.advertised_addr());
    assert_eq!((every.total_diff, every.total_inflight_diff), (3, 3));
    let groups: BTreeMap<_, _> = every.consume_stats_list.into_iter().flatten().collect();
    let first = groups["CG"][0].offset_table.values().next().unwrap();
    assert_eq!(*first, Offsets { broker_offset: 5, consumer_offset: 2, pull_offset: 5 });
    assert!(groups["TOOLS_CONSUMER"].is_empty(), "a group that has consumed nothing");
    assert_eq!(all("true").total_diff, 0, "no topic is ordered");
}

#[test]
fn counters_go_with_their_topic_and_group() {
    let (_clock, _server, mut peer) = start();
    for topic in ["T", "Gone"] {
        peer.send(topic, 0, b"x", "");
        peer.pull(topic, 0, 0, "*");
    }
    let are_there = |peer: &mut Peer| {
        let topics = ["T", "Gone"].map(|topic| view(peer, "TOPIC_PUT_NUMS", topic).code == response_code::SUCCESS);
        let groups = ["T@CG", "Gone@CG"].map(|key| view(peer, "GROUP_GET_NUMS", key).code == response_code::SUCCESS);
        (topics, groups)
    };
    assert_eq!(are_there(&mut peer), ([true, true], [true, true]));
    peer.call(request_code::DELETE_TOPIC_IN_BROKER, &[("topic", "Gone")], &[]);
    assert_eq!(are_there(&mut peer), ([true, false], [true, false]));
    peer.call(request_code::DELETE_SUBSCRIPTIONGROUP, &[("groupName", "CG")], &[]);
    assert_eq!(are_there(&mut peer), ([true, false], [false, false]));
    peer.send("Gone", 0, b"x", "");
    assert_eq!(view(&mut peer, "TOPIC_PUT_NUMS", "Gone").code, response_code::SUCCESS, "it is there again");
}

#[test]
fn counters_stay_when_a_topic_is_changed() {
    let (clock, _server, mut peer) = start();
    peer.send("T", 0, b"x", "");
    set_queues(&mut peer, "16");
    peer.send("T", 15, b"x", "");
    grown(&clock, &mut peer, "TOPIC_PUT_NUMS", "T", 2);
}

#[test]
fn a_message_is_counted_when_its_producer_hears_that_it_is_on_disk() {
    let clock = Arc::new(VirtualClock::new(START_MS));
    let server = TestBroker::start_with(Arc::clone(&clock) as _, |config| {
        config.store.flush_disk_type = FlushDiskType::SyncFlush;
    });
    let mut peer = server.connect();
    assert_eq!(peer.send("T", 0, b"x", "").code, response_code::SUCCESS);
    grown(&clock, &mut peer, "TOPIC_PUT_NUMS", "T", 1);
}

#[test]
fn half_messages_are_counted_until_their_transaction_ends_and_in_the_file_that_apaches_broker_has_for_that() {
    let (_clock, server, mut peer) = start();
    let text = "TRAN_MSG\u{1}true\u{2}PGROUP\u{1}PG\u{2}";
    let mut halves = Vec::new();
    for _ in 0..3 {
        let mut fields = send_fields("T", "0", text);
        let born = START_MS.to_string();
        fields.iter_mut().filter(|(name, _)| *name == "g").for_each(|(_, value)| *value = &born);
        let sent = peer.call(request_code::SEND_MESSAGE_V2, &fields, b"x");
        let (_, place) = rocketmq_codec::message::message_id::decode_offset_id(sent.field("msgId")).unwrap();
        halves.push((sent.field("queueOffset").to_owned(), place.to_string()));
    }
    for ((queue_offset, place), how) in
        halves.iter().zip([sys_flag::TRANSACTION_COMMIT, sys_flag::TRANSACTION_ROLLBACK])
    {
        let how = how.to_string();
        let fields = [
            ("producerGroup", "PG"),
            ("tranStateTableOffset", &**queue_offset),
            ("commitLogOffset", &**place),
            ("commitOrRollback", &*how),
        ];
        assert_eq!(peer.call(request_code::END_TRANSACTION, &fields, &[]).code, response_code::SUCCESS);
    }
    let (_, directory) = server.stop();
    let file = std::fs::read(directory.path().join("config/transactionMetrics")).unwrap();
    let file: Value = serde_json::from_slice(&file).unwrap();
    assert_eq!(file["transactionCount"]["T"]["count"], 1, "{file}");
    assert_eq!(file["dataVersion"]["counter"], 5, "{file}");
}

#[test]
fn timer_messages_are_counted_by_topic_while_they_wait() {
    let (clock, _server, mut peer) = start();
    peer.send("T", 0, b"x", "TIMER_DELAY_SEC\u{1}3\u{2}");
    let mut waiting = |count: i64| {
        until(&format!("{count} messages wait"), || {
            let metrics: Value = parse(&peer.call(request_code::GET_TIMER_METRICS, &[], &[]).body);
            let is_so = metrics["timingCount"]["T"]["count"] == count;
            if !is_so {
                clock.advance(Duration::from_millis(100));
            }
            is_so
        });
    };
    waiting(1);
    waiting(0);
}
