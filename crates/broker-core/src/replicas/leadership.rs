//! What a master may acknowledge and show, and whom it wants in the in-sync set. No I/O, no lock and no clock.
//!
//! A *position* is a byte offset in the commit log. Each slave has a [`Link`], over which it reports the position up to
//! which it has the log. A *term* lasts from a broker's promotion until it resigns.
//!
//! By default in controller mode ([`AckRule::InSyncSet`]), the rule is that every replica which the controller may
//! elect has every acknowledged message:
//!
//! - A write is *copied* once every slave that the [`InSyncSet`] awaits has reported it. Only then is it acknowledged.
//! - The *confirm offset* is the furthest that the log has been copied. Consumers read up to there.
//! - A slave is proposed for the set only once it has everything that this master or an earlier one has confirmed.
//! - Nothing new is confirmed while the set is too small, or while a replica outside it is *eligible*, which means that
//!   the controller may still elect it.
//!
//! The other rules wait for a number of slaves or for none, and hide nothing from consumers.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use rocketmq_codec::body::SyncStateSet;

use super::in_sync::InSyncSet;
use super::link::Link;
use super::pace::Pace;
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
    /// In controller mode `set` has this broker's id and the in-sync set. The log is known to be confirmed up to
    /// `confirmed`.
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
        let Some(set) = &self.set else { return false };
        set.agreed.sync_state_set.len() < self.min_in_sync && !self.acks_alone()
    }

    /// Whether it still acknowledges as the single broker that it was. No other replica can be elected meanwhile.
    pub fn acks_alone(&self) -> bool {
        self.acks_alone_at_first && self.set.as_ref().is_some_and(|set| set.agreed.awaits_first_copy)
    }

    /// Whether another replica could be elected.
    pub(super) fn may_be_replaced(&self) -> bool {
        self.set.as_ref().is_some_and(|set| set.awaited().next().is_some() || !set.agreed.eligible.is_empty())
    }

    /// The ids of the slaves that are connected or could be elected; `None` stands for one that has named no id.
    pub(super) fn slaves(&self) -> impl Iterator<Item = Option<i64>> {
        let electable = self.set.iter().flat_map(|set| set.awaited().chain(set.agreed.eligible.iter().copied()));
        self.links.values().map(|link| link.broker_id).chain(electable.map(Some))
    }

    /// Adds a link, which replaces those of the same broker id.
    pub fn open_link(&mut self, key: u64, mut link: Link, at: Moment) {
        debug_assert!(!self.links.contains_key(&key), "the key of a link is not reused");
        link.note_lag(at.end, at.now);
        if let Some(id) = link.broker_id {
            // The slave may have restarted with a shorter log, so what it reported over an older link no longer counts.
            self.links.retain(|_, old| old.broker_id != Some(id));
            if let Some(set) = &mut self.set {
                set.expected.ids.remove(&id);
                set.joining.remove(&id);
            }
        }
        self.links.insert(key, link);
    }

    /// Removes a link. Returns whether the in-sync set may have to change.
    pub fn close_link(&mut self, key: u64) -> bool {
        let Some(link) = self.links.remove(&key) else { return false };
        let (Some(set), Some(id)) = (&mut self.set, link.broker_id) else { return false };
        set.joining.remove(&id);
        true
    }

    /// Records that the log is being sent up to `position`. An error says why the link has to end.
    pub fn sending(&mut self, key: u64, position: i64, at: Moment) -> Result<(), &'static str> {
        let link = self.links.get_mut(&key).ok_or(REPLACED)?;
        link.advance(position, at.now);
        link.note_lag(at.end, at.now);
        self.time_link(key, at);
        Ok(())
    }

    /// Times the steps of a member, and those of a slow slave, to see when it recovers. Any other slave may still be
    /// copying old records, which makes its steps long although it is not slow.
    fn time_link(&mut self, key: u64, Moment { end, now }: Moment) {
        let Some(set) = &self.set else { return };
        let Some(link) = self.links.get_mut(&key) else { return };
        if link.broker_id.is_some_and(|id| set.contains(id)) || link.confirming.is_slow(now) {
            link.sending.observe(link.sent, end, now);
            link.confirming.observe(link.acked, link.sent, now);
        } else {
            link.sending = Pace::default();
            link.confirming = Pace::default();
        }
    }

    fn is_member(&self, link: &Link) -> bool {
        let (Some(set), Some(id)) = (&self.set, link.broker_id) else { return false };
        set.contains(id)
    }

    /// The links of the in-sync set.
    fn members(&self) -> impl Iterator<Item = &Link> {
        self.links.values().filter(|link| self.is_member(link))
    }

    /// The slaves that are much slower than enough others, with the time of their steps. They are dropped from the
    /// in-sync set and kept out of it, so that sends do not wait for them.
    pub(super) fn left_behind(&self, now: Duration) -> impl Iterator<Item = (i64, Duration)> {
        let links = self.links.values().filter(move |link| self.is_left_behind(link, now));
        links.filter_map(move |link| Some((link.broker_id?, link.confirming.step(now))))
    }

    fn is_left_behind(&self, link: &Link, now: Duration) -> bool {
        if self.rule != AckRule::InSyncSet || !link.confirming.is_slow(now) {
            return false;
        }
        // A slave that has recovered is kept out for a while longer, but it is not dropped. It may have stayed a member
        // through its slow steps because no quicker slave was there, and one that joins later is no reason to drop it.
        if self.is_member(link) && link.confirming.has_recovered(now) {
            return false;
        }
        let needed_slaves = self.min_in_sync.saturating_sub(1).max(1);
        // A slave that has just joined may be as slow as this one, so it replaces nobody until it has been timed.
        let quicker = self.members_much_quicker_than(&link.confirming, now);
        quicker.filter(|member| member.confirming.is_measured()).count() >= needed_slaves
    }

    fn members_much_quicker_than(&self, pace: &Pace, now: Duration) -> impl Iterator<Item = &Link> {
        self.members().filter(move |member| member.confirming.is_much_quicker_than(pace, now))
    }

    /// How long this master takes to send what it has appended, if its slaves are much quicker and enough without it.
    pub(super) fn own_slowness(&self, now: Duration) -> Option<Duration> {
        // A slave that does not read delays only its own link, so the quickest link shows the master's own pace.
        let own = &self.members().min_by_key(|link| link.sending.step(now))?.sending;
        let is_slow = own.is_slow(now) || own.hangs(now);
        // Slaves that have not been timed count here, because a master that hangs sends them nothing to be timed by.
        let is_dispensable = self.members_much_quicker_than(own, now).count() >= self.min_in_sync.max(1);
        (is_slow && is_dispensable).then(|| own.step(now))
    }

    /// Records a slave's report that it has the log up to `position`. Returns whether it is about to join the in-sync
    /// set. An error says why the link has to end.
    pub fn acked(&mut self, key: u64, position: i64, at: Moment) -> Result<bool, &'static str> {
        let link = self.links.get_mut(&key).ok_or(REPLACED)?;
        if position > link.sent {
            return Err("it acknowledged bytes that were not sent");
        }
        let caught_up_in = link.record_report(position, at.now);
        link.note_lag(at.end, at.now);
        self.time_link(key, at);

        // Under load a slave may never reach the end of the log, so it is enough that it is only a short time behind.
        let joining_lag = MAX_JOINING_LAG.min(self.max_lag / 2);
        let is_near = position >= at.end || caught_up_in.is_some_and(|lag| lag <= joining_lag);
        if !is_near {
            return Ok(false);
        }
        Ok(self.start_joining(key, at.now))
    }

    /// Makes sends wait for the slave of this link, if it may join the in-sync set. Returns whether it may.
    fn start_joining(&mut self, key: u64, now: Duration) -> bool {
        let Some(link) = self.links.get(&key) else { return false };
        if link.is_learner || self.is_member(link) || self.is_left_behind(link, now) {
            return false;
        }
        let (Some(set), Some(id)) = (&mut self.set, link.broker_id) else { return false };
        set.joining.insert(id);
        true
    }

    /// Each link, and whether its slave is in sync. Without a controller that depends on its lag alone.
    pub(super) fn links(&mut self, at: Moment) -> Vec<(Link, bool)> {
        let mut links = Vec::with_capacity(self.links.len());
        for link in self.links.values_mut() {
            let is_in_sync = if let (Some(set), Some(id)) = (&self.set, link.broker_id) {
                set.contains(id)
            } else {
                link.note_lag(at.end, at.now);
                link.lag(at.end, at.now) <= self.max_lag
            };
            links.push((link.clone(), is_in_sync));
        }
        links
    }

    /// The change to request, if any. Pass the outcome to [`update_set`](Self::update_set) or
    /// [`proposal_refused`](Self::proposal_refused).
    pub fn propose(&mut self, Moment { end, now }: Moment) -> Option<Proposal> {
        let is_enough = !self.are_too_few();
        let left_behind: BTreeSet<_> = self.left_behind(now).map(|(id, _)| id).collect();
        let set = self.set.as_mut()?;
        if now > set.expected.since + self.max_lag {
            set.expected.ids.clear();
        }

        let mut keeping_up = BTreeSet::new();
        for link in self.links.values_mut() {
            let Some(id) = link.broker_id else { continue };
            link.note_lag(end, now);
            if link.lag(end, now) <= self.max_lag && !left_behind.contains(&id) {
                keeping_up.insert(id);
            }
            // A slave normally starts to join with a report. A slow one that is needed again has nothing new to report,
            // because sends are refused until it has joined.
            if link.confirming.is_slow(now) && link.acked >= end && !set.contains(id) {
                set.joining.insert(id);
            }
        }

        // A newcomer needs all that this master has inherited, and not only what it knows to be confirmed. The former
        // master may have acknowledged a message and failed before it sent the new confirm offset. If a slave without
        // that message joined now, and this master failed too, the slave could be elected and the message be lost.
        let needed = self.confirmed.min(end).max(self.inherited);
        let is_complete = |id| self.rule != AckRule::InSyncSet || acked_by(&self.links, id) >= needed;
        let is_retry = set.proposed.is_some();
        let proposed = set.propose(&keeping_up, is_complete, is_enough)?;
        Some(Proposal { set: proposed, is_retry })
    }

    /// Takes over the controller's set of the current master epoch, and returns whether it is new. `is_requested` marks
    /// the response to a proposal.
    pub fn update_set(&mut self, agreed: &SyncStateSet, is_requested: bool) -> bool {
        let Some(set) = &mut self.set else { return false };
        let is_new = set.update(agreed);
        if is_new && !is_requested {
            // The controller changes the set by itself when a replica may have lost records. A slave reports a message,
            // loses power, and restarts without that message. A power failure closes no connection, so its old link
            // still shows the report. If the master believed that link, it would propose the slave again, and the slave
            // could be elected without the message. So every slave outside the set has to connect and report again.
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
        self.copied = match self.rule {
            AckRule::MasterOnly => i64::MAX,
            AckRule::InSyncSet => self.copied_by_awaited().min(self.confirmable()),
            AckRule::Slaves(count) => self.copied_by_any(count),
        };
        let (Some(set), AckRule::InSyncSet) = (&self.set, self.rule) else {
            self.confirmed = i64::MAX;
            return;
        };
        debug_assert!(self.copied == i64::MAX || self.copied <= end, "only bytes of the log are confirmed: {self:?}");
        // `copied` falls when a slave starts to join or a member's link ends, but what was confirmed stays so. After a
        // time without slaves, in which the confirm offset was `i64::MAX`, that is the whole log.
        let confirmed_before = self.confirmed.min(end);
        self.confirmed = self.copied.max(confirmed_before);
        debug_assert!(
            self.confirmed == confirmed_before || set.awaited().all(|id| acked_by(&self.links, id) >= self.confirmed),
            "the confirm offset moves only forward, over bytes that every awaited slave has reported: {self:?}"
        );
        debug_assert!(
            set.agreed.eligible.is_empty() || self.confirmed <= confirmed_before.max(0),
            "nothing is confirmed while a replica outside the set is eligible: {self:?}"
        );
    }

    /// The position that every awaited slave has reported; `i64::MAX` if there is none.
    fn copied_by_awaited(&self) -> i64 {
        let Some(set) = &self.set else { return i64::MAX };
        set.awaited().map(|id| acked_by(&self.links, id)).min().unwrap_or(i64::MAX)
    }

    /// How far the log may be confirmed, whatever the slaves report.
    fn confirmable(&self) -> i64 {
        let Some(set) = &self.set else { return i64::MAX };
        // The master does not wait for an eligible replica. If it confirmed a message and then failed, the controller
        // could elect that replica without the message. So it first has the controller give up the eligible replicas.
        if !set.agreed.eligible.is_empty() {
            return 0;
        }
        if !self.are_too_few() {
            return i64::MAX;
        }
        // New records would have too few copies. Those that this master began with are safe from an election, unless
        // an unverified replica could win one.
        if set.agreed.unverified.is_empty() { self.inherited } else { 0 }
    }

    /// The position that at least `count` slaves have reported.
    fn copied_by_any(&self, count: usize) -> i64 {
        let mut votes = BTreeMap::new();
        for link in self.links.values() {
            let counts = match (&self.set, link.broker_id) {
                (Some(set), Some(id)) => set.contains(id),
                // Without epochs a first report is only a length, perhaps of another history.
                _ => link.acked > link.start,
            };
            if counts {
                // Keys increase, so the newest of a voter's links overwrites the others.
                votes.insert(link.voter(), link.acked);
            }
        }
        let mut positions: Vec<_> = votes.into_values().collect();
        positions.sort_unstable();
        positions.into_iter().nth_back(count - 1).unwrap_or(0)
    }
}

