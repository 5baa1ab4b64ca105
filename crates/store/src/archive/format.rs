//! The bytes of the archive's files. Numbers are big endian.
//!
//! ```text
//! object    ( records of a run | its entries | lookup tables that are full )* | other lookup tables | sealed description
//! manifest  sealed list of descriptions
//! sealed    JSON | "\n" | CRC-32 and length of the JSON, 8 hex digits each | " rocketmq-native archive 1\n"
//! ```

use rocketmq_codec::{i32_at, i64_at};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

pub(super) const ENTRY_BYTES: usize = 36;
pub(super) const PAIR_BYTES: usize = 8;

const MARK: &str = " rocketmq-native archive 1\n";
pub(super) const TRAILER_BYTES: usize = 17 + MARK.len();

/// What an object holds, and where.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
#[cfg_attr(feature = "typescript", derive(ts_rs::TS), ts(rename = "ObjectDescription"))]
pub struct Description {
    pub(crate) topic: String,
    /// Start of the log file that its records come from.
    pub(crate) log_file: i64,
    /// By queue, then by offset.
    #[cfg_attr(feature = "typescript", ts(skip))]
    pub(crate) runs: Vec<Run>,
    /// From the hash of a key to the number of a record.
    #[cfg_attr(feature = "typescript", ts(skip))]
    pub(crate) keys: Vec<Table>,
    /// From a record's position in the log file to its number.
    #[cfg_attr(feature = "typescript", ts(skip))]
    pub(crate) places: Vec<Table>,
    /// Length and CRC-32 of everything before the description.
    pub(crate) bytes: u64,
    pub(crate) crc: u32,
}

impl Description {
    pub(crate) fn first_physical_offset(&self) -> i64 {
        self.runs.iter().map(|run| run.first.physical_offset).min().unwrap_or(self.log_file)
    }

    pub(crate) fn last_physical_offset(&self) -> i64 {
        self.runs.iter().map(|run| run.last.physical_offset).max().unwrap_or(self.log_file)
    }
}

/// Consecutive messages of one queue.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct Run {
    pub(crate) queue_id: i32,
    pub(crate) first_offset: i64,
    pub(crate) count: u32,
    /// Records are numbered through the object.
    pub(crate) first_number: u32,
    pub(crate) entries_at: u64,
    pub(crate) first: Stamp,
    pub(crate) last: Stamp,
}

impl Run {
    pub(crate) fn end_offset(&self) -> i64 {
        self.first_offset + i64::from(self.count)
    }
}

/// Where in the log and when a record was stored. Neither decreases along a queue.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct Stamp {
    pub(crate) physical_offset: i64,
    pub(crate) store_timestamp: i64,
}

/// Sorted pairs of two `u32`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Table {
    pub(crate) at: u64,
    pub(crate) count: u32,
}

/// The index entry of one record.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Entry {
    pub(crate) stamp: Stamp,
    /// Where the record is in the object.
    pub(crate) position: u64,
    pub(crate) size: u32,
    pub(crate) tags_code: i32,
    /// Of the whole record; its own covers only the body.
    pub(crate) crc: u32,
}

impl Entry {
    pub(super) fn encode(&self, out: &mut Vec<u8>) {
        out.extend_from_slice(&self.stamp.physical_offset.to_be_bytes());
        out.extend_from_slice(&self.stamp.store_timestamp.to_be_bytes());
        out.extend_from_slice(&self.position.to_be_bytes());
        out.extend_from_slice(&self.size.to_be_bytes());
        out.extend_from_slice(&self.tags_code.to_be_bytes());
        out.extend_from_slice(&self.crc.to_be_bytes());
    }

    pub(super) fn decode(bytes: &[u8; ENTRY_BYTES]) -> Self {
        let (long, int) = (|at| i64_at(bytes, at).unwrap_or_default(), |at| i32_at(bytes, at).unwrap_or_default());
        Self {
            stamp: Stamp { physical_offset: long(0), store_timestamp: long(8) },
            position: long(16).cast_unsigned(),
            size: int(24).cast_unsigned(),
            tags_code: int(28),
            crc: int(32).cast_unsigned(),
        }
    }

    pub(super) fn end(&self) -> u64 {
        self.position.saturating_add(self.size.into())
    }
}

/// An object as its manifest lists it.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct Listed<D = Description> {
    pub(crate) number: u64,
    pub(crate) description: D,
}

/// The name of a file of the archive.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Name {
    Manifest {
        log_file: i64,
    },
    /// A manifest that is being written.
    Draft {
        log_file: i64,
    },
    Object {
        log_file: i64,
        number: u64,
    },
}

impl Name {
    pub(crate) fn parse(text: &str) -> Option<Self> {
        let (start, rest) = text.split_at_checked(20)?;
        let log_file = start.parse().ok().filter(|start| *start >= 0)?;
        let name = match rest {
            ".manifest" => Self::Manifest { log_file },
            ".manifest.tmp" => Self::Draft { log_file },
            _ => Self::Object { log_file, number: rest.strip_prefix('-')?.strip_suffix(".records")?.parse().ok()? },
        };
        (name.to_string() == text).then_some(name)
    }
}

impl std::fmt::Display for Name {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self {
            Self::Manifest { log_file } => write!(f, "{log_file:020}.manifest"),
            Self::Draft { log_file } => write!(f, "{log_file:020}.manifest.tmp"),
            Self::Object { log_file, number } => write!(f, "{log_file:020}-{number}.records"),
        }
    }
}

pub(super) fn seal(value: &impl Serialize) -> std::io::Result<Vec<u8>> {
    let mut bytes = serde_json::to_vec(value)?;
    let trailer = format!("\n{:08x}{:08x}{MARK}", crc32fast::hash(&bytes), bytes.len());
    bytes.extend_from_slice(trailer.as_bytes());
    Ok(bytes)
}

/// CRC and length of the JSON, from the trailer at the end of `bytes`.
pub(super) fn trailer(bytes: &[u8]) -> Option<(u32, usize)> {
    let text = str::from_utf8(bytes.last_chunk::<TRAILER_BYTES>()?).ok()?;
    let (crc, len) = text.strip_prefix('\n')?.strip_suffix(MARK)?.split_at_checked(8)?;
    Some((u32::from_str_radix(crc, 16).ok()?, usize::from_str_radix(len, 16).ok()?))
}

/// The sealed value at the end of `bytes`; `None` if it is damaged.
pub(super) fn unseal<T: DeserializeOwned>(bytes: &[u8]) -> Option<T> {
    let ((crc, len), end) = (trailer(bytes)?, bytes.len() - TRAILER_BYTES);
    let json = bytes.get(end.checked_sub(len)?..end).filter(|json| crc32fast::hash(json) == crc)?;
    serde_json::from_slice(json).ok()
}
