//! The decisions that need both the state and the heartbeats: who is the master, and which changes are proposed.
//!
//! [`crate::state`] defines *complete* and *unverified* replicas. A *report* is what a replica's last heartbeat said,
//! and its *position* is the last epoch and the end of its log. [`Election::winner`] applies three rules in this order:
//!
//! 1. A master that is not known to be dead stays, unless it is impaired and a complete replica would do better.
//! 2. If any replica is complete, the fittest complete one wins. If all of those are down the group has no master,
//!    because any other replica may lack acknowledged messages.
//! 3. If none is complete, the longest log wins, once every unverified replica has reported its final position. Such
//!    an election can lose messages.
//!
//! Under the first two rules heartbeats only choose among complete replicas. So a master that is wrongly taken for dead
//! loses its role, but no acknowledged message is lost.

use std::cmp::Reverse;
use std::collections::BTreeSet;
use std::fmt;
use std::time::Duration;

use rocketmq_codec::header::Impairment;
use rocketmq_codec::response_code::CONTROLLER_BROKER_NOT_ALIVE;

use crate::liveness::{Liveness, Report, Status};
use crate::state::{Change, Epochs, Group, Rejection, require};

pub(crate) struct Election<'a> {
    pub(crate) broker_name: &'a str,
    pub(crate) group: &'a Group,
    pub(crate) liveness: &'a Liveness,
}

/// Why nobody is elected.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum NoMaster {
    /// Their heartbeats are expected shortly.
    Listening(Vec<i64>),
    /// Only these have every confirmed message.
    CompleteAreDown(Vec<i64>),
    /// No replica is known to be complete, and these may have the longest log.
    UnverifiedAreDown(Vec<i64>),
    /// These are down, and may have messages.
    OnlyEmptyAreAlive(Vec<i64>),
    NoneAlive,
}

impl fmt::Display for NoMaster {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        const REMOVE: &str = "`replicas remove` gives up one that is lost for good, with the messages that only it has";
        match self {
            Self::Listening(ids) => write!(f, "the controller waits for the positions of replicas {ids:?}"),
            Self::CompleteAreDown(ids) => {
                write!(
                    f,
                    "only replicas {ids:?} are known to have every acknowledged message; start one of them. {REMOVE}"
                )
            }
            Self::UnverifiedAreDown(ids) => write!(
                f,
                "all in-sync replicas stopped uncleanly, and replicas {ids:?} may have the longest log; start them. {REMOVE}"
            ),
            Self::OnlyEmptyAreAlive(ids) => {
                write!(
                    f,
                    "the replicas that run are empty, and replicas {ids:?} may have messages; start them. {REMOVE}"
                )
            }
            Self::NoneAlive => f.write_str("no replica is alive; start one"),
        }
    }
}

/// Who has chosen the winner of an election.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Chooser {
    Controller,
    Operator,
}

/// A master's request to change the in-sync set.
#[derive(Debug, Clone)]
pub(crate) struct Alteration {
    pub(crate) master: i64,
    pub(crate) in_sync: BTreeSet<i64>,
    pub(crate) based_on: Epochs,
    pub(crate) min_in_sync: Option<i32>,
    pub(crate) is_retry: bool,
}

