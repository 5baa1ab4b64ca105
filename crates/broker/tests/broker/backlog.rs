//! Pulls and pops of consumers that are behind.

use crate::pop::client::{NO_CHECKPOINT, jobs, pop_fields};
use crate::support::{Peer, TestBroker, pull_fields, until};
use rocketmq_codec::{request_code, response_code};

/// The frame of a pull of topic T, with some fields replaced.
fn pull(peer: &mut Peer, offset: &str, sys_flag: &str, changes: &[(&str, &str)]) -> Vec<u8> {
    let mut fields = pull_fields("T", "0", offset, "*", sys_flag, "0");
    for field in &mut fields {
        *field = changes.iter().find(|change| change.0 == field.0).copied().unwrap_or(*field);
    }
    peer.frame(request_code::PULL_MESSAGE, &fields, &[])
}

/// A broker whose topic T has two messages of 1 MiB that are old enough to be read off the event loop. Topic
/// Small has one small message of that age.
fn with_backlog() -> (TestBroker, Peer) {
    let server = TestBroker::start();
    let mut peer = server.connect();
    assert_eq!(peer.send("Small", 0, b"m", "TAGS\u{1}a\u{2}").code, response_code::SUCCESS);
    for (topic, count) in [("T", 2), ("Newer", 65)] {
        for index in 0..count {
            assert_eq!(peer.send(topic, 0, &vec![index; 1 << 20], "").code, response_code::SUCCESS);
        }
    }
    (server, peer)
}

#[test]
fn only_a_pull_that_catches_up_gets_more_than_the_usual_count() {
    let server = TestBroker::start();
    let mut peer = server.connect();
    for _ in 0..600 {
        peer.send("T", 0, b"m", "");
    }
    for (sys_flag, asked, expected) in [("4", "1000", 32), ("260", "100", 100), ("260", "1000", 512)] {
        let frame = pull(&mut peer, "0", sys_flag, &[("maxMsgNums", asked)]);
        peer.write(&frame);
        assert_eq!(peer.receive().records().len(), expected);
    }
}

#[test]
fn a_pull_of_old_messages_commits_before_the_request_behind_it() {
    let (_server, mut peer) = with_backlog();
    let queue = [("consumerGroup", "CG"), ("topic", "T"), ("queueId", "0")];
    let mut frames = pull(&mut peer, "1", "5", &[("commitOffset", "1")]);
    let seek_back = [&queue[..], &[("commitOffset", "0")]].concat();
    frames.extend(peer.frame(request_code::UPDATE_CONSUMER_OFFSET, &seek_back, &[]));
    peer.write(&frames);
    let responses = [peer.receive(), peer.receive()];
    let pulled = responses.iter().find(|response| response.remark == "FOUND").unwrap();
    assert_eq!((pulled.records()[0].body[0], pulled.number("nextBeginOffset")), (1, 2));
    assert_eq!(peer.call(request_code::QUERY_CONSUMER_OFFSET, &queue, &[]).number("offset"), 0);
}

#[test]
fn pulls_of_old_messages_wait_for_a_client_that_does_not_read_and_delay_no_other() {
    let (server, mut other) = with_backlog();
    let mut slow = server.connect();
    let frames: Vec<u8> = (0..200).flat_map(|_| pull(&mut slow, "0", "4", &[])).collect();
    slow.write(&frames);
    let served = |peer: &mut Peer| {
        let info: serde_json::Value =
            crate::support::parse(&peer.call(request_code::GET_BROKER_RUNTIME_INFO, &[], &[]).body);
        info["table"]["msgGetTotalTodayNow"].as_str().unwrap().parse::<u32>().unwrap()
    };
    until("the first pulls are served", || served(&mut other) >= 4);
    // Behind all of the slow client's pulls in the pool.
    assert_eq!(other.pull("T", 0, 1, "*").records().len(), 1);
    assert!(served(&mut other) < 100, "responses pile up in memory");
    for _ in 0..200 {
        assert_eq!(slow.receive().records().len(), 1);
    }
}

#[test]
fn a_pop_of_old_messages_takes_them_only_when_its_client_can_read_them() {
    let (server, mut other) = with_backlog();
    // Gives the group its offsets.
    assert!(other.pop(&[("maxMsgNums", "0")]).is_empty());
    let mut slow = server.connect();
    let mut frames: Vec<u8> = (0..100).flat_map(|_| pull(&mut slow, "0", "4", &[])).collect();
    frames.extend(slow.frame(request_code::POP_MESSAGE, &pop_fields(&[]), &[]));
    slow.write(&frames);
    slow.receive();
    assert_eq!(other.pop(&[("maxMsgNums", "1")])[0].body.as_bytes()[0], 0);
    let popped: Vec<_> = (0..100)
        .map(|_| slow.receive())
        .filter(|response| response.ext.iter().any(|(key, _)| key == "popTime"))
        .collect();
    assert_eq!(jobs(&popped[0]).iter().map(|job| job.body.as_bytes()[0]).collect::<Vec<_>>(), [1]);
}

/// Only a pop that stays on its event loop returns messages together with the outcome of acks.
#[test]
#[cfg(unix)]
fn an_event_loop_pops_old_messages_that_are_cached_unless_they_are_large() {
    let (_server, mut peer) = with_backlog();
    let mut pop_on_loop = |group, topic, expression| {
        peer.pop(&[("consumerGroup", group), ("topic", topic), ("exp", expression), ("acks", NO_CHECKPOINT)]).len()
    };
    assert_eq!(
        [pop_on_loop("All", "Small", "*"), pop_on_loop("Tag", "Small", "a"), pop_on_loop("All", "T", "*")],
        [1, 1, 0]
    );
}
