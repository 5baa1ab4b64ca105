//! How far the other replicas have the log, and what may therefore be acknowledged and consumed
//! (`GroupTransferService`).
//!
//! [`Leadership`] has the rules of a master and defines their terms, and [`Standing`] decides which role a broker
//! takes. [`Replicas`] adds the lock, the clock and the acknowledgements that wait. An acknowledgement succeeds only in
//! the term in which its write was made, once the write is copied, and while enough replicas are in sync.

mod drain;
mod fitness;
mod in_sync;
mod leadership;
mod link;
pub(crate) mod membership;
mod pace;
mod standing;

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::mem;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU32, Ordering};
use std::time::{Duration, Instant};

use parking_lot::{Mutex, MutexGuard};
use rocketmq_codec::body::SyncStateSet;
use rocketmq_codec::level::Level;
use rocketmq_codec::{Refusal, response_code};
use rocketmq_env::Clock;
use rocketmq_store::MessageStore;
use tokio::sync::Notify;

use crate::acks::PendingAck;
use crate::config::replication::AckRule;
use crate::config::{BrokerConfig, ReplicationConfig};
use crate::event::{BrokerEvent, EventSink};
use crate::waiters::QueueWaiters;
pub use drain::Drain;
pub use fitness::Fitness;
use leadership::REPLACED;
pub use leadership::{Leadership, Moment, Proposal};
pub use link::Link;
use membership::Membership;
pub use standing::{Assignment, RoleChange, Standing};

/// Slaves whose level is remembered. That is far more than a replica group has.
const MAX_LEVELS: usize = 1_024;

/// What a slave knows about its master.
#[derive(Debug, Clone, Default)]
pub struct Upstream {
    /// The master's replication port; empty before the first link.
    pub address: String,
    /// Start of the master's commit log, as last reported.
    pub log_start: i64,
    /// Its end.
    pub log_end: i64,
    /// Its disk is above the limit, so it writes only what may use the reserve.
    pub is_full: bool,
    /// Whether the current link has compared the two archives.
    pub is_archive_compared: bool,
    /// By the controller, the master has too few slaves in sync to accept sends.
    pub is_master_short: bool,
    /// So the current link reports its position, although the archive is incomplete.
    pub joins_without_archive: bool,
    /// When the last frame arrived, in milliseconds since the epoch.
    pub last_read_ms: i64,
    /// When the last report was sent.
    pub last_write_ms: i64,
    /// This replica has all that the master had at this uptime.
    pub current_at: Duration,
    /// How many replica groups the master's node runs.
    pub replica_groups: usize,
}

/// The replicas of this broker.
pub struct Replicas {
    /// Wakes the links: there is more to send, or the role has changed.
    pub changed: Notify,
    /// Notified when there may be news for the controller: a new run, or a change of the in-sync set (see
    /// [`propose`](Self::propose)).
    pub review: Notify,
    /// For a slave.
    pub upstream: Mutex<Upstream>,
    /// Of its own disk.
    pub fitness: Fitness,
    /// Before its node stops.
    pub drain: Drain,
    pub(crate) membership: Mutex<Membership>,
    broker_name: String,
    config: ReplicationConfig,
    rule: AckRule,
    events: EventSink,
    /// That of connections.
    clock: Arc<dyn Clock>,
    store: Arc<MessageStore>,
    waiters: Arc<QueueWaiters>,
    /// Incremented whenever this broker stops being the master.
    term: AtomicU32,
    are_too_few: AtomicBool,
    contact: Mutex<Option<Contact>>,
    /// What each slave has announced before its last link, by its id.
    levels: Mutex<BTreeMap<i64, Level>>,
    state: Mutex<State>,
}

/// An unbroken contact with the other replicas. It is in real time, because a jump of a virtual clock starts retention
/// and would also end the contact.
#[derive(Clone, Copy)]
struct Contact {
    since: Instant,
    last_heard: Instant,
}

#[derive(Default)]
struct State {
    /// While this broker is the master.
    leadership: Option<Leadership>,
    last_link: u64,
    /// The slow slaves that have been reported.
    left_behind: BTreeSet<i64>,
    /// By the end of their writes.
    waiting: VecDeque<(i64, Arc<PendingAck>)>,
}

