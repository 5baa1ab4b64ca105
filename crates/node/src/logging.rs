//! The process's log: `tracing` events as lines for JavaScript to print, so that no event loop of a server waits for a terminal.

use std::io;
use std::sync::Arc;

use napi::bindgen_prelude::Function;
use napi::threadsafe_function::{ThreadsafeFunction, ThreadsafeFunctionCallMode};
use napi::{Result, Status};
use napi_derive::napi;
use rocketmq_codec::with_excerpts;
use serde_json::{Map, Value};
use tracing_subscriber::filter::{LevelFilter, Targets};
use tracing_subscriber::prelude::*;

use crate::failure::failure;

/// Further lines are lost while so many wait for JavaScript.
const MAX_QUEUED_LINES: usize = 65_536;

struct Lines(ThreadsafeFunction<String, (), String, Status, false, true, MAX_QUEUED_LINES>);

/// The formatter writes each event with one call.
impl io::Write for &Lines {
    fn write(&mut self, line: &[u8]) -> io::Result<usize> {
        self.0.call(shortened(String::from_utf8_lossy(line).trim_end()), ThreadsafeFunctionCallMode::NonBlocking);
        Ok(line.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

/// The line with only the beginning of each large input in its fields.
fn shortened(line: &str) -> String {
    /// A line up to this size is passed on without being parsed.
    const SHORT_LINE_BYTES: usize = 1_024;
    if line.len() <= SHORT_LINE_BYTES {
        return line.to_owned();
    }
    let Ok(mut fields) = serde_json::from_str::<Map<String, Value>>(line) else { return line.to_owned() };
    for value in fields.values_mut() {
        if let Value::String(text) = value {
            *text = with_excerpts(std::mem::take(text));
        }
    }
    Value::Object(fields).to_string()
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
