//! What a route says about a master that has just left.

use super::*;

/// Registers `broker-b` with the topics `T` and `U`, as a master or as its slave.
fn register_b(peer: &mut Peer, id: &str) {
    let (address, body) = (format!("10.0.0.2:1091{id}"), body(&["T", "U"], 1));
    let crc = body_crc(&body).to_string();
    let own = [("brokerName", "broker-b"), ("brokerAddr", &address), ("brokerId", id), ("bodyCrc32", &crc)];
    let fields = [&own[..], &BROKER[2..4]].concat();
    assert_eq!(peer.call(request_code::REGISTER_BROKER, &fields, &body).code, response_code::SUCCESS);
}

/// The name, the write queues and the seconds of absence of each.
fn absent(peer: &mut Peer, topic: &str) -> Vec<(String, i32, u64)> {
    let route: TopicRouteData = json::from_slice(&peer.route(topic).body).unwrap();
    let masters = route.absent_masters.into_iter();
    masters.map(|it| (it.queue_data.broker_name, it.queue_data.write_queue_nums, it.absent_ms / 1000)).collect()
}

/// The connection of `broker-a`, after `broker-b` has lost its own.
fn after_b_has_left(fixture: &Fixture) -> Peer {
    let (mut a, mut b) = (Peer::connect(fixture), Peer::connect(fixture));
    a.register(&["T", "U", "OnlyA"], 1);
    register_b(&mut b, "0");
    assert!(!String::from_utf8(a.route("T").body).unwrap().contains("absent"));
    drop(b);
    until("the route reports it", || !absent(&mut a, "T").is_empty());
    a
}

#[test]
fn a_master_that_has_left_is_named_in_the_routes_of_its_topics_for_ten_minutes() {
    let fixture = start();
    let mut a = after_b_has_left(&fixture);
    let route: TopicRouteData = json::from_slice(&a.route("T").body).unwrap();
    assert_eq!((route.broker_datas.len(), route.queue_datas.len()), (1, 1), "Apache's clients see no change");
    assert_eq!(absent(&mut a, "OnlyA"), []);
    for minutes in 0..10 {
        assert_eq!(absent(&mut a, "U"), [("broker-b".to_owned(), 16, minutes * 60)]);
        fixture.clock.advance(Duration::from_secs(60));
        a.register(&["T", "U", "OnlyA"], 1);
    }
    assert_eq!(absent(&mut a, "U"), []);
}

#[test]
fn it_is_absent_until_it_returns_as_the_master() {
    let fixture = start();
    let mut a = after_b_has_left(&fixture);
    let (mut slave, mut master) = (Peer::connect(&fixture), Peer::connect(&fixture));
    register_b(&mut slave, "1");
    assert_eq!(absent(&mut a, "T").len(), 1);
    register_b(&mut master, "0");
    assert_eq!(absent(&mut a, "T"), []);
}

#[test]
fn it_has_no_part_in_a_topic_that_is_deleted_and_made_again() {
    let fixture = start();
    let mut a = after_b_has_left(&fixture);
    a.call(request_code::DELETE_TOPIC_IN_NAMESRV, &[("topic", "T"), ("clusterName", "C")], &[]);
    a.call(request_code::DELETE_TOPIC_IN_NAMESRV, &[("topic", "U"), ("clusterName", "Other")], &[]);
    a.register(&["T", "U"], 2);
    assert_eq!((absent(&mut a, "T").len(), absent(&mut a, "U").len()), (0, 1));
    let info: ClusterInfo = json::from_slice(&a.call(request_code::GET_BROKER_CLUSTER_INFO, &[], &[]).body).unwrap();
    assert_eq!(
        info.absent_masters,
        ["broker-b"],
        "by this a client knows that the name server has not just forgotten it"
    );
}

/// The name of each departed master, whether it lacks `topic`, and whether it is retired.
fn departed(peer: &mut Peer, topic: &str) -> Vec<(String, bool, bool)> {
    let response =
        peer.call(request_code::GET_BROKER_CLUSTER_INFO, &[("withDepartures", "true"), ("topic", topic)], &[]);
    let info: ClusterInfo = json::from_slice(&response.body).unwrap();
    info.departed_masters.into_iter().map(|it| (it.broker_name, it.lacks_topic, it.is_retired)).collect()
}

#[test]
fn it_is_listed_as_departed_for_as_long_as_it_stays_away() {
    let fixture = start();
    let mut a = after_b_has_left(&fixture);
    for _ in 0..60 {
        fixture.clock.advance(Duration::from_secs(60));
        a.register(&["T", "U", "OnlyA"], 1);
    }
    assert_eq!(departed(&mut a, "T"), [("broker-b".to_owned(), false, false)]);
    assert_eq!(departed(&mut a, "OnlyA"), [("broker-b".to_owned(), true, false)]);
    let mut b = Peer::connect(&fixture);
    register_b(&mut b, "0");
    assert_eq!(departed(&mut a, "T"), []);
}

#[test]
fn a_retired_master_that_returns_counts_again() {
    let fixture = start();
    let mut a = after_b_has_left(&fixture);
    a.call(request_code::RETIRE_BROKER, &[("brokerName", "broker-b")], &[]);
    assert_eq!(departed(&mut a, "T"), [("broker-b".to_owned(), false, true)]);
    let mut b = Peer::connect(&fixture);
    register_b(&mut b, "0");
    drop(b);
    until("it has left again", || departed(&mut a, "T") == [("broker-b".to_owned(), false, false)]);
}
