//! A slave: finds its master, checks that both have one history, then copies log, tables and archive.

pub(super) mod archive;
mod history;
mod master_api;
mod polling;
mod receiver;
mod state;
mod tables;

use std::time::Duration;

use rocketmq_broker_core::ops::admin::cluster::check_protected;
use rocketmq_broker_core::role::gate::{Gate, Verdict};
use rocketmq_log::with_causes;
use tokio::sync::watch;

use super::calls::Attempt;
use super::node::{Node, Retry};
use archive::ArchiveCopy;
use history::open_link;
use master_api::MasterApi;
use tables::{Snapshot, TableCopy};

const MAX_RETRY_PAUSE: Duration = Duration::from_secs(1);
const NO_MASTER: &str = "no name server knows a master with this brokerName";

/// Follows the master reported by the name servers, until it is dropped.
pub(super) async fn follow_registered(node: &Node, mut master: watch::Receiver<Option<String>>) {
    let id = node.core.meta.config().broker_id;
    loop {
        let address = master.borrow_and_update().clone();
        tokio::select! {
            () = follow(node, id, address.as_deref()) => {}
            Ok(()) = master.changed() => {}
        }
    }
}

/// Follows the master at `address` as replica `id`, until it is dropped.
pub(super) async fn follow(node: &Node, id: i64, address: Option<&str>) {
    let mut retry = Retry::new(node, "replication", MAX_RETRY_PAUSE);
    let master = address.or(node.config.master_address.first().map(String::as_str)).unwrap_or("the master");
    while let Err(cause) = copy(node, id, address, &mut retry).await {
        retry.failed(format!("cannot copy from {master}: {}", with_causes(&*cause)).into()).await;
        if !node.config.controller_mode {
            // The response to a registration names the master.
            node.core.meta.routes.publish(None);
        }
    }
}

/// Copies over one link until it fails. Nothing changes here before the master's log is known to continue this one.
async fn copy(node: &Node, id: i64, address: Option<&str>, retry: &mut Retry<'_>) -> Attempt {
    let api = match address {
        Some(address) => Some(MasterApi::connect(node, address, id).await.inspect_err(|_| node.master.lost())?),
        None => None,
    };
    // It could miss revocations, and as a member of the in-sync set it would count as one that can take over.
    check_protected(node.runtime.core()).map_err(|refusal| refusal.remark)?;
    let accepts_forwarded = api.as_ref().is_some_and(|api| api.is_native);
    node.master.reached(if accepts_forwarded { address } else { None });
    let ha_address = node.config.master_address.first().or(api.as_ref().map(|api| &api.ha_address)).ok_or(NO_MASTER)?;
    let snapshot = Snapshot::fetch(node, api.as_ref()).await?;
    let mut receiver = open_link(node, id, ha_address, api.as_ref(), &snapshot).await?;
    let master_end = snapshot.progress.as_ref().map(|progress| progress.log_end);
    let mut gate = Gate::new(&node.runtime, snapshot.tables.is_some(), master_end);
    let tables = TableCopy::start(node, api.as_ref().ok_or(NO_MASTER), snapshot).await?;
    tracing::info!(master = ha_address, position = node.core.store.max_physical_offset(), "copying from the master");
    let archive = ArchiveCopy::new(node, api.as_ref());
    let log = async {
        loop {
            // The report comes last. The master may acknowledge a message as soon as it has the report, and then fail.
            // This slave may be elected at once, so by then it needs the message's topic and every other state too.
            let copied = receiver.append()?;
            tables.follow(copied).await?;
            node.core.writer.replicas.note_contact();
            match gate.check()? {
                Verdict::Open if tables.awaits_last_progress() => {}
                Verdict::Open => {
                    let link_works = receiver.report()?;
                    if link_works {
                        retry.succeeded();
                    }
                }
                Verdict::Closed => archive.wake_if_incomplete(),
                Verdict::Fetch(snapshot) => {
                    gate.receive(snapshot, &api.as_ref().ok_or(NO_MASTER)?.snapshot_bytes(snapshot, &[]).await?)?;
                    continue;
                }
            }
            tokio::select! {
                biased;
                () = archive.is_completed.notified() => {}
                received = receiver.receive() => received.inspect_err(|_| node.master.lost())?,
            }
        }
    };
    tokio::select! {
        failed = log => failed,
        never = tables.keep_current() => never,
        never = archive.keep_current() => never,
        failure = archive.join_if_needed() => Err(failure),
    }
}
