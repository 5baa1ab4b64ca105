//! What clients of Apache's 4.x need of a broker.

use std::net::{SocketAddr, TcpListener};
use std::sync::Arc;

use crate::ports::free_address;
use crate::support::{Peer, TestBroker, listen, pull_fields};
use rocketmq_broker::BrokerEvent;
use rocketmq_codec::{SerializeType, language_code, request_code, response_code};
use rocketmq_env::SystemClock;

#[test]
fn clients_that_use_the_port_two_below_send_and_commit_there() {
    let port = free_address().port();
    let server = TestBroker::start_with(Arc::new(SystemClock::new()), |config| config.listen_port = port);
    let vip_address = SocketAddr::from(([127, 0, 0, 1], port - 2));
    let mut vip = Peer::connect(vip_address);
    assert_eq!(vip.send("T", 0, b"x", "").code, response_code::SUCCESS);
    let mut peer = server.connect();
    assert_eq!(peer.pull("T", 0, 0, "*").records().len(), 1);
    let (summary, _) = server.stop();
    assert_eq!(summary.connections_closed, 2);
    assert!(vip.try_receive().is_none(), "the connection ends with the broker");
    TcpListener::bind(vip_address).unwrap();
}

#[test]
fn a_broker_starts_though_the_port_two_below_is_taken_and_says_so() {
    let port = free_address().port();
    let _below = TcpListener::bind(("127.0.0.1", port - 2)).unwrap();
    let mut events = Arc::default();
    let server = TestBroker::start_with(Arc::new(SystemClock::new()), |config| {
        config.listen_port = port;
        events = listen(config);
    });
    assert_eq!(server.connect().send("T", 0, b"x", "").code, response_code::SUCCESS);
    let events = events.lock();
    let [event @ BrokerEvent::VipPortNotListenedOn { .. }] = events.as_slice() else { panic!("{events:?}") };
    assert!(event.to_string().contains(&format!("127.0.0.1:{}", port - 2)), "{event}");
}

#[test]
fn answers_and_requests_of_a_broker_name_the_language_that_every_client_knows() {
    let server = TestBroker::start();
    let (mut peer, mut other) = (server.connect(), server.connect());
    for encoding in [SerializeType::Json, SerializeType::RocketMq] {
        peer.serialize_type = encoding;
        let answers = [
            peer.send("T", 0, b"x", ""),
            peer.send("T", 99, b"x", ""),
            peer.pull("T", 0, 0, "*"),
            peer.call(request_code::PULL_MESSAGE, &pull_fields("None", "0", "0", "*", "4", "0"), &[]),
            peer.call(9999, &[], &[]),
        ];
        for answer in answers {
            assert_eq!(answer.language, language_code::JAVA, "{answer:?}");
        }
    }
    peer.heartbeat("c1", "CG", "T");
    other.heartbeat("c2", "CG", "T");
    let request = peer.receive();
    assert_eq!((request.code, request.language), (request_code::NOTIFY_CONSUMER_IDS_CHANGED, language_code::JAVA));
}
