//! A slave keeps a timer wheel of its own, so that a promotion does not read all timer messages.

use std::time::Duration;

use rocketmq_env::VirtualClock;

use super::scripted_controller::Controller;
use super::*;

const START_MS: i64 = 1_800_000_000_000;
/// Without the key index, nothing but the wheel keeps a message from a second delivery.
const SETTINGS: &str =
    "timerRollWindowSlot=20 messageIndexEnable=false metricsExporterType=PROM metricsPromExporterPort=0";

struct Pair {
    controller: Controller,
    clock: Arc<VirtualClock>,
}

impl Pair {
    fn start(settings_of_master: &str) -> (Self, Replica, Replica) {
        let pair = Self { controller: Controller::default(), clock: Arc::new(VirtualClock::new(START_MS)) };
        pair.controller.0.lock().clock = Some(pair.clock.clone());
        let master = pair.controller.start(1, Arc::default(), &format!("{SETTINGS} {settings_of_master}"));
        let slave = pair.controller.start(2, Arc::default(), SETTINGS);
        pair.controller.elect(1, &master);
        pair.controller.until_in_sync(&[1, 2]);
        (pair, master, slave)
    }

    /// The services wait for the virtual clock, so it has to move while a test waits for them.
    fn until(&self, what: &str, mut is_met: impl FnMut() -> bool) {
        until(what, || {
            self.clock.advance(Duration::from_millis(20));
            is_met()
        });
    }

    /// Lets so many seconds pass, one after the other, and the slave learn of all that the master has done.
    fn pass(&self, seconds: u64, master: &Replica, slave: &Replica) {
        for _ in 0..seconds {
            self.clock.advance(Duration::from_secs(1));
            until("the master has no timer to catch up on", || master.fact("timerReadBehind") == 0);
        }
        self.until("the master has saved it", || master.fact("timerOffsetBehind") == 0);
        self.until("the slave has followed", || slave.fact("timerOffsetBehind") == 0);
    }

    fn until_waiting(&self, replica: &Replica, count: i64) {
        self.until(&format!("{count} wait in its wheel"), || replica.fact("timerCongestNum") == count);
    }

    /// Lets all fall due, and returns what has been delivered.
    fn drain(&self, master: &Replica) -> Vec<String> {
        self.clock.advance(Duration::from_secs(7_200));
        master.peer().send("T", 0, b"last", "TIMER_DELAY_SEC\u{1}1");
        self.until("all are delivered", || master.bodies().last().is_some_and(|body| body == "last"));
        master.bodies()
    }
}

fn send_timer(master: &Replica, body: &str, seconds: u64) {
    assert_eq!(master.peer().send("T", 0, body.as_bytes(), &format!("TIMER_DELAY_SEC\u{1}{seconds}")).code, SUCCESS);
}

/// The sum of all series of a metric.
fn sum_of(replica: &Replica, metric: &str) -> u64 {
    let page = replica.server.get("/metrics");
    let counts = page.lines().filter(|line| line.starts_with(metric));
    counts.map(|line| line.rsplit(' ').next().unwrap().parse::<u64>().unwrap()).sum()
}

#[test]
fn neither_a_restart_of_a_slave_nor_its_promotion_reads_the_timer_messages_again() {
    let (pair, a, b) = Pair::start("");
    send_timer(&a, "delivered", 2);
    (0..50).for_each(|_| send_timer(&a, "waits", 3_600));
    pair.pass(4, &a, &b);
    pair.until_waiting(&b, 50);

    let b = pair.controller.start(2, b.stop(), SETTINGS);
    until("both are in sync", || a.fact("inSyncReplicas") == 2);
    pair.controller.elect(2, &b);
    send_timer(&b, "new", 1);
    pair.until("the new one is delivered", || b.bodies() == ["delivered", "new"]);
    assert_eq!(sum_of(&b, "rocketmq_timer_enqueue_total"), 1);
    assert_eq!(pair.drain(&b).iter().filter(|body| *body == "waits").count(), 50);
}

