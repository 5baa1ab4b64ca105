//! Keeps a node's users equal to those of the master of its first replica group, over any chain of links that works.
//!
//! The change log does that too, but only over the direct link, and only as fast as the log is copied. Here the other replicas pass
//! requests on to the master and never respond from their own copy, so the master's epoch is all that orders two responses.

use std::collections::BTreeSet;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Weak};
use std::time::Duration;

use futures_util::StreamExt;
use futures_util::stream::FuturesUnordered;
use parking_lot::Mutex;
use rocketmq_auth::{AccessControl, AuditKind, AuditLine, AuditLog, Selection, User};
use rocketmq_broker_core::context::Core;
use rocketmq_broker_core::ops::access::enforce_revocations;
use rocketmq_broker_core::role::{CoreParts, Runtime};
use rocketmq_codec::body::ClusterInfo;
use rocketmq_codec::json;
use rocketmq_codec::request_code::{AUTH_LIST_USER, GET_BROKER_CLUSTER_INFO};
use rocketmq_env::sleep;
use rocketmq_remoting::task::spawn_blocking;
use rocketmq_remoting::{Client, OwnedCommand};
use tokio::sync::Notify;

use super::master_location::{MasterLocation, Place};
use super::node::{Attempt, parsed, successful};
use crate::fields::Fields;

/// The field of a request for the list of users that asks for [`DIGEST`], [`PAGE`] or [`COMPARE`] instead.
pub(crate) const PART: &str = "part";
const DIGEST: &str = "mastersDigest";
pub(crate) const PAGE: &str = "mastersPage";
const COMPARE: &str = "compare";
/// A server that does not know the field lists the users whose names contain this.
const NO_USER: (&str, &str) = ("filter", "\t");

const INTERVAL: Duration = Duration::from_secs(1);
/// Short, because a link that is cut delays the search for another by this long.
const DIGEST_TIMEOUT: Duration = Duration::from_millis(750);
const PAGE_TIMEOUT: Duration = Duration::from_secs(10);
/// How long a comparison waits for the master's users, and how often it looks.
const COMPARE_PATIENCE: Duration = Duration::from_secs(2);
const COMPARE_POLL: Duration = Duration::from_millis(10);

/// Header fields and body.
type Response = (Vec<(String, String)>, Vec<u8>);

/// Both ends of the comparison.
pub(crate) struct UserSync {
    core: Arc<Core>,
    parts: CoreParts,
    access: Arc<AccessControl>,
    audit: Arc<AuditLog>,
    master: Arc<MasterLocation>,
    /// The replica through which the master was reached last. Weak, because a client owns the event loops.
    source: Mutex<Option<(Weak<Client>, String)>>,
    /// The cluster and the epoch of the latest master that has responded.
    last_master: Mutex<(String, i32)>,
    wake: Notify,
    rounds_started: AtomicU64,
    last_successful_round: AtomicU64,
}

impl UserSync {
    pub(crate) fn new(
        runtime: &Runtime,
        access: &Arc<AccessControl>,
        audit: &Arc<AuditLog>,
        master: &Arc<MasterLocation>,
    ) -> Arc<Self> {
        Arc::new(Self {
            core: Arc::clone(runtime.core()),
            parts: runtime.core_parts(),
            access: Arc::clone(access),
            audit: Arc::clone(audit),
            master: Arc::clone(master),
            source: Mutex::default(),
            last_master: Mutex::default(),
            wake: Notify::new(),
            rounds_started: AtomicU64::new(0),
            last_successful_round: AtomicU64::new(0),
        })
    }

    /// Compares until it is dropped. `client` signs as a node. A failure is no stall: the broker goes on with the users that it has.
    pub(crate) async fn run(self: Arc<Self>, client: Client) {
        let client = Arc::new(client);
        loop {
            tokio::select! {
                () = self.wake.notified() => {}
                () = sleep(self.core.connection_clock(), INTERVAL) => {}
            }
            let number = self.rounds_started.fetch_add(1, Ordering::AcqRel) + 1;
            match self.round(&client).await {
                Ok(()) => self.last_successful_round.store(number, Ordering::Release),
                Err(cause) => tracing::trace!(%cause, "the users were not compared with those of another master"),
            }
        }
    }

