//! Which brokers are alive. Brokers send heartbeats to every controller, so this is not replicated, and a new leader knows it at once.

use std::cmp::Reverse;
use std::collections::{BTreeMap, HashMap};
use std::time::Duration;

use rocketmq_codec::header::BrokerHeartbeatRequestHeader;

use crate::state::{MAX_GROUPS, MAX_NAME_BYTES, MAX_REPLICAS};

/// Apache's `controllerHeartBeatTimeoutMills`.
const DEFAULT_TIMEOUT: Duration = Duration::from_secs(10);
/// A longer step of time means that this process was paused.
const PAUSE: Duration = Duration::from_millis(500);

/// The greater, the better as a master (`DefaultElectPolicy.java`).
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Rank {
    /// The winner is the only in-sync replica at first, so one that is about to time out comes last.
    is_responsive: bool,
    epoch: i32,
    max_offset: i64,
    priority: Reverse<i32>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Status {
    Alive(Rank),
    /// Silent, but this controller has not been listening for a whole timeout.
    Unknown,
    Dead,
}

struct Heartbeat {
    /// `None` once it has closed.
    connection: Option<u64>,
    at: Duration,
    timeout: Duration,
    rank: Rank,
}

#[derive(Default)]
pub(crate) struct Liveness {
    /// By broker name and id.
    heartbeats: HashMap<String, BTreeMap<i64, Heartbeat>>,
    now: Duration,
    listening_since: Duration,
}

impl Liveness {
    /// Sets the time since the start. It has to be called more often than [`PAUSE`].
    pub(crate) fn advance(&mut self, now: Duration) {
        if now > self.now + PAUSE {
            self.listening_since = now;
        }
        self.now = now;
    }

    pub(crate) fn record(&mut self, connection: u64, header: &BrokerHeartbeatRequestHeader<'_>) {
        // A heartbeat without an epoch is meant for the name server.
        let (Some(id), Some(epoch)) = (header.broker_id, header.epoch) else { return };
        let name = &*header.broker_name;
        if self.heartbeats.len() >= MAX_GROUPS && !self.heartbeats.contains_key(name) {
            self.heartbeats.retain(|_, group| group.values().any(|last| last.connection.is_some()));
        }
        if name.len() > MAX_NAME_BYTES || (self.heartbeats.len() >= MAX_GROUPS && !self.heartbeats.contains_key(name)) {
            return;
        }
        let timeout = header
            .heartbeat_timeout_mills
            .and_then(|ms| u64::try_from(ms).ok())
            .map_or(DEFAULT_TIMEOUT, Duration::from_millis);
        let priority = Reverse(header.election_priority.unwrap_or(i32::MAX));
        let rank = Rank { is_responsive: true, epoch, max_offset: header.max_offset.unwrap_or(-1), priority };
        let group = self.heartbeats.entry(name.to_owned()).or_default();
        group.insert(id, Heartbeat { connection: Some(connection), at: self.now, timeout, rank });
        if group.len() > MAX_REPLICAS
            && let Some((&oldest, _)) = group.iter().min_by_key(|(_, last)| last.at)
        {
            group.remove(&oldest);
        }
    }

    /// Returns whether the connection was a broker's.
    pub(crate) fn disconnected(&mut self, connection: u64) -> bool {
        let all = self.heartbeats.values_mut().flat_map(BTreeMap::values_mut);
        all.filter_map(|last| last.connection.take_if(|id| *id == connection)).count() > 0
    }

    pub(crate) fn status(&self, broker_name: &str, id: i64) -> Status {
        let group = self.heartbeats.get(broker_name);
        let timeout = match group.and_then(|group| group.get(&id)) {
            Some(Heartbeat { connection: None, .. }) => return Status::Dead,
            Some(last) if self.now - last.at <= last.timeout => {
                return Status::Alive(Rank { is_responsive: self.now - last.at <= last.timeout / 2, ..last.rank });
            }
            Some(last) => last.timeout,
            None => group.and_then(|group| group.values().map(|other| other.timeout).max()).unwrap_or(DEFAULT_TIMEOUT),
        };
        if self.now - self.listening_since <= timeout { Status::Unknown } else { Status::Dead }
    }

    pub(crate) fn is_alive(&self, broker_name: &str, id: i64) -> bool {
        matches!(self.status(broker_name, id), Status::Alive(_))
    }
}
