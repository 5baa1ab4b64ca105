//! Lite topics of the parent T, for the group G.

use rocketmq_codec::response_code::{LITE_SUBSCRIPTION_QUOTA_EXCEEDED, LMQ_QUOTA_EXCEEDED};
use serde_json::{Value, json};

use super::*;
use crate::support::{Received, parse, send_fields};

const MINUTE: u64 = 60_000;

fn texts(response: &Received) -> Vec<String> {
    response.records().iter().map(|record| String::from_utf8_lossy(record.body).into_owned()).collect()
}

impl Scene {
    fn try_lite(&mut self, name: &str, body: &str) -> Received {
        let properties = format!("__LITE_TOPIC\u{1}{name}\u{2}");
        self.peer.call(SEND_MESSAGE_V2, &send_fields("T", "0", &properties), body.as_bytes())
    }

    pub(super) fn send_lite(&mut self, name: &str, bodies: &[&str]) {
        for body in bodies {
            let sent = self.try_lite(name, body);
            assert_eq!(sent.code, SUCCESS, "{}", sent.remark);
        }
    }

    fn subscribe(&mut self, names: &[&str]) -> i32 {
        let change =
            json!({"action": "PARTIAL_ADD", "clientId": "c", "group": "G", "topic": "T", "liteTopicSet": names});
        self.peer.call(LITE_SUBSCRIPTION_CTL, &[], json!({"subscriptionSet": [change]}).to_string().as_bytes()).code
    }

    /// At most two messages, invisible for a minute.
    fn pop_lite(&mut self) -> Received {
        self.pop_lite_up_to("2")
    }

    fn pop_lite_up_to(&mut self, count: &str) -> Received {
        let who = [("clientId", "c"), ("consumerGroup", "G"), ("topic", "T"), ("bornTime", "0")];
        let how = [("maxMsgNum", count), ("invisibleTime", "60000"), ("pollTime", "0"), ("attemptId", "")];
        self.peer.call(POP_LITE_MESSAGE, &[who, how].concat(), &[])
    }

    fn ack_lite(&mut self, popped: &Received, name: &str, offset: &str) {
        let handle = format!("0 {} 60000 999 0 broker 0 {offset}", popped.field("popTime"));
        let place = [("consumerGroup", "G"), ("topic", "T"), ("queueId", "0")];
        let message = [("offset", offset), ("liteTopic", name), ("extraInfo", &handle)];
        self.succeed(ACK_MESSAGE, &[place, message].concat(), "");
    }

    fn read_lite(&mut self, name: &str) -> Vec<String> {
        let place = [("consumerGroup", ""), ("topic", "T"), ("liteTopic", name), ("queueId", "0")];
        let how = [("queueOffset", "0"), ("maxMsgNums", "32"), ("sysFlag", "0"), ("suspendTimeoutMillis", "0")];
        texts(&self.peer.call(READ_MESSAGES, &[place, how].concat(), &[]))
    }

    /// Each with its next offset.
    fn names(&mut self) -> Vec<String> {
        let listed: Value = parse(&self.peer.call(LIST_LITE_TOPICS, &[("topic", "T")], &[]).body);
        let names = listed["liteTopics"].as_array().unwrap().iter();
        names.map(|it| format!("{}:{}", it["name"].as_str().unwrap(), it["maxOffset"])).collect()
    }

    pub(super) fn kill(self, settings: &str) -> Self {
        self.fs.kill_process();
        drop(self.server);
        Self::open(self.fs, self.clock, settings)
    }

    /// Moves the clock a minute at a time until the group is told that so many messages expired unread.
    fn wait_for_expiry(&mut self, unread: i64) {
        until("the unread messages are reported", || {
            self.advance(MINUTE);
            self.expired_unread() == unread
        });
        assert_eq!(self.names(), [""; 0]);
    }

    fn expired_unread(&self) -> i64 {
        let count = |event: &BrokerEvent| match event {
            BrokerEvent::LiteTopicsExpired { topic, group, count } if topic == "T" && group == "G" => *count,
            _ => 0,
        };
        self.events.lock().iter().map(count).sum()
    }
}

