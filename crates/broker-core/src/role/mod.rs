//! The core's lifecycle: open, master or slave, closed.

pub mod archive;
mod change;
mod foreign;
mod left_over;
pub mod lite_export;
mod open;
mod parts;
mod reconcile;
mod replay;
mod single_run;
pub mod slave;
pub mod snapshot;

use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use parking_lot::Mutex;
use rocketmq_env::{Clocks, Fs, Parker, Worker};

use crate::config::BrokerConfig;
use crate::context::Core;
use crate::error::BrokerError;
use crate::group::checkpoints::Reviver;
use crate::group::{contested, retries, stranded};
use crate::meta::WritePolicy;
use crate::meta::routes::RouteUpdates;
use crate::ops::admin::{catalog_copier, delete};
use crate::ops::{ack, lite, schedules};
use crate::services::runner::start_service;
use crate::services::transaction_check::TransactionCheck;
use crate::services::{delay_levels, housekeeping, retention};
use open::open_core;
pub use parts::CoreParts;

/// A core with its background services. Dropping it stops them, but only [`close`](Self::close) saves everything.
pub struct Runtime {
    core: Arc<Core>,
    /// The services of the role: those that write messages, or those of a slave.
    writing: Mutex<Vec<Worker>>,
    housekeeping: Vec<Worker>,
    /// The offsets on disk may count deliveries that the current master does not have.
    has_foreign_progress: AtomicBool,
}

impl Runtime {
    /// Opens the store and the tables, read-only until [`start`](Self::start). Blocks while the store recovers.
    pub fn open(
        config: BrokerConfig,
        fs: &Arc<dyn Fs>,
        clocks: &Clocks,
        routes: RouteUpdates,
    ) -> Result<Self, BrokerError> {
        let clock = &clocks.messages;
        let table_writer = Parker::new(clock);
        let core = Arc::new(open_core(config, fs, clocks, &table_writer.unparker(), routes)?);
        let Core { meta, stats, writer, clients, .. } = &*core;
        let offsets = housekeeping::write_offsets(writer.clone(), clients.clone());
        let counters = housekeeping::sample_counters(clock.clone(), meta.clone(), stats.clone());
        let expiry = Parker::new(clock);
        core.waiters.set_alarm(expiry.unparker());
        let expire = housekeeping::expire(writer.clone());
        let time_out = housekeeping::time_out(writer.clone(), clients.clone());
        let (neighbors, mut write_changes) = (Arc::clone(&core.neighbors), housekeeping::write_changes(writer.clone()));
        let (retainer, current_rules) = (Parker::new(clock), meta.topics.retention_source());
        let (wake_retainer, mut rules) = (retainer.unparker(), current_rules());
        let (follower, lite) = (Parker::new(clock), Arc::clone(&writer.lite));
        lite.set_follower(follower.unparker());
        let woken = Arc::clone(&lite);
        let on_change = move |last| {
            if !woken.is_active() {
                woken.wake_follower();
            }
            neighbors.wake();
            if !Arc::ptr_eq(&std::mem::replace(&mut rules, current_rules()), &rules) {
                wake_retainer.unpark();
            }
            write_changes(last)
        };
        let (ids, indexed) = (Parker::new(clock), Arc::clone(writer));
        writer.deduplication.set_service(ids.unparker());
        let housekeeping = vec![
            start_service("deduplication", ids, stats, move |last| indexed.deduplication.round(last))?,
            start_service("lite index", follower, stats, move |last| lite.round(last))?,
            start_service("expiry", expiry, stats, expire)?,
            start_service("timeouts", Parker::new(&clocks.connections), stats, time_out)?,
            start_service("stats", Parker::new(clock), stats, counters)?,
            start_service("offsets", Parker::new(clock), stats, offsets)?,
            start_service("retention", retainer, stats, retention::service(writer.clone()))?,
            start_service("config", table_writer, stats, on_change)?,
        ];
        Ok(Self { core, writing: Mutex::default(), housekeeping, has_foreign_progress: AtomicBool::new(true) })
    }

    /// What operations work with.
    pub fn core(&self) -> &Arc<Core> {
        &self.core
    }

    /// What replication and the broker's wiring work with.
    pub fn core_parts(&self) -> CoreParts {
        CoreParts::of(&self.core)
    }

    /// Assumes the configured role, once the listen address is known.
    pub fn start(&self, local: SocketAddr) -> Result<(), BrokerError> {
        let started = self.take_fixed_role();
        self.core.meta.advertise(local);
        started
    }

