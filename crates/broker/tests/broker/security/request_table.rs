//! Every request code, against a list of rights that is written independently of the broker's table.

use rocketmq_codec::SerializeType;
use rocketmq_codec::message::sends::Entry;
use rocketmq_codec::operation::{Operation, Selector};
use rocketmq_codec::response_code::REQUEST_CODE_NOT_SUPPORTED;

use super::*;

const TOPIC: &[&str] = &["Topic:T"];
const GROUP: &[&str] = &["Group:CG"];
const BOTH: &[&str] = &["Topic:T", "Group:CG"];
const CLUSTER: &[&str] = &["Cluster:DefaultCluster"];

/// Actions of which one is enough, resources, codes. Deletions come last.
const RIGHTS: &[(&str, &[&str], &[i32])] = &[
    ("Pub", TOPIC, &[10, 310, 320, 37, 370, 324, 325, 21022, 21023, 21042, 21045]),
    ("Pub,Get", TOPIC, &[21043]),
    ("Pub", TOPIC, &[21046]),
    ("Sub,Get", TOPIC, &[12, 29, 30, 31, 32]),
    ("Sub", TOPIC, &[21040]),
    ("Get", TOPIC, &[33, 202, 300, 351, 200_075, 200_076]),
    ("Delete,Get", TOPIC, &[21030]),
    ("Create", TOPIC, &[17, 18, 513]),
    ("Update", TOPIC, &[323]),
    ("Sub", GROUP, &[35]),
    ("Sub,Get", GROUP, &[38, 352, 21048]),
    ("Get", GROUP, &[203, 307, 343, 200_078]),
    ("Update", GROUP, &[200_079]),
    ("Create", GROUP, &[200, 225]),
    ("Sub", BOTH, &[11, 361, 34, 36, 41, 42, 46, 309, 400, 21061]),
    ("Sub", BOTH, &[200_050, 200_051, 200_052, 200_053, 200_054, 200_055, 200_070, 200_071, 200_151]),
    ("Sub,Get", BOTH, &[14]),
    ("Sub,Update", BOTH, &[15]),
    ("Get", BOTH, &[208, 223, 303, 308, 321, 345, 21041, 21047, 21049, 21060, 200_077]),
    ("Update", BOTH, &[222, 314, 353, 401]),
    ("Get", CLUSTER, &[26, 28, 60, 61, 204, 315, 317, 328, 907, 1007, 3004, 3005, 3009, 3010, 21010, 21056, 200_074]),
    ("Get,List", CLUSTER, &[21, 43, 45, 201, 305, 402, 21044, 21051]),
    (
        "Update",
        CLUSTER,
        &[
            25, 306, 316, 329, 906, 908, 1008, 3001, 3002, 3003, 3006, 3007, 3008, 21007, 21020, 21021, 21050, 21052,
            21053, 21054, 21055,
        ],
    ),
    ("Delete", GROUP, &[207, 5003]),
    ("Delete", TOPIC, &[21031, 215, 5002]),
];

/// The codes that an open broker serves.
fn served_codes() -> Vec<i32> {
    let broker = TestBroker::start();
    let mut peer = broker.connect();
    (0..300_000)
        .filter(|code| name(*code).is_some() && peer.call(*code, &[], &[]).code != REQUEST_CODE_NOT_SUPPORTED)
        .collect()
}

/// A request that names topic T, group CG and a record of T in every way there is.
fn request(peer: &mut Peer, code: i32, (id, offset): &(String, String)) -> Received {
    let mut fields = vec![
        ("topic", "T"),
        ("name", "schedule"),
        ("parentTopic", "T"),
        ("b", "T"),
        ("msgId", id),
        ("offset", offset),
        ("commitLogOffset", offset),
    ];
    fields.extend(
        ["consumerGroup", "group", "groupName", "srcGroup", "destGroup", "compareGroup"].map(|key| (key, "CG")),
    );
    let body = json!({
        "topic": "T", "group": "CG", "consumerGroup": "CG", "groupName": "CG", "mode": "PULL",
        "timing": {"everyMs": 60_000}, "message": {"body": "eA==", "properties": {}},
        "subscriptionData": {"topic": "T"}, "mqSet": [{"topic": "T"}],
        "topicConfigList": [{"topicName": "T"}], "groupConfigList": [{"groupName": "CG"}],
        "topicList": ["T"], "groupNameList": ["CG"],
        "subscriptionSet": [{"action": "COMPLETE_REMOVE", "clientId": "c", "group": "CG", "topic": "T"}],
        "acks": [{"c": "CG", "t": "T"}],
        "consumerDataSet": [{"groupName": "CG", "subscriptionDataSet": [{"topic": "T"}]}],
    });
    if code == 21023 {
        let mut entries = Vec::new();
        Entry { topic: "T".into(), body: b"x", ..Entry::default() }.append(&mut entries);
        return peer.call(code, &fields, &entries);
    }
    peer.call(code, &fields, body.to_string().as_bytes())
}

