//! Messages of transactions: they wait out of sight until their producer has told, or was asked, how the transaction ended.

use std::sync::{Arc, Barrier, mpsc};
use std::thread;
use std::time::Duration;

use crate::support::{Peer, Received, TestBroker, send_fields, until};
use rocketmq_broker::{BrokerConfig, EventSink};
use rocketmq_codec::message::message_id::{decode_offset_id, offset_id};
use rocketmq_codec::message::{properties, sys_flag};
use rocketmq_codec::{request_code, response_code};
use rocketmq_env::{FaultFs, OsFs, VirtualClock};
use rocketmq_store::FlushDiskType;
use tempfile::TempDir;

const START_MS: i64 = 1_700_000_000_000;
const CHECK_INTERVAL: Duration = Duration::from_secs(30);
const HALF_PROPERTIES: &str = "TRAN_MSG\u{1}true\u{2}PGROUP\u{1}PG\u{2}";
const GIVEN_UP: &str = "TRANS_CHECK_MAX_TIME_TOPIC";

fn start(settings: impl FnOnce(&mut BrokerConfig)) -> (Arc<VirtualClock>, TestBroker) {
    let clock = Arc::new(VirtualClock::new(START_MS));
    (Arc::clone(&clock), TestBroker::start_with(clock, settings))
}

/// Where a half message is.
#[derive(Clone)]
struct Half {
    queue_offset: String,
    physical_offset: String,
}

impl Half {
    /// Sends one to queue 1 of T, born at the clock's time.
    fn send(peer: &mut Peer, clock: &VirtualClock, body: &str, more: &str) -> Self {
        let text = format!("{HALF_PROPERTIES}UNIQ_KEY\u{1}id of {body}\u{2}{more}");
        let born = rocketmq_env::Clock::now_ms(clock).to_string();
        let mut fields = send_fields("T", "1", &text);
        for (name, value) in &mut fields {
            match *name {
                "f" => *value = "4",
                "g" => *value = &born,
                _ => {}
            }
        }
        let sent = peer.call(request_code::SEND_MESSAGE_V2, &fields, body.as_bytes());
        assert_eq!(sent.code, response_code::SUCCESS, "{sent:?}");
        assert_eq!((sent.number("queueId"), sent.field("transactionId")), (1, &*format!("id of {body}")));
        Self::of(&sent)
    }

    /// Where the response to its send says that it is.
    fn of(sent: &Received) -> Self {
        let (_, physical_offset) = decode_offset_id(sent.field("msgId")).unwrap();
        Self { queue_offset: sent.field("queueOffset").to_owned(), physical_offset: physical_offset.to_string() }
    }

    /// Where it is as the broker asks how its transaction ended.
    fn asked_for(question: &Received) -> Self {
        Self {
            queue_offset: question.field("tranStateTableOffset").to_owned(),
            physical_offset: question.field("commitLogOffset").to_owned(),
        }
    }

    fn end(&self, peer: &mut Peer, how: i32) -> Received {
        self.end_for(peer, how, "PG")
    }

    fn end_for(&self, peer: &mut Peer, how: i32, group: &str) -> Received {
        let how = how.to_string();
        let fields = [
            ("producerGroup", group),
            ("tranStateTableOffset", &*self.queue_offset),
            ("commitLogOffset", &*self.physical_offset),
            ("commitOrRollback", &*how),
        ];
        peer.call(request_code::END_TRANSACTION, &fields, &[])
    }

    fn answer_unknown(&self, peer: &mut Peer) {
        let fields = [
            ("producerGroup", "PG"),
            ("tranStateTableOffset", &*self.queue_offset),
            ("commitLogOffset", &*self.physical_offset),
            ("commitOrRollback", "0"),
            ("fromTransactionCheck", "true"),
        ];
        assert_eq!(peer.call(request_code::END_TRANSACTION, &fields, &[]).code, response_code::SUCCESS);
    }

    fn commit(&self, peer: &mut Peer) {
        assert_eq!(self.end(peer, sys_flag::TRANSACTION_COMMIT).code, response_code::SUCCESS);
    }

