//! Copying the archive between replicas, object by object.

use std::ops::Range;
use std::sync::Arc;

use serde::{Deserialize, Serialize};

use super::MessageStore;
use crate::StoreError;
use crate::archive::{Description, Draft, Object};

/// Names an object of one replica's archive.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
#[cfg_attr(feature = "typescript", derive(ts_rs::TS))]
pub struct ObjectName {
    /// Whose records it has.
    pub topic: String,
    /// Start of the log file that they come from.
    pub log_file: i64,
    number: u64,
    /// The commit log offsets of its first and its last record.
    first: i64,
    last: i64,
}

/// An object that is being copied into this store. Dropping it before [`finish`](Self::finish) discards it.
#[derive(Debug)]
pub struct IncomingObject<'s> {
    store: &'s MessageStore,
    /// `None` once it is finished.
    draft: Option<Draft>,
    description: Description,
    crc: crc32fast::Hasher,
}

impl MessageStore {
    /// The objects from the log files that start in a range, oldest first. It stops after the log file with which they reach
    /// `enough`.
    pub fn archived_objects(&self, log_files: Range<i64>, enough: usize) -> Vec<ObjectName> {
        let mut names = Vec::new();
        for (_, objects) in self.history.archive.catalog().log_files(log_files) {
            names.extend(objects.iter().map(|object| ObjectName {
                topic: object.description.topic.clone(),
                log_file: object.description.log_file,
                number: object.number,
                first: object.description.first_physical_offset(),
                last: object.description.last_physical_offset(),
            }));
            if names.len() >= enough {
                break;
            }
        }
        names
    }

    fn object(&self, name: &ObjectName) -> Option<Arc<Object>> {
        let catalog = self.history.archive.catalog();
        catalog.object(&name.topic, name.log_file).filter(|object| object.number == name.number).cloned()
    }

    /// What another replica needs to [receive](Self::receive_object) an object; `None` if it is gone.
    pub fn describe_object(&self, name: &ObjectName) -> Option<Description> {
        self.object(name).map(|object| object.description.clone())
    }

    /// At most `max_bytes` of an object from `position` on; none if it is gone.
    pub fn read_object(&self, name: &ObjectName, position: u64, max_bytes: usize) -> Result<Vec<u8>, StoreError> {
        self.while_open(|| {
            let mut bytes = Vec::new();
            if let Some(object) = self.object(name) {
                let len = object.description.bytes.saturating_sub(position).min(max_bytes as u64);
                object.read(position, len as usize, &mut bytes)?;
            }
            Ok(bytes)
        })
    }

    /// Whether another replica's object has readable messages that neither this archive nor this log has.
    pub fn lacks_object(&self, name: &ObjectName) -> bool {
        let cutoff = self.history.cutoffs.of(&name.topic);
        let own = self.history.archive.catalog().object(&name.topic, name.log_file).cloned();
        name.last < self.min_physical_offset()
            && name.last >= cutoff
            && !self.is_deleted(&name.topic, name.last)
            && own.is_none_or(|own| own.description.first_physical_offset() > name.first.max(cutoff))
    }

    /// Begins the copy of another replica's object.
    pub fn receive_object(&self, description: Description) -> Result<IncomingObject<'_>, StoreError> {
        let draft = self.change_history(|history| history.archive.create(description.log_file))?;
        Ok(IncomingObject { store: self, draft: Some(draft), description, crc: crc32fast::Hasher::new() })
    }

    /// Whether the disk is so full that retention would remove objects to make room.
    pub fn lacks_space(&self) -> Result<bool, StoreError> {
        Ok(self.background.lacks_space(&self.disk_usage()?))
    }

    /// Whether an object may be received. A disk that retention is clearing takes it as long as half of the reserve is
    /// left: that of a replica is often as full as its master's, and retention knows better what should go.
    pub fn has_room_for_objects(&self) -> Result<bool, StoreError> {
        let usage = self.disk_usage()?;
        let min_free_bytes = self.background.retention.read().min_free_bytes.unwrap_or(0);
        let has_reserve = usage.available_bytes >= min_free_bytes / 2 && self.background.disk.has_half_reserve(&usage);
        Ok(has_reserve || !self.background.lacks_space(&usage))
    }

    /// Whether the archive may lack objects from before the start of this log, as when that began as a copy of the later part of another.
    pub fn is_archive_incomplete(&self) -> bool {
        self.history.archive.is_incomplete()
    }

    /// Durably records whether it does.
    pub fn set_archive_incomplete(&self, is_incomplete: bool) -> Result<(), StoreError> {
        self.change_history(|history| history.archive.set_incomplete(is_incomplete))
    }
}

impl IncomingObject<'_> {
    /// Whose records it has.
    pub fn topic(&self) -> &str {
        &self.description.topic
    }

    /// How many bytes it has when it is complete.
    pub fn size(&self) -> u64 {
        self.description.bytes
    }

    /// The position of the next bytes; `None` when it has all.
    pub fn next_position(&self) -> Option<u64> {
        self.draft.as_ref().map(Draft::len).filter(|len| *len < self.description.bytes)
    }

    /// Appends the next bytes.
    pub fn append(&mut self, bytes: &[u8]) -> Result<(), StoreError> {
        self.crc.update(bytes);
        self.draft.as_mut().map_or(Ok(()), |draft| draft.append(bytes))
    }

    /// Whether its bytes are all there, and are those that were first written.
    pub fn is_intact(&self) -> bool {
        self.crc.clone().finalize() == self.description.crc
    }

    /// Durably adds the object to the archive, in place of one from the same topic and log file. A damaged object
    /// is taken as it is, for the sake of its other messages, and counts as [damage](MessageStore::damage) here too.
    pub fn finish(mut self) -> Result<(), StoreError> {
        let (topic, log_file, is_intact) =
            (self.description.topic.clone(), self.description.log_file, self.is_intact());
        let Some(draft) = &mut self.draft else { return Ok(()) };
        let listed = draft.finish(std::mem::take(&mut self.description))?;
        self.store.change_history(|history| {
            self.draft = None;
            history.install(listed)
        })?;
        self.store.note_object(&topic, log_file, is_intact);
        Ok(())
    }
}

impl Drop for IncomingObject<'_> {
    fn drop(&mut self) {
        self.draft.iter().for_each(|draft| self.store.history.archive.discard_draft(draft));
    }
}
