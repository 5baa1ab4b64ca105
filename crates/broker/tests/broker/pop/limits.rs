//! Limits for a whole group.

use std::sync::atomic::{AtomicUsize, Ordering};

use serde_json::json;

use super::*;
use crate::support::Received;

const HELD: [(&str, &str); 1] = [("pollTime", "600000")];
const ORDERLY: [(&str, &str); 2] = [("order", "true"), ("maxMsgNums", "2")];

impl Peer {
    pub fn change_attributes(&mut self, changes: &[(&str, &str)]) -> Received {
        let attributes: serde_json::Map<_, _> =
            changes.iter().map(|(key, value)| ((*key).into(), json!(value))).collect();
        let body = json!({"groupName": "CG", "attributes": attributes}).to_string();
        self.call(UPDATE_AND_CREATE_SUBSCRIPTIONGROUP, &[], body.as_bytes())
    }
}

impl Scene {
    fn limited(key: &str, value: &str, bodies: &[&str]) -> Self {
        let mut scene = Self::start("");
        scene.create_topic("");
        assert_eq!(scene.peer.change_attributes(&[(key, value)]).code, SUCCESS);
        scene.send(bodies);
        scene
    }
}

#[test]
fn invalid_limits_are_refused() {
    let mut scene = Scene::start("");
    let invalid = [("+limit.inflight", "0"), ("+limit.inflight", "1.5"), ("+limit.rate", "0"), ("+limit.rate", "NaN")];
    for change in invalid {
        assert!(scene.peer.change_attributes(&[change]).remark.contains("must be"), "{change:?}");
    }
}

#[test]
fn a_held_pop_gets_the_room_of_an_ack_a_failure_an_expiry_and_a_changed_limit() {
    let mut scene = Scene::limited("+limit.inflight", "2", &["a", "b", "c", "d", "e", "f", "g"]);
    let first = scene.peer.pop(&[]);
    assert_eq!(bodies(&first), ["a", "b"]);
    assert_eq!(scene.peer.call(NOTIFICATION, &pop_fields(&[]), &[]).field("hasMsg"), "false");
    let mut next = |free: &dyn Fn(&mut Scene), invisible_time| {
        let mut worker = scene.held(POP_MESSAGE, &[HELD[0], ("invisibleTime", invisible_time)]);
        free(&mut scene);
        jobs(&worker.receive()).len()
    };
    assert_eq!(next(&|scene| scene.peer.ack(&first[0]), "1000"), 1);
    assert_eq!(next(&|scene| drop(scene.peer.change(&first[1], "60000", &[("failed", "true")])), "60000"), 1);
    assert_eq!(next(&|scene| scene.advance(1_000), "60000"), 1);
    assert_eq!(next(&|scene| drop(scene.peer.change_attributes(&[("+limit.inflight", "3")])), "60000"), 1);
    assert_eq!(next(&|scene| drop(scene.peer.change_attributes(&[("-limit.inflight", "")])), "60000"), 2);
}

#[test]
fn expired_messages_have_left_flight_when_their_copies_are_delivered() {
    let mut scene = Scene::limited("+limit.inflight", "3", &["a", "b"]);
    scene.peer.pop(&[]);
    let mut worker = scene.held(POP_MESSAGE, &HELD);
    scene.advance(30_000);
    let copies = jobs(&worker.receive());
    assert_eq!(bodies(&copies), ["a", "b"], "the originals would leave room for one");
    copies.iter().for_each(|job| worker.ack(job));
    assert_eq!(worker.backlog(), (0, 0));
}

#[test]
fn the_count_survives_a_restart_and_leaves_out_what_waits_for_a_retry() {
    let mut scene = Scene::limited("+limit.inflight", "3", &["a", "b", "c", "d", "e"]);
    let popped = scene.peer.pop(&[]);
    scene.peer.change(&popped[0], "60000", &[]);
    scene.peer.change(&popped[1], "60000", &[("failed", "true")]);
    let mut scene = scene.restart("");
    assert_eq!(bodies(&scene.peer.pop(&[])), ["d"]);
    assert!(scene.peer.pop(&[]).is_empty());
}

#[test]
fn orderly_batches_count_until_they_are_acknowledged_or_visible() {
    let mut scene = Scene::limited("+limit.inflight", "1", &["a"]);
    let attempt = [ORDERLY[0], ("attemptId", "lost")];
    scene.peer.pop(&attempt);
    let first = scene.peer.pop(&attempt);
    assert_eq!(bodies(&first), ["a"], "a lost response does not block its repetition");
    scene.send_to(1, "b", "");
    let mut worker = scene.held(POP_MESSAGE, &[ORDERLY[0], HELD[0], ("queueId", "1")]);
    scene.peer.ack(&first[0]);
    assert_eq!(bodies(&jobs(&worker.receive())), ["b"]);
    scene.send_to(2, "c", "");
    assert!(scene.peer.pop(&ORDERLY).is_empty());
    worker.hold(POP_MESSAGE, &[ORDERLY[0], HELD[0], ("queueId", "2")]);
    scene.advance(30_000);
    assert_eq!(bodies(&jobs(&worker.receive())), ["c"]);
}

#[test]
fn the_rate_follows_the_clock() {
    let mut scene = Scene::limited("+limit.rate", "0.1", &["a", "b", "c"]);
    assert_eq!(bodies(&scene.peer.pop(&[])), ["a"]);
    scene.advance(9_000);
    assert!(scene.peer.pop(&[]).is_empty());
    let mut worker = scene.held(POP_MESSAGE, &HELD);
    scene.advance(1_000);
    assert_eq!(bodies(&jobs(&worker.receive())), ["b"]);
}

#[test]
fn competing_workers_of_two_topics_never_exceed_the_limit_and_miss_no_wake() {
    let mut scene = Scene::limited("+limit.inflight", "3", &[]);
    for index in 0..600 {
        assert_eq!(scene.peer.send(["T", "U"][index % 2], 0, b"job", "").code, SUCCESS);
    }
    let running = AtomicUsize::new(0);
    std::thread::scope(|scope| {
        for topic in ["T", "U"].repeat(3) {
            let (mut peer, running) = (scene.server.connect(), &running);
            scope.spawn(move || {
                for _ in 0..100 {
                    let job = peer.pop(&[HELD[0], ("topic", topic), ("maxMsgNums", "1")]).remove(0);
                    assert!(running.fetch_add(1, Ordering::SeqCst) < 3);
                    // A round trip, in which the others pop.
                    peer.backlog();
                    running.fetch_sub(1, Ordering::SeqCst);
                    peer.ack(&job);
                }
            });
        }
    });
    assert_eq!(scene.peer.backlog(), (0, 0));
}
