//! What a master may acknowledge and show, and whom it wants in the in-sync set. No I/O, no lock and no clock.

use std::collections::{BTreeMap, BTreeSet};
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
    /// The running time, so that a pause of the master makes no slave late.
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
        self.time_link(key, at);
        Ok(())
    }

    /// A slave that is still copying old records has long steps without being slow, so timing begins when sends wait for it.
    fn time_link(&mut self, key: u64, Moment { end, now }: Moment) {
        let (Some(set), Some(link)) = (&self.set, self.links.get_mut(&key)) else { return };
        if link.broker_id.is_some_and(|id| set.contains(id)) || link.confirming.is_slow(now) {
            link.sending.observe(link.sent, end, now);
            link.confirming.observe(link.acked, link.sent, now);
        } else {
            (link.sending, link.confirming) = Default::default();
        }
    }

    /// The links of the in-sync set.
    fn members(&self) -> impl Iterator<Item = &Link> {
        self.links
            .values()
            .filter(|link| self.set.as_ref().zip(link.broker_id).is_some_and(|(set, id)| set.contains(id)))
    }

    /// The slaves that are much slower than enough others, with the time of their steps. Sends do not wait for them.
    pub(super) fn left_behind(&self, now: Duration) -> impl Iterator<Item = (i64, Duration)> {
        let needed = self.min_in_sync.saturating_sub(1).max(1);
        let is_dispensable = move |slow: &&Link| {
            let is_quick = |other: &&Link| other.confirming.is_much_quicker_than(&slow.confirming, now);
            self.rule == AckRule::InSyncSet
                && slow.confirming.is_slow(now)
                && self.members().filter(is_quick).count() >= needed
        };
        self.links
            .values()
            .filter(is_dispensable)
            .filter_map(move |link| Some((link.broker_id?, link.confirming.step(now))))
    }

    /// How long this master takes to send what it has appended, if its slaves are much quicker and enough without it. A slave that
    /// does not read delays only its own link, so all links have to show it.
    pub(super) fn own_slowness(&self, now: Duration) -> Option<Duration> {
        let own = &self.members().min_by_key(|link| link.sending.step(now))?.sending;
        let quick = self.members().filter(|link| link.confirming.is_much_quicker_than(own, now)).count();
        ((own.is_slow(now) || own.hangs(now)) && quick >= self.min_in_sync.max(1)).then(|| own.step(now))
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
        let id = link.broker_id.filter(|_| is_near && !link.is_learner);
        self.time_link(key, Moment { end, now });
        let id = id.filter(|id| self.left_behind(now).all(|(slow, _)| slow != *id));
        let candidate = self.set.as_mut().zip(id);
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
        let left_behind: BTreeSet<_> = self.left_behind(now).map(|(id, _)| id).collect();
        let (set, links) = (self.set.as_mut()?, &mut self.links);
        // A slow slave that is needed again has nothing new to report while sends are refused.
        let has_all = links.values().filter(|link| link.confirming.is_slow(now) && link.acked >= end);
        set.joining
            .extend(has_all.filter_map(|link| link.broker_id).filter(|id| !set.agreed.sync_state_set.contains(id)));
        if now > set.expected.1 + self.max_lag {
            set.expected.0.clear();
        }
        let keeps_up = |link: &mut Link| link.broker_id.filter(|_| link.lag(end, now) <= self.max_lag);
        let keeping_up = links.values_mut().filter_map(keeps_up).filter(|id| !left_behind.contains(id)).collect();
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

#[cfg(test)]
mod tests {
    use super::*;

    /// Master 1 with slaves 2 and 3, and a controller that agrees at once.
    struct Scene {
        leadership: Leadership,
        at: Moment,
        members: Vec<i64>,
    }

    impl Scene {
        fn new() -> Self {
            let config =
                ReplicationConfig { controller_mode: true, min_in_sync_replicas: 2, ..ReplicationConfig::default() };
            let (set, at) = (
                SyncStateSet { sync_state_set: [1, 2, 3].into(), ..SyncStateSet::default() },
                Moment { end: 0, now: Duration::ZERO },
            );
            let mut leadership = Leadership::new(&config, Some((1, set)), 0, at);
            for id in [2, 3] {
                leadership.open_link(id, Link::new(([127, 0, 0, 1], 1).into(), Some(id as i64), false, 0, 0), at);
            }
            Self { leadership, at, members: vec![1, 2, 3] }
        }

        /// Sends one at a time, for which the three replicas take these milliseconds.
        fn send(&mut self, count: usize, [own, two, three]: [u64; 3]) {
            for _ in 0..count {
                let (before, Self { leadership, at, .. }) = (self.at.end, &mut *self);
                at.end += 100;
                for (position, pause) in [(before, own), (at.end, 0)] {
                    [2, 3].iter().for_each(|key| leadership.sending(*key, position, *at).unwrap());
                    at.now += Duration::from_millis(pause);
                }
                let sent_at = at.now;
                let mut reports = [(two, 2), (three, 3)];
                reports.sort_unstable();
                for (took, key) in reports {
                    at.now = sent_at + Duration::from_millis(took);
                    leadership.acked(key, at.end, *at).unwrap();
                }
                self.review();
            }
        }

        fn review(&mut self) {
            while let Some(Proposal { mut set, .. }) = self.leadership.propose(self.at) {
                set.sync_state_set_epoch += 1;
                self.members = set.sync_state_set.iter().copied().collect();
                self.leadership.update_set(&set, true);
            }
        }

        fn is_master_slow(&self) -> bool {
            self.leadership.own_slowness(self.at.now).is_some()
        }
    }

    #[test]
    fn a_much_slower_slave_is_left_behind_until_it_has_been_quick_for_a_while() {
        let mut scene = Scene::new();
        for (count, took, expected) in [
            (2, 1_000, &[1, 2, 3][..]),
            (1, 1_000, &[1, 2]),
            (60, 1_000, &[1, 2]),
            (400, 10, &[1, 2]),
            (100, 10, &[1, 2, 3]),
        ] {
            scene.send(count, [1, 10, took]);
            assert_eq!((&*scene.members, scene.is_master_slow()), (expected, false), "{count} of {took} ms");
        }
    }

    #[test]
    fn a_slow_slave_returns_as_soon_as_it_is_needed() {
        let mut scene = Scene::new();
        scene.send(3, [1, 10, 1_000]);
        scene.leadership.close_link(2);
        scene.review();
        assert_eq!(scene.members, [1, 3]);
    }

    #[test]
    fn nothing_changes_if_all_are_slow_or_a_slave_is_only_distant_or_pauses() {
        for (count, took) in [(50, [1_000, 900, 1_200]), (50, [1, 900, 1_200]), (50, [1, 1, 200]), (2, [1, 1, 9_000])] {
            let mut scene = Scene::new();
            scene.send(5, [1, 1, 1]);
            for _ in 0..count {
                scene.send(1, took);
                assert_eq!((&*scene.members, scene.is_master_slow()), (&[1, 2, 3][..], false), "{took:?}");
            }
        }
    }

    #[test]
    fn a_master_knows_that_it_is_slow_or_hangs() {
        let mut scene = Scene::new();
        scene.send(3, [1_000, 10, 10]);
        assert!(scene.is_master_slow());

        let mut scene = Scene::new();
        scene.at.end = 100;
        [2, 3].iter().for_each(|key| scene.leadership.sending(*key, 0, scene.at).unwrap());
        for (seconds, expected) in [(2, false), (3, true)] {
            scene.at.now = Duration::from_secs(seconds);
            assert_eq!(scene.is_master_slow(), expected);
        }
    }
}
