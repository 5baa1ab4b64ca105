//! Has the controller compare this machine's clock with those of the other replicas, and reports a difference.

use std::time::Duration;

use rocketmq_broker_core::time::cluster_clock::{ClusterClock, Reading, Trust};
use rocketmq_codec::header::{ClockReading, ClockVerdict, ReplicaGroupHeader};
use rocketmq_codec::{EncodeHeader, FrameWriter};
use rocketmq_remoting::OwnedCommand;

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

/// What the log says about the clock.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Finding {
    Right,
    Wrong,
    Disputed,
}

pub(super) struct ClockCheck<'a> {
    node: &'a Node,
    clock: Option<&'a ClusterClock>,
    reported: Finding,
}

impl<'a> ClockCheck<'a> {
    pub(super) fn new(node: &'a Node) -> Self {
        Self { node, clock: node.core.cluster_clock.as_deref(), reported: Finding::Right }
    }

    pub(super) fn poll<'h>(&self, group: ReplicaGroupHeader<'h>, id: i64) -> Poll<'h> {
        Poll { group, id, reading: self.clock.map(ClusterClock::read) }
    }

    /// Follows the verdict in a successful response.
    pub(super) fn adopt(&mut self, poll: &Poll<'_>, response: &OwnedCommand) {
        let Some((clock, reading)) = self.clock.zip(poll.reading) else { return };
        let verdict = ClockVerdict::from_fields(|name| response.ext_field(name));
        clock.adopt(reading, verdict, self.node.core.store.last_store_timestamp());
        let seconds = clock.error_ms() / 1_000;
        let finding = match clock.trust() {
            Trust::Awaited => return,
            Trust::Disputed => Finding::Disputed,
            _ if seconds == 0 => Finding::Right,
            _ => Finding::Wrong,
        };
        self.node.master.clock_compared();
        if std::mem::replace(&mut self.reported, finding) != finding {
            self.report(&poll.group.broker_name, seconds);
        }
    }

    fn report(&self, broker_name: &str, seconds: i64) {
        match self.reported {
            Finding::Right => self.node.inform("this machine's clock agrees with the other replicas again".to_owned()),
            Finding::Disputed => self.node.warn(format!(
                "broker {broker_name}: the replicas' clocks disagree, and none has a majority, so delayed messages, retries, \
                 schedules and expiry wait; synchronize the clocks, or start another replica"
            )),
            Finding::Wrong => self.node.warn(format!(
                "this machine's clock is {} s {} the time of the replicas of broker {broker_name}, which this broker keeps \
                 using; it leaves the master role to another replica if one can take it; synchronize the clock with NTP",
                seconds.unsigned_abs(),
                if seconds > 0 { "ahead of" } else { "behind" },
            )),
        }
    }

    /// Whether the broker has to wait before it becomes the master, because its clock is being compared.
    pub(super) fn is_awaited(&self) -> bool {
        self.clock.is_some_and(|clock| clock.trust() == Trust::Awaited)
    }

    /// Whether every round should poll. A slave that arrives may end the doubt, and also lets sends in.
    pub(super) fn is_doubtful(&self) -> bool {
        self.clock.is_some_and(ClusterClock::is_doubtful)
    }

    /// `interval`, or less while the time is in doubt.
    pub(super) fn pause(&self, interval: Duration) -> Duration {
        if self.is_doubtful() { interval.min(REPEAT_AFTER) } else { interval }
    }
}
