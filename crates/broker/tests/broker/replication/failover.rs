//! Roles that a controller assigns.

use super::scripted_controller::Controller;
use super::*;
use crate::numbered::{OUT_OF_SEQUENCE, STORED, first, follows};

/// Replica 1 as master, and 2 in sync.
pub(super) fn pair(settings: &str) -> (Controller, Replica, Replica) {
    let controller = Controller::default();
    let [a, b] = [1, 2].map(|id| controller.start(id, Arc::default(), settings));
    controller.elect(1, &a);
    until("both are in sync", || a.fact("inSyncReplicas") == 2);
    (controller, a, b)
}

fn epochs(replica: &Replica) -> Value {
    parse::<Value>(&replica.call(GET_BROKER_EPOCH_CACHE, &[]).body)["epochList"].clone()
}

#[test]
fn a_deposed_master_acknowledges_nothing_shows_nothing_and_is_truncated() {
    let (controller, a, b) = pair("");
    assert_eq!(a.send("kept"), SUCCESS);
    controller.0.lock().cut_off.insert(1);
    controller.elect(2, &b);
    let mut consumer = a.peer();
    let pull = consumer.frame(PULL_MESSAGE, &pull_fields("T", "0", "1", "*", "6", "600000"), &[]);
    consumer.write(&pull);
    let mut sending = a.begin_send("lost");
    assert_eq!(a.bodies(), ["kept"]);
    assert_eq!(b.send("next"), SUCCESS);
    controller.0.lock().cut_off.clear();
    let refusal = sending.receive();
    assert!(refusal.code == SERVICE_NOT_AVAILABLE && refusal.field("cause") == "notMaster", "{refusal:?}");
    assert_eq!(consumer.receive().records()[0].body, b"next");
    controller.until_in_sync(&[1, 2]);
    assert_eq!((a.end(), epochs(&a)), (b.end(), epochs(&b)));
    assert!(!Replica::start(a.power_cut(), "").bodies().contains(&"lost".to_owned()));
}

#[test]
fn a_slave_counts_from_its_proposal_until_the_controller_has_removed_it() {
    let controller = Controller::default();
    controller.0.lock().loses_response = true;
    let [a, b] = [1, 2].map(|id| controller.start(id, Arc::default(), "slaveTimeout=200"));
    controller.elect(1, &a);
    controller.until_in_sync(&[1, 2]);
    b.stop();
    assert_eq!((a.send("a"), a.bodies().len()), (SERVICE_NOT_AVAILABLE, 0));
    controller.0.lock().cut_off.clear();
    controller.until_in_sync(&[1]);
    a.until_has(&["a"]);
}

#[test]
fn a_silent_slave_leaves_the_set_and_too_few_replicas_take_no_sends() {
    let controller = Controller::default();
    let a = controller.start(1, Arc::default(), "minInSyncReplicas=2 haMaxTimeSlaveNotCatchup=200");
    controller.elect(1, &a);
    let _learner = controller.start(3, Arc::default(), "asyncLearner=true");
    assert_eq!((a.send("refused"), a.end()), (SERVICE_NOT_AVAILABLE, 0));
    let _silent = a.link(&[1, 0, 0, 2, 2, 0, 0].map(i32::to_be_bytes).concat());
    until("it is in sync", || a.fact("inSyncReplicas") == 2);
    assert!(a.begin_send("a").receive().remark.contains("minInSyncReplicas"));
    controller.until_in_sync(&[1]);
}

#[test]
fn elections_without_a_send_between_them_and_power_cuts_lose_nothing() {
    let settings = "flushDiskType=SYNC_FLUSH syncFlushTimeout=15000";
    let (controller, mut master, mut slave) = pair(settings);
    let mut sent = Vec::new();
    for round in 0..6 {
        if round % 3 == 2 {
            sent.push(format!("{round:40000}"));
            assert_eq!(master.send(sent.last().unwrap()), SUCCESS);
        }
        let (old, new) = (1 + round % 2, 2 - round % 2);
        let (old_fs, new_fs) = {
            controller.0.lock().cut_off.insert(old);
            (master.power_cut(), slave.power_cut())
        };
        master = controller.start(new, new_fs, settings);
        controller.elect(new, &master);
        controller.0.lock().cut_off.clear();
        slave = controller.start(old, old_fs, settings);
        controller.until_in_sync(&[1, 2]);
        until("both have everything", || {
            master.bodies() == sent && slave.bodies() == sent && epochs(&master) == epochs(&slave)
        });
    }
    assert_eq!(epochs(&master).as_array().unwrap().len(), 7);
}

