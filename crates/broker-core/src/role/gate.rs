//! The one gate before a slave reports its position.
//!
//! A report lets the master take the slave into the in-sync set, and a member may be elected at any moment. Having the
//! log is not enough for that: the slave also needs each [state](super::states) that it cannot rebuild from its own
//! log, such as the archive. Otherwise it would report, join, be elected when the master fails, and serve without
//! messages that the master had. So while a state is incomplete, the slave goes on copying but reports no position with
//! which it could join.
//!
//! Some states can be completed from a *snapshot*, which the master sends as a *part* of request 906. A snapshot
//! describes the master's log up to some position, and is installed once the slave's log has reached that.

use std::collections::BTreeMap;

use rocketmq_codec::operation::Operation;
use rocketmq_log::with_causes;

use super::driver::Driver;
use super::states::{Listed, owner_of, states};
use super::{Runtime, fresh_copy};
use crate::derived::DerivedState;
use crate::error::Attempt;
use crate::persist::checkpoint::Reach;
use crate::persist::follower::Install;

/// What a slave does next.
#[derive(Debug, PartialEq, Eq)]
pub enum Verdict {
    /// Report its position.
    Open,
    /// Go on copying without a report.
    Closed,
    /// Get a snapshot with this operation, and pass it to [`Gate::receive`].
    Fetch(Operation),
}

/// The gate of one link.
pub struct Gate<'a> {
    driver: &'a Driver,
    has_snapshots: bool,
    /// Where the master's log ended when the link opened, if that is known.
    master_end: Option<i64>,
    /// The snapshots that wait for the log.
    pending: BTreeMap<Operation, (Reach, Install<'a>)>,
}

impl<'a> Gate<'a> {
    /// `has_snapshots` says whether the master can send any.
    pub fn new(runtime: &'a Runtime, has_snapshots: bool, master_end: Option<i64>) -> Self {
        Self { driver: &runtime.driver, has_snapshots, master_end, pending: BTreeMap::new() }
    }

    /// Installs the snapshots that the log has reached, and asks every state. Blocks.
    pub fn check(&mut self) -> Result<Verdict, String> {
        let verdict = self.verdict().map_err(|error| with_causes(&*error))?;
        let core = &self.driver.core;
        if verdict != Verdict::Open || !core.store.is_copying_afresh() {
            return Ok(verdict);
        }
        // A fresh copy needs the master's whole log and archive. Once it is in sync it may be elected, so it does not
        // join early even when sends need it.
        let has_log = self.master_end.is_some_and(|end| end <= core.store.max_physical_offset());
        if !has_log || core.store.is_archive_incomplete() {
            return Ok(Verdict::Closed);
        }
        fresh_copy::complete(core)?;
        Ok(Verdict::Open)
    }

    fn verdict(&mut self) -> Attempt<Verdict> {
        let driver = self.driver;
        let end = driver.core.store.max_physical_offset();
        let mut verdict = Verdict::Open;
        for (listed, state) in states(&driver.core) {
            match self.verdict_of(listed, state, end)? {
                Verdict::Open => {}
                // The other states are still asked, so that their snapshots are fetched and installed meanwhile.
                Verdict::Closed => verdict = Verdict::Closed,
                Verdict::Fetch(snapshot) => return Ok(Verdict::Fetch(snapshot)),
            }
        }
        Ok(verdict)
    }

    /// The verdict of one state, for a log that ends at `end`.
    fn verdict_of(&mut self, listed: &Listed, state: &dyn DerivedState, end: i64) -> Attempt<Verdict> {
        if let Some(snapshot) = listed.snapshot
            && let Some((reach, install)) = self.pending.remove(&snapshot)
        {
            if reach.to <= end {
                self.driver.install(install)?;
                return Ok(Verdict::Open);
            }
            // The master admits no slave whose log ends before the confirm offset, so until then a report is harmless.
            let could_join = end >= reach.confirmed;
            self.pending.insert(snapshot, (reach, install));
            return Ok(if could_join { Verdict::Closed } else { Verdict::Open });
        }
        if state.is_complete(&self.driver.core.writer)? {
            return Ok(Verdict::Open);
        }
        let Some(snapshot) = listed.snapshot else { return Ok(Verdict::Closed) };
        if self.has_snapshots {
            return Ok(Verdict::Fetch(snapshot));
        }
        // A master that has no snapshots, such as Apache's, will never send this one. Waiting for it would keep the
        // slave out of the in-sync set for ever.
        Ok(Verdict::Open)
    }

    /// Takes the snapshot that [`Verdict::Fetch`] has asked for.
    pub fn receive(&mut self, snapshot: Operation, bytes: &[u8]) -> std::io::Result<()> {
        self.pending.insert(snapshot, owner_of(&self.driver.core, snapshot)?.read_snapshot(bytes)?);
        Ok(())
    }
}
