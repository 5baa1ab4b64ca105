//! What a request has to say, as Apache's handlers have it.

use crate::support::{Peer, TestBroker};
use rocketmq_codec::{request_code, response_code};

/// Code, fields and body.
type Request = (i32, &'static [(&'static str, &'static str)], &'static [u8]);

/// Requests with the fields that they cannot do without, and no other.
const REQUESTS: &[Request] = &[
    (
        request_code::SEND_MESSAGE,
        &[("topic", "T"), ("queueId", "0"), ("sysFlag", "0"), ("bornTimestamp", "1"), ("flag", "0")],
        b"x",
    ),
    (request_code::SEND_MESSAGE_V2, &[("b", "T"), ("e", "0"), ("f", "0"), ("g", "1"), ("h", "0")], b"x"),
    (
        request_code::PULL_MESSAGE,
        &[
            ("consumerGroup", "CG"),
            ("topic", "T"),
            ("queueId", "0"),
            ("queueOffset", "0"),
            ("maxMsgNums", "1"),
            ("sysFlag", "0"),
        ],
        b"",
    ),
    (
        request_code::QUERY_MESSAGE,
        &[("topic", "T"), ("key", "k"), ("maxNum", "1"), ("beginTimestamp", "0"), ("endTimestamp", "9999999999999")],
        b"",
    ),
    (
        request_code::QUERY_MESSAGE,
        &[
            ("topic", "T"),
            ("key", "ABC"),
            ("_UNIQUE_KEY_QUERY", "true"),
            ("beginTimestamp", "0"),
            ("endTimestamp", "9999999999999"),
        ],
        b"",
    ),
    (request_code::QUERY_CONSUMER_OFFSET, &[("consumerGroup", "CG"), ("topic", "T"), ("queueId", "0")], b""),
    (
        request_code::UPDATE_CONSUMER_OFFSET,
        &[("consumerGroup", "CG"), ("topic", "T"), ("queueId", "0"), ("commitOffset", "1")],
        b"",
    ),
    (request_code::SEARCH_OFFSET_BY_TIMESTAMP, &[("topic", "T"), ("queueId", "0"), ("timestamp", "1")], b""),
    (request_code::GET_MAX_OFFSET, &[("topic", "T"), ("queueId", "0")], b""),
    (request_code::GET_MIN_OFFSET, &[("topic", "T"), ("queueId", "0")], b""),
    (request_code::GET_EARLIEST_MSG_STORETIME, &[("topic", "T"), ("queueId", "0")], b""),
    (request_code::VIEW_MESSAGE_BY_ID, &[("offset", "0")], b""),
    (request_code::CONSUMER_SEND_MSG_BACK, &[("offset", "0"), ("group", "CG"), ("delayLevel", "-1")], b""),
    (request_code::GET_CONSUMER_LIST_BY_GROUP, &[("consumerGroup", "CG")], b""),
    (
        request_code::UPDATE_AND_CREATE_TOPIC,
        &[
            ("topic", "Made"),
            ("readQueueNums", "1"),
            ("writeQueueNums", "1"),
            ("perm", "6"),
            ("topicFilterType", "SINGLE_TAG"),
        ],
        b"",
    ),
    (request_code::GET_TOPIC_CONFIG, &[("topic", "T")], b""),
    (request_code::GET_TOPIC_STATS_INFO, &[("topic", "T")], b""),
    (request_code::QUERY_TOPIC_CONSUME_BY_WHO, &[("topic", "T")], b""),
    (request_code::GET_SUBSCRIPTIONGROUP_CONFIG, &[("group", "CG")], b""),
    (request_code::GET_CONSUME_STATS, &[("consumerGroup", "CG")], b""),
    (request_code::GET_CONSUMER_CONNECTION_LIST, &[("consumerGroup", "CG")], b""),
    (request_code::GET_PRODUCER_CONNECTION_LIST, &[("producerGroup", "PG")], b""),
    (request_code::VIEW_BROKER_STATS_DATA, &[("statsName", "TOPIC_PUT_NUMS"), ("statsKey", "T")], b""),
    (request_code::GET_BROKER_CONSUME_STATS, &[("isOrder", "false")], b""),
    (request_code::DELETE_SUBSCRIPTIONGROUP, &[("groupName", "Gone")], b""),
    (request_code::DELETE_TOPIC_IN_BROKER, &[("topic", "Gone")], b""),
    (request_code::GET_ALL_TOPIC_CONFIG, &[], b""),
    (request_code::GET_ALL_SUBSCRIPTIONGROUP_CONFIG, &[], b""),
    (request_code::CHECK_CLIENT_CONFIG, &[], b""),
    (request_code::UNREGISTER_CLIENT, &[], b""),
];

