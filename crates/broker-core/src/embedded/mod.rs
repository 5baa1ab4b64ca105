//! A store that an application writes without a broker. It keeps its directory complete, so that a broker can serve it.

mod settings;
mod topics;

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use rocketmq_env::{Clock, Fs, OpenMode, Parker, Worker};
use rocketmq_store::{MessageStore, QueueHandle, StoreConfig, StoreError, io_at};

use crate::config::BrokerConfig;
use crate::error::BrokerError;
pub use topics::check_queue;
pub(crate) use topics::queue_counts;

/// Exists while `config/topics.json` may lack queues, which is from the opening of a store until it is closed.
const UNLISTED: &str = "topicsIncomplete";

/// Every broker, Apache's too, leaves one of these. A store writes `topics.json` only after `embedded.conf`.
const FILES_OF_BROKERS: [&str; 5] =
    ["config/topics.json", "config/topics.json.bak", "config/consumerOffset.json", "stateFiles.json", "timercheck"];

/// Each listing rewrites the whole file, so the queues that are created in this time share one.
const LISTING_INTERVAL: Duration = Duration::from_secs(1);

/// A [`MessageStore`] that lists its topics in `config/topics.json`, and its settings in `embedded.conf`.
#[derive(Debug)]
pub struct EmbeddedStore {
    shared: Arc<Shared>,
    lister: Worker,
}

#[derive(Debug)]
struct Shared {
    store: Arc<MessageStore>,
    fs: Arc<dyn Fs>,
    clock: Arc<dyn Clock>,
    /// Queues that were handed out, and are not known to be listed.
    new_queues: Mutex<Vec<QueueHandle>>,
    /// Whether both files were complete after the last attempt to write them.
    is_complete: Mutex<bool>,
}

impl EmbeddedStore {
    /// As [`MessageStore::open`]. A `file_reserved_time` of [`Duration::MAX`] keeps all messages.
    pub fn open(config: StoreConfig, fs: Arc<dyn Fs>, clock: Arc<dyn Clock>) -> Result<Self, StoreError> {
        let root = config.root.clone();
        let store = MessageStore::open(config, Arc::clone(&fs), Arc::clone(&clock))?;
        let parker = Parker::new(&clock);
        let shared = Arc::new(Shared { store, fs, clock, new_queues: Mutex::default(), is_complete: false.into() });
        let of_lister = Arc::clone(&shared);
        let list = move |_| {
            // A store works on a full disk too. The next round repeats this, and `close` reports a lasting failure.
            if let Err(error) = of_lister.complete() {
                tracing::debug!(cause = %error, "cannot list the topics of a store");
            }
            LISTING_INTERVAL
        };
        list(false);
        let lister = Worker::start("rocketmq-topics", parker, LISTING_INTERVAL, list);
        Ok(Self { shared, lister: lister.map_err(io_at("start the threads of", &root))? })
    }

    /// For all that needs no new queue.
    pub fn store(&self) -> &Arc<MessageStore> {
        &self.shared.store
    }

    /// As [`MessageStore::queue`], for a queue that has passed [`check_queue`]. It is listed within a second of its
    /// first message.
    pub fn queue(&self, topic: &str, queue_id: i32) -> Result<QueueHandle, StoreError> {
        let queue = self.store().queue(topic, queue_id)?;
        self.shared.new_queues.lock().push(queue.clone());
        Ok(queue)
    }

    /// Lists the last queues, and closes the store. No put may be in flight. Call it only once.
    ///
    /// # Errors
    /// As [`MessageStore::close`], and [`StoreError::Io`] if the topics cannot be listed for another reason than
    /// a full disk. The store is closed then too.
    pub fn close(&self) -> Result<(), StoreError> {
        self.lister.stop();
        let listed = self.shared.complete().and_then(|()| end_listing(self.store()));
        self.store().close()?;
        listed.or_else(|error| if error.is_storage_full() { Ok(()) } else { Err(error) })
    }
}