#[test]
fn deliveries_that_were_truncated_are_made_again() {
    let (controller, a, b) = pair("transactionCheckInterval=100 transactionTimeOut=1");
    for properties in
        ["TRAN_MSG\u{1}true\u{2}PGROUP\u{1}PG", "TIMER_DELAY_MS\u{1}1500\u{2}UNIQ_KEY\u{1}K", "DELAY\u{1}1"]
    {
        assert_eq!(a.peer().send("T", 0, b"due", properties).code, SUCCESS);
    }
    controller.0.lock().cut_off.insert(1);
    controller.elect(2, &b);
    b.server.broker.set_writable(false).unwrap();
    until("the deposed master has delivered", || {
        a.call(GET_MAX_OFFSET, &[("topic", "T"), ("queueId", "0")]).number("offset") == 2
    });
    controller.0.lock().cut_off.clear();
    controller.until_in_sync(&[1, 2]);
    controller.elect(1, &a);
    until("both are delivered", || b.bodies().len() >= 2);
    let mut producer = a.peer();
    producer.heartbeat("client", "CG", "T");
    until("the transaction is checked", || producer.receive().code == CHECK_TRANSACTION_STATE);
}

#[test]
fn a_slave_knows_an_id_that_has_taken_the_place_of_truncated_messages_without_one() {
    let (controller, a, b) = pair("");
    assert_eq!(a.send("shared"), SUCCESS);
    let shorter = Arc::new(a.fs.fork());
    shorter.kill_process();
    assert_eq!(a.send(&"lost".repeat(1_000)), SUCCESS);
    // The slave gets the message with the id as the first after its truncation.
    controller.0.lock().cut_off.insert(2);
    a.stop();
    controller.0.lock().elect(1);
    let a = controller.start(1, shorter, "");
    let send = |replica: &Replica, body: &[u8]| replica.peer().send("T", 0, body, "__DEDUPLICATION_ID\u{1}id").code;
    until("the master has the id", || send(&a, b"first") == SUCCESS);
    controller.0.lock().cut_off.clear();
    controller.until_in_sync(&[1, 2]);
    controller.elect(2, &b);
    assert_eq!([send(&b, b"again"), b.send("last")], [SUCCESS; 2]);
    b.until_has(&["shared", "first", "last"]);
}

#[test]
fn a_history_that_parts_within_one_epoch_is_found_by_its_records() {
    let (controller, a, b) = pair("");
    assert_eq!(a.send("shared"), SUCCESS);
    let alone = Replica::start(b.stop(), "");
    for _ in 0..8 {
        assert_eq!([alone.send(&"b".repeat(9000)), a.send(&"a".repeat(9001))], [SUCCESS; 2]);
    }
    let fs = alone.stop();
    fs.process().remove_file("/store/config/singleRun.json".as_ref()).unwrap();
    let b = controller.start(2, fs, "");
    until("the logs are equal", || b.bodies() == a.bodies());
}

#[test]
fn a_notification_is_only_a_reason_to_ask_the_controller() {
    let controller = Controller::default();
    let [a, b] = [(1, 600_000), (2, 30)].map(|(id, period)| {
        controller.start(id, Arc::default(), &format!("syncBrokerMetadataPeriod={period} asyncLearner=true"))
    });
    controller.elect(1, &a);
    controller.elect(2, &b);
    a.call(NOTIFY_BROKER_ROLE_CHANGED, &[("masterBrokerId", "1"), ("masterEpoch", "9")]);
    a.until_says("is a slave in epoch 2");
}

#[test]
fn after_a_new_election_no_attempt_follows_an_old_one_and_old_numbers_stay_fenced() {
    let (controller, a, b) = pair("");
    assert_eq!(a.peer().attempt(first(5)), STORED);
    controller.elect(2, &b);
    a.until_says("is a slave in epoch 2");
    controller.until_in_sync(&[1, 2]);
    controller.elect(1, &a);
    a.until_says("is the master in epoch 3");
    controller.until_in_sync(&[1, 2]);
    let outcomes = [follows(6), first(4), first(7), follows(8)].map(|series| a.peer().attempt(series));
    assert_eq!(outcomes, [OUT_OF_SEQUENCE, OUT_OF_SEQUENCE, STORED, STORED]);
}
