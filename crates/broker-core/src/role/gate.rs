//! The one gate before a slave reports its position. It must not count as in sync, and be elected, while it lacks a state.

use std::collections::BTreeMap;

use rocketmq_log::with_causes;

use super::driver::Driver;
use super::states::{owner_of, states};
use super::{Runtime, fresh_copy};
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
    /// Get this part of request 906, and pass it to [`Gate::receive`].
    Fetch(&'static str),
}

/// The gate of one link.
pub struct Gate<'a> {
    driver: &'a Driver,
    has_snapshots: bool,
    /// Where the master's log ended when the link opened, if that is known.
    master_end: Option<i64>,
    /// The snapshots that wait for the log, by part.
    pending: BTreeMap<&'static str, (Reach, Install<'a>)>,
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
        // Once it is in sync it may be elected, so it does not even join early when sends need it.
        let has_log = self.master_end.is_some_and(|end| end <= core.store.max_physical_offset());
        if !has_log || core.store.is_archive_incomplete() {
            return Ok(Verdict::Closed);
        }
        fresh_copy::complete(core)?;
        Ok(Verdict::Open)
    }

    fn verdict(&mut self) -> Attempt<Verdict> {
        let (core, mut is_open) = (&self.driver.core, true);
        let end = core.store.max_physical_offset();
        for (listed, state) in states(core) {
            match listed.part.and_then(|part| self.pending.remove_entry(part)) {
                Some((_, (reach, install))) if reach.to <= end => self.driver.install(install)?,
                Some((part, snapshot)) => {
                    // A log that ends before what is confirmed cannot join the in-sync set.
                    is_open &= end < snapshot.0.confirmed;
                    self.pending.insert(part, snapshot);
                }
                None if state.is_complete(&core.writer)? => {}
                None => match listed.part {
                    Some(part) if self.has_snapshots => return Ok(Verdict::Fetch(part)),
                    part => is_open &= part.is_some(),
                },
            }
        }
        Ok(if is_open { Verdict::Open } else { Verdict::Closed })
    }

    /// Takes the snapshot that [`Verdict::Fetch`] has asked for.
    pub fn receive(&mut self, part: &'static str, bytes: &[u8]) -> std::io::Result<()> {
        self.pending.insert(part, owner_of(&self.driver.core, part)?.read_snapshot(bytes)?);
        Ok(())
    }
}
