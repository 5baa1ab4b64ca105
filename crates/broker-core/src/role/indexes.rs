//! What deduplication and lite topics need of the log and of a master, and the repair of their indexes.

use rocketmq_store::StoreError;

use super::Runtime;
use crate::deduplication::Deduplication;
use crate::derived::{DerivedState, Presence};
use crate::error::Attempt;
use crate::lite::Lite;
use crate::persist::follower::Follower;
use crate::pipeline::writer::Writer;

impl Runtime {
    /// Whether [`restore_indexes`](Self::restore_indexes) has anything to check.
    pub fn has_index_files(&self) -> bool {
        self.core.writer.deduplication.has_index_files() || self.core.writer.lite.has_index_files()
    }

    /// Checks under a megabyte of each index, and restores the files in which that or a lookup has found damage. Blocks.
    pub fn restore_indexes(&self) -> Attempt {
        let (Writer { deduplication, lite, meta, stats, .. }, is_stopping) =
            (&*self.core.writer, || self.core.is_stopping());
        let report = |files, restored: Option<std::path::PathBuf>| {
            if let Some(file) = restored {
                stats
                    .health
                    .report_repair(files, format!("{} was damaged, and is restored from the log", file.display()));
            }
        };
        report("deduplication", deduplication.restore_index(meta, is_stopping)?);
        report("lite", lite.restore_index(is_stopping)?);
        Ok(())
    }
}

impl DerivedState for Deduplication {
    /// An id counts only while its record is there. A limit on space goes first, because a window may be long.
    fn needs_log_before(&self, writer: &Writer, position: i64) -> Result<bool, StoreError> {
        Ok(!writer.store.must_shrink_log()? && self.has_ids_before(&writer.meta, position)?)
    }

    /// Each id is in the log.
    fn pass_on(&self, _: &Writer) -> Attempt {
        Ok(())
    }

    fn follower(&self) -> Option<&dyn Follower> {
        Some(self)
    }
}

impl DerivedState for Lite {
    fn needs_log_before(&self, _: &Writer, position: i64) -> Result<bool, StoreError> {
        self.wake_follower();
        Ok(self.is_unsaved_before(position))
    }

    fn loss(&self, writer: &Writer, _: &str, _: Presence) -> Result<Option<&'static str>, StoreError> {
        let has_gap = self.is_unsaved_before(writer.store.min_physical_offset());
        Ok(has_gap.then_some("the groups of lite topics may get old messages again"))
    }

    fn pass_on(&self, writer: &Writer) -> Attempt {
        if self.serving_since().is_some() {
            self.serve(|state| writer.log_lite(state))??;
        }
        Ok(())
    }

    fn is_complete(&self, _: &Writer) -> Attempt<bool> {
        self.activate().map(|()| !self.needs_snapshot())
    }

    fn follower(&self) -> Option<&dyn Follower> {
        Some(self)
    }
}