    fn roll_back(&self, peer: &mut Peer) {
        assert_eq!(self.end(peer, sys_flag::TRANSACTION_ROLLBACK).code, response_code::SUCCESS);
    }
}

/// The bodies of the messages in a queue.
fn bodies(peer: &mut Peer, topic: &str, queue_id: i32) -> Vec<String> {
    let pulled = peer.pull(topic, queue_id, 0, "*");
    pulled.records().iter().map(|record| String::from_utf8(record.body.to_vec()).unwrap()).collect()
}

/// The next question after the time between two looks at the half messages.
fn next_question(peer: &mut Peer, clock: &VirtualClock) -> Received {
    peer.heartbeat("c1", "CG", "T");
    clock.advance(CHECK_INTERVAL);
    loop {
        let received = peer.receive();
        // Others are told that consumers came.
        if received.code == request_code::CHECK_TRANSACTION_STATE {
            return received;
        }
    }
}

#[test]
fn a_message_is_delivered_when_its_transaction_commits() {
    let (clock, server) = start(|_| {});
    let mut peer = server.connect();
    let half = Half::send(&mut peer, &clock, "x", "TAGS\u{1}A\u{2}");
    assert_eq!(bodies(&mut peer, "T", 1), [""; 0]);
    half.commit(&mut peer);
    let pulled = peer.pull("T", 1, 0, "A");
    let records = pulled.records();
    let record = &records[0];
    assert_eq!((record.body, &*record.topic, record.queue_id), (&b"x"[..], "T", 1));
    assert_eq!(sys_flag::transaction_type(record.sys_flag), sys_flag::TRANSACTION_COMMIT);
    assert_eq!(record.prepared_transaction_offset.to_string(), half.physical_offset);
    let property = |name| properties::get(&record.properties, name);
    assert_eq!((property("TRAN_MSG"), property("REAL_TOPIC"), property("REAL_QID")), (Some("true"), None, None));
    assert_eq!((property("UNIQ_KEY"), property("__transactionId__")), (Some("id of x"), Some("id of x")));
}

#[test]
fn a_message_rolled_back_is_neither_delivered_nor_asked_for() {
    let (clock, server) = start(|_| {});
    let mut peer = server.connect();
    Half::send(&mut peer, &clock, "rolled back", "").roll_back(&mut peer);
    Half::send(&mut peer, &clock, "committed", "").commit(&mut peer);
    Half::send(&mut peer, &clock, "open", "");
    let question = next_question(&mut peer, &clock);
    assert_eq!(question.field("transactionId"), "id of open");
    assert_eq!(bodies(&mut peer, "T", 1), ["committed"]);
}

#[test]
fn a_producer_is_asked_until_it_knows() {
    let (clock, server) = start(|_| {});
    let mut peer = server.connect();
    let sent = Half::send(&mut peer, &clock, "x", "KEYS\u{1}k\u{2}");
    assert_eq!(sent.end(&mut peer, 0).code, response_code::SUCCESS);
    for times in ["1", "2", "3"] {
        let question = next_question(&mut peer, &clock);
        assert_eq!(question.flag, 2, "one way");
        let asked = Half::asked_for(&question);
        let records = question.records();
        let record = &records[0];
        assert_eq!((record.body, &*record.topic, record.queue_id), (&b"x"[..], "T", 1));
        assert_eq!(record.queue_offset.to_string(), asked.queue_offset);
        let property = |name| properties::get(&record.properties, name);
        assert_eq!((property("KEYS"), property("TRANSACTION_CHECK_TIMES")), (Some("k"), Some(times)));
        if times == "3" {
            asked.commit(&mut peer);
        } else {
            asked.answer_unknown(&mut peer);
        }
    }
    assert_eq!(bodies(&mut peer, "T", 1), ["x"]);
    Half::send(&mut peer, &clock, "next", "");
    assert_eq!(next_question(&mut peer, &clock).field("transactionId"), "id of next");
}

#[test]
fn a_producer_that_ends_its_transaction_after_it_was_asked_is_not_asked_again() {
    let (clock, server) = start(|_| {});
    let mut peer = server.connect();
    let slow = Half::send(&mut peer, &clock, "slow", "");
    next_question(&mut peer, &clock);
    slow.commit(&mut peer);
    Half::send(&mut peer, &clock, "next", "");
    assert_eq!(next_question(&mut peer, &clock).field("transactionId"), "id of next");
    assert_eq!(bodies(&mut peer, "T", 1), ["slow"]);
}