impl Election<'_> {
    fn status(&self, id: i64) -> Status {
        self.liveness.status(self.broker_name, id)
    }

    fn report(&self, id: i64) -> Option<Report> {
        match self.status(id) {
            Status::Alive(report) => Some(report),
            Status::Unknown | Status::Dead => None,
        }
    }

    fn alive(&self) -> impl Iterator<Item = (i64, Report)> {
        self.group.replicas.keys().filter_map(|id| Some((*id, self.report(*id)?)))
    }

    /// The replica that should be the master, which may be the current one.
    pub(crate) fn winner(&self) -> Result<i64, NoMaster> {
        let group = self.group;
        if let Some(master) = group.master
            && self.status(master) != Status::Dead
        {
            return Ok(self.better_than(master).unwrap_or(master));
        }
        if group.complete().next().is_none() {
            return self.longest_log();
        }
        // A broker of Apache's stays in the set after a power cut, even if its log has lost its end. If it were back
        // first and elected at once, the others would truncate the messages that it has lost. So every member gets the
        // time to report its position.
        let unheard = group.in_sync.iter().copied().filter(|id| self.status(*id) == Status::Unknown);
        wait_for(unheard, NoMaster::Listening)?;
        self.best_complete(|_, _| true).ok_or_else(|| NoMaster::CompleteAreDown(group.complete().collect()))
    }

    /// The best of the complete replicas that are alive and wanted. Electing any of them loses nothing, so fitness
    /// comes before the order of `DefaultElectPolicy.java`.
    fn best_complete(&self, is_wanted: impl Fn(i64, &Report) -> bool) -> Option<i64> {
        let rank = |&(id, report): &(i64, Report)| {
            let can_write = report.impairment != Some(Impairment::CannotWrite);
            let is_on_time = report.impairment != Some(Impairment::WrongClock);
            let Report { is_responsive, position, priority, is_preferred, .. } = report;
            // An operator may have moved the role away from the preferred replica in order to stop it.
            let is_welcome = is_preferred != (self.group.is_held == Some(true));
            let fitness = (is_listening(&report), can_write, is_responsive, is_on_time, !report.is_draining);
            // Earlier fields count first, and the greatest wins.
            (fitness, position, priority, is_welcome, Reverse(id))
        };
        self.alive()
            .filter(|(id, report)| self.group.is_complete(*id) && is_wanted(*id, report))
            .max_by_key(rank)
            .map(|(id, _)| id)
    }

    /// With no replica known to be complete, the longest log of the latest epoch has whatever any other has.
    fn longest_log(&self) -> Result<i64, NoMaster> {
        let group = self.group;
        let has_had_master = group.epochs.master > 0;
        let is_down = |id: &i64| self.status(*id) == Status::Dead;
        wait_for(group.unverified.iter().copied().filter(is_down), NoMaster::UnverifiedAreDown)?;

        // Once an operator has removed all that were in sync, as in a recovery, any of the rest may have the longest log.
        let may_be_longest = |id: &i64| group.unverified.is_empty() || group.unverified.contains(id);
        let is_awaited = |id: &i64| match self.status(*id) {
            Status::Alive(report) if self.is_final(&report) => false,
            // One that gets no responses from the controller may never learn that it has to stop copying.
            Status::Alive(report) => is_listening(&report) || may_be_longest(id),
            Status::Unknown => has_had_master,
            Status::Dead => false,
        };
        wait_for(group.replicas.keys().copied().filter(is_awaited), NoMaster::Listening)?;

        let rank = |&(id, report): &(i64, Report)| {
            let fitness = (!report.is_standby, report.is_fit(), group.unverified.contains(&id));
            (report.position, fitness, report.priority, report.is_preferred, Reverse(id))
        };
        // A standby leads only if it has messages that the others have lost.
        let may_lead = |report: &Report| self.is_final(report) && (!report.is_standby || has_had_master);
        let longest = self.alive().filter(|(_, report)| may_lead(report)).max_by_key(rank);
        let (id, Report { position: (_, log_end), .. }) = longest.ok_or(NoMaster::NoneAlive)?;
        // A replica on a new disk must not start the group afresh while one that may have messages is merely down.
        if log_end == 0 && has_had_master {
            let down = group.replicas.keys().copied().filter(|id| is_down(id) && may_be_longest(id));
            wait_for(down, NoMaster::OnlyEmptyAreAlive)?;
        }
        Ok(id)
    }

    /// Whether the position in `report` can be compared with others: the broker has stopped copying, and has reported
    /// it after the last registration of a log that may be shorter. An earlier heartbeat may show a log that has grown
    /// since, or that a power cut has shortened, and the replica that really has the most messages would lose.
    fn is_final(&self, report: &Report) -> bool {
        let epochs = self.group.epochs;
        if epochs.master == 0 {
            return true;
        }
        // Apache's brokers do not say when they have stopped.
        let Some(idle_epoch) = report.idle_epoch else { return true };
        idle_epoch >= epochs.in_sync
    }

    /// A replica that could accept sends, if the master cannot. Both must have been so for a while: replicas notice a
    /// common problem, and its end, at different moments, and a slave that has just started needs time to join.
    fn better_than(&self, master: i64) -> Option<i64> {
        let own = self.report(master)?;
        let impairment = own.impairment?;
        if own.steady_for < own.timeout / 2 {
            return None;
        }
        // A slow master learns late that its slaves have joined.
        let has_slaves = own.min_in_sync.is_some_and(|min| self.group.in_sync.len() >= min);
        if impairment == Impairment::TooFewSlaves && has_slaves {
            return None;
        }
        let can_copy = |(_, report): &(i64, Report)| {
            !report.is_standby
                && matches!(report.impairment, None | Some(Impairment::TooFewSlaves | Impairment::WrongClock))
        };
        let copies = self.alive().filter(can_copy).count();
        self.best_complete(|_, report| {
            // `planned_successor` would hand the role straight back, and the drain would never end.
            if report.is_draining && impairment == Impairment::WrongClock {
                return false;
            }
            report.is_fit() && report.steady_for >= report.timeout * 2 && copies >= report.min_in_sync.unwrap_or(1)
        })
    }

    /// The winner of an election that replica `id` requests.
    pub(crate) fn requested_by(&self, id: i64) -> Result<i64, NoMaster> {
        match self.winner() {
            Err(_) if self.is_founder(id) => Ok(id),
            outcome => outcome,
        }
    }

    /// A new group's first request may overtake its first heartbeat.
    fn is_founder(&self, id: i64) -> bool {
        self.group.epochs.master == 0 && self.group.replicas.contains_key(&id)
    }

    /// The replica that should take over now, if any. A group's first election waits for a broker to request it.
    pub(crate) fn successor(&self) -> Option<i64> {
        if self.group.epochs.master == 0 {
            return None;
        }
        let winner = self.winner().ok()?;
        (self.group.master != Some(winner)).then_some(winner)
    }

    /// For how long no [`successor`](Self::successor) can become due, unless a connection closes or the group changes.
    /// A fit master has half of its timeout left, and an impairment has to last as long before it counts.
    pub(crate) fn quiet_for(&self) -> Duration {
        let master = self.group.master.and_then(|master| self.report(master));
        master.filter(Report::is_fit).map_or(Duration::ZERO, |report| report.timeout / 2)
    }

    pub(crate) fn is_preferred(&self, id: i64) -> bool {
        self.report(id).is_some_and(|report| report.is_preferred)
    }

    pub(crate) fn is_draining(&self, id: i64) -> bool {
        self.report(id).is_some_and(|report| report.is_draining)
    }

    pub(crate) fn is_impaired(&self, id: i64) -> bool {
        self.report(id).is_some_and(|report| report.impairment.is_some())
    }

    /// Any other impairment takes precedence in a report.
    pub(crate) fn has_only_wrong_clock(&self, id: i64) -> bool {
        self.report(id).is_some_and(|report| report.impairment == Some(Impairment::WrongClock))
    }

    /// Whether the role stays with a master that is not the preferred one, because an operator may have chosen it.
    pub(crate) fn is_held(&self) -> bool {
        self.group.is_held != Some(false) && self.group.master.is_some_and(|master| !self.is_preferred(master))
    }

    /// The replica to which the role should move from a master that works.
    pub(crate) fn planned_successor(&self) -> Option<i64> {
        if !self.is_draining(self.group.master?) {
            return self.preferred_successor();
        }
        // A replica with a wrong clock keeps the right time. It ranks last, but is better than a master that stops.
        self.best_complete(|id, report| {
            let can_lead = report.is_fit() || (report.is_responsive && self.has_only_wrong_clock(id));
            self.group.in_sync.contains(&id) && can_lead && !report.is_draining
        })
    }

    /// The preferred replica, if the role should move back to it. Nothing moves while a member of the in-sync set
    /// has a problem, because the new master needs its slaves at once.
    fn preferred_successor(&self) -> Option<i64> {
        let Group { master, in_sync, epochs, .. } = self.group;
        let is_fit = |id: &i64| self.report(*id).is_some_and(|it| it.is_fit() && !it.is_draining);
        if self.is_held() || self.is_preferred((*master)?) || !in_sync.iter().all(is_fit) {
            return None;
        }
        // The first master is whichever replica asked first. Replacing it happens once, so it needs no probation.
        let is_due = |report: &Report| epochs.master == 1 || report.has_passed_probation();
        let is_ready = |report: &Report| is_due(report) && in_sync.len() >= report.min_in_sync.unwrap_or(1);
        self.alive()
            .find(|(id, report)| report.is_preferred && in_sync.contains(id) && is_ready(report))
            .map(|(id, _)| id)
    }

    /// Whether an administrator may make `id` the master. Nobody is listed before the first election, and after the
    /// administrator has removed all that were.
    pub(crate) fn may_be_designated(&self, id: i64) -> bool {
        if self.is_founder(id) {
            return true;
        }
        let is_alive = self.report(id).is_some();
        let none_is_listed = self.group.complete().next().is_none() && self.group.unverified.is_empty();
        is_alive && (self.group.is_complete(id) || none_is_listed)
    }

    /// A hand-over holds the role, also through failovers, until the preferred replica has it again.
    pub(crate) fn elect(&self, id: i64, chooser: Chooser) -> Change {
        let keeps_eligible = self.report(id).is_some_and(|report| report.min_in_sync.is_some());
        let is_held = (chooser == Chooser::Operator || self.group.is_held == Some(true)) && !self.is_preferred(id);
        Change::Elect { id, based_on: self.group.epochs, keeps_eligible, is_held: Some(is_held) }
    }

    /// Whether electing `id` makes up for a fault, unlike a group's first election and a planned move that loses nothing.
    pub(crate) fn is_failover(&self, id: i64, chooser: Chooser) -> bool {
        let is_planned = matches!(chooser, Chooser::Operator)
            || self.group.master.is_some_and(|master| self.is_draining(master))
            || self.preferred_successor() == Some(id);
        self.group.epochs.master > 0 && !(is_planned && self.group.is_complete(id))
    }

    /// What the event of the election of `id` has to add.
    pub(crate) fn remark(&self, id: i64) -> String {
        let group = self.group;
        if !group.is_complete(id) && group.epochs.master > 0 {
            let cause = if group.unverified.is_empty() {
                "it was not in sync"
            } else {
                "all in-sync replicas stopped uncleanly and it has the longest log"
            };
            return format!("; {cause}, so messages may be lost");
        }
        if let Some(master) = group.master.filter(|master| self.is_draining(*master)) {
            return format!("; replica {master} is being drained");
        }
        if self.preferred_successor() == Some(id) {
            return "; it is the preferred master".to_owned();
        }
        if let Some(master) = group.master.filter(|master| self.status(*master) == Status::Dead) {
            return format!("; replica {master} sends no heartbeats");
        }
        let impaired = group.master.and_then(|master| Some((master, self.report(master)?.impairment?)));
        impaired.map_or_else(String::new, |(master, impairment)| match impairment {
            Impairment::CannotWrite => format!("; replica {master} cannot write its log or queues, or only slowly"),
            Impairment::NoController => format!("; replica {master} gets no responses from the controller"),
            Impairment::TooFewSlaves => format!("; too few slaves reach replica {master}"),
            Impairment::WrongClock => format!("; the clock of replica {master} disagrees with the majority"),
        })
    }

    /// The change for a broker that has started, or has cut its log.
    pub(crate) fn register(&self, id: i64, address: String, mut runs: Vec<u64>, log_end: Option<i64>) -> Change {
        // A copy of a directory that was taken while the broker ran continues that run, but may end before what the run
        // confirmed. Without its earlier runs it does not count as complete.
        let lacks_confirmed = log_end.is_some_and(|end| end < self.liveness.confirm_offset(self.broker_name, id));
        if lacks_confirmed {
            runs.drain(..runs.len().saturating_sub(1));
        }
        Change::Register { id, address, runs }
    }

    /// The change for a master's request. The state checks the sender and the epochs when it applies it.
    pub(crate) fn alter(&self, request: Alteration) -> Result<Change, Rejection> {
        let Alteration { master, in_sync, based_on, min_in_sync, is_retry } = request;
        let group = self.group;
        // Only new members have to be alive: a master has to be able to drop two failed slaves one after the other.
        let is_dead = |id: &i64| group.replicas.contains_key(id) && self.report(*id).is_none();
        let adds_dead = group.epochs == based_on && in_sync.difference(&group.in_sync).any(is_dead);
        // A retry is never refused for this. After the refusal the master stops waiting for the new member, and
        // acknowledges messages without it. The first copy of the request could still be applied after that, and the
        // new member be elected without those messages.
        require(!adds_dead || is_retry, CONTROLLER_BROKER_NOT_ALIVE, "a new member sends no heartbeats")?;
        let is_too_small = min_in_sync.is_some_and(|min| in_sync.len() < usize::try_from(min).unwrap_or(0));
        Ok(Change::AlterInSync { master, in_sync, based_on, is_too_small })
    }
}