    async fn round(self: &Arc<Self>, client: &Arc<Client>) -> Attempt {
        // A store that has copied nothing yet may turn out to be of another history, and then keeps its users.
        if self.own_epoch() == 0 {
            return Err("this replica has no epoch yet".into());
        }
        let known = self.source.lock().as_ref().map(|(_, address)| address.clone());
        let mut found = match known {
            Some(address) => self.digest_at(client, address).await,
            None => None,
        };
        if found.is_none() {
            *self.source.lock() = None;
            found = self.search(client).await;
        }
        let (address, digest) = found.ok_or("no link leads to one")?;
        *self.source.lock() = Some((Arc::downgrade(client), address.clone()));
        let mut after = (!self.has_digest(&digest).await?).then(String::new);
        while let Some(name) = after {
            let updates = self.access.updates();
            let page = ask(client, &address, PAGE, &name, &self.own_address()).await?;
            if !self.is_from_current_master(&page) {
                return Err("the master has changed".into());
            }
            after = parsed(&page, "next");
            let (this, source) = (Arc::clone(self), address.clone());
            spawn_blocking(move || this.adopt(&page.body, updates, &source)).await??;
        }
        Ok(())
    }

    /// Blocks.
    fn adopt(&self, page: &[u8], updates: u64, source: &str) -> Attempt {
        let adopted = self.access.adopt_users_unless_updated(page, updates);
        match adopted.inspect_err(|cause| tracing::warn!(%cause, "the master's users cannot be adopted"))? {
            Some(true) => {
                enforce_revocations(&self.core);
                let line = || {
                    AuditLine::new("copy users", format!("copied the users and policies of the master from {source}"))
                };
                self.audit.record(AuditKind::Change, line);
            }
            Some(false) => {}
            None => {
                self.wake.notify_one();
                return Err("a later change came first".into());
            }
        }
        Ok(())
    }

    /// Asks the master and all replicas that any name server knows, and takes the first that reaches the master.
    async fn search(&self, client: &Client) -> Option<(String, String)> {
        let config = Arc::clone(&self.core.config());
        let mut lists: FuturesUnordered<_> =
            config.namesrv_addrs.iter().map(|address| replicas_at(client, address, &config.broker_name)).collect();
        let (mut asked, mut digests) = (BTreeSet::from([self.own_address()]), FuturesUnordered::new());
        let mut addresses = match self.master.place() {
            Place::At(master) => vec![master.to_string()],
            _ => Vec::new(),
        };
        loop {
            for address in std::mem::take(&mut addresses) {
                if asked.insert(address.clone()) {
                    digests.push(self.digest_at(client, address));
                }
            }
            tokio::select! {
                Some(found) = digests.next() => if found.is_some() { return found },
                Some(listed) = lists.next() => addresses = listed.unwrap_or_default(),
                else => return None,
            }
        }
    }

    /// The address, and the digest of the current master if it can be reached there.
    async fn digest_at(&self, client: &Client, address: String) -> Option<(String, String)> {
        let response = ask(client, &address, DIGEST, "", &self.own_address()).await.ok()?;
        Some((address, parsed(&response, "digest").filter(|_| self.is_from_current_master(&response))?))
    }

    /// Whether the response is from this group's master, and no later master is known. A master that was replaced while it could not
    /// reach the controllers finds its successor here.
    fn is_from_current_master(&self, response: &OwnedCommand) -> bool {
        let (cluster, epoch) = (self.cluster(), parsed(response, "epoch").unwrap_or(0));
        let is_current = response.ext_field("cluster") == Some(&cluster)
            && response.ext_field("group") == Some(&self.core.config().broker_name)
            && epoch >= self.masters_epoch().max(self.own_epoch() + i32::from(self.core.is_master()));
        if is_current {
            *self.last_master.lock() = (cluster, epoch);
        }
        is_current
    }

    /// Serves a request that has the field [`PART`].
    pub(crate) async fn respond(&self, request: &OwnedCommand, user: Arc<User>) -> Attempt<Response> {
        let field = |name| request.ext_field(name).unwrap_or_default();
        match field(PART) {
            COMPARE => self.compare(field("digest"), parsed(request, "epoch").unwrap_or(0)).await,
            DIGEST if self.keeps_users() => self.export(None, user).await,
            PAGE if self.keeps_users() => self.export(Some(field("after").to_owned()), user).await,
            part @ (DIGEST | PAGE) => self.relay(part, field("after"), field("via")).await,
            _ => Err("this broker does not know that part of the users".into()),
        }
    }

