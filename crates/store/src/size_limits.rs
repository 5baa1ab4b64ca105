//! The limits on puts and gets, which can change while the store is open.

use std::sync::atomic::{AtomicUsize, Ordering};

use crate::StoreConfig;

/// The current values of the settings with the same names in [`StoreConfig`].
#[derive(Debug, Default)]
pub struct SizeLimits {
    max_message_bytes: AtomicUsize,
    max_transfer_bytes: AtomicUsize,
    max_transfer_count: AtomicUsize,
    max_filter_message_bytes: AtomicUsize,
}

impl SizeLimits {
    pub(crate) fn new(config: &StoreConfig) -> Self {
        let limits = Self::default();
        limits.set(config);
        limits
    }

    /// Applies the limits of `config` to all later puts and gets.
    pub fn set(&self, config: &StoreConfig) {
        self.max_message_bytes.store(config.max_message_bytes, Ordering::Relaxed);
        self.max_transfer_bytes.store(config.max_transfer_bytes, Ordering::Relaxed);
        self.max_transfer_count.store(config.max_transfer_count, Ordering::Relaxed);
        self.max_filter_message_bytes.store(config.max_filter_message_bytes, Ordering::Relaxed);
    }

    /// The largest body.
    pub fn max_message_bytes(&self) -> usize {
        self.max_message_bytes.load(Ordering::Relaxed)
    }

    /// Bytes of one get.
    pub fn max_transfer_bytes(&self) -> usize {
        self.max_transfer_bytes.load(Ordering::Relaxed)
    }

    /// Messages of one get.
    pub fn max_transfer_count(&self) -> usize {
        self.max_transfer_count.load(Ordering::Relaxed)
    }

    pub(crate) fn max_filter_message_bytes(&self) -> usize {
        self.max_filter_message_bytes.load(Ordering::Relaxed)
    }
}
