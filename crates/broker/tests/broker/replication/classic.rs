//! A master and a slave with fixed roles.

use rocketmq_env::VirtualClock;

use super::*;

const ASYNC: &str = "brokerRole=ASYNC_MASTER";
const OFFSET: [(&str, &str); 4] = [("consumerGroup", "CG"), ("topic", "T"), ("queueId", "0"), ("commitOffset", "1")];

fn consume_first(master: &Replica) {
    assert_eq!(
        [master.peer().pull("T", 0, 0, "*").code, master.call(UPDATE_CONSUMER_OFFSET, &OFFSET).code],
        [SUCCESS; 2]
    );
}

#[test]
fn a_slave_copies_all_files_catches_up_after_a_stop_and_serves_without_its_master() {
    let group = Group::new();
    let master = group.start(&format!("{ASYNC} haTransferBatchSize=777"));
    let bodies: Vec<_> = (0..40).map(|n| format!("{n:9000}")).collect();
    bodies[..20].iter().for_each(|body| assert_eq!(master.send(body), SUCCESS));
    let slave = group.start(SLAVE);
    until("it is copied", || slave.bodies() == bodies[..20]);
    let fs = slave.power_cut();
    bodies[20..].iter().for_each(|body| assert_eq!(master.send(body), SUCCESS));
    consume_first(&master);
    let slave = group.restart(fs, SLAVE);
    let status = || parse::<Value>(&master.call(GET_BROKER_HA_STATUS, &[]).body)["haConnectionInfo"][0].clone();
    until("there is no lag", || status()["diff"] == 0);
    assert_eq!((&status()["brokerId"], master.fact("inSyncReplicas")), (&json!(1), 2));
    master.stop();
    assert_eq!(slave.bodies(), bodies);
    assert_eq!(slave.call(QUERY_CONSUMER_OFFSET, &OFFSET).number("offset"), 1);
    let ahead = slave.peer().pull("T", 0, 50, "*");
    assert_eq!((ahead.code, ahead.number("nextBeginOffset")), (PULL_NOT_FOUND, 50));
    assert_eq!([slave.send("x"), slave.peer().update_topic("U", "1", "1").code], [SERVICE_NOT_AVAILABLE; 2]);
}

#[test]
fn what_a_sync_master_acknowledges_survives_a_power_cut_of_its_slave() {
    let group = Group::new();
    let master = group.start("brokerRole=SYNC_MASTER");
    let slave = group.start(&format!("{SLAVE} flushDiskType=SYNC_FLUSH flushIntervalCommitLog=60000"));
    until("it is connected", || master.fact("inSyncReplicas") == 2);
    for topic in ["A", "B", "C"] {
        assert_eq!(master.peer().send(topic, 0, &[7; 9000], "").code, SUCCESS);
        assert_eq!(
            slave.peer().pull(topic, 0, 0, "*").code,
            SUCCESS,
            "a new topic is there before the acknowledgement"
        );
    }
    let promoted = Replica::start(slave.power_cut(), "");
    assert_eq!(promoted.end(), master.end());
    assert_eq!(promoted.peer().pull("C", 0, 0, "*").code, SUCCESS);
}

#[test]
fn sends_and_retries_wait_for_a_slave_by_default() {
    let master = Replica::start(Arc::default(), "brokerRole=SYNC_MASTER slaveTimeout=50");
    master.until_says("the master and 1 slave");
    assert_eq!(master.send("a"), FLUSH_SLAVE_TIMEOUT);
    assert_eq!(
        master.call(CONSUMER_SEND_MSG_BACK, &[("offset", "0"), ("group", "CG"), ("delayLevel", "1")]).code,
        FLUSH_SLAVE_TIMEOUT
    );
    assert_eq!(master.peer().send("T", 0, b"b", "WAIT\u{1}false").code, SUCCESS);
    assert_eq!(master.peer().send("%RETRY%CG", 0, b"c", "WAIT\u{1}false").code, FLUSH_SLAVE_TIMEOUT);
}

