//! Pops and notifications that wait.

use std::collections::BTreeSet;

use super::*;

const HELD: [(&str, &str); 2] = [("pollTime", "600000"), ("maxMsgNums", "1")];

impl Scene {
    pub(super) fn held(&self, code: i32, changes: Fields<'_>) -> Peer {
        let mut peer = self.server.connect();
        peer.hold(code, changes);
        peer
    }

    fn held_count(&mut self) -> i64 {
        self.peer.call(POLLING_INFO, &pop_fields(&[]), &[]).number("pollingNum")
    }
}

#[test]
fn each_message_wakes_one_pop_in_the_order_of_their_arrival_and_every_notification() {
    let mut scene = Scene::start("");
    scene.create_topic("");
    let mut workers = [0; 3].map(|_| scene.held(POP_MESSAGE, &HELD));
    let other_group = [("pollTime", "600000"), ("consumerGroup", "Other")];
    let mut watchers = [0; 2].map(|_| scene.held(NOTIFICATION, &other_group));
    scene.send_to(3, "a", "");
    assert_eq!(bodies(&jobs(&workers[0].receive())), ["a"]);
    watchers.iter_mut().for_each(|watcher| assert_eq!(watcher.receive().field("hasMsg"), "true"));
    assert_eq!(scene.held_count(), 2);
    scene.advance(30_000);
    assert_eq!(jobs(&workers[1].receive())[0].reconsume_times, 1, "a revival wakes the pops of the original topic");
}

#[test]
fn a_pop_that_leaves_messages_behind_wakes_the_next() {
    let mut scene = Scene::start("");
    scene.send(&["a", "b", "c"]);
    scene.peer.pop(&[]);
    let workers = [0; 3].map(|_| scene.held(POP_MESSAGE, &HELD));
    scene.advance(30_000);
    assert_eq!(workers.map(|mut worker| jobs(&worker.receive()).remove(0).body), ["a", "b", "c"]);
}

#[test]
fn a_wait_ends_on_time_and_is_limited() {
    let mut scene = Scene::start("popPollingSize=1");
    scene.create_topic("");
    let short = [("pollTime", "100"), ("exp", "Wanted")];
    let (mut worker, mut watcher) = (scene.held(POP_MESSAGE, &short), scene.held(NOTIFICATION, &short));
    let full = scene.peer.call(POP_MESSAGE, &pop_fields(&short), &[]);
    assert_eq!((full.code, full.number("restNum")), (POLLING_FULL, 0));
    assert_eq!(scene.peer.call(NOTIFICATION, &pop_fields(&short), &[]).field("pollingFull"), "true");
    scene.send(&["of another tag"]);
    scene.advance(100);
    assert_eq!((worker.receive().code, watcher.receive().field("hasMsg")), (POLLING_TIMEOUT, "false"));
}

#[test]
fn a_held_pop_is_answered_when_the_broker_stops_serving_it() {
    let mut scene = Scene::start("");
    scene.create_topic("");
    let mut worker = scene.held(POP_MESSAGE, &HELD);
    scene.server.broker.set_writable(false).unwrap();
    assert_eq!(worker.receive().code, SERVICE_NOT_AVAILABLE);
    scene.server.broker.set_writable(true).unwrap();
    worker.hold(POP_MESSAGE, &HELD);
    scene.server.stop();
    assert_eq!(worker.receive().code, POLLING_TIMEOUT);
}

#[test]
fn competing_workers_get_each_message_once_and_miss_no_wake() {
    let mut scene = Scene::start("");
    scene.create_topic("");
    let work = |mut peer: Peer| {
        let mut seen = Vec::new();
        while seen.len() < 150 {
            let job = peer.pop(&HELD).remove(0);
            peer.ack(&job);
            seen.push(job.body);
        }
        seen
    };
    let workers = [0; 4].map(|_| scene.server.connect()).map(|peer| std::thread::spawn(move || work(peer)));
    (0..600).for_each(|index| scene.send_to(index % 4, &index.to_string(), ""));
    let seen: BTreeSet<_> = workers.into_iter().flat_map(|worker| worker.join().unwrap()).collect();
    assert_eq!((seen.len(), scene.peer.backlog()), (600, (0, 0)));
}
