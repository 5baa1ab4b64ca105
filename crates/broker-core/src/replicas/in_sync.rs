//! The in-sync set as its master sees it (`AutoSwitchHAService`).
//!
//! The *in-sync set* is the master and the slaves that have every acknowledged message. The controller owns it, and may
//! elect any *member*. The master only *proposes* changes, and learns their outcome late or never. So it *awaits* every
//! replica that the controller may consider a member, which prevents two races:
//!
//! - A newcomer is awaited from before it is proposed. Otherwise the controller could add it, the master could
//!   acknowledge a message without it while the response is in flight, and then fail. The newcomer would be elected
//!   without that message.
//! - A member is awaited until the controller has confirmed its removal. Otherwise the master could acknowledge a
//!   message without it and fail before the request arrives, and the member would be elected without that message.
//!
//! For the same reason a master that has been replaced, and does not know it, acknowledges nothing that its successor
//! lacks. It waits for the successor, which has stopped copying, and the controller refuses its request to drop it.
//! If the successor was an eligible replica outside the set, the master was confirming nothing anyway.

use std::collections::BTreeSet;
use std::time::Duration;

use rocketmq_codec::body::SyncStateSet;

#[derive(Debug)]
pub(super) struct InSyncSet {
    own_id: i64,
    /// The set that the controller last confirmed.
    pub(super) agreed: SyncStateSet,
    /// A change whose outcome is unknown.
    pub(super) proposed: Option<BTreeSet<i64>>,
    /// Slaves that have nearly caught up. Sends wait for them, which lets them catch up entirely.
    pub(super) joining: BTreeSet<i64>,
    pub(super) expected: Expected,
}

/// The members that have not connected in this term. They get some time for that before they are dropped.
#[derive(Debug)]
pub(super) struct Expected {
    pub(super) ids: BTreeSet<i64>,
    /// When the term began.
    pub(super) since: Duration,
}

impl InSyncSet {
    pub(super) fn new(own_id: i64, agreed: SyncStateSet, now: Duration) -> Self {
        let expected = Expected { ids: agreed.sync_state_set.clone(), since: now };
        Self { own_id, agreed, proposed: None, joining: BTreeSet::new(), expected }
    }

    pub(super) fn contains(&self, id: i64) -> bool {
        self.agreed.sync_state_set.contains(&id)
    }

    /// The slaves to wait for; some more than once.
    pub(super) fn awaited(&self) -> impl Iterator<Item = i64> {
        let all = self.agreed.sync_state_set.iter().chain(self.proposed.iter().flatten()).chain(&self.joining);
        all.copied().filter(|id| *id != self.own_id)
    }

    /// Adopts the controller's set if it is newer, and returns whether it was.
    pub(super) fn update(&mut self, set: &SyncStateSet) -> bool {
        if set.sync_state_set_epoch <= self.agreed.sync_state_set_epoch {
            return false;
        }
        debug_assert!(set.sync_state_set.contains(&self.own_id), "the master is a member of {set:?}");
        self.joining.retain(|id| !set.sync_state_set.contains(id));
        self.agreed = set.clone();
        // The proposal names the epoch of the set that it replaces, so from here on the controller refuses any copy of
        // it that is still in flight.
        self.proposed = None;
        true
    }

    /// The change to request. A proposal whose outcome is unknown is repeated unchanged: the controller may apply any
    /// copy of it, so the master has to go on waiting for its members.
    pub(super) fn propose(
        &mut self,
        keeping_up: &BTreeSet<i64>,
        is_complete: impl Fn(i64) -> bool,
        is_enough: bool,
    ) -> Option<SyncStateSet> {
        self.joining.retain(|id| keeping_up.contains(id));
        if self.proposed.is_none() {
            self.proposed = self.next_change(keeping_up, is_complete, is_enough);
        }
        Some(SyncStateSet {
            sync_state_set: self.proposed.clone()?,
            sync_state_set_epoch: self.agreed.sync_state_set_epoch,
            ..SyncStateSet::default()
        })
    }

    fn next_change(
        &self,
        keeping_up: &BTreeSet<i64>,
        is_complete: impl Fn(i64) -> bool,
        is_enough: bool,
    ) -> Option<BTreeSet<i64>> {
        let members = &self.agreed.sync_state_set;
        let stays = |id: &i64| *id == self.own_id || keeping_up.contains(id) || self.expected.ids.contains(id);
        let mut wanted: BTreeSet<_> = members.iter().copied().filter(stays).collect();
        // Removals are proposed on their own, so that a newcomer which the controller refuses cannot block them.
        if wanted != *members {
            return Some(wanted);
        }
        wanted.extend(self.joining.iter().filter(|id| is_complete(**id)));
        if wanted != *members {
            return Some(wanted);
        }
        // Proposing a set that is large enough, even unchanged, makes the controller give up the replicas outside it.
        let counts_on_others = !self.agreed.eligible.is_empty() || !self.agreed.unverified.is_empty();
        (is_enough && counts_on_others).then_some(wanted)
    }
}
