//! Finds out what is damaged where a check has failed, and repairs queue entries from the log.

use std::collections::BTreeMap;
use std::ops::Range;

use rocketmq_codec::message::RecordParts;
use rocketmq_log::{LogError, with_causes};

use crate::integrity::{AtDamage, Checker, LogCursor, Piece, Suspect, offset_in};
use crate::queue::Queue;
use crate::queue::ext::Window;
use crate::record::has_queue_offset;
use crate::unit::Unit;
use crate::{MessageStore, StoreError};

impl MessageStore {
    /// Examines the places at which checks have failed since the last call. What needs another replica is added to
    /// [`damage`](Self::damage). Returns a description of each run of queue entries that was wrong, and whether it was repaired. Blocks.
    pub fn examine_suspects(&self) -> Result<Vec<(String, bool)>, StoreError> {
        let (findings, mut reports) = (&self.history.integrity.findings, Vec::new());
        let suspects = findings.0.lock().suspects.clone();
        for suspect in suspects {
            // The log is not truncated, and no queue is deleted, between a finding and what is done about it.
            let _unchanged = self.deleting.lock();
            let is_damage = self.while_open(|| self.examine(&suspect, &mut reports))?;
            let mut state = findings.0.lock();
            state.suspects.remove(&suspect);
            if !is_damage {
                state.pass(suspect);
            }
        }
        self.forget_deleted_damage();
        // Otherwise the start after a crash would compute the checksum of a damaged record again.
        if findings.0.lock().ranges.values().any(|range| range.lost.is_none()) {
            let _not_truncated = self.deleting.lock();
            self.queues.health.ensure_running().iter().for_each(|()| self.background.save_checksums());
        }
        // A repair must not wait for room on the disk, and the next call tries again.
        if let Err(error) = self.while_open(|| self.history.integrity.save_findings()) {
            tracing::warn!(cause = %with_causes(&error), "cannot record which parts of the log are damaged");
        }
        Ok(reports)
    }

    fn examine(&self, suspect: &Suspect, reports: &mut Vec<(String, bool)>) -> Result<bool, StoreError> {
        let integrity = &self.history.integrity;
        match suspect {
            Suspect::Record(position) => Ok(integrity.is_damaged_at(&mut integrity.checker(), *position)?),
            Suspect::Entry(topic, queue_id, offset) => {
                if let Some(queue) = self.queues.find(topic, *queue_id) {
                    self.examine_entry(&queue, *offset, reports)?;
                }
                // An entry that is right now was only read at the wrong moment, and the next read succeeds.
                Ok(true)
            }
            Suspect::Object(topic, log_file) => {
                let object = self.history.archive.catalog().object(topic, *log_file).cloned();
                let is_damaged = !object.map_or(Ok(true), |object| object.has_its_crc())?;
                if is_damaged {
                    integrity.findings.0.lock().objects.entry((topic.clone(), *log_file)).or_default();
                }
                Ok(is_damaged)
            }
        }
    }

