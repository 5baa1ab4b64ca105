//! What the replication tasks share: the broker's parts, and how they time out, retry and report.

use std::sync::Arc;
use std::sync::atomic::AtomicBool;
use std::time::Duration;

use rocketmq_auth::{AccessControl, AuditLog, Credentials};
use rocketmq_broker_core::config::ReplicationConfig;
use rocketmq_broker_core::event::BrokerEvent;
use rocketmq_broker_core::role::{CoreParts, Runtime};
use rocketmq_env::{Fs, sleep};
use rocketmq_log::with_causes;
use rocketmq_remoting::{Admission, ChannelOptions, Client, EventLoops, TlsClient};
use rocketmq_store::FlushDiskType;
use tokio::sync::watch;

use super::calls::{Attempt, Failure};
use super::master_location::MasterLocation;
use super::state::ClusterState;

/// Shorter failures are part of every failover, and are only logged.
const REPORT_AFTER: Duration = Duration::from_secs(2);
const FIRST_RETRY: Duration = Duration::from_millis(20);

/// This broker as a replica.
pub(crate) struct Node {
    pub(crate) runtime: Arc<Runtime>,
    pub(crate) core: CoreParts,
    pub(crate) config: ReplicationConfig,
    pub(crate) master: Arc<MasterLocation>,
    pub(crate) access: Arc<AccessControl>,
    pub(crate) audit: Arc<AuditLog>,
    pub(crate) state: Arc<ClusterState>,
    pub(crate) admission: Arc<Admission>,
    pub(crate) outgoing_tls: Option<TlsClient>,
    pub(crate) fs: Arc<dyn Fs>,
    /// The broker's main event loops, which never wait for the disk.
    pub(crate) loops: Arc<EventLoops>,
    /// Whether a slave has connected to this process. What the store records of slaves would not do: a master whose
    /// slave was retired would wait for that slave's copy of a damaged record for ever.
    pub(crate) was_linked_since_start: AtomicBool,
    /// The last run that the controller has recorded.
    pub(crate) registered_run: watch::Sender<Option<u64>>,
}

impl Node {
    pub(super) fn client(&self, credentials: Option<&Credentials>) -> Client {
        let wants_compression = self.core.meta.config().wire_compression;
        let options = ChannelOptions { tls: self.outgoing_tls.clone(), wants_compression, ..ChannelOptions::default() };
        Client::new(Arc::clone(&self.loops), Arc::clone(&self.core.connection_clock), options)
            .with_credentials(credentials)
    }

    /// Waits until the controller knows the current run. A slave that joined the in-sync set with a new log before that would be
    /// taken out again by its own registration, and could leave the group without a complete replica.
    pub(super) async fn until_registered(&self) -> Attempt {
        if let Some(runs) = &self.core.runs {
            // The next round registers the run, and need not wait for its time.
            self.core.writer.replicas.review.notify_one();
            self.registered_run.subscribe().wait_for(|run| *run == runs.ids().pop()).await?;
        }
        Ok(())
    }

    pub(super) fn is_sync_flush(&self) -> bool {
        self.core.meta.config().store.flush_disk_type == FlushDiskType::SyncFlush
    }

    pub(super) fn inform(&self, text: String) {
        self.core.meta.config().events.emit(BrokerEvent::ReplicationChanged { text });
    }

    pub(super) fn warn(&self, text: String) {
        self.core.meta.config().events.emit(BrokerEvent::ReplicationProblem { text });
    }

    /// Runs `work` with the link's idle timeout.
    pub(super) async fn in_time<T>(&self, work: impl Future<Output = Attempt<T>>) -> Attempt<T> {
        tokio::select! {
            outcome = work => outcome,
            () = sleep(&self.core.connection_clock, self.config.link_timeout) => Err(SILENT.into()),
        }
    }
}

pub(super) const SILENT: &str = "the other end was silent for longer than haHousekeepingInterval";

/// Pauses between the attempts of a service, and reports it as stalled while they keep failing.
pub(super) struct Retry<'n> {
    node: &'n Node,
    service: &'static str,
    max_pause: Duration,
    failing_since: Option<Duration>,
    reported: Option<String>,
}

impl<'n> Retry<'n> {
    pub(super) fn new(node: &'n Node, service: &'static str, max_pause: Duration) -> Self {
        Self { node, service, max_pause, failing_since: None, reported: None }
    }

    pub(super) async fn failed(&mut self, failure: Failure) {
        let service = self.service;
        self.failed_as(failure, |cause| BrokerEvent::ServiceStalled { service, cause }).await;
    }

    /// As [`failed`](Self::failed), with another event for each new cause.
    pub(super) async fn failed_as(&mut self, failure: Failure, event: impl FnOnce(String) -> BrokerEvent) {
        let (cause, service, now) =
            (with_causes(&*failure), self.service, self.node.core.connection_clock.running_time());
        tracing::debug!(service, cause, "an attempt failed");
        let failing_for = now - *self.failing_since.get_or_insert(now);
        if failing_for >= REPORT_AFTER {
            self.node.core.stats.health.set_stall(service, Some(cause.clone()));
            if self.reported.replace(cause.clone()).is_none_or(|before| before != cause) {
                self.node.core.meta.config().events.emit(event(cause));
            }
        }
        sleep(&self.node.core.connection_clock, (failing_for / 4).clamp(FIRST_RETRY, self.max_pause)).await;
    }

    pub(super) fn succeeded(&mut self) {
        self.failing_since = None;
        if self.reported.take().is_some() {
            self.node.core.stats.health.round_ended(self.service, None);
        }
    }
}

/// A service that ends with the broker's role is no longer stalled.
impl Drop for Retry<'_> {
    fn drop(&mut self) {
        if !self.node.runtime.core().is_stopping() {
            self.succeeded();
        }
    }
}