    /// Makes a master writable or read-only. A read-only broker serves pulls, refuses writes, and keeps delayed messages, timers and
    /// transactions waiting. Blocks until the services have stopped and no write is in flight.
    pub fn set_writable(&self, writable: bool) -> Result<(), BrokerError> {
        let Core { clock, stats, writer, clients, timers, groups, waiters, .. } = &*self.core;
        let checkpoints = &groups.checkpoints;
        let mut writing = self.writing.lock();
        writing.clear();
        groups.returns.set_service(None);
        self.core.scheduler.set_service(None);
        let is_master = writer.replicas.is_leading();
        let writable = writable && is_master;
        // A replica's last records would not reach the others, and be truncated after the failover.
        if self.core.stopping.load(Ordering::Acquire) && !writer.meta.config().replication.is_enabled() {
            checkpoints.hand_over();
        }
        self.set_recording(is_master)?;
        writer.set_writable(writable);
        checkpoints.unload();
        if writable {
            retries::record_missing_owners(&writer.meta);
            let parker = Parker::new(clock);
            // Before the first pop can arrive. After a failure the service retries, and reports it.
            let _ = checkpoints.load(&parker.unparker());
            if writer.meta.config().has_neighbors() {
                let (parker, mut round) = (Parker::new(clock), catalog_copier::service(&self.core));
                *self.core.neighbors.copier.lock() = Some(parker.unparker());
                // Before anything is stored in a topic that was deleted while this group had no master. The service repeats a failure.
                let _ = round(false);
                writing.push(start_service("catalog", parker, stats, round)?);
            }
            let mut reviver = Reviver::new(checkpoints.clone(), parker.unparker());
            writing.push(start_service("revive", parker, stats, move |last| reviver.round(last))?);
            let (parker, core) = (Parker::new(clock), Arc::downgrade(&self.core));
            groups.returns.set_service(Some(parker.unparker()));
            let round = move |_| core.upgrade().map_or(Ok(Duration::MAX), |core| ack::release_returned(&core));
            writing.push(start_service("returns", parker, stats, round)?);
            let core = Arc::downgrade(&self.core);
            let round = move |last: bool| {
                core.upgrade().filter(|_| !last).map_or(Ok(Duration::MAX), |core| stranded::round(&core.groups))
            };
            writing.push(start_service("retries", Parker::new(clock), stats, round)?);
            let core = Arc::downgrade(&self.core);
            let round = move |last: bool| {
                // The members leave because the broker does.
                let running = core.upgrade().filter(|core| !last && !core.is_stopping());
                running.map_or(Ok(Duration::MAX), |core| contested::round(&core.groups))
            };
            writing.push(start_service("filters", Parker::new(clock), stats, round)?);
            let parker = Parker::new(clock);
            writer.lite.set_server(Some(parker.unparker()));
            writing.push(start_service("lite topics", parker, stats, lite::upkeep::service(&self.core))?);
            writing.push(start_service("delays", Parker::new(clock), stats, delay_levels::service(writer.clone()))?);
            let parker = Parker::new(clock);
            self.core.scheduler.set_service(Some(parker.unparker()));
            writing.push(start_service("schedules", parker, stats, schedules::firing::service(&self.core))?);
            let mut check = TransactionCheck::new(writer.clone(), clients.clone());
            writing.push(start_service("transactions", Parker::new(clock), stats, move |last| check.round(last))?);
            if writer.has_controller() {
                let core = Arc::downgrade(&self.core);
                let round = move |_| Ok(core.upgrade().map_or(Duration::MAX, |core| delete::resume(&core)));
                writing.push(start_service("deletions", Parker::new(clock), stats, round)?);
            }
            if let Some(timers) = timers.clone() {
                let checkpoints = checkpoints.clone();
                let round = move |last| {
                    let outcome = timers.lock().round(last);
                    checkpoints.timers_advanced();
                    outcome
                };
                writing.push(start_service("timers", Parker::new(clock), stats, round)?);
            }
        } else if let Some(timers) =
            timers.clone().filter(|_| !is_master && !self.core.stopping.load(Ordering::Acquire))
        {
            writing.push(start_service("timers", Parker::new(clock), stats, move |_| timers.lock().follow())?);
        }
        // Held pops learn at once that this broker no longer serves them.
        waiters.serve_all();
        waiters.wake_called(&mut Vec::new());
        Ok(())
    }

    /// Under a controller every master writes the change log. With fixed roles that starts when a slave asks for the tables.
    fn set_recording(&self, is_master: bool) -> Result<(), BrokerError> {
        let Core { store, meta, writer, .. } = &*self.core;
        if !is_master {
            meta.journal.stop();
        } else if meta.config().replication.controller_mode && !meta.journal.is_recording() {
            replay::catch_up(writer).map_err(|refusal| BrokerError::Replication(refusal.remark))?;
            meta.groups.set_is_copy(false);
            meta.locks.renew_all();
            meta.set_change_position(store.max_physical_offset());
            meta.journal.start();
        }
        Ok(())
    }

    /// Begins the shutdown: from now on the front ends refuse requests that move messages.
    pub fn begin_shutdown(&self) {
        self.core.stopping.store(true, Ordering::Release);
    }

    /// Responds to all held requests, and returns how many they were.
    pub fn end_held_requests(&self) -> usize {
        self.core.waiters.wake_if(|_| true)
    }

    /// Waits until no acknowledgement waits for the disk or for slaves.
    pub async fn drained(&self) {
        self.core.writer.acks.drained().await;
    }

    /// Stops the services, writes the tables and closes the store. Blocks.
    ///
    /// # Errors
    /// The store's, after which unflushed messages may be missing; or [`BrokerError::NotPersisted`], with what is missing.
    pub fn close(&self) -> Result<(), BrokerError> {
        self.core.stopping.store(true, Ordering::Release);
        self.set_writable(false)?;
        for worker in &self.housekeeping {
            worker.stop();
        }
        // The loop below reports what is missing.
        housekeeping::persist_tables(&self.core.meta, &self.core.stats, WritePolicy::OnChange);
        let tables = self.core.meta.tables(&self.core.stats);
        let unsaved: Vec<_> = tables
            .iter()
            .filter(|(table, _)| !table.persist())
            .filter_map(|(table, _)| table.unsaved_changes())
            .collect();
        change::save_runs(self.core.runs.as_deref(), Some(self.core.writer.replicas.confirm_offset()));
        self.core.store.close()?;
        if unsaved.is_empty() { Ok(()) } else { Err(BrokerError::NotPersisted(unsaved.join("; "))) }
    }
}

impl Drop for Runtime {
    fn drop(&mut self) {
        self.core.stopping.store(true, Ordering::Release);
    }
}
