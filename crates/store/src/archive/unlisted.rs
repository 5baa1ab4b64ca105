//! Objects that no manifest lists. Most are left over from interrupted work, but after a restore that missed a manifest they are the
//! only copy of their messages.

use std::collections::BTreeSet;

use rocketmq_log::LogReader;

use super::{Archive, Findings, Listed, Name};
use crate::StoreError;

impl Archive {
    /// Takes those out of `names` whose records may be nowhere else: the intact ones into the catalog, the others into `findings`.
    pub(super) fn rescue(
        &self,
        names: &mut BTreeSet<Name>,
        log: &LogReader,
        findings: &mut Findings,
    ) -> Result<(), StoreError> {
        // Of two objects of a topic, the later one has replaced the other.
        for name in names.clone().into_iter().rev() {
            let Name::Object { log_file, number } = name else { continue };
            if (log.files().first_offset().unwrap_or(0)..log.end()).contains(&log_file.cast_unsigned()) {
                continue;
            }
            let description = self.folder.description(name)?.filter(|description| description.log_file == log_file);
            if description.as_ref().is_some_and(|it| self.catalog().object(&it.topic, log_file).is_some()) {
                continue;
            }
            names.remove(&name);
            match description.map(|description| self.open(Listed { number, description })).transpose()? {
                Some(object) if object.has_its_crc()? => {
                    // A process that was killed may have left it only in the page cache.
                    self.folder.sync_file(name)?;
                    self.backlog.lock().manifests.insert(log_file);
                    findings.rescued.push(object.description.clone());
                    self.catalog.write().insert(object);
                }
                _ => findings.strays.push(self.folder.path(name)),
            }
        }
        Ok(())
    }
}