#[test]
fn a_transaction_ends_once() {
    let (clock, server) = start(|_| {});
    let mut peer = server.connect();
    let committed = Half::send(&mut peer, &clock, "committed", "");
    let asked = Half::asked_for(&next_question(&mut peer, &clock));
    asked.commit(&mut peer);
    committed.commit(&mut peer);
    assert_eq!(committed.end(&mut peer, sys_flag::TRANSACTION_ROLLBACK).code, response_code::ILLEGAL_OPERATION);
    let rolled_back = Half::send(&mut peer, &clock, "rolled back", "");
    rolled_back.roll_back(&mut peer);
    assert_eq!(rolled_back.end(&mut peer, sys_flag::TRANSACTION_COMMIT).code, response_code::ILLEGAL_OPERATION);
    assert_eq!(bodies(&mut peer, "T", 1), ["committed"]);
}

#[test]
fn a_transaction_that_has_ended_before_a_restart_does_not_end_again() {
    let (clock, server) = start(|_| {});
    let mut peer = server.connect();
    let checked = Half::send(&mut peer, &clock, "checked", "");
    let asked = Half::asked_for(&next_question(&mut peer, &clock));
    asked.commit(&mut peer);
    let rolled_back = Half::send(&mut peer, &clock, "rolled back", "");
    rolled_back.roll_back(&mut peer);
    let open = Half::send(&mut peer, &clock, "open", "");

    let (_, directory) = server.stop();
    let server = TestBroker::start_in(directory, Arc::new(OsFs), clock, |_| {});
    let mut peer = server.connect();
    // From the newest to the oldest, so that each needs op messages that have not been read.
    open.commit(&mut peer);
    assert_eq!(rolled_back.end(&mut peer, sys_flag::TRANSACTION_COMMIT).code, response_code::ILLEGAL_OPERATION);
    for half in [&asked, &checked, &open] {
        half.commit(&mut peer);
        assert_eq!(half.end(&mut peer, sys_flag::TRANSACTION_ROLLBACK).code, response_code::ILLEGAL_OPERATION);
    }
    assert_eq!(bodies(&mut peer, "T", 1), ["checked", "open"]);
}

#[test]
fn a_damaged_end_of_another_transaction_does_not_hold_up_a_commit() {
    const BORN_TIMESTAMP_AT: u64 = 40;
    let faults = FaultFs::new();
    let clock = Arc::new(VirtualClock::new(START_MS));
    let server = TestBroker::start_in(Arc::new(TempDir::new().unwrap()), faults.process(), clock.clone(), |_| {});
    let mut peer = server.connect();
    let open = Half::send(&mut peer, &clock, "open", "");
    Half::send(&mut peer, &clock, "other", "").roll_back(&mut peer);
    let op_at = peer.pull("RMQ_SYS_TRANS_OP_HALF_TOPIC", 0, 0, "*").records()[0].physical_offset as u64;

    let (_, directory) = server.stop();
    let log_file = directory.path().join("commitlog").join("0".repeat(20));
    let server = TestBroker::start_in(directory, faults.process(), clock, |_| {});
    faults.corrupt(&log_file, op_at + BORN_TIMESTAMP_AT, 1).unwrap();
    let mut peer = server.connect();
    open.commit(&mut peer);
    assert_eq!(bodies(&mut peer, "T", 1), ["open"]);
}

/// Commits a transaction over all these connections at the same time. Returns the codes of the responses.
fn commit_together(half: &Half, peers: &mut [Peer; 4]) -> [i32; 4] {
    let barrier = Barrier::new(peers.len());
    let commit = |peer: &mut Peer| {
        barrier.wait();
        half.end(peer, sys_flag::TRANSACTION_COMMIT).code
    };
    thread::scope(|scope| peers.each_mut().map(|peer| scope.spawn(|| commit(peer))).map(|it| it.join().unwrap()))
}

