//! Messages in flight, whatever happens to the broker.

use rocketmq_codec::body::KVTable;
use rocketmq_env::{Fault, Operation};

use super::*;
use crate::support::parse;

const SYNC: &str = "flushDiskType=SYNC_FLUSH";

impl Scene {
    fn log_start(&mut self) -> i64 {
        parse::<KVTable>(&self.peer.call(GET_BROKER_RUNTIME_INFO, &[], &[]).body).table["commitLogMinOffset"]
            .parse()
            .unwrap()
    }

    fn fill_log(&mut self) {
        (0..8).for_each(|_| assert_eq!(self.peer.send("Other", 0, &[7; 100_000], "").code, SUCCESS));
    }

    fn run_until(&mut self, what: &str, step_ms: u64, condition: impl Fn(&mut Self) -> bool) {
        until(what, || {
            self.advance(step_ms);
            condition(self)
        });
    }
}

/// Messages are in every state when `end` ends the broker.
fn survives(settings: &str, end: impl Fn(Scene) -> (Arc<FaultFs>, Arc<VirtualClock>), next_settings: &str) {
    let mut scene = Scene::start(settings);
    scene.send(&["acked", "in flight", "renewed", "acked later", "new"]);
    let popped = scene.peer.pop(&[("maxMsgNums", "4")]);
    scene.peer.ack(&popped[0]);
    scene.peer.change(&popped[2], "60000", &[]);
    let (fs, clock) = end(scene);
    let mut scene = Scene::open(fs, clock, next_settings);
    assert_eq!(scene.peer.backlog(), (4, 3));
    scene.peer.ack(&popped[3]);
    for (wait_ms, in_flight, expected) in [(29_000, 2, "new"), (1_000, 1, "in flight"), (30_000, 0, "renewed")] {
        let popped = scene.revived_after(wait_ms, in_flight);
        assert_eq!(bodies(&popped), [expected]);
        scene.peer.ack(&popped[0]);
    }
    let (fs, clock) = end(scene);
    assert_eq!(Scene::open(fs, clock, next_settings).peer.backlog(), (0, 0));
}

fn stop(scene: Scene) -> (Arc<FaultFs>, Arc<VirtualClock>) {
    scene.server.stop();
    (scene.fs, scene.clock)
}

fn kill(scene: Scene) -> (Arc<FaultFs>, Arc<VirtualClock>) {
    scene.fs.kill_process();
    (scene.fs, scene.clock)
}

#[test]
fn a_restart_or_a_kill_neither_loses_nor_duplicates() {
    survives("", stop, "");
    survives("", kill, "");
}

#[test]
fn a_power_cut_under_sync_flush_neither_loses_nor_duplicates() {
    for seed in 0..4 {
        let cut = |scene: Scene| {
            scene.fs.power_cut(seed);
            (scene.fs, scene.clock)
        };
        survives(SYNC, cut, SYNC);
    }
}

#[test]
fn changed_settings_strand_no_message() {
    survives("", stop, "brokerClusterName=Renamed reviveQueueNum=1 timerWheelEnable=false");
}

#[test]
fn the_copy_that_a_shutdown_leaves_in_the_timer_wheel_revives_nothing_twice() {
    let mut scene = Scene::start("");
    scene.send(&["acked", "expires", "last"]);
    let [acked, ..] =
        ["30000", "30000", "60000"].map(|ms| scene.peer.pop(&[("maxMsgNums", "1"), ("invisibleTime", ms)]));
    let mut scene = scene.restart("").restart("");
    assert_eq!(scene.peer.pull("rmq_sys_wheel_timer", 0, 0, "ck").records().len(), 3);
    scene.clock.set_wall_ms(START_MS - 10_000);
    scene.peer.ack(&acked[0]);
    let expired = scene.revived_after(30_000, 1);
    assert_eq!(bodies(&expired), ["expires"]);
    scene.peer.ack(&expired[0]);
    scene.advance(30_000);
    assert_eq!(bodies(&scene.peer.pop_waiting(&[])), ["last"]);
    until("nothing else is left", || scene.peer.backlog() == (1, 1));
}

#[test]
fn a_crash_does_not_undo_a_reset() {
    let mut scene = Scene::start("");
    scene.send(&["a", "b", "c"]);
    scene.peer.pop(&[]).iter().for_each(|job| scene.peer.ack(job));
    scene.reset_to("0");
    assert_eq!(bodies(&scene.peer.pop(&[("maxMsgNums", "1")])), ["a"]);
    // Saves the offsets again, now without a pending reset.
    let other = [("topic", "T"), ("group", "CG"), ("isForce", "true"), ("timestamp", "-1"), ("queueId", "1")];
    scene.succeed(INVOKE_BROKER_TO_RESET_OFFSET, &other, "");
    let (fs, clock) = kill(scene);
    assert_eq!(bodies(&Scene::open(fs, clock, "").peer.pop(&[])), ["b", "c"]);
}

