//! POP, on a virtual clock and an in-memory disk.

mod carried_acks;
pub mod client;
mod delivery;
mod durability;
mod fairness;
mod limits;
mod lite;
mod orderly;
mod polling;
mod renewal;
mod resets;
mod slow_revival;

use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use rocketmq_broker::{BrokerConfigFile, BrokerEvent};
use rocketmq_codec::request_code::*;
use rocketmq_codec::response_code::{
    INVALID_PARAMETER, MESSAGE_ILLEGAL, NO_MESSAGE, POLLING_FULL, POLLING_TIMEOUT, PULL_NOT_FOUND,
    SERVICE_NOT_AVAILABLE, SUBSCRIPTION_PARSE_FAILED, SUCCESS, TOPIC_NOT_EXIST,
};
use rocketmq_env::{Clock, Clocks, FaultFs, Fs, VirtualClock};

use crate::support::{Peer, TestBroker, listen, until};
use client::{Fields, Job, bodies, jobs, pop_fields};

const START_MS: i64 = 1_700_000_000_000;
const COMMON: &str = "brokerName=broker listenPort=0 storePathRootDir=/store mappedFileSizeCommitLog=262144 \
    mappedFileSizeConsumeQueue=20000 mappedFileSizeTimerLog=65536 maxHashSlotNum=100 maxIndexNum=1000";

struct Scene {
    server: TestBroker,
    clock: Arc<VirtualClock>,
    connection_clock: Arc<VirtualClock>,
    fs: Arc<FaultFs>,
    events: Arc<Mutex<Vec<BrokerEvent>>>,
    peer: Peer,
}

impl Scene {
    /// `settings` are separated by blanks.
    fn start(settings: &str) -> Self {
        Self::open(Arc::default(), Arc::new(VirtualClock::new(START_MS)), settings)
    }

    fn open(fs: Arc<FaultFs>, clock: Arc<VirtualClock>, settings: &str) -> Self {
        Self::open_through(fs.process(), fs, clock, settings)
    }

    /// Returns the connection that has announced it. `peer` then counts as forwarded, so its requests do not wait.
    fn begin_hand_over(&mut self) -> Peer {
        assert_eq!(self.peer.call(FORWARD_FOR_CLIENT, &[("client", "127.0.0.9:1000")], &[]).code, SUCCESS);
        let mut controller = self.server.connect();
        let frame = controller.frame(PREPARE_HAND_OVER, &[], &[]);
        controller.write(&frame);
        // Requests of a connection are handled in order.
        assert_eq!(controller.call(GET_BROKER_CONFIG, &[], &[]).code, SUCCESS);
        controller
    }

    /// `process` is the broker's view of `fs`.
    fn open_through(process: Arc<dyn Fs>, fs: Arc<FaultFs>, clock: Arc<VirtualClock>, settings: &str) -> Self {
        let (directory, mut events) = (Arc::new(tempfile::TempDir::new().unwrap()), Arc::default());
        fs.set_clock(clock.clone());
        let connection_clock = Arc::new(VirtualClock::new(START_MS));
        let clocks = Clocks { messages: clock.clone(), connections: connection_clock.clone() };
        let server = TestBroker::start_on(directory, process, clocks, |config| {
            *config = BrokerConfigFile::parse(&format!("{COMMON} {settings}").replace(' ', "\n")).unwrap().config;
            events = listen(config);
        });
        Self { peer: server.connect(), server, clock, connection_clock, fs, events }
    }

    fn restart(self, settings: &str) -> Self {
        self.server.stop();
        Self::open(self.fs, self.clock, settings)
    }

    /// Sends to queue 0 of T.
    fn send(&mut self, bodies: &[&str]) {
        bodies.iter().for_each(|body| self.send_to(0, body, ""));
    }

    fn send_to(&mut self, queue_id: i32, body: &str, properties: &str) {
        let sent = self.peer.send("T", queue_id, body.as_bytes(), properties);
        assert_eq!(sent.code, SUCCESS, "{}", sent.remark);
    }

    fn advance(&self, ms: u64) {
        self.clock.advance(Duration::from_millis(ms));
    }

    /// Moves the clock, and pops what was revived once only `in_flight` messages are left invisible.
    fn revived_after(&mut self, ms: u64, in_flight: i64) -> Vec<Job> {
        self.advance(ms);
        until("the messages are revived", || self.peer.backlog().1 == in_flight);
        self.peer.pop(&[])
    }

    fn succeed(&mut self, code: i32, fields: Fields<'_>, body: &str) {
        let response = self.peer.call(code, fields, body.as_bytes());
        assert_eq!(response.code, SUCCESS, "{}", response.remark);
    }

    fn reset_to(&mut self, offset: &str) {
        let fields = [
            ("topic", "T"),
            ("group", "CG"),
            ("isForce", "true"),
            ("timestamp", "-1"),
            ("queueId", "0"),
            ("offset", offset),
        ];
        self.succeed(INVOKE_BROKER_TO_RESET_OFFSET, &fields, "");
    }

    fn create_topic(&mut self, attributes: &str) {
        let queues =
            [("readQueueNums", "4"), ("writeQueueNums", "4"), ("perm", "6"), ("topicFilterType", "SINGLE_TAG")];
        let names = [("topic", "T"), ("defaultTopic", "TBW102"), ("order", "false"), ("attributes", attributes)];
        self.succeed(UPDATE_AND_CREATE_TOPIC, &[names, queues].concat(), "");
    }
}
