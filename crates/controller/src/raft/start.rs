//! Carries out what `joining` decides about this node: gets it into a cluster.

use std::collections::BTreeSet;
use std::io;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::{Duration, Instant};

use futures_util::future::join_all;
use rocketmq_codec::response_code::CONTROLLER_INVALID_REQUEST;
use rocketmq_remoting::task::spawn;
use tokio::time::sleep;

use super::format::*;
use super::joining::{Candidate, Obstacle, Step};
use super::network::{Responses, TIMEOUT, greetings};
use super::{Consensus, random};
use crate::Event;

const FIRST_POLL_INTERVAL: Duration = Duration::from_millis(10);
pub(super) const POLL_INTERVAL: Duration = Duration::from_millis(100);
/// Shorter waits are part of every first start.
const REPORT_AFTER: Duration = Duration::from_secs(2);

impl Consensus {
    pub(super) fn greeting(&self) -> Greeting {
        let log = self.storage.log.get();
        Greeting {
            node: log.node.unwrap_or(self.position.id),
            instance: self.instance,
            cluster: log.cluster.clone(),
            voted_for: log.vote.unwrap_or_default().leader_id,
            last_log_id: log.last_id(),
            store: self.store.lock().clone(),
            reaches_asker: false,
            can_change_peers: true,
            roster: self.storage.members().1,
        }
    }

    pub(super) fn process(&self) -> Process {
        let node = Some((self.storage.log.get().node.unwrap_or(self.position.id), self.own_address.clone()));
        Process { index: self.position.id, instance: self.instance, node }
    }

    pub(super) async fn greet_all(
        &self,
        addresses: impl IntoIterator<Item = String>,
        from: Option<Process>,
    ) -> Responses {
        let (book, from) = (&self.address_book(), &from);
        let greet = |address: String| async move {
            let index = book.founders.iter().position(|each| *each == address).filter(|_| !book.is_recorded());
            let position = index.map(|index| Position { id: index as u64, ..self.position });
            let response = match address == self.own_address {
                true => Ok(self.greeting()),
                false => self.peers.greet(&address, position, from.clone(), TIMEOUT).await,
            };
            (address, response)
        };
        let addresses: BTreeSet<_> = addresses.into_iter().filter(|address| !address.is_empty()).collect();
        join_all(addresses.into_iter().map(greet)).await.into_iter().collect()
    }

    /// The nodes to greet for [`Consensus::next_step`], given the responses of the last round.
    pub(super) fn contacts(&self, last: &Responses) -> BTreeSet<String> {
        let (book, cluster) = (self.address_book(), self.storage.cluster_id());
        let heard: Vec<_> =
            last.values().flatten().filter(|peer| cluster.is_some() && peer.cluster == cluster).collect();
        book.witnesses(&heard).into_iter().chain(book.peers()).chain(self.configured.iter().cloned()).collect()
    }

    /// `responses` may be empty, to see whether this node needs any.
    pub(super) fn next_step(&self, responses: &Responses, recovers: bool) -> Step {
        let (own, book, mut greetings) = (self.greeting(), self.address_book(), greetings(responses));
        greetings.insert(self.own_address.clone(), Some(own.clone()));
        let is_founder = !book.is_recorded() && book.founders.contains(&self.own_address);
        let peers = if is_founder { &book.founders } else { &self.configured };
        let index = peers.iter().position(|address| *address == self.own_address).unwrap_or_default();
        // A directory that cannot be read shows in the next write.
        let recovers = recovers || self.storage.fs.exists(&self.storage.recovery_marker).unwrap_or(false);
        Candidate { peers, index, book: &book, greetings: &greetings, is_copy: self.storage.is_copy, recovers }
            .step(&own)
    }

    /// Stops Raft, if it runs, and decides anew how to run it.
    pub(super) fn rejoin(self: &Arc<Self>) {
        let Some((raft, tasks)) = self.running.lock().take() else { return };
        drop(tasks);
        self.waiting.send_replace(Some("the controller is starting".to_owned()));
        self.invitation.send_replace(None);
        let this = Arc::clone(self);
        spawn(async move {
            // It fails only if Raft has stopped already.
            let _ = raft.shutdown().await;
            this.join().await;
        });
    }

