//! Messages of a delay level, and those that consumers give back.

use std::sync::Arc;
use std::time::Duration;

use crate::support::{Peer, Received, TestBroker, pull_fields, until};
use rocketmq_codec::message::properties;
use rocketmq_codec::{request_code, response_code};
use rocketmq_env::{FaultFs, Fs, OsFs, VirtualClock};
use rocketmq_store::FlushDiskType;
use tempfile::TempDir;

const START_MS: i64 = 1_700_000_000_000;

fn start() -> (Arc<VirtualClock>, TestBroker) {
    let clock = Arc::new(VirtualClock::new(START_MS));
    (Arc::clone(&clock), TestBroker::start_with(clock, |_| {}))
}

/// Pulls the first message behind `offset`, which comes while `clock` moves on by seconds.
fn pull_while(clock: &VirtualClock, peer: &mut Peer, topic: &str, offset: i64) -> Received {
    let mut pulled = peer.pull(topic, 0, offset, "*");
    until("the message is delivered", || {
        let is_there = pulled.code == response_code::SUCCESS;
        if !is_there {
            clock.advance(Duration::from_secs(1));
            pulled = peer.pull(topic, 0, offset, "*");
        }
        is_there
    });
    pulled
}

#[test]
fn a_delayed_message_is_delivered_to_a_waiting_consumer_when_its_time_has_come() {
    let (clock, server) = start();
    let mut peer = server.connect();
    peer.send("T", 1, b"first", "");
    let sent = peer.send("T", 1, b"later", "KEYS\u{1}k\u{2}TAGS\u{1}A\u{2}DELAY\u{1}3\u{2}");
    assert_eq!((sent.code, sent.number("queueId")), (response_code::SUCCESS, 1));
    // It suspends (2) and brings its subscription (4).
    let pull = peer.frame(request_code::PULL_MESSAGE, &pull_fields("T", "1", "1", "A", "6", "600000"), &[]);
    peer.write(&pull);
    clock.advance(Duration::from_secs(10));
    let pulled = peer.receive();
    assert_eq!(pulled.code, response_code::SUCCESS, "{pulled:?}");
    let records = pulled.records();
    let record = &records[0];
    assert_eq!((record.body, &*record.topic, record.queue_id), (&b"later"[..], "T", 1));
    assert_eq!(record.store_timestamp, START_MS + 10_000);
    let property = |name| properties::get(&record.properties, name);
    assert_eq!((property("KEYS"), property("DELAY"), property("REAL_TOPIC")), (Some("k"), Some("3"), Some("T")));
}

#[test]
fn levels_above_the_last_count_as_the_last() {
    let clock = Arc::new(VirtualClock::new(START_MS));
    let server = TestBroker::start_with(Arc::clone(&clock) as _, |config| {
        config.store.message_delay_levels = vec![Duration::from_secs(2), Duration::from_secs(7)];
    });
    let mut peer = server.connect();
    peer.send("T", 0, b"x", "DELAY\u{1}99\u{2}");
    let pulled = pull_while(&clock, &mut peer, "T", 0);
    assert!(pulled.records()[0].store_timestamp >= START_MS + 7_000);
}

#[test]
fn a_message_given_back_comes_again_ever_later_and_then_becomes_a_dead_letter() {
    let (clock, server) = start();
    let mut peer = server.connect();
    peer.heartbeat("c1", "CG", "T");
    let sent = peer.send("T", 0, b"poison", "KEYS\u{1}k\u{2}");
    let mut pulled = peer.pull("T", 0, 0, "*");
    for (round, delay_ms) in [10_000, 30_000, 60_000].into_iter().enumerate() {
        let offset = pulled.records()[0].physical_offset.to_string();
        let back = [("offset", offset.as_str()), ("group", "CG"), ("delayLevel", "0"), ("maxReconsumeTimes", "3")];
        let given_ms = rocketmq_env::Clock::now_ms(&*clock);
        assert_eq!(peer.call(request_code::CONSUMER_SEND_MSG_BACK, &back, &[]).code, response_code::SUCCESS);
        pulled = pull_while(&clock, &mut peer, "%RETRY%CG", round as i64);
        let records = pulled.records();
        let record = &records[0];
        assert_eq!((record.body, record.reconsume_times), (&b"poison"[..], round as i32 + 1));
        assert!(record.store_timestamp >= given_ms + delay_ms, "round {round}: {record:?}");
        let property = |name| properties::get(&record.properties, name);
        assert_eq!((property("RETRY_TOPIC"), property("KEYS")), (Some("T"), Some("k")));
        assert_eq!(property("ORIGIN_MESSAGE_ID"), Some(sent.field("msgId")));
    }
    let offset = pulled.records()[0].physical_offset.to_string();
    let back = [("offset", offset.as_str()), ("group", "CG"), ("delayLevel", "0"), ("maxReconsumeTimes", "3")];
    assert_eq!(peer.call(request_code::CONSUMER_SEND_MSG_BACK, &back, &[]).code, response_code::SUCCESS);
    assert_eq!(peer.pull("%DLQ%CG", 0, 0, "*").records()[0].reconsume_times, 4);
}

#[test]
fn a_restart_goes_on_with_what_was_not_delivered() {
    let (clock, server) = start();
    let mut peer = server.connect();
    peer.send("T", 0, b"soon", "DELAY\u{1}1\u{2}");
    peer.send("T", 0, b"later", "DELAY\u{1}5\u{2}");
    pull_while(&clock, &mut peer, "T", 0);
    let (_, directory) = server.stop();
    let server = TestBroker::start_in(directory, Arc::new(OsFs), Arc::clone(&clock) as _, |_| {});
    let mut peer = server.connect();
    let pulled = pull_while(&clock, &mut peer, "T", 1);
    let bodies: Vec<_> = pulled.records().iter().map(|record| record.body.to_vec()).collect();
    assert_eq!(bodies, [b"later"]);
}

#[test]
fn a_power_cut_takes_back_no_message_that_counts_as_delivered() {
    for seed in 0..8 {
        let (clock, faults) = (Arc::new(VirtualClock::new(START_MS)), FaultFs::new());
        let directory = Arc::new(TempDir::new().unwrap());
        let start = || {
            TestBroker::start_in(Arc::clone(&directory), faults.process(), Arc::clone(&clock) as _, |config| {
                config.store.flush_disk_type = FlushDiskType::SyncFlush;
                config.store.flush_interval_commit_log = Duration::from_secs(3_600);
            })
        };
        let server = start();
        assert_eq!(server.connect().send("T", 0, b"x", "DELAY\u{1}3\u{2}").code, response_code::SUCCESS);
        let offsets = directory.path().join("config/delayOffset.json");
        until("it counts as delivered", || {
            // Every ten seconds it is noted how far the levels are delivered; the first time may be just before the delivery.
            clock.advance(Duration::from_secs(10));
            faults.read(&offsets, 1_000).is_ok_and(|bytes| String::from_utf8_lossy(&bytes).contains("3:1"))
        });
        faults.power_cut(seed);
        drop(server);
        let server = start();
        assert_eq!(pull_while(&clock, &mut server.connect(), "T", 0).records()[0].body, b"x", "seed {seed}");
    }
}