#[test]
fn simultaneous_commits_are_acknowledged_only_once_one_of_them_is_stored() {
    let faults = FaultFs::new();
    let clock = Arc::new(VirtualClock::new(START_MS));
    let server = TestBroker::start_in(Arc::new(TempDir::new().unwrap()), faults.process(), clock.clone(), |_| {});
    let mut peers = [(); 4].map(|()| server.connect());
    // It is larger than the space that the log has reserved, and takes long enough to copy for the commits to overlap.
    let sent = peers[0].send("T", 1, &vec![b'x'; 2 << 20], HALF_PROPERTIES);
    let half = Half::of(&sent);

    faults.set_free_bytes(Some(0));
    for _ in 0..30 {
        assert_eq!(commit_together(&half, &mut peers), [response_code::SERVICE_NOT_AVAILABLE; 4]);
    }
    faults.set_free_bytes(None);
    until("there is room again", || {
        clock.advance(Duration::from_millis(100));
        peers[0].send("T", 0, b"x", "").code == response_code::SUCCESS
    });
    assert_eq!(commit_together(&half, &mut peers), [response_code::SUCCESS; 4]);
    assert_eq!(peers[0].pull("T", 1, 0, "*").number("maxOffset"), 1);
}

#[test]
fn only_its_own_request_decides_whether_a_half_message_with_a_committed_id_is_stored() {
    use request_code::{SEND_MESSAGE_ONCE, SEND_MESSAGE_V2};
    let (clock, server) = start(|_| {});
    let mut peer = server.connect();
    let id = "__DEDUPLICATION_ID\u{1}order 1\u{2}";
    Half::send(&mut peer, &clock, "first", id).commit(&mut peer);
    let committed_at = peer.pull("T", 1, 0, "*").records()[0].physical_offset.to_string();

    let text = format!("{HALF_PROPERTIES}{id}");
    for codes in [[SEND_MESSAGE_ONCE, SEND_MESSAGE_V2], [SEND_MESSAGE_V2, SEND_MESSAGE_ONCE]] {
        // Sends that arrive together are appended as one batch.
        let frames = codes.map(|code| peer.frame(code, &send_fields("T", "1", &text), b"again"));
        peer.write(&frames.concat());
        for code in codes {
            let is_duplicate = Half::of(&peer.receive()).physical_offset == committed_at;
            assert_eq!(is_duplicate, code == SEND_MESSAGE_ONCE, "{code} of {codes:?}");
        }
    }
}

#[test]
fn a_message_committed_after_a_question_does_not_name_its_half_message() {
    let (clock, server) = start(|_| {});
    let mut peer = server.connect();
    Half::send(&mut peer, &clock, "x", "");
    Half::asked_for(&next_question(&mut peer, &clock)).commit(&mut peer);
    let pulled = peer.pull("T", 1, 0, "*");
    assert_eq!(properties::get(&pulled.records()[0].properties, "TRAN_PREPARED_QUEUE_OFFSET"), None);
}

#[test]
fn a_delay_begins_when_the_transaction_commits() {
    let (clock, server) = start(|_| {});
    let mut peer = server.connect();
    let half = Half::send(&mut peer, &clock, "x", "DELAY\u{1}2\u{2}");
    clock.advance(Duration::from_secs(5));
    half.commit(&mut peer);
    assert_eq!(bodies(&mut peer, "T", 1), [""; 0]);
    until("the message is delivered", || {
        clock.advance(Duration::from_secs(1));
        !bodies(&mut peer, "T", 1).is_empty()
    });
    let pulled = peer.pull("T", 1, 0, "*");
    assert!(pulled.records()[0].store_timestamp >= START_MS + 10_000);
}

#[test]
fn a_message_is_given_up_after_so_many_answers() {
    let (clock, server) = start(|config| config.transaction_check_max = 2);
    let mut peer = server.connect();
    Half::send(&mut peer, &clock, "x", "");
    Half::asked_for(&next_question(&mut peer, &clock)).answer_unknown(&mut peer);
    Half::asked_for(&next_question(&mut peer, &clock)).answer_unknown(&mut peer);
    clock.advance(CHECK_INTERVAL);
    until("it is where operators find it", || bodies(&mut peer, GIVEN_UP, 0) == ["x"]);
    assert_eq!(bodies(&mut peer, "T", 1), [""; 0]);
}

