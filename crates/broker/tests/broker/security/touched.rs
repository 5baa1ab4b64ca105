//! A request is judged by what it touches, not by what its header claims.

use std::time::Duration;

use super::*;

const ALL_BUT_PAYROLL: &[&str] = &["All Topic:*", "Deny All Topic:Payroll", "All Group:CG"];

#[test]
fn a_record_is_judged_by_its_own_topic_also_while_it_waits() {
    let mut secured = Secured::start("");
    let mut user = secured.user("shop", ALL_BUT_PAYROLL);
    for properties in
        ["", "REAL_TOPIC\u{1}T\u{2}REAL_QID\u{1}0\u{2}", HALF, "DELAY\u{1}3\u{2}", "TIMER_DELAY_SEC\u{1}60\u{2}"]
    {
        let (id, offset) = secured.store("Payroll", properties);
        let fields = [
            ("topic", "T"),
            ("originTopic", "T"),
            ("group", "CG"),
            ("consumerGroup", "CG"),
            ("offset", &offset),
            ("commitLogOffset", &offset),
            ("msgId", &id),
        ];
        for code in [VIEW_MESSAGE_BY_ID, END_TRANSACTION, RESUME_CHECK_HALF_MESSAGE] {
            assert_refused(&user.call(code, &fields, &[]), "Topic:Payroll");
        }
        for code in [CONSUMER_SEND_MSG_BACK, CONSUME_MESSAGE_DIRECTLY] {
            assert_refused(&user.call(code, &fields, &[]), "Sub");
        }
        assert_succeeds(&user.call(VIEW_MESSAGE_BY_ID, &[("offset", &secured.store("T", properties).1)], &[]));
    }
}

#[test]
fn a_body_that_looks_like_a_record_is_not_one() {
    let mut secured = Secured::start("");
    let mut user = secured.user("shop", ALL_BUT_PAYROLL);
    secured.store("T", "");
    let mut record = user.pull("T", 0, 0, "*").body;
    // The next record starts where this one ends, and its body 88 bytes later. Bytes 28 to 36 are a record's own offset.
    let offset = record.len() as i64 + 88;
    record[28..36].copy_from_slice(&offset.to_be_bytes());
    assert_succeeds(&user.send("T", 0, &record, ""));
    let view = |peer: &mut Peer| peer.call(VIEW_MESSAGE_BY_ID, &[("offset", &offset.to_string())], &[]);
    assert_succeeds(&view(&mut secured.root));
    assert!(view(&mut user).remark.contains("can not find message"));
}

#[test]
fn a_wildcard_opens_neither_internal_topics_nor_other_groups_retries() {
    let mut secured = Secured::start("");
    let mut user = secured.user("shop", ALL_BUT_PAYROLL);
    for (topic, cause) in [
        ("SCHEDULE_TOPIC_XXXX", "super user"),
        ("rmq_sys_wheel_timer", "super user"),
        ("RMQ_SYS_TRANS_HALF_TOPIC", "super user"),
        ("TRANS_CHECK_MAX_TIME_TOPIC", "super user"),
        ("%RETRY%payroll", "Group:payroll"),
    ] {
        assert_refused(&user.pull(topic, 0, 0, "*"), cause);
        assert_refused(&user.send(topic, 0, b"x", ""), cause);
        assert_refused(&user.call(QUERY_MESSAGE, &[("topic", topic)], &[]), cause);
    }
    assert_succeeds(&secured.user("billing", &["Sub Group:CG"]).send("%RETRY%CG", 0, b"x", ""));
}

#[test]
fn a_second_name_in_the_header_or_the_properties_redirects_nothing() {
    let mut secured = Secured::start("");
    let mut user = secured.user("shop", ALL_BUT_PAYROLL);
    secured.root.update_topic("Payroll", "1", "1");
    let repeated = [send_fields("T", "0", ""), vec![("b", "Payroll"), ("topic", "T")]].concat();
    for code in [SEND_MESSAGE_V2, SEND_BATCH_MESSAGE, SEND_MESSAGE_ONCE, SEND_REPLY_MESSAGE_V2] {
        assert_eq!(user.call(code, &repeated, b"x").code, NO_PERMISSION);
        assert_refused(&user.call(code, &[("b", "Payroll"), ("topic", "T")], b"x"), "Topic:Payroll");
    }
    for code in [SEND_MESSAGE, SEND_REPLY_MESSAGE] {
        assert_refused(&user.call(code, &[("b", "T"), ("topic", "Payroll")], b"x"), "Topic:Payroll");
    }
    assert_refused(
        &user.call(GET_CONSUME_STATS, &[("consumerGroup", "CG"), ("topic", "T"), ("topicList", "T;Payroll")], &[]),
        "Topic:Payroll",
    );
    let redirected = format!("DELAY\u{1}1\u{2}{}unfinished", "REAL_TOPIC\u{1}Payroll\u{2}".repeat(2));
    assert_succeeds(&user.send("T", 0, b"x", &redirected));
    until("it arrives in its own topic", || {
        secured.clock.advance(Duration::from_millis(100));
        user.pull("T", 0, 0, "*").code == SUCCESS
    });
}

#[test]
fn a_transaction_check_goes_only_to_a_producer_that_may_publish_to_its_topic() {
    let mut secured = Secured::start("");
    let mut user = secured.user("shop", &["Pub Topic:T"]);
    assert_succeeds(&user.call(HEART_BEAT, &[], br#"{"clientID":"c1","producerDataSet":[{"groupName":"PG"}]}"#));
    secured.store("Payroll", HALF);
    secured.store("T", HALF);
    user.stream.set_nonblocking(true).unwrap();
    secured.clock.advance(Duration::from_secs(60));
    until("a check arrives", || {
        secured.clock.advance(Duration::from_millis(20));
        user.stream.peek(&mut [0]).is_ok()
    });
    user.stream.set_nonblocking(false).unwrap();
    assert_eq!(user.receive().records()[0].topic, "T");
}

#[test]
fn the_names_in_the_lag_of_a_lite_group_need_its_parent() {
    let mut secured = Secured::start("");
    let mut user = secured.user("shop", ALL_BUT_PAYROLL);
    let mut lag_when_bound_to = |parent: &str| {
        user.call(DELETE_SUBSCRIPTIONGROUP, &[("groupName", "CG")], &[]);
        let group = json!({"groupName": "CG", "attributes": {"+lite.bind.topic": parent}});
        assert_succeeds(&user.call(UPDATE_AND_CREATE_SUBSCRIPTIONGROUP, &[], group.to_string().as_bytes()));
        user.call(GET_LITE_GROUP_INFO, &[("group", "CG"), ("topK", "10")], &[])
    };
    assert_succeeds(&lag_when_bound_to("Chats"));
    assert_refused(&lag_when_bound_to("Payroll"), "Topic:Payroll");
}