/// The position that slave `id` has reported. Without a link it is 0, so a member that is away holds up every send.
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
        /// Of the links of the two slaves.
        keys: [u64; 2],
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
            Self { leadership, at, members: vec![1, 2, 3], keys: [2, 3] }
        }

        /// Sends one at a time, for which the three replicas take these milliseconds.
        fn send(&mut self, count: usize, [own, two, three]: [u64; 3]) {
            for _ in 0..count {
                let (before, Self { leadership, at, keys, .. }) = (self.at.end, &mut *self);
                at.end += 100;
                for (position, pause) in [(before, own), (at.end, 0)] {
                    keys.iter().for_each(|key| leadership.sending(*key, position, *at).unwrap());
                    at.now += Duration::from_millis(pause);
                }
                let sent_at = at.now;
                let mut reports = [(two, keys[0]), (three, keys[1])];
                reports.sort_unstable();
                for (took, key) in reports {
                    at.now = sent_at + Duration::from_millis(took);
                    leadership.acked(key, at.end, *at).unwrap();
                }
                self.review();
            }
        }

        fn reconnect_slave_3(&mut self) {
            self.leadership.close_link(self.keys[1]);
            self.review();
            assert_eq!(self.members, [1, 2]);

            self.keys[1] += 1;
            let link = Link::new(([127, 0, 0, 1], 1).into(), Some(3), false, self.at.end, self.at.end);
            self.leadership.open_link(self.keys[1], link, self.at);
            self.leadership.acked(self.keys[1], self.at.end, self.at).unwrap();
            self.review();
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
    fn a_member_that_has_recovered_stays_when_another_slave_joins() {
        for (took, expected) in [(1, &[1, 2, 3][..]), (1_000, &[1, 3])] {
            let mut scene = Scene::new();
            scene.send(3, [1, 1_000, 1_000]);
            scene.send(30, [1, took, took]);
            scene.reconnect_slave_3();
            scene.send(1, [1, took, 1]);
            assert_eq!(scene.members, expected, "its last steps took {took} ms");
        }
    }

    #[test]
    fn a_slave_that_joins_replaces_a_slow_member_only_once_it_has_proved_much_quicker() {
        for (took, expected) in [(10, &[1, 3][..]), (500, &[1, 2, 3])] {
            let mut scene = Scene::new();
            scene.send(30, [1, 1_000, 1_000]);
            scene.reconnect_slave_3();
            assert_eq!(scene.members, [1, 2, 3]);
            scene.send(1, [1, 1_000, took]);
            assert_eq!(scene.members, expected, "its first step took {took} ms");
        }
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
