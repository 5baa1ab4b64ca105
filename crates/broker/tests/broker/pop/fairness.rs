//! Turns, waits and limits of the wildcard group CG, which consumes the lite topics of T.

use std::sync::atomic::{AtomicUsize, Ordering};

use rocketmq_codec::message::properties;
use serde_json::{Value, json};

use super::*;
use crate::support::{Received, parse};

const HELD: (&str, &str) = ("pollTime", "600000");
const SINGLY: (&str, &str) = ("maxPerName", "1");
const ONE_NAME: (&str, &str) = ("maxNames", "1");

/// A popped message of a lite topic.
#[derive(Debug)]
struct Turn {
    body: String,
    name: String,
    offset: String,
    handle: String,
    attempts: i32,
    failure: Option<String>,
}

impl Turn {
    fn fields(&self) -> Vec<(&str, &str)> {
        let place = [("consumerGroup", "CG"), ("topic", "T"), ("queueId", "0"), ("liteTopic", &*self.name)];
        [&place[..], &[("offset", &*self.offset), ("extraInfo", &*self.handle)]].concat()
    }
}

fn turns(response: &Received) -> Vec<Turn> {
    assert!([SUCCESS, POLLING_TIMEOUT].contains(&response.code), "{response:?}");
    let mut counts = response.optional("orderCountInfo").unwrap_or_default().split(';');
    let mut turns = Vec::new();
    for record in response.records() {
        let property = |name| properties::get(&record.properties, name).map(str::to_owned);
        let offset = property("INNER_MULTI_QUEUE_OFFSET").unwrap();
        turns.push(Turn {
            body: String::from_utf8_lossy(record.body).into_owned(),
            name: property("__LITE_TOPIC").unwrap(),
            handle: format!("0 {} 60000 999 0 broker 0 {offset}", response.field("popTime")),
            offset,
            attempts: counts.next().unwrap().parse().unwrap(),
            failure: property("__FAILURE"),
        });
    }
    turns
}

fn texts(turns: &[Turn]) -> Vec<&str> {
    turns.iter().map(|turn| &*turn.body).collect()
}

fn fields_of_pop<'a>(changes: &[(&'a str, &'a str)]) -> Vec<(&'a str, &'a str)> {
    let who = [("clientId", "c"), ("consumerGroup", "CG"), ("topic", "T"), ("runsAhead", "true")];
    let how = [("maxMsgNum", "32"), ("maxNames", "32"), ("invisibleTime", "60000"), ("pollTime", "0")];
    let mut fields = [who, how].concat();
    fields.retain(|(key, _)| changes.iter().all(|(changed, _)| changed != key));
    [&fields, changes].concat()
}

impl Peer {
    fn take(&mut self, changes: &[(&str, &str)]) -> Vec<Turn> {
        turns(&self.call(POP_LITE_MESSAGE, &fields_of_pop(changes), &[]))
    }

    fn settle(&mut self, code: i32, turn: &Turn, more: &[(&str, &str)]) {
        let response = self.call(code, &[&turn.fields(), more].concat(), &[]);
        assert_eq!(response.code, SUCCESS, "{}", response.remark);
    }

    fn finish(&mut self, turn: &Turn) {
        self.settle(ACK_MESSAGE, turn, &[]);
    }

    fn hand_back(&mut self, turn: &Turn, wait_ms: &str, more: &[(&str, &str)]) {
        let fields = [&[("handsBack", "true"), ("invisibleTime", wait_ms)], more].concat();
        self.settle(CHANGE_MESSAGE_INVISIBLETIME, turn, &fields);
    }

    fn reached_limit(&mut self) -> Value {
        parse::<Value>(&self.call(GET_GROUP_LIMITS, &[("consumerGroup", "CG")], &[]).body)["reached"].clone()
    }
}

impl Scene {
    /// Each body goes to the lite topic that its first letter names.
    fn tenants(attributes: &[(&str, &str)], bodies: &[&str]) -> Self {
        let mut scene = Self::start("");
        scene.create_topic("+message.type=LITE");
        let lite = [("+lite.bind.topic", "T"), ("+lite.sub.wildcard", "true")];
        let changed = scene.peer.change_attributes(&[&lite, attributes].concat());
        assert_eq!(changed.code, SUCCESS, "{}", changed.remark);
        // From here on the names get into line in the order of their messages.
        assert!(scene.peer.take(&[]).is_empty());
        bodies.iter().for_each(|body| scene.send_lite(&body[..1], &[body]));
        scene
    }

