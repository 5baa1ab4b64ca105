//! How far the other replicas have the log, and what may therefore be acknowledged and consumed (`GroupTransferService`).

mod in_sync;
mod link;

use std::collections::{BTreeMap, VecDeque};
use std::mem;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU32, Ordering};
use std::time::Duration;

use parking_lot::{Mutex, MutexGuard};
use rocketmq_codec::body::SyncStateSet;
use rocketmq_codec::{Refusal, response_code};
use rocketmq_env::Clock;
use rocketmq_store::MessageStore;
use tokio::sync::Notify;

use super::acks::PendingAck;
use super::waiters::QueueWaiters;
use crate::config::replication::AckRule;
use crate::config::{BrokerConfig, ReplicationConfig};
use in_sync::InSyncSet;
pub use link::Link;

/// A slave that is further behind does not start to join the in-sync set, because sends would wait too long for it.
const MAX_JOINING_LAG: Duration = Duration::from_secs(1);
const REPLACED: &str = "the role has changed, or another slave with the same id has connected";

/// What a slave knows about its master.
#[derive(Debug, Clone, Default)]
pub struct Upstream {
    /// The master's replication port; empty before the first link.
    pub address: String,
    /// Start of the master's commit log, as last reported.
    pub log_start: i64,
    /// Its end.
    pub log_end: i64,
    /// When the last frame arrived, in milliseconds since the epoch.
    pub last_read_ms: i64,
    /// When the last report was sent.
    pub last_write_ms: i64,
}

/// The replicas of this broker.
pub struct Replicas {
    /// Wakes the links: there is more to send, or the role has changed.
    pub changed: Notify,
    /// Notified when the in-sync set may have to change, see [`propose`](Self::propose).
    pub review: Notify,
    /// For a slave.
    pub upstream: Mutex<Upstream>,
    broker_name: String,
    config: ReplicationConfig,
    rule: AckRule,
    clock: Arc<dyn Clock>,
    store: Arc<MessageStore>,
    waiters: Arc<QueueWaiters>,
    /// Incremented whenever this broker stops being the master.
    term: AtomicU32,
    are_too_few: AtomicBool,
    state: Mutex<State>,
}

#[derive(Default)]
struct State {
    is_master: bool,
    last_link: u64,
    links: BTreeMap<u64, Link>,
    /// In controller mode.
    set: Option<InSyncSet>,
    /// Writes up to here may be acknowledged.
    copied: i64,
    /// By the end of their writes.
    waiting: VecDeque<(i64, Arc<PendingAck>)>,
}

impl Replicas {
    pub(super) fn new(
        config: &BrokerConfig,
        clock: Arc<dyn Clock>,
        store: Arc<MessageStore>,
        waiters: Arc<QueueWaiters>,
    ) -> Self {
        let (broker_name, config) = (config.broker_name.clone(), config.replication.clone());
        if config.controller_mode {
            waiters.set_confirmed(0);
        }
        let (changed, review, upstream, term, are_too_few, state) = Default::default();
        Self {
            changed,
            review,
            upstream,
            broker_name,
            rule: config.ack_rule(),
            config,
            clock,
            store,
            waiters,
            term,
            are_too_few,
            state,
        }
    }

    /// Starts a term as master; in controller mode with this broker's id and the in-sync set.
    pub(crate) fn lead(&self, set: Option<(i64, SyncStateSet)>) {
        let mut state = self.state.lock();
        (state.is_master, state.set) = (true, set.map(|(id, set)| InSyncSet::new(id, set, self.clock.uptime())));
        self.settle(state);
    }

    pub(crate) fn is_leading(&self) -> bool {
        self.state.lock().is_master
    }

    /// Ends the term and its links, and fails the acknowledgements that wait.
    pub(crate) fn resign(&self) {
        let mut state = self.state.lock();
        self.term.fetch_add(1, Ordering::AcqRel);
        let last_link = state.last_link;
        let State { waiting, .. } = mem::replace(&mut *state, State { last_link, ..State::default() });
        if self.config.controller_mode {
            self.waiters.set_confirmed(self.confirm_offset());
        }
        drop(state);
        waiting.into_iter().for_each(|(_, ack)| ack.complete(Err(self.not_master())));
        self.wake_links();
    }

    /// The refusal for what only a master does. Clients retry it.
    pub fn not_master(&self) -> Refusal {
        Refusal::new(
            response_code::SERVICE_NOT_AVAILABLE,
            format!("this replica of broker {} is not its master now; fetch the route again", self.broker_name),
        )
    }

