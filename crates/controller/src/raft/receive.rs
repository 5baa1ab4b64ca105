//! Messages from other controllers.

use std::fmt::Display;
use std::time::Duration;

use rocketmq_codec::Refusal;
use rocketmq_codec::level::Level;
use rocketmq_codec::response_code::{CONTROLLER_INVALID_REQUEST, CONTROLLER_NOT_LEADER};
use serde::Serialize;
use tokio::time::timeout;

use super::Consensus;
use super::convert::Convert;
use super::format::*;
use super::joining::{Reception, may_support, reception};
use super::network::TIMEOUT;

/// Short, because the sender of a message waits for it.
const PROBE_TIMEOUT: Duration = Duration::from_millis(250);

impl Consensus {
    /// Handles a peer's message and returns the body of the response.
    pub(crate) async fn receive(&self, connection: u64, envelope: Envelope) -> Result<Vec<u8>, Refusal> {
        let Envelope { to, message, level, cluster, from, is_cut_off, by_address } = envelope;
        let is_greeting = matches!(message, Message::Hello);
        let level = Level::of_controller(level, is_greeting || from.is_some());
        level.check().map_err(|cause| Refusal::new(CONTROLLER_INVALID_REQUEST, cause.to_string()))?;
        let by_address = by_address || self.address_book().is_recorded();
        // A node with another number of peers may be one that is about to be added.
        let is_newcomer = is_greeting && to.of != self.position.of && self.storage.cluster_id().is_some();
        if !by_address && !is_newcomer && (to.of != self.position.of || to.id % to.of != self.position.id) {
            return Err(Refusal::system_error(format_args!(
                "it is {}, not {to}: give every node the same peers in the same order",
                self.position
            )));
        }
        if is_greeting {
            let reaches_asker = match from {
                Some(from) => self.probe(&from, by_address || is_newcomer, false).await?,
                None => false,
            };
            return encode(Ok::<_, Refusal>(Greeting { reaches_asker, ..self.greeting() }));
        }
        self.admit(to.id, cluster.as_deref()).await?;
        if let Some(from) = &from {
            self.probe(from, by_address, true).await?;
        }
        if let Some(failure) = self.storage.log.failure() {
            return Err(Refusal::system_error(failure));
        }
        let raft = self.raft().ok_or_else(|| Refusal::new(CONTROLLER_NOT_LEADER, "it has not joined yet"))?;
        match message {
            Message::Vote(request) | Message::PreVote(request)
                if !may_support(self.storage.log.get().floor, request.last_log_id) =>
            {
                Err(Refusal::new(CONTROLLER_NOT_LEADER, "it was restored, and votes only for the most complete log"))
            }
            Message::Vote(request) => encode(raft.vote(request.into_raft()).await.map(VoteResponse::from_raft)),
            Message::PreVote(request) => encode(raft.pre_vote(request.into_raft()).await.map(VoteResponse::from_raft)),
            Message::Append(request) => {
                let appended = raft.append_entries(request.into_raft()).await.map(AppendResponse::from_raft);
                if matches!(appended, Ok(AppendResponse::Success)) {
                    *self.leader_connection.lock() = Some(connection);
                    if !is_cut_off {
                        *self.leader_heard.lock() = Some(self.time.of_peers());
                    }
                }
                encode(appended)
            }
            Message::Snapshot(vote, image) => {
                let installed = raft.install_full_snapshot(vote.into_raft(), image.into_raft()).await;
                encode(installed.map(SnapshotResponse::from_raft))
            }
            Message::Hello => unreachable!("handled above"),
        }
    }

    async fn admit(&self, to: NodeId, cluster: Option<&str>) -> Result<(), Refusal> {
        let own = self.greeting();
        match reception(&own, to, cluster) {
            Reception::Handle => {}
            Reception::Join(cluster) => {
                self.invitation.send_replace(Some(cluster.clone()));
                // If it takes longer, the sender is told that this node has not joined yet.
                let _ = timeout(TIMEOUT, self.waiting.subscribe().wait_for(Option::is_none)).await;
                if self.storage.cluster_id() != Some(cluster) {
                    return Err(Refusal::new(CONTROLLER_NOT_LEADER, "it has not joined yet"));
                }
            }
            Reception::OtherCluster => {
                return Err(Refusal::new(
                    CONTROLLER_INVALID_REQUEST,
                    format!(
                        "it belongs to cluster {}, and the sender to {}; check the peers and the data directory of both",
                        own.cluster.unwrap_or_default(),
                        cluster.unwrap_or("one without an id")
                    ),
                ));
            }
            Reception::OtherNode => {
                let what = if own.has_joined() { "another" } else { "an empty" };
                return Err(Refusal::new(CONTROLLER_NOT_LEADER, format!("it has {what} data directory now")));
            }
        }
        Ok(())
    }

    /// Whether `from` is the process at its address among the peers. With `once`, a process that has passed is not checked again.
    ///
    /// # Errors
    /// If another one runs there.
    async fn probe(&self, from: &Process, by_address: bool, once: bool) -> Result<bool, Refusal> {
        let book = self.address_book();
        let (address, node) = match &from.node {
            _ if !by_address => (book.address(from.index), None),
            Some((id, _)) if book.roster.nodes.contains_key(id) => (book.address(*id), Some(*id)),
            Some((id, claimed)) if book.peers().contains(claimed) => (claimed.clone(), Some(*id)),
            // It may be a member that this node has not learned of yet.
            _ => return Ok(false),
        };
        if once && self.instances.lock().get(&address) == Some(&from.instance) {
            return Ok(true);
        }
        let position = Position { id: from.index, ..self.position };
        let listed = self.peers.greet(&address, (!by_address).then_some(position), None, PROBE_TIMEOUT).await.ok();
        let listed = listed.filter(|listed| node.is_none_or(|id| id == listed.node));
        if listed.as_ref().is_some_and(|listed| listed.instance != from.instance) {
            let who = if by_address { "this member".to_owned() } else { position.to_string() };
            return Err(Refusal::new(
                CONTROLLER_INVALID_REQUEST,
                format!("{who} already runs at {address}; stop the second node, whose directory may be a copy"),
            ));
        }
        self.instances.lock().insert(address, from.instance);
        Ok(listed.is_some())
    }
}

fn encode(result: Result<impl Serialize, impl Display>) -> Result<Vec<u8>, Refusal> {
    serde_json::to_vec(&result.map_err(Refusal::system_error)?).map_err(Refusal::system_error)
}