impl Replicas {
    pub(crate) fn new(
        config: &BrokerConfig,
        clock: Arc<dyn Clock>,
        store: Arc<MessageStore>,
        waiters: Arc<QueueWaiters>,
    ) -> Self {
        let fitness = Fitness::new(config, Arc::clone(&clock), Arc::clone(&store));
        let broker_name = config.broker_name.clone();
        let events = config.events.clone();
        let config = config.replication.clone();
        if config.controller_mode {
            waiters.set_confirmed(0);
        }
        Self {
            changed: Notify::new(),
            review: Notify::new(),
            upstream: Mutex::default(),
            fitness,
            drain: Drain::new(Arc::clone(&clock)),
            membership: Mutex::new(Membership::new(&config)),
            broker_name,
            rule: config.ack_rule(),
            config,
            events,
            clock,
            store,
            waiters,
            term: AtomicU32::new(0),
            are_too_few: AtomicBool::new(false),
            contact: Mutex::default(),
            levels: Mutex::default(),
            state: Mutex::default(),
        }
    }

    /// Starts a term as master; in controller mode with this broker's id and the in-sync set.
    pub(crate) fn lead(&self, set: Option<(i64, SyncStateSet)>) {
        self.fitness.elected();
        self.drain.led();
        let mut state = self.state.lock();
        debug_assert!(state.leadership.is_none(), "a term ends before the next one begins");
        debug_assert!(state.waiting.is_empty(), "no acknowledgement waits from one term into the next");
        state.leadership = Some(Leadership::new(&self.config, set, self.confirm_offset(), self.moment()));
        self.settle(state);
    }

    pub(crate) fn is_leading(&self) -> bool {
        self.state.lock().leadership.is_some()
    }

    pub(crate) fn note_level(&self, id: i64, level: Level) {
        let mut levels = self.levels.lock();
        levels.insert(id, level);
        if levels.len() > MAX_LEVELS {
            levels.pop_last();
        }
    }

    /// Names a slave that is connected or could be elected, and that is not known to have this level.
    pub(crate) fn slave_below(&self, level: Level) -> Option<String> {
        let slaves: Vec<_> = self.state.lock().leadership.as_ref()?.slaves().collect();
        let levels = self.levels.lock();
        slaves.into_iter().find_map(|slave| match slave {
            Some(id) if levels.get(&id) >= Some(&level) => None,
            Some(id) => Some(format!("replica {id}")),
            None => Some("a slave".to_owned()),
        })
    }

    /// Records that this master has heard from a slave, or this slave from the master whose tables it follows.
    pub fn note_contact(&self) {
        let mut contact = self.contact.lock();
        let now = Instant::now();
        let since = match *contact {
            Some(contact) if now - contact.last_heard <= self.config.max_lag => contact.since,
            _ => now,
        };
        *contact = Some(Contact { since, last_heard: now });
    }

    /// Whether it has had no contact for so long that the others may have confirmed changes without it. A new contact
    /// has to last as long, because what arrives first after a partition may have been sent before it.
    pub(crate) fn is_cut_off(&self) -> bool {
        if !self.config.controller_mode {
            return false;
        }
        let others_may_lead = self.state.lock().leadership.as_ref().is_none_or(Leadership::may_be_replaced);
        if !others_may_lead {
            return false;
        }
        let Some(Contact { since, last_heard }) = *self.contact.lock() else { return true };
        last_heard.elapsed() > self.config.max_lag || last_heard - since < self.config.max_lag
    }

    /// How long ago this replica last had all that its master had. It is exact to about a second. `None` if that was before its start.
    pub(crate) fn lag(&self) -> Option<Duration> {
        if self.is_leading() {
            return Some(Duration::ZERO);
        }
        let current_at = self.upstream.lock().current_at;
        (!current_at.is_zero()).then(|| self.clock.uptime().saturating_sub(current_at))
    }

    /// See [`Leadership::acks_alone`].
    pub fn acks_alone(&self) -> bool {
        self.state.lock().leadership.as_ref().is_some_and(Leadership::acks_alone)
    }

