//! The message store as JavaScript drives it, without a broker: puts and gets cross once a call.

use std::cell::RefCell;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use napi::bindgen_prelude::{BigInt, BufferSlice, Function};
use napi::{Env, Error, Result, Status, Task};
use napi_derive::napi;
use parking_lot::Mutex;
use rocketmq_env::{Clock, Fs, OsFs, SystemClock};
use rocketmq_store::{
    Boundary, FlushDiskType, FlushError, HostAddr, MessageStore, PutBatch, QueueHandle, StoreConfig, StoreError,
    TagFilter,
};

use crate::failure::{failure, invalid};
use crate::guard::{Promised, bound, guard_finalizer, promise};
use crate::recovery::{NativeRecoveryProgress, OnRecovery};
use crate::store_put::{push_all, write_outcomes};
use crate::store_read::{NextSlab, Read, look_up, summary_of};
use crate::store_topics::Topics;

/// No such topic.
const NONE: u32 = u32::MAX;

/// How a store is opened.
#[napi(object)]
pub struct NativeStoreOptions {
    pub directory: String,
    pub log_directory: String,
    pub read_only: bool,
    pub sync_flush: bool,
    /// Left out: as the files that are there, or Apache's default.
    pub commit_log_file_bytes: Option<f64>,
    pub consume_queue_file_bytes: Option<f64>,
    pub max_message_bytes: u32,
    pub flush_interval_ms: u32,
    /// Left out: nothing is deleted.
    pub file_reserved_time_hours: Option<u32>,
    /// Left out: as Apache's, above 90 % of the disk.
    pub disk_full_ratio: Option<u32>,
    pub host: String,
    pub port: i32,
}

/// A queue and its offsets.
#[napi(object)]
pub struct NativeStoredQueue {
    pub topic: String,
    pub queue_id: i32,
    pub min_offset: BigInt,
    pub max_offset: BigInt,
}

/// Where the commit log begins and ends, and up to where it is on disk.
#[napi(object)]
pub struct NativeLogPositions {
    pub min: BigInt,
    pub max: BigInt,
    pub flushed: BigInt,
}

/// An open store.
#[napi(custom_finalize)]
pub struct NativeMessageStore {
    store: Arc<MessageStore>,
    host: HostAddr,
    topics: Arc<Mutex<Topics>>,
}

guard_finalizer!(NativeMessageStore);

/// An error of the store, as that of the caller where it is.
pub fn store_failure(error: &StoreError) -> Error {
    match error {
        StoreError::IllegalTopic { .. } | StoreError::Config { .. } | StoreError::NoRecord { .. } => invalid(error),
        StoreError::BatchTooLarge { .. } => invalid(error),
        _ => failure(error),
    }
}

fn join(low: i32, high: i32) -> i64 {
    (i64::from(high) << 32) | i64::from(low.cast_unsigned())
}

#[napi]
impl NativeMessageStore {
    /// The number of a topic for `put` and reads; the queue is made if there is none yet.
    #[napi(catch_unwind)]
    pub fn topic(&self, topic: String, queue_id: i32) -> Result<u32> {
        self.store.queue(&topic, queue_id).map_err(|error| store_failure(&error))?;
        Ok(self.topics.lock().add(&topic))
    }

    /// The number of a topic that has this queue; 2^32 - 1 if there is no such queue.
    #[napi(catch_unwind)]
    pub fn find_topic(&self, topic: String, queue_id: i32) -> Result<u32> {
        let found = self.store.find_queue(&topic, queue_id).map_err(|error| store_failure(&error))?;
        Ok(found.map_or(NONE, |_there| self.topics.lock().add(&topic)))
    }