    fn held_lite(&self, changes: &[(&str, &str)]) -> Peer {
        let mut peer = self.server.connect();
        let frame = peer.frame(POP_LITE_MESSAGE, &fields_of_pop(&[&[HELD], changes].concat()), &[]);
        peer.write(&frame);
        // Requests of a connection are handled in order, and this checks that the next response is its own.
        assert_eq!(peer.call(GET_MAX_OFFSET, &[("topic", "T"), ("queueId", "0")], &[]).code, SUCCESS);
        peer
    }
}

#[test]
fn names_alternate_in_turns_of_the_size_that_the_member_asks_for() {
    let mut scene = Scene::tenants(&[], &["a0", "a1", "a2", "a3", "b0", "b1", "b2"]);
    let mut started = Vec::new();
    for size in ["1", "1", "2", "2", "2"] {
        for turn in scene.peer.take(&[ONE_NAME, ("maxPerName", size)]) {
            scene.peer.finish(&turn);
            started.push(turn.body);
        }
    }
    assert_eq!(started, ["a0", "b0", "a1", "a2", "b1", "b2", "a3"]);
    assert_eq!(scene.peer.call(POP_LITE_MESSAGE, &fields_of_pop(&[]), &[]).field("takesTurns"), "true");
    let refused = scene.peer.call(POP_LITE_MESSAGE, &fields_of_pop(&[("maxPerName", "0")]), &[]);
    assert_eq!(refused.code, INVALID_PARAMETER);
}

#[test]
fn a_handed_back_name_waits_alone_and_returns_with_its_attempts_and_its_failure() {
    let mut scene = Scene::tenants(&[], &["a0", "a1", "a2"]);
    let first = scene.peer.take(&[]);
    scene.peer.hand_back(&first[1], "5000", &[("usedAttempts", "3"), ("failure", "it broke")]);
    scene.peer.finish(&first[0]);
    // A renewal that the hand-back has overtaken.
    scene.peer.settle(CHANGE_MESSAGE_INVISIBLETIME, &first[2], &[("invisibleTime", "60000")]);
    scene.send_lite("b", &["b0"]);
    scene.advance(4_900);
    assert_eq!(texts(&scene.peer.take(&[])), ["b0"]);

    let mut worker = scene.held_lite(&[]);
    scene.advance(1_000);
    let state = |turns: &[Turn]| -> Vec<_> {
        turns.iter().map(|turn| format!("{} {} {:?}", turn.body, turn.attempts, turn.failure)).collect()
    };
    let (second, expected) = (turns(&worker.receive()), ["a1 3 Some(\"it broke\")", "a2 0 None"]);
    assert_eq!(state(&second), expected);

    scene.peer.hand_back(&second[0], "1000", &[]);
    scene.advance(1_000);
    assert_eq!(state(&scene.peer.take(&[])), expected, "a suspension changes neither");
}

#[test]
fn the_rest_of_a_turn_goes_to_the_end_of_the_line() {
    let mut scene = Scene::tenants(&[], &["a0", "a1", "b0"]);
    let first = scene.peer.take(&[ONE_NAME]);
    scene.peer.finish(&first[0]);
    scene.peer.hand_back(&first[1], "0", &[]);
    let next = scene.peer.take(&[]);
    assert_eq!((texts(&next), next[1].attempts), (vec!["b0", "a1"], 0));
}

