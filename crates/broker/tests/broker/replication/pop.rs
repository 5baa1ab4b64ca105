//! POP across a failover.

use super::failover::pair;
use super::scripted_controller::Controller;
use super::*;
use crate::pop::client::{bodies, jobs, pop_fields};

const FOR_AN_HOUR: [(&str, &str); 1] = [("invisibleTime", "3600000")];

#[test]
fn the_new_master_knows_what_is_in_flight_and_takes_its_handles() {
    let (controller, a, b) = pair("");
    ["acked", "acked later", "failed", "new"].into_iter().for_each(|body| assert_eq!(a.send(body), SUCCESS));
    let popped = a.peer().pop(&[FOR_AN_HOUR[0], ("maxMsgNums", "3")]);
    a.peer().ack(&popped[0]);
    controller.0.lock().cut_off.insert(1);
    let fs = a.power_cut();
    controller.elect(2, &b);
    let mut worker = b.peer();
    assert_eq!(worker.backlog(), (3, 2));
    worker.ack(&popped[1]);
    assert_eq!(bodies(&worker.pop(&FOR_AN_HOUR)), ["new"]);
    worker.change(&popped[2], "0", &[]);
    let again = worker.pop_waiting(&FOR_AN_HOUR);
    assert_eq!(bodies(&again), ["failed"]);

    controller.0.lock().cut_off.clear();
    let a = controller.start(1, fs, "");
    controller.until_in_sync(&[1, 2]);
    worker.ack(&again[0]);
    controller.elect(1, &a);
    assert_eq!((a.peer().pop(&[]).len(), a.peer().backlog()), (0, (1, 1)));
}

#[test]
fn a_message_is_popped_only_once_it_is_confirmed() {
    let controller = Controller::default();
    controller.0.lock().loses_response = true;
    let [a, b] = [1, 2].map(|id| controller.start(id, Arc::default(), "slaveTimeout=200"));
    controller.elect(1, &a);
    controller.until_in_sync(&[1, 2]);
    b.stop();
    assert_eq!(a.send("unconfirmed"), SERVICE_NOT_AVAILABLE);
    assert_eq!(a.call(POP_MESSAGE, &pop_fields(&[])).code, SERVICE_NOT_AVAILABLE);
    let mut worker = a.peer();
    worker.hold(POP_MESSAGE, &[("pollTime", "600000")]);
    controller.0.lock().cut_off.clear();
    assert_eq!(bodies(&jobs(&worker.receive())), ["unconfirmed"]);
}

#[test]
fn a_replaced_master_delivers_no_pop() {
    let (controller, a, b) = pair("slaveTimeout=300");
    until("a send works", || a.send("job") == SUCCESS);
    controller.0.lock().cut_off.insert(1);
    controller.elect(2, &b);
    assert_eq!(a.call(POP_MESSAGE, &pop_fields(&[])).code, SERVICE_NOT_AVAILABLE);
}

#[test]
fn the_new_master_keeps_the_limit_of_messages_in_flight() {
    let (controller, a, b) = pair("");
    ["running", "failed", "next", "last"].into_iter().for_each(|body| assert_eq!(a.send(body), SUCCESS));
    assert_eq!(a.peer().change_attributes(&[("+limit.inflight", "2")]).code, SUCCESS);
    let popped = a.peer().pop(&FOR_AN_HOUR);
    a.peer().change(&popped[1], "3600000", &[("failure", "too large")]);
    controller.0.lock().cut_off.insert(1);
    a.power_cut();
    controller.elect(2, &b);
    assert_eq!(bodies(&b.peer().pop(&FOR_AN_HOUR)), ["next"]);
    let place = [("consumerGroup", "CG"), ("topic", "T"), ("queueId", "0"), ("offset", "1")];
    let state: serde_json::Value = crate::support::parse(&b.call(GET_DELIVERY_STATE, &place).body);
    assert_eq!([&state["stage"], &state["failure"]], ["failed", "too large"]);
}

#[test]
fn the_new_master_keeps_an_orderly_batch_with_its_consumer() {
    let orderly = [FOR_AN_HOUR[0], ("order", "true"), ("maxMsgNums", "2")];
    let (controller, a, b) = pair("");
    ["acked", "running", "next"].into_iter().for_each(|body| assert_eq!(a.send(body), SUCCESS));
    let popped = a.peer().pop(&orderly);
    a.peer().ack(&popped[0]);
    let renewed = a.peer().change(&popped[1], "7200000", &[]);
    controller.0.lock().cut_off.insert(1);
    let fs = a.power_cut();
    controller.elect(2, &b);
    let mut worker = b.peer();
    assert!(worker.pop(&orderly).is_empty());

    // A slave that was away gets the batch too.
    controller.0.lock().cut_off.clear();
    let a = controller.start(1, fs, "");
    controller.until_in_sync(&[1, 2]);
    controller.elect(1, &a);
    let mut worker = a.peer();
    assert!(worker.pop(&orderly).is_empty());
    worker.ack(&renewed);
    assert_eq!(bodies(&worker.pop(&orderly)), ["next"]);
}
