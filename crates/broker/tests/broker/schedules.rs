//! Schedules at the edges of the log: a cut between two records, a power cut, a clock that steps back.

use std::sync::Arc;
use std::time::Duration;

use rocketmq_codec::message::properties::{self, name};
use rocketmq_codec::request_code::{GET_SCHEDULE, SET_SCHEDULE};
use rocketmq_codec::response_code::{INVALID_PARAMETER, SUCCESS};
use rocketmq_env::{Clock, FaultFs, OsFs, VirtualClock};
use serde_json::{Value, json};
use tempfile::TempDir;

use crate::support::{Peer, Received, TestBroker, until};

const MINUTE_MS: i64 = 60_000;
const START_MS: i64 = 30_000_000 * MINUTE_MS;

fn set_with(peer: &mut Peer, properties: &Value) -> Received {
    let message = json!({"body": "eA==", "properties": properties});
    let body = json!({"timing": {"everyMs": MINUTE_MS}, "catchUp": "all", "message": message});
    peer.call(SET_SCHEDULE, &[("name", "tick"), ("topic", "T")], body.to_string().as_bytes())
}

/// A schedule that sends to the only queue of T for every minute.
fn set_up(server: &TestBroker) {
    let mut peer = server.connect();
    peer.update_topic("T", "1", "1");
    let response = set_with(&mut peer, &json!({}));
    assert_eq!(response.code, SUCCESS, "{}", response.remark);
}

fn state(peer: &mut Peer) -> Value {
    serde_json::from_slice::<Value>(&peer.call(GET_SCHEDULE, &[("name", "tick")], &[]).body).unwrap()["schedules"][0]
        .clone()
}

/// Moves the clock to a minute after the start, and returns the minute and the log position of each message once that has fired.
fn fire_until(server: &TestBroker, clock: &VirtualClock, minute: i64) -> (Vec<i64>, Vec<i64>) {
    let due_ms = START_MS + minute * MINUTE_MS;
    clock.advance(Duration::from_millis((due_ms - clock.now_ms()).unsigned_abs()));
    // After the jump, which closes idle connections.
    let mut peer = server.connect();
    until("it has fired", || state(&mut peer)["lastDueMs"] == due_ms);
    let minute_of = |text: &str| {
        (properties::get(text, name::SCHEDULE_DUE_MS).unwrap().parse::<i64>().unwrap() - START_MS) / MINUTE_MS
    };
    peer.pull("T", 0, 0, "*")
        .records()
        .iter()
        .map(|record| (minute_of(&record.properties), record.physical_offset))
        .unzip()
}

/// Stops the broker, and makes its log end at `position`.
fn cut_log(server: TestBroker, position: i64) -> Arc<TempDir> {
    let (_, directory) = server.stop();
    let log =
        std::fs::File::options().write(true).open(directory.path().join("commitlog/00000000000000000000")).unwrap();
    let length = log.metadata().unwrap().len();
    log.set_len(position.unsigned_abs()).and_then(|()| log.set_len(length)).unwrap();
    std::fs::remove_file(directory.path().join("checkpoint")).unwrap();
    std::fs::write(directory.path().join("abort"), "").unwrap();
    directory
}

fn remove_checkpoint(directory: &TempDir) {
    for name in ["scheduleProgress.json", "scheduleProgress.json.bak"] {
        let path = directory.path().join("config").join(name);
        if path.exists() {
            std::fs::remove_file(path).unwrap();
        }
    }
}

#[test]
fn a_time_whose_message_was_cut_off_behind_its_firing_fires_again_and_then_never() {
    let clock = Arc::new(VirtualClock::new(START_MS));
    let server = TestBroker::start_with(clock.clone(), |_| {});
    set_up(&server);
    let (_, positions) = fire_until(&server, &clock, 3);
    let mut directory = cut_log(server, positions[2]);
    for minute in [3, 4] {
        remove_checkpoint(&directory);
        let server = TestBroker::start_in(directory, Arc::new(OsFs), clock.clone(), |_| {});
        assert_eq!(fire_until(&server, &clock, minute).0, Vec::from_iter(1..=minute));
        directory = server.stop().1;
    }
}

