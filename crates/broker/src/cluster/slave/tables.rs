//! Keeps a slave's tables equal to its master's: by the change log if the master has one, and else by polling. The progress of
//! consumers and services is always polled.

use std::collections::VecDeque;
use std::sync::atomic::{AtomicI64, Ordering};
use std::time::Duration;

use parking_lot::Mutex;
use rocketmq_broker_core::meta::progress::{KnownProgress, Progress};
use rocketmq_broker_core::role::slave::Copied;
use rocketmq_broker_core::role::snapshot::Tables;
use rocketmq_codec::operation::Operation;
use rocketmq_env::sleep;
use rocketmq_log::with_causes;
use rocketmq_store::EpochFile;

use super::master_api::MasterApi;
use super::polling::{Polling, poll_progress};
use super::state::{copies_users, fetch_state};
use crate::cluster::calls::Attempt;
use crate::cluster::node::{Node, Retry};
use crate::cluster::state::Link;

/// Apache's master sends all tables each time.
const APACHE_INTERVAL: Duration = Duration::from_secs(3);
/// Between two rounds, even if a round takes longer than its interval.
const MIN_PAUSE: Duration = Duration::from_millis(250);
const PROGRESS_INTERVAL: Duration = Duration::from_secs(1);

/// What a slave fetches before it opens a link, so that once it has caught up it has also reached this progress.
#[derive(Default)]
pub(super) struct Snapshot {
    pub(super) tables: Option<Tables>,
    pub(super) progress: Option<Progress>,
    /// The uptime before the first request.
    fetched_at: Duration,
}

impl Snapshot {
    pub(super) async fn fetch(node: &Node, api: Option<&MasterApi>) -> Attempt<Self> {
        let fetched_at = node.core.connection_clock.uptime();
        Ok(match api {
            Some(api) if api.is_native => Self {
                tables: Some(api.snapshot(Operation::CopyTables).await?),
                progress: Some(api.snapshot(Operation::CopyProgressAndQueues).await?),
                fetched_at,
            },
            Some(api) => Self { tables: None, progress: Some(poll_progress(api).await?), fetched_at },
            None => Self::default(),
        })
    }

    /// Whether this slave's log is known to be a copy of the master's, even if the two do not overlap.
    pub(super) fn is_of_own_log(&self, Node { core, .. }: &Node) -> bool {
        // A log without epochs is that of a former single broker.
        let is_of_cluster = |epochs: &EpochFile| {
            core.meta.cluster_id.lock().is_some() && !epochs.up_to(core.store.max_physical_offset()).is_empty()
        };
        core.epochs.as_deref().is_some_and(is_of_cluster)
            || self.tables.as_ref().is_some_and(|tables| tables.log_id == core.meta.checkpoint.log_id())
    }
}

pub(super) struct TableCopy<'a> {
    node: &'a Node,
    /// With `haMasterAddress` the log is copied even while the master's main port is unknown.
    api: Result<&'a MasterApi, &'static str>,
    /// `None` if the master has a change log.
    polling: Option<Polling>,
    /// What waits for the log, the oldest first, each with the uptime at which it was requested.
    progress: Mutex<VecDeque<(Progress, Duration)>>,
    /// Locked during a fetch, so that an older progress cannot overtake it.
    known: tokio::sync::Mutex<KnownProgress>,
    /// How much of the log the progress needs that was fetched for the master's last word.
    last_progress_end: AtomicI64,
    /// `None` in a further replica group.
    _link: Option<Link<'a>>,
}

impl<'a> TableCopy<'a> {
    /// Adopts the master's tables, and the cluster's state.
    pub(super) async fn start(
        node: &'a Node,
        api: Result<&'a MasterApi, &'static str>,
        snapshot: Snapshot,
    ) -> Attempt<Self> {
        let Snapshot { tables, progress, fetched_at } = snapshot;
        note_upstream(node, progress.as_ref().unwrap_or(&Progress::default()));
        node.core.meta.copies_users.store(api.is_ok_and(|api| copies_users(node, api)), Ordering::Relaxed);
        let polling = tables.is_none().then(Polling::default);
        tables.map_or(Ok(()), |tables| node.runtime.adopt_tables(tables))?;
        if let Some(cutoffs) = progress.as_ref().and_then(|progress| progress.cutoffs.as_ref()) {
            node.runtime.lower_cutoffs(cutoffs)?;
        }
        let progress = progress.map(|progress| (progress, fetched_at));
        let is_first_group = !node.core.meta.config().is_further_group();
        let link = if is_first_group { Some(node.state.link(api.is_ok_and(|api| api.is_native))) } else { None };
        let (progress, (known, last_progress_end)) = (Mutex::new(progress.into_iter().collect()), Default::default());
        let copy = Self { node, api, polling, progress, known, last_progress_end, _link: link };
        match api {
            Ok(api) if copy.polling.is_none() => fetch_state(node, api, None).await?,
            Ok(api) => copy.refresh(api).await?,
            Err(_) => node.runtime.expire_by_own_clock(),
        }
        copy.follow(Copied { has_changes: true, ..Copied::default() }).await?;
        Ok(copy)
    }