#[test]
fn a_batch_in_flight_holds_back_its_own_name_only() {
    let mut scene = Scene::start("");
    scene.send_lite("a", &["a0", "a1", "a2"]);
    scene.subscribe(&["a", "b"]);
    let first = scene.pop_lite();
    assert_eq!(texts(&first), ["a0", "a1"]);
    scene.send_lite("b", &["b0"]);
    scene.send_lite("other", &["nobody follows it"]);
    assert_eq!(texts(&scene.pop_lite()), ["b0"]);
    scene.ack_lite(&first, "a", "1");
    assert!(scene.pop_lite().body.is_empty(), "a0 has no ack");
    scene.ack_lite(&first, "a", "0");
    assert_eq!(texts(&scene.pop_lite()), ["a2"]);
}

#[test]
fn a_restart_or_a_kill_keeps_messages_subscriptions_and_logged_offsets() {
    for end in [Scene::restart, Scene::kill] {
        let mut scene = Scene::start("");
        scene.send_lite("a", &["a0", "a1", "a2"]);
        scene.subscribe(&["a"]);
        let popped = scene.pop_lite();
        ["0", "1"].iter().for_each(|offset| scene.ack_lite(&popped, "a", offset));
        scene.subscribe(&["b"]);
        assert_eq!(texts(&scene.pop_lite()), ["a2"]);

        let mut scene = end(scene, "");
        scene.advance(MINUTE);
        assert_eq!(texts(&scene.pop_lite()), ["a2"]);
        scene.send_lite("a", &["a3"]);
        scene.send_lite("b", &["b0"]);
        assert_eq!(texts(&scene.pop_lite()), ["b0"]);
        assert_eq!(scene.read_lite("a"), ["a0", "a1", "a2", "a3"]);
    }
}

#[test]
fn a_batch_that_no_log_file_can_hold_does_not_hold_up_later_records() {
    let mut scene = Scene::start("mappedFileSizeCommitLog=1024");
    let names: Vec<_> = (0..16).map(|name| name.to_string()).collect();
    names.iter().for_each(|name| scene.send_lite(name, &["job"]));
    scene.subscribe(&names.iter().map(String::as_str).collect::<Vec<_>>());
    assert_eq!(texts(&scene.pop_lite_up_to("32")).len(), names.len());
    assert_eq!(scene.subscribe(&["later"]), SUCCESS);
}

#[test]
fn an_idle_name_expires_with_a_report_and_begins_again() {
    let mut scene = Scene::start("");
    scene.create_topic("+message.type=LITE,+lite.topic.expiration=30");
    scene.send_lite("a", &["a0", "a1"]);
    scene.subscribe(&["a"]);
    scene.wait_for_expiry(2);
    assert!(scene.clock.now_ms() - START_MS >= 30 * MINUTE as i64);

    let mut scene = scene.kill("");
    scene.send_lite("a", &["again"]);
    assert_eq!((scene.names(), scene.read_lite("a")), (vec!["a:1".to_owned()], vec!["again".to_owned()]));
}

#[test]
fn the_retention_of_the_parent_applies() {
    let mut scene = Scene::start("");
    scene.create_topic("+message.type=LITE,+retention.ms=600000");
    scene.send_lite("a", &["a0"]);
    scene.subscribe(&["a"]);
    scene.wait_for_expiry(1);
}

#[test]
fn a_deleted_parent_leaves_no_names_even_after_a_kill() {
    let mut scene = Scene::start("");
    scene.send_lite("a", &["a0", "a1"]);
    scene.send_lite("b", &["b0"]);
    scene.succeed(DELETE_TOPIC_IN_BROKER, &[("topic", "T")], "");
    scene.send_lite("a", &["new"]);
    assert_eq!(scene.names(), ["a:1"]);
    let mut scene = scene.kill("");
    assert_eq!((scene.names(), scene.read_lite("a")), (vec!["a:1".to_owned()], vec!["new".to_owned()]));
}

#[test]
fn limits_refuse_a_new_name_and_spare_those_that_exist() {
    let mut scene = Scene::start("enableLmqQuota=true maxLmqConsumeQueueNum=2 maxLiteSubscriptionCount=2");
    ["a", "b"].iter().for_each(|name| scene.send_lite(name, &["first"]));
    let refused = scene.try_lite("c", "first");
    assert_eq!(refused.code, LMQ_QUOTA_EXCEEDED, "{refused:?}");
    scene.send_lite("a", &["second"]);
    assert_eq!(scene.names(), ["a:2", "b:1"]);
    assert_eq!(scene.subscribe(&["a", "b"]), SUCCESS);
    assert_eq!(scene.subscribe(&["c"]), LITE_SUBSCRIPTION_QUOTA_EXCEEDED);
    assert_eq!(scene.subscribe(&["a"]), SUCCESS);
}
