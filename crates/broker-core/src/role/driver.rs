//! Takes every [state](super::states) through its life cycle: start, checkpoints, retention, truncation, and a master's progress.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use parking_lot::RwLock;
use rocketmq_env::{Fs, Parker, Worker};
use rocketmq_store::{MessageStore, StoreError};

use super::expiry;
use super::inventory::Inventory;
use super::states::states;
use crate::context::Core;
use crate::derived::{Occasion, Presence};
use crate::embedded;
use crate::error::{Attempt, BrokerError};
use crate::event::BrokerEvent;
use crate::meta::WritePolicy;
use crate::meta::progress::Progress;
use crate::persist::checkpoint::CheckpointFile;
use crate::persist::follower::{Follower, Install};
use crate::services::housekeeping::persist_tables;
use crate::services::runner::start_service;

pub(crate) struct Driver {
    pub(crate) core: Arc<Core>,
    pub(super) inventory: Inventory,
    /// Read-locked during each round, so that none sees a truncation or a snapshot half done.
    rounds: RwLock<()>,
    /// The files may count deliveries that the current master does not have.
    has_foreign_progress: AtomicBool,
}

impl Driver {
    /// Reports what the loaded states have lost, and fits them to the log. Only then may retention delete anything.
    pub(super) fn start(core: Core, fs: &Arc<dyn Fs>) -> Result<Arc<Self>, BrokerError> {
        let inventory = Inventory::load(fs, &core.store.config().root);
        let driver =
            Self { core: Arc::new(core), inventory, rounds: RwLock::default(), has_foreign_progress: true.into() };
        expiry::connect(&driver.core);
        super::read_offsets::connect(&driver.core);
        super::holds::connect(&driver.core);
        driver.report_losses(&**fs)?;
        for follower in driver.followers() {
            // A broker has to start on a full disk. The service repeats and reports a failure.
            let _ = driver.rewind(follower, driver.core.store.max_physical_offset());
        }
        driver.reconcile(Occasion::Start)?;
        let core = Arc::downgrade(&driver.core);
        driver.core.store.set_retention_guard(move |end| core.upgrade().map_or(Ok(true), |core| holds_log(&core, end)));
        Ok(Arc::new(driver))
    }

    fn report_losses(&self, fs: &dyn Fs) -> Result<(), StoreError> {
        let config = self.core.meta.config();
        let mut files = states(&self.core).flat_map(|(listed, _)| listed.checkpoints);
        let is_used = files.any(|file| self.inventory.presence(file) != Presence::Absent)
            || self.core.store.min_physical_offset() > 0;
        // A `MessageStore` writes only some of the files, so there only the inventory shows a loss.
        let expects_files = is_used && !embedded::has_settings(fs, &config.store.root)?;
        for (listed, state) in states(&self.core) {
            let damage = state.follower().and_then(|follower| follower.checkpoint()?.damage.as_deref());
            for &file in listed.checkpoints {
                let presence = match self.inventory.presence(file) {
                    Presence::Absent if !expects_files => Presence::Found,
                    presence => presence,
                };
                let cause = match (damage, state.loss(&self.core.writer, file, presence)?) {
                    (_, Some(loss)) => format!("{}; {loss}", damage.unwrap_or("it is missing or outdated")),
                    (Some(damage), None) => damage.to_owned(),
                    (None, None) => continue,
                };
                config.events.emit(BrokerEvent::Repaired { files: file, cause });
            }
        }
        Ok(())
    }

    fn followers(&self) -> impl Iterator<Item = &dyn Follower> {
        states(&self.core).filter_map(|(_, state)| state.follower())
    }

    /// Starts a service for each follower, so that a long merge of one index holds up no other.
    pub(super) fn start_services(self: &Arc<Self>) -> Result<Vec<Worker>, BrokerError> {
        let services = states(&self.core).filter_map(|(listed, state)| {
            let (parker, driver) = (Parker::new(&self.core.clock), Arc::clone(self));
            state.follower()?.set_service(parker.unparker());
            Some(start_service(listed.name, parker, &self.core.stats, move |is_last| {
                let follower = (listed.of)(&driver.core).and_then(|state| state.follower());
                follower.map_or(Ok(Duration::MAX), |follower| driver.round(follower, is_last))
            }))
        });
        services.collect()
    }

    fn round(&self, follower: &dyn Follower, is_last: bool) -> Attempt<Duration> {
        let _round = self.rounds.read();
        let pause = follower.apply()?;
        if is_last {
            // The files of an index cover only what is flushed. Closing the store reports a failure.
            let _ = self.core.store.flush();
        }
        let saved = self.save_if(follower, |file| file.must_be_saved() || follower.is_due(is_last));
        follower.write_index(is_last).and(saved).map(|()| pause)
    }

