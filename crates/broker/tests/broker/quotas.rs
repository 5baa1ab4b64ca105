//! The order of sends around a refusal by a quota.

use crate::support::{Peer, TestBroker, send_fields};
use rocketmq_codec::request_code::{SEND_MESSAGE_V2, SET_QUOTA};
use rocketmq_codec::response_code::{SUCCESS, SYSTEM_BUSY};

fn send_in(peer: &mut Peer, series: &str) -> i32 {
    peer.call(SEND_MESSAGE_V2, &[send_fields("T", "0", ""), vec![("series", series)]].concat(), &[0; 1_000]).code
}

#[test]
fn the_rest_of_a_refused_series_is_refused_on_its_connection_though_the_quota_is_gone() {
    let server = TestBroker::start();
    let (mut peer, mut other) = (server.connect(), server.connect());
    let mut set_rate = |rate: &str| {
        let change = format!(r#"{{"limits":{{"sendBytesPerSecond":{rate}}}}}"#);
        assert_eq!(other.call(SET_QUOTA, &[("subject", "Topic:T")], change.as_bytes()).code, SUCCESS);
    };
    set_rate("1");
    assert_eq!([send_in(&mut peer, "1"), send_in(&mut peer, "1")], [SUCCESS, SYSTEM_BUSY]);
    set_rate("null");
    assert_eq!(send_in(&mut peer, "1"), SYSTEM_BUSY);
    assert_eq!(
        [send_in(&mut peer, "2"), peer.send("T", 0, b"in none", "").code, send_in(&mut other, "1")],
        [SUCCESS; 3]
    );
    assert_eq!(peer.pull("T", 0, 0, "*").records().len(), 4);
}