    /// A function that stores the messages in the first `used` bytes, all or none, and overwrites them with offsets.
    #[napi(catch_unwind, ts_return_type = "(messages: Buffer, used: number) => void")]
    pub fn bind_put<'env>(&self, env: &'env Env) -> Result<Function<'env, (), ()>> {
        let state = (Arc::clone(&self.store), self.host, Arc::clone(&self.topics), RefCell::new(PutBatch::new()));
        bound(env, "put", state, |(store, host, topics, batch), call| {
            let (mut messages, used): (BufferSlice<'_>, u32) = (call.get(0)?, call.get(1)?);
            let batch = &mut *batch.borrow_mut();
            batch.clear();
            let bytes =
                messages.get(..used as usize).ok_or_else(|| Error::new(Status::InvalidArg, "used is too large"))?;
            push_all(batch, store, &mut topics.lock(), *host, bytes)?;
            let ticket = store.put(batch).map_err(|error| store_failure(&error))?;
            write_outcomes(batch, ticket, &mut messages)
        })
    }

    /// A function that reads messages of a queue into slabs, from `at` on. It returns where they end in the last slab.
    #[napi(
        catch_unwind,
        ts_return_type = "(slab: Buffer, at: number, nextSlab: (end: number, bytes: number) => Buffer, topic: number, queueId: number, offsetLow: number, offsetHigh: number, maxCount: number, maxBytes: number, tags: string[] | undefined) => number"
    )]
    pub fn bind_get<'env>(&self, env: &'env Env) -> Result<Function<'env, (), u32>> {
        bound(env, "get", (Arc::clone(&self.store), Arc::clone(&self.topics)), |(store, topics), call| {
            let mut read = Read::new(call.get(0)?, call.get(1)?, call.get(2)?);
            let topics = topics.lock();
            let (topic, queue_id) = (known(&topics, call.get(3)?)?, call.get(4)?);
            let offset = join(call.get(5)?, call.get(6)?);
            let (max_count, max_bytes) = (call.get::<u32>(7)? as usize, call.get::<u32>(8)? as usize);
            let filter = call.get::<Option<Vec<String>>>(9)?.map(|tags| TagFilter::exact(&tags));
            let filter = filter.as_ref().map(|tags| tags as _);
            let mut first_left = None;
            let found = store.get_each(topic, queue_id, offset, max_count, max_bytes, filter, |record| {
                // The records of a light queue have their offsets in another topic, so they cannot say where a shorter
                // read would go on.
                if read.has_enough(max_bytes) && record.topic == topic.as_bytes() {
                    first_left.get_or_insert(record.queue_offset());
                } else {
                    read.push(record);
                }
            });
            let mut found = found.map_err(|error| store_failure(&error))?;
            found.next_begin_offset = first_left.unwrap_or(found.next_begin_offset);
            read.finish(summary_of(&found))
        })
    }

    /// The same for the newest messages with a key or unique key that were stored between two times.
    #[napi(
        catch_unwind,
        ts_return_type = "(slab: Buffer, at: number, nextSlab: (end: number, bytes: number) => Buffer, request: Buffer) => number"
    )]
    pub fn bind_query<'env>(&self, env: &'env Env) -> Result<Function<'env, (), u32>> {
        bound(env, "query", Arc::clone(&self.store), |store, call| {
            look_up(store, &call.get::<BufferSlice<'_>>(3)?, Read::new(call.get(0)?, call.get(1)?, call.get(2)?))
        })
    }

    /// Reads records of the commit log from a position on, in the same way. The summary has only the next position.
    #[napi(catch_unwind)]
    #[allow(clippy::too_many_arguments, reason = "an object would cost more than the read")]
    pub fn read_log<'env>(
        &self,
        slab: BufferSlice<'env>,
        at: u32,
        #[napi(ts_arg_type = "(end: number, bytes: number) => Buffer")] next_slab: NextSlab<'env>,
        low: i32,
        high: i32,
        max_count: u32,
        max_bytes: u32,
    ) -> Result<u32> {
        let (max_count, max_bytes) = (max_count as usize, max_bytes as usize);
        let (mut read, mut first_left) = (Read::new(slab, at, next_slab), None);
        let found = self.store.each_record_from(join(low, high), max_count, max_bytes, |record| {
            if read.has_enough(max_bytes) {
                first_left.get_or_insert(record.physical_offset());
            } else {
                read.push(record);
            }
        });
        let found = found.map_err(|error| store_failure(&error))?;
        read.finish([0, first_left.unwrap_or(found.next_physical_offset), 0, 0])
    }

    /// Reads the record that begins at a position of the commit log, if one does. The summary is empty.
    #[napi(catch_unwind)]
    pub fn record_at<'env>(
        &self,
        slab: BufferSlice<'env>,
        at: u32,
        #[napi(ts_arg_type = "(end: number, bytes: number) => Buffer")] next_slab: NextSlab<'env>,
        low: i32,
        high: i32,
    ) -> Result<u32> {
        let mut read = Read::new(slab, at, next_slab);
        self.store
            .with_record_at(join(low, high), |record| read.push(record))
            .map_err(|error| store_failure(&error))?;
        read.finish([0; 4])
    }

    /// The offset of a queue that a time stands for.
    #[napi(catch_unwind)]
    pub fn offset_by_time(&self, topic: u32, queue_id: i32, timestamp_ms: f64, upper: bool) -> Result<BigInt> {
        let topics = self.topics.lock();
        let topic = known(&topics, topic)?;
        let boundary = if upper { Boundary::Upper } else { Boundary::Lower };
        #[expect(clippy::cast_possible_truncation, reason = "a time beyond i64 is as good as its end")]
        let timestamp = timestamp_ms as i64;
        let offset = self.store.offset_by_time(topic, queue_id, timestamp, boundary);
        Ok(offset.map_err(|error| store_failure(&error))?.into())
    }

    /// Offsets of one queue; null if there is no such queue.
    #[napi(catch_unwind)]
    pub fn offsets(&self, topic: u32, queue_id: i32) -> Result<Option<NativeStoredQueue>> {
        let found = self.store.find_queue(known(&self.topics.lock(), topic)?, queue_id);
        Ok(found.map_err(|error| store_failure(&error))?.map(|queue| self.stored_queue(&queue)))
    }

    /// All queues, by topic and number.
    #[napi(catch_unwind)]
    pub fn queues(&self) -> Vec<NativeStoredQueue> {
        self.store.queues().iter().map(|queue| self.stored_queue(queue)).collect()
    }

    /// The commit log's bounds.
    #[napi(catch_unwind)]
    pub fn positions(&self) -> NativeLogPositions {
        NativeLogPositions {
            min: self.store.min_physical_offset().into(),
            max: self.store.max_physical_offset().into(),
            flushed: self.store.flushed_physical_offset().into(),
        }
    }

    /// Resolves once an fdatasync covers everything below a position of the commit log: to true, or to false when that is not so
    /// in time.
    #[napi(catch_unwind, ts_return_type = "Promise<boolean>")]
    pub fn wait_flushed(&self, low: i32, high: i32, timeout_ms: u32) -> Promised<WaitFlushed> {
        let timeout = Duration::from_millis(u64::from(timeout_ms));
        promise(WaitFlushed { store: Arc::clone(&self.store), position: join(low, high), timeout })
    }

    /// Flushes everything and ends the store.
    #[napi(catch_unwind, ts_return_type = "Promise<void>")]
    pub fn close(&self) -> Promised<CloseStore> {
        promise(CloseStore { store: Arc::clone(&self.store) })
    }

    fn stored_queue(&self, queue: &QueueHandle) -> NativeStoredQueue {
        let (min_offset, max_offset) = self.store.offsets(queue);
        NativeStoredQueue {
            topic: queue.topic().to_string(),
            queue_id: queue.queue_id(),
            min_offset: min_offset.into(),
            max_offset: max_offset.into(),
        }
    }
}

