//! Resources that a request reveals or changes although its main fields do not name them.

use std::time::Duration;

use super::*;

const OWN: &[&str] = &["All Topic:T", "All Group:CG"];

fn create_topic(secured: &mut Secured, topic: &str, attributes: &str) {
    let queues = [("readQueueNums", "1"), ("writeQueueNums", "1"), ("perm", "6")];
    let rest = [("topic", topic), ("topicFilterType", "SINGLE_TAG"), ("attributes", attributes)];
    assert_succeeds(&secured.root.call(UPDATE_AND_CREATE_TOPIC, &[queues, rest].concat(), &[]));
}

fn commit(secured: &mut Secured, group: &str, topic: &str) {
    let created = json!({"groupName": group}).to_string();
    assert_succeeds(&secured.root.call(UPDATE_AND_CREATE_SUBSCRIPTIONGROUP, &[], created.as_bytes()));
    let fields = [("consumerGroup", group), ("topic", topic), ("queueId", "0"), ("commitOffset", "0")];
    assert_succeeds(&secured.root.call(UPDATE_CONSUMER_OFFSET, &fields, &[]));
}

#[test]
fn a_schedule_waits_only_for_a_group_that_its_user_may_see() {
    let mut secured = Secured::start("");
    create_topic(&mut secured, "T", "");
    let mut user =
        secured.user("shop", &["Pub Topic:T", "Sub Group:workers", "Get Group:watched", "Pub Group:payroll"]);
    let mut set = |group: Option<&str>| {
        let body =
            json!({"timing": {"everyMs": 60_000}, "message": {"body": "eA==", "properties": {}}, "waitFor": group});
        user.call(SET_SCHEDULE, &[("name", "tick"), ("topic", "T")], body.to_string().as_bytes())
    };
    [None, Some("workers"), Some("watched")].into_iter().for_each(|group| assert_succeeds(&set(group)));
    assert_refused(&set(Some("payroll")), "Group:payroll");
}

#[test]
fn lite_topics_are_shown_without_the_lag_and_the_members_of_other_groups() {
    let mut secured = Secured::start("");
    create_topic(&mut secured, "T", "+message.type=LITE");
    secured.store("T", "__LITE_TOPIC\u{1}n\u{2}");
    for group in ["CG", "payroll"] {
        let change =
            json!({"action": "PARTIAL_ADD", "clientId": "c", "group": group, "topic": "T", "liteTopicSet": ["n"]});
        let body = json!({"subscriptionSet": [change]}).to_string();
        assert_succeeds(&secured.root.call(LITE_SUBSCRIPTION_CTL, &[], body.as_bytes()));
    }
    let mut user = secured.user("shop", OWN);
    for code in [LIST_LITE_TOPICS, GET_LITE_TOPIC_INFO] {
        let shown = |peer: &mut Peer| {
            let response = peer.call(code, &[("topic", "T"), ("parentTopic", "T"), ("liteTopic", "n")], &[]);
            ["CG", "payroll"].map(|group| String::from_utf8_lossy(&response.body).contains(group))
        };
        assert_eq!((shown(&mut secured.root), shown(&mut user)), ([true, true], [true, false]), "{code}");
    }
}

#[test]
fn binding_a_group_to_a_parent_does_not_show_its_backlog() {
    let mut secured = Secured::start("");
    let mut user = secured.user("shop", OWN);
    let group = json!({"groupName": "CG", "attributes": {"+lite.bind.topic": "Payroll"}});
    assert_succeeds(&user.call(UPDATE_AND_CREATE_SUBSCRIPTIONGROUP, &[], group.to_string().as_bytes()));
    assert_refused(&user.call(GET_CONSUME_STATS, &[("consumerGroup", "CG")], &[]), "Topic:Payroll");
    assert_succeeds(&user.call(GET_CONSUME_STATS, &[("consumerGroup", "CG"), ("topic", "T")], &[]));
    secured.grant("shop", &["Sub Topic:Payroll"]);
    assert_succeeds(&user.call(GET_CONSUME_STATS, &[("consumerGroup", "CG")], &[]));
}

#[test]
fn the_slowest_offsets_of_a_topic_need_each_group_that_is_compared() {
    let mut secured = Secured::start("");
    create_topic(&mut secured, "T", "");
    ["CG", "payroll"].iter().for_each(|group| commit(&mut secured, group, "T"));
    let mut user = secured.user("shop", OWN);
    let mut without = |group| user.call(QUERY_CORRECTION_OFFSET, &[("topic", "T"), ("filterGroups", group)], &[]);
    assert_refused(&without("CG"), "Group:payroll");
    assert_succeeds(&without("payroll"));
}

#[test]
fn a_pop_retry_topic_needs_the_same_permissions_in_a_list_and_in_a_copy_of_offsets() {
    let mut secured = Secured::start("");
    let (retries, mut user) = ("%RETRY%CG_T", secured.user("shop", &["All Topic:T", "All Group:CG", "All Group:copy"]));
    secured.root.update_topic("T", "1", "1");
    secured.store("T", "");
    let pop = [("consumerGroup", "CG"), ("topic", "T"), ("queueId", "-1"), ("maxMsgNums", "1"), ("initMode", "0")];
    let times = [("invisibleTime", "5000"), ("pollTime", "0"), ("bornTime", "0")];
    let mut pops = 0;
    until("it is popped from the retry topic", || {
        secured.clock.advance(Duration::from_secs(1));
        pops += user.call(POP_MESSAGE, &[&pop[..], &times].concat(), &[]).records().len();
        pops > 1
    });
    assert_succeeds(&user.call(CLONE_GROUP_OFFSET, &[("srcGroup", "CG"), ("destGroup", "copy")], &[]));
    let list = json!({"topicConfigList": [{"topicName": retries, "perm": 0}]}).to_string();
    let mut namesake = secured.user("other", &["All Group:CG_T"]);
    assert_refused(&namesake.call(UPDATE_AND_CREATE_TOPIC_LIST, &[], list.as_bytes()), "Group:CG ");
}
