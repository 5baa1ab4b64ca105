//! A name server over plain sockets.
#![allow(clippy::unwrap_used, reason = "a test that cannot go on fails")]

mod controller;
mod departures;
#[path = "../../../testkit/shared/ports.rs"]
mod ports;
mod protection;
mod tunnels;

use std::io::{Read, Write};
use std::net::TcpStream;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::{Duration, Instant};

use rocketmq_codec::body::{
    ClusterInfo, DataVersion, RegisterBrokerBody, TopicConfig, TopicConfigSerializeWrapper, TopicList, TopicRouteData,
};
use rocketmq_codec::message::body_crc;
use rocketmq_codec::{
    Command, FrameWriter, Head, MAX_FRAME_BYTES, SerializeType, Signer, frame_length, json, language_code,
    request_code, response_code,
};
use rocketmq_env::{Clock, VirtualClock};
use rocketmq_namesrv::{NameServer, NameServerConfig};
use rocketmq_remoting::EventLoops;

const BROKER: [(&str, &str); 5] = [
    ("brokerName", "broker-a"),
    ("brokerAddr", "10.0.0.1:10911"),
    ("clusterName", "C"),
    ("haServerAddr", "10.0.0.1:10912"),
    ("brokerId", "0"),
];

struct Fixture {
    server: NameServer,
    clock: Arc<VirtualClock>,
    _loops: Arc<EventLoops>,
}

fn start() -> Fixture {
    start_in(None)
}

fn start_in(directory: Option<PathBuf>) -> Fixture {
    start_with(NameServerConfig { directory, ..NameServerConfig::default() })
}

fn start_with(config: NameServerConfig) -> Fixture {
    let loops = EventLoops::new(1, "test-loop").unwrap();
    let clock = Arc::new(VirtualClock::new(1_700_000_000_000));
    let config = NameServerConfig { listen: ([127, 0, 0, 1], 0).into(), ..config };
    let server = NameServer::start(config, &loops, clock.clone() as Arc<dyn Clock>).unwrap();
    Fixture { server, clock, _loops: loops }
}

struct Answer {
    code: i32,
    language: u8,
    remark: String,
    ext: Vec<(String, String)>,
    body: Vec<u8>,
}

struct Peer {
    stream: TcpStream,
    version: i32,
    signer: Option<Signer>,
    serialize_type: SerializeType,
}

impl Peer {
    fn connect(fixture: &Fixture) -> Self {
        Self::to(&fixture.server)
    }

    fn to(server: &NameServer) -> Self {
        let stream = TcpStream::connect(server.local_addr()).unwrap();
        stream.set_read_timeout(Some(Duration::from_secs(20))).unwrap();
        Self { stream, version: 513, signer: None, serialize_type: SerializeType::Json }
    }

    fn call(&mut self, code: i32, fields: &[(&str, &str)], body: &[u8]) -> Answer {
        let head = Head { version: self.version, ..Head::request(code, 7) };
        self.write(head, fields, body);
        let bytes = self.read();
        let command = Command::decode(&bytes).unwrap();
        assert_eq!((command.opaque, command.flag, command.serialize_type), (7, 1, self.serialize_type));
        Answer {
            code: command.code,
            language: command.language,
            remark: command.remark.as_deref().unwrap_or_default().to_owned(),
            ext: command.ext.iter().map(|(key, value)| (key.to_owned(), value.to_owned())).collect(),
            body: command.body.to_vec(),
        }
    }

    fn write(&mut self, head: Head<'_>, fields: &[(&str, &str)], body: &[u8]) {
        let mut out = Vec::new();
        let mut frame = FrameWriter::begin(&mut out, self.serialize_type, head);
        if let Some(signer) = &self.signer {
            frame.sign_with(signer);
        }
        for (key, value) in fields {
            frame.ext_str(key, value);
        }
        frame.begin_body().extend_from_slice(body);
        frame.finish().unwrap();
        self.stream.write_all(&out).unwrap();
    }

    fn read(&mut self) -> Vec<u8> {
        let mut bytes = vec![0; 4];
        self.stream.read_exact(&mut bytes).unwrap();
        let total = frame_length(&bytes, MAX_FRAME_BYTES).unwrap().unwrap();
        bytes.resize(total, 0);
        self.stream.read_exact(&mut bytes[4..]).unwrap();
        bytes
    }

