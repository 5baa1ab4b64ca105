//! What went wrong, in one place: whether messages are taken, and whether the next start may trust what this one leaves.

use std::error::Error;
use std::sync::atomic::{AtomicBool, Ordering};

use parking_lot::Mutex;
use rocketmq_log::with_causes;

use crate::StoreError;
use crate::disk::TooFull;
use crate::error::ignore_disk_full;

/// Why no message is taken until the next start.
#[derive(Debug, Clone)]
pub(crate) enum End {
    /// The store was closed.
    Closed,
    /// The files are only looked at.
    ReadOnly,
    /// A flush failed, or what a failed put left could not be taken back.
    Poisoned(String),
}

/// Of a running store.
#[derive(Debug, Default)]
pub(crate) struct Health {
    /// Whether there is a reason to refuse puts, for those who put.
    refuses: AtomicBool,
    reasons: Mutex<Reasons>,
}

/// What keeps messages out, each until it is over.
#[derive(Debug, Default)]
pub(crate) struct Reasons {
    end: Option<End>,
    /// What the start could not write yet for want of room.
    pub(crate) pending_writes: Option<String>,
    pub(crate) too_full: Option<TooFull>,
    /// Why tails of consume queues cannot be written.
    pub(crate) queues_behind: Option<String>,
    /// Why files cannot be deleted. That alone keeps no message out.
    pub(crate) cleaning: Option<String>,
    /// Why the next start has to recover: what is on disk is not known, or not told by the checkpoint.
    needs_recovery: Option<String>,
}

impl Health {
    /// Fails for the first reason there is to refuse a put.
    pub(crate) fn writable(&self) -> Result<(), StoreError> {
        if !self.refuses.load(Ordering::Acquire) {
            return Ok(());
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

    /// Fails if no message is taken until the next start. Topics can be deleted while this is well.
    pub(crate) fn ensure_running(&self) -> Result<(), StoreError> {
        match self.reasons.lock().end.clone() {
            None => Ok(()),
            Some(End::Closed) => Err(StoreError::Closed),
            Some(End::ReadOnly) => Err(StoreError::ReadOnly),
            Some(End::Poisoned(reason)) => Err(StoreError::Poisoned { reason }),
        }
    }

    /// No put succeeds until the next start; the first reason stays.
    pub(crate) fn end(&self, why: End) {
        self.change(|reasons| {
            reasons.end.get_or_insert(why);
        });
    }

    /// Notes that something went wrong, or is over.
    pub(crate) fn change(&self, change: impl FnOnce(&mut Reasons)) {
        let mut reasons = self.reasons.lock();
        change(&mut reasons);
        let Reasons { end, pending_writes, too_full, queues_behind, .. } = &*reasons;
        let refuses = end.is_some() || pending_writes.is_some() || too_full.is_some() || queues_behind.is_some();
        self.refuses.store(refuses, Ordering::Release);
    }

    /// Something that reads a reason.
    pub(crate) fn with<T>(&self, read: impl FnOnce(&Reasons) -> T) -> T {
        read(&self.reasons.lock())
    }

    /// The next start has to recover; the first reason stays.
    pub(crate) fn require_recovery(&self, error: &dyn Error) {
        self.reasons.lock().needs_recovery.get_or_insert_with(|| with_causes(error));
    }

    /// It has to if this write or sync of the checkpoint failed. Not on a full disk: what could not be written is with the next
    /// change.
    pub(crate) fn require_recovery_on_error(&self, outcome: Result<(), StoreError>) {
        if let Err(error) = ignore_disk_full(outcome) {
            self.require_recovery(&error);
        }
    }

    /// Fails if the next start has to recover: the checkpoint must not tell it otherwise.
    pub(crate) fn trusted(&self) -> Result<(), StoreError> {
        let needs_recovery = self.reasons.lock().needs_recovery.clone();
        needs_recovery.map_or(Ok(()), |reason| Err(StoreError::Poisoned { reason }))
    }
}