#[test]
fn a_report_counts_only_for_bytes_sent_on_its_link_and_once_per_replica() {
    let master = Replica::start(Arc::default(), "brokerRole=SYNC_MASTER slaveTimeout=1000");
    let mut sending = master.begin_send("a");
    let mut link = master.link(&master.end().to_be_bytes());
    link.write_all(&(master.end() + 1).to_be_bytes()).unwrap();
    master.until_says("bytes that were not sent");
    assert_eq!(sending.receive().code, FLUSH_SLAVE_TIMEOUT);

    let master = Replica::start(Arc::default(), "brokerRole=SYNC_MASTER inSyncReplicas=3 slaveTimeout=1000");
    let mut sending = master.begin_send("a");
    let mut links = [master.link(&[0; 8]), master.link(&[0; 8])];
    for link in &mut links {
        link.read_exact(&mut vec![0; 12 + master.end() as usize]).unwrap();
        link.write_all(&master.end().to_be_bytes()).unwrap();
    }
    assert_eq!(sending.receive().code, FLUSH_SLAVE_TIMEOUT);
}

#[test]
fn a_slave_with_another_history_says_so_and_changes_nothing() {
    let (group, other) = (Group::new(), Replica::start(Arc::default(), ""));
    other.send("own");
    let (master, slave) = (group.start(ASYNC), group.restart(other.stop(), SLAVE));
    slave.until_says("its log is longer");
    master.until_says("its log is longer");
    master.peer().send("U", 0, b"another, longer message", "");
    slave.until_says("differ at position 0");
    assert_eq!(slave.bodies(), ["own"]);
}

#[test]
fn a_slave_that_retention_has_passed_copies_anew_and_expired_queues_keep_their_offsets() {
    let group = Group::new();
    let (master, slave) = (group.start(ASYNC), group.start(SLAVE));
    master.send("a");
    master.peer().send("Quiet", 0, b"q", "KEYS\u{1}k");
    until("it is copied", || slave.end() == master.end());
    let (old, other) = (slave.stop(), Replica::start(Arc::default(), ""));
    other.send("own");
    (0..3).for_each(|_| assert_eq!(master.send(&"x".repeat(40_000)), SUCCESS));
    let fs = master.stop();
    fs.process().remove_file("/store/commitlog/00000000000000000000".as_ref()).unwrap();
    let (master, slave) = (group.restart(fs, ASYNC), group.restart(old, SLAVE));
    slave.until_says("copying the master anew");
    let foreign = group.restart(other.stop(), "brokerRole=SLAVE brokerId=3");
    foreign.until_says("the master has deleted");
    assert_eq!(foreign.bodies(), ["own"]);
    let new = group.start("brokerRole=SLAVE brokerId=2");
    new.until_says("log begins at 65536");
    master.send("b");
    for slave in [slave, new] {
        until("it is copied", || slave.end() == master.end());
        slave.fs.kill_process();
        let promoted = Replica::start(Arc::clone(&slave.fs), "");
        assert_eq!(promoted.peer().pull("T", 0, 4, "*").records()[0].body, b"b");
        assert_eq!(promoted.peer().send("Quiet", 0, b"q", "").number("queueOffset"), 1);
    }
}

#[test]
fn deletions_follow() {
    let group = Group::new();
    let (master, slave) = (group.start(ASYNC), group.start(SLAVE));
    master.send("old");
    slave.until_has(&["old"]);
    master.call(DELETE_TOPIC_IN_BROKER, &[("topic", "T")]);
    master.peer().update_topic("T", "4", "4");
    until("the queue is gone", || slave.call(GET_MAX_OFFSET, &OFFSET).number("offset") == 0);
    master.send("new");
    slave.until_has(&["new"]);
    master.call(DELETE_TOPIC_IN_BROKER, &[("topic", "T")]);
    until("the topic is gone", || slave.call(GET_TOPIC_CONFIG, &OFFSET).code != SUCCESS);
}