    fn register(&mut self, topics: &[&str], counter: i64) -> Answer {
        let body = body(topics, counter);
        let crc = body_crc(&body).to_string();
        let mut fields = BROKER.to_vec();
        fields.push(("bodyCrc32", &crc));
        self.call(request_code::REGISTER_BROKER, &fields, &body)
    }

    fn route(&mut self, topic: &str) -> Answer {
        self.call(request_code::GET_ROUTEINFO_BY_TOPIC, &[("topic", topic)], &[])
    }

    fn topics(&mut self) -> Vec<String> {
        let answer = self.call(request_code::GET_ALL_TOPIC_LIST_FROM_NAMESERVER, &[], &[]);
        json::from_slice::<TopicList>(&answer.body).unwrap().topic_list.into_iter().collect()
    }
}

fn body(topics: &[&str], counter: i64) -> Vec<u8> {
    let topic_config_table = topics
        .iter()
        .map(|name| ((*name).to_owned(), TopicConfig { topic_name: (*name).to_owned(), ..TopicConfig::default() }))
        .collect();
    json::to_vec(&RegisterBrokerBody {
        filter_server_list: Vec::new(),
        topic_config_serialize_wrapper: TopicConfigSerializeWrapper {
            data_version: DataVersion { counter, state_version: 0, timestamp: 1 },
            topic_config_table,
            ..TopicConfigSerializeWrapper::default()
        },
    })
}

fn until(what: &str, mut condition: impl FnMut() -> bool) {
    let began = Instant::now();
    while !condition() {
        assert!(began.elapsed() < Duration::from_secs(20), "never happened: {what}");
        std::thread::sleep(Duration::from_millis(2));
    }
}

#[test]
fn the_route_of_a_registered_topic_is_found_in_both_encodings() {
    let fixture = start();
    let mut broker = Peer::connect(&fixture);
    assert_eq!(broker.register(&["T", "U"], 1).code, response_code::SUCCESS);
    let mut client = Peer::connect(&fixture);
    for encoding in [SerializeType::Json, SerializeType::RocketMq] {
        client.serialize_type = encoding;
        let answer = client.route("T");
        assert_eq!(answer.code, response_code::SUCCESS);
        let route: TopicRouteData = json::from_slice(&answer.body).unwrap();
        assert_eq!(route.broker_datas[0].broker_addrs[&0], "10.0.0.1:10911");
        assert_eq!((route.queue_datas[0].write_queue_nums, route.queue_datas[0].perm), (16, 6));
    }
    let unknown = client.route("None");
    assert_eq!(unknown.code, response_code::TOPIC_NOT_EXIST);
    let remark = "No topic route info in name server for the topic: None\nSee https://rocketmq.apache.org/docs/faq/ \
                  for further details.";
    assert_eq!(unknown.remark, remark);
}

#[test]
fn a_client_that_wants_to_hears_of_a_topic_when_it_appears() {
    let fixture = start();
    let (mut waiting, mut other) = (Peer::connect(&fixture), Peer::connect(&fixture));
    let asked = [("topic", "T"), ("tellWhenKnown", "true")];
    for _ in 0..2 {
        let unknown = waiting.call(request_code::GET_ROUTEINFO_BY_TOPIC, &asked, &[]);
        assert_eq!(unknown.code, response_code::TOPIC_NOT_EXIST);
    }
    assert_eq!(other.route("T").code, response_code::TOPIC_NOT_EXIST);
    let mut broker = Peer::connect(&fixture);
    broker.register(&["U", "V"], 1);
    broker.register(&["T"], 2);
    let bytes = waiting.read();
    let told = Command::decode(&bytes).unwrap();
    assert_eq!((told.code, told.flag), (request_code::GET_ROUTEINFO_BY_TOPIC, 2), "a oneway request");
    assert_eq!(told.ext.get("topic"), Some("T"));
    // `call` would find a request before its answer.
    for peer in [&mut waiting, &mut other] {
        assert_eq!(peer.route("T").code, response_code::SUCCESS, "told once, and nobody else");
    }
}

