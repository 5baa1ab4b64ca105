//! Messages that are delivered at a time of their own.

use std::sync::Arc;
use std::time::Duration;

use crate::support::{Peer, Received, TestBroker, until};
use rocketmq_broker::BrokerConfig;
use rocketmq_codec::message::properties;
use rocketmq_codec::{request_code, response_code};
use rocketmq_env::{OsFs, VirtualClock};
use tempfile::TempDir;

/// Half a second into a slot.
const START_MS: i64 = 1_700_000_000_500;

fn start() -> (Arc<VirtualClock>, TestBroker) {
    let clock = Arc::new(VirtualClock::new(START_MS));
    (Arc::clone(&clock), TestBroker::start_with(clock, settings))
}

fn settings(config: &mut BrokerConfig) {
    config.recall_message_enable = true;
    config.mapped_file_size_timer_log = 1024;
}

fn restart(directory: Arc<TempDir>, clock: &Arc<VirtualClock>) -> TestBroker {
    TestBroker::start_in(directory, Arc::new(OsFs), Arc::clone(clock) as _, settings)
}

/// The bodies in the first queue of a topic.
fn bodies(peer: &mut Peer, topic: &str) -> Vec<String> {
    let pulled = peer.pull(topic, 0, 0, "*");
    let records = if pulled.code == response_code::SUCCESS { pulled.records() } else { Vec::new() };
    records.iter().map(|record| String::from_utf8(record.body.to_vec()).unwrap()).collect()
}

/// Moves on by `step` until the topic has so many messages. There may be more: the clock does not wait for the broker.
fn until_delivered(clock: &VirtualClock, peer: &mut Peer, topic: &str, step: Duration, count: usize) -> Vec<String> {
    until("the messages are delivered", || {
        let is_there = bodies(peer, topic).len() >= count;
        if !is_there {
            clock.advance(step);
        }
        is_there
    });
    bodies(peer, topic)
}

fn recall(peer: &mut Peer, topic: &str, handle: &str) -> Received {
    peer.call(request_code::RECALL_MESSAGE, &[("topic", topic), ("recallHandle", handle), ("producerGroup", "PG")], &[])
}

#[test]
fn a_message_is_delivered_within_a_second_of_its_time_however_that_is_told() {
    let at = |ms: i64| (START_MS + ms).to_string();
    let delays = [
        ("TIMER_DELAY_SEC", "3".to_owned(), 3_000),
        ("TIMER_DELAY_MS", "2700".to_owned(), 2_700),
        ("TIMER_DELIVER_MS", at(2_500), 2_500),
        ("TIMER_DELIVER_MS", at(1), 1),
    ];
    for (name, value, delay_ms) in delays {
        let (clock, server) = start();
        let mut peer = server.connect();
        peer.send("T", 1, b"first", "");
        let sent = peer.send("T", 1, b"later", &format!("KEYS\u{1}k\u{2}{name}\u{1}{value}\u{2}"));
        assert_eq!((sent.code, sent.number("queueId")), (response_code::SUCCESS, 1));
        clock.advance(Duration::from_millis(delay_ms - 1));
        let mut pulled = peer.pull("T", 1, 1, "*");
        until("the message is delivered", || {
            let is_there = pulled.code == response_code::SUCCESS;
            if !is_there {
                clock.advance(Duration::from_millis(1));
                pulled = peer.pull("T", 1, 1, "*");
            }
            is_there
        });
        let records = pulled.records();
        let record = &records[0];
        assert_eq!((record.body, &*record.topic, record.queue_id), (&b"later"[..], "T", 1));
        let late_ms = record.store_timestamp - START_MS - delay_ms as i64;
        assert!((0..1_000).contains(&late_ms), "{name}={value}: {late_ms} ms late");
        assert_eq!(properties::get(&record.properties, "KEYS"), Some("k"));
    }
}

#[test]
fn a_time_that_is_past_is_now_and_one_that_is_none_or_too_far_is_refused() {
    let (_clock, server) = start();
    let mut peer = server.connect();
    for past in ["TIMER_DELAY_SEC\u{1}0", "TIMER_DELAY_MS\u{1}-5", "TIMER_DELIVER_MS\u{1}1"] {
        let sent = peer.send("T", 0, b"now", past);
        assert_eq!((sent.code, sent.ext.iter().any(|(name, _)| name == "recallHandle")), (0, false), "{past}");
    }
    assert_eq!(bodies(&mut peer, "T"), ["now"; 3]);
    let illegal =
        ["TIMER_DELAY_SEC\u{1}31536001", "TIMER_DELAY_MS\u{1}soon", "TIMER_DELIVER_MS\u{1}9223372036854775807"];
    for illegal in illegal {
        let refused = peer.send("T", 0, b"x", illegal);
        assert_eq!(refused.code, response_code::MESSAGE_ILLEGAL, "{illegal}");
        assert!(refused.remark.contains("31536000000ms"), "{}", refused.remark);
    }
    assert_eq!(peer.send("T", 0, b"x", "TIMER_DELAY_SEC\u{1}31536000").code, response_code::SUCCESS);
}

