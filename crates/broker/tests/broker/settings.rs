//! Topics, groups and settings: on a disk that cannot be written for a while, asked for again, shown.

use std::sync::Arc;

use crate::support::{Peer, Received, TestBroker, block_on, parse, until};
use parking_lot::Mutex;
use rocketmq_broker::{BrokerConfigFile, BrokerError, EventSink};
use rocketmq_codec::body::{SubscriptionGroupWrapper, TopicConfig};
use rocketmq_codec::{request_code, response_code};
use rocketmq_env::{Fault, FaultFs, Fs, Operation, OsFs, SystemClock};
use tempfile::TempDir;

type Events = Arc<Mutex<Vec<String>>>;

fn start_in(directory: &Arc<TempDir>, faults: &FaultFs) -> (TestBroker, Events) {
    let events = Events::default();
    let noted = Arc::clone(&events);
    let server =
        TestBroker::start_in(Arc::clone(directory), faults.process(), Arc::new(SystemClock::new()), |config| {
            config.events = EventSink::new(move |event| noted.lock().push(event.to_string()));
            config.flush_consumer_offset_interval = 50;
        });
    (server, events)
}

/// From now on no file under config/ with that name can be written.
fn fill_disk(faults: &FaultFs, file: &str) {
    let path_contains = format!("config/{file}");
    faults.inject(Fault { operation: Operation::Write, path_contains, after: 0, times: u64::MAX, os_error: Some(28) });
}

fn ask_for_topic(peer: &mut Peer, topic: &str, read: i32, write: i32) -> Received {
    let (read, write) = (read.to_string(), write.to_string());
    let fields = [
        ("topic", topic),
        ("defaultTopic", "TBW102"),
        ("readQueueNums", &*read),
        ("writeQueueNums", &*write),
        ("perm", "6"),
        ("topicFilterType", "SINGLE_TAG"),
        ("order", "false"),
    ];
    peer.call(request_code::UPDATE_AND_CREATE_TOPIC, &fields, &[])
}

fn make_topic(peer: &mut Peer, topic: &str, read: i32, write: i32) {
    let made = ask_for_topic(peer, topic, read, write);
    assert_eq!(made.code, response_code::SUCCESS, "{made:?}");
}

/// Queues to read and to write.
fn queues(peer: &mut Peer, topic: &str) -> Option<(i32, i32)> {
    let found = peer.call(request_code::GET_TOPIC_CONFIG, &[("topic", topic)], &[]);
    (found.code == response_code::SUCCESS).then(|| {
        let config: TopicConfig = parse(&found.body);
        (config.read_queue_nums, config.write_queue_nums)
    })
}

