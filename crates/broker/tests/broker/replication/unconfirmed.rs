//! What clients and operators learn while slaves confirm nothing.

use super::scripted_controller::Controller;
use super::*;

fn obstacle(replica: &Replica) -> String {
    parse::<KVTable>(&replica.call(GET_BROKER_RUNTIME_INFO, &[]).body).table["sendObstacle"].clone()
}

#[test]
fn a_flushed_send_waits_for_slaves_no_longer_than_slave_timeout() {
    // The peer would give up long before `syncFlushTimeout`.
    let settings = "brokerRole=SYNC_MASTER flushDiskType=SYNC_FLUSH syncFlushTimeout=3600000 slaveTimeout=1000";
    let master = Replica::start(Arc::default(), settings);
    assert_eq!(master.send("a"), FLUSH_SLAVE_TIMEOUT);
    assert_eq!(obstacle(&master), "too_few_replicas");
}

#[test]
fn under_a_controller_a_retry_is_refused_at_once_until_the_frozen_slave_confirms() {
    let controller = Controller::default();
    let master = controller.start(1, Arc::default(), "slaveTimeout=200");
    controller.elect(1, &master);
    let mut frozen = master.link(&[1, 0, 0, 2, 2, 0, 0].map(i32::to_be_bytes).concat());
    controller.until_in_sync(&[1, 2]);
    assert_eq!(master.send("a"), SERVICE_NOT_AVAILABLE);
    let (end, retry) = (master.end(), master.peer().send("T", 0, b"a", ""));
    assert!(retry.code == SERVICE_NOT_AVAILABLE && retry.remark.contains("slaves of broker b"), "{}", retry.remark);
    assert_eq!((master.end(), obstacle(&master)), (end, "too_few_replicas".to_owned()));
    frozen.write_all(&[&2_i32.to_be_bytes()[..], &end.to_be_bytes()].concat()).unwrap();
    until("sends are accepted", || obstacle(&master).is_empty());
    master.begin_send("b");
}

#[test]
fn a_full_disk_is_the_obstacle_until_a_send_is_stored_again() {
    let (master, body) = (Replica::start(Arc::default(), "brokerRole=ASYNC_MASTER"), "x".repeat(40_000));
    assert_eq!((master.send(&body), obstacle(&master)), (SUCCESS, String::new()));
    master.fs.set_free_bytes(Some(0));
    until("a send fails", || master.send(&body) != SUCCESS);
    assert_eq!(obstacle(&master), "disk");
    master.fs.set_free_bytes(None);
    until("there is no obstacle", || master.send(&body) == SUCCESS && obstacle(&master).is_empty());
}