#[test]
fn offsets_count_only_when_the_log_has_reached_them() {
    let group = Group::new();
    let (master, gate) = (group.start(ASYNC), std::net::TcpListener::bind("127.0.0.1:0").unwrap());
    master.send("a");
    consume_first(&master);
    let slave = group.start(&format!("{SLAVE} haMasterAddress={}", gate.local_addr().unwrap()));
    let offsets = || parse::<Value>(&slave.call(GET_ALL_CONSUMER_OFFSET, &[]).body)["offsetTable"].clone();
    until("tables follow", || slave.call(GET_TOPIC_CONFIG, &OFFSET).code == SUCCESS);
    master.send("b");
    until("the master is polled again", || slave.fact("replicationLagBytes") == master.end());
    assert_eq!((offsets(), slave.fact("replicationLagBytes")), (json!({}), master.end()));
    let mut frame = vec![0; 12 + master.end() as usize];
    master.link(&[0; 8]).read_exact(&mut frame).unwrap();
    gate.set_nonblocking(true).unwrap();
    let mut link = gate.incoming().map_while(Result::ok).last().unwrap();
    link.write_all(&frame).unwrap();
    until("offsets follow", || offsets()["T@CG"]["0"] == 1);
}

#[test]
fn a_slave_that_is_restarted_as_master_delivers_what_still_waits_and_nothing_else() {
    let group = Group::new();
    let (master, slave) = (group.start(ASYNC), group.start(SLAVE));
    master.peer().send("T", 0, b"early", "TIMER_DELAY_MS\u{1}10\u{2}UNIQ_KEY\u{1}K");
    master.peer().send("T", 0, b"early", "DELAY\u{1}1");
    master.until_has(&["early", "early"]);
    let in_step = |code| slave.call(code, &[]).body == master.call(code, &[]).body;
    master.peer().send("T", 0, b"late", "TIMER_DELAY_MS\u{1}2000");
    master.peer().send("T", 0, b"late", "DELAY\u{1}1");
    until("both timers are in the wheel", || master.fact("timerOffsetBehind") == 0);
    master.server.broker.set_writable(false).unwrap();
    until("progress follows", || in_step(GET_TIMER_CHECK_POINT) && in_step(GET_ALL_DELAY_OFFSET));
    Replica::start(slave.stop(), "").until_has(&["early", "early", "late", "late"]);
}

#[test]
fn a_slave_counts_a_timer_as_waiting_until_its_master_has_delivered_it() {
    let is_waiting = |replica: &Replica, id| {
        let copies = replica.call(QUERY_MESSAGE_COPIES, &[("topic", "T"), ("msgId", id)]);
        assert_eq!(copies.records().len(), 1);
        !copies.field("dueTimes").is_empty()
    };
    let group = Group::new();
    let (master, slave) = (group.start(ASYNC), group.start(SLAVE));
    master.peer().send("T", 0, b"late", "TIMER_DELAY_SEC\u{1}600\u{2}UNIQ_KEY\u{1}LATE");
    // A whole second is the last moment of one slot, and the time that the checkpoint gives for the next.
    let whole_second = (SystemClock::new().now_ms() / 1_000 + 2) * 1_000;
    master.peer().send("T", 0, b"early", &format!("TIMER_DELIVER_MS\u{1}{whole_second}\u{2}UNIQ_KEY\u{1}EARLY"));
    slave.until_has(&["early"]);
    until("the slave learns of the delivery", || !is_waiting(&slave, "EARLY"));
    assert!(is_waiting(&slave, "LATE"));

    // Nobody delivers it while the master is down, although its time passes.
    master.stop();
    let an_hour_later = Arc::new(VirtualClock::new(SystemClock::new().now_ms() + 3_600_000));
    let settings = format!("namesrvAddr={} {SLAVE}", group.0.local_addr());
    let slave = Replica::start_on(Some(an_hour_later), None, slave.stop(), &settings);
    assert_eq!([is_waiting(&slave, "EARLY"), is_waiting(&slave, "LATE")], [false, true]);
}
