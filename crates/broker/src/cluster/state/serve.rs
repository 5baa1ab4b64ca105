//! Responds to the [requests for the state](super::protocol), or passes them on towards the keeper.

use std::sync::Arc;

use rocketmq_auth::{Selection, User};
use rocketmq_broker_core::ops::admin::cluster::{self, SharedState};
use rocketmq_broker_core::ops::offload::Lane;
use rocketmq_codec::operation::Operation;
use rocketmq_remoting::{Client, OwnedCommand};

use super::ClusterState;
use super::protocol::{IS_CURRENT, IS_MEMBER, KEEPER, SET, SHARED_DIGEST, USERS_DIGEST, ask, timeout_of};
use crate::cluster::calls::{Attempt, parsed};

/// In a request for the digests: the body is to have the [members](super::members).
const WITH_MEMBERS: &str = "withMembers";

/// Header fields and body.
#[derive(Default)]
pub(crate) struct Response {
    pub(crate) fields: Vec<(String, String)>,
    pub(crate) body: Vec<u8>,
}

impl Response {
    pub(super) fn add(&mut self, key: &str, value: impl ToString) {
        self.fields.push((key.to_owned(), value.to_string()));
    }
}

impl ClusterState {
    /// `user` has signed the request, and `controllers` signs for the controllers.
    pub(crate) async fn respond(
        self: &Arc<Self>,
        operation: Operation,
        request: &OwnedCommand,
        user: Option<Arc<User>>,
        controllers: &Client,
    ) -> Attempt<Response> {
        if operation == Operation::CompareState {
            return Ok(self.compare(request).await);
        }
        // This node signs what it sends to a relay, so only a node may name one.
        if user.as_ref().is_some_and(|user| user.is_node())
            && let Some(sender) = request.ext_field("via").and_then(|via| via.rsplit(';').next())
        {
            self.note_relay(sender);
        }
        if !self.is_current_keeper() {
            return self.relay(operation, request).await;
        }
        let mut response = Response::default();
        response.add("cluster", self.cluster());
        response.add("group", self.own_group());
        response.add("epoch", self.own_epoch());
        self.announcement().into_iter().for_each(|(key, value)| response.add(key, value));
        let set = request.ext_field(SET).unwrap_or_default();
        response.add(IS_MEMBER, cluster::with_record(&self.core, |record| record.sets.contains_key(set)));
        match operation {
            Operation::GetStateDigests => self.add_digests(&mut response, user).await?,
            Operation::CopyUsers => self.add_page(&mut response, request, user).await?,
            _ => {
                let encode = |this: &Self| serde_json::to_vec(&SharedState::of(&this.core));
                response.body = self.in_lane(Lane::Replication, encode).await??;
            }
        }
        if operation == Operation::GetStateDigests && parsed(request, WITH_MEMBERS) == Some(true) {
            response.body = serde_json::to_vec(&self.members(controllers).await)?;
        }
        Ok(response)
    }

    /// Whether this is the keeper's master, and has found none of a later epoch.
    fn is_current_keeper(&self) -> bool {
        self.is_keeper() && self.followed_epoch(&self.own_group()) <= self.own_epoch()
    }

    pub(super) async fn add_digests(self: &Arc<Self>, response: &mut Response, user: Option<Arc<User>>) -> Attempt {
        response.add(SHARED_DIGEST, self.in_lane(Lane::Replication, Self::shared_digest).await?);
        let Some(user) = user else { return Ok(()) };
        if self.authenticates() {
            let digest = self.in_lane(Lane::Replication, move |this| this.access.digest(&user)).await??;
            response.add(USERS_DIGEST, digest);
        }
        Ok(())
    }

    async fn add_page(
        self: &Arc<Self>,
        response: &mut Response,
        request: &OwnedCommand,
        user: Option<Arc<User>>,
    ) -> Attempt {
        let user = user.ok_or("only a super user may copy the users")?;
        let selection = match request.ext_field("name") {
            Some(name) => Selection::Names([name.to_owned()].into()),
            None => Selection::After(request.ext_field("after").unwrap_or_default().to_owned()),
        };
        let page = self.in_lane(Lane::Users, move |this| this.access.export_users(&selection, &user)).await??;
        if let Some(next) = page.next {
            response.add("next", next);
        }
        response.body = page.sealed;
        Ok(())
    }

    /// The field `via` has the nodes that a request has passed, so that it takes no loop.
    async fn relay(&self, operation: Operation, request: &OwnedCommand) -> Attempt<Response> {
        let (via, own) = (request.ext_field("via").unwrap_or_default(), self.own_address());
        let source = self.source.lock().clone();
        let address = source
            .filter(|address| via.split(';').all(|passed| passed != address && passed != own))
            .ok_or("this node has no other link to the master that keeps the cluster's state")?;
        let via = format!("{via};{own}");
        let passed_on = [SET, WITH_MEMBERS, "after", "name"].map(|key| Some((key, request.ext_field(key)?)));
        let fields: Vec<_> = passed_on.into_iter().flatten().chain([("via", &*via)]).collect();
        let response = ask(&*self.client()?, &address, operation, &fields, timeout_of(operation)).await?;
        Ok(Response { fields: response.ext, body: response.body })
    }

    /// Whether this node has the state of which the master of `epoch` gave the digests, or a later one. It tries to get
    /// it first.
    async fn compare(self: &Arc<Self>, request: &OwnedCommand) -> Response {
        let epoch = parsed(request, "epoch").unwrap_or(0);
        let has_state = || async {
            (self.is_current_keeper() && self.own_epoch() >= epoch)
                || (self.has_shared_state(request.ext_field(SHARED_DIGEST)).await.unwrap_or(false)
                    && self.has_users(request.ext_field(USERS_DIGEST)).await.unwrap_or(false))
        };
        let mut response = Response::default();
        let ignores_users = request.ext_field(USERS_DIGEST).is_some() && !self.access.config().authentication_enabled;
        response.add(IS_CURRENT, self.wait_for_round(epoch, has_state).await && !ignores_users);
        response.add(KEEPER, self.keeper());
        self.announcement().into_iter().for_each(|(key, value)| response.add(key, value));
        self.wait_for_routes().await;
        response
    }
}
