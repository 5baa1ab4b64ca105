//! Fills a slave's archive from its master's. A slave copies records from its own log files, so it needs only those of files that it
//! never had, or deleted under an outdated retention.

use std::ops::Range;
use std::time::Duration;

use rocketmq_broker_core::role::archive::{ArchivePage, ArchiveRequest};
use rocketmq_codec::operation::Operation;
use rocketmq_env::sleep;
use rocketmq_store::{IncomingObject, MessageStore, ObjectDescription, ObjectName};
use tokio::sync::Notify;

use super::master_api::MasterApi;
use crate::cluster::calls::{Attempt, Failure};
use crate::cluster::node::{Node, Retry};

const INTERVAL: Duration = Duration::from_secs(1);
const NEED_CHECK_INTERVAL: Duration = Duration::from_millis(250);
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
        let mut upstream = node.core.writer.replicas.upstream.lock();
        (upstream.is_archive_compared, upstream.joins_without_archive) = (false, false);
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
        if let Some(api) = self.api.filter(|api| is_due && api.is_native && !config.from_last_file) {
            *copied_to =
                Some(copy_objects(self.node, from.unwrap_or(0)..own_start, |wanted| request(api, wanted)).await?);
        }
        if is_incomplete {
            core.store.set_archive_incomplete(false)?;
        }
        if !std::mem::replace(&mut core.writer.replicas.upstream.lock().is_archive_compared, true) || is_incomplete {
            self.is_completed.notify_one();
        }
        Ok(())
    }

    /// A long copy must not hold up the sends of a master that needs this slave. The store then remembers that it lacks objects, so
    /// that this replica gets them before it leads. Runs until it is dropped.
    pub(super) async fn join_if_needed(&self) -> Failure {
        let core = &self.node.core;
        sleep(&core.connection_clock, INTERVAL).await;
        loop {
            let (is_copying, is_needed) = {
                let upstream = core.writer.replicas.upstream.lock();
                let is_copying = !upstream.is_archive_compared || core.store.is_archive_incomplete();
                (is_copying, upstream.is_master_short && !upstream.joins_without_archive)
            };
            if is_copying && is_needed {
                if let Err(error) = core.store.set_archive_incomplete(true) {
                    return error.into();
                }
                core.writer.replicas.upstream.lock().joins_without_archive = true;
                self.node.inform("this slave joins before it has copied the archive, because sends need it".to_owned());
                self.is_completed.notify_one();
            }
            sleep(&core.connection_clock, if is_copying { NEED_CHECK_INTERVAL } else { INTERVAL }).await;
        }
    }
}

/// Copies what is missing of some log files. Returns up to where the other replica's archive has all it will get.
pub(in crate::cluster) async fn copy_objects<F: Future<Output = Attempt<Vec<u8>>>>(
    node: &Node,
    Range { start: mut from, end: to }: Range<i64>,
    request: impl Fn(ArchiveRequest) -> F,
) -> Attempt<i64> {
    let (store, mut complete_to, mut skipped) = (&node.core.store, to, 0);
    let _deferred = node.runtime.defer_lite_indexing();
    loop {
        let page: ArchivePage = serde_json::from_slice(&request(ArchiveRequest::List(from, to)).await?)?;
        complete_to = complete_to.min(if page.is_incomplete { 0 } else { page.log_start });
        let Some(last) = page.objects.last() else { break };
        from = last.log_file + 1;
        for name in page.objects.iter().filter(|name| store.lacks_object(name)) {
            if !store.has_room_for_objects()? {
                skipped += 1;
            // An object that is gone meanwhile has expired there.
            } else if let Some(object) = receive_object(store, name, |_| true, &request).await? {
                node.runtime.adopt_object(object)?;
            }
        }
    }
    if skipped > 0 {
        node.warn(format!(
            "this slave lacks {skipped} file(s) of the master's archive, because its disk is full; free space and restart it"
        ));
    }
    Ok(complete_to)
}

/// Gets all bytes of another replica's object through `request`; `None` if it is gone, or not wanted.
pub(in crate::cluster) async fn receive_object<'s, F: Future<Output = Attempt<Vec<u8>>>>(
    store: &'s MessageStore,
    name: &ObjectName,
    is_wanted: impl FnOnce(&ObjectDescription) -> bool,
    request: impl Fn(ArchiveRequest) -> F,
) -> Attempt<Option<IncomingObject<'s>>> {
    let described = request(ArchiveRequest::Describe(name.clone())).await?;
    let Some(description) = serde_json::from_slice::<Option<_>>(&described)?.filter(is_wanted) else { return Ok(None) };
    let mut object = store.receive_object(description)?;
    while let Some(position) = object.next_position() {
        let bytes = request(ArchiveRequest::Read(name.clone(), position)).await?;
        if bytes.is_empty() {
            return Ok(None);
        }
        object.append(&bytes)?;
    }
    Ok(Some(object))
}

async fn request(api: &MasterApi, request: ArchiveRequest) -> Attempt<Vec<u8>> {
    Ok(api.perform(Operation::CopyArchive, &[], &serde_json::to_vec(&request)?).await?.body)
}
