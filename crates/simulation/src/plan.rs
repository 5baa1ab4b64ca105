//! What a seed chooses for a whole run. Each run leaves things out, because a fault often needs another to be absent.

use std::time::Duration;

use crate::kernel::Host;
use crate::kernel::random::{one_in, pick};
use crate::layout::{Layout, NODES_PER_SET, Set};

/// How far a node's wall clock may be ahead.
pub(crate) const MAX_CLOCK_ERROR: Duration = Duration::from_millis(200);
pub(crate) const MAX_LOG_BYTES: u64 = 256 << 10;
/// What log and archive may take of a small disk before that counts as full.
pub(crate) const SMALL_DISK_BYTES: u64 = 384 << 10;
/// Of each broker and name server.
pub(crate) const MAX_CONNECTIONS: usize = 64;
pub(crate) const DELAY_LEVELS_MS: [i64; 3] = [1_000, 2_000, 4_000];

#[derive(Debug, Clone, Copy)]
pub(crate) struct Plan {
    pub(crate) layout: Layout,
    /// Of each set.
    pub(crate) nodes: Host,
    pub(crate) sync_flush: bool,
    /// Log files are deleted, so messages move to the archive. No write fails for space then, because that may drop
    /// them.
    pub(crate) expires: bool,
    /// They are deleted because a topic floods a log of [`MAX_LOG_BYTES`], and not after two seconds.
    pub(crate) is_flooded: bool,
    /// The flood fills a disk of [`SMALL_DISK_BYTES`] instead.
    pub(crate) has_small_disk: bool,
    /// Clients that follow routes reach the brokers through a tunnel, whose entry is any node of the first set.
    pub(crate) has_tunnels: bool,
    /// Replicas compress their links, and so do half of the clients' connections.
    pub(crate) compresses: bool,
    pub(crate) log_file_bytes: u64,
    /// How often log, queues and offsets are saved.
    pub(crate) save_ms: u64,
    pub(crate) timer_precision_ms: i64,
    /// All brokers but the standbys have outside addresses, and half of the lookups ask for those.
    pub(crate) has_outside: bool,
    /// No fault strikes and clients wait for their responses, so nothing may be stored or delivered twice.
    pub(crate) has_only_planned_stops: bool,
}

impl Plan {
    pub(crate) fn choose() -> Self {
        let (nodes, sync_flush, expires) = (pick(&[1, NODES_PER_SET]), one_in(3), one_in(2));
        let is_flooded = expires && one_in(3);
        Self {
            layout: Layout::PLAIN,
            nodes,
            sync_flush,
            expires,
            is_flooded,
            has_small_disk: is_flooded && one_in(2),
            has_tunnels: false,
            compresses: false,
            log_file_bytes: pick(&[8, 16, 64]) << 10,
            save_ms: pick(&[300, 1_000, 5_000]),
            timer_precision_ms: pick(&[200, 1_000]),
            has_outside: false,
            has_only_planned_stops: false,
        }
    }

    /// Nothing expires in such a run, and its other choices are as in any.
    pub(crate) fn choose_with_layout() -> Self {
        Self {
            layout: Layout::choose(),
            nodes: NODES_PER_SET,
            expires: false,
            is_flooded: false,
            has_small_disk: false,
            ..Self::choose()
        }
    }

    /// Nothing expires in such a run, because that takes a leap of time which outlasts every lease.
    pub(crate) fn choose_with_planned_stops() -> Self {
        Self {
            nodes: pick(&[1, NODES_PER_SET, NODES_PER_SET]),
            has_only_planned_stops: true,
            expires: false,
            is_flooded: false,
            has_small_disk: false,
            ..Self::choose()
        }
    }

    /// For a scenario: it leaves nothing to the seed.
    pub(crate) fn fixed(layout: Layout) -> Self {
        Self {
            layout,
            nodes: NODES_PER_SET,
            sync_flush: false,
            expires: false,
            is_flooded: false,
            has_small_disk: false,
            has_tunnels: false,
            compresses: false,
            log_file_bytes: 64 << 10,
            save_ms: 5_000,
            timer_precision_ms: 1_000,
            has_outside: false,
            has_only_planned_stops: false,
        }
    }

    pub(crate) fn is_plain(self) -> bool {
        self.layout == Layout::PLAIN
    }

    pub(crate) fn is_cluster(self) -> bool {
        self.nodes > 1
    }

    pub(crate) fn is_plain_cluster(self) -> bool {
        self.is_plain() && self.is_cluster()
    }

    pub(crate) fn hosts_of(self, set: Set) -> Vec<Host> {
        (set.first_host()..set.first_host() + self.nodes).collect()
    }

    /// A broker recognizes a message only while it has its log file.
    pub(crate) fn deduplicates(self) -> bool {
        !self.expires
    }

    /// A single broker serves a message before it is flushed. Without `sync_flush`, its power cuts spare the log.
    pub(crate) fn may_lose_what_was_read(self) -> bool {
        !self.is_cluster() && self.sync_flush && !self.has_only_planned_stops
    }
}
