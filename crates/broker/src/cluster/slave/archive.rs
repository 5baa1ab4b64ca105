//! Fills a slave's archive from its master's. A slave copies records from its own log files, so it needs only those of files that it
//! never had, or deleted under an outdated retention.

use std::time::Duration;

use rocketmq_broker_core::role::archive::{ArchivePage, ArchiveRequest};
use rocketmq_env::sleep;
use rocketmq_store::{ObjectDescription, ObjectName};
use tokio::sync::Notify;

use super::master_api::MasterApi;
use crate::cluster::node::{Attempt, Node, Retry};

const INTERVAL: Duration = Duration::from_secs(1);
const MAX_RETRY_PAUSE: Duration = Duration::from_secs(3);

pub(super) struct ArchiveCopy<'a> {
    node: &'a Node,
    api: Option<&'a MasterApi>,
    /// Notified when the log of a new replica has begun.
    is_needed: Notify,
    pub(super) is_completed: Notify,
}

impl<'a> ArchiveCopy<'a> {
    pub(super) fn new(node: &'a Node, api: Option<&'a MasterApi>) -> Self {
        node.core.writer.replicas.upstream.lock().is_archive_compared = false;
        Self { node, api, is_needed: Notify::new(), is_completed: Notify::new() }
    }

    pub(super) fn wake_if_incomplete(&self) {
        if self.node.core.store.is_archive_incomplete() {
            self.is_needed.notify_one();
        }
    }

    /// Runs until it is dropped. A failure does not end the link.
    pub(super) async fn keep_current(&self) -> ! {
        let (mut retry, mut copied_to) = (Retry::new(self.node, "archive replication", MAX_RETRY_PAUSE), None);
        loop {
            match self.round(&mut copied_to).await {
                Ok(()) => retry.succeeded(),
                Err(cause) => {
                    retry.failed(cause).await;
                    continue;
                }
            }
            tokio::select! {
                () = sleep(&self.node.core.connection_clock, INTERVAL) => {}
                () = self.is_needed.notified() => {}
            }
        }
    }

    /// `copied_to` is the position before which this link has compared the two archives.
    async fn round(&self, copied_to: &mut Option<i64>) -> Attempt {
        let Node { core, config, .. } = self.node;
        let (is_incomplete, own_start) = (core.store.is_archive_incomplete(), core.store.min_physical_offset());
        let master_start = core.writer.replicas.upstream.lock().log_start;
        let from = copied_to.filter(|_| !is_incomplete);
        let is_due = own_start > 0 && from.is_none_or(|from| own_start.min(master_start) > from);
        if let Some(api) = self.api.filter(|api| is_due && api.has_archive && !config.from_last_file) {
            *copied_to = Some(self.copy_objects(api, from.unwrap_or(0), own_start).await?);
        }
        if is_incomplete {
            core.store.complete_archive()?;
        }
        if !std::mem::replace(&mut core.writer.replicas.upstream.lock().is_archive_compared, true) || is_incomplete {
            self.is_completed.notify_one();
        }
        Ok(())
    }

    /// Copies what is missing of the log files between two positions. Returns up to where the master's archive has all it will get.
    async fn copy_objects(&self, api: &MasterApi, mut from: i64, to: i64) -> Attempt<i64> {
        let (store, mut complete_to, mut skipped) = (&self.node.core.store, to, 0);
        let _deferred = self.node.runtime.defer_lite_indexing();
        loop {
            let page: ArchivePage = serde_json::from_slice(&request(api, ArchiveRequest::List(from, to)).await?)?;
            complete_to = complete_to.min(page.log_start);
            let Some(last) = page.objects.last() else { break };
            from = last.log_file + 1;
            for name in page.objects.iter().filter(|name| store.lacks_object(name)) {
                if store.lacks_space()? {
                    skipped += 1;
                } else {
                    self.copy_object(api, name).await?;
                }
            }
        }
        if skipped > 0 {
            self.node.warn(format!(
                "this slave lacks {skipped} file(s) of the master's archive, because its disk is full; free space and restart it"
            ));
        }
        Ok(complete_to)
    }

    /// An object that is gone meanwhile has expired at the master.
    async fn copy_object(&self, api: &MasterApi, name: &ObjectName) -> Attempt {
        let described = request(api, ArchiveRequest::Describe(name.clone())).await?;
        let Some(description) = serde_json::from_slice::<Option<ObjectDescription>>(&described)? else { return Ok(()) };
        let mut object = self.node.core.store.receive_object(description)?;
        while let Some(position) = object.next_position() {
            let bytes = request(api, ArchiveRequest::Read(name.clone(), position)).await?;
            if bytes.is_empty() {
                return Ok(());
            }
            object.append(&bytes)?;
        }
        Ok(self.node.runtime.adopt_object(&name.topic, object)?)
    }
}

async fn request(api: &MasterApi, request: ArchiveRequest) -> Attempt<Vec<u8>> {
    Ok(api.ha_part("archive", &[], &serde_json::to_vec(&request)?).await?.body)
}
