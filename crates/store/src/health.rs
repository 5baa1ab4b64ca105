//! The store's failure state: whether it accepts messages, and whether the next start can trust its files.

use std::error::Error;
use std::sync::atomic::{AtomicBool, Ordering};

use parking_lot::Mutex;
use rocketmq_env::panics::FaultDomain;
use rocketmq_log::with_causes;

use crate::StoreError;
use crate::error::ignore_disk_full;

/// Why puts are rejected until the next start.
#[derive(Debug, Clone)]
pub(crate) enum End {
    /// The store was closed.
    Closed,
    /// The store is read-only.
    ReadOnly,
    /// A flush failed, or a failed put could not be rolled back although the disk had space.
    Poisoned(String),
}

/// Disk usage at which writes are rejected.
#[derive(Debug, Clone, Copy)]
pub(crate) struct TooFull {
    pub(crate) used_percent: u32,
    /// Above this.
    pub(crate) limit_percent: u32,
}

/// Of a running store.
#[derive(Debug)]
pub(crate) struct Health {
    /// That of the thread that opened the store.
    pub(crate) domain: FaultDomain,
    /// Whether puts must be rejected; the writers' fast path.
    refuses: AtomicBool,
    reasons: Mutex<Reasons>,
}

/// Conditions that block puts while they last.
#[derive(Debug, Default)]
pub(crate) struct Reasons {
    end: Option<End>,
    /// The startup writes that are pending because the disk is full.
    pub(crate) pending_writes: Option<String>,
    pub(crate) too_full: Option<TooFull>,
    /// Why tails of consume queues cannot be written.
    pub(crate) queues_behind: Option<String>,
    /// Why files cannot be deleted. That alone does not block puts.
    pub(crate) cleaning: Option<String>,
    /// Why the next start has to recover: what is on disk is unknown, or not reflected in the checkpoint.
    needs_recovery: Option<String>,
}

impl Default for Health {
    fn default() -> Self {
        Self { domain: FaultDomain::current(), refuses: AtomicBool::default(), reasons: Mutex::default() }
    }
}

impl Health {
    /// Fails after a panic, which may have left the state in memory half changed.
    pub(crate) fn ensure_no_panic(&self) -> Result<(), StoreError> {
        self.domain.failure().map_or(Ok(()), |reason| Err(StoreError::Panicked { reason: reason.to_owned() }))
    }

    /// Fails with the first reason to reject a put.
    pub(crate) fn writable(&self) -> Result<(), StoreError> {
        if !self.refuses.load(Ordering::Acquire) {
            return self.ensure_no_panic();
        }
        self.ensure_running()?;
        let reasons = self.reasons.lock();
        if let Some(reason) = reasons.pending_writes.clone() {
            return Err(StoreError::NoRoomToStart { reason });
        }
        if let Some(TooFull { used_percent, limit_percent }) = reasons.too_full {
            let cleaning = reasons.cleaning.as_ref().map(|failure| format!(" (files could not be deleted: {failure})"));
            return Err(StoreError::DiskFull { used_percent, limit_percent, cleaning });
        }
        reasons.queues_behind.clone().map_or(Ok(()), |reason| Err(StoreError::ConsumeQueuesBehind { reason }))
    }

    /// Fails if puts are rejected until the next start. Topics can be deleted as long as this succeeds.
    pub(crate) fn ensure_running(&self) -> Result<(), StoreError> {
        self.ensure_no_panic()?;
        match self.reasons.lock().end.clone() {
            None => Ok(()),
            Some(End::Closed) => Err(StoreError::Closed),
            Some(End::ReadOnly) => Err(StoreError::ReadOnly),
            Some(End::Poisoned(reason)) => Err(StoreError::Poisoned { reason }),
        }
    }

    /// Rejects puts until the next start; the first reason is kept.
    pub(crate) fn end(&self, why: End) {
        self.change(|reasons| {
            reasons.end.get_or_insert(why);
        });
    }

    /// Sets or clears a failure condition.
    pub(crate) fn change(&self, change: impl FnOnce(&mut Reasons)) {
        let mut reasons = self.reasons.lock();
        change(&mut reasons);
        let Reasons { end, pending_writes, too_full, queues_behind, .. } = &*reasons;
        let refuses = end.is_some() || pending_writes.is_some() || too_full.is_some() || queues_behind.is_some();
        self.refuses.store(refuses, Ordering::Release);
    }

    /// Reads the failure conditions.
    pub(crate) fn with<T>(&self, read: impl FnOnce(&Reasons) -> T) -> T {
        read(&self.reasons.lock())
    }

    /// The next start has to recover; the first reason stays.
    pub(crate) fn require_recovery(&self, error: &dyn Error) {
        self.reasons.lock().needs_recovery.get_or_insert_with(|| with_causes(error));
    }

    /// Requires recovery if this checkpoint write or sync failed, except on a full disk, where the next change retries
    /// the write.
    pub(crate) fn require_recovery_on_error(&self, outcome: Result<(), StoreError>) {
        if let Err(error) = ignore_disk_full(outcome) {
            self.require_recovery(&error);
        }
    }

    /// Fails if the next start has to recover: the checkpoint must not indicate otherwise.
    pub(crate) fn trusted(&self) -> Result<(), StoreError> {
        self.ensure_no_panic()?;
        let needs_recovery = self.reasons.lock().needs_recovery.clone();
        needs_recovery.map_or(Ok(()), |reason| Err(StoreError::Poisoned { reason }))
    }
}
