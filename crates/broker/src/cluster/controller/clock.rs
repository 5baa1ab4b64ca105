//! Has the controller compare this machine's clock with those of the other replicas, and reports a difference.

use std::time::Duration;

use rocketmq_broker_core::pipeline::cluster_clock::{ClusterClock, Reading};
use rocketmq_codec::header::{CLOCK_VERDICT_FIELD, ClockReading, ClockVerdict, ReplicaGroupHeader};
use rocketmq_codec::{EncodeHeader, FrameWriter};
use rocketmq_remoting::OwnedCommand;

use crate::cluster::calls::parsed;
use crate::cluster::node::Node;

/// How soon a comparison that is not finished is repeated.
const REPEAT_AFTER: Duration = Duration::from_millis(100);

/// The header of a poll for the role.
pub(super) struct Poll<'a> {
    group: ReplicaGroupHeader<'a>,
    id: i64,
    reading: Option<Reading>,
}

impl EncodeHeader for Poll<'_> {
    fn encode(&self, writer: &mut FrameWriter<'_>) {
        self.group.encode(writer);
        if let Some(Reading { wall_ms, is_confirmed, .. }) = self.reading {
            ClockReading { replica_id: self.id, wall_ms, is_confirmed }.encode(writer);
        }
    }
}

pub(super) struct ClockCheck<'a> {
    node: &'a Node,
    clock: Option<&'a ClusterClock>,
    is_pending: bool,
    is_reported: bool,
}

impl<'a> ClockCheck<'a> {
    pub(super) fn new(node: &'a Node) -> Self {
        Self { node, clock: node.core.cluster_clock.as_deref(), is_pending: false, is_reported: false }
    }

    pub(super) fn poll<'h>(&self, group: ReplicaGroupHeader<'h>, id: i64) -> Poll<'h> {
        Poll { group, id, reading: self.clock.map(ClusterClock::read) }
    }

    /// Follows the verdict in a successful response.
    pub(super) fn adopt(&mut self, poll: &Poll<'_>, response: &OwnedCommand) {
        let Some((clock, reading)) = self.clock.zip(poll.reading) else { return };
        let verdict = parsed(response, CLOCK_VERDICT_FIELD);
        clock.adopt(reading, verdict);
        self.node.core.writer.replicas.set_clock_disputed(clock.is_disputed());
        // A replica that is confirmed has no need to hurry when another one is wrong.
        self.is_pending = verdict == Some(ClockVerdict::Pending) && !reading.is_confirmed;
        let seconds = clock.error_ms() / 1_000;
        if self.is_pending || std::mem::replace(&mut self.is_reported, seconds != 0) == (seconds != 0) {
            return;
        }
        if seconds == 0 {
            return self.node.inform("this machine's clock agrees with the other replicas again".to_owned());
        }
        self.node.warn(format!(
            "this machine's clock is {} s {} the time of the replicas of broker {}, which this broker keeps using; it leaves the \
             master role to another replica if one can take it; synchronize the clock with NTP",
            seconds.unsigned_abs(),
            if seconds > 0 { "ahead of" } else { "behind" },
            poll.group.broker_name,
        ));
    }

    /// Whether the broker has to wait before it writes, because its clock may have been wrong since its start.
    pub(super) fn is_awaited(&self) -> bool {
        self.clock.is_some_and(ClusterClock::is_awaited)
    }

    /// `interval`, or less while a comparison is not finished.
    pub(super) fn pause(&self, interval: Duration) -> Duration {
        if self.is_pending || self.clock.is_some_and(ClusterClock::is_doubtful) {
            interval.min(REPEAT_AFTER)
        } else {
            interval
        }
    }
}
