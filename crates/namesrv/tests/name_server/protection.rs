//! Credentials and limits.

use rocketmq_auth::SecurityConfig;

use super::*;

#[test]
fn with_credentials_everything_but_lookups_needs_them() {
    let security =
        SecurityConfig::parse(r#"namesrvCredentials={"accessKey":"brokers","secretKey":"right"}"#, &mut Vec::new());
    let fixture = start_with(NameServerConfig { security: security.unwrap(), ..NameServerConfig::default() });
    let connect = |secret: Option<&str>| Peer {
        signer: secret.map(|secret| Signer::new("brokers", secret, None)),
        ..Peer::connect(&fixture)
    };
    let mut broker = connect(Some("right"));
    assert_eq!(broker.register(&["A", "B"], 1).code, response_code::SUCCESS);
    let fields = [BROKER.as_slice(), &[("topic", "A")]].concat();
    for mut stranger in [connect(None), connect(Some("wrong"))] {
        let known = (0..4_000).filter(|code| request_code::name(*code).is_some());
        let open: Vec<_> =
            known.filter(|code| stranger.call(*code, &fields, &[]).code != response_code::NO_PERMISSION).collect();
        assert_eq!(open, [101, 105, 106, 206, 219, 224, 304, 311, 312, 313, 901, 1004, 1005, 1006]);
        assert_eq!(stranger.topics(), ["A", "B"]);
    }
    let mut client = connect(None);
    client.route("A");
    fixture.clock.advance(Duration::from_secs(60));
    assert_eq!(client.route("A").code, response_code::SUCCESS, "a client that only looks up routes stays connected");
}

#[test]
fn routes_are_served_while_a_large_registration_is_decoded() {
    let fixture = start();
    let mut broker = Peer::connect(&fixture);
    broker.register(&["A", "B"], 1);
    for (count, expected) in [(200_001, response_code::INVALID_PARAMETER), (100_000, response_code::SUCCESS)] {
        let topics: Vec<_> = (0..count).map(|n| format!(r#""t{n}":{{"topicName":"t{n}"}}"#)).collect();
        let body = format!(r#"{{"topicConfigSerializeWrapper":{{"topicConfigTable":{{{}}}}}}}"#, topics.join(","));
        broker.write(Head::request(request_code::REGISTER_BROKER, 8), &BROKER, body.as_bytes());
        // Fails if the registration's response comes first.
        assert_eq!(broker.route("A").code, response_code::SUCCESS);
        assert_eq!(Command::decode(&broker.read()).unwrap().code, expected);
    }
    assert_eq!(broker.topics().len(), 100_002);
}

#[test]
fn requests_beyond_a_limit_are_refused_with_the_limit() {
    let fixture = start();
    let mut peer = Peer::connect(&fixture);
    let mut register = |name: &str| {
        let fields = [BROKER.as_slice(), &[("brokerName", name), ("brokerAddr", name)]].concat();
        peer.call(request_code::REGISTER_BROKER, &fields, &body(&["A", "B"], 1)).remark
    };
    assert!(register(&"b".repeat(513)).contains("limit of 512"));
    assert!((0..32).chain([0]).all(|n| register(&format!("b{n}")).is_empty()));
    assert!(register("one more").contains("limit of 32"));
    let value = "v".repeat(1_500_000);
    let mut put =
        |key| peer.call(request_code::PUT_KV_CONFIG, &[("namespace", "n"), ("key", key), ("value", &value)], &[]).code;
    assert_eq!([put("a"), put("a"), put("b")], [0, 0, response_code::INVALID_PARAMETER]);
    assert!(
        peer.call(request_code::REGISTER_TOPIC_IN_NAMESRV, &[("topic", "T")], value.as_bytes())
            .remark
            .contains("limit")
    );
}