#[test]
fn a_running_batch_stays_with_its_member_through_a_restart_or_a_kill() {
    for end in [Scene::restart, Scene::kill] {
        let mut scene = Scene::tenants(&[("+limit.inflight", "2")], &["a0", "a1", "b0", "c0"]);
        let running = scene.peer.take(&[]);
        assert_eq!(texts(&running), ["a0", "a1", "b0"]);
        scene.send_lite("a", &["a2"]);
        let mut scene = end(scene, "");
        assert!(scene.peer.take(&[]).is_empty(), "two names are in flight");

        scene.advance(30_000);
        scene.peer.finish(&running[1]);
        scene.peer.settle(CHANGE_MESSAGE_INVISIBLETIME, &running[0], &[("invisibleTime", "60000")]);
        let mut scene = end(scene, "");
        assert_eq!(scene.peer.change_attributes(&[("-limit.inflight", "")]).code, SUCCESS);
        scene.advance(29_999);
        assert_eq!(texts(&scene.peer.take(&[])), ["c0"]);
        scene.advance(1);
        let expired = scene.peer.take(&[]);
        assert_eq!((texts(&expired), expired[0].attempts), (vec!["b0"], 1), "its member has died");

        scene.peer.finish(&running[0]);
        let mut scene = end(scene, "");
        assert_eq!(texts(&scene.peer.take(&[])), ["a2"]);
    }
}

#[test]
fn a_wait_keeps_its_end_its_attempts_and_its_failure_through_a_restart_or_a_kill() {
    for end in [Scene::restart, Scene::kill] {
        let mut scene = Scene::tenants(&[], &["a0", "a1"]);
        let first = scene.peer.take(&[]);
        scene.peer.hand_back(&first[0], "5000", &[("usedAttempts", "3"), ("failure", "it broke")]);
        let mut scene = end(scene, "");
        // A renewal that the hand-back has overtaken.
        scene.peer.settle(CHANGE_MESSAGE_INVISIBLETIME, &first[1], &[("invisibleTime", "60000")]);
        scene.advance(4_999);
        assert!(scene.peer.take(&[]).is_empty());
        scene.advance(1);
        let again = scene.peer.take(&[]);
        assert_eq!((texts(&again), again[0].attempts, again[1].attempts), (vec!["a0", "a1"], 3, 0));
        assert_eq!(again[0].failure.as_deref(), Some("it broke"));
    }
}

#[test]
fn the_acks_of_one_read_share_a_record() {
    let records = |peer: &mut Peer| -> i64 {
        let place = [("topic", "rmq_sys_LITE_LOG"), ("queueId", "0")];
        peer.call(GET_MAX_OFFSET, &place, &[]).field("offset").parse().unwrap()
    };
    // A round of the upkeep between the two acks records the first one alone, so that attempt shows nothing.
    until("two acks add one record", || {
        let mut scene = Scene::tenants(&[], &["a0", "a1", "a2", "b0", "b1"]);
        let running = scene.peer.take(&[]);
        scene.peer.finish(&running[0]);
        let before = records(&mut scene.peer);
        let acks = [1, 3].map(|index| scene.peer.frame(ACK_MESSAGE, &running[index].fields(), &[]));
        scene.peer.write(&acks.concat());
        acks.iter().for_each(|_| assert_eq!(scene.peer.receive().code, SUCCESS));
        records(&mut scene.peer) == before + 1
    });
}

#[test]
fn acks_within_a_batch_survive_a_kill() {
    let mut scene = Scene::tenants(&[], &["a0", "a1", "a2", "b0", "b1"]);
    let running = scene.peer.take(&[]);
    scene.peer.finish(&running[0]);
    let acks = [1, 3].map(|index| scene.peer.frame(ACK_MESSAGE, &running[index].fields(), &[]));
    scene.peer.write(&acks.concat());
    acks.iter().for_each(|_| assert_eq!(scene.peer.receive().code, SUCCESS));

    let mut scene = scene.kill("");
    scene.send_lite("a", &["a3"]);
    scene.peer.finish(&running[2]);
    assert_eq!(texts(&scene.peer.take(&[])), ["a3"]);
    scene.advance(60_000);
    assert_eq!(texts(&scene.peer.take(&[])), ["a3", "b1"]);
}