#[test]
fn without_a_wheel_timer_messages_are_refused() {
    let server =
        TestBroker::start_with(Arc::new(VirtualClock::new(START_MS)), |config| config.timer_wheel_enable = false);
    let refused = server.connect().send("T", 0, b"x", "TIMER_DELAY_SEC\u{1}1");
    assert_eq!(refused.code, response_code::SYSTEM_ERROR);
    assert!(refused.remark.contains("timerWheelEnable"), "{}", refused.remark);
}

#[test]
fn no_more_messages_are_taken_for_a_time_than_the_limit_allows() {
    let clock = Arc::new(VirtualClock::new(START_MS));
    let limit = |config: &mut BrokerConfig| config.timer_congest_num_each_slot = 2;
    let server = TestBroker::start_with(Arc::clone(&clock) as _, limit);
    let mut peer = server.connect();
    let at = format!("TIMER_DELIVER_MS\u{1}{}", START_MS + 60_000);
    (0..3).for_each(|_| assert_eq!(peer.send("T", 0, b"x", &at).code, response_code::SUCCESS));
    let mut refused = None;
    until("they are in the wheel", || {
        clock.advance(Duration::from_secs(1));
        let sent = peer.send("T", 0, b"x", &at);
        refused = (sent.code != response_code::SUCCESS).then_some(sent);
        refused.is_some()
    });
    let refused = refused.unwrap();
    assert_eq!(refused.code, response_code::SYSTEM_ERROR);
    assert!(refused.remark.contains("timerCongestNumEachSlot"), "{}", refused.remark);
    let (_, directory) = server.stop();
    let server = TestBroker::start_in(directory, Arc::new(OsFs), clock, limit);
    let mut peer = server.connect();
    assert_eq!(peer.send("T", 0, b"x", &at).code, response_code::SYSTEM_ERROR, "a restart knows");
    assert_eq!(peer.send("T", 0, b"x", "TIMER_DELAY_SEC\u{1}90").code, response_code::SUCCESS);
}

#[test]
fn a_message_that_is_recalled_is_not_delivered() {
    let (clock, server) = start();
    let mut peer = server.connect();
    let handle = |sent: &Received| sent.field("recallHandle").to_owned();
    let sent = peer.send("T", 0, b"recalled", "UNIQ_KEY\u{1}A\u{2}TIMER_DELAY_SEC\u{1}10");
    peer.send("T", 0, b"kept", "UNIQ_KEY\u{1}B\u{2}TIMER_DELAY_SEC\u{1}10");
    let recalled = recall(&mut peer, "T", &handle(&sent));
    assert_eq!((recalled.code, recalled.field("msgId")), (response_code::SUCCESS, "A"), "{recalled:?}");
    let second = Duration::from_secs(1);
    assert_eq!(until_delivered(&clock, &mut peer, "T", second, 1), ["kept"]);
    for (topic, handle) in [("T", handle(&sent)), ("Other", handle(&sent)), ("T", "nonsense".to_owned())] {
        let refused = recall(&mut peer, topic, &handle);
        let expected = if topic == "T" { response_code::ILLEGAL_OPERATION } else { response_code::TOPIC_NOT_EXIST };
        assert_eq!(refused.code, expected, "{topic} {handle}");
    }
}

#[test]
fn the_answer_to_a_recall_names_the_region_also_when_it_refuses() {
    let (_, server) = start();
    let mut peer = server.connect();
    let sent = peer.send("T", 0, b"x", "TIMER_DELAY_SEC\u{1}10");
    for handle in [sent.field("recallHandle"), "nonsense"] {
        assert_eq!(recall(&mut peer, "T", handle).field("MSG_REGION"), "DefaultRegion", "{handle}");
    }
}

#[test]
fn a_message_that_waits_longer_than_the_wheel_is_wide_goes_round_again() {
    let clock = Arc::new(VirtualClock::new(START_MS));
    let server = TestBroker::start_with(Arc::clone(&clock) as _, |config| {
        settings(config);
        config.timer_roll_window_slot = 10;
    });
    let mut peer = server.connect();
    let recalled = peer.send("T", 0, b"recalled", "UNIQ_KEY\u{1}A\u{2}TIMER_DELAY_SEC\u{1}34");
    peer.send("T", 0, b"long", "TIMER_DELAY_SEC\u{1}34");
    assert_eq!(recall(&mut peer, "T", recalled.field("recallHandle")).code, response_code::SUCCESS);
    assert_eq!(until_delivered(&clock, &mut peer, "T", Duration::from_millis(500), 1), ["long"]);
    let pulled = peer.pull("T", 0, 0, "*");
    let records = pulled.records();
    assert!(records[0].store_timestamp >= START_MS + 34_000, "{records:?}");
    assert!(properties::get(&records[0].properties, "TIMER_ROLL_TIMES").is_some());
}

