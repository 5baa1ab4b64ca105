//! Pulls that wait for messages.

use std::sync::Arc;
use std::time::Duration;

use crate::support::{Peer, TestBroker, pull_fields, send_fields, until};
use rocketmq_broker::MetricsExporterType;
use rocketmq_codec::{FLAG_PARTIAL, request_code, response_code};
use rocketmq_env::VirtualClock;

/// Sends a pull that may be held and returns without waiting for its answer.
fn pull_and_wait(peer: &mut Peer, queue_id: &str, offset: &str, expression: &str, suspend_ms: &str) {
    let fields = pull_fields("T", queue_id, offset, expression, "6", suspend_ms);
    let frame = peer.frame(request_code::PULL_MESSAGE, &fields, &[]);
    peer.write(&frame);
    // Answered behind the pull, so the pull is held by then.
    peer.call(request_code::GET_MAX_OFFSET, &[("topic", "T"), ("queueId", "0")], &[]);
}

#[test]
fn a_held_pull_is_woken_by_a_message_with_its_tag() {
    let server = TestBroker::start();
    let mut producer = server.connect();
    producer.send("T", 0, b"first", "");
    let mut consumer = server.connect();
    pull_and_wait(&mut consumer, "0", "1", "TagB", "60000");
    producer.send("T", 1, b"other queue", "TAGS\u{1}TagB\u{2}");
    producer.send("T", 0, b"other tag", "TAGS\u{1}TagA\u{2}");
    producer.send("T", 0, b"wanted", "TAGS\u{1}TagB\u{2}");
    let woken = consumer.receive();
    assert_eq!((woken.code, woken.remark.as_str()), (response_code::SUCCESS, "FOUND"));
    let records = woken.records();
    assert_eq!(records.iter().map(|record| record.body).collect::<Vec<_>>(), [b"wanted"]);
    assert_eq!(woken.number("nextBeginOffset"), 3);
}

#[test]
fn one_message_wakes_all_who_wait_for_its_queue() {
    let server = TestBroker::start();
    let mut producer = server.connect();
    producer.send("T", 0, b"first", "");
    let mut consumers: Vec<_> = (0..10).map(|_| server.connect()).collect();
    for consumer in &mut consumers {
        pull_and_wait(consumer, "0", "1", "*", "60000");
    }
    producer.send("T", 0, b"second", "");
    for consumer in &mut consumers {
        assert_eq!(consumer.receive().records().len(), 1);
    }
}

#[test]
fn sends_of_one_read_wake_the_pulls_of_many_connections_and_queues() {
    let server = TestBroker::start();
    let mut producer = server.connect();
    producer.update_topic("T", "4", "4");
    let queue_ids = ["0", "1", "2", "3"];
    let mut consumers: Vec<_> = (0..40).map(|_| server.connect()).collect();
    for consumer in &mut consumers {
        queue_ids.iter().for_each(|queue_id| pull_and_wait(consumer, queue_id, "0", "*", "60000"));
    }
    let send = |queue_id| producer.frame(request_code::SEND_MESSAGE_V2, &send_fields("T", queue_id, ""), b"m");
    let sends = queue_ids.map(send).concat();
    producer.write(&sends);
    for consumer in &mut consumers {
        let mut woken = queue_ids.map(|_| consumer.receive().records()[0].queue_id);
        woken.sort_unstable();
        assert_eq!(woken, [0, 1, 2, 3]);
    }
}