#[test]
fn a_check_without_an_answer_is_neither_counted_nor_stored_again_and_is_reported_once() {
    let (sender, events) = mpsc::channel();
    let (clock, server) = start(|config| {
        config.transaction_check_max = 1;
        config.events = EventSink::new(move |event| _ = sender.send(event.to_string()));
    });
    let mut peer = server.connect();
    Half::send(&mut peer, &clock, "x", "");
    for _ in 0..15 {
        let check = next_question(&mut peer, &clock);
        assert_eq!(properties::get(&check.records()[0].properties, "TRANSACTION_CHECK_TIMES"), Some("1"));
        assert_eq!(check.number("tranStateTableOffset"), 1);
    }
    assert_eq!(events.try_iter().filter(|event| event.contains("answered no transaction check")).count(), 1);
}

#[test]
fn a_producer_with_a_full_window_gets_a_check_for_each_answer_and_holds_up_no_other_group() {
    const WINDOW: usize = 64;
    let (clock, server) = start(|_| {});
    let [mut busy, mut other] = [(); 2].map(|()| server.connect());
    for n in 0..2 * WINDOW {
        Half::send(&mut busy, &clock, &n.to_string(), "");
    }
    other.send("T", 1, b"other", "TRAN_MSG\u{1}true\u{2}PGROUP\u{1}Second\u{2}");
    busy.call(request_code::HEART_BEAT, &[], br#"{"clientID":"a","producerDataSet":[{"groupName":"PG"}]}"#);
    other.call(request_code::HEART_BEAT, &[], br#"{"clientID":"b","producerDataSet":[{"groupName":"Second"}]}"#);
    clock.advance(CHECK_INTERVAL);
    assert_eq!(other.receive().records()[0].body, b"other");
    let checks: Vec<_> = (0..WINDOW).map(|_| busy.receive()).collect();
    for (n, check) in checks.iter().enumerate() {
        let request = busy.frame(request_code::GET_MAX_OFFSET, &[("topic", "T"), ("queueId", "1")], &[]);
        busy.write(&request);
        assert_eq!(busy.receive().code, response_code::SUCCESS, "no further check precedes the response");
        Half::asked_for(check).commit(&mut other);
        assert_eq!(busy.receive().field("transactionId"), format!("id of {}", WINDOW + n));
    }
}

#[test]
fn a_message_that_was_given_up_is_asked_for_again_when_an_administrator_wants_that() {
    let (clock, server) = start(|config| config.transaction_check_max = 1);
    let mut peer = server.connect();
    Half::send(&mut peer, &clock, "x", "");
    Half::asked_for(&next_question(&mut peer, &clock)).answer_unknown(&mut peer);
    clock.advance(CHECK_INTERVAL);
    until("it is given up", || bodies(&mut peer, GIVEN_UP, 0) == ["x"]);
    let given_up = peer.pull(GIVEN_UP, 0, 0, "*");
    let record = &given_up.records()[0];
    let id = offset_id(&record.store_host, record.physical_offset);
    let resumed = peer.call(request_code::RESUME_CHECK_HALF_MESSAGE, &[("msgId", &id)], &[]);
    assert_eq!(resumed.code, response_code::SUCCESS, "{resumed:?}");
    let question = next_question(&mut peer, &clock);
    Half::asked_for(&question).commit(&mut peer);
    assert_eq!(bodies(&mut peer, "T", 1), ["x"]);
}

#[test]
fn nobody_is_asked_in_the_time_that_a_message_brings() {
    let (clock, server) = start(|config| config.transaction_check_max = 1);
    let mut peer = server.connect();
    let in_time = Half::send(&mut peer, &clock, "in time", "CHECK_IMMUNITY_TIME_IN_SECONDS\u{1}100\u{2}");
    let late = Half::send(&mut peer, &clock, "late", "CHECK_IMMUNITY_TIME_IN_SECONDS\u{1}100\u{2}");
    for round in 0..3 {
        let other = format!("other {round}");
        Half::send(&mut peer, &clock, &other, "");
        let question = next_question(&mut peer, &clock);
        assert_eq!(question.field("transactionId"), format!("id of {other}"));
        Half::asked_for(&question).answer_unknown(&mut peer);
    }
    in_time.commit(&mut peer);
    // At 120 s those without a time of their own are given up.
    assert_eq!(next_question(&mut peer, &clock).field("transactionId"), "id of late");
    assert_eq!(late.end(&mut peer, sys_flag::TRANSACTION_COMMIT).code, response_code::ILLEGAL_OPERATION);
    assert_eq!(bodies(&mut peer, "T", 1), ["in time"]);
}

#[test]
fn ends_that_do_not_fit_the_message_are_refused() {
    let (clock, server) = start(|_| {});
    let mut peer = server.connect();
    let half = Half::send(&mut peer, &clock, "x", "");
    let plain = peer.send("T", 0, b"plain", "PGROUP\u{1}PG\u{2}");
    let (_, plain) = decode_offset_id(plain.field("msgId")).unwrap();
    let commit = sys_flag::TRANSACTION_COMMIT;
    let remarks = [
        half.end_for(&mut peer, commit, "other"),
        Half { queue_offset: "7".to_owned(), ..half.clone() }.end(&mut peer, commit),
        Half { physical_offset: "1".to_owned(), ..half.clone() }.end(&mut peer, commit),
        Half { physical_offset: plain.to_string(), ..half }.end(&mut peer, commit),
    ]
    .map(|answer| (answer.code, answer.remark));
    let not_found = "Find prepared transaction message failed";
    let expected = ["The producer group wrong", "The transaction state table offset wrong", not_found, not_found];
    assert_eq!(remarks, expected.map(|remark| (response_code::SYSTEM_ERROR, remark.to_owned())));
    assert_eq!(bodies(&mut peer, "T", 1), [""; 0]);
}

#[test]
fn a_broker_that_takes_no_transactions_says_so() {
    let (_, server) = start(|config| config.reject_transaction_message = true);
    let refused = server.connect().send("T", 0, b"x", HALF_PROPERTIES);
    assert_eq!(refused.code, response_code::NO_PERMISSION);
}

#[test]
fn a_message_that_only_its_flags_call_half_is_refused() {
    let (_, server) = start(|_| {});
    let mut peer = server.connect();
    let fields =
        send_fields("T", "0", "").into_iter().map(|(name, value)| (name, if name == "f" { "4" } else { value }));
    let refused = peer.call(request_code::SEND_MESSAGE_V2, &fields.collect::<Vec<_>>(), b"x");
    assert_eq!(refused.code, response_code::MESSAGE_ILLEGAL);
    assert!(refused.remark.contains("TRAN_MSG=true"), "{}", refused.remark);
}

#[test]
fn a_crash_loses_no_commit_and_delivers_nothing_that_was_rolled_back() {
    let (clock, server) = start(|config| config.store.flush_disk_type = FlushDiskType::SyncFlush);
    let mut peer = server.connect();
    Half::send(&mut peer, &clock, "committed", "").commit(&mut peer);
    Half::send(&mut peer, &clock, "rolled back", "").roll_back(&mut peer);
    Half::send(&mut peer, &clock, "open", "");
    // What a process leaves that is killed here.
    let left = Arc::new(TempDir::new().unwrap());
    copy(server.directory.path(), left.path());
    let server = TestBroker::start_in(left, Arc::new(OsFs), Arc::clone(&clock) as _, |_| {});
    let mut peer = server.connect();
    let question = next_question(&mut peer, &clock);
    assert_eq!(question.field("transactionId"), "id of open");
    Half::asked_for(&question).commit(&mut peer);
    assert_eq!(bodies(&mut peer, "T", 1), ["committed", "open"]);
}

fn copy(from: &std::path::Path, to: &std::path::Path) {
    std::fs::create_dir_all(to).unwrap();
    for entry in std::fs::read_dir(from).unwrap().map(Result::unwrap) {
        let target = to.join(entry.file_name());
        if entry.file_type().unwrap().is_dir() {
            copy(&entry.path(), &target);
        } else {
            std::fs::copy(entry.path(), target).unwrap();
        }
    }
}
