//! The calls of an application's store that wait for the disk, and so run on the thread pool.

use std::sync::Arc;
use std::time::Duration;

use napi::{Env, Result, Task};
use napi_derive::napi;
use rocketmq_store::{Advance, Dropped, FlushError, MessageStore};

use crate::failure::{failure, store_failure};
use crate::store_open::Opened;

pub struct WaitFlushed {
    pub store: Arc<MessageStore>,
    pub position: i64,
    pub timeout: Duration,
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
    pub opened: Arc<Opened>,
}

impl Task for CloseStore {
    type Output = ();
    type JsValue = ();

    fn compute(&mut self) -> Result<()> {
        let closed = match &*self.opened {
            Opened::Writer(writer) => writer.close(),
            Opened::Reader(reader) => reader.store().close(),
        };
        closed.map_err(|error| failure(&error))
    }

    fn resolve(&mut self, _: Env, (): ()) -> Result<()> {
        Ok(())
    }
}

/// What a truncation has done.
#[napi(object)]
pub struct NativeTruncation {
    pub dropped_messages: i64,
    pub freed_bytes: i64,
}

pub struct Truncate {
    pub store: Arc<MessageStore>,
    pub topic: String,
    pub queue_id: i32,
    pub offset: i64,
}

impl Task for Truncate {
    type Output = Dropped;
    type JsValue = NativeTruncation;

    fn compute(&mut self) -> Result<Dropped> {
        self.store.drop_before(&self.topic, self.queue_id, self.offset).map_err(|error| store_failure(&error))
    }

    fn resolve(&mut self, _: Env, Dropped { messages, freed_bytes }: Dropped) -> Result<NativeTruncation> {
        Ok(NativeTruncation { dropped_messages: messages, freed_bytes: freed_bytes.cast_signed() })
    }
}

pub struct CatchUp {
    pub opened: Arc<Opened>,
}

impl Task for CatchUp {
    type Output = Option<Advance>;
    type JsValue = bool;

    fn compute(&mut self) -> Result<Option<Advance>> {
        let Opened::Reader(reader) = &*self.opened else { return Ok(None) };
        reader.prepare().map_err(|error| failure(&error))
    }

    /// This runs on the thread of the reads, so none of them sees a part of a batch.
    fn resolve(&mut self, _: Env, advance: Option<Advance>) -> Result<bool> {
        let (Opened::Reader(reader), Some(advance)) = (&*self.opened, advance) else { return Ok(false) };
        reader.advance(advance);
        Ok(true)
    }
}
