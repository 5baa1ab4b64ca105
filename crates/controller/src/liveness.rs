//! Which brokers are alive. Brokers send heartbeats to every controller, so this is not replicated, and a new leader knows it at once.

use std::cmp::Reverse;
use std::collections::{BTreeMap, HashMap};
use std::time::Duration;

use rocketmq_codec::header::{BrokerHeartbeatRequestHeader, ClockReading, ClockVerdict, Impairment};

use crate::clocks::{PeerClock, Sample};
use crate::state::{MAX_GROUPS, MAX_NAME_BYTES, MAX_REPLICAS};

/// Apache's `controllerHeartBeatTimeoutMills`.
const DEFAULT_TIMEOUT: Duration = Duration::from_secs(10);

/// In heartbeat timeouts: how long a replica has to be healthy before the master role moves back to it.
const PROBATION: u32 = 10;
/// The probation doubles with each further failure, this many times at most.
const MAX_DOUBLINGS: u32 = 6;
/// In heartbeat timeouts: a replica that was healthy for this long starts over with the shortest probation.
const FORGIVEN_AFTER: u32 = 2_400;

/// What a broker's last heartbeat said.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Report {
    /// The last epoch of its log, and the log's end. A log has every confirmed message that a lower one has.
    pub(crate) position: (i32, i64),
    pub(crate) priority: Reverse<i32>,
    /// Only of a broker that confirms nothing while other replicas are eligible.
    pub(crate) min_in_sync: Option<usize>,
    /// The epoch of the in-sync set at which it saw no master. Apache's brokers do not tell.
    pub(crate) idle_epoch: Option<i32>,
    pub(crate) impairment: Option<Impairment>,
    /// For how long it has been alive with this impairment, or without any.
    pub(crate) steady_for: Duration,
    pub(crate) timeout: Duration,
    /// It is not about to time out.
    pub(crate) is_responsive: bool,
    /// The master role belongs on its node.
    pub(crate) is_preferred: bool,
    /// Its node is about to stop.
    pub(crate) is_draining: bool,
    /// It never joins the in-sync set.
    pub(crate) is_standby: bool,
    /// How often it has failed after a probation.
    failures: u32,
}

impl Report {
    pub(crate) fn is_fit(&self) -> bool {
        self.impairment.is_none() && self.is_responsive
    }

    /// Whether it has been healthy for long enough to get the master role back. A replica that keeps failing waits longer each time.
    pub(crate) fn has_passed_probation(&self) -> bool {
        let doublings = self.failures.saturating_sub(1).min(MAX_DOUBLINGS);
        self.impairment.is_none() && self.steady_for >= self.timeout.saturating_mul(PROBATION << doublings)
    }