#[test]
fn only_the_master_counts_timers_in_its_metrics() {
    let (pair, a, b) = Pair::start("");
    (0..3).for_each(|_| send_timer(&a, "waits", 3_600));
    pair.pass(2, &a, &b);
    pair.until_waiting(&b, 3);
    for metric in ["rocketmq_timing_messages", "rocketmq_timer_message_snapshot", "rocketmq_timer_enqueue_total"] {
        assert!(sum_of(&a, metric) >= 3, "{metric}");
        assert_eq!(sum_of(&b, metric), 0, "{metric}");
    }
    pair.controller.elect(2, &b);
    let waiting = |replica| sum_of(replica, "rocketmq_timing_messages");
    pair.until("the count has moved with the role", || (waiting(&a), waiting(&b)) == (0, 3));
}

#[test]
fn a_rolled_message_waits_once_in_a_slave_s_wheel() {
    // The master of another release, or Apache's, rolls at other times.
    for settings_of_master in ["", "timerRollWindowSlot=7", "timerRollWindowSlot=1000"] {
        let (pair, a, b) = Pair::start(settings_of_master);
        send_timer(&a, "first", 3_603);
        send_timer(&a, "twin", 3_610);
        send_timer(&a, "twin", 3_610);
        pair.pass(45, &a, &b);
        pair.until_waiting(&b, 3);
        pair.controller.elect(2, &b);
        assert_eq!(pair.drain(&b), ["first", "twin", "twin", "last"], "{settings_of_master}");
    }
}

#[test]
fn a_former_master_whose_wheel_has_another_window_builds_it_anew() {
    let (pair, a, b) = Pair::start("timerRollWindowSlot=1000");
    send_timer(&a, "far", 3_603);
    pair.pass(2, &a, &b);
    pair.controller.elect(2, &b);
    let a = pair.controller.start(1, a.stop(), SETTINGS);
    until("both are in sync", || b.fact("inSyncReplicas") == 2);
    pair.pass(25, &b, &a);
    pair.controller.elect(1, &a);
    assert_eq!(pair.drain(&a), ["far", "last"]);
}

#[test]
fn a_master_that_is_killed_right_after_a_roll_keeps_the_message_once_as_a_slave() {
    let (pair, a, b) = Pair::start("");
    send_timer(&a, "far", 3_605);
    pair.until_waiting(&a, 1);
    let saved_offset = |replica: &Replica| replica.call(GET_TIMER_CHECK_POINT, &[]).body[16..24].to_vec();
    // The slot in which it rolls stays in the wheel for a second, and this checkpoint is written meanwhile.
    pair.until("a checkpoint has the copy", || saved_offset(&a) == 2_i64.to_be_bytes());
    until("the slave has the copy", || b.end() == a.end());
    pair.controller.0.lock().cut_off.insert(1);
    a.fs.kill_process();
    pair.controller.elect(2, &b);
    let fs = Arc::clone(&a.fs);
    drop(a);
    pair.controller.0.lock().cut_off.clear();
    let a = pair.controller.start(1, fs, SETTINGS);
    until("both are in sync", || b.fact("inSyncReplicas") == 2);
    pair.pass(5, &b, &a);
    pair.until_waiting(&a, 1);
    pair.controller.elect(1, &a);
    assert_eq!(pair.drain(&a), ["far", "last"]);
}

#[test]
fn the_count_of_waiting_timers_is_right_after_a_kill() {
    let replica = Replica::start(Arc::default(), "flushConsumerOffsetInterval=600000");
    (0..3).for_each(|_| send_timer(&replica, "waits", 3_600));
    let saved_offset = || replica.call(GET_TIMER_CHECK_POINT, &[]).body[16..24].to_vec();
    until("a checkpoint has them", || saved_offset() == 3_i64.to_be_bytes());
    let replica = Replica::start(replica.power_cut(), "");
    until("they are counted", || replica.fact("timerCongestNum") == 3);
}
