//! The formats in a backup that JavaScript needs to pick out the messages of one topic.

use napi::Result;
use napi_derive::napi;
use rocketmq_broker::BackedUpTopic;
use rocketmq_store::{ListedRecord, ObjectDescription, RunLayout, listed_records};

use crate::failure::failure;
use crate::guard::guard_finalizer;

/// A topic of one broker's backup.
#[napi(custom_finalize)]
pub struct NativeBackedUpTopic {
    topic: BackedUpTopic,
}

guard_finalizer!(NativeBackedUpTopic);

#[napi]
impl NativeBackedUpTopic {
    /// Its settings, in the JSON of a broker's response.
    #[napi(catch_unwind)]
    pub fn config(&self) -> Result<String> {
        serde_json::to_string(&self.topic.config).map_err(|error| failure(&error))
    }

    /// Whether it had a queue mapping.
    #[napi(catch_unwind)]
    pub fn is_static(&self) -> bool {
        self.topic.is_static
    }

    /// The records before this log position belong to a deleted topic of the same name.
    #[napi(catch_unwind)]
    pub fn deleted_to(&self) -> i64 {
        self.topic.deleted_to
    }

    /// Its messages before this position have expired or were purged.
    #[napi(catch_unwind)]
    pub fn cutoff(&self) -> i64 {
        self.topic.cutoff
    }

    /// Its delayed messages before this position were purged.
    #[napi(catch_unwind)]
    pub fn delayed_cutoff(&self) -> i64 {
        self.topic.delayed_cutoff
    }

    /// Whether the lite topic of the record at a log position has expired since that was stored.
    #[napi(catch_unwind)]
    pub fn has_lite_expired(&self, name: String, position: i64) -> bool {
        self.topic.has_lite_expired(&name, position)
    }
}

/// Reads a topic from the state of a broker's backup; `null` if the broker had none of this name.
#[napi(catch_unwind)]
pub fn find_backed_up_topic(state: &[u8], topic: String) -> Result<Option<NativeBackedUpTopic>> {
    let found = BackedUpTopic::find(state, &topic).map_err(|error| failure(&*error))?;
    Ok(found.map(|topic| NativeBackedUpTopic { topic }))
}

/// Positions in an object of the archive: records from `start`, and their entries from `entriesAt` up to `end`.
#[napi(object)]
pub struct NativeObjectRun {
    pub start: i64,
    pub entries_at: i64,
    pub end: i64,
    pub count: u32,
}

/// What an object of the archive holds, and where.
#[napi(object)]
pub struct NativeObjectLayout {
    pub topic: String,
    /// The start of the log file that its records come from.
    pub log_file: i64,
    pub runs: Vec<NativeObjectRun>,
}

/// Reads the description of an object.
#[napi(catch_unwind)]
pub fn read_object_layout(description: &[u8]) -> Result<NativeObjectLayout> {
    let description: ObjectDescription = serde_json::from_slice(description).map_err(|error| failure(&error))?;
    let convert = |RunLayout { records, entries, count }| NativeObjectRun {
        start: records.start.cast_signed(),
        entries_at: entries.start.cast_signed(),
        end: entries.end.cast_signed(),
        count,
    };
    let runs = description.layout().into_iter().map(convert).collect();
    Ok(NativeObjectLayout { topic: description.topic().to_owned(), log_file: description.log_file(), runs })
}

/// A record of an object, with the CRC-32 of all its bytes.
#[napi(object)]
pub struct NativeObjectEntry {
    pub position: i64,
    pub size: u32,
    pub crc: u32,
}

/// Reads the entries of a run, without those whose positions are damaged.
#[napi(catch_unwind)]
pub fn read_object_entries(run: NativeObjectRun, entries: &[u8]) -> Vec<NativeObjectEntry> {
    let records = run.start.cast_unsigned()..run.entries_at.cast_unsigned();
    let convert =
        |ListedRecord { position, size, crc }| NativeObjectEntry { position: position.cast_signed(), size, crc };
    listed_records(entries, &records).into_iter().map(convert).collect()
}
