//! Where the members are. No I/O.
//!
//! Until the peers are first changed, the log has no addresses: a node's id gives its position in the list that this node was started
//! with. From then on the log has them, and that list only helps to find members that have moved. An address never decides a quorum,
//! because every message names the node that it is meant for.

use std::collections::{BTreeMap, BTreeSet};

use super::format::{Greeting, LogId, Membership, NodeId, Roster};

impl Roster {
    pub(super) fn is_empty(&self) -> bool {
        self.nodes.is_empty()
    }

    /// Adds the addresses of a membership. Call it in the order of the log.
    pub(super) fn record(&mut self, at: LogId, membership: &Membership, is_committed: bool) {
        if is_committed && membership.has_addresses() {
            *self = Self { committed: Some(at), nodes: BTreeMap::new() };
        }
        for (id, member) in &membership.nodes {
            self.nodes.extend(member.address.clone().map(|address| (*id, (address, at))));
        }
    }
}

impl Membership {
    pub(super) fn has_addresses(&self) -> bool {
        self.nodes.values().any(|member| member.address.is_some())
    }

    pub(super) fn address(&self, id: NodeId) -> &str {
        self.nodes.get(&id).and_then(|member| member.address.as_deref()).unwrap_or_default()
    }

    /// A voter, and perhaps learners that are to replace it.
    pub(super) fn nodes_at(&self, address: &str) -> impl Iterator<Item = NodeId> {
        self.nodes.keys().copied().filter(move |id| self.address(*id) == address)
    }

    pub(super) fn addresses(&self) -> BTreeSet<String> {
        self.nodes.values().filter_map(|member| member.address.clone()).collect()
    }
}

/// Members that respond elsewhere than the log says, each with the recorded address and the actual one.
pub(super) type Moves = BTreeMap<NodeId, (String, String)>;

/// What one node knows about the members at one moment.
#[derive(Debug, Clone, Default)]
pub(super) struct AddressBook {
    /// The latest in the log, committed or not.
    pub(super) membership: Membership,
    pub(super) roster: Roster,
    /// By position.
    pub(super) founders: Vec<String>,
    pub(super) moves: Moves,
}

impl AddressBook {
    /// Whether the log has the addresses.
    pub(super) fn is_recorded(&self) -> bool {
        !self.roster.is_empty()
    }

    /// Empty if it is unknown.
    pub(super) fn address(&self, id: NodeId) -> String {
        match self.roster.nodes.get(&id) {
            Some((recorded, _)) => self.actual(id, recorded),
            None if self.is_recorded() => String::new(),
            None => self.founders[(id % self.founders.len() as u64) as usize].clone(),
        }
    }

    fn actual(&self, id: NodeId, recorded: &str) -> String {
        self.moves.get(&id).filter(|(from, _)| from == recorded).map_or(recorded, |(_, to)| to).to_owned()
    }

    /// The membership with an address for every node.
    pub(super) fn located(&self) -> Membership {
        let mut located = self.membership.clone();
        located.nodes.iter_mut().for_each(|(id, member)| member.address = Some(self.address(*id)));
        located
    }

    /// The address of every peer.
    pub(super) fn peers(&self) -> Vec<String> {
        if self.is_recorded() { self.located().addresses().into_iter().collect() } else { self.founders.clone() }
    }

    /// The peers that a restored copy has to hear from, given the rosters that it has heard so far. Its own may lack members that know
    /// what it has forgotten, and may list some that are gone.
    pub(super) fn witnesses(&self, heard: &[&Greeting]) -> BTreeSet<String> {
        let rosters = || heard.iter().map(|peer| &peer.roster).chain([&self.roster]);
        let committed = rosters().filter_map(|roster| roster.committed).max();
        let mut latest = BTreeMap::new();
        for (id, (address, at)) in rosters().flat_map(|roster| &roster.nodes) {
            let known = latest.entry(*id).or_insert((at, address));
            *known = (at, address).max(*known);
        }
        latest.retain(|_, (at, _)| Some(**at) >= committed);
        let founders = self.founders.iter().filter(|_| committed.is_none()).cloned();
        latest.into_iter().map(|(id, (_, address))| self.actual(id, address)).chain(founders).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::super::format::{LeaderId, Member};
    use super::*;

    /// The node at `"4"` has the id 4.
    fn roster(memberships: &[(u64, &[NodeId], bool)]) -> Roster {
        let mut roster = Roster::default();
        for &(index, ids, is_committed) in memberships {
            let nodes = ids.iter().map(|id| (*id, Member { address: Some(id.to_string()) })).collect();
            let at = LogId { leader_id: LeaderId::default(), index };
            roster.record(at, &Membership { configs: Vec::new(), nodes }, is_committed);
        }
        roster
    }

    fn witnesses(own: Roster, heard: Roster) -> String {
        let book = AddressBook { roster: own, founders: ["1", "2", "3"].map(Into::into).into(), ..Default::default() };
        book.witnesses(&[&Greeting { roster: heard, ..Greeting::default() }]).into_iter().collect()
    }

    #[test]
    fn a_copy_needs_the_members_that_were_added_since_it_was_taken() {
        assert_eq!(witnesses(Roster::default(), Roster::default()), "123");
        assert_eq!(
            witnesses(Roster::default(), roster(&[(5, &[1, 2, 3, 4], true), (6, &[1, 2, 3, 4, 5], false)])),
            "12345"
        );
    }

    #[test]
    fn a_copy_needs_a_removed_member_until_its_removal_is_committed() {
        let five = (5, &[1, 2, 3, 4, 5][..], true);
        assert_eq!(witnesses(roster(&[five]), roster(&[five, (6, &[1, 4, 5], false)])), "12345");
        assert_eq!(witnesses(roster(&[five]), roster(&[five, (6, &[1, 4, 5], true)])), "145");
    }
}
