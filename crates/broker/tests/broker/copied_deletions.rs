//! What a replica group does with a change that it learns of late. Two brokers run apart, and then in one node.

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use rocketmq_broker::{Broker, EventSink, Placement};
use rocketmq_codec::request_code::{
    DELETE_TOPIC_IN_BROKER, GET_MAX_OFFSET, GET_MIN_OFFSET, GET_ROUTEINFO_BY_TOPIC, GET_TOPIC_CONFIG,
};
use rocketmq_env::{Clock, Clocks, OsFs, SystemClock, VirtualClock};
use rocketmq_namesrv::{NameServer, NameServerConfig};
use rocketmq_remoting::EventLoops;
use serde_json::Value;
use tempfile::TempDir;

use crate::support::{Peer, block_on, config, parse, until};

const GROUPS: [&str; 2] = ["a", "b"];
/// Longer than a deletion is remembered, once all groups have it.
const EIGHT_DAYS: Duration = Duration::from_secs(8 * 24 * 3_600);
const TICK: Duration = Duration::from_millis(100);

struct Scene {
    directory: TempDir,
    clock: Arc<VirtualClock>,
    events: Arc<Mutex<Vec<String>>>,
    name_server: NameServer,
    loops: Arc<EventLoops>,
}

impl Scene {
    fn new() -> Self {
        let (loops, real_time) = (EventLoops::new(2, "test-loop").unwrap(), Arc::new(SystemClock::new()));
        let clock = Arc::new(VirtualClock::new(real_time.now_ms()));
        let config = NameServerConfig { listen: SocketAddr::from(([127, 0, 0, 1], 0)), ..Default::default() };
        let name_server = NameServer::start(config, &loops, real_time).unwrap();
        Self { directory: TempDir::new().unwrap(), clock, events: Arc::default(), name_server, loops }
    }

    fn start(&self, name: &str, first: Option<&Broker>) -> Broker {
        let mut config = config(&self.directory.path().join(name));
        config.broker_name = name.to_owned();
        config.namesrv_addrs = vec![self.name_server.local_addr().to_string()];
        config.placement = Placement { groups: GROUPS.map(str::to_owned).into(), ..Placement::default() };
        let events = Arc::clone(&self.events);
        config.events = EventSink::new(move |event| events.lock().push(event.to_string()));
        let clocks = Clocks { messages: self.clock.clone(), connections: Arc::new(SystemClock::new()) };
        let broker = Broker::start_beside(first, config, &self.loops, Arc::new(OsFs), clocks).unwrap();
        block_on(broker.registered());
        broker
    }

    /// The names in the route of a topic, sorted and joined.
    fn brokers_with(&self, topic: &str) -> String {
        let route = Peer::connect(self.name_server.local_addr()).call(GET_ROUTEINFO_BY_TOPIC, &[("topic", topic)], &[]);
        let route: Value = if route.code == 0 { parse(&route.body) } else { Value::Null };
        let has =
            |name: &&str| route["queueDatas"].as_array().into_iter().flatten().any(|it| it["brokerName"] == *name);
        GROUPS.into_iter().filter(has).collect()
    }

    fn saved_versions(&self, name: &str) -> String {
        std::fs::read_to_string(self.directory.path().join(name).join("config/versions.json")).unwrap_or_default()
    }
}

fn message_count(broker: &mut Peer, topic: &str) -> i64 {
    let mut offset = |code, queue: i32| {
        broker.call(code, &[("topic", topic), ("queueId", &queue.to_string())], &[]).number("offset")
    };
    (0..8).map(|queue| offset(GET_MAX_OFFSET, queue) - offset(GET_MIN_OFFSET, queue)).sum()
}

#[test]
fn a_late_deletion_stays_and_spares_only_the_messages_of_a_topic_that_was_created_again() {
    let scene = Scene::new();
    let (first, apart) = (scene.start("a", None), scene.start("b", None));
    let [mut a, mut b] = [&first, &apart].map(|broker| Peer::connect(broker.local_addr()));
    let delete = |broker: &mut Peer, topic| broker.call(DELETE_TOPIC_IN_BROKER, &[("topic", topic)], &[]).code;
    let send = |broker: &mut Peer, topic, queue| assert_eq!(broker.send(topic, queue, b"x", "").code, 0);
    for topic in ["LongAgo", "Idle", "InFlight", "Used", "Recreated", "Shrunk"] {
        assert_eq!([&mut a, &mut b].map(|broker| broker.update_topic(topic, "8", "8").code), [0, 0]);
    }
    send(&mut b, "LongAgo", 0);
    assert_eq!(delete(&mut a, "LongAgo"), 0);
    scene.clock.advance(EIGHT_DAYS);

    send(&mut b, "Idle", 0);
    send(&mut b, "Shrunk", 7);
    assert_eq!(["Idle", "InFlight", "Used", "Recreated"].map(|topic| delete(&mut a, topic)), [0; 4]);
    assert_eq!([a.update_topic("Recreated", "8", "8").code, a.update_topic("Shrunk", "2", "1").code], [0, 0]);
    scene.clock.advance(Duration::from_secs(1));
    send(&mut b, "InFlight", 0);
    send(&mut b, "Recreated", 0);
    scene.clock.advance(Duration::from_secs(3));
    send(&mut b, "Used", 0);

    block_on(apart.shutdown()).unwrap();
    drop(apart);
    let beside = scene.start("b", Some(&first));
    until("both have the same topics", || {
        scene.clock.advance(TICK);
        let are_deleted = ["LongAgo", "Idle", "InFlight", "Used"].iter().all(|it| scene.brokers_with(it).is_empty());
        are_deleted && scene.brokers_with("Recreated") == "ab"
    });
    let mut b = Peer::connect(beside.local_addr());
    for topic in ["Recreated", "Shrunk"] {
        assert_eq!([message_count(&mut a, topic), message_count(&mut b, topic)], [0, 1], "{topic}");
    }
    until("the second group writes to one queue, and still reads all", || {
        let shrunk: Value = parse(&b.call(GET_TOPIC_CONFIG, &[("topic", "Shrunk")], &[]).body);
        shrunk["readQueueNums"] == 8 && shrunk["writeQueueNums"] == 1
    });
    let reports = scene.events.lock().iter().filter(|line| line.contains("was deleted on another broker")).count();
    assert_eq!(reports, 1);

    scene.clock.advance(EIGHT_DAYS);
    until("both forget the deletions that both have, although no table changes", || {
        scene.clock.advance(TICK);
        GROUPS.map(|name| scene.saved_versions(name)).iter().all(|text| {
            text.contains("Recreated") && !["LongAgo", "Idle", "InFlight", "Used"].iter().any(|it| text.contains(it))
        })
    });
}