fn is_listening(report: &Report) -> bool {
    report.impairment != Some(Impairment::NoController)
}

/// Puts the election off for this `cause`, unless `ids` is empty.
fn wait_for(ids: impl Iterator<Item = i64>, cause: fn(Vec<i64>) -> NoMaster) -> Result<(), NoMaster> {
    let ids: Vec<_> = ids.collect();
    if ids.is_empty() { Ok(()) } else { Err(cause(ids)) }
}

#[cfg(test)]
mod tests {
    use rocketmq_codec::header::BrokerHeartbeatRequestHeader;

    use super::*;
    use crate::state::tests::group;

    const PREFERRED: i64 = 2;

    /// Heartbeats in each of these tenths of a second, with a timeout of 1 s. A higher id has a longer log.
    fn beat(liveness: &mut Liveness, ids: &[i64], tenths: std::ops::Range<u64>) {
        beat_with_full_disks(liveness, ids, &[], tenths);
    }

    fn beat_with_full_disks(liveness: &mut Liveness, ids: &[i64], full: &[i64], tenths: std::ops::Range<u64>) {
        for tenth in tenths {
            liveness.advance(Duration::from_millis(tenth * 100));
            for &id in ids {
                let impairment = full.contains(&id).then_some(Impairment::CannotWrite);
                let header = BrokerHeartbeatRequestHeader { impairment, ..heartbeat(id) };
                liveness.record(id.unsigned_abs(), &header);
            }
        }
    }