#[test]
fn a_client_that_has_stopped_asking_for_a_topic_is_not_notified() {
    let fixture = start();
    let (mut stopped, mut asking) = (Peer::connect(&fixture), Peer::connect(&fixture));
    let ask = |peer: &mut Peer| {
        let asked = [("topic", "T"), ("tellWhenKnown", "true")];
        assert_eq!(peer.call(request_code::GET_ROUTEINFO_BY_TOPIC, &asked, &[]).code, response_code::TOPIC_NOT_EXIST);
    };
    ask(&mut stopped);
    for _ in 0..11 {
        ask(&mut asking);
        // A connection without requests would be closed.
        stopped.topics();
        until("the scan sleeps", || fixture.clock.pending_timers() > 0);
        fixture.clock.advance(Duration::from_secs(60));
    }
    until("the scan sleeps", || fixture.clock.pending_timers() > 0);
    let mut broker = Peer::connect(&fixture);
    broker.register(&["U", "T"], 1);
    assert_eq!(Command::decode(&asking.read()).unwrap().ext.get("topic"), Some("T"));
    // `call` would find a request before its answer.
    assert_eq!(stopped.route("T").code, response_code::SUCCESS);
}

#[test]
fn only_new_clients_get_routes_in_strict_json() {
    let fixture = start();
    let mut peer = Peer::connect(&fixture);
    peer.register(&["T", "U"], 1);
    peer.version = 400;
    let old = String::from_utf8(peer.route("T").body).unwrap();
    assert!(old.contains(r#""brokerAddrs":{0:"10.0.0.1:10911"}"#), "{old}");
    let asked = [("topic", "T"), ("acceptStandardJsonOnly", "true")];
    let strict = peer.call(request_code::GET_ROUTEINFO_BY_TOPIC, &asked, &[]).body;
    peer.version = 401;
    assert_eq!(peer.route("T").body, strict);
    assert!(String::from_utf8(strict).unwrap().contains(r#""brokerAddrs":{"0":"10.0.0.1:10911"}"#));
}

#[test]
fn topics_are_taken_over_when_the_data_version_changes() {
    let fixture = start();
    let mut peer = Peer::connect(&fixture);
    peer.register(&["T", "U"], 1);
    peer.register(&["V"], 2);
    assert_eq!(peer.topics(), ["T", "U", "V"], "an increment adds");
    let asked = BROKER;
    let version = br#"{"counter":2,"stateVersion":0,"timestamp":1}"#;
    let same = peer.call(request_code::QUERY_DATA_VERSION, &asked, version);
    assert_eq!(same.ext, [("changed".to_owned(), "false".to_owned())]);
    let version = br#"{"counter":3,"stateVersion":0,"timestamp":1}"#;
    let newer = peer.call(request_code::QUERY_DATA_VERSION, &asked, version);
    assert_eq!(newer.ext, [("changed".to_owned(), "true".to_owned())]);
    assert_eq!(json::from_slice::<DataVersion>(&newer.body).unwrap().counter, 2);
}

#[test]
fn registrations_that_cannot_be_right_are_refused() {
    let fixture = start();
    let mut peer = Peer::connect(&fixture);
    let first = peer.register(&["T"], 1);
    assert_eq!((first.code, first.remark.as_str()), (response_code::SYSTEM_ERROR, "register broker failed"));
    let mut fields = BROKER.to_vec();
    fields.push(("bodyCrc32", "1"));
    let damaged = peer.call(request_code::REGISTER_BROKER, &fields, &body(&["T", "U"], 1));
    assert_eq!((damaged.code, damaged.remark.as_str()), (response_code::SYSTEM_ERROR, "crc32 not match"));
    assert!(peer.topics().is_empty());
}

#[test]
fn a_silent_broker_is_forgotten_after_two_minutes() {
    let fixture = start();
    let mut broker = Peer::connect(&fixture);
    broker.register(&["T", "U"], 1);
    let mut client = Peer::connect(&fixture);
    fixture.clock.advance(Duration::from_secs(119));
    assert_eq!(client.route("T").code, response_code::SUCCESS);
    until("the scan sleeps", || fixture.clock.pending_timers() > 0);
    fixture.clock.advance(Duration::from_secs(6));
    until("the broker is forgotten", || client.route("T").code == response_code::TOPIC_NOT_EXIST);
    assert!(client.topics().is_empty());
}

#[test]
fn a_broker_whose_connection_ends_is_forgotten_at_once() {
    let fixture = start();
    let mut broker = Peer::connect(&fixture);
    broker.register(&["T", "U"], 1);
    let mut client = Peer::connect(&fixture);
    assert_eq!(client.topics(), ["T", "U"]);
    drop(broker);
    until("the broker is forgotten", || client.topics().is_empty());
}

#[test]
fn a_broker_that_takes_leave_is_forgotten() {
    let fixture = start();
    let mut peer = Peer::connect(&fixture);
    peer.register(&["T", "U"], 1);
    let info = peer.call(request_code::GET_BROKER_CLUSTER_INFO, &[], &[]);
    let info: ClusterInfo = json::from_slice(&info.body).unwrap();
    assert!(info.cluster_addr_table["C"].contains("broker-a"));
    assert_eq!(peer.call(request_code::UNREGISTER_BROKER, &BROKER, &[]).code, response_code::SUCCESS);
    let info = peer.call(request_code::GET_BROKER_CLUSTER_INFO, &[], &[]);
    let only_absent = ClusterInfo { absent_masters: vec!["broker-a".to_owned()], ..ClusterInfo::default() };
    assert_eq!(json::from_slice::<ClusterInfo>(&info.body).unwrap(), only_absent);
}

#[test]
fn the_right_to_write_is_taken_from_a_broker_and_given_back() {
    let fixture = start();
    let mut peer = Peer::connect(&fixture);
    peer.register(&["T", "U"], 1);
    let mut perm = |code, count: &str| {
        let answer = peer.call(code, &[("brokerName", "broker-a")], &[]);
        assert_eq!(answer.ext[0].1, count);
        json::from_slice::<TopicRouteData>(&peer.route("T").body).unwrap().queue_datas[0].perm
    };
    assert_eq!(perm(request_code::WIPE_WRITE_PERM_OF_BROKER, "2"), 4);
    assert_eq!(perm(request_code::ADD_WRITE_PERM_OF_BROKER, "2"), 6);
}

#[test]
fn topics_are_listed_by_cluster_and_deleted() {
    let fixture = start();
    let mut peer = Peer::connect(&fixture);
    peer.register(&["T", "U"], 1);
    let mut listed = |cluster: &str| {
        let answer = peer.call(request_code::GET_TOPICS_BY_CLUSTER, &[("cluster", cluster)], &[]);
        json::from_slice::<TopicList>(&answer.body).unwrap().topic_list.len()
    };
    assert_eq!((listed("C"), listed("D")), (2, 0));
    peer.call(request_code::DELETE_TOPIC_IN_NAMESRV, &[("topic", "T"), ("clusterName", "D")], &[]);
    assert_eq!(peer.topics(), ["T", "U"]);
    peer.call(request_code::DELETE_TOPIC_IN_NAMESRV, &[("topic", "T"), ("clusterName", "C")], &[]);
    assert_eq!(peer.topics(), ["U"]);
    let system = peer.call(request_code::GET_SYSTEM_TOPIC_LIST_FROM_NS, &[], &[]);
    let system: TopicList = json::from_slice(&system.body).unwrap();
    assert!(system.topic_list.iter().eq(["C", "broker-a"]));
    assert_eq!(system.broker_addr.as_deref(), Some("10.0.0.1:10911"));
}

#[test]
fn a_request_needs_no_field_that_apaches_name_server_does_without() {
    let fixture = start();
    let mut peer = Peer::connect(&fixture);
    let broker = [("brokerName", "broker-a"), ("brokerAddr", "10.0.0.1:10911"), ("clusterName", "C")];
    let mut registration = broker.to_vec();
    registration.push(("brokerId", "0"));
    let topics = body(&["T", "U"], 1);
    let requests = [
        (request_code::REGISTER_BROKER, registration.as_slice(), topics.as_slice()),
        (request_code::QUERY_DATA_VERSION, &broker[1..], b""),
        (request_code::BROKER_HEARTBEAT, &broker[1..], b""),
        (request_code::GET_ROUTEINFO_BY_TOPIC, &[("topic", "T")], b""),
        (request_code::REGISTER_TOPIC_IN_NAMESRV, &[("topic", "T")], b""),
        (request_code::DELETE_TOPIC_IN_NAMESRV, &[("topic", "T")], b""),
        (request_code::UNREGISTER_BROKER, &broker, b""),
    ];
    for (code, fields, body) in requests {
        let answer = peer.call(code, fields, body);
        assert_eq!(answer.code, response_code::SUCCESS, "{code}: {}", answer.remark);
        assert_eq!(answer.language, language_code::JAVA, "which every client knows");
        for (missing, _) in fields {
            let rest: Vec<_> = fields.iter().filter(|(name, _)| name != missing).copied().collect();
            let refused = peer.call(code, &rest, body);
            assert_eq!(refused.code, response_code::SYSTEM_ERROR, "{code} without {missing}");
            assert!(refused.remark.contains(&format!("<{missing}>")), "{}", refused.remark);
        }
    }
}

#[test]
fn topics_that_come_without_a_version_are_taken_over() {
    let fixture = start();
    let mut peer = Peer::connect(&fixture);
    for queue_nums in [3, 4] {
        fixture.clock.advance(Duration::from_millis(1));
        let topic = |name| format!(r#""{name}":{{"topicName":"{name}","writeQueueNums":{queue_nums}}}"#);
        let topics = [topic("T"), topic("U")].join(",");
        let body = format!(r#"{{"topicConfigSerializeWrapper":{{"topicConfigTable":{{{topics}}}}}}}"#);
        peer.call(request_code::REGISTER_BROKER, &BROKER, body.as_bytes());
        let route: TopicRouteData = json::from_slice(&peer.route("T").body).unwrap();
        assert_eq!(route.queue_datas[0].write_queue_nums, queue_nums);
    }
}

#[test]
fn an_unknown_request_code_is_answered_with_apaches_remark() {
    let fixture = start();
    let answer = Peer::connect(&fixture).call(9999, &[], &[]);
    assert_eq!(answer.code, response_code::REQUEST_CODE_NOT_SUPPORTED);
    assert_eq!(answer.remark, " request type 9999 not supported");
}

#[test]
fn a_frame_that_is_a_response_itself_is_not_answered() {
    let fixture = start();
    let mut peer = Peer::connect(&fixture);
    // `call` would find an answer to it before its own, which has another opaque.
    peer.write(Head::response(request_code::GET_BROKER_CLUSTER_INFO, 6), &[], &[]);
    assert_eq!(peer.call(request_code::GET_BROKER_CLUSTER_INFO, &[], &[]).code, response_code::SUCCESS);
}

#[test]
fn what_administrators_put_outlives_the_name_server_and_reaches_brokers_and_clients() {
    let directory = tempfile::tempdir().unwrap();
    let config = [("namespace", "ORDER_TOPIC_CONFIG"), ("key", "T"), ("value", "broker-a:2")];
    {
        let fixture = start_in(Some(directory.path().to_owned()));
        let mut peer = Peer::connect(&fixture);
        assert_eq!(peer.call(request_code::PUT_KV_CONFIG, &config, &[]).code, response_code::SUCCESS);
        let updated = peer.call(request_code::UPDATE_NAMESRV_CONFIG, &[], b"orderMessageEnable=true\n");
        assert_eq!(updated.code, response_code::SUCCESS, "{}", updated.remark);
    }
    let fixture = start_in(Some(directory.path().to_owned()));
    let mut peer = Peer::connect(&fixture);
    let value = peer.call(request_code::GET_KV_CONFIG, &config[..2], &[]);
    assert_eq!(value.ext, [("value".to_owned(), "broker-a:2".to_owned())]);
    assert_eq!(peer.register(&["T", "U"], 1).body, br#"{"table":{"T":"broker-a:2"}}"#);
    let route: TopicRouteData = json::from_slice(&peer.route("T").body).unwrap();
    assert_eq!(route.order_topic_conf.as_deref(), Some("broker-a:2"));
    peer.call(request_code::DELETE_KV_CONFIG, &config[..2], &[]);
    assert_eq!(peer.call(request_code::GET_KV_CONFIG, &config[..2], &[]).code, response_code::QUERY_NOT_FOUND);
}

#[test]
fn a_broker_that_tells_all_its_topics_has_no_others() {
    let fixture = start();
    let mut peer = Peer::connect(&fixture);
    peer.register(&["T", "U"], 1);
    // As Apache's brokers do, which leave out what has not changed.
    peer.register(&["V"], 2);
    assert_eq!(peer.topics(), ["T", "U", "V"]);
    let fields = [&BROKER[..], &[("allTopics", "true")]].concat();
    peer.call(request_code::REGISTER_BROKER, &fields, &body(&["U", "V"], 3));
    assert_eq!(peer.topics(), ["U", "V"]);
}

#[test]
fn a_removal_of_topics_is_confirmed_only_to_a_broker_that_was_registered() {
    let fixture = start();
    let mut peer = Peer::connect(&fixture);
    let fields = [&BROKER[..], &[("removedTopics", "T,U")]].concat();
    let is_confirmed = |ext: &[(String, String)]| ext.iter().any(|(name, _)| name == "topicsRemoved");
    assert!(!is_confirmed(&peer.call(request_code::REGISTER_BROKER, &fields, &body(&["T", "U", "V"], 1)).ext));
    assert!(is_confirmed(&peer.call(request_code::REGISTER_BROKER, &fields, &body(&["U"], 2)).ext));
    assert_eq!(peer.topics(), ["U", "V"]);
}
