//! What a master may acknowledge and show, and whom it wants in the in-sync set. No I/O, no lock and no clock.

use std::collections::BTreeMap;
use std::time::Duration;

use rocketmq_codec::body::SyncStateSet;

use super::in_sync::InSyncSet;
use super::link::Link;
use crate::config::ReplicationConfig;
use crate::config::replication::AckRule;

/// A slave that is further behind does not start to join the in-sync set, because sends would wait too long for it.
const MAX_JOINING_LAG: Duration = Duration::from_secs(1);
pub(super) const REPLACED: &str =
    "the role or the in-sync set has changed, or another slave with the same id has connected";

/// The master's log and clock at the time of a call.
#[derive(Debug, Clone, Copy)]
pub struct Moment {
    /// End of the commit log.
    pub end: i64,
    /// The uptime.
    pub now: Duration,
}

/// A change of the in-sync set to ask the controller for.
#[derive(Debug, Clone)]
pub struct Proposal {
    /// The members, with the epoch of the set that they replace.
    pub set: SyncStateSet,
    /// It has been requested before, with an unknown outcome.
    pub is_retry: bool,
}

/// One term of a master. After any change, [`settle`](Self::settle) moves its positions.
#[derive(Debug)]
pub struct Leadership {
    rule: AckRule,
    min_in_sync: usize,
    acks_alone_at_first: bool,
    max_lag: Duration,
    /// By a key that the caller never reuses.
    links: BTreeMap<u64, Link>,
    /// In controller mode.
    set: Option<InSyncSet>,
    /// End of the log when the term began. Earlier masters may have confirmed all of that.
    inherited: i64,
    copied: i64,
    confirmed: i64,
}

impl Leadership {
    /// In controller mode `set` has this broker's id and the in-sync set. The log is known to be confirmed up to `confirmed`.
    pub fn new(config: &ReplicationConfig, set: Option<(i64, SyncStateSet)>, confirmed: i64, at: Moment) -> Self {
        Self {
            rule: config.ack_rule(),
            min_in_sync: config.min_in_sync_replicas,
            acks_alone_at_first: config.acks_alone_at_first,
            max_lag: config.max_lag,
            links: BTreeMap::new(),
            set: set.map(|(id, set)| InSyncSet::new(id, set, at.now)),
            inherited: at.end,
            copied: 0,
            confirmed,
        }
    }

    /// Writes up to here may be acknowledged, unless the replicas [are too few](Self::are_too_few).
    pub fn copied(&self) -> i64 {
        self.copied
    }

    /// Consumers may read up to here; `i64::MAX` while there is no slave to wait for.
    pub fn confirmed(&self) -> i64 {
        self.confirmed
    }

    /// Whether the in-sync set is smaller than `minInSyncReplicas`.
    pub fn are_too_few(&self) -> bool {
        self.set.as_ref().is_some_and(|set| set.agreed.sync_state_set.len() < self.min_in_sync) && !self.acks_alone()
    }

    /// Whether it still acknowledges as the single broker that it was. No other replica can be elected meanwhile.
    pub fn acks_alone(&self) -> bool {
        self.acks_alone_at_first && self.set.as_ref().is_some_and(|set| set.agreed.awaits_first_copy)
    }

    /// Whether another replica could be elected.
    pub(super) fn may_be_replaced(&self) -> bool {
        self.set.as_ref().is_some_and(|set| set.awaited().next().is_some() || !set.agreed.eligible.is_empty())
    }

    /// Adds a link, which replaces those of the same broker id.
    pub fn open_link(&mut self, key: u64, mut link: Link, at: Moment) {
        debug_assert!(!self.links.contains_key(&key), "the key of a link is not reused");
        link.lag(at.end, at.now);
        self.links.retain(|_, old| old.broker_id.is_none() || old.broker_id != link.broker_id);
        if let Some((set, id)) = self.set.as_mut().zip(link.broker_id) {
            set.expected.0.remove(&id);
            set.joining.remove(&id);
        }
        self.links.insert(key, link);
    }

    /// Removes a link. Returns whether the in-sync set may have to change.
    pub fn close_link(&mut self, key: u64) -> bool {
        let id = self.links.remove(&key).and_then(|link| link.broker_id);
        self.set.as_mut().zip(id).map(|(set, id)| set.joining.remove(&id)).is_some()
    }