    /// Ends the term and its links, and fails the acknowledgements that wait.
    pub(crate) fn resign(&self) {
        self.drain.resigned();
        if self.is_leading() {
            self.upstream.lock().current_at = self.clock.uptime();
        }
        let mut state = self.state.lock();
        self.term.fetch_add(1, Ordering::AcqRel);
        let last_link = state.last_link;
        let State { waiting, .. } = mem::replace(&mut *state, State { last_link, ..State::default() });
        if self.config.controller_mode {
            // A master without slaves has shown everything. What it copies next stays hidden until it is confirmed.
            self.waiters.set_confirmed(self.confirm_offset());
        }
        drop(state);
        for (_, ack) in waiting {
            ack.complete(Err(self.not_master()));
        }
        self.wake_links();
    }

    /// The refusal for what only a master does. Clients retry it.
    pub fn not_master(&self) -> Refusal {
        Refusal::not_master(format!(
            "this replica of broker {} is not its master now; fetch the route again",
            self.broker_name
        ))
    }

    /// Up to where no failover truncates the log.
    pub fn confirm_offset(&self) -> i64 {
        self.store.max_physical_offset().min(self.waiters.confirmed())
    }

    /// The ids of the slaves that this master leaves out of the in-sync set because they are slow.
    pub(crate) fn left_behind(&self) -> BTreeSet<i64> {
        self.state.lock().left_behind.clone()
    }

    /// Reports the replicas that have become slow, this one included.
    fn review_pace(&self) {
        let mut state = self.state.lock();
        let now = self.clock.running_time();
        let Some(leadership) = &state.leadership else { return };
        let slow: Vec<_> = leadership.left_behind(now).collect();
        let own = leadership.own_slowness(now);
        let known = mem::replace(&mut state.left_behind, slow.iter().map(|(id, _)| *id).collect());
        drop(state);
        for (id, step) in slow.into_iter().filter(|(id, _)| !known.contains(id)) {
            let text = format!(
                "replica {id} takes {} ms to confirm a write, much longer than the others, so sends do not wait for it; check its disk and network",
                step.as_millis()
            );
            self.events.emit(BrokerEvent::ReplicationProblem { text });
        }
        if let Some(step) = own {
            self.fitness
                .step_back(format!("took {} ms to sync a write, much longer than its slaves", step.as_millis()));
        }
    }

    fn moment(&self) -> Moment {
        Moment { end: self.store.max_physical_offset(), now: self.clock.running_time() }
    }

    pub(crate) fn wake_links(&self) {
        if self.config.is_enabled() {
            self.changed.notify_waiters();
        }
    }

    /// The current term, if acknowledgements wait for slaves.
    pub(crate) fn awaited_term(&self) -> Option<u32> {
        (self.rule != AckRule::MasterOnly).then(|| self.term.load(Ordering::Acquire))
    }

    /// Whether this master refuses sends for lack of in-sync replicas.
    #[inline]
    pub fn are_too_few(&self) -> bool {
        self.are_too_few.load(Ordering::Acquire)
    }

    /// Refuses a write unless enough replicas are in sync.
    pub(crate) fn check_enough(&self) -> Result<(), Refusal> {
        if !self.are_too_few() {
            return Ok(());
        }
        let (name, min) = (&self.broker_name, self.config.min_in_sync_replicas);
        Err(Refusal::new(
            response_code::SERVICE_NOT_AVAILABLE,
            format!("broker {name} has fewer than minInSyncReplicas={min} replicas in sync; check its slaves"),
        ))
    }

    /// Completes `ack` once the slaves have the log up to `end`, which was written in `term`.
    pub(crate) fn complete_when_copied(&self, term: u32, end: i64, ack: Arc<PendingAck>) {
        let mut state = self.state.lock();
        // A write may wait for the disk before it gets here. Meanwhile this broker can lose its role, truncate the
        // write as a slave, and be elected again. Other records then fill the log up to `end`, and their copies would
        // acknowledge a message that no replica has. So the term has to be the same.
        let is_same_term = term == self.term.load(Ordering::Acquire);
        let copied = match &state.leadership {
            Some(leadership) if is_same_term => leadership.copied(),
            _ => {
                drop(state);
                return ack.complete(Err(self.not_master()));
            }
        };
        let outcome = self.check_enough();
        if outcome.is_err() || end <= copied {
            drop(state);
            return ack.complete(outcome);
        }
        // Those that have timed out would pile up while a slave is silent.
        while state.waiting.front().is_some_and(|(_, ack)| ack.is_complete()) {
            state.waiting.pop_front();
        }
        let index = state.waiting.partition_point(|(other, _)| *other <= end);
        state.waiting.insert(index, (end, ack));
    }