#[test]
fn a_crash_does_not_repeat_a_reset_that_a_pop_has_followed() {
    let mut scene = Scene::start("");
    scene.send(&["a", "b", "c"]);
    scene.peer.pop(&[]).iter().for_each(|job| scene.peer.ack(job));
    scene.reset_to("1");
    let popped = scene.peer.pop(&[("maxMsgNums", "1")]);
    scene.peer.ack(&popped[0]);
    let (fs, clock) = kill(scene);
    assert_eq!(bodies(&Scene::open(fs, clock, "").peer.pop(&[])), ["c"]);
}

#[test]
fn a_pop_whose_checkpoint_cannot_be_stored_takes_nothing() {
    let mut scene = Scene::start(SYNC);
    scene.send(&["a"]);
    let path_contains = "commitlog".to_owned();
    scene.fs.inject(Fault { operation: Operation::Sync, path_contains, after: 0, times: 1, os_error: Some(5) });
    assert_eq!(
        scene.peer.send("Other", 0, b"after this failed flush the store takes nothing", "").code,
        SERVICE_NOT_AVAILABLE
    );
    assert_eq!(scene.peer.call(POP_MESSAGE, &pop_fields(&[]), &[]).code, SERVICE_NOT_AVAILABLE);
    assert_eq!(scene.peer.backlog(), (1, 0));
}

#[test]
fn steps_of_the_wall_clock_neither_shorten_nor_prolong_an_invisible_time() {
    let mut scene = Scene::start("");
    scene.send(&["a"]);
    scene.peer.pop(&[]);
    scene.clock.set_wall_ms(START_MS + 86_400_000);
    assert!(scene.revived_after(15_000, 1).is_empty());
    scene.clock.set_wall_ms(START_MS - 86_400_000);
    assert_eq!(scene.revived_after(15_000, 0)[0].reconsume_times, 1);
    scene.clock.set_wall_ms(START_MS - 2 * 86_400_000);
    assert_eq!(scene.restart("").revived_after(30_000, 0)[0].reconsume_times, 2);
}

#[test]
fn pulls_and_pops_report_expired_messages_before_retention_has_cleaned_their_queue() {
    let mut scene = Scene::start("commitLogMaxBytes=1 deleteCommitLogFilesInterval=3600000");
    scene.create_topic("");
    assert!(scene.peer.pop(&[]).is_empty());
    scene.send(&["a", "b"]);
    scene.fill_log();
    scene.send(&["c"]);
    scene.run_until("the first file is deleted", 1_000, |scene| scene.log_start() > 0);
    let pulled = scene.peer.pull("T", 0, 0, "*");
    assert_eq!((pulled.remark.as_str(), pulled.number("nextBeginOffset")), ("MESSAGE_WAS_REMOVING", 2));
    assert_eq!(bodies(&scene.peer.pop(&[])), ["c"]);
    let is_report = |event: &&BrokerEvent| matches!(event, BrokerEvent::MessagesExpired { count: 2, .. });
    assert_eq!(scene.events.lock().iter().filter(is_report).count(), 2);
}

#[test]
fn retention_waits_for_a_message_in_flight_but_not_for_ever() {
    let mut scene = Scene::start("commitLogMaxBytes=524288");
    scene.send(&["a"]);
    scene.peer.pop(&[("invisibleTime", "86400000")]);
    scene.fill_log();
    let began_ms = scene.clock.now_ms();
    scene.run_until("the first file is deleted", 60_000, |scene| scene.log_start() > 0);
    let again = scene.peer.pop(&[]);
    assert!(bodies(&again) == ["a"] && again[0].store_timestamp - began_ms >= 3_600_000, "{again:?}");
    assert!(!scene.events.lock().iter().any(|event| event.to_string().contains("dropped")));
}

#[test]
fn a_message_that_a_flood_moved_to_the_archive_stays_there_while_it_is_in_flight() {
    let mut scene = Scene::start("commitLogMaxBytes=524288");
    let flood = |scene: &mut Scene| {
        let start = scene.log_start();
        scene.fill_log();
        scene.run_until("a file is deleted", 1_000, |scene| scene.log_start() > start);
    };
    scene.send(&["a"]);
    flood(&mut scene);
    assert_eq!(bodies(&scene.peer.pop(&[("invisibleTime", "86400000")])), ["a"]);
    flood(&mut scene);
    flood(&mut scene);
    assert_eq!(bodies(&scene.revived_after(86_400_000, 0)), ["a"]);
}