    /// Up to where no failover truncates the log.
    pub fn confirm_offset(&self) -> i64 {
        self.store.max_physical_offset().min(self.waiters.confirmed())
    }

    pub(super) fn wake_links(&self) {
        if self.config.is_enabled() {
            self.changed.notify_waiters();
        }
    }

    /// The current term, if acknowledgements wait for slaves.
    pub(super) fn awaited_term(&self) -> Option<u32> {
        (self.rule != AckRule::MasterOnly).then(|| self.term.load(Ordering::Acquire))
    }

    pub(super) fn check_enough(&self) -> Result<(), Refusal> {
        if !self.are_too_few.load(Ordering::Acquire) {
            return Ok(());
        }
        let (name, min) = (&self.broker_name, self.config.min_in_sync_replicas);
        Err(Refusal::new(
            response_code::SERVICE_NOT_AVAILABLE,
            format!("broker {name} has fewer than minInSyncReplicas={min} replicas in sync; check its slaves"),
        ))
    }

    pub(super) fn complete_when_copied(&self, term: u32, end: i64, ack: Arc<PendingAck>) {
        let mut state = self.state.lock();
        let is_current = state.is_master && term == self.term.load(Ordering::Acquire);
        let outcome = if is_current { self.check_enough() } else { Err(self.not_master()) };
        if outcome.is_err() || end <= state.copied {
            drop(state);
            return ack.complete(outcome);
        }
        while state.waiting.front().is_some_and(|(_, ack)| ack.is_complete()) {
            state.waiting.pop_front();
        }
        let index = state.waiting.partition_point(|(other, _)| *other <= end);
        state.waiting.insert(index, (end, ack));
    }

    /// Adds a link, which replaces those of the same broker id. `None` unless this broker is the master.
    pub fn open_link(self: &Arc<Self>, mut link: Link) -> Option<LinkHandle> {
        let mut state = Some(self.state.lock()).filter(|state| state.is_master)?;
        link.lag(self.store.max_physical_offset(), self.clock.uptime());
        state.links.retain(|_, old| old.broker_id.is_none() || old.broker_id != link.broker_id);
        if let Some((set, id)) = state.set.as_mut().zip(link.broker_id) {
            set.expected.0.remove(&id);
            set.joining.remove(&id);
        }
        state.last_link += 1;
        let key = state.last_link;
        state.links.insert(key, link);
        Some(LinkHandle { replicas: Arc::clone(self), key })
    }

    /// Each link, and whether its slave is in sync.
    pub fn links(&self) -> Vec<(Link, bool)> {
        let State { links, set, .. } = &mut *self.state.lock();
        let status = |link: &mut Link| match set.as_ref().zip(link.broker_id) {
            Some((set, id)) => (link.clone(), set.contains(id)),
            None => (link.clone(), self.keeps_up(link)),
        };
        links.values_mut().map(status).collect()
    }

    fn keeps_up(&self, link: &mut Link) -> bool {
        link.lag(self.store.max_physical_offset(), self.clock.uptime()) <= self.config.max_lag
    }

    /// The in-sync set to ask the controller for, if it should change. Pass the outcome to [`update_set`](Self::update_set) or
    /// [`proposal_refused`](Self::proposal_refused).
    pub fn propose(&self) -> Option<SyncStateSet> {
        let mut state = self.state.lock();
        let State { links, set: Some(set), .. } = &mut *state else { return None };
        if self.clock.uptime() > set.expected.1 + self.config.max_lag {
            set.expected.0.clear();
        }
        let keeping_up = links.values_mut().filter_map(|link| link.broker_id.filter(|_| self.keeps_up(link))).collect();
        let is_complete = |id| self.rule != AckRule::InSyncSet || acked_by(links, id) >= self.confirm_offset();
        let proposal = set.propose(&keeping_up, is_complete);
        self.settle(state);
        proposal
    }

    /// Takes over the controller's set of the current master epoch; returns whether it is new.
    pub fn update_set(&self, agreed: &SyncStateSet) -> bool {
        let mut state = self.state.lock();
        let is_new = state.set.as_mut().is_some_and(|set| set.update(agreed));
        self.settle(state);
        is_new
    }

    /// The controller has certainly not applied the proposal.
    pub fn proposal_refused(&self) {
        let mut state = self.state.lock();
        if let Some(set) = &mut state.set {
            set.proposed = None;
        }
        self.settle(state);
    }