#[test]
fn a_clock_that_is_set_back_delivers_nothing_twice() {
    let (clock, server) = start();
    let mut peer = server.connect();
    let mut send = |body: &str, due_ms: i64| {
        let sent = peer.send("T", 0, body.as_bytes(), &format!("TIMER_DELIVER_MS\u{1}{due_ms}"));
        assert_eq!(sent.code, response_code::SUCCESS);
    };
    send("1", START_MS + 61_600);
    send("3", START_MS + 62_400);
    let (step, mut reader) = (Duration::from_millis(10), server.connect());
    clock.advance(Duration::from_secs(61));
    assert_eq!(until_delivered(&clock, &mut reader, "T", step, 1)[0], "1");
    clock.set_wall_ms(START_MS + 50_000);
    send("2", START_MS + 51_000);
    assert_eq!(until_delivered(&clock, &mut reader, "T", step, 2)[1], "2");
    assert_eq!(until_delivered(&clock, &mut reader, "T", Duration::from_millis(100), 3), ["1", "2", "3"]);
}

#[test]
fn a_restart_goes_on_where_it_stopped() {
    let (clock, mut server) = start();
    let mut peer = server.connect();
    peer.send("T", 0, b"1", "TIMER_DELAY_SEC\u{1}1");
    for delay in 2..40 {
        peer.send("T", 0, delay.to_string().as_bytes(), &format!("TIMER_DELAY_SEC\u{1}{}", delay * 10));
    }
    let (second, numbers) = (Duration::from_secs(1), (1..40).map(|body| body.to_string()).collect::<Vec<_>>());
    let mut delivered = until_delivered(&clock, &mut peer, "T", second, 1);
    for count in [3, 9, 11] {
        let (_, directory) = server.stop();
        // What was due meanwhile comes at once.
        clock.advance(Duration::from_secs(15));
        server = restart(directory, &clock);
        delivered = until_delivered(&clock, &mut server.connect(), "T", second, count);
    }
    assert_eq!(delivered, numbers[..delivered.len()]);
}

#[test]
fn a_restart_within_a_second_delivers_the_rest_of_it() {
    // A process that was killed leaves files that do not say what it delivered; the index does.
    for is_killed in [false, true] {
        let clock = Arc::new(VirtualClock::new(START_MS));
        let restart = |directory| {
            TestBroker::start_in(directory, Arc::new(OsFs), Arc::clone(&clock) as _, |config| {
                settings(config);
                config.store.message_index_enable = is_killed;
            })
        };
        let server = restart(Arc::new(TempDir::new().unwrap()));
        let mut peer = server.connect();
        let all = ["200", "400", "600", "800"];
        for body in all {
            let due_ms = START_MS + 121_500 + body.parse::<i64>().unwrap();
            peer.send("T", 0, body.as_bytes(), &format!("TIMER_DELIVER_MS\u{1}{due_ms}"));
        }
        until("they are in the wheel", || {
            clock.advance(Duration::from_millis(10));
            server.directory.path().join("config/timercheck").exists()
        });
        let (_, mut directory) = server.stop();
        // What the files say may be old: nothing is written while nothing changes.
        clock.advance(Duration::from_secs(120));
        for count in 1..=all.len() {
            let paths = ["config/timercheck", "timerwheel"].map(|name| directory.path().join(name));
            let before = paths.each_ref().map(|path| std::fs::read(path).unwrap());
            let server = restart(directory);
            let mut peer = server.connect();
            until("another one is delivered", || {
                clock.advance(Duration::from_millis(10));
                bodies(&mut peer, "T").len() >= count
            });
            directory = server.stop().1;
            if is_killed {
                paths.iter().zip(before).for_each(|(path, bytes)| std::fs::write(path, bytes).unwrap());
            }
        }
        let server = restart(directory);
        let mut peer = server.connect();
        peer.send("T", 0, b"last", "TIMER_DELAY_SEC\u{1}2");
        let delivered = until_delivered(&clock, &mut peer, "T", Duration::from_millis(100), 5);
        assert_eq!(delivered, ["200", "400", "600", "800", "last"]);
    }
}

