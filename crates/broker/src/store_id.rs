//! Tells a broker from one of another installation, which may have the same name and get the same address.
//!
//! The broker registers its id, routes pass that on, and this package's clients name it in each send. The id only has
//! to agree with the routes. So a directory that was emptied, restored or taken over gets a new one, and its clients
//! learn that by the refresh that follows a refusal.

use std::hash::{BuildHasher, RandomState};
use std::io;
use std::sync::{Arc, OnceLock};
use std::time::SystemTime;

use rocketmq_broker_core::meta::Meta;
use rocketmq_env::Fs;
use rocketmq_store::config_file::ConfigFile;

const FILE: &str = "config/storeId";

/// The id of a broker's data. It stays the same while the broker runs.
#[derive(Debug)]
pub(crate) struct StoreId {
    meta: Arc<Meta>,
    id: OnceLock<String>,
}

impl StoreId {
    /// Replicas under a controller share the id of their cluster, so that a failover changes nothing. Any other broker
    /// has one in a file.
    pub(crate) fn load(meta: &Arc<Meta>, fs: &Arc<dyn Fs>) -> Self {
        let (config, id) = (meta.config(), OnceLock::new());
        if !config.replication.controller_mode {
            id.get_or_init(|| read_or_create(&ConfigFile::new(Arc::clone(fs), config.store.root.join(FILE))));
        }
        Self { meta: Arc::clone(meta), id }
    }

    /// `None` until a controller has accepted the replica, and under Apache's controller.
    #[inline]
    pub(crate) fn get(&self) -> Option<&str> {
        if let Some(id) = self.id.get() {
            return Some(id);
        }
        let of_cluster = self.meta.cluster_id.lock().clone()?;
        Some(self.id.get_or_init(|| of_cluster))
    }
}

/// A file that cannot be read or written stops no start, because a new id costs each client only one refusal.
fn read_or_create(file: &ConfigFile) -> String {
    let parse = |bytes: &[u8]| u64::from_str_radix(String::from_utf8_lossy(bytes).trim(), 16);
    let warn = |error: &io::Error| tracing::warn!(%error, "{FILE} cannot be used, so the broker gets a new id");
    if let Ok(Some(loaded)) = file.load(parse).inspect_err(warn) {
        return format!("{:016x}", loaded.value);
    }
    let id = format!("{:016x}", RandomState::new().hash_one((SystemTime::now(), std::process::id())));
    if let Err(error) = file.persist(id.as_bytes()) {
        warn(&error);
    }
    id
}
