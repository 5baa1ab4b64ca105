//! How far the members of a group agree on dividing its queues. Each computes its own share, and none can see the
//! others.

use rocketmq_codec::body::Allocation;

/// Each level includes those before it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Agreement {
    /// Some member announces nothing: it is Apache's, or of an earlier release.
    Nothing,
    /// Every member keeps a claim or a lock on a queue until it has finished with it.
    HandOver,
    /// All have the same allocation strategy.
    Strategy,
    /// All know the same queues of the same topics.
    Queues,
}

impl Agreement {
    /// Compares what each member has announced.
    pub(super) fn of<'a>(announced: impl Iterator<Item = Option<&'a Allocation>>) -> Self {
        let Some(all) = announced.collect::<Option<Vec<_>>>() else { return Self::Nothing };
        if all.iter().all(|each| each.strategy == all[0].strategy && each.queues == all[0].queues) {
            return Self::Queues;
        }
        if all.iter().all(|each| each.strategy == all[0].strategy) { Self::Strategy } else { Self::HandOver }
    }

    /// Its name on the wire.
    pub fn name(self) -> &'static str {
        match self {
            Self::Nothing => "nothing",
            Self::HandOver => "handOver",
            Self::Strategy => "strategy",
            Self::Queues => "queues",
        }
    }
}
