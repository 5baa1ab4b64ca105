//! Copies what is not in the log (`SlaveSynchronize`).

use std::collections::BTreeSet;
use std::time::Duration;

use parking_lot::Mutex;
use rocketmq_auth::AuditKind;
use rocketmq_broker_core::role::slave::Progress;
use rocketmq_codec::request_code::{
    GET_ALL_MESSAGE_REQUEST_MODE, GET_ALL_SUBSCRIPTIONGROUP_CONFIG, GET_ALL_TOPIC_CONFIG,
};
use rocketmq_env::sleep;

use super::master_api::MasterApi;
use crate::cluster::node::{Attempt, Node, Retry, parsed};

/// A native master reports in one small response that nothing has changed; Apache's sends all tables each time.
const NATIVE_INTERVAL: Duration = Duration::from_millis(250);
const APACHE_INTERVAL: Duration = Duration::from_secs(3);
const PROGRESS_INTERVAL: Duration = Duration::from_secs(1);

pub(super) struct Tables<'a> {
    node: &'a Node,
    /// With `haMasterAddress` the log is copied even while the master's main port is unknown.
    api: Result<&'a MasterApi, &'static str>,
    /// The version of the copied tables. Locked during a copy, so that an older one cannot overtake it.
    version: tokio::sync::Mutex<Option<String>>,
    /// Waits for the log.
    progress: Mutex<Option<Progress>>,
    /// Queues that were looked up since the last round.
    looked_up: Mutex<BTreeSet<(String, i32)>>,
}

impl<'a> Tables<'a> {
    pub(super) fn new(node: &'a Node, api: Result<&'a MasterApi, &'static str>, progress: Option<Progress>) -> Self {
        node.core.writer.replicas.upstream.lock().log_end = progress.as_ref().map_or(0, |progress| progress.log_end);
        Self { node, api, version: None.into(), progress: progress.into(), looked_up: Mutex::default() }
    }

    /// Copies topics, groups, request modes and users, unless they are known to be current.
    pub(super) async fn refresh(&self) -> Attempt {
        let (Ok(api), Node { runtime, access, audit, .. }) = (self.api, self.node) else { return Ok(()) };
        let mut known = self.version.lock().await;
        let version = if api.is_native { parsed(&api.ha_info("version").await?, "tablesVersion") } else { None };
        if version.is_some() && version == *known {
            return Ok(());
        }
        let (topics, groups, modes) = tokio::try_join!(
            api.table(GET_ALL_TOPIC_CONFIG),
            api.table(GET_ALL_SUBSCRIPTIONGROUP_CONFIG),
            api.table(GET_ALL_MESSAGE_REQUEST_MODE)
        )?;
        runtime.adopt_tables(topics, groups, modes);
        if api.authenticates
            && access.config().authentication_enabled
            && access.replace(&api.ha_info("users").await?.body)?
        {
            audit.record(AuditKind::Change, || "copied the users and policies of the master".to_owned());
        }
        *known = version;
        Ok(())
    }

    /// Refreshes and saves the topics for queues that they lack. Apache's master is asked only once per round and queue, because old
    /// records of a deleted topic never get theirs.
    pub(super) async fn look_up(&self, mut queues: BTreeSet<(String, i32)>) -> Attempt {
        let is_native = self.api.is_ok_and(|api| api.is_native);
        queues.retain(|queue| {
            !self.node.core.meta.topics.is_system_topic(&queue.0)
                && (is_native || self.looked_up.lock().insert(queue.clone()))
        });
        if queues.is_empty() {
            return Ok(());
        }
        self.refresh().await?;
        let (done, written) = tokio::sync::oneshot::channel();
        self.node.core.meta.topics.when_written(Box::new(move |outcome| drop(done.send(outcome))));
        Ok(written.await??)
    }

    pub(super) fn adopt_due_progress(&self) -> Attempt {
        let due =
            self.progress.lock().take_if(|progress| progress.log_end <= self.node.core.store.max_physical_offset());
        Ok(due.map_or(Ok(()), |progress| self.node.runtime.adopt_progress(progress))?)
    }

    /// Polls the master until it is dropped. A failure does not end the link.
    pub(super) async fn keep_current(&self) -> ! {
        let (clock, mut retry) = (&self.node.core.clock, Retry::new(self.node, "table replication", APACHE_INTERVAL));
        let mut progress_due = Duration::ZERO;
        loop {
            sleep(clock, if self.api.is_ok_and(|api| !api.is_native) { APACHE_INTERVAL } else { NATIVE_INTERVAL })
                .await;
            match self.round(&mut progress_due).await {
                Ok(()) => retry.succeeded(),
                Err(cause) => retry.failed(cause).await,
            }
        }
    }

    async fn round(&self, progress_due: &mut Duration) -> Attempt {
        let (api, core) = (self.api?, &self.node.core);
        self.looked_up.lock().clear();
        self.refresh().await?;
        if core.clock.uptime() >= *progress_due {
            *progress_due = core.clock.uptime() + PROGRESS_INTERVAL;
            let progress = api.progress().await?;
            core.writer.replicas.upstream.lock().log_end = progress.log_end;
            // Keep an older snapshot, or a slave that always lags would never reach any.
            self.progress.lock().get_or_insert(progress);
        }
        self.adopt_due_progress()
    }
}
