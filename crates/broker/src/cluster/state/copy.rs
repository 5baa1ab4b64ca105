//! Fetches the parts of the state that differ, and adopts them.

use std::collections::BTreeSet;
use std::sync::Arc;

use rocketmq_auth::{AuditKind, AuditLine, SecurityError, digest_of};
use rocketmq_broker_core::ops::access::enforce_revocations;
use rocketmq_broker_core::ops::admin::cluster::{self, SharedState};
use rocketmq_broker_core::ops::offload::Lane;
use rocketmq_codec::operation::Operation;
use rocketmq_remoting::{Client, OwnedCommand};

use super::ClusterState;
use super::protocol::{PAGE_TIMEOUT, SET, SHARED_DIGEST, USERS_DIGEST, ask, is_member, origin_of, timeout_of};
use crate::cluster::calls::{Attempt, parsed};

/// How a node has come to a source.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Path {
    /// It copies the log of that broker, and waits for the state before it goes on.
    OwnMaster,
    /// It has searched for it. Such a copy gives way to one that has come meanwhile, which may have a later revocation.
    Any,
}

/// A broker that is the keeper's master, or passes requests on to it.
pub(super) struct Source<'a> {
    pub(super) client: &'a Client,
    pub(super) address: &'a str,
    pub(super) path: Path,
}

impl ClusterState {
    /// A part of the state, if it comes from a master that this node [accepts](Self::accepts).
    pub(super) async fn request(
        &self,
        source: &Source<'_>,
        operation: Operation,
        fields: &[(&str, &str)],
    ) -> Attempt<OwnedCommand> {
        let (set, via) = (self.own_group(), self.own_address());
        let fields = [&[(SET, &*set), ("via", &*via)], fields].concat();
        let timeout = if source.path == Path::OwnMaster { PAGE_TIMEOUT } else { timeout_of(operation) };
        let response = ask(source.client, source.address, operation, &fields, timeout).await?;
        let origin = origin_of(&response)?;
        // Also from a master whose state it does not take yet, so that a new node finds out before it is elected.
        if origin.cluster == self.cluster() {
            self.learn_checks(&response, response.ext_field(USERS_DIGEST).is_some());
        }
        if !self.accepts(&origin, is_member(&response), source.path) {
            return Err(format!("it has the cluster's state from a replaced master of {}", origin.group).into());
        }
        if operation == Operation::GetStateDigests {
            cluster::set_origin(&self.core, origin);
        }
        Ok(response)
    }

    /// Makes this node's state that of which the keeper has given these `digests`, or a later one. A master without
    /// authentication has no digest of users.
    pub(super) async fn copy(self: &Arc<Self>, source: &Source<'_>, digests: &OwnedCommand) -> Attempt {
        // The keeper has lost its record of this set, and so of what the set keeps. The set's master tells it again.
        if self.is_in_additional_set() && !is_member(digests) {
            return Err("the keeper does not know this set".into());
        }
        if !self.has_users(digests.ext_field(USERS_DIGEST)).await? {
            self.copy_pages(source, None).await?;
        }
        if !self.has_shared_state(digests.ext_field(SHARED_DIGEST)).await? {
            self.copy_shared_state(source).await?;
        }
        if source.path == Path::OwnMaster {
            self.saved().await?;
        }
        self.fetched();
        Ok(())
    }

    pub(super) async fn copy_users(self: &Arc<Self>, source: &Source<'_>, names: BTreeSet<String>) -> Attempt {
        // One at a time, because a user with its policies can fill half a frame.
        for name in names {
            self.copy_pages(source, Some(&name)).await?;
        }
        Ok(())
    }

    /// Copies one user, or all.
    async fn copy_pages(self: &Arc<Self>, source: &Source<'_>, name: Option<&str>) -> Attempt {
        let mut after = Some(String::new());
        while let Some(last) = after {
            let updates = self.access.updates();
            let fields: Vec<_> = [("after", &*last)].into_iter().chain(name.map(|name| ("name", name))).collect();
            let page = self.request(source, Operation::CopyUsers, &fields).await?;
            after = parsed(&page, "next");
            let (path, address) = (source.path, source.address.to_owned());
            let adopt = move |this: &Self| {
                let adopted = match path {
                    Path::OwnMaster => this.access.adopt_users(&page.body).map(Some),
                    Path::Any => this.access.adopt_users_unless_updated(&page.body, updates),
                };
                this.users_adopted(adopted, &address)
            };
            self.in_lane(Lane::Users, adopt).await??;
        }
        Ok(())
    }

    fn users_adopted(&self, adopted: Result<Option<bool>, SecurityError>, address: &str) -> Attempt {
        match adopted {
            Ok(Some(false)) => Ok(()),
            Ok(Some(true)) => {
                enforce_revocations(&self.core);
                let text = format!("copied the users and policies of the master from {address}");
                self.audit.record(AuditKind::Change, || AuditLine::new("copy users", text));
                Ok(())
            }
            Ok(None) => self.overtaken(),
            Err(cause) => {
                // Users that cannot be written apply all the same.
                enforce_revocations(&self.core);
                tracing::warn!(%cause, "the master's users cannot be adopted");
                Err(cause.into())
            }
        }
    }

    async fn copy_shared_state(self: &Arc<Self>, source: &Source<'_>) -> Attempt {
        let requested_at = (source.path == Path::Any).then(|| cluster::version(&self.core));
        let body = self.request(source, Operation::CopySharedState, &[]).await?.body;
        let adopt = move |this: &Self| {
            let state = serde_json::from_slice::<SharedState>(&body);
            state.map(|state| cluster::adopt(&this.core, state.as_in(&this.own_group()), requested_at))
        };
        // In the lane of the changes, so that it cannot undo one that this node makes after a promotion.
        if !self.in_lane(Lane::Changes, adopt).await?? {
            return self.overtaken();
        }
        Ok(())
    }

    fn overtaken(&self) -> Attempt {
        self.wake.notify_one();
        Err("a later change came first".into())
    }

    async fn saved(&self) -> Attempt {
        let (done, saved) = tokio::sync::oneshot::channel();
        // The link may have ended meanwhile.
        cluster::when_saved(&self.core, Box::new(move |outcome| drop(done.send(outcome))));
        Ok(saved.await??)
    }

    pub(super) fn authenticates(&self) -> bool {
        self.access.config().authentication_enabled && self.access.own_user().is_some()
    }

    pub(super) async fn has_users(self: &Arc<Self>, digest: Option<&str>) -> Attempt<bool> {
        let Some(digest) = digest.map(str::to_owned) else { return Ok(true) };
        if !self.access.config().authentication_enabled {
            return Ok(true);
        }
        self.in_lane(Lane::Replication, move |this| this.access.has_digest(&digest)).await
    }

    pub(super) async fn has_shared_state(self: &Arc<Self>, digest: Option<&str>) -> Attempt<bool> {
        let Some(digest) = digest else { return Ok(true) };
        Ok(digest == self.in_lane(Lane::Replication, Self::shared_digest).await?)
    }

    pub(super) fn shared_digest(&self) -> String {
        let mut cached = self.digest.lock();
        let version = cluster::version(&self.core);
        if let Some((_, digest)) = cached.as_ref().filter(|(of, _)| *of == version) {
            return digest.clone();
        }
        let digest = digest_of(&SharedState::of(&self.core).into_common_bytes());
        *cached = Some((version, digest.clone()));
        digest
    }
}