    /// After a change, moves the confirm offset and completes acknowledgements.
    fn settle(&self, mut state: MutexGuard<'_, State>) {
        if !state.is_master {
            return;
        }
        let copied = state.copied_under(self.rule);
        state.copied = copied;
        let are_too_few =
            state.set.as_ref().is_some_and(|set| set.agreed.sync_state_set.len() < self.config.min_in_sync_replicas);
        self.are_too_few.store(are_too_few, Ordering::Release);
        let confirmed = if self.rule == AckRule::InSyncSet { copied.max(self.confirm_offset()) } else { i64::MAX };
        let has_moved = confirmed != self.waiters.confirmed();
        self.waiters.set_confirmed(confirmed);
        let count = state.waiting.partition_point(|(end, _)| are_too_few || *end <= copied);
        let done: Vec<_> = state.waiting.drain(..count).map(|(_, ack)| (ack, self.check_enough())).collect();
        drop(state);
        done.into_iter().for_each(|(ack, outcome)| ack.complete(outcome));
        if has_moved {
            self.waiters.wake_confirmed();
            self.wake_links();
        }
    }
}

impl State {
    fn copied_under(&self, rule: AckRule) -> i64 {
        match rule {
            AckRule::MasterOnly => i64::MAX,
            AckRule::InSyncSet => self
                .set
                .iter()
                .flat_map(InSyncSet::awaited)
                .map(|id| acked_by(&self.links, id))
                .min()
                .unwrap_or(i64::MAX),
            AckRule::Slaves(count) => {
                // Without epochs a first report is only a length, perhaps of another history.
                let counts = |link: &&Link| {
                    self.set.as_ref().zip(link.broker_id).map_or(link.acked > link.start, |(set, id)| set.contains(id))
                };
                // Of a voter's links the newest counts.
                let votes: BTreeMap<_, _> =
                    self.links.values().filter(counts).map(|link| (link.voter(), link.acked)).collect();
                let mut positions: Vec<_> = votes.into_values().collect();
                positions.sort_unstable();
                positions.into_iter().nth_back(count - 1).unwrap_or(0)
            }
        }
    }
}

fn acked_by(links: &BTreeMap<u64, Link>, id: i64) -> i64 {
    links.values().find(|link| link.broker_id == Some(id)).map_or(0, |link| link.acked)
}

/// An open link; dropping it removes the link. An error of its methods says why the connection has to end.
pub struct LinkHandle {
    replicas: Arc<Replicas>,
    key: u64,
}

impl LinkHandle {
    /// Records that the log is being sent up to `position`.
    pub fn sending(&self, position: i64) -> Result<(), &'static str> {
        let (now, mut state) = (self.replicas.clock.uptime(), self.replicas.state.lock());
        let link = state.links.get_mut(&self.key).ok_or(REPLACED)?;
        link.advance(position, now);
        link.lag(self.replicas.store.max_physical_offset(), now);
        Ok(())
    }

    /// Records the slave's report that it has the log up to `position`.
    pub fn acked(&self, position: i64) -> Result<(), &'static str> {
        let replicas = &*self.replicas;
        let mut state = replicas.state.lock();
        let (State { links, set, .. }, end, now) =
            (&mut *state, replicas.store.max_physical_offset(), replicas.clock.uptime());
        let link = links.get_mut(&self.key).ok_or(REPLACED)?;
        if position > link.sent {
            return Err("it acknowledged bytes that were not sent");
        }
        link.acked = link.acked.max(position);
        let reached = link.behind.take_if(|(lacked, _)| position >= *lacked);
        let is_near = position >= end
            || reached.is_some_and(|(_, since)| now - since <= MAX_JOINING_LAG.min(replicas.config.max_lag / 2));
        link.lag(end, now);
        if let Some((set, id)) = set.as_mut().zip(link.broker_id)
            && is_near
            && !link.is_learner
            && !set.contains(id)
        {
            set.joining.insert(id);
            replicas.review.notify_one();
        }
        replicas.settle(state);
        Ok(())
    }
}

impl Drop for LinkHandle {
    fn drop(&mut self) {
        let mut state = self.replicas.state.lock();
        let id = state.links.remove(&self.key).and_then(|link| link.broker_id);
        if let Some((set, id)) = state.set.as_mut().zip(id) {
            set.joining.remove(&id);
            self.replicas.review.notify_one();
        }
        self.replicas.settle(state);
    }
}