    /// The failures once the period of this report has ended. A planned stop is none.
    fn failures_afterwards(&self) -> u32 {
        match self.has_passed_probation() && !self.is_draining {
            true if self.steady_for >= self.timeout.saturating_mul(FORGIVEN_AFTER) => 1,
            has_failed => self.failures.saturating_add(has_failed.into()),
        }
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Status {
    Alive(Report),
    /// Silent, but this controller has not been listening for a whole timeout.
    Unknown,
    Dead,
}

struct Heartbeat {
    /// `None` once it has closed.
    connection: Option<u64>,
    at: Duration,
    confirm_offset: i64,
    clock: PeerClock,
    report: Report,
}

#[derive(Default)]
pub(crate) struct Liveness {
    /// By broker name and id.
    heartbeats: HashMap<String, BTreeMap<i64, Heartbeat>>,
    now: Duration,
    /// The length of all pauses of this process.
    paused: Duration,
}

impl Liveness {
    /// Sets the time since the start.
    pub(crate) fn advance(&mut self, now: Duration) {
        self.now = now;
    }

    /// Sets for how long this process has been paused since the start. No heartbeat ages in a pause, because the next
    /// one may be waiting unread.
    pub(crate) fn discount(&mut self, paused: Duration) {
        let pause = paused - std::mem::replace(&mut self.paused, paused);
        if !pause.is_zero() {
            self.heartbeats.values_mut().flat_map(BTreeMap::values_mut).for_each(|last| last.at += pause);
        }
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
        let group = self.heartbeats.entry(name.to_owned()).or_default();
        let clock = match group.get(&id) {
            Some(last) if last.connection == Some(connection) => last.clock,
            _ if header.compares_clock == Some(true) => PeerClock::Awaited,
            _ => PeerClock::Hidden,
        };
        let has_wrong_clock = clock.sample().is_some_and(|clock| clock.is_wrong(self.now));
        let impairment = header.impairment.or(has_wrong_clock.then_some(Impairment::WrongClock));
        let continued = group.get(&id).filter(|last| {
            last.connection.is_some() && self.now - last.at <= timeout && last.report.impairment == impairment
        });
        let report = Report {
            position: (epoch, header.max_offset.unwrap_or(-1)),
            priority: Reverse(header.election_priority.unwrap_or(i32::MAX)),
            min_in_sync: header.min_in_sync_replicas.and_then(|min| usize::try_from(min).ok()),
            idle_epoch: header.idle_epoch,
            impairment,
            steady_for: continued.map_or(Duration::ZERO, |last| last.report.steady_for + (self.now - last.at)),
            timeout,
            is_responsive: true,
            is_preferred: header.is_preferred == Some(true),
            is_draining: header.is_draining == Some(true),
            is_standby: header.is_standby == Some(true),
            failures: match continued {
                Some(last) => last.report.failures,
                None => group.get(&id).map_or(0, |last| last.report.failures_afterwards()),
            },
        };
        // A broker that acknowledges without all its slaves may lose what it has confirmed in an ordinary failover.
        let confirm_offset = report.min_in_sync.and(header.confirm_offset).unwrap_or(0);
        group.insert(id, Heartbeat { connection: Some(connection), at: self.now, confirm_offset, clock, report });
        if group.len() > MAX_REPLICAS
            && let Some((&oldest, _)) = group.iter().min_by_key(|(_, last)| last.at)
        {
            group.remove(&oldest);
        }
    }

    /// Records the clock of a replica, and compares it with those of the others.
    pub(crate) fn compare_clock(&mut self, broker_name: &str, reading: &ClockReading) -> ClockVerdict {
        let group = self.heartbeats.get(broker_name).into_iter().flatten();
        let others = group.filter(|(id, _)| **id != reading.replica_id && self.is_alive(broker_name, **id));
        let others: Vec<_> = others.map(|(_, last)| last.clock).collect();
        let Some(own) = self.heartbeats.get_mut(broker_name).and_then(|group| group.get_mut(&reading.replica_id))
        else {
            // Its first heartbeat is on its way.
            return ClockVerdict::Pending;
        };
        let mut sample = Sample::new(reading, own.clock.sample(), self.now);
        let verdict = sample.judge(&others);
        own.clock = PeerClock::Read(sample);
        verdict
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
            Some(&Heartbeat { at, report, .. }) if self.now - at <= report.timeout => {
                return Status::Alive(Report { is_responsive: self.now - at <= report.timeout / 2, ..report });
            }
            Some(last) => last.report.timeout,
            None => group
                .and_then(|group| group.values().map(|other| other.report.timeout).max())
                .unwrap_or(DEFAULT_TIMEOUT),
        };
        if self.now - self.paused <= timeout { Status::Unknown } else { Status::Dead }
    }

    /// The confirm offset in a broker's last heartbeat, however old.
    pub(crate) fn confirm_offset(&self, broker_name: &str, id: i64) -> i64 {
        self.heartbeats.get(broker_name).and_then(|group| group.get(&id)).map_or(0, |last| last.confirm_offset)
    }

    /// By a broker's last heartbeat, however old.
    pub(crate) fn is_standby(&self, broker_name: &str, id: i64) -> bool {
        self.heartbeats.get(broker_name).and_then(|group| group.get(&id)).is_some_and(|last| last.report.is_standby)
    }

    pub(crate) fn is_alive(&self, broker_name: &str, id: i64) -> bool {
        matches!(self.status(broker_name, id), Status::Alive(_))
    }
}