    /// Adds a link, which replaces those of the same broker id. `None` unless this broker is the master.
    pub fn open_link(self: &Arc<Self>, link: Link) -> Option<LinkHandle> {
        let State { leadership, last_link, .. } = &mut *self.state.lock();
        *last_link += 1;
        leadership.as_mut()?.open_link(*last_link, link, self.moment());
        Some(LinkHandle { replicas: Arc::clone(self), key: *last_link })
    }

    /// Each link, and whether its slave is in sync.
    pub fn links(&self) -> Vec<(Link, bool)> {
        let mut state = self.state.lock();
        let Some(leadership) = &mut state.leadership else { return Vec::new() };
        leadership.links(self.moment())
    }

    /// See [`Leadership::propose`].
    pub fn propose(&self) -> Option<Proposal> {
        self.review_pace();
        self.change(|leadership| leadership.propose(self.moment())).flatten()
    }

    /// See [`Leadership::update_set`].
    pub fn update_set(&self, agreed: &SyncStateSet, is_requested: bool) -> bool {
        let is_new = self.change(|leadership| leadership.update_set(agreed, is_requested)) == Some(true);
        if is_new {
            // Some may have to end.
            self.wake_links();
        }
        is_new
    }

    /// The controller has certainly not applied the proposal.
    pub fn proposal_refused(&self) {
        self.change(Leadership::proposal_refused);
    }

    /// Applies `change` and acts on its consequences. `None` unless this broker is the master.
    fn change<T>(&self, change: impl FnOnce(&mut Leadership) -> T) -> Option<T> {
        let mut state = self.state.lock();
        let outcome = change(state.leadership.as_mut()?);
        self.settle(state);
        Some(outcome)
    }

    /// After a change, moves the confirm offset and completes acknowledgements.
    fn settle(&self, mut state: MutexGuard<'_, State>) {
        let Some(leadership) = &mut state.leadership else { return };
        leadership.settle(self.store.max_physical_offset());
        let copied = leadership.copied();
        let confirmed = leadership.confirmed();
        let are_too_few = leadership.are_too_few();
        self.are_too_few.store(are_too_few, Ordering::Release);
        let has_moved = confirmed != self.waiters.confirmed();
        self.waiters.set_confirmed(confirmed);
        // With too few replicas every waiting write fails. The outcomes are fixed under the lock: once it is released,
        // the set may grow again, and a write that was never copied would then pass the check.
        let count = state.waiting.partition_point(|(end, _)| are_too_few || *end <= copied);
        let done: Vec<_> = state.waiting.drain(..count).map(|(_, ack)| (ack, self.check_enough())).collect();
        drop(state);
        for (ack, outcome) in done {
            ack.complete(outcome);
        }
        if has_moved {
            self.waiters.wake_confirmed();
            self.wake_links();
        }
    }
}

/// An open link; dropping it removes the link. An error of its methods says why the connection has to end.
pub struct LinkHandle {
    replicas: Arc<Replicas>,
    key: u64,
}

impl LinkHandle {
    /// Records that the log is being sent up to `position`.
    pub fn sending(&self, position: i64) -> Result<(), &'static str> {
        let mut state = self.replicas.state.lock();
        state.leadership.as_mut().ok_or(REPLACED)?.sending(self.key, position, self.replicas.moment())
    }

    /// Records the slave's report that it has the log up to `position`.
    pub fn acked(&self, position: i64) -> Result<(), &'static str> {
        let replicas = &*self.replicas;
        replicas.note_contact();
        let outcome = replicas.change(|leadership| leadership.acked(self.key, position, replicas.moment()));
        let is_joining = outcome.unwrap_or(Err(REPLACED))?;
        if is_joining {
            replicas.review.notify_one();
        }
        Ok(())
    }
}

impl Drop for LinkHandle {
    fn drop(&mut self) {
        if self.replicas.change(|leadership| leadership.close_link(self.key)) == Some(true) {
            self.replicas.review.notify_one();
        }
    }
}
