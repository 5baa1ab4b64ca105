//! The in-sync set as its master sees it (`AutoSwitchHAService`).
//!
//! The controller may elect any member, so the master waits for every replica that the controller may consider a
//! member. A slave counts from before it is proposed, and until the controller has confirmed its removal. That is why a
//! deposed master can acknowledge nothing.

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
    /// Members that have not connected yet, and the time since which they are expected.
    pub(super) expected: (BTreeSet<i64>, Duration),
}

impl InSyncSet {
    pub(super) fn new(own_id: i64, agreed: SyncStateSet, now: Duration) -> Self {
        Self {
            own_id,
            expected: (agreed.sync_state_set.clone(), now),
            agreed,
            proposed: None,
            joining: BTreeSet::new(),
        }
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
        let is_newer = set.sync_state_set_epoch > self.agreed.sync_state_set_epoch;
        debug_assert!(!is_newer || set.sync_state_set.contains(&self.own_id), "the master is a member of {set:?}");
        if is_newer {
            self.joining.retain(|id| !set.sync_state_set.contains(id));
            (self.agreed, self.proposed) = (set.clone(), None);
        }
        is_newer
    }

    /// The change to request. One whose outcome is unknown is retried. Removals are proposed separately, so that a
    /// refused newcomer cannot block them. A set that `is_enough` is proposed unchanged while the controller still counts on
    /// replicas outside it.
    pub(super) fn propose(
        &mut self,
        keeping_up: &BTreeSet<i64>,
        is_complete: impl Fn(i64) -> bool,
        is_enough: bool,
    ) -> Option<SyncStateSet> {
        self.joining.retain(|id| keeping_up.contains(id));
        if self.proposed.is_none() {
            let members = &self.agreed.sync_state_set;
            let mut wanted = members.clone();
            wanted.retain(|id| *id == self.own_id || keeping_up.contains(id) || self.expected.0.contains(id));
            if wanted == *members {
                wanted.extend(self.joining.iter().filter(|id| is_complete(**id)));
            }
            debug_assert!(wanted.is_subset(members) || wanted.is_superset(members), "removals are proposed separately");
            let counts_on_others = !self.agreed.eligible.is_empty() || !self.agreed.unverified.is_empty();
            self.proposed = (wanted != *members || is_enough && counts_on_others).then_some(wanted);
        }
        Some(SyncStateSet {
            sync_state_set: self.proposed.clone()?,
            sync_state_set_epoch: self.agreed.sync_state_set_epoch,
            ..SyncStateSet::default()
        })
    }
}
