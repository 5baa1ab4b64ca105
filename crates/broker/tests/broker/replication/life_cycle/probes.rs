//! How a client changes each state, and sees that it has. Each state has a topic of its own.

use rocketmq_codec::message::properties::{self, name};

use super::*;
use crate::pop::client::bodies;

pub(super) struct Probe {
    /// Makes a change with a label.
    pub(super) write: fn(&mut Peer, &str),
    /// Updates the labels whose changes have their effect. One that has it twice is there twice.
    pub(super) read: fn(&mut Peer, &mut Vec<String>),
}

pub(super) fn probe(state: &str) -> Probe {
    match state {
        "archive" => Probe {
            write: |peer, label| send(peer, "archive", label, &[]),
            read: |peer, seen| *seen = stored(peer, "archive"),
        },
        "tables" => Probe { write: create_and_commit, read: read_commits },
        "delay levels" => Probe {
            write: |peer, label| send_waiting(peer, "delays", label, name::DELAY, ["1", "18"]),
            read: |peer, seen| *seen = delivered(peer, "delays"),
        },
        "timers" => Probe {
            write: |peer, label| send_waiting(peer, "timers", label, "TIMER_DELAY_SEC", ["5", "7200"]),
            read: |peer, seen| *seen = delivered(peer, "timers"),
        },
        "transactions" => Probe { write: send_half, read: commit_when_asked },
        "POP" => Probe { write: pop_two_and_ack_one, read: pop_revived },
        "firing log" => Probe { write: set_schedule, read: read_firings },
        "deduplication" => Probe {
            write: |peer, label| send(peer, "ids", label, &[(name::DEDUPLICATION_ID, label)]),
            read: send_ids_again,
        },
        "lite index" => Probe {
            write: |peer, label| {
                ["acknowledged", label].iter().for_each(|body| send(peer, "lite", body, &[(name::LITE_TOPIC, label)]));
                assert_eq!(consume_lite(peer, label).unwrap(), "acknowledged");
            },
            read: |peer, seen| seen.extend(LABELS.iter().filter_map(|label| consume_lite(peer, label))),
        },
        _ => panic!("add a probe for the state {state:?}"),
    }
}

pub(super) fn create_topics(peer: &mut Peer) {
    let window = format!(",+deduplication.window.ms={}", WINDOW.as_millis());
    let plain = ["archive", "delays", "timers", "halves", "pops", "firings"].map(|topic| (topic, ""));
    for (topic, more) in plain.into_iter().chain([("ids", &*window), ("lite", ",+message.type=LITE")]) {
        let attributes = format!("+retention.ms=7776000000{more}");
        let queues =
            [("readQueueNums", "1"), ("writeQueueNums", "1"), ("perm", "6"), ("topicFilterType", "SINGLE_TAG")];
        let names = [("topic", topic), ("defaultTopic", "TBW102"), ("order", "false"), ("attributes", &attributes)];
        succeeded(&peer.call(UPDATE_AND_CREATE_TOPIC, &[names, queues].concat(), &[]));
    }
    ["purged", "removed"].iter().for_each(|topic| send(peer, topic, "gone", &[]));
    succeeded(&peer.call(PURGE_TOPIC, &[("topic", "purged"), ("before", &(START_MS + 1).to_string())], &[]));
    succeeded(&peer.call(DELETE_TOPIC_IN_BROKER, &[("topic", "removed")], &[]));
}

/// Whether all that is due a [`STEP`] after a write has happened.
pub(super) fn has_settled(peer: &mut Peer, label: &str) -> bool {
    let early = format!("early {label}");
    ["delays", "timers"].iter().all(|topic| stored(peer, topic).contains(&early))
        && stored(peer, "firings").iter().any(|firing| firing.starts_with(label))
}

#[track_caller]
fn succeeded(response: &Received) {
    assert_eq!(response.code, SUCCESS, "{}", response.remark);
}