    fn heartbeat(id: i64) -> BrokerHeartbeatRequestHeader<'static> {
        BrokerHeartbeatRequestHeader {
            cluster_name: "c".into(),
            broker_addr: "".into(),
            broker_name: "b".into(),
            broker_id: Some(id),
            epoch: Some(1),
            max_offset: Some(id),
            confirm_offset: None,
            heartbeat_timeout_mills: Some(1000),
            election_priority: None,
            min_in_sync_replicas: Some(2),
            idle_epoch: None,
            impairment: None,
            is_preferred: Some(id == PREFERRED),
            is_draining: None,
            is_standby: None,
            compares_clock: None,
        }
    }

    fn all_alive() -> Liveness {
        let mut liveness = Liveness::default();
        beat(&mut liveness, &[1, 2, 3, 4], 0..20);
        liveness
    }

    fn winner(liveness: &Liveness) -> Option<i64> {
        Election { broker_name: "b", group: &group(), liveness }.winner().ok()
    }

    #[test]
    fn the_longest_log_in_sync_replaces_a_disconnected_master() {
        let mut liveness = all_alive();
        for expected in [1, 3, 2] {
            assert_eq!(winner(&liveness), Some(expected));
            liveness.disconnected(expected.unsigned_abs());
        }
        assert_eq!(winner(&liveness), None);
    }

    #[test]
    fn an_empty_replica_does_not_win_against_a_survivor_that_is_deaf_or_down() {
        let remove = Change::Remove { ids: [1, 2].into(), based_on: group().epochs };
        let mut group = group().changed(remove).unwrap();
        group.in_sync.clear();
        let mut liveness = Liveness::default();
        let report = |liveness: &mut Liveness, id: i64, log_end, idle_epoch, impairment| {
            let header =
                BrokerHeartbeatRequestHeader { max_offset: Some(log_end), idle_epoch, impairment, ..heartbeat(id) };
            liveness.record(id.unsigned_abs(), &header);
            Election { broker_name: "b", group: &group, liveness }.winner()
        };
        let _ = report(&mut liveness, 4, 0, None, None);
        let deaf = report(&mut liveness, 3, 900, Some(0), Some(Impairment::NoController));
        assert_eq!(deaf, Err(NoMaster::Listening(vec![3])));
        liveness.disconnected(3);
        assert_eq!(report(&mut liveness, 4, 0, None, None), Err(NoMaster::OnlyEmptyAreAlive(vec![3])));
        assert_eq!(report(&mut liveness, 3, 900, None, None), Ok(3));
    }

    #[test]
    fn a_silent_master_is_replaced_after_its_timeout_by_a_responsive_replica() {
        let mut liveness = all_alive();
        beat(&mut liveness, &[2, 3], 20..23);
        beat(&mut liveness, &[2], 23..30);
        assert_eq!(winner(&liveness), Some(1));
        beat(&mut liveness, &[2], 30..31);
        assert_eq!(winner(&liveness), Some(2));
    }

    #[test]
    fn a_master_that_cannot_write_is_replaced_only_if_enough_others_can() {
        for (full, expected) in [(&[1][..], 3), (&[1, 3], 2), (&[1, 3, 4], 1), (&[1, 2, 3], 1), (&[1, 2, 3, 4], 1)] {
            let mut liveness = all_alive();
            beat_with_full_disks(&mut liveness, &[1, 2, 3, 4], full, 20..23);
            assert_eq!(winner(&liveness), Some(1));
            beat_with_full_disks(&mut liveness, &[1, 2, 3, 4], full, 23..30);
            assert_eq!(winner(&liveness), Some(expected), "{full:?}");
        }
    }

    #[test]
    fn a_master_that_reports_too_few_slaves_stays_if_they_have_joined_since() {
        let mut liveness = all_alive();
        for tenth in 20..30 {
            beat(&mut liveness, &[2, 3], tenth..tenth + 1);
            let impairment = Some(Impairment::TooFewSlaves);
            liveness.record(1, &BrokerHeartbeatRequestHeader { impairment, ..heartbeat(1) });
        }
        assert_eq!(winner(&liveness), Some(1));
        let (in_sync, based_on) = ([1].into(), group().epochs);
        let group = group().changed(Change::AlterInSync { master: 1, in_sync, based_on, is_too_small: true }).unwrap();
        assert_eq!(Election { broker_name: "b", group: &group, liveness: &liveness }.winner(), Ok(3));
    }

    #[test]
    fn a_slave_that_can_write_is_elected_before_a_longer_log_that_cannot() {
        let mut liveness = all_alive();
        beat_with_full_disks(&mut liveness, &[2, 3], &[3], 20..21);
        liveness.disconnected(1);
        assert_eq!(winner(&liveness), Some(2));
    }

    fn preferred_successor(group: &Group, liveness: &Liveness) -> Option<i64> {
        Election { broker_name: "b", group, liveness }.planned_successor()
    }

    /// After the election of `id`, with replicas 1 to 3 in sync again.
    fn elected(group: Group, id: i64, chooser: Chooser, liveness: &Liveness) -> Group {
        let change = Election { broker_name: "b", group: &group, liveness }.elect(id, chooser);
        in_sync_again(group.changed(change).unwrap())
    }

    fn in_sync_again(group: Group) -> Group {
        let (master, based_on) = (group.master.unwrap(), group.epochs);
        group.changed(Change::AlterInSync { master, in_sync: [1, 2, 3].into(), based_on, is_too_small: false }).unwrap()
    }

    #[test]
    fn the_role_moves_back_after_a_probation_that_doubles_with_each_failure() {
        let mut liveness = all_alive();
        assert_eq!(preferred_successor(&group(), &liveness), Some(PREFERRED), "a first master is replaced at once");
        let (group, mut now) = (elected(group(), 3, Chooser::Controller, &liveness), 20);
        for probation in [100, 100, 200, 400] {
            liveness.disconnected(PREFERRED.unsigned_abs());
            beat(&mut liveness, &[1, 2, 3], now..now + probation);
            assert_eq!(preferred_successor(&group, &liveness), None);
            now += probation + 1;
            beat(&mut liveness, &[1, 2, 3], now - 1..now);
            assert_eq!(preferred_successor(&group, &liveness), Some(PREFERRED));
        }
        beat_with_full_disks(&mut liveness, &[1, 2, 3], &[1], now..now + 1);
        assert_eq!(preferred_successor(&group, &liveness), None);
    }

    fn drain(liveness: &mut Liveness, id: i64) {
        liveness.record(id.unsigned_abs(), &BrokerHeartbeatRequestHeader { is_draining: Some(true), ..heartbeat(id) });
    }

    #[test]
    fn the_role_leaves_a_drained_master_for_a_member_of_the_set_that_stays() {
        let mut liveness = all_alive();
        for (drained, expected) in [(1, Some(3)), (3, Some(2)), (2, None)] {
            drain(&mut liveness, drained);
            assert_eq!(preferred_successor(&group(), &liveness), expected);
        }
    }

    #[test]
    fn a_drained_replica_replaces_a_master_that_cannot_write_but_not_one_with_a_wrong_clock() {
        for (impairment, expected) in [(Impairment::CannotWrite, 2), (Impairment::WrongClock, 1)] {
            let mut liveness = Liveness::default();
            for tenth in 0..30 {
                liveness.advance(Duration::from_millis(tenth * 100));
                drain(&mut liveness, 2);
                for (id, impairment) in [(1, Some(impairment)), (3, Some(Impairment::WrongClock))] {
                    let header = BrokerHeartbeatRequestHeader { impairment, ..heartbeat(id) };
                    liveness.record(id.unsigned_abs(), &header);
                }
            }
            assert_eq!(winner(&liveness), Some(expected), "{impairment:?}");
        }
    }

    #[test]
    fn a_drained_replica_gets_the_role_back_only_after_its_restart_and_waits_no_longer_each_time() {
        let (mut liveness, mut now) = (Liveness::default(), 200);
        beat(&mut liveness, &[1, 2, 3], 0..now);
        let group = elected(group(), 3, Chooser::Controller, &liveness);
        for _ in 0..4 {
            drain(&mut liveness, PREFERRED);
            assert_eq!(preferred_successor(&group, &liveness), None);
            liveness.disconnected(PREFERRED.unsigned_abs());
            beat(&mut liveness, &[1, 2, 3], now..now + 101);
            now += 101;
            assert_eq!(preferred_successor(&group, &liveness), Some(PREFERRED));
        }
    }

    #[test]
    fn a_hand_over_holds_through_failovers_until_the_preferred_replica_is_the_master_again() {
        let mut liveness = Liveness::default();
        beat(&mut liveness, &[1, 2, 3], 0..200);
        let mut group = group();
        for (id, chooser, moves) in [
            (3, Chooser::Operator, false),
            (1, Chooser::Controller, false),
            (PREFERRED, Chooser::Operator, false),
            (1, Chooser::Controller, true),
        ] {
            group = elected(group, id, chooser, &liveness);
            group = serde_json::from_str(&serde_json::to_string(&group).unwrap()).unwrap();
            assert_eq!(preferred_successor(&group, &liveness).is_some(), moves, "{id} by {chooser:?}");
        }
        // An entry of an earlier release does not say who has chosen.
        let change = Change::Elect { id: 3, based_on: group.epochs, keeps_eligible: true, is_held: None };
        let group = in_sync_again(group.changed(change).unwrap());
        assert_eq!(preferred_successor(&group, &liveness), None);
        assert_eq!(preferred_successor(&elected(group, 1, Chooser::Controller, &liveness), &liveness), Some(PREFERRED));
    }

    #[test]
    fn a_controller_that_started_or_was_paused_listens_for_a_timeout_first() {
        let mut paused = all_alive();
        paused.advance(Duration::from_secs(10));
        paused.discount(Duration::from_secs(8));
        for (mut liveness, start) in [(Liveness::default(), 0), (paused, 100)] {
            beat(&mut liveness, &[2], start..start + 10);
            assert_eq!(winner(&liveness), Some(1));
            beat(&mut liveness, &[2], start + 10..start + 12);
            assert_eq!(winner(&liveness), Some(2));
        }
    }

    #[test]
    fn no_successor_becomes_due_while_a_group_is_said_to_be_quiet() {
        let (mut liveness, group) = (all_alive(), group());
        let mut quiet_until = Duration::ZERO;
        for tenth in 20..40 {
            beat(&mut liveness, &[2], tenth..tenth + 1);
            let election = Election { broker_name: "b", group: &group, liveness: &liveness };
            let now = Duration::from_millis(100 * tenth);
            assert!(election.successor().is_none() || now > quiet_until, "at {now:?}");
            quiet_until = quiet_until.max(now + election.quiet_for());
            assert_eq!(election.quiet_for().is_zero(), tenth > 24);
        }
    }

    #[test]
    fn a_controller_that_is_paused_again_and_again_still_notices_a_silent_master() {
        let mut liveness = all_alive();
        // It runs for 0.2 s of each second.
        let winners = [1, 2, 3, 4, 5, 6].map(|round| {
            let start = 18 + 10 * round;
            liveness.advance(Duration::from_millis(100 * start));
            liveness.discount(Duration::from_millis(800 * round));
            beat(&mut liveness, &[2], start..start + 2);
            winner(&liveness).unwrap()
        });
        assert_eq!(winners, [1, 1, 1, 1, 1, 2]);
    }
}