#[test]
fn a_held_pull_is_answered_when_its_time_is_up() {
    let clock = Arc::new(VirtualClock::new(1_700_000_000_000));
    let server = TestBroker::start_with(clock.clone(), |_| {});
    let mut consumer = server.connect();
    consumer.send("T", 0, b"first", "");
    pull_and_wait(&mut consumer, "0", "1", "*", "15000");
    clock.advance(Duration::from_millis(14_000));
    // Still held: the next answer is that of a later request.
    let answer = consumer.call(request_code::GET_MIN_OFFSET, &[("topic", "T"), ("queueId", "0")], &[]);
    assert_eq!(answer.number("offset"), 0);
    until("the scan for pulls whose time is up sleeps again", || clock.pending_timers() > 0);
    clock.advance(Duration::from_millis(2_000));
    let expired = consumer.receive();
    assert_eq!((expired.code, expired.remark.as_str()), (response_code::PULL_NOT_FOUND, "OFFSET_OVERFLOW_ONE"));
    assert_eq!(expired.number("nextBeginOffset"), 1);
}

#[test]
fn prometheus_reads_what_pulls_were_answered_and_how_long_they_waited() {
    let clock = Arc::new(VirtualClock::new(1_700_000_000_000));
    let server = TestBroker::start_with(clock.clone(), |config| {
        config.metrics_exporter_type = MetricsExporterType::Prom;
        config.metrics_prom_exporter_port = 0;
    });
    let mut consumer = server.connect();
    consumer.send("T", 0, b"first", "");
    assert_eq!(consumer.pull("T", 0, 0, "*").code, response_code::SUCCESS);
    assert_eq!(consumer.pull("T", 0, 7, "*").code, response_code::PULL_OFFSET_MOVED);
    pull_and_wait(&mut consumer, "0", "1", "*", "60000");
    clock.advance(Duration::from_secs(2));
    // Not on the consumer's connection, where the responses to the pull and the send may come in either order.
    server.connect().send("T", 0, b"second", "");
    until("the pull is measured", || server.get("/metrics").contains(r#"is_long_polling="true""#));
    let page = server.get("/metrics");
    let value = |part: &str, response: &str, is_held: bool| {
        let labels = format!(
            r#"request_code="pull_message",response_code="{response}",result="success",is_long_polling="{is_held}"}} "#
        );
        let name = format!("rocketmq_rpc_latency_milliseconds_{part}{{");
        let mut samples = page.lines().filter(|line| line.starts_with(&name));
        samples.find_map(|sample| sample.split_once(&labels)).map(|(_, value)| value)
    };
    assert_eq!(value("count", "success", false), Some("1"));
    assert_eq!(value("count", "pull_offset_moved", false), Some("1"));
    assert_eq!((value("count", "success", true), value("sum", "success", true)), (Some("1"), Some("2000")));
}

#[test]
fn held_pulls_are_answered_when_the_broker_stops() {
    let server = TestBroker::start();
    let mut consumer = server.connect();
    consumer.send("T", 0, b"first", "");
    pull_and_wait(&mut consumer, "0", "1", "*", "60000");
    let (summary, _) = server.stop();
    assert_eq!((summary.held_pulls_answered, summary.messages_put), (1, 1));
    assert_eq!(consumer.receive().code, response_code::PULL_NOT_FOUND);
    assert!(consumer.try_receive().is_none(), "then the connection ends");
}

#[test]
fn held_pulls_of_a_client_that_does_not_read_end_without_messages_and_skip_none() {
    let server = TestBroker::start();
    let (mut producer, mut slow) = (server.connect(), server.connect());
    producer.send("T", 0, b"first", "");
    (0..100).for_each(|_| pull_and_wait(&mut slow, "0", "1", "*", "600000"));
    // It is woken last, so the slow client reads nothing until all its pulls have had their turn.
    let mut last = server.connect();
    pull_and_wait(&mut last, "0", "1", "*", "600000");
    producer.send("T", 0, &vec![0; 1 << 20], "");
    assert_eq!(last.receive().records().len(), 1);
    let mut outcomes: Vec<_> =
        (0..100).map(|_| slow.receive()).map(|pulled| (pulled.code, pulled.number("nextBeginOffset"))).collect();
    outcomes.sort_unstable();
    outcomes.dedup();
    assert_eq!(outcomes, [(response_code::SUCCESS, 2), (response_code::PULL_NOT_FOUND, 1)]);
}

#[test]
fn more_pulls_than_may_be_held_are_answered_busy() {
    let server = TestBroker::start_with(Arc::new(rocketmq_env::SystemClock::new()), |config| {
        config.max_held_pulls = 1;
    });
    let mut consumer = server.connect();
    consumer.send("T", 0, b"first", "");
    pull_and_wait(&mut consumer, "0", "1", "*", "60000");
    let refused = consumer.call(request_code::PULL_MESSAGE, &pull_fields("T", "0", "1", "*", "6", "60000"), &[]);
    assert_eq!(refused.code, response_code::SYSTEM_BUSY);
    assert!(refused.remark.starts_with("[OVERLOAD]system busy"), "{}", refused.remark);
}

#[test]
fn a_connection_that_has_all_held_pulls_leaves_room_for_others() {
    let server = TestBroker::start_with(Arc::new(rocketmq_env::SystemClock::new()), |config| {
        config.max_held_pulls = 8;
    });
    let (mut greedy, mut modest) = (server.connect(), server.connect());
    greedy.send("T", 0, b"first", "");
    (0..8).for_each(|_| pull_and_wait(&mut greedy, "0", "1", "*", "60000"));
    let ask = |peer: &mut Peer| peer.call(request_code::PULL_MESSAGE, &pull_fields("T", "0", "1", "*", "6", "20"), &[]);
    assert_eq!(ask(&mut modest).code, response_code::PULL_NOT_FOUND);
    let refused = ask(&mut greedy);
    assert!(refused.remark.contains("limit of 8 held requests"), "{}", refused.remark);
}

#[test]
fn a_pull_carries_the_offset_to_commit() {
    let server = TestBroker::start();
    let mut consumer = server.connect();
    consumer.send("T", 0, b"first", "");
    let mut fields = pull_fields("T", "0", "0", "*", "5", "0");
    fields.retain(|(key, _)| *key != "commitOffset");
    fields.push(("commitOffset", "41"));
    consumer.call(request_code::PULL_MESSAGE, &fields, &[]);
    let asked = [("consumerGroup", "CG"), ("topic", "T"), ("queueId", "0")];
    assert_eq!(consumer.call(request_code::QUERY_CONSUMER_OFFSET, &asked, &[]).number("offset"), 41);
}

#[test]
fn a_members_pull_streams_until_its_count_or_its_time_is_used_up() {
    let clock = Arc::new(VirtualClock::new(1_700_000_000_000));
    let server = TestBroker::start_with(clock.clone(), |_| {});
    let (mut producer, mut consumer) = (server.connect(), server.connect());
    producer.update_topic("T", "1", "1");
    let hold = |consumer: &mut Peer, offset: &str| {
        let frame =
            consumer.frame(request_code::PULL_MESSAGE, &pull_fields("T", "0", offset, "*", "518", "60000"), &[]);
        consumer.write(&frame);
        consumer.call(request_code::GET_MAX_OFFSET, &[("topic", "T"), ("queueId", "0")], &[]);
    };
    // The offset of the message that a send brings, and whether the pull stays held.
    let mut deliver = |consumer: &mut Peer| {
        producer.send("T", 0, b"m", "");
        let response = consumer.receive();
        (response.records()[0].queue_offset, response.flag & FLAG_PARTIAL != 0)
    };
    hold(&mut consumer, "0");
    assert_eq!(deliver(&mut consumer), (0, false), "a proxy is no member");

    consumer.heartbeat("member", "CG", "T");
    hold(&mut consumer, "1");
    for offset in 1..=32 {
        assert_eq!(deliver(&mut consumer), (offset, offset < 32));
    }
    hold(&mut consumer, "33");
    assert_eq!(deliver(&mut consumer), (33, true));
    clock.advance(Duration::from_millis(500));
    assert_eq!(deliver(&mut consumer), (34, false));
}