#[test]
fn every_request_needs_exactly_its_rights() {
    let mut listed: Vec<i32> = RIGHTS.iter().flat_map(|(_, _, codes)| *codes).copied().collect();
    listed.sort_unstable();
    assert_eq!(listed, served_codes());
    let mut secured = Secured::start("");
    let record = secured.store("T", "");
    for (actions, resources, codes) in RIGHTS {
        for resource in *resources {
            let mut user = secured.user("shop", &["All *", &format!("Deny {actions} {resource}")]);
            let expected = format!(
                "User:shop has no permission to access {resource} from 127.0.0.1, a policy denies {}",
                actions.replace(',', " or ")
            );
            for code in *codes {
                let response = request(&mut user, *code, &record);
                assert_eq!((response.code, &response.remark), (NO_PERMISSION, &expected), "{code}");
            }
        }
        let mut without_policy = secured.user("new", &[]);
        codes.iter().for_each(|code| assert_refused(&request(&mut without_policy, *code, &record), "no policy allows"));
        for action in actions.split(',') {
            let rules: Vec<_> = resources.iter().map(|resource| format!("{action} {resource}")).collect();
            for code in *codes {
                let mut user = secured.user("shop", &rules.iter().map(String::as_str).collect::<Vec<_>>());
                let response = request(&mut user, *code, &record);
                let needs_super_user = *code == 21054;
                assert_eq!(response.code == NO_PERMISSION, needs_super_user, "{code}: {}", response.remark);
            }
        }
    }
}

#[test]
fn every_request_is_refused_unsigned_and_with_a_replaced_password() {
    let mut secured = Secured::start("");
    let record = secured.store("T", "");
    let mut peer = secured.user("shop", &["All *"]);
    assert_succeeds(&peer.send("T", 0, b"this connection was accepted once", ""));
    secured.change(AUTH_UPDATE_USER, "shop", &json!({"password": "replaced"}));
    let codes = served_codes();
    for (signer, cause) in [(peer.signer.take(), "User:shop: unknown user or wrong signature"), (None, "not signed")] {
        peer.signer = signer;
        for serialize_type in [SerializeType::Json, SerializeType::RocketMq] {
            peer.serialize_type = serialize_type;
            // The binary header has 16 bits for the code.
            let fits = |code: &&i32| serialize_type == SerializeType::Json || i16::try_from(**code).is_ok();
            codes.iter().filter(fits).for_each(|code| assert_refused(&request(&mut peer, *code, &record), cause));
        }
    }
    assert_succeeds(&signed(&secured.broker, "shop", "replaced").send("T", 0, b"x", ""));
}

#[test]
fn no_request_is_served_in_plain_text_where_tls_is_enforced() {
    let secured = Secured::start("tls.server.mode=enforcing");
    for code in served_codes() {
        let mut root = signed(&secured.broker, "root", "root-secret");
        let frame = root.frame(code, &send_fields("T", "0", ""), b"x");
        root.write(&frame);
        assert!(root.try_receive().is_none(), "{code}");
    }
    assert_eq!(secured.broker.stop().0.messages_put, 0);
}

#[test]
fn no_policy_grants_an_operation_that_copies_messages_or_secrets() {
    use Operation::*;

    let mut secured = Secured::start("");
    let mut operator = secured.user("operator", &["Get,Update Cluster:DefaultCluster"]);
    let mut stranger = secured.user("stranger", &["Pub Topic:T"]);
    let mut refused = Vec::new();
    for &operation in Operation::ALL {
        let argument = matches!(operation.selector(), Selector::Field(_)).then(|| (operation.name(), "operator"));
        let fields = operation.fields(argument.as_slice());
        assert_refused(&stranger.call(operation.code(), &fields, b"{}"), "Cluster");
        if operator.call(operation.code(), &fields, b"{}").code == NO_PERMISSION {
            refused.push(operation);
        }
    }
    let backup = [BackUpState, BackUpLog, BackUpArchive, BackUpUsers, BackUpKeys, CompleteBackup];
    assert_eq!(refused, [&[CopyArchive, CopyForRepair, CopyUsers, ChooseUser, OfferUsers][..], &backup].concat());
}