#[test]
fn a_checkpoint_is_carried_out_of_the_way_of_retention() {
    let mut scene = Scene::start("commitLogMaxBytes=524288");
    let for_a_day = [("invisibleTime", "86400000")];
    scene.send(&["early"]);
    let early = scene.peer.pop(&for_a_day);
    scene.fill_log();
    scene.send(&["acked", "late"]);
    let late = scene.peer.pop(&for_a_day);
    scene.peer.ack(&late[0]);
    // Both checkpoints shared a block in memory, so a replay would still start at the first.
    scene.peer.ack(&early[0]);
    scene.run_until("the first file is deleted", 1_000, |scene| scene.log_start() > 0);
    let (fs, clock) = kill(scene);
    assert_eq!(bodies(&Scene::open(fs, clock, "").revived_after(86_400_000, 0)), ["late"]);
}

#[test]
fn checkpoints_and_acks_that_apache_left_in_the_timer_wheel_are_merged() {
    let mut scene = Scene::start("");
    scene.send(&["skipped", "acked there", "acked here", "in flight"]);
    let key = format!(r#""bn":"broker","c":"CG","pt":{START_MS},"q":0,"so":0,"t":"T""#);
    let checkpoint = format!(r#"{{{key},"bm":0,"d":[1,2,3],"it":30000,"n":3,"ro":0,"sp":false}}"#);
    for (tag, body, due_ms) in [("ck", checkpoint, 29_000), ("ack", format!(r#"{{{key},"ao":1}}"#), 30_000)] {
        let properties = format!("TAGS\u{1}{tag}\u{2}TIMER_DELIVER_MS\u{1}{}\u{2}", START_MS + due_ms);
        assert_eq!(scene.peer.send("rmq_sys_REVIVE_LOG_DefaultCluster", 5, body.as_bytes(), &properties).code, SUCCESS);
    }
    scene.peer.call(POLLING_INFO, &pop_fields(&[]), &[]);
    scene.succeed(
        UPDATE_CONSUMER_OFFSET,
        &[("consumerGroup", "CG"), ("topic", "T"), ("queueId", "0"), ("commitOffset", "4")],
        "",
    );
    let mut scene = scene.restart("");
    let handle = format!("0 {START_MS} 30000 5 0 broker 0 2");
    scene.succeed(
        ACK_MESSAGE,
        &[("consumerGroup", "CG"), ("topic", "T"), ("queueId", "0"), ("offset", "2"), ("extraInfo", &handle)],
        "",
    );
    scene.advance(29_000);
    until("the checkpoint has left the wheel", || scene.peer.backlog() == (3, 3));
    assert_eq!(bodies(&scene.revived_after(1_100, 0)), ["in flight"]);
}

#[test]
fn an_ack_of_apaches_that_fell_due_while_the_broker_was_down_ends_its_message() {
    const REVIVE_TOPIC: &str = "rmq_sys_REVIVE_LOG_DefaultCluster";
    let due_after = |ms: i64| format!("TIMER_DELIVER_MS\u{1}{}\u{2}", START_MS + ms);
    let mut scene = Scene::start("");
    scene.send(&["acked", "in flight"]);
    let key = format!(r#""bn":"broker","c":"CG","pt":{START_MS},"q":0,"so":0,"t":"T""#);
    let checkpoint = format!(r#"{{{key},"bm":0,"d":[0,1],"it":30000,"n":2,"ro":0,"sp":false}}"#);
    assert_eq!(scene.peer.send(REVIVE_TOPIC, 5, checkpoint.as_bytes(), "TAGS\u{1}ck\u{2}").code, SUCCESS);
    let (ack, properties) = (format!(r#"{{{key},"ao":0}}"#), format!("TAGS\u{1}ack\u{2}{}", due_after(30_000)));
    assert_eq!(scene.peer.send(REVIVE_TOPIC, 5, ack.as_bytes(), &properties).code, SUCCESS);
    // These keep the timers busy, so that the revive service is ready before the ack has left the wheel.
    (0..2_000).for_each(|_| assert_eq!(scene.peer.send("Other", 0, b"earlier", &due_after(10_000)).code, SUCCESS));
    scene.peer.call(POLLING_INFO, &pop_fields(&[]), &[]);
    scene.succeed(
        UPDATE_CONSUMER_OFFSET,
        &[("consumerGroup", "CG"), ("topic", "T"), ("queueId", "0"), ("commitOffset", "2")],
        "",
    );

    scene.server.stop();
    scene.clock.advance(Duration::from_secs(60));
    let mut scene = Scene::open(scene.fs, scene.clock, "");
    assert_eq!(bodies(&scene.revived_after(0, 0)), ["in flight"]);
}
