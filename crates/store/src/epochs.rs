//! `epochFileCheckpoint`: which master wrote which part of the commit log (`EpochFileCache`, `CheckpointFile`).

use std::io;
use std::path::Path;
use std::sync::Arc;

use parking_lot::Mutex;
use rocketmq_codec::message::body_crc;
use rocketmq_env::Fs;

use crate::StoreError;
use crate::config_file::ConfigFile;
use crate::directory::io_at;

/// Apache's master fails with more.
const MAX_EPOCHS: usize = 900;

/// The term of one master. It ends where the next one starts, which may be at its own start.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct Epoch {
    /// Its number, from 1.
    pub number: i32,
    /// The end of the commit log when it began.
    pub start: i64,
}

/// The epochs of a store, oldest first.
#[derive(Debug)]
pub struct EpochFile {
    file: ConfigFile,
    epochs: Mutex<Vec<Epoch>>,
}

impl EpochFile {
    /// Reads the file under `root`, if there is one.
    pub fn load(fs: Arc<dyn Fs>, root: &Path) -> Result<Self, StoreError> {
        let file = ConfigFile::new(fs, root.join("epochFileCheckpoint"));
        let loaded = file.load(|bytes| decode(bytes).ok_or(io::Error::from(io::ErrorKind::InvalidData)));
        let epochs = loaded.map_err(io_at("read", file.path()))?.map(|loaded| loaded.value).unwrap_or_default();
        Ok(Self { file, epochs: Mutex::new(epochs) })
    }

    /// The epochs of a log that ends at `log_end`. The file may have later ones, because it is written before their bytes.
    pub fn up_to(&self, log_end: i64) -> Vec<Epoch> {
        self.epochs.lock().iter().copied().take_while(|epoch| epoch.start <= log_end).collect()
    }

    /// Durably replaces the epochs if they differ. Must not be called concurrently.
    pub fn replace(&self, epochs: &[Epoch]) -> Result<(), StoreError> {
        let epochs = &epochs[epochs.len().saturating_sub(MAX_EPOCHS)..];
        if *self.epochs.lock() != epochs {
            let lines = lines(epochs);
            let text = format!("{}\n{}\n{lines}", epochs.len(), body_crc(lines.as_bytes()));
            self.file.persist(text.as_bytes()).map_err(io_at("write", self.file.path()))?;
            *self.epochs.lock() = epochs.to_vec();
        }
        Ok(())
    }
}

/// The epochs of a log that ends at `log_end`, once its broker is the master of epoch `number`. Apache's controller lets a
/// restarted master continue its epoch.
pub fn begin_epoch(mut epochs: Vec<Epoch>, number: i32, log_end: i64) -> Vec<Epoch> {
    debug_assert!(epochs.last().is_none_or(|last| last.number <= number && last.start <= log_end), "{epochs:?}");
    if epochs.last().is_none_or(|last| last.number < number) {
        epochs.push(Epoch { number, start: log_end });
    }
    epochs
}

/// End of the common history of two logs, each given by its epochs and its end; `None` if they share no epoch.
pub fn common_end(own: (&[Epoch], i64), other: (&[Epoch], i64)) -> Option<i64> {
    let end_in = |(epochs, log_end): (&[Epoch], i64), epoch: &Epoch| {
        let index = epochs.iter().position(|known| known == epoch)?;
        Some(epochs.get(index + 1).map_or(log_end, |next| next.start))
    };
    own.0.iter().rev().find_map(|epoch| Some(end_in(other, epoch)?.min(end_in(own, epoch)?)))
}

fn lines(epochs: &[Epoch]) -> String {
    epochs.iter().map(|epoch| format!("{}-{}\n", epoch.number, epoch.start)).collect()
}

fn decode(bytes: &[u8]) -> Option<Vec<Epoch>> {
    let (count, rest) = str::from_utf8(bytes).ok()?.split_once('\n')?;
    let (crc, rest) = rest.split_once('\n')?;
    let epoch = |line: &str| {
        let (number, start) = line.split_once('-')?;
        Some(Epoch { number: number.parse().ok()?, start: start.parse().ok()? })
    };
    let epochs: Vec<_> = rest.lines().map(epoch).collect::<Option<_>>()?;
    let is_intact = [0, body_crc(rest.as_bytes())].contains(&crc.trim().parse().ok()?);
    (is_intact && count.trim().parse() == Ok(epochs.len())).then_some(epochs)
}