    fn save_if(&self, follower: &dyn Follower, is_due: impl Fn(&CheckpointFile) -> bool) -> Attempt {
        let Some(file) = follower.checkpoint().filter(|file| is_due(file)) else { return Ok(()) };
        Ok(file.save(&self.core.store, |out| follower.write(out))?)
    }

    fn rewind(&self, follower: &dyn Follower, end: i64) -> Attempt {
        follower.rewind(end)?;
        self.save_if(follower, |file| file.log_ends_at(end))?;
        debug_assert!(follower.checkpoint().is_none_or(|file| !file.log_ends_at(end)), "a checkpoint is past {end}");
        Ok(())
    }

    /// Runs `cut`, which makes the log end at `end`. The files go back first, so that no start skips the records that follow there.
    pub(super) fn truncate(&self, end: i64, cut: impl FnOnce(&MessageStore) -> Result<(), StoreError>) -> Attempt {
        let (_no_round, Core { store, waiters, writer, .. }) = (self.rounds.write(), &*self.core);
        debug_assert!(!writer.replicas.is_leading(), "a master truncates its log");
        self.has_foreign_progress.store(true, Ordering::Release);
        // Other records may take the positions that the master's decision covered.
        *self.core.master_expiry.lock() = expiry::NOTHING;
        waiters.log_truncated(end);
        self.followers().try_for_each(|follower| self.rewind(follower, end))?;
        states(&self.core).try_for_each(|(_, state)| state.before_truncation())?;
        cut(store)?;
        debug_assert!(store.max_physical_offset() <= end, "the log is longer than its states were told");
        // A log that has lost all its records ends at 0.
        self.followers().try_for_each(|follower| self.rewind(follower, store.max_physical_offset()))?;
        Ok(self.reconcile(Occasion::Truncation)?)
    }

    pub(super) fn reconcile(&self, occasion: Occasion) -> Result<(), BrokerError> {
        debug_assert!(!self.core.writer.replicas.is_leading(), "records may be written during a {occasion:?}");
        self.has_foreign_progress.store(true, Ordering::Release);
        let outcome = states(&self.core).try_for_each(|(_, state)| state.reconcile(&self.core.writer, occasion));
        self.core.ledger.outdate();
        outcome
    }

    pub(super) fn adopt(&self, mut progress: Progress) -> Attempt {
        let Core { store, writer, .. } = &*self.core;
        debug_assert!(progress.log_end <= store.max_physical_offset(), "the progress would skip records");
        // Before this slave can be elected, no crash may bring the progress of another history back.
        let durably = self.has_foreign_progress.load(Ordering::Acquire);
        let expiry = expiry::of_master(&progress);
        states(&self.core).try_for_each(|(_, state)| state.adopt(writer, &mut progress, durably))?;
        // Before the time, which must not apply with the holds of an earlier one.
        super::holds::adopt(&self.core, std::mem::take(&mut progress.holds), progress.expiry_ms);
        *self.core.master_expiry.lock() = expiry;
        writer.replicas.upstream.lock().log_start = progress.log_start;
        if durably {
            self.followers().try_for_each(|follower| {
                self.save_if(follower, |file| follower.is_due(false) || file.must_be_saved())
            })?;
            self.save_tables(WritePolicy::Periodic)?;
            self.has_foreign_progress.store(false, Ordering::Release);
        }
        Ok(())
    }

    pub(super) fn save_tables(&self, policy: WritePolicy) -> Result<(), String> {
        let is_saved = persist_tables(&self.core.meta, &self.core.stats, policy);
        is_saved.then_some(()).ok_or_else(|| "the master's tables cannot be written to config/".to_owned())
    }

    pub(super) fn install(&self, install: Install<'_>) -> Attempt {
        let _no_round = self.rounds.write();
        install()
    }
}

/// Whether retention has to keep the log before `end`. The states then save themselves, or carry their messages forward.
fn holds_log(core: &Core, end: i64) -> Result<bool, StoreError> {
    let Core { store, writer, .. } = core;
    // The old files take space too, and making room for them would leave the copy without its oldest messages.
    if store.is_copying_afresh() {
        return Ok(true);
    }
    // A retention may have been raised meanwhile, and the master can give records back only once it has archived them.
    if writer.replicas.is_cut_off() && store.writable().is_ok() && !store.lacks_space()? {
        return Ok(true);
    }
    for (_, state) in states(core) {
        // On a full disk a checkpoint may have to wait for that very space.
        let has_failed = state.follower().and_then(Follower::checkpoint).is_some_and(|file| file.saved().has_failed);
        if state.needs_log_before(writer, end)? && !(has_failed && store.lacks_space()?) {
            return Ok(true);
        }
    }
    Ok(false)
}