    /// Waits until this node may run Raft, and starts it.
    pub(super) async fn join(self: Arc<Self>) {
        if let Err(cause) = self.try_join().await {
            let problem = format!("the controller cannot start; fix the cause and restart this node: {cause}");
            self.waiting.send_replace(Some(problem.clone()));
            (self.on_event)(Event::Problem(problem));
        }
    }

    async fn try_join(self: &Arc<Self>) -> io::Result<()> {
        let (started, mut reported, mut invitation) = (Instant::now(), None, self.invitation.subscribe());
        invitation.mark_changed();
        let (mut pause, mut responses) = (Duration::ZERO, Responses::new());
        loop {
            let contacts = self.contacts(&responses);
            let poll = async {
                sleep(pause).await;
                self.greet_all(contacts, Some(self.process())).await
            };
            responses = tokio::select! {
                responses = poll => responses,
                _ = invitation.changed() => {
                    let Some(cluster) = invitation.borrow().clone() else { continue };
                    (self.on_event)(Event::Change(format!("the controller joins cluster {cluster}")));
                    self.storage.log.update(move |log| log.cluster = Some(cluster.clone())).await;
                    return self.run().await.map(drop);
                }
            };
            match self.next_step(&responses, self.must_recover.swap(false, Ordering::Relaxed)) {
                Step::Wait(obstacle) => {
                    let problem = self.explain(&obstacle, &responses);
                    // A peer that was silent at first may refuse this node later, which is the same obstacle.
                    let news = (obstacle, refusal_in(&responses).is_some());
                    if started.elapsed() >= REPORT_AFTER && reported.replace(news.clone()) != Some(news) {
                        (self.on_event)(Event::Problem(problem.clone()));
                    }
                    self.waiting.send_replace(Some(problem));
                }
                step => return self.take(step).await,
            }
            pause = (started.elapsed() / 10).clamp(FIRST_POLL_INTERVAL, POLL_INTERVAL);
        }
    }

    async fn take(self: &Arc<Self>, step: Step) -> io::Result<()> {
        let own = self.greeting();
        let (membership, cluster) = match step {
            Step::Run | Step::Wait(_) => return self.run().await.map(drop),
            Step::Resume { voted_for, floor } => {
                debug_assert!(voted_for >= own.voted_for && floor >= own.last_log_id);
                let vote = Some(Vote { leader_id: voted_for, committed: false });
                let node = Some(own.node);
                self.storage.log.update(move |log| (log.node, log.vote, log.floor) = (node, vote, floor)).await;
                (self.on_event)(Event::Change("the controller has heard from all peers, and rejoins them".to_owned()));
                return self.run().await.map(drop);
            }
            Step::Found { voters, seeds } => {
                debug_assert!(!own.has_joined() && voters.len() as u64 == self.position.of);
                let id = new_cluster_id();
                (self.on_event)(Event::Change(format!("the controller founds cluster {id}")));
                (Membership::of(voters), Cluster { id, seeds, ..Cluster::default() })
            }
            Step::Recover(membership) => {
                // A new id, so that the lost directories cannot overrule this one if they turn up again.
                let mut cluster = self.storage.latest().cluster.unwrap_or_default();
                let former = std::mem::replace(&mut cluster.id, new_cluster_id());
                cluster.former_ids.extend(Some(former).filter(|id| !id.is_empty()));
                let mut survivors = self.own_replicas().into_iter();
                (cluster.survivor, cluster.further_survivors) = (survivors.next(), survivors.collect());
                (self.on_event)(Event::Problem(format!(
                    "the controller recovers from its own data, as cluster {}",
                    cluster.id
                )));
                (membership, cluster)
            }
        };
        self.storage.log.update(move |log| begin_cluster(log, own.node, membership.clone(), &cluster)).await;
        if self.storage.fs.exists(&self.storage.recovery_marker)? {
            self.storage.fs.remove_file(&self.storage.recovery_marker)?;
            self.storage.fs.sync_dir(self.storage.recovery_marker.parent().unwrap_or(&self.storage.recovery_marker))?;
        }
        self.run().await?.trigger().elect(false).await.map_err(io::Error::other)
    }

