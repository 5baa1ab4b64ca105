//! Syncs the files of many logs with one flush of the drive's cache. On macOS each sync is such a flush, and takes
//! milliseconds.

use std::io;
use std::sync::Arc;

use rocketmq_env::DriveId;

use crate::{LogError, Segment, Segments, sync_failed};

/// Ranges of logs that are durable after [`finish`](SyncBatch::finish).
#[derive(Debug, Default)]
#[must_use]
pub struct SyncBatch {
    sent: Vec<(DriveId, Arc<Segment>)>,
}

impl SyncBatch {
    /// Adds a range, as for [`Segments::sync`]. Where syncs cannot share a flush, it is synced now.
    pub fn add(&mut self, files: &Segments, from: u64, to: u64) -> Result<(), LogError> {
        files.for_each_between(from, to, |segment| match segment.send_to_drive(&*files.fs)? {
            Some(drive) => {
                self.sent.push((drive, Arc::clone(segment)));
                Ok(())
            }
            None => files.sync_part(segment, from, to),
        })
    }

    /// Makes all ranges durable.
    pub fn finish(self) -> Result<(), LogError> {
        let mut flushed = Vec::new();
        for (drive, segment) in &self.sent {
            if !flushed.contains(drive) {
                match segment.flush_drive() {
                    Ok(()) => flushed.push(*drive),
                    // It was removed meanwhile. The next file on that drive takes its place.
                    Err(error) if error.kind() == io::ErrorKind::NotFound => continue,
                    Err(error) => return Err(sync_failed(segment.path())(error)),
                }
            }
            segment.set_entry_synced();
        }
        Ok(())
    }
}
