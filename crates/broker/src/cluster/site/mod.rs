//! A second site: its stopped standby takes over, and later the stopped nodes of the first site rejoin. Both leave the cluster's identity
//! behind, so their stores count as those of single brokers.

pub(crate) mod fence;

use std::path::Path;
use std::sync::Arc;

use rocketmq_broker_core::config::BrokerConfig;
use rocketmq_broker_core::error::{Attempt, BrokerError};
use rocketmq_broker_core::meta::cluster::TakeOver;
use rocketmq_broker_core::role::Runtime;
use rocketmq_broker_core::role::fresh_copy::{Survivor, check_complete};
use rocketmq_env::{Clocks, Fs};
use rocketmq_store::config_file::ConfigFile;
use rocketmq_store::{Epoch, EpochFile, MessageStore, StoreConfig, Tail, common_end, io_at};

use super::store_identity::{CLUSTER_FILE, REPLICA_FILE, text_of};

/// Has the [`TakeOver`] of a store, which the broker then makes part of the cluster's state.
const FILE: &str = "takeOver.json";
/// How the names of the files begin that bind a store to its cluster. Without the first, a repeated command removes only the rest.
const IDENTITY: [&str; 4] = [CLUSTER_FILE, REPLICA_FILE, "epochFileCheckpoint", "intactRuns.json"];

fn file(fs: &Arc<dyn Fs>, root: &Path) -> ConfigFile {
    ConfigFile::new(Arc::clone(fs), root.join(FILE))
}

fn load(file: &ConfigFile) -> std::io::Result<Option<TakeOver>> {
    Ok(file.load(|bytes| serde_json::from_slice(bytes))?.map(|loaded| loaded.value))
}

/// `None` unless the store in `root` has taken over.
pub(crate) fn load_take_over(fs: &Arc<dyn Fs>, root: &Path) -> Result<Option<TakeOver>, BrokerError> {
    let file = file(fs, root);
    load(&file).map_err(|source| BrokerError::ConfigFile { path: file.path().to_owned(), source })
}

/// The id of the store's cluster, and the name of its replica group.
fn identity(fs: &Arc<dyn Fs>, root: &Path) -> Attempt<Option<(String, String)>> {
    let read = |name| text_of(&ConfigFile::new(Arc::clone(fs), root.join(name))).map_err(std::io::Error::other);
    let broker_name = read(REPLICA_FILE)?.and_then(|text| text.split('#').nth(1).map(str::to_owned));
    Ok(read(CLUSTER_FILE)?.zip(broker_name))
}

fn remove(fs: &dyn Fs, root: &Path, prefixes: &[&str]) -> Attempt {
    let _lock = rocketmq_store::lock(fs, root)?;
    for prefix in prefixes {
        for entry in fs.read_dir(root)?.iter().filter(|entry| entry.name.to_string_lossy().starts_with(prefix)) {
            let path = root.join(&entry.name);
            fs.remove_file(&path).map_err(io_at("remove", &path))?;
        }
        fs.sync_dir(root)?;
    }
    Ok(())
}

/// Makes the store of a stopped replica that of a single broker, which tells these `controllers` when they return. Returns the store
/// time of its last record. It can be repeated.
pub fn take_over(store: StoreConfig, controllers: Vec<String>, fs: &Arc<dyn Fs>, clocks: &Clocks) -> Attempt<i64> {
    let root = store.root.clone();
    let (file, identity) = (file(fs, &root), identity(fs, &root)?);
    let store = MessageStore::open_read_only(store, Arc::clone(fs), Arc::clone(&clocks.messages))?;
    let (log_end, last_ms) = (store.max_physical_offset(), store.last_store_timestamp());
    let is_complete = check_complete(&store);
    store.close()?;
    is_complete?;
    if identity.is_none() && load(&file)?.is_none() {
        return Err(format!("the standby in {} has never reached its cluster", root.display()).into());
    }
    if let Some((cluster_id, broker_name)) = identity {
        let epochs = EpochFile::load(Arc::clone(fs), &root)?.up_to(log_end);
        let epochs = epochs.iter().map(|epoch| (epoch.number, epoch.start)).collect();
        let take_over = TakeOver { cluster_id, broker_name, controllers, epochs, log_end };
        file.persist_with_copy(&serde_json::to_vec(&take_over)?)?;
    }
    remove(&**fs, &root, &IDENTITY).map(|()| last_ms)
}

/// The position from which the site that has taken over lacks the log of a former replica, by that site's `takeOver.json` files. `None`
/// if the store has [left](rejoin) its cluster already.
pub fn unreplicated_from(root: &Path, take_overs: &[Vec<u8>], fs: &Arc<dyn Fs>) -> Attempt<Option<i64>> {
    let Some((cluster_id, broker_name)) = identity(fs, root)? else { return Ok(None) };
    let mut take_overs: Vec<TakeOver> =
        take_overs.iter().map(|bytes| serde_json::from_slice(bytes)).collect::<Result<_, _>>()?;
    take_overs.retain(|take_over| take_over.cluster_id == cluster_id && take_over.broker_name == broker_name);
    if take_overs.is_empty() {
        return Err(format!(
            "{} belongs to broker {broker_name} of cluster {cluster_id}, and no broker that runs at these name servers has taken that \
             over. Nothing was changed; start a node of that broker at the other site",
            root.display()
        )
        .into());
    }
    let own = EpochFile::load(Arc::clone(fs), root)?.up_to(i64::MAX);
    let shared = |TakeOver { epochs, log_end, .. }: &TakeOver| {
        let epochs: Vec<_> = epochs.iter().map(|&(number, start)| Epoch { number, start }).collect();
        common_end((&own, i64::MAX), (&epochs, *log_end))
    };
    Ok(Some(take_overs.iter().filter_map(shared).max().unwrap_or(0)))
}

/// Cuts the log of a stopped replica at `position`, if there is one, and takes it out of its cluster. It can be repeated.
pub fn rejoin(store: StoreConfig, position: Option<i64>, fs: &Arc<dyn Fs>, clocks: &Clocks) -> Attempt {
    let root = store.root.clone();
    if let Some(position) = position {
        // The node's own settings are unknown here, and as a slave it gets the master's timers anyway.
        let config = BrokerConfig { store, timer_wheel_enable: false, ..BrokerConfig::new(&root) };
        Runtime::offline(config, fs, clocks, |runtime| {
            runtime.resume_fresh_copy()?;
            if runtime.copy_afresh_if_needed(position, Survivor::default(), Tail::SetAside)? {
                return Ok(());
            }
            let has_prefix = position > runtime.core_parts().store.min_physical_offset();
            Ok(if has_prefix { runtime.truncate(position) } else { runtime.discard_log() }?)
        })?;
    }
    remove(&**fs, &root, &[&IDENTITY[..], &[FILE]].concat())
}
