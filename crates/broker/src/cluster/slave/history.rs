//! Opens a link, and makes sure that the master's log continues this one.
//!
//! After a failover this log may end in records that the new master never got. None of them was acknowledged, provided
//! that the master was elected as a complete replica. The slave truncates them before it reports any position, because
//! the master would take that report for a copy of its own records at those positions, and acknowledge them.
//!
//! An *epoch* is the part of the log that one master wrote, and two logs agree as far as both have the last epoch that
//! they share. Lengths prove nothing, and epochs not always: Apache's broker does not record one that follows an empty
//! one. So a slave also requests its last records again, and compares them.

use rocketmq_broker_core::role::fresh_copy::Survivor;
use rocketmq_remoting::ByteStream;
use rocketmq_store::{Epoch, EpochFile, StoreError, Tail, common_end};

use super::master_api::MasterApi;
use super::receiver::{AHEAD, DELETED, Receiver, START_ANEW};
use super::tables::Snapshot;
use crate::cluster::calls::Attempt;
use crate::cluster::frames::{MasterHandshake, SlaveHandshake};
use crate::cluster::node::Node;

const COMPARED_BYTES: i64 = 16 * 1024;

/// A link whose next record is the one that this log lacks. Only in controller mode is anything truncated for that. A log
/// that retention has passed is discarded.
pub(super) async fn open_link<'n>(
    node: &'n Node,
    id: i64,
    address: &str,
    api: Option<&MasterApi>,
    snapshot: &Snapshot,
) -> Attempt<Receiver<'n>> {
    let store = &node.core.store;
    let mut distance = COMPARED_BYTES;
    let master = snapshot.progress.as_ref();
    let master_start = master.map_or(0, |master| master.log_start);
    let is_native = api.is_some_and(|api| api.is_native);
    // Whether the master's retention has deleted the records that follow this log.
    let is_passed = || (1..master_start).contains(&store.max_physical_offset());
    node.runtime.resume_fresh_copy()?;
    loop {
        if is_passed() && snapshot.is_of_own_log(node) {
            node.runtime.discard_log()?;
        }
        node.until_registered().await?;
        let tls = if is_native { node.outgoing_tls.as_ref() } else { None };
        let mut stream = node.in_time(async { Ok(ByteStream::connect(address, tls).await?) }).await?;
        if let Some(api) = api {
            api.greet(node, &mut stream)?;
        }
        let (epochs, shares_epoch) = match &node.core.epochs {
            Some(file) => node.in_time(truncate_by_epochs(node, id, file, &mut stream, snapshot)).await?,
            None => (Vec::new(), false),
        };
        // A truncation has begun a new run. The controller learns of it before the master gets a report, or else the
        // registration would take this slave out of the in-sync set just after it has joined.
        node.until_registered().await?;
        let end = store.max_physical_offset();
        if is_passed() && shares_epoch {
            node.runtime.discard_log()?;
            continue;
        }
        // Apache's master sends nothing from before its first epoch.
        let first_epoch = match epochs.first() {
            Some(first) if !is_native => first.start,
            _ => 0,
        };
        let lowest = master_start.max(first_epoch).max(store.min_physical_offset()).min(end);
        let from = store.record_before(end, distance)?.max(lowest);
        let mut receiver = Receiver::start(node, stream, address, epochs, from)?;
        let is_ahead = !shares_epoch && master.is_some_and(|master| end > master.log_end);
        if is_ahead || is_passed() {
            return Err(receiver.give_up(if is_ahead { AHEAD } else { DELETED }).await);
        }
        let Err(failure) = receiver.compare().await else { return Ok(receiver) };
        match failure.downcast_ref() {
            // The records before `position` are the same, so the logs part there.
            Some(&StoreError::Diverged { position }) if shares_epoch && position > from => {
                cut(node, position, snapshot)?
            }
            // Even the first record differs, so they may part earlier.
            Some(StoreError::Diverged { .. }) if shares_epoch && from > lowest => {
                distance = distance.saturating_mul(16)
            }
            Some(StoreError::Diverged { .. }) => {
                return Err(format!("this slave has diverged: {failure}. {START_ANEW}").into());
            }
            _ => return Err(failure),
        }
    }
}

/// Performs the handshake and truncates what the master does not have (`AutoSwitchHAClient#doTruncate`). Returns the
/// master's epochs, and whether this log has one of them.
async fn truncate_by_epochs(
    node: &Node,
    broker_id: i64,
    file: &EpochFile,
    stream: &mut ByteStream,
    snapshot: &Snapshot,
) -> Attempt<(Vec<Epoch>, bool)> {
    SlaveHandshake { broker_id, from_last_file: node.config.from_last_file, is_learner: node.config.is_learner }
        .write(&mut stream.output);
    let MasterHandshake { epochs, log_end } = MasterHandshake::read(stream).await?;
    let end = node.core.store.max_physical_offset();
    let own = file.up_to(end);
    let has_records_in_epochs = own.first().is_some_and(|first| first.start != end);
    if !has_records_in_epochs {
        return Ok((epochs, false));
    }
    let common = common_end((&own, end), (&epochs, log_end));
    let common =
        common.ok_or_else(|| format!("this slave has diverged: it shares no epoch with the master. {START_ANEW}"))?;
    cut(node, common, snapshot)?;
    Ok((epochs, true))
}

/// Gives up the part of this log that the master does not have.
fn cut(node: &Node, position: i64, snapshot: &Snapshot) -> Attempt {
    if position >= node.core.store.max_physical_offset() {
        return Ok(());
    }
    let master = Survivor { tables: snapshot.tables.as_ref(), progress: snapshot.progress.as_ref() };
    if !node.runtime.copy_afresh_if_needed(position, master, Tail::Kept)? {
        node.runtime.truncate(position)?;
    }
    Ok(())
}
