//! The process's log: `tracing` events as lines for JavaScript to print, so that no event loop of a server waits for a terminal.

use std::io;
use std::sync::Arc;

use napi::bindgen_prelude::Function;
use napi::threadsafe_function::{ThreadsafeFunction, ThreadsafeFunctionCallMode};
use napi::{Result, Status};
use napi_derive::napi;
use tracing_subscriber::filter::{LevelFilter, Targets};
use tracing_subscriber::prelude::*;

use crate::failure::failure;

/// Further lines are lost while so many wait for JavaScript.
const MAX_QUEUED_LINES: usize = 65_536;

struct Lines(ThreadsafeFunction<String, (), String, Status, false, true, MAX_QUEUED_LINES>);

/// The formatter writes each event with one call.
impl io::Write for &Lines {
    fn write(&mut self, line: &[u8]) -> io::Result<usize> {
        self.0.call(String::from_utf8_lossy(line).trim_end().to_owned(), ThreadsafeFunctionCallMode::NonBlocking);
        Ok(line.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

/// Passes what the servers of this process log at `level` or above to `on_line`, as JSON objects. Can be called once.
#[napi(catch_unwind)]
pub fn start_logging(level: String, on_line: Function<'_, String, ()>) -> Result<()> {
    let level: LevelFilter = level.parse().map_err(|error| failure(&error))?;
    let lines = on_line.build_threadsafe_function().weak::<true>().max_queue_size::<MAX_QUEUED_LINES>().build()?;
    let format = tracing_subscriber::fmt::layer().json().flatten_event(true).without_time().with_target(false);
    tracing_subscriber::registry()
        .with(Targets::new().with_target("rocketmq", level))
        .with(format.with_writer(Arc::new(Lines(lines))))
        .try_init()
        .map_err(|error| failure(&error))
}
