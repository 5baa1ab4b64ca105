//! Opens the store of an application, for writing or read-only.

use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use napi::bindgen_prelude::Function;
use napi::{Env, Error, Result, Status, Task};
use napi_derive::napi;
use rocketmq_broker::EmbeddedStore;
use rocketmq_env::{Clock, Fs, OsFs, SystemClock};
use rocketmq_store::{
    FileSizes, FlushDiskType, HostAddr, MessageStore, ReadSource, StoreConfig, StoreError, StoreReader,
};

use crate::failure::store_failure;
use crate::guard::{Promised, promise};
use crate::recovery::{NativeRecoveryProgress, OnRecovery};
use crate::store::NativeMessageStore;

/// How a store is opened.
#[napi(object)]
pub struct NativeStoreOptions {
    pub directory: String,
    pub log_directory: String,
    pub read_only: bool,
    /// Whether a replica has run on the directory last.
    pub is_replica: bool,
    pub sync_flush: bool,
    /// Left out: as the files that are there, or Apache's default.
    pub commit_log_file_bytes: Option<i64>,
    pub consume_queue_file_bytes: Option<i64>,
    pub max_message_bytes: u32,
    pub flush_interval_ms: u32,
    /// Left out: nothing is deleted.
    pub file_reserved_time_hours: Option<u32>,
    /// Left out: as Apache's, above 90 % of the disk.
    pub disk_full_ratio: Option<u32>,
    pub host: String,
    pub port: i32,
}

/// An open store of either kind.
pub enum Opened {
    Writer(EmbeddedStore),
    Reader(Box<StoreReader>),
}

impl Opened {
    /// What reads use. A reader replaces it now and then, so nothing may keep it.
    pub fn store(&self) -> Arc<MessageStore> {
        match self {
            Self::Writer(writer) => Arc::clone(writer.store()),
            Self::Reader(reader) => reader.store(),
        }
    }

    pub fn writer(&self) -> Result<&EmbeddedStore> {
        match self {
            Self::Writer(writer) => Ok(writer),
            Self::Reader(_) => Err(store_failure(&StoreError::ReadOnly)),
        }
    }
}

/// Opens a store; recovery runs off the main thread.
#[napi(catch_unwind, ts_return_type = "Promise<NativeMessageStore>")]
pub fn open_message_store(
    options: NativeStoreOptions,
    on_recovery: Function<'_, NativeRecoveryProgress, ()>,
) -> Result<Promised<OpenStore>> {
    Ok(promise(OpenStore { options, on_recovery: OnRecovery::new(&on_recovery)? }))
}

pub struct OpenStore {
    options: NativeStoreOptions,
    on_recovery: OnRecovery,
}

impl Task for OpenStore {
    type Output = NativeMessageStore;
    type JsValue = NativeMessageStore;

    fn compute(&mut self) -> Result<NativeMessageStore> {
        let options = &self.options;
        let ip = options.host.parse().map_err(|_error| {
            Error::new(Status::InvalidArg, format!("storeHost {} does not begin with an IP address", options.host))
        })?;
        let fs: Arc<dyn Fs> = Arc::new(OsFs);
        let clock: Arc<dyn Clock> = Arc::new(SystemClock::new());
        let mut config = StoreConfig {
            flush_disk_type: if options.sync_flush { FlushDiskType::SyncFlush } else { FlushDiskType::AsyncFlush },
            flush_interval_commit_log: Duration::from_millis(u64::from(options.flush_interval_ms)),
            max_message_bytes: options.max_message_bytes as usize,
            // The caller says for each get how much it may be.
            max_transfer_bytes: usize::MAX,
            max_transfer_count: usize::MAX,
            max_msgs_num_batch: usize::MAX,
            on_recovery: Some(self.on_recovery.listener()),
            commit_log_dir: PathBuf::from(&options.log_directory),
            ..StoreConfig::new(PathBuf::from(&options.directory))
        };
        let reserved_time = options.file_reserved_time_hours.map(|hours| Duration::from_secs(u64::from(hours) * 3600));
        config.retention.file_reserved_time = reserved_time.unwrap_or(Duration::MAX);
        config.retention.clean_file_forcibly_enable = Some(reserved_time.is_some());
        config.retention.disk_full_ratio = options.disk_full_ratio.and_then(|percent| u8::try_from(percent).ok());
        let sizes = FileSizes {
            commit_log: options.commit_log_file_bytes.map(i64::unsigned_abs),
            consume_queue: options.consume_queue_file_bytes.map(i64::unsigned_abs),
        };
        let opened = if options.read_only {
            StoreReader::open(ReadSource { config, sizes, is_replica: options.is_replica, fs, clock })
                .map(|reader| Opened::Reader(Box::new(reader)))
        } else {
            let config = config.with_file_sizes(sizes, &*fs);
            config.and_then(|config| EmbeddedStore::open(config, fs, clock)).map(Opened::Writer)
        };
        let opened = opened.map_err(|error| store_failure(&error))?;
        Ok(NativeMessageStore::new(opened, HostAddr { ip, port: options.port }))
    }

    fn resolve(&mut self, _: Env, output: NativeMessageStore) -> Result<NativeMessageStore> {
        Ok(output)
    }
}