#[test]
fn a_checkpoint_beyond_a_log_that_lost_flushed_records_moves_back_before_the_next_firing() {
    let clock = Arc::new(VirtualClock::new(START_MS));
    let server = TestBroker::start_with(clock.clone(), |_| {});
    set_up(&server);
    let (_, positions) = fire_until(&server, &clock, 9);
    let server = TestBroker::start_in(cut_log(server, positions[1]), Arc::new(OsFs), clock.clone(), |_| {});
    let (minutes, positions) = fire_until(&server, &clock, 10);
    assert_eq!(minutes, [1, 10]);
    let saved = std::fs::read(server.directory.path().join("config/scheduleProgress.json")).unwrap();
    assert!(serde_json::from_slice::<Value>(&saved).unwrap()["position"].as_i64() <= Some(positions[1]));
}

#[test]
fn each_time_is_in_the_log_once_wherever_the_power_is_cut() {
    for seed in 0..6 {
        let (clock, faults) = (Arc::new(VirtualClock::new(START_MS)), FaultFs::new());
        let directory = Arc::new(TempDir::new().unwrap());
        let start = || {
            TestBroker::start_in(Arc::clone(&directory), faults.process(), clock.clone(), |config| {
                config.store.flush_interval_commit_log = Duration::from_secs(3_600);
                config.flush_consumer_offset_interval = 7 * MINUTE_MS.unsigned_abs();
            })
        };
        let server = start();
        set_up(&server);
        server.stop();
        for minute in [4, 8, 12, 20, 24] {
            let server = start();
            assert_eq!(fire_until(&server, &clock, minute).0, Vec::from_iter(1..=minute), "seed {seed}");
            faults.power_cut(seed * 100 + minute.unsigned_abs());
        }
    }
}

#[test]
fn a_clock_that_steps_back_repeats_no_time_and_is_reported() {
    let clock = Arc::new(VirtualClock::new(START_MS));
    let server = TestBroker::start_with(clock.clone(), |_| {});
    set_up(&server);
    fire_until(&server, &clock, 5);
    clock.set_wall_ms(START_MS + MINUTE_MS);
    let server = TestBroker::start_in(server.stop().1, Arc::new(OsFs), clock.clone(), |_| {});
    assert!(state(&mut server.connect())["problem"].as_str().unwrap().contains("clock went back by 240 s"));
    assert_eq!(fire_until(&server, &clock, 6).0, Vec::from_iter(1..=6));
}

#[test]
fn after_a_clock_was_far_ahead_the_times_that_it_passed_over_fire_and_those_that_it_fired_do_not() {
    let clock = Arc::new(VirtualClock::new(START_MS));
    let mut server = TestBroker::start_with(clock.clone(), |_| {});
    set_up(&server);
    fire_until(&server, &clock, 2);
    // It catches up the last 1,000 times, so those from minute 3 to 6 are passed over.
    clock.set_wall_ms(START_MS + 1_006 * MINUTE_MS);
    server = TestBroker::start_in(server.stop().1, Arc::new(OsFs), clock.clone(), |_| {});
    fire_until(&server, &clock, 1_006);
    let count = |server: &TestBroker| server.connect().pull("T", 0, 0, "*").number("maxOffset");
    assert_eq!(count(&server), 1_002);
    clock.set_wall_ms(START_MS + 2 * MINUTE_MS + 1);
    for minute in [3, 5, 6] {
        server = TestBroker::start_in(server.stop().1, Arc::new(OsFs), clock.clone(), |_| {});
        until("it has resumed", || state(&mut server.connect())["nextDueMs"].as_i64() < Some(START_MS + 7 * MINUTE_MS));
        assert_eq!(state(&mut server.connect())["problem"], Value::Null);
        fire_until(&server, &clock, minute);
        assert_eq!(count(&server), 1_000 + minute);
    }
    fire_until(&server, &clock, 1_007);
    assert_eq!(count(&server), 1_007);
}

#[test]
fn a_message_cannot_have_properties_that_hold_it_back_or_that_the_broker_sets() {
    let server = TestBroker::start();
    let mut peer = server.connect();
    for key in ["DELAY", "TIMER_DELAY_MS", "UNIQ_KEY", "__DEDUPLICATION_ID", "__SCHEDULE", "REAL_TOPIC", "a\u{2}DELAY"]
    {
        assert_eq!(set_with(&mut peer, &json!({key: "3"})).code, INVALID_PARAMETER, "{key}");
    }
    assert_eq!(set_with(&mut peer, &json!({"TRAN_MSG": "true"})).code, INVALID_PARAMETER);
    assert_eq!(state(&mut peer), Value::Null);
}
