//! Carries out what `joining` and `changing` decide about the members, and finds those that have moved.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use openraft::async_runtime::WatchReceiver;
use openraft::{ChangeMembers, Raft};
use rocketmq_codec::Refusal;
use rocketmq_codec::response_code::CONTROLLER_INVALID_REQUEST;
use serde::Serialize;
use tokio::time::sleep;

use super::changing::{MAX_PEERS, MIN_PEERS, Objection, PeerChange, Planner};
use super::convert::{Command, Convert, Types};
use super::format::{Cluster, Member};
use super::joining::{Reform, reform};
use super::network::{Responses, TIMEOUT, greetings};
use super::roster::Moves;
use super::runtime::timeout;
use super::start::{POLL_INTERVAL, new_cluster_id};
use super::storage::Storage;
use super::{Consensus, WRITE_TIMEOUT, not_leader};
use crate::Event;
use crate::state::MAX_NAME_BYTES;

const SEARCH_INTERVAL: Duration = Duration::from_millis(500);
/// For what wakes nobody: a member that was found elsewhere, or a membership that is stored but not committed.
const IDLE_INTERVAL: Duration = Duration::from_secs(1);

/// The body of the response to `CONTROLLER_CHANGE_PEERS`.
#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
#[cfg_attr(feature = "typescript", derive(ts_rs::TS))]
pub struct ChangeStatus {
    /// `None` once the change is committed. Otherwise it has to be requested again.
    waiting_for: Option<String>,
}

impl Consensus {
    /// While this node leads, records the upgrade, replaces the voters whose directories have been replaced, and lets learners vote.
    pub(super) async fn tend_members(self: Arc<Self>, raft: Raft<Types, Storage>) {
        let mut reported = self.configured.clone();
        let (mut roles, mut applied) = (raft.server_metrics(), raft.watch_apply_progress());
        loop {
            let book = self.address_book();
            let (membership, peers) = (&book.membership, book.peers());
            self.peers.failing.lock().retain(|id, _| membership.nodes.contains_key(id));
            if peers.len() != reported.len() || peers.iter().any(|address| !reported.contains(address)) {
                let remedy = if book.is_recorded() { "" } else { "; `peers add` adds the others in --peers" };
                let event = if remedy.is_empty() { Event::Change } else { Event::Problem };
                (self.on_event)(event(format!("the peers are {}{remedy}", peers.join(","))));
                reported.clone_from(&peers);
            }
            let needs_snapshot = self.storage.snapshot_lacks_members();
            if needs_snapshot {
                // A restored copy knows only from its snapshot which removals are committed. It fails only if Raft has stopped.
                let _ = raft.trigger().snapshot().await;
            }
            let is_whole = self.storage.cluster().is_some()
                && self.peers.failing.lock().is_empty()
                && book.moves.is_empty()
                && membership.configs.iter().map(|voters| voters.len()).eq([peers.len()])
                && membership.nodes.len() == peers.len();
            if is_whole || !raft.is_leader() {
                tokio::select! {
                    Ok(()) = roles.changed() => {}
                    Ok(()) = applied.changed() => {}
                    () = self.peers.failed.notified() => {}
                    () = sleep(if needs_snapshot { POLL_INTERVAL } else { IDLE_INTERVAL }) => {}
                }
            } else if self.reform_once(&raft, peers).await.is_none() {
                // The leader or a peer has changed, or nothing can be done yet. The next round starts over.
                sleep(POLL_INTERVAL).await;
            }
        }
    }

    async fn reform_once(&self, raft: &Raft<Types, Storage>, peers: Vec<String>) -> Option<()> {
        let mut greetings = greetings(&self.greet_all(peers, None).await);
        let _one_at_a_time = self.reforming.lock().await;
        let mut decide = || {
            let (book, committed) = (self.address_book(), raft.metrics().borrow_watched().last_applied);
            let (located, peers) = (book.located(), book.peers());
            if book.is_recorded() && located != book.membership && located.configs.len() == 1 {
                return Some(Reform::SetAddresses(located.nodes.keys().map(|id| (*id, book.address(*id))).collect()));
            }
            greetings.retain(|address, _| peers.contains(address));
            let has_caught_up = |id| self.matched(id) >= Convert::from_raft(committed);
            reform(self.storage.cluster().as_ref(), &located, &greetings, has_caught_up)
        };
        decide()?;
        self.confirm_leadership().await.ok()?;
        self.commit(raft, decide()?).await
    }

    async fn commit(&self, raft: &Raft<Types, Storage>, reform: Reform) -> Option<()> {
        let before = self.address_book();
        let change = match reform {
            Reform::Identify => {
                let id = self.storage.cluster_id().unwrap_or_else(new_cluster_id);
                let write = raft.client_write(Command::Cluster(Cluster { id, ..Cluster::default() }));
                timeout(WRITE_TIMEOUT, write).await.ok()?.ok()?;
                (self.on_event)(Event::Change(format!(
                    "all controllers are upgraded; the cluster is {}",
                    self.storage.cluster()?.id
                )));
                return Some(());
            }
            Reform::AddLearner(id, address) => {
                ChangeMembers::AddNodes([(id, Member { address: before.is_recorded().then_some(address) })].into())
            }
            Reform::RemoveLearner(id) => ChangeMembers::RemoveNodes([id].into()),
            Reform::SetVoters(voters) => ChangeMembers::ReplaceAllVoters(voters),
            Reform::SetAddresses(addresses) => ChangeMembers::SetNodes(
                addresses.into_iter().map(|(id, address)| (id, Member { address: Some(address) })).collect(),
            ),
        };
        debug_assert!(self.storage.cluster_id().is_some(), "without an id, nodes are known only by their positions");
        timeout(WRITE_TIMEOUT, raft.change_membership(change, false)).await.ok()?.ok()?;
        let after = self.address_book();
        for id in after.membership.configs.last()?.difference(before.membership.configs.first()?) {
            (self.on_event)(Event::Change(format!(
                "the controller at {} has caught up, and votes",
                after.address(*id)
            )));
        }
        Some(())
    }

