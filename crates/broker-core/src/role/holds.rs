//! What retention keeps for the [known groups](crate::group::readers): each topic from the log file with its oldest
//! unfinished message on. The master decides that, because only it sees the members and the pops in flight.

use std::cmp::Reverse;
use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;
use std::time::Duration;

use rocketmq_store::{Holds, Keep, MessageStore, StoreError};

use super::expiry;
use crate::context::Core;
use crate::group::readers::{FORGOTTEN_AFTER_MS, Readers};
use crate::meta::offsets::Offsets;
use crate::names;
use crate::stats::holds::{Backlog, HoldReport};

/// A report is used for this long. The messages that are stored meanwhile are far too young to expire.
const MAX_AGE_MS: i64 = 10_000;

/// A group's oldest unfinished message in a topic.
pub(super) struct Unfinished {
    group: String,
    topic: String,
    position: i64,
    forgotten_at_ms: Option<i64>,
}

/// Lets the store ask the broker. It has to precede the first round of expiry.
pub(super) fn connect(core: &Arc<Core>) {
    if expiry::decides_itself(core) {
        // The time until the first look counts too, however late that comes.
        *core.stats.holds.looked_at.lock() = Some(core.clock.uptime());
    }
    let weak = Arc::downgrade(core);
    core.store.set_holds(move || weak.upgrade().map(|core| current(&core)).unwrap_or_default());
}

fn current(core: &Core) -> Holds {
    if !expiry::decides_itself(core) {
        return for_slaves(core).0;
    }
    let mut looked_at = core.stats.holds.looked_at.lock();
    if let Some(report) = core.stats.holds.get().filter(|report| is_current(core, report)) {
        return Arc::clone(&report.holds);
    }
    let uptime = core.clock.uptime();
    let watched = looked_at.replace(uptime).map_or(Duration::ZERO, |before| uptime.saturating_sub(before));
    core.groups.check_attendance(watched.as_millis() as i64);
    let report = Arc::new(report(core));
    core.stats.holds.latest.store(Some(Arc::clone(&report)));
    Arc::clone(&report.holds)
}

fn is_current(core: &Core, report: &HoldReport) -> bool {
    let is_recent = core.clock.now_ms().abs_diff(report.at_ms) < MAX_AGE_MS.unsigned_abs();
    is_recent && report.last_file == Some(file_of(&core.store, core.store.max_physical_offset()))
}

/// The latest holds, and the last time by which messages may expire under them.
pub(super) fn for_slaves(core: &Core) -> (Holds, i64) {
    match core.stats.holds.get() {
        Some(report) => (Arc::clone(&report.holds), report.at_ms.saturating_add(2 * MAX_AGE_MS)),
        None => (all_that_is_read(core), i64::MIN),
    }
}

/// Takes over the holds that the master had at its time `at_ms`.
pub(super) fn adopt(core: &Core, holds: Holds, at_ms: Option<i64>) {
    let mut looked_at = core.stats.holds.looked_at.lock();
    *looked_at = None;
    // The master has counted these commits.
    core.meta.offsets.take_used();
    let report = HoldReport { at_ms: at_ms.unwrap_or(i64::MIN), holds, backlogs: Vec::new(), last_file: None };
    core.stats.holds.latest.store(Some(Arc::new(report)));
}

/// The holds of a broker that cannot tell how far its groups have come.
fn all_that_is_read(core: &Core) -> Holds {
    let parents = core.meta.groups.lite_groups().into_iter().map(|(_, parent)| parent);
    let topics = core.groups.readers().into_values().flat_map(BTreeMap::into_keys);
    Arc::new(topics.chain(parents).map(|topic| (topic, 0)).collect())
}

fn report(core: &Core) -> HoldReport {
    let at_ms = core.clock.now_ms();
    let last_file = file_of(&core.store, core.store.max_physical_offset());
    let mut readers = core.groups.readers();
    // After the offsets: a pop has its checkpoint before it moves one.
    if !core.groups.checkpoints.lower_to_open(&mut readers) {
        return HoldReport { at_ms, holds: all_that_is_read(core), backlogs: Vec::new(), last_file: None };
    }
    let mut unfinished = of_readers(&core.store, &readers);
    unfinished.extend(of_lite_groups(core, last_file));
    let holds = Arc::new(holds_of(&core.store, &unfinished));
    HoldReport { at_ms, holds, backlogs: backlogs(core, unfinished, last_file), last_file: Some(last_file) }
}

