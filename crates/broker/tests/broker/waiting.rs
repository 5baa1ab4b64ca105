//! A waiting message is delivered on time, or its loss is reported, whatever happens to the broker meanwhile.

use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use rocketmq_broker::{BrokerConfig, BrokerEvent};
use rocketmq_codec::body::KVTable;
use rocketmq_codec::{request_code, response_code};
use rocketmq_env::{Clock, OsFs, SystemClock, VirtualClock};
use tempfile::TempDir;

use crate::support::{Received, TestBroker, listen, parse, until};

const SECOND: Duration = Duration::from_secs(1);
const HOUR: Duration = Duration::from_secs(3_600);
/// Both wait for two hours.
const KINDS: [&str; 2] = ["DELAY\u{1}18\u{2}", "TIMER_DELAY_SEC\u{1}7200\u{2}"];

struct Scene {
    clock: Arc<VirtualClock>,
    server: TestBroker,
    events: Arc<Mutex<Vec<BrokerEvent>>>,
}

impl Scene {
    fn start(settings: fn(&mut BrokerConfig)) -> Self {
        // Retention goes by the files' real modification times.
        let clock = VirtualClock::new(SystemClock::new().now_ms() / 1_000 * 1_000 + 700);
        Self::open(Arc::new(TempDir::new().unwrap()), Arc::new(clock), settings)
    }

    fn open(directory: Arc<TempDir>, clock: Arc<VirtualClock>, settings: fn(&mut BrokerConfig)) -> Self {
        let mut events = Arc::default();
        let server = TestBroker::start_in(directory, Arc::new(OsFs), clock.clone(), |config| {
            config.recall_message_enable = true;
            config.mapped_file_size_timer_log = 4_096;
            config.store.commit_log_segment_bytes = 256 * 1024;
            events = listen(config);
            settings(config);
        });
        Self { clock, server, events }
    }

    fn restart(self, meanwhile: impl FnOnce(&Path, &VirtualClock), settings: fn(&mut BrokerConfig)) -> Self {
        self.run_until("the timers are in the wheel", || self.info("timerOffsetBehind") == "0");
        let (_, directory) = self.server.stop();
        meanwhile(directory.path(), &self.clock);
        Self::open(directory, self.clock, settings)
    }

    fn send(&self, queue_id: i32, properties: &str) -> Received {
        let sent = self.server.connect().send("T", queue_id, b"a waiting message", properties);
        assert_eq!(sent.code, response_code::SUCCESS, "{}", sent.remark);
        sent
    }

    /// Sends one message of each kind and returns when they are due.
    fn send_each_kind(&self) -> i64 {
        KINDS.iter().for_each(|kind| _ = self.send(0, kind));
        self.clock.now_ms() + 7_200_000
    }

    fn info(&self, key: &str) -> String {
        let response = self.server.connect().call(request_code::GET_BROKER_RUNTIME_INFO, &[], &[]);
        parse::<KVTable>(&response.body).table[key].clone()
    }

    /// Store times of the messages in a queue of T.
    fn delivered(&self, queue_id: i32) -> Vec<i64> {
        self.server
            .connect()
            .pull("T", queue_id, 0, "*")
            .records()
            .iter()
            .map(|record| record.store_timestamp)
            .collect()
    }

    fn run_until(&self, what: &str, condition: impl Fn() -> bool) {
        until(what, || {
            self.clock.advance(SECOND / 10);
            condition()
        });
    }

    /// Exactly `count` messages arrive in queue 0, none before `due_ms`.
    fn expect(&self, count: usize, due_ms: i64) {
        self.clock.advance(Duration::from_millis((due_ms - self.clock.now_ms() - 3_000).try_into().unwrap_or(0)));
        self.run_until("the messages are delivered", || {
            self.delivered(0).len() >= count && self.info("timerCongestNum") == "0"
        });
        let times = self.delivered(0);
        assert!(times.len() == count && times.iter().all(|time| *time >= due_ms), "{times:?}, due at {due_ms}");
    }

    fn has_event(&self, text: &str) -> bool {
        self.events.lock().iter().any(|event| event.to_string().contains(text))
    }

    fn resize(&self, read: &str, write: &str) {
        assert_eq!(self.server.connect().update_topic("T", read, write).code, response_code::SUCCESS);
    }
}

fn flip(path: &Path, at: usize, bits: u8) {
    let mut bytes = std::fs::read(path).unwrap();
    bytes[at] ^= bits;
    std::fs::write(path, bytes).unwrap();
}

#[test]
fn changed_settings_lose_nothing_and_deliver_nothing_early() {
    let changes: [fn(&mut BrokerConfig); 6] = [
        |config| config.timer_precision_ms = 100,
        |config| config.timer_roll_window_slot = 600,
        |config| config.mapped_file_size_timer_log = 2_048,
        |config| config.store.message_delay_levels = vec![SECOND],
        |config| config.store.message_delay_levels = vec![SECOND; 18],
        |config| config.store.max_message_bytes = 4,
    ];
    for change in changes {
        let scene = Scene::start(|_| {});
        let due_ms = scene.send_each_kind();
        scene.restart(|_, _| {}, change).expect(2, due_ms);
    }
}

