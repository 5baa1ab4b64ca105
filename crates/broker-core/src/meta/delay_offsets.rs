//! `config/delayOffset.json`: how far each delay level is delivered.

use std::collections::BTreeMap;

use rocketmq_codec::body::DataVersion;
use rocketmq_store::MessageStore;
use serde::{Deserialize, Serialize};

/// The contents of the file.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct DelayOffsets {
    data_version: DataVersion,
    /// Level, from 1, to the offset of its first undelivered message.
    pub(crate) offset_table: BTreeMap<i32, i64>,
    /// Commit log position to the milliseconds of each level from there on. Recovery computes due times from the
    /// current `messageDelayLevel`, which is wrong for older messages if that has changed. Apache's broker ignores this
    /// field. It can skip only standard JSON, so this is not a map with numbers as keys.
    level_history: Vec<(i64, Vec<i64>)>,
}

impl DelayOffsets {
    /// Records the levels that apply from the end of the log on.
    pub(crate) fn record_levels(&mut self, store: &MessageStore) {
        let levels: Vec<_> = store.config().message_delay_levels.iter().map(|delay| delay.as_millis() as i64).collect();
        let end = store.max_physical_offset();
        self.level_history.retain(|(from, _)| *from < end);
        if self.level_history.last().is_none_or(|(_, last)| *last != levels) {
            self.level_history.push((end, levels));
        }
    }

    /// The milliseconds that a level had when the record at `physical_offset` was stored, if that is known.
    pub(crate) fn delay_ms(&self, level: i32, physical_offset: i64) -> Option<i64> {
        self.level_history.iter().rfind(|(from, _)| *from <= physical_offset)?.1.get(level as usize - 1).copied()
    }

    pub(crate) fn get(&self, level: i32) -> i64 {
        self.offset_table.get(&level).copied().unwrap_or_default()
    }

    pub(crate) fn set(&mut self, level: i32, offset: i64, now_ms: i64) {
        self.offset_table.insert(level, offset);
        self.data_version.next(0, now_ms);
    }
}
