//! Objects that no manifest lists. Most are left over from interrupted work, but after a restore that missed a manifest they are the
//! only copy of their messages.

use std::collections::BTreeSet;

use rocketmq_log::LogReader;

use super::{Archive, Description, Findings, Listed, Name};
use crate::StoreError;
use crate::queues::Queues;

impl Archive {
    /// Takes those out of `names` whose records may be nowhere else: those that are intact and fit their queues into
    /// the catalog, the others into `findings`.
    pub(super) fn rescue(
        &self,
        names: &mut BTreeSet<Name>,
        log: &LogReader,
        queues: &Queues,
        findings: &mut Findings,
    ) -> Result<(), StoreError> {
        // Of two objects of a topic, the later one has replaced the other.
        for name in names.clone().into_iter().rev() {
            let Name::Object { log_file, number } = name else { continue };
            if (log.start()..log.end()).contains(&log_file.cast_unsigned()) {
                continue;
            }
            let description = self.folder.description(name)?.filter(|description| description.log_file == log_file);
            if description.as_ref().is_some_and(|it| self.catalog().object(&it.topic, log_file).is_some()) {
                continue;
            }
            names.remove(&name);
            match description.map(|description| self.open(Listed { number, description })).transpose()? {
                Some(object) if !self.fits(&object.description, queues)? => {
                    let listed = Listed { number, description: object.description.clone() };
                    findings.foreign.push((object.path.clone(), listed));
                }
                Some(object) if object.has_its_crc()? => {
                    // A process that was killed may have left it only in the page cache.
                    self.folder.sync_file(name)?;
                    self.backlog.lock().manifests.insert(log_file);
                    findings.rescued.push(object.description.clone());
                    self.catalog.write().insert(object);
                }
                _ => findings.damaged.push(self.folder.path(name)),
            }
        }
        Ok(())
    }

    /// Whether its queues have had its offsets, and have no other messages there.
    fn fits(&self, Description { topic, runs, .. }: &Description, queues: &Queues) -> Result<bool, StoreError> {
        for run in runs {
            let Some(queue) = queues.find(topic, run.queue_id) else { return Ok(false) };
            let next = self.catalog().find(topic, run.queue_id, run.first_offset, |_| true);
            if queue.max_offset() < run.end_offset()
                || next.is_some_and(|(_, listed)| listed.first_offset < run.end_offset())
                || queue
                    .unit_at(run.end_offset() - 1)?
                    .is_some_and(|unit| unit.physical_offset > run.last.physical_offset)
            {
                return Ok(false);
            }
        }
        Ok(true)
    }
}