fn send(peer: &mut Peer, topic: &str, body: &str, more: &[(&str, &str)]) {
    let mut text = String::new();
    more.iter().for_each(|(key, value)| properties::append(&mut text, key, value));
    succeeded(&peer.send(topic, 0, body.as_bytes(), &text));
}

/// The bodies, or for firings the schedule and the due time.
fn stored(peer: &mut Peer, topic: &str) -> Vec<String> {
    let mut all = Vec::new();
    loop {
        let pulled = peer.pull(topic, 0, all.len() as i64, "*");
        if pulled.code != SUCCESS {
            return all;
        }
        all.extend(pulled.records().iter().map(|record| {
            match properties::get_each(&record.properties, ["__SCHEDULE", name::SCHEDULE_DUE_MS]) {
                [Some(schedule), Some(due)] => format!("{schedule} {due}"),
                _ => String::from_utf8_lossy(record.body).into_owned(),
            }
        }));
    }
}

fn create_and_commit(peer: &mut Peer, label: &str) {
    send(peer, label, "consumed", &[]);
    assert_eq!(stored(peer, label), ["consumed"]);
    commit(peer, label);
    succeeded(&peer.call(
        SET_QUOTA,
        &[("subject", &format!("Topic:{label}"))],
        br#"{"limits":{"maxBytes":1000000000}}"#,
    ));
    succeeded(&peer.call(CHANGE_CLUSTER_STATE, &[], br#"{"settings":{"values":{"defaultQueryMaxNum":"33"}}}"#));
}

pub(super) fn commit(peer: &mut Peer, label: &str) {
    let fields = [("consumerGroup", "CG"), ("topic", label), ("queueId", "0"), ("commitOffset", "1")];
    succeeded(&peer.call(UPDATE_CONSUMER_OFFSET, &fields, &[]));
}

fn read_commits(peer: &mut Peer, seen: &mut Vec<String>) {
    let has_commit = |label: &&str| {
        let found =
            peer.call(QUERY_CONSUMER_OFFSET, &[("consumerGroup", "CG"), ("topic", label), ("queueId", "0")], &[]);
        found.code == SUCCESS
            && found.number("offset") == 1
            && peer.call(GET_TOPIC_CONFIG, &[("topic", label)], &[]).code == SUCCESS
            && String::from_utf8_lossy(&peer.call(GET_QUOTAS, &[], &[]).body).contains(&format!("Topic:{label}"))
    };
    *seen = LABELS.into_iter().filter(has_commit).map(str::to_owned).collect();
}

/// One message that a checkpoint counts as delivered, and one that still waits.
fn send_waiting(peer: &mut Peer, topic: &str, label: &str, key: &str, [early, late]: [&str; 2]) {
    send(peer, topic, &format!("early {label}"), &[(key, early)]);
    send(peer, topic, label, &[(key, late)]);
}

/// Without the first delivery of each early message.
fn delivered(peer: &mut Peer, topic: &str) -> Vec<String> {
    let mut early = BTreeSet::new();
    let counted =
        stored(peer, topic).into_iter().filter(|body| !(body.starts_with("early") && early.insert(body.clone())));
    counted.map(|body| body.replace("early ", "")).collect()
}

fn send_half(peer: &mut Peer, label: &str) {
    let text = format!("TRAN_MSG\u{1}true\u{2}PGROUP\u{1}PG\u{2}UNIQ_KEY\u{1}{label}\u{2}");
    let fields =
        send_fields("halves", "0", &text).into_iter().map(|field| if field.0 == "f" { ("f", "4") } else { field });
    succeeded(&peer.call(SEND_MESSAGE_V2, &Vec::from_iter(fields), label.as_bytes()));
}

fn commit_when_asked(peer: &mut Peer, seen: &mut Vec<String>) {
    let heartbeat = json!({"clientID": "p", "consumerDataSet": [], "producerDataSet": [{"groupName": "PG"}]});
    let frame = peer.frame(HEART_BEAT, &[], heartbeat.to_string().as_bytes());
    peer.write(&frame);
    while let Some(check) = Some(peer.receive()).filter(|received| received.code == CHECK_TRANSACTION_STATE) {
        let place = ["tranStateTableOffset", "commitLogOffset"].map(|key| (key, check.field(key)));
        peer.oneway(END_TRANSACTION, &[place, [("producerGroup", "PG"), ("commitOrRollback", "8")]].concat(), &[]);
    }
    *seen = stored(peer, "halves");
}

const POP: [(&str, &str); 2] = [("topic", "pops"), ("invisibleTime", "7200000")];

fn pop_two_and_ack_one(peer: &mut Peer, label: &str) {
    ["acknowledged", label].iter().for_each(|body| send(peer, "pops", body, &[]));
    let jobs = peer.pop(&POP);
    peer.ack(jobs.iter().find(|job| job.body == "acknowledged").unwrap());
}

fn pop_revived(peer: &mut Peer, seen: &mut Vec<String>) {
    let jobs = peer.pop(&POP);
    jobs.iter().for_each(|job| peer.ack(job));
    seen.extend(bodies(&jobs).into_iter().map(str::to_owned));
}

fn set_schedule(peer: &mut Peer, label: &str) {
    let body = json!({"timing": {"everyMs": STEP.as_millis()}, "catchUp": "all", "message": {"body": "eA=="}});
    succeeded(&peer.call(SET_SCHEDULE, &[("name", label), ("topic", "firings")], body.to_string().as_bytes()));
}

/// The schedules that have kept firing, and again for each time that was repeated.
fn read_firings(peer: &mut Peer, seen: &mut Vec<String>) {
    let (firings, mut distinct) = (stored(peer, "firings"), BTreeSet::new());
    let repeated = firings.iter().filter(|firing| !distinct.insert(*firing));
    let count = |label: &str| firings.iter().filter(|firing| firing.starts_with(label)).count() as u32;
    let running = LABELS.into_iter().filter(|label| STEP * count(label) > LATE);
    *seen = running.chain(repeated.filter_map(|firing| firing.split(' ').next())).map(str::to_owned).collect();
}

fn send_ids_again(peer: &mut Peer, seen: &mut Vec<String>) {
    // Only once, before the windows end.
    if seen.is_empty() {
        LABELS.iter().for_each(|id| send(peer, "ids", &format!("again {id}"), &[(name::DEDUPLICATION_ID, id)]));
        let stored = stored(peer, "ids");
        seen.extend(LABELS.into_iter().filter(|id| !stored.contains(&format!("again {id}"))).map(str::to_owned));
    }
}

/// Pops and acknowledges the next message of a lite topic. The broker may still be reading its archive.
fn consume_lite(peer: &mut Peer, label: &str) -> Option<String> {
    let change =
        json!({"action": "PARTIAL_ADD", "clientId": label, "group": "G", "topic": "lite", "liteTopicSet": [label]});
    let body = json!({"subscriptionSet": [change]}).to_string();
    until("it serves lite topics", || peer.call(LITE_SUBSCRIPTION_CTL, &[], body.as_bytes()).code == SUCCESS);
    let who = [("clientId", label), ("consumerGroup", "G"), ("topic", "lite"), ("bornTime", "0")];
    let how = [("maxMsgNum", "1"), ("invisibleTime", "60000"), ("pollTime", "0"), ("attemptId", "")];
    let popped = peer.call(POP_LITE_MESSAGE, &[who, how].concat(), &[]);
    let record = popped.records().pop()?;
    let offset = properties::get(&record.properties, name::INNER_MULTI_QUEUE_OFFSET).unwrap();
    let handle = format!("0 {} 60000 999 0 b 0 {offset}", popped.field("popTime"));
    let message = [("queueId", "0"), ("offset", offset), ("liteTopic", label), ("extraInfo", &handle)];
    succeeded(&peer.call(ACK_MESSAGE, &[who, message].concat(), &[]));
    Some(String::from_utf8_lossy(record.body).into_owned())
}
