//! Lite topics: named, ordered streams under a parent topic, made by their first message.
//!
//! A message is stored once, in its parent, with its name and offset as properties. Memory has a few numbers for each name
//! ([`state`]), and one index maps name and offset to the record ([`reading`]). Both follow from the commit log ([`following`]). Until a
//! broker has a parent, none of this runs.

mod appending;
pub(crate) mod batches;
mod checkpoint;
pub(crate) mod entry;
pub(crate) mod export;
pub(crate) mod failures;
mod following;
pub(crate) mod group;
mod life_cycle;
pub(crate) mod reading;
pub(crate) mod starts;
pub(crate) mod state;
pub(crate) mod topic;
mod unread;

use std::sync::atomic::{AtomicBool, AtomicI64, AtomicUsize, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use parking_lot::{Mutex, RwLock};
use rocketmq_codec::{Refusal, response_code};
use rocketmq_env::{Clock, Fs, Unparker};
use rocketmq_store::MessageStore;
use serde::{Deserialize, Serialize};
use state::{Parent, State};

use crate::index::{Files, Index};
use crate::lanes::blocking::check_may_block;
use crate::meta::Meta;
use crate::persist::checkpoint::CheckpointFile;
use crate::waiters::QueueWaiters;

pub(crate) const FILE: &str = "config/liteTopics.jsonl";
pub(crate) const INDEX: &str = "lite/";
/// Lite topics that a pass over all of them looks at under the lock at a time.
const PASS_STEP: usize = 4_096;
/// The shortest time between two looks at the deadlines of waits.
const DEADLINE_CHECK: Duration = Duration::from_millis(100);

#[derive(Debug, Default, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(transparent)]
struct Coverage {
    /// The position before which the index lacks the archive's records.
    gap_end: i64,
}

pub(crate) struct Lite {
    fs: Arc<dyn Fs>,
    clock: Arc<dyn Clock>,
    store: Arc<MessageStore>,
    meta: Arc<Meta>,
    waiters: Arc<QueueWaiters>,
    /// The locks are taken in this order. This one is held while the log is read.
    following: Mutex<()>,
    /// `None` until there is a parent.
    index_files: Mutex<Option<Files<Coverage>>>,
    checkpoint: CheckpointFile,
    state: Mutex<State>,
    /// Its horizon is a log position in MiB.
    index: Mutex<Index<Coverage>>,
    /// A slave holds a clone while it copies its master's archive.
    archive_copies: Arc<()>,
    is_active: AtomicBool,
    /// Whether this broker takes writes.
    is_writer: AtomicBool,
    /// The uptime since which it also has read its log, and serves lite topics.
    serving_since: RwLock<Option<Duration>>,
    /// Copies of the state's values, for callers that must not wait for its lock.
    needs_snapshot_before: AtomicI64,
    count: AtomicUsize,
    /// The service that follows the log and writes the files, and the master's.
    follower: OnceLock<Unparker>,
    server: Mutex<Option<Unparker>>,
}

impl Lite {
    /// Whether this broker has ever had a parent.
    pub(crate) fn is_active(&self) -> bool {
        self.is_active.load(Ordering::Acquire)
    }

    pub(crate) fn serving_since(&self) -> Option<Duration> {
        *self.serving_since.read()
    }

    /// Runs `work` on the state of a master. The caller wakes the waiters afterwards, once it holds no lock.
    pub(crate) fn serve<T>(&self, work: impl FnOnce(&mut State) -> T) -> Result<T, Refusal> {
        if self.serving_since().is_none() && self.is_writer.load(Ordering::Acquire) {
            // The first parent may have been created a moment ago.
            check_may_block()?;
            let started = self.activate().and_then(|()| self.catch_up(following::STEP_BYTES as i64));
            started.map_err(|cause| Refusal::system_error(format_args!("the lite topics cannot be read: {cause}")))?;
        }
        let mut state = self.state.lock();
        if self.serving_since().is_none() {
            return Err(self.not_serving(&state));
        }
        let result = work(&mut state);
        self.publish(&mut state);
        Ok(result)
    }

    /// Lets go of a closed connection. Its members keep their subscriptions.
    pub(crate) fn forget_connection(&self, connection: u64) {
        let mut state = self.state.lock();
        let groups = state.parents.values_mut().flat_map(|parent| parent.groups.values_mut());
        for member in groups.flat_map(|group| group.members.values_mut()) {
            member.channel.take_if(|channel| channel.id() == connection);
        }
    }

    /// Runs `look` on the state, which on a slave lags behind its log.
    pub(crate) fn view<T>(&self, look: impl FnOnce(&State) -> T) -> T {
        look(&self.state.lock())
    }

    /// Shows `step` all lite topics of a parent, as ranges of their indexes. One that others remove or add meanwhile may be left out,
    /// and one that they move may come twice.
    pub(crate) fn pass(&self, parent: &str, mut step: impl FnMut(&Parent, std::ops::Range<usize>)) {
        let mut end = usize::MAX;
        while end > 0 {
            let state = self.state.lock();
            let Some(parent) = state.parents.get(parent) else { return };
            let before = parent.topics.len().min(end);
            end = before.saturating_sub(PASS_STEP);
            step(parent, end..before);
            parking_lot::MutexGuard::unlock_fair(state);
        }
    }

    fn publish(&self, state: &mut State) {
        self.waiters.call(&mut state.called);
        self.waiters.set_has_arrivals(!state.arrivals.is_empty());
        self.count.store(state.topic_count(), Ordering::Relaxed);
        let complete_from = if state.needs_snapshot { i64::MIN } else { state.applied.unwrap_or(i64::MAX) };
        self.needs_snapshot_before.store(complete_from, Ordering::Release);
    }

    fn not_serving(&self, state: &State) -> Refusal {
        let broker = &self.meta.config().broker_name;
        if !self.is_writer.load(Ordering::Acquire) {
            let remark =
                format!("broker {broker} serves no lite topics now, because it is not a master that takes writes");
            return Refusal::not_master(remark);
        }
        let end = self.store.max_physical_offset();
        let left = end - state.applied.unwrap_or(end).min(self.index.lock().position(&self.store));
        let remark = format!(
            "broker {broker} is reading its lite topics from its archive and its commit log, of which {} MiB are left; retry later",
            left >> 20
        );
        Refusal::new(response_code::SYSTEM_BUSY, remark)
    }

    /// Follows the deletion of topics in the store.
    pub(crate) fn forget_deleted(&self) {
        let mut state = self.state.lock();
        state.forget_deleted(&self.store);
        self.publish(&mut state);
    }

    /// Calls the held pops of a group, which then read its settings again.
    pub(crate) fn call_group(&self, group: &str) {
        let mut state = self.state.lock();
        let State { parents, called, .. } = &mut *state;
        parents.values_mut().filter_map(|parent| parent.groups.get_mut(group)).for_each(|it| it.call_all(called));
        self.publish(&mut state);
    }

    /// Wakes the master's service if a wait has passed on the connection clock, because that service sleeps by the
    /// message clock. Returns the time until the next call.
    pub(crate) fn watch_deadlines(&self, connection_uptime: Duration) -> Duration {
        let next = self.view(|state| {
            let groups = state.parents.values().flat_map(|parent| parent.groups.values());
            groups.filter_map(|group| group.batches.next_deadline()).min()
        });
        let Some(next) = next else { return Duration::MAX };
        if next <= connection_uptime {
            self.server.lock().iter().for_each(Unparker::unpark);
        }
        next.saturating_sub(connection_uptime).max(DEADLINE_CHECK)
    }

    /// Forgets a group's members, and its offsets if `clean_offsets`, which is logged later. As with POP, its leases,
    /// waits and attempts stay if its offsets do.
    pub(crate) fn delete_group(&self, group: &str, clean_offsets: bool) {
        let mut state = self.state.lock();
        if clean_offsets {
            state.delete_group(group);
        } else {
            state.remove_members(group);
        }
        self.publish(&mut state);
    }
}