    fn examine_entry(&self, queue: &Queue, offset: i64, reports: &mut Vec<(String, bool)>) -> Result<(), StoreError> {
        let (integrity, (min, max)) = (&self.history.integrity, queue.offsets());
        let (mut checker, mut ext) = (integrity.checker(), Window::default());
        let Some(unit) = queue.unit_at(offset)? else { return Ok(()) };
        let mut right_unit = |checker: &mut Checker<'_>, offset| {
            let Some(unit) = queue.unit_at(offset)? else { return Ok(None) };
            let unit = Unit { tags_code: queue.tags_code(unit.tags_code, &mut ext)?, ..unit };
            Ok::<_, LogError>(checker.confirms((queue, offset), unit)?.then_some(unit))
        };
        if right_unit(&mut checker, offset)?.is_some()
            || integrity.is_expired((queue, offset), unit)?
            || integrity.is_damaged_at(&mut checker, unit.physical_offset)?
        {
            return Ok(());
        }
        let mut found = BTreeMap::new();
        // The search below may have to read all of the log, so first try the position with each of its bits flipped.
        for position in (0..63).map(|bit| 1 << bit).chain([0, i64::MIN]).map(|mask| unit.physical_offset ^ mask) {
            if checker.with_record(position, |record| self.offset_of(queue, record))?.flatten() == Some(offset) {
                found.extend(checker.unit_at(position)?.map(|unit| (offset, unit)));
            }
        }
        let mut wrong = offset..offset + 1;
        if found.is_empty() {
            let before = (min..offset).rev().find_map(|at| Some((at, right_unit(&mut checker, at).transpose()?)));
            let after = (offset + 1..max).find_map(|at| Some((at, right_unit(&mut checker, at).transpose()?)));
            wrong = before.as_ref().map_or(min, |(at, _)| at + 1)..after.as_ref().map_or(max, |(at, _)| *at);
            let from = before.map(|(_, unit)| unit).transpose()?.map_or(0, Unit::end);
            let to = after.map(|(_, unit)| unit).transpose()?.map_or(i64::MAX, |unit| unit.physical_offset);
            let Some(searched) = self.search(&mut checker, queue, from..to, &wrong)? else { return Ok(()) };
            found = searched;
        }
        drop(checker);
        queue.rewrite(&found)?;
        let (count, mut state) = (found.len() as i64, integrity.findings.0.lock());
        let (topic, queue_id, first, last) = (queue.topic(), queue.queue_id(), wrong.start, wrong.end - 1);
        let place = format!("the entries {first} to {last} in queue {queue_id} of topic {topic}");
        if count > 0 {
            reports.push((place.clone(), true));
        }
        if count < wrong.end - wrong.start {
            state.lost_entries.insert((topic.into(), queue_id, wrong.start), wrong.end);
            // A damaged record has a report of its own.
            if state.ranges.is_empty() {
                reports.push((place, false));
            }
        }
        Ok(())
    }

    /// The units of a queue's records at some offsets, from a range of the log. `None` if they may be in damage that waits for its repair,
    /// or if nobody attends to damage any more.
    fn search(
        &self,
        checker: &mut Checker<'_>,
        queue: &Queue,
        positions: Range<i64>,
        offsets: &Range<i64>,
    ) -> Result<Option<BTreeMap<i64, Unit>>, StoreError> {
        let (integrity, mut found, mut is_waiting) = (&self.history.integrity, BTreeMap::new(), false);
        let from = (positions.start as u64).max(integrity.log.start());
        let mut cursor = LogCursor::new(checker, from, AtDamage::Note(integrity));
        while cursor.at < positions.end as u64 {
            if integrity.findings.0.lock().attendant.is_none() {
                return Ok(None);
            }
            let at = cursor.at;
            match cursor.read(|record| self.offset_of(queue, record))? {
                // Of two with one offset, the first is from before Apache's broker deleted the topic.
                Piece::Record(Some(offset)) if offsets.contains(&offset) => {
                    found.extend(cursor.checker.unit_at(at as i64)?.map(|unit| (offset, unit)));
                }
                Piece::Record(_) | Piece::Blank => {}
                Piece::Damage(_) => is_waiting |= !integrity.findings.is_lost(at),
                Piece::End => break,
            }
        }
        Ok(Some(found).filter(|found| !is_waiting || found.len() as i64 == offsets.end - offsets.start))
    }

    /// The offset that a record has in a queue.
    fn offset_of(&self, queue: &Queue, record: &RecordParts<'_>) -> Option<i64> {
        let offset = offset_in(queue, record)?;
        if !has_queue_offset(record.sys_flag) || self.is_deleted(queue.topic(), record.physical_offset()) {
            return None;
        }
        Some(offset)
    }

    /// Damage ends with its file.
    fn forget_deleted_damage(&self) {
        let (log_start, catalog) = (self.min_physical_offset(), self.history.archive.catalog());
        let mut state = self.history.integrity.findings.0.lock();
        state.ranges.retain(|start, _| *start >= log_start);
        state.forget_identified();
        state.objects.retain(|(topic, log_file), _| catalog.object(topic, *log_file).is_some());
        drop(catalog);
        let runs: Vec<_> = state.lost_entries.iter().map(|(run, end)| (run.clone(), *end)).collect();
        drop(state);
        for (run, end) in runs {
            let offsets = self.queues.find(&run.0, run.1).map(|queue| queue.offsets());
            if offsets.is_none_or(|(min, max)| end <= min || end > max) {
                self.history.integrity.findings.0.lock().lost_entries.remove(&run);
            }
        }
    }
}