    /// Takes over what the appended records stand for. It comes before their report, so that no acknowledged message is without its
    /// topic, and no confirmed change is missing.
    pub(super) async fn follow(&self, copied: Copied) -> Attempt {
        let Node { runtime, .. } = self.node;
        match (&self.polling, self.api) {
            (None, Ok(api)) if copied.has_changes => {
                fetch_state(self.node, api, Some(runtime.apply_changes()?)).await?;
                if copied.has_last_word {
                    self.fetch_last_progress(api).await;
                }
            }
            (None, _) => {}
            (Some(polling), api) => {
                if copied.has_changes {
                    runtime.skip_changes();
                }
                if let Ok(api) = api {
                    polling.look_up(self.node, api, copied.unknown_queues).await?;
                }
            }
        }
        self.adopt_due_progress()
    }

    /// For a master that stops on purpose. A failure does not end the link, because a slave outside the in-sync set
    /// would cost more than the duplicates do.
    async fn fetch_last_progress(&self, api: &MasterApi) {
        let (clock, mut known) = (&self.node.core.connection_clock, self.known.lock().await);
        let fetched_at = clock.uptime();
        match fetch_progress(api, &mut known).await {
            Ok(progress) => {
                self.last_progress_end.store(progress.log_end, Ordering::Relaxed);
                let mut waiting = self.progress.lock();
                // The first may be that of the snapshot, which alone has the ends of the queues.
                waiting.truncate(1);
                waiting.push_back((progress, fetched_at));
            }
            Err(cause) => {
                let cause = with_causes(&*cause);
                tracing::warn!(cause, "cannot fetch the last progress of the master, so messages may be repeated");
            }
        }
    }

    /// Whether a report has to wait, because the master would take it to mean that this slave has its last progress.
    pub(super) fn awaits_last_progress(&self) -> bool {
        self.node.core.store.max_physical_offset() < self.last_progress_end.load(Ordering::Relaxed)
    }

    /// Copies the tables of Apache's master.
    async fn refresh(&self, api: &MasterApi) -> Attempt {
        match &self.polling {
            Some(polling) => polling.round(self.node, api).await,
            None => Ok(()),
        }
    }

    fn adopt_due_progress(&self) -> Attempt {
        let Node { core, runtime, .. } = self.node;
        while let Some((progress, fetched_at)) = self.take_due_progress() {
            core.writer.replicas.upstream.lock().replica_groups = progress.replica_groups;
            runtime.adopt_progress(progress)?;
            core.writer.replicas.upstream.lock().current_at = fetched_at;
        }
        Ok(())
    }

    fn take_due_progress(&self) -> Option<(Progress, Duration)> {
        let mut waiting = self.progress.lock();
        let (oldest, _) = waiting.front()?;
        if oldest.log_end <= self.node.core.store.max_physical_offset() { waiting.pop_front() } else { None }
    }

    /// Polls the master until it is dropped. A failure does not end the link.
    pub(super) async fn keep_current(&self) -> ! {
        let (clock, mut retry) =
            (&self.node.core.connection_clock, Retry::new(self.node, "table replication", APACHE_INTERVAL));
        let mut progress_due = Duration::ZERO;
        loop {
            sleep(clock, self.pause(progress_due)).await;
            match self.round(&mut progress_due).await {
                Ok(()) => retry.succeeded(),
                Err(cause) => retry.failed(cause).await,
            }
        }
    }

    /// With a change log the tables arrive by themselves, and only the progress is polled.
    fn pause(&self, progress_due: Duration) -> Duration {
        if self.api.is_ok_and(|api| !api.is_native) {
            return APACHE_INTERVAL;
        }
        progress_due.saturating_sub(self.node.core.connection_clock.uptime()).max(MIN_PAUSE)
    }

    async fn round(&self, progress_due: &mut Duration) -> Attempt {
        let (api, core) = (self.api?, &self.node.core);
        self.refresh(api).await?;
        let now = core.connection_clock.uptime();
        if now >= *progress_due {
            *progress_due = now + PROGRESS_INTERVAL;
            let mut known = self.known.lock().await;
            let progress =
                if api.is_native { fetch_progress(api, &mut known).await? } else { poll_progress(api).await? };
            note_upstream(self.node, &progress);
            // Changes come with the log, whose link can be silent while this port responds.
            if progress.log_end <= core.store.max_physical_offset() {
                core.writer.replicas.note_contact();
            }
            // As far as the log goes, so that a slave that catches up serves nothing that was purged.
            progress.cutoffs.iter().try_for_each(|cutoffs| core.store.raise_cutoffs(cutoffs))?;
            // Keep an older snapshot, or a slave that always lags would never reach any.
            let mut waiting = self.progress.lock();
            if waiting.is_empty() {
                waiting.push_back((progress, now));
            }
        }
        self.adopt_due_progress()
    }
}

async fn fetch_progress(api: &MasterApi, known: &mut KnownProgress) -> Attempt<Progress> {
    let bytes = api.snapshot_bytes(Operation::CopyProgress, &serde_json::to_vec(&known.digests())?).await?;
    let mut progress: Progress = serde_json::from_slice(&bytes)?;
    known.complete(&mut progress);
    Ok(progress)
}

/// What counts at once, and not only when the log has reached it.
fn note_upstream(node: &Node, progress: &Progress) {
    let mut upstream = node.core.writer.replicas.upstream.lock();
    (upstream.log_end, upstream.is_full) = (progress.log_end, progress.is_full);
}
