//! Messages whose consumer renews them by the connection clock.

use super::*;

/// A worker that renews its job, after a jump that has revived another consumer's.
fn worker_after_a_jump() -> (Scene, Peer) {
    let mut scene = Scene::start("");
    scene.send(&["renewed", "plain"]);
    let mut worker = scene.server.connect();
    assert_eq!(bodies(&worker.pop(&[("maxMsgNums", "1"), ("renews", "true")])), ["renewed"]);
    assert_eq!(bodies(&scene.peer.pop(&[])), ["plain"]);
    let revived = scene.revived_after(3_600_000, 1);
    assert_eq!(bodies(&revived), ["plain"]);
    scene.peer.ack(&revived[0]);
    (scene, worker)
}

#[test]
fn a_connected_worker_keeps_its_job_until_the_invisible_time_has_passed_on_both_clocks() {
    let (mut scene, _worker) = worker_after_a_jump();
    scene.connection_clock.advance(Duration::from_secs(30));
    assert_eq!(bodies(&scene.revived_after(1_000, 0)), ["renewed"]);
}

#[test]
fn the_job_of_a_disconnected_worker_returns_by_the_message_clock_alone() {
    let (mut scene, worker) = worker_after_a_jump();
    drop(worker);
    until("the job returns", || {
        scene.advance(1_000);
        bodies(&scene.peer.pop(&[])) == ["renewed"]
    });
}
