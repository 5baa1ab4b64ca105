//! Directories of Apache's brokers with messages that wait for something.

use std::path::Path;
use std::sync::Arc;

use crate::support::{TestBroker, config, listen};
use rocketmq_broker::BrokerEvent;
use rocketmq_env::{OsFs, SystemClock};
use rocketmq_store::{MessageStore, PutBatch, PutMessage};
use tempfile::TempDir;

/// Messages with these bodies in a queue of the directory.
fn store(directory: &Path, messages: &[(&str, i32, &str)]) {
    let store = MessageStore::open(config(directory).store, Arc::new(OsFs), Arc::new(SystemClock::new())).unwrap();
    let host = std::net::SocketAddr::from(([127, 0, 0, 1], 10911)).into();
    let mut batch = PutBatch::new();
    for (topic, queue_id, body) in messages {
        let queue = store.queue(topic, *queue_id).unwrap();
        let message = PutMessage {
            queue: &queue,
            flag: 0,
            sys_flag: 0,
            born_timestamp: 1,
            born_host: host,
            store_host: host,
            reconsume_times: 0,
            prepared_transaction_offset: 0,
            body: body.as_bytes(),
            properties: "TAGS\u{1}d\u{2}",
        };
        batch.push(&store, &message).unwrap();
    }
    store.put(&mut batch).unwrap();
    store.close().unwrap();
}

/// What a broker says of the directory at its start.
fn told(directory: &Arc<TempDir>) -> Vec<(&'static str, i64)> {
    let mut events = Arc::default();
    let server = TestBroker::start_in(Arc::clone(directory), Arc::new(OsFs), Arc::new(SystemClock::new()), |config| {
        events = listen(config);
        config.timer_wheel_enable = false;
    });
    server.stop();
    let events = events.lock();
    let left_over = |event: &BrokerEvent| match event {
        BrokerEvent::LeftOver { topic, count, .. } => (*topic, *count),
        other => panic!("{other}"),
    };
    events.iter().map(left_over).collect()
}

#[test]
fn what_waits_in_a_directory_and_is_not_delivered_is_told_at_the_start() {
    let directory = Arc::new(TempDir::new().unwrap());
    store(directory.path(), &[("rmq_sys_wheel_timer", 0, "x"); 6]);
    let file = |name: &str, content: &[u8]| {
        std::fs::create_dir_all(directory.path().join("config")).unwrap();
        std::fs::write(directory.path().join("config").join(name), content).unwrap();
    };
    // Four were read into the wheel, of which two were delivered.
    let metrics = br#"{"timingCount":{"T":{"count":1,"timeStamp":1},"rmq_sys_REVIVE_LOG_DefaultCluster":{"count":1}}}"#;
    file("timermetrics", metrics);
    let check: Vec<u8> = [1_i64, 2, 4].iter().flat_map(|number| number.to_be_bytes()).collect();
    file("timercheck", &check);
    assert_eq!(told(&directory), [("rmq_sys_wheel_timer", 2 + 2)]);
}

#[test]
fn nothing_is_told_of_a_directory_where_everything_was_delivered() {
    let directory = Arc::new(TempDir::new().unwrap());
    store(directory.path(), &[("T", 0, "x")]);
    assert_eq!(told(&directory), []);
    let empty = Arc::new(TempDir::new().unwrap());
    assert_eq!(told(&empty), []);
}
