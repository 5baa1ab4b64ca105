//! The core's life cycle: opened, master or slave, closed. Each role has its services, and a slave copies its master.

pub mod archive;
mod change;
mod driver;
mod expiry;
pub(crate) mod foreign;
pub mod fresh_copy;
pub mod gate;
mod holds;
mod indexes;
mod inventory;
mod left_over;
pub(crate) mod open;
mod parts;
pub mod planned_stop;
mod read_offsets;
pub mod repair;
mod replay;
mod services;
mod single_run;
pub mod slave;
pub mod snapshot;
pub mod states;
mod tables;
mod unreachable;

use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::Ordering;

use parking_lot::Mutex;
use rocketmq_env::{Clocks, Fs, Parker, Worker};

use crate::config::{BrokerConfig, BrokerRole};
use crate::context::Core;
use crate::error::{Attempt, BrokerError};
use crate::group::retries;
use crate::meta::WritePolicy;
use crate::meta::routes::RouteUpdates;
use crate::ops::quotas::sizes;
use crate::services::runner::start_service;
use crate::services::{housekeeping, retention};
use driver::Driver;
use open::open_core;
pub use parts::CoreParts;

/// A core with its background services. Dropping it stops them, but only [`close`](Self::close) saves everything.
pub struct Runtime {
    core: Arc<Core>,
    /// The services of the role: those that write messages, or those of a slave.
    writing: Mutex<Vec<Worker>>,
    housekeeping: Vec<Worker>,
    driver: Arc<Driver>,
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
        let driver = open_core(config, fs, clocks, &table_writer.unparker(), routes)?;
        let core = Arc::clone(&driver.core);
        let Core { meta, stats, writer, clients, .. } = &*core;
        let (mut write_offsets, of_files) =
            (housekeeping::write_offsets(writer.clone(), clients.clone()), Arc::clone(&driver));
        let offsets = move |last| write_offsets(last).inspect(|_| of_files.inventory.update());
        let counters = housekeeping::sample_counters(clock.clone(), meta.clone(), stats.clone());
        let expiry = Parker::new(clock);
        core.waiters.set_alarm(expiry.unparker());
        let expire = housekeeping::expire(writer.clone());
        let time_out = housekeeping::time_out(writer.clone(), clients.clone());
        let (neighbors, mut write_changes) = (Arc::clone(&core.neighbors), housekeeping::write_changes(writer.clone()));
        let (retainer, current_rules) = (Parker::new(clock), meta.topics.retention_source());
        let (wake_retainer, mut rules) = (retainer.unparker(), current_rules());
        let lite = Arc::clone(&writer.lite);
        let on_change = move |last| {
            if !lite.is_active() {
                lite.wake_follower();
            }
            neighbors.wake();
            if !Arc::ptr_eq(&std::mem::replace(&mut rules, current_rules()), &rules) {
                wake_retainer.unpark();
            }
            write_changes(last)
        };
        let (throttler, measurer) = (Parker::new(&clocks.connections), Parker::new(&clocks.connections));
        let (throttle, measure) = (Arc::clone(&core.throttle), sizes::service(&core, measurer.unparker()));
        throttle.set_service(throttler.unparker());
        core.store.expect_attendance();
        let mut housekeeping = driver.start_services()?;
        housekeeping.extend([
            start_service("expiry", expiry, stats, expire)?,
            start_service("timeouts", Parker::new(&clocks.connections), stats, time_out)?,
            start_service("stats", Parker::new(clock), stats, counters)?,
            start_service("offsets", Parker::new(clock), stats, offsets)?,
            start_service("retention", retainer, stats, retention::service(writer.clone()))?,
            start_service("throttle", throttler, stats, move |_| Ok(throttle.run_due()))?,
            start_service("topic sizes", measurer, stats, measure)?,
            start_service("config", table_writer, stats, on_change)?,
        ]);
        Ok(Self { core, writing: Mutex::default(), housekeeping, driver })
    }

    /// Opens the store as a slave without a network, runs `work`, and closes it. Nothing is deleted for its age or its space.
    pub fn offline<T>(
        mut config: BrokerConfig,
        fs: &Arc<dyn Fs>,
        clocks: &Clocks,
        work: impl FnOnce(&Self) -> Attempt<T>,
    ) -> Attempt<T> {
        (config.broker_id, config.replication.broker_role) = (1, Some(BrokerRole::Slave));
        config.replication.master_address = vec![String::new()];
        let retention = &mut config.store.retention;
        (retention.clean_file_forcibly_enable, retention.min_free_bytes) = (Some(false), None);
        let local = SocketAddr::new(config.bind_address, 0);
        let runtime = Self::open(config, fs, clocks, RouteUpdates::channel().0)?;
        runtime.core.store.set_retention_guard(|_| Ok(true));
        let outcome = runtime.start(local).map_err(Into::into).and_then(|()| work(&runtime));
        let closed = runtime.close();
        outcome.and_then(|value| Ok(closed.map(|()| value)?))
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
        let Core { writer, groups, waiters, .. } = &*self.core;
        let mut writing = self.writing.lock();
        writing.clear();
        if !self.core.is_stopping() {
            services::forget_stalls(&self.core);
        }
        groups.returns.set_service(None);
        self.core.scheduler.set_service(None);
        let is_master = writer.replicas.is_leading();
        let writable = writable && is_master;
        // A replica has done this while its slaves were linked. Now the records would be truncated after the failover.
        if self.core.stopping.load(Ordering::Acquire) && !writer.meta.config().replication.is_enabled() {
            planned_stop::pass_on_states(&self.core);
        }
        self.set_recording(is_master)?;
        writer.set_writable(writable);
        groups.checkpoints.unload();
        if writable {
            retries::record_missing_owners(&writer.meta);
            *writing = services::start(&self.core, services::OF_WRITER)?;
        } else if !is_master && !self.core.is_stopping() {
            *writing = services::start(&self.core, services::OF_SLAVE)?;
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
        self.core.throttle.release();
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
        self.driver.inventory.update();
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
