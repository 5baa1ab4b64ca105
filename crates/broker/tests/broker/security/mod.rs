//! Users and permissions.

mod producers;
mod request_table;
mod revealed;
mod revocation;
mod shares;
mod touched;

use std::sync::Arc;

use parking_lot::Mutex;
use rocketmq_auth::SecurityConfig;
use rocketmq_broker::{BrokerEvent, MetricsExporterType};
use rocketmq_codec::Signer;
use rocketmq_codec::message::message_id::decode_offset_id;
use rocketmq_codec::request_code::*;
use rocketmq_codec::response_code::{NO_PERMISSION, SUCCESS};
use rocketmq_env::{Clocks, FaultFs, SystemClock, VirtualClock};
use serde_json::json;

use crate::support::{Peer, Received, TestBroker, listen, pull_fields, send_fields, until};

const HALF: &str = "TRAN_MSG\u{1}true\u{2}PGROUP\u{1}PG\u{2}";

struct Secured {
    broker: TestBroker,
    root: Peer,
    clock: Arc<VirtualClock>,
    events: Arc<Mutex<Vec<BrokerEvent>>>,
}

impl Secured {
    fn start(settings: &str) -> Self {
        Self::start_with(settings, |_| {})
    }

    fn start_with(settings: &str, adjust: impl FnOnce(&mut rocketmq_broker::BrokerConfig)) -> Self {
        let settings = format!(
            "authenticationEnabled=true\nauthorizationEnabled=true\ninitAuthenticationUser={}\n{settings}",
            json!({"username": "root", "password": "root-secret"})
        );
        let (clock, mut events) = (Arc::new(VirtualClock::new(1_700_000_000_000)), Arc::default());
        let directory = Arc::new(tempfile::TempDir::new().unwrap());
        let clocks = Clocks { messages: clock.clone(), connections: Arc::new(SystemClock::new()) };
        let broker = TestBroker::start_on(directory, FaultFs::new().process(), clocks, |config| {
            config.security = SecurityConfig::parse(&settings, &mut Vec::new()).unwrap();
            (config.metrics_exporter_type, config.metrics_prom_exporter_port) = (MetricsExporterType::Prom, 0);
            config.recall_message_enable = true;
            events = listen(config);
            adjust(config);
        });
        Self { root: signed(&broker, "root", "root-secret"), broker, clock, events }
    }

    fn change(&mut self, code: i32, name: &str, body: &serde_json::Value) {
        let fields = [("username", name), ("subject", &format!("User:{name}"))];
        assert_succeeds(&self.root.call(code, &fields, body.to_string().as_bytes()));
    }

    /// Rules such as `Pub Topic:T` and `Deny Sub Group:G`.
    fn grant(&mut self, name: &str, rules: &[&str]) {
        let entry = |rule: &&str| {
            let (decision, rule) = rule.strip_prefix("Deny ").map_or(("Allow", *rule), |rule| ("Deny", rule));
            let (actions, resource) = rule.split_once(' ').unwrap();
            json!({"resource": resource, "actions": actions.split(',').collect::<Vec<_>>(), "decision": decision})
        };
        self.change(
            AUTH_CREATE_ACL,
            name,
            &json!({"policies": [{"entries": rules.iter().map(entry).collect::<Vec<_>>()}]}),
        );
    }

    /// Connects as a new user, which replaces one of that name.
    fn user(&mut self, name: &str, rules: &[&str]) -> Peer {
        self.change(AUTH_DELETE_USER, name, &json!({}));
        self.change(AUTH_CREATE_USER, name, &json!({"password": "user-secret"}));
        if !rules.is_empty() {
            self.grant(name, rules);
        }
        signed(&self.broker, name, "user-secret")
    }

    /// The offset message id and the commit log offset of a new message.
    fn store(&mut self, topic: &str, properties: &str) -> (String, String) {
        let id = self.root.send(topic, 0, b"confidential", properties).field("msgId").to_owned();
        (id.clone(), decode_offset_id(&id).unwrap().1.to_string())
    }

    fn log(&self) -> String {
        self.events.lock().iter().map(|event| format!("{event}\n")).collect()
    }
}

