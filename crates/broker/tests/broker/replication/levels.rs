//! Peers that announce no level. The test plays them, with the fields that their releases send.

use std::net::TcpListener;
use std::thread;

use rocketmq_codec::response_code::SYSTEM_ERROR;

use super::failover::pair;
use super::*;

const STEPS: &str = "Upgrade every node to 0.6.0 first, or stop all nodes";

/// A server that gives every request the same response. Returns its address, and the `part` of each request so far.
fn play(fields: &'static [(&str, &str)], body: Value) -> (String, Arc<Mutex<Vec<String>>>) {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let (address, parts) = (listener.local_addr().unwrap().to_string(), Arc::<Mutex<Vec<String>>>::default());
    let asked = Arc::clone(&parts);
    thread::spawn(move || {
        for mut peer in listener.incoming().map_while(Result::ok).map(Peer::over) {
            let (asked, body) = (Arc::clone(&asked), body.to_string());
            peer.stream.set_read_timeout(None).unwrap();
            thread::spawn(move || {
                while let Some(request) = peer.try_receive() {
                    asked.lock().push(request.optional("part").unwrap_or_default().to_owned());
                    peer.answer(&request, SUCCESS, fields, body.as_bytes());
                }
            });
        }
    });
    (address, parts)
}

#[test]
fn a_slave_takes_nothing_from_a_master_of_0_5_0_and_follows_it_once_it_is_upgraded() {
    const OF_0_5_0: &[(&str, &str)] = &[
        ("masterHaAddress", "127.0.0.1:0"),
        ("tablesVersion", "1"),
        ("hasChangeLog", "true"),
        ("cluster", ""),
        ("group", "b"),
        ("epoch", "2"),
        ("digest", "of other users"),
    ];
    let (controller, a, b) = pair("");
    assert_eq!(a.send("kept"), SUCCESS);
    b.until_has(&["kept"]);
    let (disk, end) = (a.stop(), b.end());
    let (older, parts) = play(OF_0_5_0, Value::Null);
    {
        let mut state = controller.0.lock();
        state.addresses.insert(1, older);
        state.elect(1);
    }
    b.until_says(STEPS);
    assert!(b.call(GET_BROKER_READINESS, &[]).field("reason").contains(STEPS));
    assert!(parts.lock().iter().all(|part| ["address", "mastersDigest"].contains(&&**part)), "{parts:?}");
    assert_eq!((b.end(), b.bodies()), (end, vec!["kept".to_owned()]));

    let a = controller.start(1, disk, "");
    controller.elect(1, &a);
    controller.until_in_sync(&[1, 2]);
    assert_eq!(a.send("later"), SUCCESS);
    b.until_has(&["kept", "later"]);
}

#[test]
fn a_master_refuses_a_slave_of_0_5_0_and_tells_one_of_0_6_0_what_that_reads() {
    let group = Group::new();
    let master = group.start("brokerRole=ASYNC_MASTER");
    let connect = |id: &str, version: &str| {
        let (address, _) = play(&[], json!({ "table": { "packageVersion": version } }));
        let fields = [
            ("brokerName", "b"),
            ("clusterName", "DefaultCluster"),
            ("brokerAddr", &address),
            ("haServerAddr", &address),
            ("brokerId", id),
            ("compressed", "false"),
        ];
        let mut registration = Peer::connect(group.0.local_addr());
        assert_eq!(registration.call(REGISTER_BROKER, &fields, &[]).code, SUCCESS);
        master.call(EXCHANGE_BROKER_HA_INFO, &[("brokerId", id), ("part", "address")])
    };
    let refusal = connect("1", "0.1.0");
    assert!(refusal.code == SYSTEM_ERROR && refusal.remark.contains(STEPS), "{refusal:?}");
    let info = connect("2", "0.6.0");
    for name in ["hasChangeLog", "hasArchive", "acceptsForwarded", "keepsClusterState"] {
        assert_eq!(info.field(name), "true");
    }
    assert!(info.optional("tablesVersion").is_some());
    master.until_says(STEPS);
}

#[test]
fn a_lite_group_takes_limits_only_once_every_replica_would_enforce_them() {
    let (_controller, master, _slave) = pair("");
    let announce = |level| {
        let fields = [("brokerId", "2"), ("part", "address"), ("protocolLevel", level)];
        assert_eq!(master.call(EXCHANGE_BROKER_HA_INFO, &fields).code, SUCCESS);
    };
    let limit = || master.peer().change_attributes(&[("+limit.inflight", "1")]);
    assert_eq!(master.peer().change_attributes(&[("+lite.bind.topic", "T")]).code, SUCCESS);
    announce("7");
    let refusal = limit();
    assert!(refusal.remark.contains("replica 2 runs an earlier release"), "{refusal:?}");
    announce("8");
    assert_eq!(limit().code, SUCCESS);
}

#[test]
fn a_retry_topic_is_popped_without_order_only_once_every_replica_would_revive_into_it() {
    let (_controller, master, _slave) = pair("");
    let mut peer = master.peer();
    let mut is_in_order_beside = |level, topic, group| {
        let announcement = [("brokerId", "2"), ("part", "address"), ("protocolLevel", level)];
        assert_eq!(master.call(EXCHANGE_BROKER_HA_INFO, &announcement).code, SUCCESS);
        assert_eq!(peer.send(topic, 0, b"replay", "").code, SUCCESS);
        let fields = [("consumerGroup", group), ("topic", topic), ("order", "true"), ("anyOrder", "true")];
        let popped = peer.call(POP_MESSAGE, &crate::pop::client::pop_fields(&fields), &[]);
        assert_eq!(popped.code, SUCCESS, "{popped:?}");
        popped.field("reviveQid") == "999"
    };
    assert!(is_in_order_beside("8", "%RETRY%A", "A"));
    assert!(!is_in_order_beside("9", "%RETRY%B", "B"));
}