    /// Records that the log is being sent up to `position`. An error says why the link has to end.
    pub fn sending(&mut self, key: u64, position: i64, at: Moment) -> Result<(), &'static str> {
        let link = self.links.get_mut(&key).ok_or(REPLACED)?;
        link.advance(position, at.now);
        link.lag(at.end, at.now);
        Ok(())
    }

    /// Records a slave's report that it has the log up to `position`. Returns whether it is about to join the in-sync set. An
    /// error says why the link has to end.
    pub fn acked(&mut self, key: u64, position: i64, Moment { end, now }: Moment) -> Result<bool, &'static str> {
        let link = self.links.get_mut(&key).ok_or(REPLACED)?;
        if position > link.sent {
            return Err("it acknowledged bytes that were not sent");
        }
        link.acked = link.acked.max(position);
        let reached = link.behind.take_if(|(lacked, _)| position >= *lacked);
        let is_near =
            position >= end || reached.is_some_and(|(_, since)| now - since <= MAX_JOINING_LAG.min(self.max_lag / 2));
        link.lag(end, now);
        let candidate = self.set.as_mut().zip(link.broker_id.filter(|_| is_near && !link.is_learner));
        Ok(candidate.filter(|(set, id)| !set.contains(*id)).map(|(set, id)| set.joining.insert(id)).is_some())
    }

    /// Each link, and whether its slave is in sync.
    pub(super) fn links(&mut self, at: Moment) -> Vec<(Link, bool)> {
        let status = |link: &mut Link| match self.set.as_ref().zip(link.broker_id) {
            Some((set, id)) => (link.clone(), set.contains(id)),
            None => (link.clone(), link.lag(at.end, at.now) <= self.max_lag),
        };
        self.links.values_mut().map(status).collect()
    }

    /// The change to request, if any. Pass the outcome to [`update_set`](Self::update_set) or
    /// [`proposal_refused`](Self::proposal_refused).
    pub fn propose(&mut self, Moment { end, now }: Moment) -> Option<Proposal> {
        let is_enough = !self.are_too_few();
        let (set, links) = (self.set.as_mut()?, &mut self.links);
        if now > set.expected.1 + self.max_lag {
            set.expected.0.clear();
        }
        let keeps_up = |link: &mut Link| link.broker_id.filter(|_| link.lag(end, now) <= self.max_lag);
        let keeping_up = links.values_mut().filter_map(keeps_up).collect();
        let needed = self.confirmed.min(end).max(self.inherited);
        let is_complete = |id| self.rule != AckRule::InSyncSet || acked_by(links, id) >= needed;
        let is_retry = set.proposed.is_some();
        Some(Proposal { set: set.propose(&keeping_up, is_complete, is_enough)?, is_retry })
    }

    /// Takes over the controller's set of the current master epoch; returns whether it is new. `is_requested` marks the response
    /// to a proposal.
    pub fn update_set(&mut self, agreed: &SyncStateSet, is_requested: bool) -> bool {
        let Some(set) = &mut self.set else { return false };
        let is_new = set.update(agreed);
        if is_new && !is_requested {
            // The controller changes the set when a replica has lost records. Its link may be from before that, since a power
            // failure closes no connection.
            self.links.retain(|_, link| link.is_learner || link.broker_id.is_none_or(|id| set.contains(id)));
            set.joining.clear();
        }
        is_new
    }

    /// The controller has certainly not applied the proposal.
    pub fn proposal_refused(&mut self) {
        if let Some(set) = &mut self.set {
            set.proposed = None;
        }
    }

    /// Moves [`copied`](Self::copied) and [`confirmed`](Self::confirmed), given that the log ends at `end`.
    pub fn settle(&mut self, end: i64) {
        self.copied = self.copied_under_rule();
        let (Some(set), AckRule::InSyncSet) = (&self.set, self.rule) else {
            self.confirmed = i64::MAX;
            return;
        };
        let SyncStateSet { eligible, unverified, .. } = &set.agreed;
        if !eligible.is_empty() || self.are_too_few() {
            // An eligible replica stays complete only while nothing more is confirmed. If no other can be elected, no election
            // takes back what this master began with.
            self.copied =
                if eligible.is_empty() && unverified.is_empty() { self.copied.min(self.inherited) } else { 0 };
        }
        debug_assert!(self.copied == i64::MAX || self.copied <= end, "only bytes of the log are confirmed: {self:?}");
        self.confirmed = self.copied.max(self.confirmed.min(end));
    }

    fn copied_under_rule(&self) -> i64 {
        match self.rule {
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
