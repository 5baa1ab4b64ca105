//! The writes that must follow recovery before the first put: the recovered log, the queues, the checkpoint and the abort file.
//!
//! A full disk may refuse them. The store starts anyway, so that messages can be read and expired files deleted; it refuses puts
//! and writes nothing else until these writes succeed.

use std::path::PathBuf;
use std::sync::Arc;

use rocketmq_env::Fs;
use rocketmq_log::LogReader;

use crate::StoreError;
use crate::checkpoint::StoreCheckpoint;
use crate::deletion::DeletedTopics;
use crate::directory::write_abort;
use crate::history::History;
use crate::queues::Queues;
use crate::recover::Recovered;

/// What there is to write.
#[derive(Debug)]
pub(crate) struct PendingWrites {
    pub(crate) fs: Arc<dyn Fs>,
    pub(crate) root: PathBuf,
    pub(crate) deleted_topics: Arc<DeletedTopics>,
    pub(crate) history: Arc<History>,
    pub(crate) recovered: Recovered,
}

impl PendingWrites {
    /// Can be retried after a full disk. Any other failure needs a restart, because a failed sync may have lost data.
    pub(crate) fn write(
        &self,
        log: &LogReader,
        queues: &Queues,
        checkpoint: &StoreCheckpoint,
    ) -> Result<(), StoreError> {
        self.deleted_topics.cap(log.end() as i64)?;
        self.history.cutoffs.save()?;
        self.history.integrity.checksums.remove_leftovers()?;
        // Before the checkpoint moves past the damage that recovery has found.
        self.history.integrity.save_findings()?;
        // What recovery found or truncated may be only in the page cache. We record the flushed position, so there is
        // little to sync; Apache's broker does not.
        if let Some(flushed) = checkpoint.values().flushed_position {
            log.files().write_again((flushed.max(0) as u64).max(self.recovered.scanned_from), log.end())?;
        }
        log.files().sync(self.recovered.scanned_from, log.end())?;
        // Otherwise the start after another crash, which no longer reads the damage, would compute its checksums again.
        if self.history.integrity.findings.has_damaged_ranges() {
            self.history.integrity.checksums.save(log.start(), log.end())?;
        }
        queues.write_tails()?;
        queues.sync()?;
        let progress = self.recovered.progress;
        checkpoint.log_cut(log.end() as i64)?;
        checkpoint.log_flushed(progress.store_timestamp, log.end() as i64)?;
        checkpoint.queues_flushed(progress.store_timestamp, progress.physical_offset)?;
        checkpoint.sync()?;
        write_abort(&*self.fs, &self.root)
    }
}
