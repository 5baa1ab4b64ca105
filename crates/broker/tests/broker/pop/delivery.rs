//! Pops, acks and redeliveries.

use rocketmq_codec::message::properties;

use super::*;

#[test]
fn only_unacknowledged_messages_are_redelivered_and_exactly_on_time() {
    let mut scene = Scene::start("");
    scene.send(&["a", "b", "c"]);
    let popped = scene.peer.pop(&[]);
    assert_eq!((bodies(&popped), scene.peer.backlog()), (vec!["a", "b", "c"], (3, 3)));
    scene.peer.ack(&popped[1]);
    scene.peer.ack(&popped[1]);
    assert!(scene.revived_after(29_999, 2).is_empty());
    let again = scene.revived_after(1, 0);
    assert_eq!(bodies(&again), ["a", "c"]);
    let property = |name| properties::get(&again[0].properties, name).unwrap();
    assert_eq!((&*again[0].topic, again[0].reconsume_times, again[0].store_timestamp), ("T", 1, START_MS + 30_000));
    assert_eq!((property("ORIGIN_GROUP"), property("1ST_POP_TIME")), ("CG", &*START_MS.to_string()));
    scene.peer.ack(&again[0]);
    let third = scene.revived_after(30_000, 0);
    assert_eq!((bodies(&third), third[0].reconsume_times), (vec!["c"], 2));
    scene.peer.ack(&third[0]);
    assert_eq!(scene.peer.backlog(), (0, 0));
}

#[test]
fn a_change_counts_from_now_and_replaces_the_handle_even_within_one_millisecond() {
    let mut scene = Scene::start("");
    scene.send(&["a", "b"]);
    let popped = scene.peer.pop(&[]);
    let longer = scene.peer.change(&popped[0], "60000", &[]);
    let longest = scene.peer.change(&longer, "90000", &[("suspend", "true")]);
    [&popped[0], &longer].into_iter().for_each(|stale| scene.peer.ack(stale));
    scene.peer.change(&popped[1], "0", &[]);
    let failed = scene.revived_after(0, 1);
    assert_eq!((bodies(&failed), failed[0].reconsume_times), (vec!["b"], 1));
    scene.peer.ack(&failed[0]);
    assert!(scene.revived_after(89_000, 1).is_empty());
    let suspended = scene.revived_after(1_000, 0);
    assert_eq!((&suspended[0].body, suspended[0].reconsume_times), (&longest.body, 0));
}