fn file_of(store: &MessageStore, position: i64) -> i64 {
    position - position % store.config().commit_log_segment_bytes as i64
}

pub(super) fn holds_of(store: &MessageStore, unfinished: &[Unfinished]) -> BTreeMap<String, i64> {
    let mut holds = BTreeMap::new();
    for Unfinished { topic, position, .. } in unfinished {
        let from = holds.entry(topic.clone()).or_insert(i64::MAX);
        *from = file_of(store, *position).min(*from);
    }
    holds
}

pub(super) fn of_readers(store: &MessageStore, readers: &Readers) -> Vec<Unfinished> {
    let mut unfinished = Vec::new();
    for (group, topics) in readers {
        for (topic, reader) in topics {
            // A queue that cannot be read keeps its whole topic. The group's next pull reports why.
            let Some(position) = first_position(store, topic, &reader.offsets).unwrap_or(Some(0)) else { continue };
            let forgotten_at_ms = reader.forgotten_at_ms;
            unfinished.push(Unfinished { group: group.clone(), topic: topic.clone(), position, forgotten_at_ms });
        }
    }
    unfinished
}

/// The position of a topic's first message from these offsets on.
fn first_position(store: &MessageStore, topic: &str, offsets: &Offsets) -> Result<Option<i64>, StoreError> {
    let mut first = None;
    for (&queue_id, &offset) in offsets {
        let entry = store.entries(topic, queue_id, offset.max(0), 1)?.pop();
        first = first.into_iter().chain(entry.map(|entry| entry.physical_offset)).min();
    }
    Ok(first)
}

fn of_lite_groups(core: &Core, last_file: i64) -> Vec<Unfinished> {
    let mut parents: BTreeMap<String, Vec<String>> = BTreeMap::new();
    for (group, parent) in core.meta.groups.lite_groups() {
        parents.entry(parent).or_default().push(group);
    }
    let of_parent = |(topic, groups): (String, Vec<String>)| {
        let abandoned_before = core.store.position_at(&topic, core.clock.now_ms() - FORGOTTEN_AFTER_MS).unwrap_or(0);
        let (group, position) = core.writer.lite.oldest_held(&topic, &groups, abandoned_before, last_file)?;
        Some(Unfinished { group, topic, position, forgotten_at_ms: None })
    };
    parents.into_iter().filter_map(of_parent).collect()
}

/// What the operator is shown. A figure that cannot be read is left out, because nothing is decided by it.
fn backlogs(core: &Core, mut unfinished: Vec<Unfinished>, last_file: i64) -> Vec<Backlog> {
    let store = &core.store;
    let now_ms = core.clock.now_ms();
    let retention = core.meta.config().store.retention.clone();
    let rules = core.meta.topics.retention_rules();
    let overdue_age_ms = |topic: &str, position| {
        let keep = rules.get(topic).copied().unwrap_or(Keep::AtLeast(Duration::ZERO));
        if !retention.keeps_held || matches!(keep, Keep::Exactly(_)) {
            return None;
        }
        let mut stored_ms = now_ms;
        store.with_record_at(position, |record| stored_ms = record.store_timestamp()).ok()?;
        let is_overdue = stored_ms < store.kept_from_ms(now_ms, keep.time(retention.file_reserved_time));
        is_overdue.then_some(now_ms - stored_ms)
    };
    let bytes_from = |topic: &str, file| {
        let before = store.topic_usage(topic, file).ok()?.bytes;
        Some(store.topic_usage(topic, i64::MAX).ok()?.bytes.saturating_sub(before))
    };
    let mut sizes = HashMap::new();
    let mut backlogs = Vec::new();
    unfinished.retain(|it| !it.topic.starts_with(names::REPLAY_LOG_PREFIX));
    for Unfinished { group, topic, position, forgotten_at_ms } in unfinished {
        let forgotten_in_ms = forgotten_at_ms.map(|at_ms| at_ms - now_ms);
        let mut backlog = Backlog { group, topic, bytes: 0, overdue_age_ms: None, forgotten_in_ms };
        if position < last_file {
            let file = file_of(store, position);
            let size = sizes.entry((backlog.topic.clone(), file));
            backlog.bytes = *size.or_insert_with(|| bytes_from(&backlog.topic, file).unwrap_or(0));
            backlog.overdue_age_ms = overdue_age_ms(&backlog.topic, position);
        }
        backlogs.push(backlog);
    }
    backlogs.sort_by_key(|backlog| Reverse(backlog.bytes));
    backlogs
}
