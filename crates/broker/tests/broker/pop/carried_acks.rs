//! Pops that carry acknowledgements.

use rocketmq_env::{Fault, Operation};

use super::client::{NO_CHECKPOINT, acks_of};
use super::*;
use crate::support::Received;

const SYNC: &str = "flushDiskType=SYNC_FLUSH";

impl Scene {
    fn pop_with(&mut self, acks: &str, changes: Fields<'_>) -> Received {
        self.peer.call(POP_MESSAGE, &pop_fields(&[changes, &[("acks", acks)]].concat()), &[])
    }
}

#[test]
fn acks_make_room_for_their_pop_and_are_confirmed_also_without_messages() {
    let mut scene = Scene::start("");
    scene.send(&["a", "b", "c"]);
    assert_eq!(scene.peer.change_attributes(&[("+limit.inflight", "2")]).code, SUCCESS);
    let first = scene.peer.pop(&[]);
    let second = scene.pop_with(&acks_of(&first), &[]);
    assert_eq!((bodies(&jobs(&second)), second.field("acked")), (vec!["c"], "true"));
    let last = scene.pop_with(&acks_of(&jobs(&second)), &[]);
    assert_eq!((last.code, last.field("acked"), last.optional("expired")), (POLLING_TIMEOUT, "true", None));
    assert_eq!(scene.peer.backlog(), (0, 0));
}

#[test]
fn the_response_lists_the_entries_that_came_too_late_and_a_retry_is_acknowledged_too() {
    let mut scene = Scene::start("");
    scene.send(&["in time", "late"]);
    let popped = ["60000", "1000"].map(|ms| scene.peer.pop(&[("maxMsgNums", "1"), ("invisibleTime", ms)])).concat();
    let retries = scene.revived_after(1_000, 1);
    let response = scene.pop_with(&acks_of(&[popped, retries].concat()), &[]);
    assert_eq!((response.field("acked"), response.field("expired")), ("true", "1"));
    assert_eq!(scene.peer.backlog(), (0, 0));
}

#[test]
fn confirmed_acks_survive_a_power_cut_although_their_pop_has_written_nothing() {
    for seed in 0..4 {
        let mut scene = Scene::start(SYNC);
        scene.send(&["a"]);
        let acks = acks_of(&scene.peer.pop(&[]));
        assert_eq!(scene.pop_with(&acks, &[]).field("acked"), "true");
        scene.fs.power_cut(seed);
        assert_eq!(Scene::open(scene.fs, scene.clock, SYNC).peer.backlog(), (0, 0));
    }
}

#[test]
fn a_failed_flush_confirms_no_ack() {
    let mut scene = Scene::start(SYNC);
    scene.send(&["a"]);
    let acks = acks_of(&scene.peer.pop(&[]));
    let path_contains = "commitlog".to_owned();
    scene.fs.inject(Fault { operation: Operation::Sync, path_contains, after: 0, times: 1, os_error: Some(5) });
    assert_eq!(scene.pop_with(&acks, &[]).optional("acked"), None);
}

#[test]
fn a_pop_that_needs_the_disk_is_put_off_and_confirms_its_acks() {
    let mut scene = Scene::start(SYNC);
    scene.send(&["a", &"b".repeat(10_000), &"c".repeat(10_000)]);
    let acks = acks_of(&scene.peer.pop(&[("maxMsgNums", "1")]));
    scene.fs.drop_caches();
    let response = scene.pop_with(&acks, &[]);
    assert_eq!((response.field("acked"), response.field("putOff"), jobs(&response).len()), ("true", "true", 0));
    assert_eq!(scene.peer.backlog(), (2, 0));
}

#[test]
fn a_pop_with_invalid_acks_changes_nothing() {
    let mut scene = Scene::start("");
    scene.send(&["a", "b"]);
    let valid = acks_of(&scene.peer.pop(&[("maxMsgNums", "1")]));
    let too_many = format!("{valid}{}", ",0".repeat(1_024));
    let malformed = ["", "0", "3 0 0 1 1 0 0", "0 0 0 1 1 0", "0 0 0 1 1 0 0 0", "0 -1 0 1 1 0 0", "0 0 5 1 1 0 4"];
    for acks in malformed.map(|entry| format!("{valid};{entry}")).iter().chain([&too_many]) {
        assert_eq!(scene.pop_with(acks, &[]).code, INVALID_PARAMETER, "{acks}");
    }
    assert_eq!(scene.pop_with(&valid, &[("pollTime", "1")]).code, INVALID_PARAMETER);
    assert_eq!(scene.peer.backlog(), (2, 1));
}

#[test]
fn a_whitelist_that_has_only_pops_lets_no_ack_through() {
    let mut scene = Scene::start("authenticationWhitelist=200050");
    scene.send(&["a"]);
    let acks = acks_of(&scene.peer.pop(&[]));
    assert_eq!(scene.pop_with(&acks, &[]).optional("acked"), None);
    assert_eq!(scene.peer.backlog(), (1, 1));
}

/// Only a pop that stays on its event loop returns messages together with the outcome of acks.
#[test]
fn an_event_loop_pops_old_messages_only_if_all_their_pages_are_cached() {
    let mut scene = Scene::start(SYNC);
    scene.send(&[&*"a".repeat(10_000); 3]);
    scene.fs.drop_caches();
    // A recent message that is not cached makes all of them old. A lane brings back the first two.
    assert_eq!(scene.peer.call(PEEK_MESSAGE, &pop_fields(&[("maxMsgNums", "2")]), &[]).records().len(), 2);
    let pop_on_loop = |scene: &mut Scene, count| jobs(&scene.pop_with(NO_CHECKPOINT, &[("maxMsgNums", count)])).len();
    until("the store has forgotten the misses", || {
        scene.advance(60_000);
        pop_on_loop(&mut scene, "1") == 1
    });
    assert_eq!(["2", "1", "1"].map(|count| pop_on_loop(&mut scene, count)), [0, 1, 0]);
    assert!(scene.fs.take_cold_reads_of_event_loops().is_empty());
}
