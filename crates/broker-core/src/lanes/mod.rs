//! The threads for work that waits for the disk or takes long, so that it holds up no event loop.
//!
//! Each [`Lane`] has its own threads and its own queue, so work of one kind never waits for that of another. Within a
//! lane, parties take turns, and so do the connections of each.

pub(crate) mod blocking;
mod pool;
mod schedule;

use std::sync::Arc;

pub(crate) use pool::{Pool, Requester};

/// A kind of work. A lane with one thread is serial: it runs the jobs of a connection in their order, one at a time.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Lane {
    /// Reads of old messages, and searches in indexes.
    Backlogs,
    /// Sends, acknowledgements and subscriptions that need the disk or are large, and the routes that sends wait for.
    Messages,
    /// Lists and statistics that grow with a table.
    Queries,
    /// An administrator's changes of the tables. Serial.
    Changes,
    /// What completes an accepted change, such as the deletion of queues.
    FollowUps,
    /// Changes and copies of users and policies, which write their file. Serial.
    Users,
    /// What a new replica or a backup copies. Serial.
    Copies,
    /// The polls with which replicas stay in step. Serial.
    Replication,
}

/// How a lane runs its jobs.
#[derive(Debug, Clone, Copy)]
struct Rules {
    /// The name of its threads, after `rocketmq-`.
    name: &'static str,
    max_threads: usize,
    /// A job only produces a response. So it waits while its client is congested, and is dropped if that has gone.
    only_reads: bool,
    /// When the cores are busy, other threads come first.
    has_low_priority: bool,
}

impl Lane {
    const ALL: [Self; 8] = [
        Self::Backlogs,
        Self::Messages,
        Self::Queries,
        Self::Changes,
        Self::FollowUps,
        Self::Users,
        Self::Copies,
        Self::Replication,
    ];

    fn rules(self) -> Rules {
        let plain = |name, max_threads| Rules { name, max_threads, only_reads: false, has_low_priority: false };
        match self {
            Self::Backlogs => Rules { only_reads: true, has_low_priority: true, ..plain("backlog", 4) },
            Self::Messages => plain("messages", 16),
            Self::Queries => Rules { only_reads: true, ..plain("queries", 2) },
            Self::Changes => plain("changes", 1),
            Self::FollowUps => plain("follow-ups", 4),
            Self::Users => plain("users", 1),
            Self::Copies => plain("copies", 1),
            Self::Replication => plain("polls", 1),
        }
    }
}

/// The lanes of one broker. One without work has no threads.
pub(crate) struct Lanes([Arc<Pool>; Lane::ALL.len()]);

impl Default for Lanes {
    fn default() -> Self {
        Self(Lane::ALL.map(|lane| Pool::new(lane.rules())))
    }
}

impl Lanes {
    pub(crate) fn get(&self, lane: Lane) -> &Arc<Pool> {
        &self.0[lane as usize]
    }
}