fn signed(broker: &TestBroker, name: &str, password: &str) -> Peer {
    let mut peer = broker.connect();
    peer.signer = Some(Signer::new(name, password, None));
    peer
}

#[track_caller]
fn assert_succeeds(response: &Received) {
    assert_eq!(response.code, SUCCESS, "{}", response.remark);
}

#[track_caller]
fn assert_refused(response: &Received, cause: &str) {
    assert!(
        response.code == NO_PERMISSION && response.remark.contains(cause) && response.body.is_empty(),
        "{cause}: {response:?}"
    );
}

#[test]
fn no_response_event_or_metric_has_a_password() {
    let mut secured = Secured::start("tls.server.keyPassword=key-secret");
    secured.user("shop", &["Pub Topic:T"]).send("Payroll", 0, b"x", "");
    secured.root.update_topic("T", "1", "1");
    let mut swapped = signed(&secured.broker, "root-secret", "root");
    swapped.oneway(SEND_MESSAGE_V2, &send_fields("T", "0", ""), b"x");
    swapped.send("T", 0, b"x", "");
    let mut seen = secured.broker.get("/metrics");
    for code in [AUTH_GET_USER, AUTH_LIST_USER, AUTH_UPDATE_USER, GET_BROKER_CONFIG, GET_BROKER_RUNTIME_INFO] {
        let response = secured.root.call(code, &[("username", "shop")], br#""user-secret""#);
        seen += &format!("{} {}", response.remark, String::from_utf8_lossy(&response.body));
    }
    seen += &secured.log();
    for expected in [
        "created User:shop",
        "Allow Pub on Topic:T",
        "UPDATE_AND_CREATE_TOPIC for Topic:T",
        "to access Topic:Payroll",
        r#""authenticationEnabled":"true""#,
        "authorizationEnabled=true",
    ] {
        assert!(seen.contains(expected), "{expected}: {}", secured.log());
    }
    assert!(!seen.contains("-secret"), "{seen}");
}

#[test]
fn a_flood_of_refused_requests_does_not_flood_the_log() {
    let secured = Secured::start("");
    let mut stranger = secured.broker.connect();
    for _ in 0..100 {
        let mut scanner = secured.broker.connect();
        scanner.write(b"GET / HTTP/1.1");
        assert!(scanner.try_receive().is_none());
        assert_refused(&stranger.send("T", 0, b"x", ""), "not signed");
    }
    assert_eq!(secured.log().lines().count(), 20, "{}", secured.log());
}

#[test]
fn security_settings_do_not_change_over_the_network() {
    let mut secured = Secured::start("");
    for key in SecurityConfig::keys() {
        assert_ne!(
            secured.root.call(UPDATE_BROKER_CONFIG, &[], format!("{key}=false").as_bytes()).code,
            SUCCESS,
            "{key}"
        );
    }
}

#[test]
fn a_whitelisted_request_is_not_believed_its_user_name() {
    let secured = Secured::start("authenticationWhitelist=26,28\nauthorizationWhitelist=28");
    assert_succeeds(&secured.broker.connect().call(GET_BROKER_RUNTIME_INFO, &[], &[]));
    assert_refused(
        &signed(&secured.broker, "root", "guess").call(GET_BROKER_CONFIG, &[], &[]),
        "authentication failed",
    );
}

#[test]
fn a_request_that_is_passed_on_to_a_consumer_loses_the_administrators_signature() {
    let mut secured = Secured::start("");
    let mut consumer = secured.user("shop", &["Sub *"]);
    assert_succeeds(&consumer.heartbeat("c1", "CG", "T"));
    let request = secured.root.frame(GET_CONSUMER_RUNNING_INFO, &[("consumerGroup", "CG"), ("clientId", "c1")], &[]);
    secured.root.write(&request);
    let passed =
        std::iter::repeat_with(|| consumer.receive()).find(|frame| frame.code == GET_CONSUMER_RUNNING_INFO).unwrap();
    assert_eq!(passed.ext.iter().map(|(key, _)| key).collect::<Vec<_>>(), ["consumerGroup", "clientId"]);
}
