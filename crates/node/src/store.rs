//! The message store as JavaScript drives it, without a broker: puts and gets cross once a call.

use std::cell::RefCell;
use std::sync::Arc;
use std::time::Duration;

use napi::bindgen_prelude::{BigInt, BufferSlice, Function};
use napi::{Env, Error, Result, Status};
use napi_derive::napi;
use parking_lot::Mutex;
use rocketmq_store::{Boundary, HostAddr, MessageStore, PutBatch, QueueHandle, StoreError, TagFilter};

use crate::failure::store_failure;
use crate::guard::{Promised, bound, guard_finalizer, promise};
use crate::store_open::Opened;
use crate::store_put::{push_all, write_outcomes};
use crate::store_read::{NextSlab, Read, look_up, summary_of};
use crate::store_tasks::{CatchUp, CloseStore, Truncate, WaitFlushed};
use crate::store_topics::Topics;

/// No such topic.
const NONE: u32 = u32::MAX;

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
    opened: Arc<Opened>,
    host: HostAddr,
    topics: Arc<Mutex<Topics>>,
}

guard_finalizer!(NativeMessageStore);

fn join(low: i32, high: i32) -> i64 {
    (i64::from(high) << 32) | i64::from(low.cast_unsigned())
}

#[napi]
impl NativeMessageStore {
    /// Gives a topic a number for puts and reads.
    #[napi(catch_unwind)]
    pub fn topic(&self, topic: String) -> u32 {
        self.topics.lock().add(&topic)
    }

    /// The same for a topic that has this queue; 2^32 - 1 if there is no such queue.
    #[napi(catch_unwind)]
    pub fn find_topic(&self, topic: String, queue_id: i32) -> Result<u32> {
        let found = self.opened.store().find_queue(&topic, queue_id).map_err(|error| store_failure(&error))?;
        Ok(found.map_or(NONE, |_there| self.topics.lock().add(&topic)))
    }

