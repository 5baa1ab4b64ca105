//! The control protocol. `__test__/simulation/system/server-process.ts` is the other end.

use std::error::Error;
use std::path::PathBuf;

use rocketmq_broker::BrokerEvent;
use rocketmq_env::Operation;
use serde::{Deserialize, Serialize};

#[derive(Deserialize)]
pub struct Request {
    pub id: u64,
    #[serde(flatten)]
    pub command: Command,
}

#[derive(Deserialize)]
#[serde(tag = "command", rename_all = "camelCase", rename_all_fields = "camelCase")]
pub enum Command {
    /// Responds with the port.
    StartNameServer { controller: Option<Controller> },
    /// Starts a process with one broker, or with a replica of each group. Responds with their ports.
    StartBroker {
        brokers: Vec<BrokerPlan>,
        /// Its connections run on the clock of its messages, so that a jump is a pause of the machine.
        has_one_clock: bool,
    },
    /// A clean shutdown. It may wait for the clock, so later requests can overtake it.
    StopBroker,
    /// Ends the broker as SIGKILL does.
    KillBroker,
    /// After a kill: loses a part of what was not synced, chosen by the seed.
    PowerCut { seed: u64, sync_commit_log: bool },
    /// Calls on paths that contain `path` fail until [`Command::HealDisk`].
    FailDisk {
        #[serde(with = "FailingOperation")]
        operation: Operation,
        path: String,
        errno: i32,
    },
    /// No space is left until [`Command::HealDisk`].
    FillDisk,
    /// Calls succeed again.
    HealDisk,
    /// Responds with the position, size and checksum of each record in the commit log.
    ReadLog,
    /// Lets time pass.
    Advance { ms: u64 },
    /// Lets time pass for the connections of a broker with two clocks.
    AgeConnections { ms: u64 },
    /// Steps the wall clock, while no time passes.
    SetWallClock { ms: i64 },
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct BrokerPlan {
    /// The text of a broker.conf.
    pub settings: String,
    pub advertised_port: u16,
    /// Whether the master of its group belongs on this machine.
    #[serde(default)]
    pub is_preferred: bool,
}

/// A controller without peers.
#[derive(Deserialize)]
pub struct Controller {
    pub address: String,
    /// On the real file system.
    pub directory: PathBuf,
}

#[derive(Deserialize)]
#[serde(remote = "Operation", rename_all = "camelCase")]
enum FailingOperation {
    Read,
    Write,
    Sync,
    Allocate,
}

#[derive(Serialize)]
#[serde(tag = "type", rename_all = "camelCase")]
pub enum Output {
    Done { id: u64, ports: Vec<u16> },
    Log { id: u64, records: Vec<(u64, usize, i32)> },
    Failed { id: u64, text: String },
    Event { text: String },
    Dropped { text: String, topic: String, count: u64 },
    Removed { text: String },
    Panic { text: String },
}

impl Output {
    pub fn failed(id: u64, error: &dyn Error) -> Self {
        let causes: Vec<_> =
            std::iter::successors(Some(error), |&error| error.source()).map(|e| e.to_string()).collect();
        Self::Failed { id, text: causes.join(": ") }
    }

    pub fn send(&self) {
        println!("{}", serde_json::json!(self));
    }

    pub fn event(broker_name: &str, event: BrokerEvent) -> Self {
        let text = format!("{broker_name}: {event}");
        match event {
            BrokerEvent::MessagesDropped { topic, count, .. } => Self::Dropped { text, topic, count },
            BrokerEvent::MessagesRemoved { .. } => Self::Removed { text },
            _ => Self::Event { text },
        }
    }
}
