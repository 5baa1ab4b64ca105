//! What a slave polls from its master. To keep that small, the offsets are hashed into buckets, and only those that differ are sent.

use std::collections::{BTreeMap, BTreeSet};
use std::hash::{DefaultHasher, Hash, Hasher};

use rocketmq_store::Doubt;
use serde::{Deserialize, Serialize};
use twox_hash::XxHash32;

use super::delay_offsets::DelayOffsets;
use super::locks::HeldLock;
use super::offsets::OffsetTables;
use super::schedules::progress::ScheduleProgress;

/// A hash of the offsets in each bucket. Builds that compute them differently only send more.
pub type Digests = BTreeMap<u32, u64>;

/// A part of the protocol.
fn bucket(key: &str) -> u32 {
    XxHash32::oneshot(0, key.as_bytes()) % 256
}

/// The progress of the master's consumers and services. It applies only once the slave's log has reached `log_end`:
/// before that it would skip messages whose retries or deliveries the slave lacks.
#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Progress {
    /// Offsets of groups and of the transaction checker.
    pub offsets: OffsetTables,
    /// The buckets whose offsets are left out, because the slave has them.
    #[serde(default)]
    pub unchanged: BTreeSet<u32>,
    /// The queue locks of orderly consumers.
    pub locks: Vec<HeldLock>,
    /// Offsets of the delay levels.
    pub delays: DelayOffsets,
    /// The timer checkpoint, if the master has timers.
    pub timers: Option<Vec<u8>>,
    /// The checkpoint of schedules; `None` from a master without those.
    #[serde(default)]
    pub schedules: Option<ScheduleProgress>,
    /// Deleted topics, each with the log position of its deletion.
    pub deletions: BTreeMap<String, i64>,
    /// By topic, the log position before which its messages have expired or were purged; `None` from a master without those.
    #[serde(default)]
    pub cutoffs: Option<BTreeMap<String, i64>>,
    /// When the master's messages came out of a backup, if they did.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub restored_ms: Option<i64>,
    /// The parts of the master's log that were written while the time was in doubt.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub doubts: Vec<Doubt>,
    /// The time of the master's last backup, if it has one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub backup_ms: Option<i64>,
    /// The time by which the master lets messages expire; `None` while it lets none, and from Apache's.
    #[serde(default)]
    pub expiry_ms: Option<i64>,
    /// Topic, queue id and next offset of each queue, if they were requested. No record shows them once all messages have expired.
    pub queue_ends: Vec<(String, i32, i64)>,
    /// How many replica groups the master's node runs; 0 for one, and from Apache's.
    #[serde(default)]
    pub replica_groups: usize,
    /// The master's disk is above its limit.
    pub is_full: bool,
    /// Start of the master's log after the rest was read.
    pub log_start: i64,
    /// Its end.
    pub log_end: i64,
}

impl Progress {
    pub(crate) fn leave_out_offsets(&mut self, known: &Digests) {
        let equal = self.offsets.digests().into_iter().filter(|(bucket, digest)| known.get(bucket) == Some(digest));
        self.unchanged = equal.map(|(bucket, _)| bucket).collect();
        self.offsets.retain(|key| !self.unchanged.contains(&bucket(key)));
    }

    /// Adds what was left out, from the offsets whose digests the request had.
    pub fn complete_offsets(&mut self, mut known: OffsetTables) {
        let unchanged = std::mem::take(&mut self.unchanged);
        known.retain(|key| unchanged.contains(&bucket(key)));
        self.offsets.committed.append(&mut known.committed);
        self.offsets.generations.append(&mut known.generations);
    }
}

impl OffsetTables {
    /// Resets are few, and always sent.
    pub fn digests(&self) -> Digests {
        let mut hashers = BTreeMap::<_, DefaultHasher>::new();
        self.committed.iter().for_each(|entry| entry.hash(hashers.entry(bucket(entry.0)).or_default()));
        self.generations.iter().for_each(|entry| entry.hash(hashers.entry(bucket(entry.0)).or_default()));
        hashers.into_iter().map(|(bucket, hasher)| (bucket, hasher.finish())).collect()
    }

    fn retain(&mut self, keep: impl Fn(&str) -> bool) {
        self.committed.retain(|key, _| keep(key));
        self.generations.retain(|key, _| keep(key));
    }
}
