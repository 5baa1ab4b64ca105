//! Restoring and verifying a backup, whose files JavaScript reads.

use std::collections::BTreeMap;
use std::io::{self, BufRead, Cursor, Read};
use std::path::Path;
use std::sync::Arc;
use std::sync::mpsc::{Receiver, SyncSender, sync_channel};
use std::thread::{self, JoinHandle};

use napi::bindgen_prelude::Buffer;
use napi::{Env, Error, Result, Task};
use napi_derive::napi;
use rocketmq_broker::{check_state, restore, restored_settings};
use rocketmq_env::{Clocks, Fs, OsFs, SystemClock};

use crate::failure::failure;
use crate::guard::{Promised, guard_finalizer, promise};

/// The bytes of all writes, as one stream. It ends when the sender is dropped.
struct Written {
    writes: Receiver<Vec<u8>>,
    current: Cursor<Vec<u8>>,
}

impl BufRead for Written {
    fn fill_buf(&mut self) -> io::Result<&[u8]> {
        while self.current.fill_buf()?.is_empty() {
            let Ok(bytes) = self.writes.recv() else { break };
            self.current = Cursor::new(bytes);
        }
        self.current.fill_buf()
    }

    fn consume(&mut self, amount: usize) {
        self.current.consume(amount);
    }
}

impl Read for Written {
    fn read(&mut self, out: &mut [u8]) -> io::Result<usize> {
        self.fill_buf()?;
        self.current.read(out)
    }
}

/// A restore into an empty directory, which runs on a thread of its own.
#[napi(custom_finalize)]
pub struct NativeRestore {
    writes: Option<SyncSender<Vec<u8>>>,
    thread: Option<JoinHandle<Result<()>>>,
}

guard_finalizer!(NativeRestore);

#[napi]
impl NativeRestore {
    /// Begins it with the state of a broker's backup.
    #[napi(catch_unwind, constructor)]
    pub fn new(directory: String, state: Buffer) -> Result<Self> {
        let state = state.to_vec();
        let (sender, writes) = sync_channel(1);
        let run = move || {
            let fs: Arc<dyn Fs> = Arc::new(OsFs);
            let clocks = Clocks::same(Arc::new(SystemClock::new()));
            let mut messages = Written { writes, current: Cursor::default() };
            restore(Path::new(&directory), &state, &mut messages, &fs, &clocks).map_err(|error| failure(&*error))
        };
        let thread = thread::Builder::new().name("rmq-restore".into()).spawn(run).map_err(|error| failure(&error))?;
        Ok(Self { writes: Some(sender), thread: Some(thread) })
    }

    /// Passes the next bytes of the log and the archive. Resolves to false if the restore has failed; `finish` says why.
    #[napi(catch_unwind, ts_return_type = "Promise<boolean>")]
    pub fn write(&self, parts: Vec<Buffer>) -> Promised<Write> {
        let parts: Vec<&[u8]> = parts.iter().map(AsRef::as_ref).collect();
        promise(Write { writes: self.writes.clone(), bytes: parts.concat() })
    }

    /// Ends the input, and waits until the store is closed.
    #[napi(catch_unwind, ts_return_type = "Promise<void>")]
    pub fn finish(&mut self) -> Promised<Finish> {
        self.writes = None;
        promise(Finish(self.thread.take()))
    }
}

pub struct Write {
    writes: Option<SyncSender<Vec<u8>>>,
    bytes: Vec<u8>,
}

impl Task for Write {
    type Output = bool;
    type JsValue = bool;

    fn compute(&mut self) -> Result<bool> {
        let Some(writes) = self.writes.take() else { return Ok(false) };
        Ok(writes.send(std::mem::take(&mut self.bytes)).is_ok())
    }

    fn resolve(&mut self, _: Env, is_taken: bool) -> Result<bool> {
        Ok(is_taken)
    }
}

pub struct Finish(Option<JoinHandle<Result<()>>>);

impl Task for Finish {
    type Output = ();
    type JsValue = ();

    fn compute(&mut self) -> Result<()> {
        let thread = self.0.take().ok_or_else(|| Error::from_reason("the restore has ended already"))?;
        thread.join().map_err(|_printed| Error::from_reason("the restore has stopped after an internal error"))?
    }

    fn resolve(&mut self, _: Env, (): ()) -> Result<()> {
        Ok(())
    }
}

/// What `checkBackupRecords` has read.
#[napi(object)]
pub struct NativeCheckedRecords {
    pub bytes: i64,
    pub records: u32,
    /// How many of the records stand in for messages that were lost to damage.
    pub fillers: u32,
}

/// Checks the complete records at the start of `bytes`, which begin at `position` of a log.
#[napi(catch_unwind)]
pub fn check_backup_records(position: i64, bytes: &[u8]) -> Result<NativeCheckedRecords> {
    let checked = rocketmq_store::check_copy(position, bytes).map_err(|error| failure(&error))?;
    Ok(NativeCheckedRecords { bytes: checked.bytes as i64, records: checked.records, fillers: checked.fillers })
}

/// Reads the state of a broker's backup, as a restore does.
#[napi(catch_unwind)]
pub fn check_backup_state(state: &[u8]) -> Result<()> {
    check_state(state).map_err(|error| failure(&*error))
}

/// The defaults of the directory that is restored from the state of a broker's backup.
#[napi(catch_unwind)]
pub fn read_restored_settings(state: &[u8]) -> Result<BTreeMap<String, String>> {
    restored_settings(state).map_err(|error| failure(&*error))
}

/// The CRC-32 of the bytes that gave `crc`, followed by `bytes`. That of no bytes is 0.
#[napi(catch_unwind)]
pub fn continue_crc32(crc: u32, bytes: &[u8]) -> u32 {
    let mut hasher = crc32fast::Hasher::new_with_initial(crc);
    hasher.update(bytes);
    hasher.finalize()
}

/// Decrypts the secrets that a broker has sent for a backup; `null` if this is not the password of the request.
#[napi(catch_unwind)]
pub fn unseal_users(password: String, sealed: Buffer) -> Option<String> {
    rocketmq_auth::unseal(&password, &sealed)
}
