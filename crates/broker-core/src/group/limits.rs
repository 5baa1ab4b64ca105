//! Enforces the limits of a whole group on its pops: messages in flight, and a rate.
//!
//! The count in flight is that of the checkpoints and orderly batches, so it is rebuilt with them. A message that waits for its retry
//! does not count: a few failures with a long backoff would stop the group. The rate's window is in memory only.
//!
//! A lite group counts its names in flight itself (`lite/batches.rs`), and takes only its rate from here.

use std::collections::HashMap;
use std::hash::{BuildHasher, RandomState};
use std::time::Duration;

use parking_lot::{Mutex, MutexGuard};
use serde::Serialize;
use smol_str::SmolStr;

use super::Groups;
use super::rate_window::{Quota, RateWindow};
use crate::meta::group_limits::GroupLimits;
use crate::meta::lite::LiteGroup;
use crate::pipeline::writer::Writer;

type Windows = HashMap<SmolStr, RateWindow>;

/// A fixed set of locks, picked by a hash of the group. Only groups with limits take one, after their pop lock.
#[derive(Default)]
pub(super) struct LimitLocks {
    locks: [Mutex<Windows>; 32],
    hasher: RandomState,
}

impl LimitLocks {
    fn lock(&self, group: &str) -> MutexGuard<'_, Windows> {
        self.locks[self.hasher.hash_one(group) as usize % self.locks.len()].lock()
    }

    pub(super) fn forget(&self, group: &str) {
        self.lock(group).remove(group);
    }
}

/// What a group may pop now. Its other pops, of any topic, wait until this is dropped.
pub(crate) struct Allowance<'a> {
    group: &'a str,
    windows: MutexGuard<'a, Windows>,
    /// How many messages each limit allows.
    by_in_flight: usize,
    by_rate: usize,
    /// The uptime at which a limit that is reached may allow more. Everything else that frees room calls [`wake_limited`].
    pub(crate) grows_at: Option<Duration>,
}

impl Allowance<'_> {
    pub(crate) fn count(&self) -> usize {
        self.by_in_flight.min(self.by_rate)
    }

    /// Counts messages that are now in flight against the rate.
    pub(crate) fn spend(mut self, count: usize, now: Duration) {
        if let Some(window) = self.windows.get_mut(self.group) {
            window.record(count, now);
        }
    }
}

/// The limits of a group, and the one that keeps its messages waiting. The names are those of the TypeScript API.
#[derive(Debug, Serialize)]
#[cfg_attr(feature = "typescript", derive(ts_rs::TS), ts(optional_fields))]
pub struct LimitReport {
    #[serde(flatten)]
    limits: GroupLimits,
    #[serde(skip_serializing_if = "Option::is_none")]
    reached: Option<GroupLimit>,
}

#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
#[cfg_attr(feature = "typescript", derive(ts_rs::TS))]
enum GroupLimit {
    MaxInFlight,
    RateLimit,
}

impl Groups {
    /// An orderly pop passes its `attempt_id`: a batch with that id never reached its client, and must not block its own repetition.
    pub(crate) fn allowance<'a>(
        &'a self,
        group: &'a str,
        limits: GroupLimits,
        attempt_id: Option<&str>,
    ) -> Allowance<'a> {
        let (mut windows, clock) = (self.limit_locks.lock(group), &self.writer.clock);
        let (now, mut by_in_flight, mut by_rate, mut grows_at) = (clock.uptime(), usize::MAX, usize::MAX, None);
        if let Some(max) = limits.max_in_flight {
            let (orderly, left_ms) = self.writer.meta.order_infos.lock().invisible(group, attempt_id, clock.now_ms());
            by_in_flight = max.saturating_sub(self.checkpoints.held_by(group) + orderly);
            grows_at = left_ms.filter(|_| by_in_flight == 0).map(|ms| now + Duration::from_millis(ms.unsigned_abs()));
        }
        if let Some(quota) = limits.rate_limit.map(Quota::per_second) {
            let window = windows.entry(group.into()).or_default();
            by_rate = window.available(quota, now);
            grows_at = window.next_release(quota).filter(|_| by_rate == 0).max(grows_at);
        } else {
            windows.remove(group);
        }
        Allowance { group, windows, by_in_flight, by_rate, grows_at }
    }

    /// What the rate of a lite group allows; `None` if it has no rate.
    pub(crate) fn rate_allowance<'a>(&'a self, group: &'a str, limits: GroupLimits) -> Option<Allowance<'a>> {
        limits.rate_limit.map(|_| self.allowance(group, GroupLimits { max_in_flight: None, ..limits }, None))
    }

    /// How many names the members of a lite group hold; `None` for any other group.
    fn names_in_flight(&self, group: &str) -> Option<usize> {
        let config = self.writer.meta.groups.get(group)?;
        let parent = LiteGroup::of(&config)?.parent;
        self.writer.lite.view(|state| Some(state.parents.get(parent)?.groups.get(group)?.batches.in_flight()))
    }

    /// `None` for a group without limits.
    pub(crate) fn limit_report(&self, group: &str) -> Option<LimitReport> {
        let limits = limits_of(&self.writer, group)?;
        let names_in_flight = self.names_in_flight(group).unwrap_or(0);
        let allowance = self.allowance(group, limits, None);
        // A busy window frees a few messages in every millisecond, which held pops take a moment later.
        let is_rate_used =
            limits.rate_limit.is_some_and(|rate| allowance.by_rate <= Quota::per_second(rate).count / 10);
        let reached = if allowance.by_in_flight <= names_in_flight {
            Some(GroupLimit::MaxInFlight)
        } else {
            is_rate_used.then_some(GroupLimit::RateLimit)
        };
        Some(LimitReport { limits, reached })
    }
}

fn limits_of(writer: &Writer, group: &str) -> Option<GroupLimits> {
    GroupLimits::of(&writer.meta.groups.get(group)?.attributes)
}

/// Serves the held pops of a group after some of its messages have left flight, if that is limited. The caller holds no lock.
pub(crate) fn wake_limited(writer: &Writer, group: &str) {
    if limits_of(writer, group).is_some_and(|limits| limits.max_in_flight.is_some()) {
        writer.waiters.serve_group(group);
    }
}

/// Serves the held pops of a group whose limits may have been raised or removed.
pub(crate) fn wake_after_change(writer: &Writer, group: &str) {
    writer.waiters.serve_group(group);
    writer.lite.call_group(group);
    writer.waiters.wake_called(&mut Vec::new());
}
