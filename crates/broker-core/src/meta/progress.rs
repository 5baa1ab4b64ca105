//! What a slave polls from its master. To keep that small, the large tables are hashed, the offsets in buckets, and
//! only what differs from the slave's previous response is sent.

use std::collections::{BTreeMap, BTreeSet};
use std::hash::{BuildHasher, BuildHasherDefault, DefaultHasher};
use std::mem::take;
use std::sync::Arc;

use rocketmq_store::Doubt;
use serde::{Deserialize, Serialize};

use super::delay_offsets::DelayOffsets;
use super::locks::HeldLock;
use super::offset_tables::{Digests, OffsetTables};
use super::order_info::OrderInfos;
use super::schedules::progress::ScheduleProgress;

/// The numbers under which [`Digests`] has those of whole tables. They follow the buckets of the offsets, and a master
/// of 0.7.0 or before ignores them.
const CUTOFFS: u32 = 256;
const DELETIONS: u32 = 257;
const HOLDS: u32 = 258;
const ABSENCES: u32 = 259;

/// Log positions or times by name.
type Positions = Arc<BTreeMap<String, i64>>;

fn digest(table: &Positions) -> u64 {
    BuildHasherDefault::<DefaultHasher>::new().hash_one(table)
}

/// The progress of the master's consumers and services. It applies only once the slave's log has reached `log_end`:
/// before that it would skip messages whose retries or deliveries the slave lacks.
#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Progress {
    /// Offsets of groups and of the transaction checker.
    pub offsets: OffsetTables,
    /// The buckets of offsets and the tables that are left out, because the slave has them.
    #[serde(default)]
    pub unchanged: BTreeSet<u32>,
    /// The queue locks of orderly consumers.
    pub locks: Vec<HeldLock>,
    /// The batches of orderly pops.
    #[serde(default)]
    pub batches: OrderInfos,
    /// Offsets of the delay levels.
    pub delays: DelayOffsets,
    /// The timer checkpoint, if the master has timers.
    pub timers: Option<Vec<u8>>,
    /// The checkpoint of schedules; `None` from a master without those.
    #[serde(default)]
    pub schedules: Option<ScheduleProgress>,
    /// Deleted topics, each with the log position of its deletion.
    pub deletions: Positions,
    /// By topic, the log position before which its messages have expired or were purged; `None` from a master without those.
    #[serde(default)]
    pub cutoffs: Option<Positions>,
    /// What the master [holds](rocketmq_store::Holds) at `expiry_ms`; empty from a master that holds nothing.
    #[serde(default)]
    pub holds: Positions,
    /// Since when groups have stayed away from their topics, by `topic@group`.
    #[serde(default)]
    pub absences: Positions,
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
    /// The tables that are sent only when they have changed, with their numbers.
    fn tables(&mut self) -> [(u32, Option<&mut Positions>); 4] {
        [
            (CUTOFFS, self.cutoffs.as_mut()),
            (DELETIONS, Some(&mut self.deletions)),
            (HOLDS, Some(&mut self.holds)),
            (ABSENCES, Some(&mut self.absences)),
        ]
    }

    /// Leaves out what a slave with these digests has.
    pub(crate) fn leave_out(&mut self, known: &Digests) {
        let mut unchanged = self.offsets.leave_out(known);
        for (number, table) in self.tables() {
            if let Some(table) = table.filter(|table| known.get(&number).is_some_and(|known| *known == digest(table))) {
                *table = Positions::default();
                unchanged.insert(number);
            }
        }
        self.unchanged = unchanged;
    }
}

/// What a slave has from its master's previous response. The slave's own tables would not do: the change log and
/// commits may change them between a request and the adoption of its response.
#[derive(Debug, Default)]
pub struct KnownProgress {
    offsets: OffsetTables,
    /// By their numbers, with their digests.
    tables: BTreeMap<u32, (Positions, u64)>,
}

impl KnownProgress {
    /// The body of the next request.
    pub fn digests(&self) -> Digests {
        let mut digests = self.offsets.digests();
        digests.extend(self.tables.iter().map(|(number, (_, digest))| (*number, *digest)));
        digests
    }

    /// Adds what the master has left out of its response to that request, and remembers the result.
    pub fn complete(&mut self, progress: &mut Progress) {
        let unchanged = take(&mut progress.unchanged);
        progress.offsets.complete(&unchanged, &self.offsets);
        self.offsets = progress.offsets.clone();
        for (number, table) in progress.tables() {
            let Some(table) = table else { continue };
            if unchanged.contains(&number)
                && let Some((known, _)) = self.tables.get(&number)
            {
                *table = Arc::clone(known);
                continue;
            }
            self.tables.insert(number, (Arc::clone(table), digest(table)));
        }
    }
}
