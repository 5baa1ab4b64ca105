//! Work on a stopped directory: locking it, and moving between two sites.

use std::error::Error;
use std::path::Path;
use std::sync::Arc;

use napi::bindgen_prelude::Buffer;
use napi::{Env, Result, Task};
use napi_derive::napi;
use rocketmq_broker::{rejoin, take_over, unreplicated_from};
use rocketmq_env::{Clocks, File, Fs, OsFs, SystemClock};

use crate::directory::NativeStorePaths;
use crate::failure::failure;
use crate::guard::{Promised, guard_finalizer, promise};

type Outcome = std::result::Result<Option<i64>, Box<dyn Error>>;
type Work = Box<dyn FnOnce(&Arc<dyn Fs>, &Clocks) -> Outcome + Send>;

pub struct Offline(Option<Work>);

fn offline(work: impl FnOnce(&Arc<dyn Fs>, &Clocks) -> Outcome + Send + 'static) -> Promised<Offline> {
    promise(Offline(Some(Box::new(work))))
}

impl Task for Offline {
    type Output = Option<i64>;
    type JsValue = Option<i64>;

    fn compute(&mut self) -> Result<Option<i64>> {
        let (fs, clocks): (Arc<dyn Fs>, _) = (Arc::new(OsFs), Clocks::same(Arc::new(SystemClock::new())));
        self.0.take().map_or(Ok(None), |work| work(&fs, &clocks)).map_err(|error| failure(&*error))
    }

    fn resolve(&mut self, _: Env, output: Option<i64>) -> Result<Option<i64>> {
        Ok(output)
    }
}

/// The lock of a file. It ends with the process at the latest.
#[napi(custom_finalize)]
pub struct NativeLock {
    file: Option<Arc<dyn File>>,
}

guard_finalizer!(NativeLock);

#[napi]
impl NativeLock {
    /// Unlocks the file.
    #[napi(catch_unwind)]
    pub fn release(&mut self) {
        self.file = None;
    }
}

/// Creates and locks a file; `null` if another process has it.
#[napi(catch_unwind)]
pub fn try_lock(path: String) -> Result<Option<NativeLock>> {
    Ok(OsFs.try_lock(Path::new(&path)).map_err(|error| failure(&error))?.map(|file| NativeLock { file: Some(file) }))
}

/// Makes the store of a stopped standby that of a single broker, and returns the store time of its last record.
#[napi(catch_unwind, ts_return_type = "Promise<number>")]
pub fn take_over_store(store: NativeStorePaths, controllers: Vec<String>) -> Promised<Offline> {
    offline(move |fs, clocks| take_over(store.config(&**fs)?, controllers, fs, clocks).map(Some))
}

/// The position from which the site with these take-overs lacks the log of a former replica; `null` if that has left its cluster.
#[napi(catch_unwind, ts_return_type = "Promise<number | null>")]
pub fn find_unreplicated(directory: String, take_overs: Vec<Buffer>) -> Promised<Offline> {
    let take_overs: Vec<_> = take_overs.iter().map(|bytes| bytes.to_vec()).collect();
    offline(move |fs, _| unreplicated_from(Path::new(&directory), &take_overs, fs))
}

/// Cuts the log of a stopped replica at `position`, and takes it out of its cluster.
#[napi(catch_unwind, ts_return_type = "Promise<unknown>")]
pub fn rejoin_store(store: NativeStorePaths, position: Option<i64>) -> Promised<Offline> {
    offline(move |fs, clocks| rejoin(store.config(&**fs)?, position, fs, clocks).map(|()| None))
}
