//! What a reset does to messages in flight and to retries.

use super::*;

const PLACE: [(&str, &str); 2] = [("consumerGroup", "CG"), ("topic", "T")];

impl Scene {
    fn reset_all(&mut self, timestamp: &str) {
        let fields = [("topic", "T"), ("group", "CG"), ("isForce", "true"), ("timestamp", timestamp)];
        self.succeed(INVOKE_BROKER_TO_RESET_OFFSET, &fields, "");
    }

    /// Running and waiting.
    fn popped(&mut self) -> [i64; 2] {
        let count: serde_json::Value = crate::support::parse(&self.peer.call(COUNT_RETRIES, &PLACE, &[]).body);
        ["poppedRunning", "poppedWaiting"].map(|name| count[name].as_i64().unwrap())
    }

    /// Leaves a retry that is held, one that is due, and a first delivery that is held. Returns the last.
    fn with_unfinished_jobs(&mut self) -> Job {
        self.send(&["held retry", "due retry"]);
        self.peer.pop(&[]);
        self.send(&["held"]);
        let held = self.peer.pop(&[("invisibleTime", "60000")]).remove(0);
        self.advance(30_000);
        until("two jobs are revived", || self.peer.backlog() == (3, 1));
        assert_eq!(bodies(&self.peer.pop(&[("maxMsgNums", "1")])), ["held retry"]);
        assert_eq!(self.popped(), [2, 1]);
        held
    }
}

#[test]
fn a_reset_to_the_end_drops_jobs_in_flight_and_retries_for_good() {
    let mut scene = Scene::start("");
    scene.with_unfinished_jobs();
    scene.reset_all("-1");
    assert_eq!((scene.popped(), scene.peer.backlog()), ([0, 0], (0, 0)));
    let mut scene = scene.restart("");
    assert_eq!((scene.popped(), scene.peer.backlog()), ([0, 0], (0, 0)));
    scene.send(&["new"]);
    assert_eq!(bodies(&scene.peer.pop(&[])), ["new"]);
    assert_eq!(bodies(&scene.revived_after(60_000, 0)), ["new"], "later jobs are retried");
}

#[test]
fn a_worker_cannot_bring_a_skipped_job_back() {
    let mut scene = Scene::start("");
    let held = scene.with_unfinished_jobs();
    scene.reset_all("-1");
    let renewed = scene.peer.change(&held, "30000", &[]);
    scene.peer.change(&renewed, "0", &[]);
    assert_eq!((scene.popped(), scene.peer.backlog()), ([0, 0], (0, 0)));
}

#[test]
fn a_reset_to_a_time_or_in_one_queue_keeps_them() {
    let mut scene = Scene::start("");
    scene.with_unfinished_jobs();
    scene.reset_all(&i64::MAX.to_string());
    scene.reset_to("3");
    assert_eq!(scene.popped(), [2, 1]);
}