#[test]
fn a_held_pop_takes_nothing_while_the_master_hands_over() {
    let mut scene = Scene::tenants(&[], &[]);
    let mut held = scene.held_lite(&[]);
    let _controller = scene.begin_hand_over();
    scene.send_lite("a", &["a0"]);
    assert_eq!(held.receive().code, SERVICE_NOT_AVAILABLE);

    // No other master is elected.
    scene.connection_clock.advance(Duration::from_secs(2));
    let mut popped = Vec::new();
    until("pops are served again", || {
        scene.connection_clock.advance(Duration::from_millis(5));
        let response = scene.peer.call(POP_LITE_MESSAGE, &fields_of_pop(&[]), &[]);
        popped = if response.code == SUCCESS { turns(&response) } else { Vec::new() };
        !popped.is_empty()
    });
    assert_eq!((texts(&popped), popped[0].attempts), (vec!["a0"], 0));
}

#[test]
fn an_inherited_wait_ends_in_real_time_although_the_clock_for_messages_stands_still() {
    let mut scene = Scene::tenants(&[], &["a0"]);
    let first = scene.peer.take(&[]);
    scene.peer.hand_back(&first[0], "5000", &[]);
    let mut scene = scene.restart("");
    assert!(scene.peer.take(&[]).is_empty());
    until("the wait ends", || {
        scene.connection_clock.advance(Duration::from_secs(1));
        !scene.peer.take(&[]).is_empty()
    });
}

#[test]
fn a_broker_takes_the_wait_of_a_batch_that_its_log_lacks() {
    let mut scene = Scene::tenants(&[], &["a0", "a1"]);
    let first = Scene::tenants(&[], &["a0", "a1"]).peer.take(&[]);
    scene.peer.hand_back(&first[0], "5000", &[("usedAttempts", "1")]);
    assert!(scene.peer.take(&[]).is_empty());
    scene.advance(5_000);
    let again = scene.peer.take(&[]);
    assert_eq!((texts(&again), again[0].attempts), (vec!["a0", "a1"], 1));
}

#[test]
fn a_reset_ends_a_wait_and_forgets_the_failure() {
    let mut scene = Scene::tenants(&[], &["a0"]);
    let first = scene.peer.take(&[]);
    scene.peer.hand_back(&first[0], "3600000", &[("usedAttempts", "1"), ("failure", "it broke")]);
    let fields = [("topic", "T"), ("group", "CG"), ("isForce", "true"), ("timestamp", "0"), ("queueId", "-1")];
    scene.succeed(INVOKE_BROKER_TO_RESET_OFFSET, &fields, "");
    let again = scene.peer.take(&[]);
    assert_eq!((texts(&again), again[0].attempts, &again[0].failure), (vec!["a0"], 0, &None));
}

#[test]
fn a_held_pop_gets_the_room_of_an_ack_a_wait_a_changed_limit_and_an_expiry() {
    let mut scene = Scene::tenants(&[("+limit.inflight", "2")], &["a0", "b0", "b1", "c0", "d0", "e0", "f0"]);
    let response = scene.peer.call(POP_LITE_MESSAGE, &fields_of_pop(&[]), &[]);
    let first = turns(&response);
    assert_eq!((texts(&first), response.field("isLimited")), (vec!["a0", "b0", "b1"], "true"));
    assert_eq!(scene.peer.reached_limit(), "maxInFlight");
    let mut next = |free: &dyn Fn(&mut Scene), invisible_time| {
        let mut worker = scene.held_lite(&[("invisibleTime", invisible_time)]);
        free(&mut scene);
        texts(&turns(&worker.receive())).join(" ")
    };
    assert_eq!(next(&|scene| scene.peer.finish(&first[0]), "1000"), "c0");
    assert_eq!(next(&|scene| scene.peer.hand_back(&first[1], "60000", &[]), "60000"), "d0");
    assert_eq!(next(&|scene| drop(scene.peer.change_attributes(&[("+limit.inflight", "3")])), "60000"), "e0");
    assert_eq!(next(&|scene| scene.advance(1_000), "60000"), "f0");
}

