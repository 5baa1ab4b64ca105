//! Which groups keep messages on the disk, for Prometheus and for `doctor`.

use crate::context::Core;
use crate::group::readers::FORGOTTEN_AFTER_MS;
use crate::stats::holds::Backlog;
use crate::stats::page::{Kind, Page};

const NAMED_BACKLOGS: usize = 10;

/// A backlog is notable once it has this part of the size that the disk has left.
const PART_OF_AVAILABLE: u64 = 4;

pub(super) fn write_holds(core: &Core, page: &mut Page) {
    let help = "Bytes of a topic that are kept because the group has not finished them";
    let mut metric = page.metric("rocketmq_consumer_held_bytes", Kind::Gauge, help);
    let Some(report) = core.stats.holds.get() else { return };
    for Backlog { group, topic, bytes, .. } in report.backlogs.iter().filter(|backlog| backlog.bytes > 0) {
        metric.add(&[("consumer_group", group), ("topic", topic)], *bytes as f64);
    }
}

/// The largest backlogs that the operator has to act on, as a JSON list.
pub(super) fn notable_backlogs(core: &Core) -> Option<String> {
    let report = core.stats.holds.get()?;
    let least_bytes = match core.store.disk_usage() {
        Ok(disk) if disk.percent() > disk.limit_percent => 0,
        Ok(disk) => disk.available_bytes / PART_OF_AVAILABLE,
        Err(_) => u64::MAX,
    };
    let is_notable = |backlog: &&Backlog| {
        let is_forgotten_soon = backlog.forgotten_in_ms.is_some_and(|left_ms| left_ms < FORGOTTEN_AFTER_MS / 2);
        backlog.bytes > least_bytes || backlog.overdue_age_ms.is_some() || is_forgotten_soon
    };
    let notable: Vec<_> = report.backlogs.iter().filter(is_notable).take(NAMED_BACKLOGS).collect();
    if notable.is_empty() {
        return None;
    }
    serde_json::to_string(&notable).ok()
}
