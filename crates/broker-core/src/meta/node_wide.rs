//! What the replica groups of one node have in common.

use std::ops::Deref;
use std::sync::{Arc, OnceLock};

/// The value that a broker has loaded from its own files, until it joins the first replica group of its node. From then
/// on both have the same object.
#[derive(Debug)]
pub(crate) struct NodeWide<T> {
    loaded: Arc<T>,
    of_first: OnceLock<Arc<T>>,
}

impl<T> NodeWide<T> {
    pub(super) fn new(loaded: T) -> Self {
        Self { loaded: Arc::new(loaded), of_first: OnceLock::new() }
    }

    pub(crate) fn join(&self, first: &Self) {
        self.of_first.get_or_init(|| Arc::clone(&first.loaded));
    }
}

impl<T> Deref for NodeWide<T> {
    type Target = T;

    #[inline]
    fn deref(&self) -> &T {
        self.of_first.get().unwrap_or(&self.loaded)
    }
}