#[test]
fn a_shortened_level_delivers_new_messages_before_the_old_ones() {
    let scene = Scene::start(|_| {});
    let due_ms = scene.send_each_kind();
    let scene = scene.restart(|_, _| {}, |config| config.store.message_delay_levels = vec![SECOND; 18]);
    scene.send(1, KINDS[0]);
    scene.run_until("the new message is delivered", || scene.delivered(1).len() == 1);
    scene.expect(2, due_ms);
}

#[test]
fn a_level_of_zero_seconds_does_not_wait() {
    let scene = Scene::start(|config| config.store.message_delay_levels = vec![Duration::ZERO]);
    scene.send(0, KINDS[0]);
    assert_eq!(scene.delivered(0).len(), 1);
}

#[test]
fn timers_survive_restarts_without_a_wheel_file() {
    let scene = Scene::start(|_| {});
    let due_ms = scene.send_each_kind();
    let scene = scene.restart(|_, _| {}, |config| config.timer_wheel_file_enable = false);
    scene.send_each_kind();
    let has_no_wheel = |root: &Path, _: &VirtualClock| assert!(!root.join("timerwheel").exists());
    let scene = scene.restart(has_no_wheel, |config| config.timer_wheel_file_enable = false);
    scene.expect(4, due_ms);
    assert!(!scene.has_event("were restored"), "{:?}", scene.events);
}

#[test]
fn damaged_timer_files_are_rebuilt_from_the_commit_log() {
    const LOG: &str = "timerlog/00000000000000000000";
    let damages: [fn(&Path, &VirtualClock); 8] = [
        // Size, link, recall bit, delay and position of the second unit.
        |root, _| flip(&root.join(LOG), 52, 1),
        |root, _| flip(&root.join(LOG), 52 + 4, 0x80),
        |root, _| flip(&root.join(LOG), 52 + 15, 4),
        |root, _| flip(&root.join(LOG), 52 + 25, 1),
        |root, _| flip(&root.join(LOG), 52 + 35, 1),
        |root, _| std::fs::remove_dir_all(root.join("timerlog")).unwrap(),
        |root, _| std::fs::File::create(root.join("timerwheel")).unwrap().set_len(38_707_200).unwrap(),
        |root, _| {
            for name in ["timerwheel", "config/timermetrics", "config/timermetrics.bak"] {
                std::fs::write(root.join(name), "{").unwrap();
            }
        },
    ];
    for damage in damages {
        let scene = Scene::start(|_| {});
        let due_ms = [(); 3].map(|()| scene.send_each_kind())[0];
        let scene = scene.restart(damage, |_| {});
        scene.expect(6, due_ms);
        assert!(scene.has_event("3 waiting timer message(s) were restored"), "{:?}", scene.events);
    }
}