fn known(topics: &Topics, topic: u32) -> Result<&str> {
    topics.name(topic).ok_or_else(|| Error::new(Status::InvalidArg, "unknown topic"))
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
        config.take_file_sizes_from_disk(&*fs).map_err(|error| store_failure(&error))?;
        #[expect(clippy::cast_possible_truncation, clippy::cast_sign_loss, reason = "checked in ts/store/options.ts")]
        {
            if let Some(bytes) = options.commit_log_file_bytes {
                config.commit_log_segment_bytes = bytes as u64;
            }
            if let Some(bytes) = options.consume_queue_file_bytes {
                config.consume_queue_segment_bytes = bytes as u64;
            }
        }
        let open = if options.read_only { MessageStore::open_read_only } else { MessageStore::open };
        let store = open(config, fs, clock).map_err(|error| store_failure(&error))?;
        let host = HostAddr { ip, port: options.port };
        Ok(NativeMessageStore { store, host, topics: Arc::default() })
    }

    fn resolve(&mut self, _: Env, output: NativeMessageStore) -> Result<NativeMessageStore> {
        Ok(output)
    }
}

pub struct WaitFlushed {
    store: Arc<MessageStore>,
    position: i64,
    timeout: Duration,
}

impl Task for WaitFlushed {
    type Output = bool;
    type JsValue = bool;

    fn compute(&mut self) -> Result<bool> {
        match self.store.wait_flushed(self.position, self.timeout) {
            Ok(()) => Ok(true),
            Err(FlushError::Timeout) => Ok(false),
            Err(error) => Err(failure(&error)),
        }
    }

    fn resolve(&mut self, _: Env, is_in_time: bool) -> Result<bool> {
        Ok(is_in_time)
    }
}

pub struct CloseStore {
    store: Arc<MessageStore>,
}

impl Task for CloseStore {
    type Output = ();
    type JsValue = ();

    fn compute(&mut self) -> Result<()> {
        self.store.close().map_err(|error| failure(&error))
    }

    fn resolve(&mut self, _: Env, (): ()) -> Result<()> {
        Ok(())
    }
}
