//! A replica that cannot know what a queue has says "try again".

use rocketmq_codec::response_code::{PULL_OFFSET_MOVED, QUERY_NOT_FOUND};

use super::failover::pair;
use super::scripted_controller::Controller;
use super::*;
use crate::pop::client::pop_fields;

const QUEUE: [(&str, &str); 5] =
    [("consumerGroup", "CG"), ("topic", "T"), ("queueId", "0"), ("timestamp", "0"), ("setZeroIfNotFound", "false")];

fn pull(replica: &Replica, offset: &str) -> Received {
    replica.call(PULL_MESSAGE, &pull_fields("T", "0", offset, "*", "4", "0"))
}

/// As a consumer checks that the last message it has read is still there.
fn probe(replica: &Replica, offset: &str) -> Received {
    let mut fields = pull_fields("T", "0", offset, "*", "4", "0");
    fields.push(("maxMsgBytes", "1"));
    replica.call(PULL_MESSAGE, &fields)
}

#[test]
fn a_replica_without_a_role_reports_neither_messages_nor_offsets_and_takes_no_commit() {
    let (controller, a, _b) = pair("");
    assert_eq!(a.send("done"), SUCCESS);
    a.call(GET_SUBSCRIPTIONGROUP_CONFIG, &[("group", "CG")]);
    controller.0.lock().cut_off.insert(1);
    let a = controller.start(1, a.stop(), "");
    until("it serves by the state that it has", || !a.call(GET_MAX_OFFSET, &QUEUE).remark.contains("cluster's users"));
    let queries = [QUERY_CONSUMER_OFFSET, GET_MAX_OFFSET, GET_MIN_OFFSET, SEARCH_OFFSET_BY_TIMESTAMP];
    let commit = a.call(UPDATE_CONSUMER_OFFSET, &[&QUEUE[..], &[("commitOffset", "1"), ("generation", "1")]].concat());
    for refusal in queries.map(|code| a.call(code, &QUEUE)).into_iter().chain([pull(&a, "1"), probe(&a, "0"), commit]) {
        assert!(refusal.code == SERVICE_NOT_AVAILABLE && refusal.remark.contains("no role yet"), "{refusal:?}");
    }
}

#[test]
fn a_slave_serves_what_it_has_but_judges_no_probe_and_no_group_without_an_offset() {
    let (_controller, a, b) = pair("");
    assert_eq!(a.send("done"), SUCCESS);
    b.until_has(&["done"]);
    assert_eq!([probe(&a, "0").code, probe(&b, "0").code], [SUCCESS, SERVICE_NOT_AVAILABLE]);
    let codes = [&a, &b].map(|replica| replica.call(QUERY_CONSUMER_OFFSET, &QUEUE).code);
    assert_eq!(codes, [QUERY_NOT_FOUND, SERVICE_NOT_AVAILABLE]);
}

#[test]
fn a_slave_says_that_its_list_of_members_may_be_incomplete() {
    let (_controller, a, b) = pair("");
    assert_eq!(a.send("done"), SUCCESS);
    let may_lack_members = |replica: &Replica| {
        let mut member = replica.peer();
        assert_eq!(member.heartbeat("one", "CG", "T").code, SUCCESS);
        let list = member.call(GET_CONSUMER_LIST_BY_GROUP, &[("consumerGroup", "CG")], &[]);
        list.optional("mayLackMembers").is_some()
    };
    assert_eq!([&a, &b].map(may_lack_members), [false, true]);
}

#[test]
fn a_replaced_master_sends_no_reader_back_and_reports_no_empty_topic() {
    let (controller, a, b) = pair("slaveTimeout=300");
    until("a send works", || a.send("old") == SUCCESS);
    controller.0.lock().cut_off.insert(1);
    controller.elect(2, &b);
    until("the new master takes a send", || b.send("new") == SUCCESS);
    let end = a.call(GET_MAX_OFFSET, &QUEUE).number("offset");
    assert_eq!(probe(&a, &end.to_string()).code, SERVICE_NOT_AVAILABLE);
    assert_eq!(pull(&a, &(end + 1).to_string()).code, SERVICE_NOT_AVAILABLE);
    let nothing = pop_fields(&[("expType", "TAG"), ("exp", "none")]);
    assert_eq!([POP_MESSAGE, PEEK_MESSAGE].map(|code| a.call(code, &nothing).code), [SERVICE_NOT_AVAILABLE; 2]);
}

#[test]
fn a_master_that_its_slaves_confirm_tells_a_reader_that_it_is_past_the_end() {
    let (_controller, a, _b) = pair("");
    assert_eq!(a.send("only"), SUCCESS);
    let (moved, missing) = (pull(&a, "5"), probe(&a, "1"));
    assert_eq!((moved.code, &*moved.remark), (PULL_OFFSET_MOVED, "OFFSET_OVERFLOW_BADLY"));
    assert_eq!((missing.code, &*missing.remark), (PULL_NOT_FOUND, "OFFSET_OVERFLOW_ONE"));
}

#[test]
fn a_message_that_slaves_do_not_confirm_is_not_reported_as_missing() {
    let controller = Controller::default();
    controller.0.lock().loses_response = true;
    let [a, b] = [1, 2].map(|id| controller.start(id, Arc::default(), "slaveTimeout=200"));
    controller.elect(1, &a);
    controller.until_in_sync(&[1, 2]);
    b.stop();
    assert_eq!(a.send("unconfirmed"), SERVICE_NOT_AVAILABLE);
    for refusal in [probe(&a, "0"), pull(&a, "0"), a.call(NOTIFICATION, &pop_fields(&[]))] {
        assert!(refusal.code == SERVICE_NOT_AVAILABLE && refusal.remark.contains("topic T"), "{refusal:?}");
    }
    controller.0.lock().cut_off.clear();
    until("it is confirmed", || probe(&a, "0").code == SUCCESS);
}