/// A broker that knows topic T with a message of key k and unique key ABC, group CG with a member, and producer group PG.
fn start() -> (TestBroker, Peer) {
    let server = TestBroker::start();
    let mut peer = server.connect();
    assert_eq!(peer.send("T", 0, b"first", "KEYS\u{1}k\u{2}UNIQ_KEY\u{1}ABC\u{2}").code, response_code::SUCCESS);
    assert_eq!(peer.heartbeat("c1", "CG", "T").code, response_code::SUCCESS);
    let found = || peer.call(request_code::QUERY_MESSAGE, REQUESTS[3].1, &[]).code == response_code::SUCCESS;
    crate::support::until("the message is in the index", found);
    (server, peer)
}

#[test]
fn a_request_needs_no_field_that_apaches_broker_does_without() {
    let (_server, mut peer) = start();
    for (code, fields, body) in REQUESTS {
        let answer = peer.call(*code, fields, body);
        assert_eq!(answer.code, response_code::SUCCESS, "{code}: {answer:?}");
    }
}

#[test]
fn a_request_without_a_field_that_it_needs_is_refused() {
    let (_server, mut peer) = start();
    for (code, fields, body) in REQUESTS {
        for (missing, _) in *fields {
            let rest: Vec<_> = fields.iter().filter(|(name, _)| name != missing).copied().collect();
            let answer = peer.call(*code, &rest, body);
            assert_ne!(answer.code, response_code::SUCCESS, "{code} without {missing}: {answer:?}");
            assert!(!answer.remark.is_empty(), "{code} without {missing}: {answer:?}");
        }
    }
}

#[test]
fn a_topic_is_not_made_by_a_send_that_names_no_template_and_has_as_many_queues_as_one_that_is_named() {
    let server = TestBroker::start();
    let mut peer = server.connect();
    let mut fields = vec![("b", "New"), ("e", "0"), ("f", "0"), ("g", "1"), ("h", "0")];
    let refused = peer.call(request_code::SEND_MESSAGE_V2, &fields, b"x");
    assert_eq!(refused.code, response_code::TOPIC_NOT_EXIST, "{refused:?}");
    fields.push(("c", "TBW102"));
    assert_eq!(peer.call(request_code::SEND_MESSAGE_V2, &fields, b"x").code, response_code::SUCCESS);
    let config = String::from_utf8(peer.call(request_code::GET_TOPIC_CONFIG, &[("topic", "New")], &[]).body).unwrap();
    assert!(config.contains("\"writeQueueNums\":8"), "{config}");
}

#[test]
fn a_pull_that_says_nothing_of_an_offset_commits_none() {
    let (_server, mut peer) = start();
    let asked = [("consumerGroup", "CG"), ("topic", "T"), ("queueId", "0")];
    let mut commit = asked.to_vec();
    commit.push(("commitOffset", "1"));
    assert_eq!(peer.call(request_code::UPDATE_CONSUMER_OFFSET, &commit, &[]).code, response_code::SUCCESS);
    let mut pull = asked.to_vec();
    pull.extend([("queueOffset", "0"), ("maxMsgNums", "1"), ("sysFlag", "1")]);
    assert_eq!(peer.call(request_code::PULL_MESSAGE, &pull, &[]).code, response_code::SUCCESS);
    assert_eq!(peer.call(request_code::QUERY_CONSUMER_OFFSET, &asked, &[]).number("offset"), 1);
}

#[test]
fn the_configuration_of_an_unknown_group_makes_the_group_where_that_is_allowed() {
    let server = TestBroker::start();
    let mut peer = server.connect();
    let asked = [("group", "New")];
    let made = peer.call(request_code::GET_SUBSCRIPTIONGROUP_CONFIG, &asked, &[]);
    assert!(String::from_utf8(made.body).unwrap().contains("\"groupName\":\"New\""));
    let all = peer.call(request_code::GET_ALL_SUBSCRIPTIONGROUP_CONFIG, &[], &[]);
    assert!(String::from_utf8(all.body).unwrap().contains("\"New\""));
    let server = TestBroker::start_with(std::sync::Arc::new(rocketmq_env::SystemClock::new()), |config| {
        config.auto_create_subscription_group = false;
    });
    let refused = server.connect().call(request_code::GET_SUBSCRIPTIONGROUP_CONFIG, &asked, &[]);
    assert_eq!(refused.code, response_code::SUBSCRIPTION_GROUP_NOT_EXIST);
}