#[test]
fn a_message_that_had_just_gone_round_when_the_process_died_is_delivered_once() {
    let clock = Arc::new(VirtualClock::new(START_MS));
    let restart = |directory| {
        TestBroker::start_in(directory, Arc::new(OsFs), Arc::clone(&clock) as _, |config| {
            settings(config);
            config.timer_roll_window_slot = 10;
        })
    };
    let server = restart(Arc::new(TempDir::new().unwrap()));
    let paths = ["config/timercheck", "timerwheel"].map(|name| server.directory.path().join(name));
    let mut peer = server.connect();
    peer.send("T", 0, b"long", "UNIQ_KEY\u{1}A\u{2}TIMER_DELAY_SEC\u{1}15");
    until("it is in the wheel", || {
        clock.advance(Duration::from_millis(10));
        std::fs::read(&paths[0]).is_ok_and(|bytes| bytes.get(23) == Some(&1))
    });
    let before = paths.each_ref().map(|path| std::fs::read(path).unwrap());
    until("it has gone round", || {
        clock.advance(Duration::from_millis(100));
        peer.pull("rmq_sys_wheel_timer", 0, 1, "*").code == response_code::SUCCESS
    });
    let (_, directory) = server.stop();
    paths.iter().zip(before).for_each(|(path, bytes)| std::fs::write(path, bytes).unwrap());
    let server = restart(directory);
    let mut peer = server.connect();
    peer.send("T", 0, b"last", "TIMER_DELAY_SEC\u{1}30");
    assert_eq!(until_delivered(&clock, &mut peer, "T", Duration::from_millis(100), 2), ["long", "last"]);
}

#[test]
fn whatever_was_written_when_the_process_died_each_message_is_delivered_once() {
    let second = Duration::from_secs(1);
    // The files that are older than the others, or empty.
    let cases =
        [(&["config/timercheck"][..], true), (&["config/timercheck", "timerwheel"], true), (&["timerwheel"], false)];
    for (names, is_old) in cases {
        let (clock, server) = start();
        let mut peer = server.connect();
        let root = server.directory.path().to_owned();
        let mut send = |bodies: std::ops::Range<i64>| {
            bodies.for_each(|body| _ = peer.send("T", 0, body.to_string().as_bytes(), "TIMER_DELAY_SEC\u{1}20"));
        };
        // More than a file of the log has room for.
        send(0..25);
        until("they are in the wheel", || {
            clock.advance(second);
            std::fs::read(root.join("config/timercheck")).is_ok_and(|bytes| bytes.get(23) == Some(&25))
        });
        let read = |name| if is_old { std::fs::read(root.join(name)).unwrap() } else { Vec::new() };
        let left_behind: Vec<_> = names.iter().map(|name| (name, read(name))).collect();
        send(25..30);
        let (_, directory) = server.stop();
        for (name, bytes) in left_behind {
            std::fs::write(root.join(name), bytes).unwrap();
        }
        let server = restart(directory, &clock);
        let delivered = until_delivered(&clock, &mut server.connect(), "T", second, 30);
        assert_eq!(delivered, (0..30).map(|body| body.to_string()).collect::<Vec<_>>());
    }
}

#[test]
fn the_counters_of_a_deleted_topic_are_dropped() {
    let (clock, server) = start();
    let mut peer = server.connect();
    for topic in ["Deleted", "Kept"] {
        peer.send(topic, 0, b"later", "TIMER_DELAY_SEC\u{1}3");
        until_delivered(&clock, &mut peer, topic, Duration::from_millis(100), 1);
    }
    peer.call(request_code::DELETE_TOPIC_IN_BROKER, &[("topic", "Deleted")], &[]);
    until("only the other topic is counted", || {
        clock.advance(Duration::from_secs(10));
        let metrics = String::from_utf8(peer.call(request_code::GET_TIMER_METRICS, &[], &[]).body).unwrap();
        metrics.contains("Kept") && !metrics.contains("Deleted")
    });
}

#[test]
fn a_recall_frees_the_deduplication_id_although_the_clock_was_set_back() {
    let (clock, server) = start();
    let mut peer = server.connect();
    let with_id =
        |unique: &str| format!("UNIQ_KEY\u{1}{unique}\u{2}{}\u{1}id\u{2}", properties::name::DEDUPLICATION_ID);
    let sent = peer.send("T", 0, b"recalled", &format!("{}TIMER_DELAY_SEC\u{1}3600\u{2}", with_id("A")));
    clock.set_wall_ms(START_MS - 600_000);
    assert_eq!(recall(&mut peer, "T", sent.field("recallHandle")).code, response_code::SUCCESS);
    assert_eq!(peer.send("T", 0, b"again", &with_id("B")).code, response_code::SUCCESS);
    assert_eq!(bodies(&mut peer, "T"), ["again"]);
}