    /// Makes as much of an operator's change as is possible now.
    pub(crate) async fn change_peers(&self, change: PeerChange) -> Result<ChangeStatus, Refusal> {
        let refuse = |why: String| Refusal::new(CONTROLLER_INVALID_REQUEST, why);
        if !change.addresses().into_iter().all(|address| is_address(address)) {
            return Err(refuse(format!("a peer is one host:port of at most {MAX_NAME_BYTES} bytes")));
        }
        self.confirm_leadership().await?;
        let addresses = self.address_book().peers().into_iter().chain(change.addresses().into_iter().cloned());
        let responses = self.greet_all(addresses, None).await;
        let (greetings, _one_at_a_time) = (greetings(&responses), self.reforming.lock().await);
        loop {
            let book = self.address_book();
            let (membership, is_recorded) = (&book.located(), book.is_recorded());
            let is_settled = self.storage.has_applied_members() && membership.addresses().len() == book.peers().len();
            let step = match self.storage.cluster() {
                None => Err(Objection::InProgress),
                Some(_) if !is_settled => Err(Objection::InProgress),
                Some(cluster) => {
                    Planner { cluster: &cluster, membership, is_recorded, greetings: &greetings }.step(&change)
                }
            };
            let waiting_for = match step {
                Ok(Some(reform)) => {
                    self.commit(&self.working_raft()?, reform).await.ok_or_else(not_leader)?;
                    continue;
                }
                Ok(None) => None,
                Err(objection) if objection.is_temporary() => Some(describe(&objection, &responses)),
                Err(objection) => {
                    let peers = book.peers().join(",");
                    return Err(refuse(format!("{}. The peers stay {peers}", describe(&objection, &responses))));
                }
            };
            return Ok(ChangeStatus { waiting_for });
        }
    }

    /// Looks for members at the addresses that this node was started with, but the log lacks. So a majority can move at once, when no
    /// leader could record it.
    pub(super) async fn find_moved_members(self: Arc<Self>) {
        loop {
            let (roster, cluster) = (self.storage.members().1, self.storage.cluster_id());
            let recorded: BTreeMap<_, _> = roster.nodes.into_iter().map(|(id, (address, _))| (id, address)).collect();
            let process_at = async |address: &str| {
                let peer = self.peers.greet(address, None, None, TIMEOUT).await.ok()?;
                (peer.cluster == cluster).then_some((peer.node, peer.instance))
            };
            let check = async |address: &String| {
                let process @ (id, _) = process_at(address).await?;
                let former = recorded.get(&id)?;
                // Asked again, because a node with two names is also silent under the recorded one when it stops.
                let has_moved = process_at(former).await.is_none_or(|(other, _)| other != id)
                    && process_at(address).await == Some(process);
                has_moved.then(|| (id, (former.clone(), address.clone())))
            };
            let is_unlisted =
                |address: &&String| !recorded.is_empty() && recorded.values().all(|each| each != *address);
            let found = futures_util::future::join_all(self.configured.iter().filter(is_unlisted).map(check)).await;
            *self.moves.lock() = found.into_iter().flatten().collect::<Moves>();
            sleep(SEARCH_INTERVAL).await;
        }
    }
}

fn is_address(text: &str) -> bool {
    let is_host = |host: &str| !host.is_empty() && !host.contains(|c: char| c.is_whitespace() || c == ';' || c == ',');
    text.len() <= MAX_NAME_BYTES
        && text
            .rsplit_once(':')
            .is_some_and(|(host, port)| is_host(host) && port.parse::<u16>().is_ok_and(|port| port > 0))
}

/// A temporary objection continues the words "waiting for".
fn describe(objection: &Objection, responses: &Responses) -> String {
    let cause = |address: &String| match responses.get(address) {
        Some(Err(fault)) => fault.cause.as_str(),
        _ => "it is opening its store",
    };
    match objection {
        Objection::InProgress => "the controllers to complete an earlier change; all of them must run".to_owned(),
        Objection::NotStarted(address) => {
            format!("the node at {address} to be started with --peers that include it ({})", cause(address))
        }
        Objection::NotStopped(address) => format!("the node at {address} to be stopped"),
        Objection::NoMajorityLeft => "a majority of the other nodes to run".to_owned(),
        Objection::Foreign(address) => format!(
            "the node at {address} has the data of another cluster; check the address, or start it with an empty directory"
        ),
        Objection::Removed(address) => {
            format!("the node at {address} has the directory of a former peer; start it with an empty directory")
        }
        Objection::AlreadyPeer(address, peer) if address == peer => format!("{address} is a peer already"),
        Objection::AlreadyPeer(address, peer) => format!(
            "the node at {address} has the directory of the peer {peer}; use `peers move`, or start it with an empty directory"
        ),
        Objection::NoSuchPeer(address) => format!("{address} is not a peer"),
        Objection::TooFew => format!("a cluster needs {MIN_PEERS} nodes, so that one may fail; add another first"),
        Objection::TooMany => format!("a cluster has at most {MAX_PEERS} nodes"),
    }
}