#[test]
fn a_filter_skips_messages_and_a_batch_acknowledges_by_offset() {
    let mut scene = Scene::start("enablePropertyFilter=true");
    for index in 0..6 {
        scene.send_to(0, &index.to_string(), &format!("TAGS\u{1}{}\u{2}n\u{1}{index}\u{2}", ["A", "B"][index % 2]));
    }
    let by_sql = scene.peer.pop(&[("consumerGroup", "Other"), ("expType", "SQL92"), ("exp", "n > 3")]);
    assert_eq!(bodies(&by_sql), ["4", "5"]);
    let popped = scene.peer.pop(&[("expType", "TAG"), ("exp", "B")]);
    assert_eq!(bodies(&popped), ["1", "3", "5"]);
    let [start, time, invisible, revive, ..] = &popped[0].handle[..] else { panic!() };
    // Bits 0 and 4.
    let ack = format!(
        r#"{{"b":"EQ==","c":"CG","t":"T","r":"0","q":0,"so":{start},"pt":{time},"it":{invisible},"rq":{revive}}}"#
    );
    scene.succeed(BATCH_ACK_MESSAGE, &[], &format!(r#"{{"brokerName":"broker","acks":[{ack}]}}"#));
    assert_eq!(bodies(&scene.revived_after(30_000, 0)), ["3"]);
}

#[test]
fn retries_survive_a_change_of_the_retry_topics_name() {
    let mut scene = Scene::start("");
    scene.send(&["v1", "v2"]);
    let popped = scene.peer.pop(&[]);
    scene.peer.change(&popped[0], "0", &[]);
    until("the first is revived", || scene.peer.backlog() == (2, 1));
    scene.succeed(UPDATE_BROKER_CONFIG, &[], "enableRetryTopicV2=true");
    let again = scene.revived_after(30_000, 0);
    assert_eq!(again.iter().map(|job| (&*job.body, &*job.handle[4])).collect::<Vec<_>>(), [("v1", "1"), ("v2", "2")]);
    again.iter().for_each(|job| scene.peer.ack(job));
    assert_eq!(scene.peer.backlog(), (0, 0));
}

#[test]
fn groups_whose_retry_topics_have_one_name_get_only_their_own_messages() {
    let mut scene = Scene::start("");
    let (mine, theirs) = ([("topic", "x_T")], [("consumerGroup", "CG_x")]);
    scene.peer.send("x_T", 0, b"mine", "");
    scene.send(&["theirs"]);
    assert_eq!(scene.peer.pop(&mine).len() + scene.peer.pop(&theirs).len(), 2);
    scene.advance(30_000);
    assert_eq!(bodies(&scene.peer.pop_waiting(&mine)), ["mine"]);
    assert_eq!(bodies(&scene.peer.pop_waiting(&theirs)), ["theirs"]);
}

#[test]
fn a_priority_topic_delivers_the_highest_first_and_with_apaches_setting_retries_last() {
    let mut scene = Scene::start("useSeparateRetryQueue=true popFromRetryProbabilityForPriority=0");
    scene.create_topic("+message.type=PRIORITY");
    let send = |scene: &mut Scene, priorities: &[&str]| {
        priorities
            .iter()
            .for_each(|priority| scene.send_to(0, priority, &format!("_SYS_MSG_PRIORITY_\u{1}{priority}\u{2}")));
    };
    send(&mut scene, &["1", "9", "0", "2"]);
    let one_by_one: Vec<_> = (0..4).flat_map(|_| scene.peer.pop(&[("maxMsgNums", "1")])).collect();
    assert_eq!(bodies(&one_by_one), ["9", "2", "1", "0"]);
    send(&mut scene, &["0"]);
    assert_eq!(bodies(&scene.revived_after(30_000, 0)), ["0", "9", "2", "1", "0"]);
    scene.succeed(
        UPDATE_AND_CREATE_SUBSCRIPTIONGROUP,
        &[],
        r#"{"groupName":"CG","attributes":{"+priority.factor":"0"}}"#,
    );
    send(&mut scene, &["0", "3"].repeat(60));
    assert!((0..60).any(|_| scene.peer.pop(&[("maxMsgNums", "1")])[0].body == "0"), "priorities are ignored");
}

#[test]
fn a_peek_takes_nothing_and_a_reset_moves_the_next_pop() {
    let mut scene = Scene::start("");
    scene.send(&["a", "b", "c"]);
    let peeked = scene.peer.call(PEEK_MESSAGE, &pop_fields(&[("maxMsgNums", "2")]), &[]);
    assert_eq!((peeked.records().len(), peeked.number("restNum")), (2, 1));
    assert_eq!(scene.peer.pop(&[]).len(), 3);
    assert_eq!(scene.peer.call(PEEK_MESSAGE, &pop_fields(&[]), &[]).code, PULL_NOT_FOUND);
    scene.reset_to("1");
    assert_eq!(bodies(&scene.peer.pop(&[])), ["b", "c"]);
}

#[test]
fn deleting_a_topic_or_a_group_ends_its_messages_in_flight() {
    let mut scene = Scene::start("");
    scene.send(&["old"]);
    assert_eq!(scene.peer.pop(&[]).len(), 1);
    scene.succeed(DELETE_TOPIC_IN_BROKER, &[("topic", "T")], "");
    scene.send(&["new"]);
    assert_eq!((bodies(&scene.peer.pop(&[])), scene.peer.backlog()), (vec!["new"], (1, 1)));
    scene.succeed(DELETE_SUBSCRIPTIONGROUP, &[("groupName", "CG"), ("cleanOffset", "true")], "");
    let mut scene = scene.restart("");
    assert_eq!(scene.peer.pop(&[]).len(), 1);
    assert_eq!(bodies(&scene.revived_after(30_000, 0)), ["new"]);
}

/// A master that has just started is in this state too, until it has read its checkpoints.
fn read_only_with_a_retry_in_flight() -> Scene {
    let mut scene = Scene::start("");
    scene.send(&["a"]);
    scene.peer.pop(&[]);
    assert_eq!(bodies(&scene.revived_after(30_000, 0)), ["a"]);
    scene.server.broker.set_writable(false).unwrap();
    scene
}

#[test]
fn a_read_only_broker_refuses_to_delete_a_retry_topic_with_messages_in_flight() {
    let mut scene = read_only_with_a_retry_in_flight();
    let deletion = scene.peer.call(DELETE_TOPIC_IN_BROKER, &[("topic", "%RETRY%CG_T")], &[]);
    assert!(deletion.remark.contains("read-only now"), "{}: {}", deletion.code, deletion.remark);
}

#[test]
fn a_broker_deletes_no_offsets_until_it_can_discard_the_messages_in_flight() {
    let mut scene = read_only_with_a_retry_in_flight();
    let with_offsets = [("groupName", "CG"), ("cleanOffset", "true")];
    for (code, fields) in [(DELETE_SUBSCRIPTIONGROUP, &with_offsets[..]), (DELETE_TOPIC_IN_BROKER, &[("topic", "T")])] {
        let deletion = scene.peer.call(code, fields, &[]);
        assert!(deletion.remark.contains("read-only now"), "{}: {}", deletion.code, deletion.remark);
    }
    scene.server.broker.set_writable(true).unwrap();
    scene.succeed(DELETE_SUBSCRIPTIONGROUP, &with_offsets, "");
}

#[test]
fn a_group_that_a_read_only_broker_deletes_without_its_offsets_keeps_its_retries_in_flight() {
    let mut scene = read_only_with_a_retry_in_flight();
    scene.succeed(DELETE_SUBSCRIPTIONGROUP, &[("groupName", "CG")], "");
    scene.server.broker.set_writable(true).unwrap();
    assert!(scene.peer.pop(&[]).is_empty());
    assert_eq!(bodies(&scene.revived_after(30_000, 0)), ["a"]);
}

#[test]
fn a_shared_retry_topic_keeps_the_retries_of_a_deleted_topic_and_group_from_their_successors() {
    let mut scene = Scene::start("");
    scene.succeed(UPDATE_AND_CREATE_SUBSCRIPTIONGROUP, &[], r#"{"groupName":"CG_T"}"#);
    scene.send(&["old"]);
    scene.peer.pop(&[]);
    scene.advance(30_000);
    until("the message is revived", || scene.peer.backlog() == (1, 0));
    scene.succeed(DELETE_TOPIC_IN_BROKER, &[("topic", "T")], "");
    scene.succeed(DELETE_SUBSCRIPTIONGROUP, &[("groupName", "CG"), ("cleanOffset", "true")], "");
    scene.send(&["new"]);
    assert_eq!(bodies(&scene.peer.pop(&[])), ["new"]);
    assert_eq!(bodies(&scene.revived_after(30_000, 0)), ["new"]);
}

#[test]
fn metrics_count_messages_in_flight_as_lag() {
    let mut scene = Scene::start("metricsExporterType=PROM metricsPromExporterPort=0");
    scene.send(&["a", "b", "c"]);
    scene.peer.pop(&[("maxMsgNums", "2")]);
    let page = scene.server.get("/metrics");
    let value = |name: &str| {
        let line = page.lines().find(|line| line.starts_with(name) && line.contains(r#"consumer_group="CG""#));
        line.unwrap().rsplit(' ').next().unwrap().parse::<f64>().unwrap()
    };
    assert_eq!(
        ["lag", "inflight", "ready"].map(|kind| value(&format!("rocketmq_consumer_{kind}_messages"))),
        [3.0, 2.0, 1.0]
    );
    scene.revived_after(30_000, 0);
    let is_counted = |line: &str| line.starts_with("rocketmq_pop_revive_retry_messages_total") && line.ends_with(" 2");
    assert!(scene.server.get("/metrics").lines().any(is_counted));
}

#[test]
fn invalid_requests_are_refused_and_take_nothing() {
    let mut scene = Scene::start("");
    scene.send(&["a"]);
    let refusals: [(Fields<'_>, i32); 7] = [
        (&[("maxMsgNums", "33")], INVALID_PARAMETER),
        (&[("invisibleTime", "-1")], INVALID_PARAMETER),
        (&[("invisibleTime", "259200001")], INVALID_PARAMETER),
        (&[("queueId", "4")], INVALID_PARAMETER),
        (&[("topic", "Missing")], TOPIC_NOT_EXIST),
        (&[("exp", "||")], SUBSCRIPTION_PARSE_FAILED),
        (&[("expType", "SQL92"), ("exp", "a = 1")], SUBSCRIPTION_PARSE_FAILED),
    ];
    for (changes, code) in refusals {
        assert_eq!(scene.peer.call(POP_MESSAGE, &pop_fields(changes), &[]).code, code, "{changes:?}");
    }
    let job = scene.peer.pop(&[("invisibleTime", "259200000")]).remove(0);
    for (field, value, code) in [(7, "9", NO_MESSAGE), (6, "9", MESSAGE_ILLEGAL), (1, "x", INVALID_PARAMETER)] {
        let mut forged = job.clone();
        forged.handle[field] = value.to_owned();
        assert_eq!(scene.peer.with_handle(ACK_MESSAGE, &forged, &[]).code, code);
    }
    assert_eq!(scene.restart("").peer.backlog(), (1, 1));
}
