//! A broker that changes between writable and read-only.

use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering::SeqCst};

use rocketmq_codec::body::KVTable;
use rocketmq_codec::{request_code, response_code};

use crate::support::{TestBroker, parse, until};

#[test]
fn going_read_only_and_back_under_load_delivers_each_acknowledged_message_once() {
    let server = TestBroker::start();
    let (is_over, accepted, refused) = (AtomicBool::new(false), AtomicUsize::new(0), AtomicUsize::new(0));
    let produce = |kind: &str| {
        let (mut peer, mut acknowledged) = (server.connect(), Vec::new());
        for number in (0..1_000_000).take_while(|_| !is_over.load(SeqCst)) {
            let body = format!("{kind} {number}").into_bytes();
            let code = peer.send("T", 0, &body, kind).code;
            if code == response_code::SUCCESS {
                acknowledged.push(body);
                accepted.fetch_add(1, SeqCst);
            } else {
                assert_eq!(code, response_code::SERVICE_NOT_AVAILABLE);
                refused.fetch_add(1, SeqCst);
            }
        }
        acknowledged
    };
    let grows = |counter: &AtomicUsize| {
        let before = counter.load(SeqCst);
        until("the producers go on", || counter.load(SeqCst) > before + 200);
    };
    let mut peer = server.connect();
    let mut log_end = || {
        parse::<KVTable>(&peer.call(request_code::GET_BROKER_RUNTIME_INFO, &[], &[]).body).table["commitLogMaxOffset"]
            .clone()
    };
    let mut acknowledged = std::thread::scope(|scope| {
        let producers = ["", "DELAY\u{1}1", "TIMER_DELAY_MS\u{1}20"].map(|kind| scope.spawn(|| produce(kind)));
        for _ in 0..10 {
            grows(&accepted);
            server.broker.set_writable(false).unwrap();
            let fenced_at = log_end();
            grows(&refused);
            assert_eq!(log_end(), fenced_at);
            server.broker.set_writable(true).unwrap();
        }
        is_over.store(true, SeqCst);
        producers.map(|producer| producer.join().unwrap()).concat()
    });

    let mut delivered = Vec::new();
    until("everything is delivered", || {
        loop {
            let pulled = peer.pull("T", 0, delivered.len() as i64, "*");
            if pulled.code != response_code::SUCCESS {
                break delivered.len() >= acknowledged.len();
            }
            delivered.extend(pulled.records().iter().map(|record| record.body.to_vec()));
        }
    });
    delivered.sort();
    acknowledged.sort();
    assert!(delivered == acknowledged, "{} delivered, {} acknowledged", delivered.len(), acknowledged.len());
}

/// The three take the locks of the role and of the lite topics, so a wrong order hangs the broker.
#[test]
fn topics_are_deleted_while_lite_topics_get_messages_and_the_role_changes() {
    let server = TestBroker::start();
    let (is_over, stored, deleted) = (AtomicBool::new(false), AtomicUsize::new(0), AtomicUsize::new(0));
    let send = || {
        let mut peer = server.connect();
        while !is_over.load(SeqCst) {
            let code = peer.send("Parent", 0, b"text", "__LITE_TOPIC\u{1}a\u{2}").code;
            stored.fetch_add(usize::from(code == response_code::SUCCESS), SeqCst);
        }
    };
    let delete = || {
        let mut peer = server.connect();
        while !is_over.load(SeqCst) {
            if peer.send("Doomed", 0, b"text", "").code == response_code::SUCCESS {
                let code = peer.call(request_code::DELETE_TOPIC_IN_BROKER, &[("topic", "Doomed")], &[]).code;
                deleted.fetch_add(usize::from(code == response_code::SUCCESS), SeqCst);
            }
        }
    };
    std::thread::scope(|scope| {
        scope.spawn(send);
        scope.spawn(delete);
        while deleted.load(SeqCst) < 50 {
            let before = stored.load(SeqCst);
            until("a lite topic gets messages", || stored.load(SeqCst) > before);
            server.broker.set_writable(false).unwrap();
            server.broker.set_writable(true).unwrap();
        }
        is_over.store(true, SeqCst);
    });
}