#[test]
fn members_with_their_own_names_take_turns_under_a_limit() {
    let mut scene = Scene::tenants(&[("+limit.inflight", "1")], &[]);
    assert_eq!(scene.peer.change_attributes(&[("-lite.sub.wildcard", "")]).code, SUCCESS);
    let names = ["c", "d", "e", "f"];
    for name in names {
        let change =
            json!({"action": "PARTIAL_ADD", "clientId": name, "group": "CG", "topic": "T", "liteTopicSet": [name]});
        scene.succeed(LITE_SUBSCRIPTION_CTL, &[], &json!({"subscriptionSet": [change]}).to_string());
        scene.send_lite(name, &[name, name]);
    }
    let mut running = scene.peer.take(&[SINGLY]);
    let workers = ["d", "e", "f", "c"].map(|name| (name, scene.held_lite(&[SINGLY, ("clientId", name)])));
    for (name, mut worker) in workers {
        scene.peer.finish(&running[0]);
        running = turns(&worker.receive());
        assert_eq!(texts(&running), [name]);
    }
}

#[test]
fn a_lost_response_does_not_block_its_repetition() {
    let mut scene = Scene::tenants(&[("+limit.inflight", "1")], &["a0"]);
    scene.peer.take(&[("attemptId", "lost")]);
    let again = scene.peer.take(&[("attemptId", "lost")]);
    assert_eq!((texts(&again), again[0].attempts), (vec!["a0"], 0));
}

#[test]
fn under_a_rate_a_turn_has_one_message() {
    let mut scene = Scene::tenants(&[("+limit.rate", "2")], &["a0", "a1", "b0", "c0"]);
    let first = scene.peer.take(&[]);
    assert_eq!(texts(&first), ["a0", "b0"]);
    scene.peer.finish(&first[0]);
    scene.advance(900);
    assert!(scene.peer.take(&[]).is_empty());
    assert_eq!(scene.peer.reached_limit(), "rateLimit");
    let mut worker = scene.held_lite(&[]);
    scene.advance(200);
    assert_eq!(texts(&turns(&worker.receive())), ["c0", "a1"]);
}

#[test]
fn competing_workers_never_exceed_the_limit_and_miss_no_wake() {
    let mut scene = Scene::tenants(&[("+limit.inflight", "3")], &[]);
    (0..300).for_each(|index| scene.send_lite(&(index % 20).to_string(), &["job"]));
    let running = AtomicUsize::new(0);
    std::thread::scope(|scope| {
        for _ in 0..6 {
            let (mut peer, running) = (scene.server.connect(), &running);
            scope.spawn(move || {
                for _ in 0..50 {
                    let turn = peer.take(&[HELD, SINGLY, ONE_NAME]).remove(0);
                    assert!(running.fetch_add(1, Ordering::SeqCst) < 3);
                    // A round trip, in which the others pop.
                    peer.reached_limit();
                    running.fetch_sub(1, Ordering::SeqCst);
                    peer.finish(&turn);
                }
            });
        }
    });
    assert!(scene.peer.take(&[]).is_empty());
}

#[test]
fn a_schedule_sends_to_a_lite_topic_and_waits_for_a_lite_group() {
    let mut scene = Scene::tenants(&[], &[]);
    let mut set = |properties: Value| {
        let message = json!({"body": "eA==", "properties": properties});
        let body = json!({"timing": {"everyMs": 10_000}, "waitFor": "CG", "message": message}).to_string();
        scene.peer.call(SET_SCHEDULE, &[("name", "tick"), ("topic", "T")], body.as_bytes())
    };
    assert!(set(json!({})).remark.contains("needs a lite topic"));
    assert_ne!(set(json!({"__LITE_TOPIC": "a.b"})).code, SUCCESS);
    assert_eq!(set(json!({"__LITE_TOPIC": "a"})).code, SUCCESS);
    let pass_one_time = |scene: &mut Scene| {
        scene.advance(10_000);
        until("the time is dealt with", || {
            let view: Value = parse(&scene.peer.call(GET_SCHEDULE, &[("name", "tick")], &[]).body);
            view["schedules"][0]["nextDueMs"].as_i64() > Some(scene.clock.now_ms())
        });
    };
    pass_one_time(&mut scene);
    pass_one_time(&mut scene);
    let first = scene.peer.take(&[]);
    assert_eq!((texts(&first), &*first[0].name), (vec!["x"], "a"), "the second time is skipped");
    scene.peer.finish(&first[0]);
    pass_one_time(&mut scene);
    assert_eq!(texts(&scene.peer.take(&[])), ["x"]);
}