    /// The master's digest, or its page `after` a name.
    async fn export(&self, after: Option<String>, user: Arc<User>) -> Attempt<Response> {
        let (access, group) = (Arc::clone(&self.access), self.core.config().broker_name.clone());
        let origin = [("cluster", self.cluster()), ("group", group), ("epoch", self.own_epoch().to_string())];
        let export = move || match after {
            Some(after) => access
                .export_users(&Selection::After(after), &user)
                .map(|page| (page.next.map(|next| ("next", next)), page.sealed)),
            None => access.digest(&user).map(|digest| (Some(("digest", digest)), Vec::new())),
        };
        let (field, body) = spawn_blocking(export).await??;
        Ok((origin.into_iter().chain(field).map(|(key, value)| (key.to_owned(), value)).collect(), body))
    }

    /// `via` has the replicas that a request has passed, so that it takes no loop.
    async fn relay(&self, part: &str, after: &str, via: &str) -> Attempt<Response> {
        let (source, own) = (self.source.lock().clone(), self.own_address());
        let (client, address) = source
            .filter(|(_, address)| via.split(';').all(|passed| passed != address && passed != own))
            .and_then(|(client, address)| Some((client.upgrade()?, address)))
            .ok_or("this replica has no other link to the master")?;
        let response = ask(&client, &address, part, after, &format!("{via};{own}")).await?;
        Ok((response.ext, response.body))
    }

    /// Whether this node has the users of which the master of `epoch` gave this digest, or later ones. It tries to get them first.
    async fn compare(&self, digest: &str, epoch: i32) -> Attempt<Response> {
        let clock = self.core.connection_clock();
        let (earlier_rounds, deadline) =
            (self.rounds_started.load(Ordering::Acquire), clock.uptime() + COMPARE_PATIENCE);
        let is_current = loop {
            let has_compared = self.last_successful_round.load(Ordering::Acquire) > earlier_rounds;
            let is_current = (self.keeps_users() && self.own_epoch() >= epoch)
                || (has_compared && self.masters_epoch() >= epoch)
                || self.has_digest(digest).await?;
            if is_current || clock.uptime() >= deadline {
                break is_current;
            }
            if self.rounds_started.load(Ordering::Acquire) == earlier_rounds {
                self.wake.notify_one();
            }
            sleep(clock, COMPARE_POLL).await;
        };
        Ok((vec![("isCurrent".to_owned(), is_current.to_string())], Vec::new()))
    }

    async fn has_digest(&self, digest: &str) -> Attempt<bool> {
        let (access, digest) = (Arc::clone(&self.access), digest.to_owned());
        Ok(spawn_blocking(move || access.has_digest(&digest)).await?)
    }

    /// Whether this is the master, and has found none of a later epoch.
    fn keeps_users(&self) -> bool {
        self.core.is_master() && self.masters_epoch() <= self.own_epoch()
    }

    /// The epoch of the latest master of this cluster that has responded, or 0.
    fn masters_epoch(&self) -> i32 {
        let (cluster, epoch) = self.last_master.lock().clone();
        if cluster == self.cluster() { epoch } else { 0 }
    }

    /// The last epoch of this replica's log, or 0.
    fn own_epoch(&self) -> i32 {
        let CoreParts { epochs, store, .. } = &self.parts;
        epochs.as_ref().and_then(|file| file.up_to(store.max_physical_offset()).pop()).map_or(0, |last| last.number)
    }

    fn cluster(&self) -> String {
        self.parts.meta.cluster_id.lock().clone().unwrap_or_default()
    }

    fn own_address(&self) -> String {
        self.core.advertised().address()
    }
}

async fn ask(client: &Client, address: &str, part: &str, after: &str, via: &str) -> Attempt<OwnedCommand> {
    let timeout = if part == PAGE { PAGE_TIMEOUT } else { DIGEST_TIMEOUT };
    let fields = [NO_USER, (PART, part), ("after", after), ("via", via)];
    successful(AUTH_LIST_USER, client.invoke(address, AUTH_LIST_USER, &Fields(&fields), &[], timeout).await?)
}

/// The addresses of a group's replicas that are registered with a name server.
pub(super) async fn replicas_at(client: &Client, name_server: &str, group: &str) -> Option<Vec<String>> {
    let response = client.invoke(name_server, GET_BROKER_CLUSTER_INFO, &(), &[], DIGEST_TIMEOUT).await.ok()?;
    let mut info: ClusterInfo = json::from_slice(&response.body).ok()?;
    Some(info.broker_addr_table.remove(group)?.broker_addrs.into_values().collect())
}