    fn explain(&self, obstacle: &Obstacle, responses: &Responses) -> String {
        let marker = self.storage.recovery_marker.display();
        let silent = |at: &String| match responses.get(at) {
            None => at.clone(),
            Some(Err(fault)) => format!("{at} ({})", fault.cause),
            Some(Ok(Greeting { store: Store::Opening, .. })) => format!("{at}, which is opening its store"),
            Some(Ok(_)) => format!("{at}, which does not reach this node at its address in the peers"),
        };
        if let Some(cause) = refusal_in(responses) {
            return format!("the controller is refused: {cause}");
        }
        let why = match obstacle {
            Obstacle::UnknownPeer(at) => format!(
                "its directory is empty, and a new cluster needs every peer, also {}. If this is not the first start, check that \
                 the data directory is mounted",
                silent(at)
            ),
            Obstacle::Founder => {
                format!("its directory is empty, and {} has not founded the cluster yet", self.configured[0])
            }
            Obstacle::PeerHasCluster(at) => format!(
                "its directory is empty, and no majority of the cluster of {at} has added it yet. If its address is new, run `peers \
                 add` or `peers move`. Otherwise check that the data directory is mounted and that the other nodes run. {RECOVERY}"
            ),
            Obstacle::StoreHasCluster(at) => format!(
                "no controller has data, but the store at {at} was a replica in a cluster. Restore the controllers' directories; or, \
                 to found a new cluster with its messages, delete clusterIdentity*, brokerIdentity* and epochFileCheckpoint* \
                 there and restart that node"
            ),
            Obstacle::CopyNeedsPeer(at) => format!(
                "its directory is a copy and may be outdated, so it needs every peer, also {}. If this node has a new address, run \
                 `peers move`",
                silent(at)
            ),
            Obstacle::CopyNeedsData(at) => format!(
                "its directory is a copy and may be outdated, and {at} has no data of this cluster. Restore that node too. {RECOVERY}"
            ),
            Obstacle::RecoveryNeedsEmpty(_) | Obstacle::RecoveryNeedsReplacement(_) => format!(
                "{marker} exists, so it needs {}. Delete the file to start normally",
                self.awaited_by_recovery(obstacle, responses)
            ),
            Obstacle::NothingToRecover => format!("{marker} exists, but this node has no data; delete the file"),
        };
        format!("the controller waits: {why}")
    }
}

fn refusal_in(responses: &Responses) -> Option<&str> {
    let mut faults = responses.values().filter_map(|response| response.as_ref().err());
    faults.find(|fault| fault.code == Some(CONTROLLER_INVALID_REQUEST)).map(|fault| &*fault.cause)
}

/// The operator's way out when a majority has lost its data.
pub(super) const RECOVERY: &str =
    "If the data of a majority is lost for good, run `peers recover` on the node with the newest data";

pub(super) fn new_cluster_id() -> String {
    format!("{:016x}", random())
}

/// Appends what a leader of a new term would have. It is one write, so that no crash leaves a cluster half founded.
fn begin_cluster(log: &mut Log, node_id: NodeId, membership: Membership, cluster: &Cluster) {
    let last = log.last_id();
    let term = log.vote.map(|vote| vote.leader_id.term).max(last.map(|last| last.leader_id.term)).unwrap_or(0) + 1;
    let leader_id = LeaderId { term, node_id };
    let payloads = [Payload::Membership(membership), Payload::Cluster(cluster.clone())];
    for (index, payload) in (last.map_or(0, |last| last.index + 1)..).zip(payloads) {
        log.entries.insert(index, Entry { log_id: LogId { leader_id, index }, payload });
    }
    (log.vote, log.cluster, log.floor) = (Some(Vote { leader_id, committed: false }), Some(cluster.id.clone()), None);
}