fn make_group(peer: &mut Peer, group: &str) -> i32 {
    let body = format!(r#"{{"groupName":"{group}"}}"#);
    peer.call(request_code::UPDATE_AND_CREATE_SUBSCRIPTIONGROUP, &[], body.as_bytes()).code
}

fn group_is_there(peer: &mut Peer, group: &str) -> bool {
    // To ask for one alone makes it.
    let all = peer.call(request_code::GET_ALL_SUBSCRIPTIONGROUP_CONFIG, &[], &[]);
    parse::<SubscriptionGroupWrapper>(&all.body).subscription_group_table.contains_key(group)
}

#[test]
fn what_could_not_be_written_for_a_while_is_there_after_a_restart_and_what_was_deleted_is_not() {
    let (faults, directory) = (FaultFs::new(), Arc::new(TempDir::new().unwrap()));
    let (server, events) = start_in(&directory, &faults);
    let mut peer = server.connect();
    make_topic(&mut peer, "Gone", 1, 1);
    assert_eq!(make_group(&mut peer, "GoneGroup"), response_code::SUCCESS);
    assert_eq!(peer.send("Gone", 0, b"x", "").code, response_code::SUCCESS);
    fill_disk(&faults, "");
    for refused in [
        ask_for_topic(&mut peer, "Made", 16, 16),
        ask_for_topic(&mut peer, "Made", 16, 16),
        peer.call(request_code::DELETE_TOPIC_IN_BROKER, &[("topic", "Gone")], &[]),
    ] {
        assert_eq!(refused.code, response_code::SYSTEM_ERROR, "{refused:?}");
        assert!(refused.remark.starts_with("config/topics.json cannot be written ("), "{refused:?}");
    }
    assert_eq!(make_group(&mut peer, "MadeGroup"), response_code::SYSTEM_ERROR);
    let group = [("groupName", "GoneGroup")];
    assert_eq!(peer.call(request_code::DELETE_SUBSCRIPTIONGROUP, &group, &[]).code, response_code::SYSTEM_ERROR);
    let refused = peer.send("Sent", 0, b"x", "");
    assert_eq!(refused.code, response_code::SERVICE_NOT_AVAILABLE, "{refused:?}");
    faults.heal();
    until("both files are written again", || {
        events.lock().iter().filter(|event| event.ends_with("can be written again, and no change was lost")).count()
            == 2
    });
    let failures = events.lock().iter().filter(|event| event.contains("cannot be written")).count();
    assert_eq!(failures, 2, "the operator hears once of each file: {:?}", events.lock());
    assert_eq!(peer.send("Sent", 0, b"x", "").code, response_code::SUCCESS);
    let queues_of_gone = directory.path().join("consumequeue/Gone");
    until("the queues of the deleted topic are deleted too", || !faults.exists(&queues_of_gone).unwrap());
    server.stop();
    let (server, _) = start_in(&directory, &faults);
    let mut peer = server.connect();
    assert_eq!((queues(&mut peer, "Made"), queues(&mut peer, "Gone")), (Some((16, 16)), None));
    assert!(queues(&mut peer, "Sent").is_some());
    assert!(group_is_there(&mut peer, "MadeGroup") && !group_is_there(&mut peer, "GoneGroup"));
}

#[test]
fn a_stop_that_cannot_write_everything_says_what_is_missing_in_which_file() {
    let (faults, directory) = (FaultFs::new(), Arc::new(TempDir::new().unwrap()));
    let (server, _) = start_in(&directory, &faults);
    let mut peer = server.connect();
    assert_eq!(make_group(&mut peer, "CG"), response_code::SUCCESS);
    fill_disk(&faults, "");
    assert_eq!(ask_for_topic(&mut peer, "Made", 1, 1).code, response_code::SYSTEM_ERROR);
    let offset = [("consumerGroup", "CG"), ("topic", "Made"), ("queueId", "0"), ("commitOffset", "7")];
    assert_eq!(peer.call(request_code::UPDATE_CONSUMER_OFFSET, &offset, &[]).code, response_code::SUCCESS);
    let error = block_on(server.broker.shutdown()).unwrap_err();
    assert!(matches!(error, BrokerError::NotPersisted(_)), "{error}");
    let text = error.to_string();
    for part in
        ["config/topics.json cannot be written (", "topics Made;", "config/consumerOffset.json cannot be written ("]
    {
        assert!(text.contains(part), "{text}");
    }
}

#[test]
fn a_stop_writes_what_could_not_be_written_until_then() {
    let (faults, directory) = (FaultFs::new(), Arc::new(TempDir::new().unwrap()));
    let (server, _) = start_in(&directory, &faults);
    let mut peer = server.connect();
    fill_disk(&faults, "topics.json");
    assert_eq!(ask_for_topic(&mut peer, "Made", 1, 1).code, response_code::SYSTEM_ERROR);
    faults.heal();
    server.stop();
    let (server, _) = start_in(&directory, &faults);
    assert!(queues(&mut server.connect(), "Made").is_some());
}

#[test]
fn a_new_topic_or_group_needs_no_room_for_all_others() {
    let (faults, directory) = (FaultFs::new(), Arc::new(TempDir::new().unwrap()));
    let (server, events) = start_in(&directory, &faults);
    let mut peer = server.connect();
    // They get no messages, because the flush of their queues would take the little room that is left below.
    (0..300).for_each(|number| make_topic(&mut peer, &format!("Other{number}"), 1, 1));
    make_topic(&mut peer, "First", 1, 1);
    assert_eq!(make_group(&mut peer, "FirstGroup"), response_code::SUCCESS);
    faults.set_free_bytes(Some(8 * 512));
    make_topic(&mut peer, "Last", 2, 2);
    assert_eq!(make_group(&mut peer, "LastGroup"), response_code::SUCCESS);
    assert!(events.lock().is_empty(), "{:?}", events.lock());
    faults.kill_process();
    drop(server);
    faults.set_free_bytes(None);
    let (server, events) = start_in(&directory, &faults);
    let mut peer = server.connect();
    assert_eq!((queues(&mut peer, "Last"), queues(&mut peer, "First")), (Some((2, 2)), Some((1, 1))));
    assert!(queues(&mut peer, "Other299").is_some() && group_is_there(&mut peer, "LastGroup"));
    assert!(events.lock().is_empty(), "{:?}", events.lock());
}

#[test]
fn a_topic_that_is_asked_for_again_loses_no_queue_but_an_administrator_can_take_empty_ones_away() {
    let server = TestBroker::start();
    let mut peer = server.connect();
    make_topic(&mut peer, "T", 8, 8);
    assert_eq!(peer.send("T", 7, b"x", "").code, response_code::SUCCESS);
    for (asked, kept) in [
        // As `createTopic` asks, and `mqadmin updateTopic`.
        ((4, 4), (8, 8)),
        // Only `mqadmin updateTopic -r 8 -w 4`.
        ((8, 4), (8, 4)),
        ((4, 4), (8, 4)),
        ((10, 10), (10, 10)),
        ((10, 4), (10, 4)),
    ] {
        make_topic(&mut peer, "T", asked.0, asked.1);
        assert_eq!(queues(&mut peer, "T"), Some(kept), "{asked:?}");
    }
    make_topic(&mut peer, "Empty", 8, 4);
    make_topic(&mut peer, "Empty", 4, 4);
    assert_eq!(queues(&mut peer, "Empty"), Some((4, 4)));
}

#[test]
fn settings_are_shown_as_the_file_has_them() {
    let text = "brokerClusterName = C\nbrokerName = mq1.room@2\nbrokerId = 0\nfileReservedTime = 168 \ndeleteWhen = 05\n\
                flushDiskType = SYNC_FLUSH\nautoCreateTopicEnable = FALSE\nmessageDelayLevel = 60s 120s\n\
                sendMessageThreadPoolNums = 4\nsocksProxyConfig = {password}\nlistenPort = 0\n";
    let directory = Arc::new(TempDir::new().unwrap());
    let server = TestBroker::start_in(directory, Arc::new(OsFs), Arc::new(SystemClock::new()), |config| {
        let file = BrokerConfigFile::parse(text).unwrap().config;
        (config.broker_name, config.given) = (file.broker_name, file.given);
    });
    let shown = server.connect().call(request_code::GET_BROKER_CONFIG, &[], &[]);
    let shown: Vec<&str> = std::str::from_utf8(&shown.body).unwrap().lines().collect();
    for line in text.lines().filter(|line| !line.starts_with("socks") && !line.starts_with("listen")) {
        let (key, value) = line.split_once(" = ").unwrap();
        assert!(shown.contains(&&*format!("{key}={}", value.trim())), "{line}: {shown:?}");
    }
    let port = server.broker.local_addr().port();
    for line in ["diskMaxUsedSpaceRatio=75", "maxMessageSize=4194304", &format!("listenPort={port}")] {
        assert!(shown.contains(&line), "{line}: {shown:?}");
    }
    assert!(!shown.iter().any(|line| line.contains("password")), "{shown:?}");
}

#[test]
fn changed_defaults_apply_to_the_next_topic_and_message() {
    let server = TestBroker::start();
    let mut peer = server.connect();
    let changes =
        b"defaultTopicQueueNums=2\ntraceTopicEnable=true\ntraceOn=false\nregionId=Elsewhere\nsyncFlushTimeout=100";
    let response = peer.call(request_code::UPDATE_BROKER_CONFIG, &[], changes);
    assert_eq!(response.code, response_code::SUCCESS, "{}", response.remark);
    peer.send("T", 0, b"x", "");
    assert!(
        peer.pull("T", 0, 0, "*").records()[0].properties.contains("MSG_REGION\u{1}Elsewhere\u{2}TRACE_ON\u{1}false")
    );
    assert!(peer.pull("T", 2, 0, "*").remark.contains("readQueueNums:[2]"));
    assert_eq!(peer.pull("RMQ_SYS_TRACE_TOPIC", 0, 0, "*").code, response_code::PULL_NOT_FOUND);
}

#[test]
fn changed_size_and_disk_limits_apply_without_a_restart() {
    let server = TestBroker::start_with(Arc::new(rocketmq_env::SystemClock::new()), |config| {
        config.store.retention.clean_resource_interval = std::time::Duration::from_millis(10);
    });
    let mut peer = server.connect();
    let update = |changes: &str| {
        let response = server.connect().call(request_code::UPDATE_BROKER_CONFIG, &[], changes.as_bytes());
        assert_eq!(response.code, response_code::SUCCESS, "{}", response.remark);
    };
    for _ in 0..3 {
        peer.send("T", 0, &[0; 2_000], "");
    }
    update("maxMessageSize=1000\nmaxTransferCountOnMessageInMemory=2");
    assert_eq!(peer.send("T", 0, &[0; 2_000], "").code, response_code::MESSAGE_ILLEGAL);
    assert_eq!(peer.pull("T", 0, 0, "*").records().len(), 2);
    // Use is rounded up, so these messages alone put any disk above this.
    update("diskFullRatio=0");
    crate::support::until("sends are refused", || {
        peer.send("T", 0, b"x", "").code == response_code::SERVICE_NOT_AVAILABLE
    });
}
