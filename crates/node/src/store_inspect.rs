//! Work on a stopped store: verifying it, making its queues anew, and writing the files of lite topics for Apache's broker.

use std::sync::Arc;

use napi::bindgen_prelude::Function;
use napi::threadsafe_function::{ThreadsafeFunction, ThreadsafeFunctionCallMode};
use napi::{Env, Result, Status, Task};
use napi_derive::napi;
use rocketmq_broker::{export_lite_topics, rebuild, verify};
use rocketmq_env::{Clock, Fs, OsFs, SystemClock};
use rocketmq_store::VerifyReport;

use crate::directory::NativeStorePaths;
use crate::failure::failure;
use crate::guard::{Promised, promise};

/// Something wrong at a place of a file.
#[napi(object)]
pub struct NativeFault {
    pub file: String,
    pub offset: f64,
    pub what: String,
}

/// What was found.
#[napi(object)]
pub struct NativeVerifyReport {
    pub was_clean: bool,
    pub records: f64,
    pub log_bytes: f64,
    pub archived_records: f64,
    pub queues: f64,
    pub units: f64,
    pub index_items: f64,
    pub unindexed: f64,
    pub unfinished: f64,
    pub fault_count: f64,
    pub faults: Vec<NativeFault>,
    pub strays: Vec<String>,
    pub warnings: Vec<String>,
}

type Progress = ThreadsafeFunction<Vec<f64>, (), Vec<f64>, Status, false, true>;

pub struct Inspect {
    store: NativeStorePaths,
    is_rebuild: bool,
    progress: Progress,
}

fn inspect(
    store: NativeStorePaths,
    is_rebuild: bool,
    on_progress: &Function<'_, Vec<f64>, ()>,
) -> Result<Promised<Inspect>> {
    let progress = on_progress.build_threadsafe_function::<Vec<f64>>().weak::<true>().build()?;
    Ok(promise(Inspect { store, is_rebuild, progress }))
}

/// Checks a stopped store; `on_progress` receives the processed and total bytes.
#[napi(catch_unwind, ts_return_type = "Promise<NativeVerifyReport>")]
pub fn verify_store(store: NativeStorePaths, on_progress: Function<'_, Vec<f64>, ()>) -> Result<Promised<Inspect>> {
    inspect(store, false, &on_progress)
}

/// Rebuilds the queues of a stopped store.
#[napi(catch_unwind, ts_return_type = "Promise<NativeVerifyReport>")]
pub fn rebuild_store(store: NativeStorePaths, on_progress: Function<'_, Vec<f64>, ()>) -> Result<Promised<Inspect>> {
    inspect(store, true, &on_progress)
}

#[expect(clippy::cast_precision_loss, reason = "counts and positions are exact in a double up to 2^53")]
impl Task for Inspect {
    type Output = VerifyReport;
    type JsValue = NativeVerifyReport;

    fn compute(&mut self) -> Result<VerifyReport> {
        let (fs, clock): (Arc<dyn Fs>, Arc<dyn Clock>) = (Arc::new(OsFs), Arc::new(SystemClock::new()));
        let config = self.store.config(&*fs).map_err(|error| failure(&error))?;
        let on_progress = |done: u64, total: u64| {
            self.progress.call(vec![done as f64, total as f64], ThreadsafeFunctionCallMode::NonBlocking);
        };
        let report = if self.is_rebuild {
            rebuild(&config, &fs, &clock, on_progress)
        } else {
            verify(&config, &fs, on_progress)
        };
        report.map_err(|error| failure(&error))
    }

    fn resolve(&mut self, _: Env, report: VerifyReport) -> Result<NativeVerifyReport> {
        let faults = report.faults.into_iter().map(|fault| NativeFault {
            file: fault.file.display().to_string(),
            offset: fault.offset as f64,
            what: fault.what,
        });
        Ok(NativeVerifyReport {
            was_clean: report.was_clean,
            records: report.records as f64,
            log_bytes: report.log_bytes as f64,
            archived_records: report.archived_records as f64,
            queues: report.queues as f64,
            units: report.units as f64,
            index_items: report.index_items as f64,
            unindexed: report.unindexed as f64,
            unfinished: report.unfinished as f64,
            fault_count: report.fault_count as f64,
            faults: faults.collect(),
            warnings: report.warnings,
            strays: report.strays.iter().map(|path| path.display().to_string()).collect(),
        })
    }
}

pub struct ExportLite {
    store: NativeStorePaths,
    progress: Progress,
}

/// Writes the files that Apache's broker needs for the lite topics of a stopped store, and returns how many lite topics those are.
#[napi(catch_unwind, ts_return_type = "Promise<number>")]
pub fn write_lite_queues(
    store: NativeStorePaths,
    on_progress: Function<'_, Vec<f64>, ()>,
) -> Result<Promised<ExportLite>> {
    let progress = on_progress.build_threadsafe_function::<Vec<f64>>().weak::<true>().build()?;
    Ok(promise(ExportLite { store, progress }))
}

#[expect(clippy::cast_precision_loss, reason = "counts and positions are exact in a double up to 2^53")]
impl Task for ExportLite {
    type Output = usize;
    type JsValue = f64;

    fn compute(&mut self) -> Result<usize> {
        let (fs, clock): (Arc<dyn Fs>, Arc<dyn Clock>) = (Arc::new(OsFs), Arc::new(SystemClock::new()));
        let config = self.store.config(&*fs).map_err(|error| failure(&error))?;
        let on_progress = |done: u64, total: u64| {
            self.progress.call(vec![done as f64, total as f64], ThreadsafeFunctionCallMode::NonBlocking);
        };
        export_lite_topics(config, &fs, &clock, on_progress).map_err(|error| failure(&*error))
    }

    fn resolve(&mut self, _: Env, count: usize) -> Result<f64> {
        Ok(count as f64)
    }
}