    /// A function that stores the messages in the first `used` bytes, all or none, and overwrites them with offsets. If
    /// their queue does not end at `expectedOffset`, it stores none and returns where the queue ends.
    #[napi(catch_unwind, ts_return_type = "(messages: Buffer, used: number, expectedOffset?: number) => number | null")]
    pub fn bind_put<'env>(&self, env: &'env Env) -> Result<Function<'env, (), Option<i64>>> {
        let state = (Arc::clone(&self.opened), self.host, Arc::clone(&self.topics), RefCell::new(PutBatch::new()));
        bound(env, "put", state, |(opened, host, topics, batch), call| {
            let (mut messages, used): (BufferSlice<'_>, u32) = (call.get(0)?, call.get(1)?);
            let writer = opened.writer()?;
            let batch = &mut *batch.borrow_mut();
            batch.clear();
            if call.length() > 2 {
                batch.expect_offset(call.get(2)?);
            }
            let bytes =
                messages.get(..used as usize).ok_or_else(|| Error::new(Status::InvalidArg, "used is too large"))?;
            push_all(batch, writer, &mut topics.lock(), *host, bytes)?;
            match writer.store().put(batch) {
                Ok(ticket) => write_outcomes(batch, ticket, &mut messages).map(|()| None),
                Err(StoreError::UnexpectedOffset { actual, .. }) => Ok(Some(actual)),
                Err(error) => Err(store_failure(&error)),
            }
        })
    }

    /// A function that reads messages of a queue into slabs, from `at` on. It returns where they end in the last slab.
    #[napi(
        catch_unwind,
        ts_return_type = "(slab: Buffer, at: number, nextSlab: (end: number, bytes: number) => Buffer, topic: number, queueId: number, offsetLow: number, offsetHigh: number, maxCount: number, maxBytes: number, tags: readonly string[] | undefined) => number"
    )]
    pub fn bind_get<'env>(&self, env: &'env Env) -> Result<Function<'env, (), u32>> {
        bound(env, "get", (Arc::clone(&self.opened), Arc::clone(&self.topics)), |(opened, topics), call| {
            let store = opened.store();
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
        ts_return_type = "(slab: Buffer, at: number, nextSlab: (end: number, bytes: number) => Buffer, request: Buffer, tags?: readonly string[]) => number"
    )]
    pub fn bind_query<'env>(&self, env: &'env Env) -> Result<Function<'env, (), u32>> {
        bound(env, "query", Arc::clone(&self.opened), |opened, call| {
            let tags = if call.length() > 4 { Some(TagFilter::exact(&call.get::<Vec<String>>(4)?)) } else { None };
            let read = Read::new(call.get(0)?, call.get(1)?, call.get(2)?);
            look_up(&opened.store(), &call.get::<BufferSlice<'_>>(3)?, tags.as_ref(), read)
        })
    }

    /// Reads records of the commit log from a position on, in the same way, except those that were dropped. The summary
    /// has only the next position.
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
        let store = self.opened.store();
        let found = store.each_record_from(join(low, high), max_count, max_bytes, |record| {
            if store.is_dropped(record) {
                return;
            }
            if read.has_enough(max_bytes) {
                first_left.get_or_insert(record.physical_offset());
            } else {
                read.push(record);
            }
        });
        let found = found.map_err(|error| store_failure(&error))?;
        let next = first_left.unwrap_or(found.next_physical_offset);
        read.finish([0, next, 0, 0])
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
        let store = self.opened.store();
        let found = store.with_record_at(join(low, high), |record| {
            if !store.is_dropped(record) {
                read.push(record);
            }
        });
        found.map_err(|error| store_failure(&error))?;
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
        let offset = self.opened.store().offset_by_time(topic, queue_id, timestamp, boundary);
        Ok(offset.map_err(|error| store_failure(&error))?.into())
    }

    /// The position in the commit log that a time stands for.
    #[napi(catch_unwind)]
    pub fn position_by_time(&self, timestamp_ms: i64) -> Result<BigInt> {
        Ok(self.opened.store().position_by_time(timestamp_ms).map_err(|error| store_failure(&error))?.into())
    }

    /// Offsets of one queue; null if there is no such queue.
    #[napi(catch_unwind)]
    pub fn offsets(&self, topic: u32, queue_id: i32) -> Result<Option<NativeStoredQueue>> {
        let store = self.opened.store();
        let found = store.find_queue(known(&self.topics.lock(), topic)?, queue_id);
        Ok(found.map_err(|error| store_failure(&error))?.map(|queue| stored_queue(&store, &queue)))
    }

    /// Where the commit log ended when a broker last deleted a topic; null if none has.
    #[napi(catch_unwind)]
    pub fn deleted_at(&self, topic: String) -> Option<i64> {
        self.opened.store().deleted_at(&topic)
    }

    /// All queues, by topic and number.
    #[napi(catch_unwind)]
    pub fn queues(&self) -> Vec<NativeStoredQueue> {
        let store = self.opened.store();
        store.queues().iter().map(|queue| stored_queue(&store, queue)).collect()
    }

    /// The commit log's bounds.
    #[napi(catch_unwind)]
    pub fn positions(&self) -> NativeLogPositions {
        let store = self.opened.store();
        let max = store.max_physical_offset();
        let flushed = if self.opened.writer().is_ok() { store.flushed_physical_offset() } else { max };
        NativeLogPositions { min: store.min_physical_offset().into(), max: max.into(), flushed: flushed.into() }
    }

    /// Drops the messages of a queue before an offset, and deletes the files that are no longer needed.
    #[napi(catch_unwind, ts_return_type = "Promise<NativeTruncation>")]
    pub fn truncate(&self, topic: String, queue_id: i32, offset: i64) -> Promised<Truncate> {
        promise(Truncate { store: self.opened.store(), topic, queue_id, offset })
    }

    /// Lets a read-only store see what its writer has flushed, and resolves to whether there was anything. Only one
    /// call may be in flight.
    #[napi(catch_unwind, ts_return_type = "Promise<boolean>")]
    pub fn catch_up(&self) -> Promised<CatchUp> {
        promise(CatchUp { opened: Arc::clone(&self.opened) })
    }

    /// Resolves once an fdatasync covers everything below a position of the commit log: to true, or to false when that is not so
    /// in time.
    #[napi(catch_unwind, ts_return_type = "Promise<boolean>")]
    pub fn wait_flushed(&self, low: i32, high: i32, timeout_ms: u32) -> Promised<WaitFlushed> {
        let timeout = Duration::from_millis(u64::from(timeout_ms));
        promise(WaitFlushed { store: self.opened.store(), position: join(low, high), timeout })
    }

    /// Flushes everything and ends the store.
    #[napi(catch_unwind, ts_return_type = "Promise<void>")]
    pub fn close(&self) -> Promised<CloseStore> {
        promise(CloseStore { opened: Arc::clone(&self.opened) })
    }
}

impl NativeMessageStore {
    pub(crate) fn new(opened: Opened, host: HostAddr) -> Self {
        Self { opened: Arc::new(opened), host, topics: Arc::default() }
    }
}

fn stored_queue(store: &MessageStore, queue: &QueueHandle) -> NativeStoredQueue {
    let (min_offset, max_offset) = store.offsets(queue);
    NativeStoredQueue {
        topic: queue.topic().to_string(),
        queue_id: queue.queue_id(),
        min_offset: min_offset.into(),
        max_offset: max_offset.into(),
    }
}

fn known(topics: &Topics, topic: u32) -> Result<&str> {
    topics.name(topic).ok_or_else(|| Error::new(Status::InvalidArg, "unknown topic"))
}