impl Shared {
    /// Writes what the two files lack.
    fn complete(&self) -> Result<(), StoreError> {
        let mut is_complete = self.is_complete.lock();
        let mut waiting = std::mem::take(&mut *self.new_queues.lock());
        let count = waiting.len();
        waiting.retain(|queue| self.store.offsets(queue).1 == 0);
        let has_new_queues = waiting.len() < count;
        self.new_queues.lock().append(&mut waiting);
        if *is_complete && !has_new_queues {
            return Ok(());
        }
        if !std::mem::take(&mut *is_complete) {
            begin_listing(&self.store)?;
            if is_of_store(&*self.fs, &self.store.config().root)? {
                settings::save(&self.fs, self.store.config())?;
            }
        }
        topics::list(&self.store, &self.fs, self.clock.now_ms())?;
        *is_complete = true;
        Ok(())
    }
}

/// What a broker's start does for a directory that a store has written.
#[derive(Debug)]
pub(crate) struct Inheritance {
    /// The settings of a store that has not recorded them.
    unrecorded: Option<StoreConfig>,
}

impl Inheritance {
    /// Gives `config` the store's file sizes and retention, unless it has its own. It changes no file.
    pub(crate) fn apply(config: &mut BrokerConfig, fs: &Arc<dyn Fs>) -> Result<Self, BrokerError> {
        if let Some(recorded) = settings::load(fs, &config.store.root)? {
            settings::apply(&recorded, config)?;
            return Ok(Self { unrecorded: None });
        }
        let has_log = fs.read_dir(&config.store.commit_log_dir).is_ok_and(|files| !files.is_empty());
        if !has_log || has_broker_run(&**fs, &config.store.root)? {
            return Ok(Self { unrecorded: None });
        }
        // Nobody has chosen a retention for these messages, and a store keeps them all by default.
        let mut found = config.store.clone();
        found.take_file_sizes_from_disk(&**fs)?;
        found.retention.file_reserved_time = Duration::MAX;
        settings::apply(&settings::text_of(&found), config)?;
        Ok(Self { unrecorded: Some(found) })
    }

    /// Writes the topics and settings that a store has left unwritten. The tables are loaded after that.
    pub(crate) fn complete(self, store: &MessageStore, fs: &Arc<dyn Fs>, now_ms: i64) -> Result<(), StoreError> {
        if let Some(found) = &self.unrecorded {
            begin_listing(store)?;
            settings::save(fs, found)?;
        }
        if !exists(&**fs, &marker_of(store))? {
            return Ok(());
        }
        topics::list(store, fs, now_ms)?;
        end_listing(store)
    }
}

fn marker_of(store: &MessageStore) -> PathBuf {
    store.config().root.join(UNLISTED)
}

fn begin_listing(store: &MessageStore) -> Result<(), StoreError> {
    let marker = marker_of(store);
    store.fs().open(&marker, OpenMode::CreateTruncate).map_err(io_at("create", &marker))?;
    sync_root(store)
}

/// Durably, because a marker that came back would make a broker list the topics that it was deleting at a crash.
fn end_listing(store: &MessageStore) -> Result<(), StoreError> {
    let marker = marker_of(store);
    store.fs().remove_file(&marker).map_err(io_at("remove", &marker))?;
    sync_root(store)
}

fn sync_root(store: &MessageStore) -> Result<(), StoreError> {
    let root = &store.config().root;
    store.fs().sync_dir(root).map_err(io_at("sync", root))
}

/// Whether a store has made the directory. One that only opens a broker's directory must not change its retention.
fn is_of_store(fs: &dyn Fs, root: &Path) -> Result<bool, StoreError> {
    Ok(has_settings(fs, root)? || !has_broker_run(fs, root)?)
}

/// Whether the settings of a store are recorded in the directory.
pub(crate) fn has_settings(fs: &dyn Fs, root: &Path) -> Result<bool, StoreError> {
    exists(fs, &root.join(settings::FILE))
}

fn has_broker_run(fs: &dyn Fs, root: &Path) -> Result<bool, StoreError> {
    for name in FILES_OF_BROKERS {
        if exists(fs, &root.join(name))? {
            return Ok(true);
        }
    }
    Ok(false)
}

fn exists(fs: &dyn Fs, path: &Path) -> Result<bool, StoreError> {
    fs.exists(path).map_err(io_at("stat", path))
}