#[test]
fn retention_carries_waiting_messages_forward() {
    let scene = Scene::start(|config| {
        config.store.retention.max_log_bytes = Some(512 * 1024);
        config.transaction_check_interval = 1_000;
    });
    let due_ms = scene.send_each_kind();
    scene.send(1, "TRAN_MSG\u{1}true\u{2}PGROUP\u{1}PG\u{2}");
    (0..5).for_each(|_| _ = scene.server.connect().send("Other", 0, &[7; 100_000], ""));
    scene.clock.advance(60 * SECOND);
    scene.run_until("the first file is deleted", || scene.info("commitLogMinOffset") != "0");
    scene.expect(2, due_ms);

    let mut producer = scene.server.connect();
    producer.call(request_code::HEART_BEAT, &[], br#"{"clientID":"p","producerDataSet":[{"groupName":"PG"}]}"#);
    scene.clock.advance(2 * SECOND);
    let check = producer.receive();
    assert_eq!(check.code, request_code::CHECK_TRANSACTION_STATE);
    assert!(
        check.records()[0].properties.contains("TRANSACTION_CHECK_TIMES\u{1}1\u{2}"),
        "no check counted while nobody was there"
    );
}

#[test]
fn a_clock_that_is_set_back_neither_shortens_nor_lengthens_a_delay() {
    let scene = Scene::start(|_| {});
    scene.send(0, KINDS[0]);
    scene.send(1, "DELAY\u{1}2\u{2}");
    scene.clock.set_wall_ms(scene.clock.now_ms() - 86_400_000);
    scene.send_each_kind();
    scene.send(1, "DELAY\u{1}2\u{2}");
    scene.run_until("the short delays are over", || scene.delivered(1).len() == 2);
    assert_eq!(scene.delivered(0), [0; 0]);
    scene.clock.advance(2 * HOUR);
    scene.expect(3, 0);
}

#[test]
fn a_config_directory_of_another_broker_skips_nothing() {
    let old = Scene::start(|_| {});
    old.send_each_kind();
    old.expect(4, old.send_each_kind());
    let offset = [("consumerGroup", "CG"), ("topic", "T"), ("queueId", "0"), ("commitOffset", "4")];
    assert_eq!(old.server.connect().call(request_code::UPDATE_CONSUMER_OFFSET, &offset, &[]).code, 0);
    let ((_, old_directory), directory) = (old.server.stop(), TempDir::new().unwrap());
    std::fs::rename(old_directory.path().join("config"), directory.path().join("config")).unwrap();

    let scene = Scene::open(Arc::new(directory), old.clock, |_| {});
    scene.expect(2, scene.send_each_kind());
    assert_eq!(scene.server.connect().call(request_code::QUERY_CONSUMER_OFFSET, &offset, &[]).number("offset"), 0);
}

#[test]
fn a_recall_survives_any_downtime() {
    for downtime in [48 * HOUR, 400 * 24 * HOUR] {
        let scene = Scene::start(|_| {});
        let [recalled, _] = [1, 0].map(|queue_id| scene.send(queue_id, "TIMER_DELAY_SEC\u{1}216000"));
        let scene = scene.restart(|_, clock| clock.advance(20 * HOUR), |_| {});
        let recall = [("topic", "T"), ("recallHandle", recalled.field("recallHandle"))];
        assert_eq!(scene.server.connect().call(request_code::RECALL_MESSAGE, &recall, &[]).code, 0);
        let scene =
            scene.restart(|_, clock| clock.advance(downtime), |config| config.append_topic_for_timer_delete_key = true);
        scene.expect(1, 0);
        assert_eq!(scene.delivered(1), [0; 0]);
    }
}

#[test]
fn messages_for_a_removed_queue_go_to_one_that_is_read() {
    let scene = Scene::start(|_| {});
    KINDS.iter().for_each(|kind| _ = scene.send(3, kind));
    scene.resize("4", "1");
    scene.resize("1", "1");
    scene.expect(2, scene.clock.now_ms() + 7_200_000);
}

#[test]
fn messages_for_a_deleted_topic_are_reported_and_stay_out_of_its_successor() {
    let scene = Scene::start(|_| {});
    scene.send_each_kind();
    assert_eq!(scene.server.connect().call(request_code::DELETE_TOPIC_IN_BROKER, &[("topic", "T")], &[]).code, 0);
    scene.expect(2, scene.send_each_kind());
    scene.run_until("both are counted", || scene.info("droppedMessages") == "2");
    assert!(scene.has_event("for topic T: the topic was deleted"));
}

#[test]
fn a_stalled_delivery_is_reported_and_retried() {
    let scene = Scene::start(|_| {});
    let due_ms = scene.send_each_kind();
    let obstacle = scene.server.directory.path().join("consumequeue/T");
    std::fs::create_dir_all(obstacle.parent().unwrap()).unwrap();
    std::fs::write(&obstacle, "").unwrap();
    scene.clock.advance(2 * HOUR);
    scene.run_until("both are stalled", || {
        ["delays: ", "timers: "].iter().all(|service| scene.info("stalledServices").contains(service))
    });
    std::fs::remove_file(obstacle).unwrap();
    scene.expect(2, due_ms);
    scene.run_until("the recovery is reported", || scene.has_event("the timers service works again"));
}

#[test]
fn the_longest_properties_that_are_accepted_can_be_delivered_and_dead_lettered() {
    let scene = Scene::start(|_| {});
    let mut peer = scene.server.connect();
    let mut lengths = (32_400..32_768).rev();
    lengths
        .find(|length| peer.send("T", 0, b"x", &format!("{}p\u{1}{}", KINDS[1], "v".repeat(*length))).code == 0)
        .unwrap();
    scene.expect(1, scene.clock.now_ms() + 7_200_000);
    let mut peer = scene.server.connect();
    let offset = peer.pull("T", 0, 0, "*").records()[0].physical_offset.to_string();
    let back = [("offset", &*offset), ("group", "CG"), ("delayLevel", "-1")];
    assert_eq!(peer.call(request_code::CONSUMER_SEND_MSG_BACK, &back, &[]).code, 0);
    assert_eq!(peer.pull("%DLQ%CG", 0, 0, "*").records().len(), 1);
}

#[test]
fn a_reset_survives_a_restart_and_a_stale_commit() {
    let scene = Scene::start(|_| {});
    scene.send(0, "");
    scene.delivered(0);
    let reset = [("topic", "T"), ("group", "CG"), ("timestamp", "0"), ("isForce", "true")];
    assert_eq!(scene.server.connect().call(request_code::INVOKE_BROKER_TO_RESET_OFFSET, &reset, &[]).code, 0);
    let scene = scene.restart(|_, _| {}, |_| {});
    let mut peer = scene.server.connect();
    let offset = [("consumerGroup", "CG"), ("topic", "T"), ("queueId", "0"), ("commitOffset", "1")];
    peer.call(request_code::UPDATE_CONSUMER_OFFSET, &offset, &[]);
    assert_eq!(peer.call(request_code::QUERY_CONSUMER_OFFSET, &offset, &[]).number("offset"), 0);
    let pulled = peer.pull("T", 0, 1, "*");
    assert_eq!((pulled.code, pulled.number("nextBeginOffset")), (response_code::PULL_OFFSET_MOVED, 0));
}
