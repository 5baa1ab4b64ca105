//! Verifies the integrity and consistency of a stopped store's files.

use std::collections::HashMap;
use std::ops::Range;
use std::path::PathBuf;
use std::sync::Arc;

use rocketmq_codec::message::{MessageRecord, RecordParts, decode_record, sys_flag};
use rocketmq_env::{Fs, OverlayFs, SystemClock};
use rocketmq_log::{ListedFiles, LogError, LogReader, Segments, with_causes};

use super::archive::verify_archive;
use super::fault::Fault;
use super::log::{Seen, read_log};
use super::queue_units::QueueUnits;
use crate::archive::Archive;
use crate::checkpoint::{CheckpointValues, StoreCheckpoint};
use crate::config_file::is_damage;
use crate::cutoffs::Cutoffs;
use crate::deletion::DeletedTopics;
use crate::directory::{check_stopped, subdirectories, was_clean};
use crate::index::{CheckContext, IndexCheck, IndexFault};
use crate::integrity::{StoredChecksums, StoredLog, Unidentified, describe_messages};
use crate::light::light_queues;
use crate::queue::SMALLEST_RECORD_BYTES;
use crate::queue::ext::is_address;
use crate::queues::Queues;
use crate::record::{has_queue_offset, record_head};
use crate::store::Parts;
use crate::tags::TagsCode;
use crate::topic_directories::{TopicDirectories, TopicDirectory};
use crate::unit::Unit;
use crate::{StoreConfig, StoreError};
use rocketmq_codec::message::lite;

/// Faults that are kept; further ones are counted only.
const KEPT_FAULTS: usize = 10_000;

/// What [`verify`] found.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct VerifyReport {
    /// Whether the store was stopped cleanly. If not, the next start recovers it.
    pub was_clean: bool,
    /// Records in the commit log.
    pub records: u64,
    /// Bytes from the start of the commit log to the end of the last record.
    pub log_bytes: u64,
    /// Intact records in the archive.
    pub archived_records: u64,
    /// Queues.
    pub queues: u64,
    /// Units in them that point to a record.
    pub units: u64,
    /// Items of the index files that name a key of the record they point to.
    pub index_items: u64,
    /// Messages that a query does not find by one of their keys, though older and newer ones are indexed: no fault, for
    /// indexing can be switched off.
    pub unindexed: u64,
    /// The first 10,000 faults: invalid segment files first, then faults in log order, then those not tied to the log.
    pub faults: Vec<Fault>,
    /// How many faults there are.
    pub fault_count: u64,
    /// Foreign files, which are ignored ([`MessageStore::stray_files`](crate::MessageStore::stray_files)); not faults.
    pub strays: Vec<PathBuf>,
    /// Leftovers of an unclean stop that the next start repairs; not faults. If that start would reject the files (a
    /// fault), counts those that it would otherwise repair.
    pub unfinished: u64,
    /// What the next start of a broker repairs by itself, with what is lost by that; not faults.
    pub warnings: Vec<String>,
}

/// Checks every record of the commit log (length, magic, both checksums, its own place), and every unit of the consume
/// queues and every item of the index against it, and every byte of the archive. Writes nothing: recovery runs in memory to find how the next start
/// would repair the files, or why it would reject them. `progress` receives the checked and total bytes.
///
/// # Errors
/// [`StoreError::Locked`] if a store is running on the directory, [`StoreError::Io`] and [`StoreError::Log`] if files
/// cannot be read. Damage is not an error; it is listed in the report.
pub fn verify(
    config: &StoreConfig,
    fs: &Arc<dyn Fs>,
    progress: impl FnMut(u64, u64),
) -> Result<VerifyReport, StoreError> {
    let mut verifier = match Verifier::open(config, fs) {
        // Without the deletions, every record of a deleted topic would look like a fault.
        Err(StoreError::Io { path: file, source, .. }) if is_damage(&source) => {
            let what = format!("the next start refuses this, and nothing else is checked without it: {source}");
            return Ok(VerifyReport {
                faults: vec![Fault { file, offset: 0, what }],
                fault_count: 1,
                ..VerifyReport::default()
            });
        }
        opened => opened?,
    };
    verifier.list_queues()?;
    let recovered = verifier.recover();
    verifier.run(progress)?;
    let archive = verify_archive(fs, &config.root, |Fault { file, offset, what }| verifier.fault(file, offset, what));
    verifier.report.archived_records = archive?;
    if let Err(error) = recovered {
        verifier.refused(&error);
    }
    Ok(verifier.report)
}

/// Checks the commit log alone and shows every intact record to `see`. Damage that recovery keeps is no fault here; the
/// second result says whether there is any.
pub(super) fn verify_log(
    config: &StoreConfig,
    fs: &Arc<dyn Fs>,
    mut progress: impl FnMut(u64, u64),
    mut see: impl FnMut(&MessageRecord<'_>),
) -> Result<(VerifyReport, bool), StoreError> {
    let mut verifier = Verifier::open(config, fs)?;
    // The recovery of a rebuild is that of an unclean stop.
    verifier.walk_log(false, &mut progress, |verifier, seen| {
        if let Seen::Record(record, _) = seen {
            verifier.report.records += 1;
            see(record);
        }
        Ok(())
    })?;
    Ok((VerifyReport { strays: Vec::new(), ..verifier.report }, !verifier.damage.is_empty()))
}

struct Verifier<'a> {
    fs: &'a Arc<dyn Fs>,
    config: &'a StoreConfig,
    log: LogReader,
    log_start: i64,
    checksums: Arc<StoredChecksums>,
    checkpoint: CheckpointValues,
    /// The ranges of the log so far that are damaged or missing. What points into them is no further fault.
    damage: Vec<Range<u64>>,
    queues: HashMap<String, HashMap<i32, QueueUnits>>,
    deleted_topics: DeletedTopics,
    /// Whether Apache's store was the last, and stopped cleanly: topics without queues were deleted then.
    apache_stopped: bool,
    /// The files as recovered in memory, after an unclean stop.
    recovered: Option<Arc<dyn Fs>>,
    /// The queues as recovered in memory, and the damaged records that none of them has, unless the start would fail.
    recovered_queues: Option<(Arc<Queues>, Vec<Unidentified>)>,
    report: VerifyReport,
}

impl<'a> Verifier<'a> {
    /// Opens the log read-only and reports its files that are not valid segments.
    fn open(config: &'a StoreConfig, fs: &'a Arc<dyn Fs>) -> Result<Self, StoreError> {
        check_stopped(&**fs, config)?;
        let was_clean = was_clean(&**fs, &config.root)?;
        let overlay: Arc<dyn Fs> = Arc::new(OverlayFs::new(Arc::clone(fs)));
        let checkpoint = StoreCheckpoint::open(&*overlay, &config.root)?.values();
        let files = Segments::open_undamaged(
            Arc::clone(&overlay),
            config.commit_log_dir.clone(),
            config.commit_log_segment_bytes,
        );
        let (mut files, faults) = files?;
        let strays = files.take_strays();
        let log = LogReader::new(files);
        let checksums = Arc::new(StoredChecksums::open(&overlay, config, &log, checkpoint, was_clean)?);
        let records = StoredLog { log: &log, checksums: &checksums, config, values: checkpoint, was_clean };
        let apache_stopped = was_clean && checkpoint.logics_msg_timestamp > 0 && records.was_apache_last()?;
        let mut verifier = Self {
            fs,
            config,
            log_start: log.files().first_offset().unwrap_or(0) as i64,
            log,
            checksums,
            checkpoint,
            damage: Vec::new(),
            queues: HashMap::new(),
            deleted_topics: DeletedTopics::load(Arc::clone(fs), &config.root)?,
            apache_stopped,
            recovered: None,
            recovered_queues: None,
            report: VerifyReport { was_clean, strays, ..VerifyReport::default() },
        };
        verifier.wrong_files(&faults);
        Ok(verifier)
    }

    fn run(&mut self, mut progress: impl FnMut(u64, u64)) -> Result<(), StoreError> {
        let mut index = IndexCheck::open(
            &**self.fs,
            self.config,
            &CheckContext {
                log: &self.log,
                was_clean: self.report.was_clean,
                index_msg_timestamp: self.checkpoint.index_msg_timestamp,
            },
        )?;
        self.note(&mut index);
        let end = self.walk_log(self.report.was_clean, &mut progress, |verifier, seen| match seen {
            Seen::Record(record, bytes) => {
                if let Ok(parts) = RecordParts::of(bytes) {
                    index.record(&parts)?;
                }
                verifier.note(&mut index);
                verifier.record(record)
            }
            Seen::Damage(range, defect) => {
                index.damage.push(range.clone());
                verifier.damaged(range, &defect)
            }
            Seen::MissingFiles(range) => {
                index.damage.push(range);
                Ok(())
            }
            Seen::Leftover(_) => Ok(()),
        })?;
        let mut queues: Vec<_> = std::mem::take(&mut self.queues).into_iter().collect();
        queues.sort_by(|(a, _), (b, _)| a.cmp(b));
        for (_, of_topic) in queues {
            for mut queue in of_topic.into_values() {
                self.rest_of(&mut queue, end as i64)?;
            }
        }
        index.finish()?;
        self.note(&mut index);
        (self.report.index_items, self.report.unindexed) = (index.items, index.unindexed);
        self.report.strays.append(&mut index.strays);
        Ok(())
    }

    /// Runs startup recovery in memory.
    fn recover(&mut self) -> Result<(), StoreError> {
        let overlay: Arc<dyn Fs> = Arc::new(OverlayFs::new(Arc::clone(self.fs)));
        let mut config = self.config.clone();
        config.check()?;
        let (parts, _) =
            Parts::recover(&config, &overlay, &SystemClock::new(), self.report.was_clean, Vec::new(), None)?;
        self.recovered_queues = Some((Arc::clone(&parts.queues), parts.losses.unidentified().collect()));
        self.recovered = (!self.report.was_clean).then(|| Arc::clone(&overlay));
        let log = parts.log.reader();
        let (_, findings) = Archive::load(&overlay, &config.root, log, &parts.queues)?;
        self.report
            .strays
            .extend(findings.strays.into_iter().chain(findings.foreign.into_iter().map(|(path, _)| path)));
        for file in findings.damaged {
            let what = "the file is damaged or incomplete, and in no manifest; restore both, or run `store rebuild` to use what is intact";
            self.fault(file, 0, what.to_owned());
        }
        for lost in if findings.is_all_missing { findings.missing } else { Vec::new() } {
            let (topic, count) = (&lost.topic, lost.runs.iter().map(|run| u64::from(run.count)).sum::<u64>());
            let what = format!("the directory is missing or empty, and had {count} messages of topic {topic}");
            self.fault(config.root.join("archive"), 0, what);
        }
        Cutoffs::load(overlay, &config.root, log.end() as i64)?;
        Ok(())
    }

    /// Records the files that are not valid segments.
    fn wrong_files(&mut self, faults: &[LogError]) {
        for fault in faults {
            let (file, offset) = fault.place();
            self.fault(file.to_owned(), offset, fault.to_string());
        }
    }

    /// Records that the next start would reject the files, possibly for a reason already reported.
    fn refused(&mut self, error: &StoreError) {
        let (file, offset) = error.place(&self.config.root);
        if !self.report.faults.iter().any(|fault| fault.file == file) {
            self.fault(file.to_owned(), offset, format!("the next start refuses this: {}", with_causes(error)));
        }
    }

    /// Collects the index check's faults.
    fn note(&mut self, index: &mut IndexCheck) {
        for IndexFault { file, offset, what, is_unfinished } in index.take_faults() {
            if is_unfinished {
                self.report.unfinished += 1;
            } else {
                self.fault(file, offset, what);
            }
        }
    }

    /// Goes through the log as the recovery after a stop that `was_clean` would, and records the faults that it would
    /// not get past. Returns where the log ends.
    fn walk_log(
        &mut self,
        was_clean: bool,
        progress: &mut impl FnMut(u64, u64),
        mut see: impl FnMut(&mut Self, Seen<'_>) -> Result<(), StoreError>,
    ) -> Result<u64, StoreError> {
        let (log, checksums) = (&self.log.clone(), &*Arc::clone(&self.checksums));
        let stored = StoredLog { log, checksums, config: self.config, values: self.checkpoint, was_clean };
        let total = log.end() - self.log_start as u64;
        let report_progress = |done| progress(done, total);
        let end = read_log(&stored, report_progress, |seen| {
            match &seen {
                Seen::Record(..) => {}
                Seen::Damage(range, _) => self.damage.push(range.clone()),
                Seen::MissingFiles(range) => self.missing_files(range.clone()),
                Seen::Leftover(at) => {
                    let (file, offset) = log.files().place(*at);
                    self.fault_unless_recoverable(!self.report.was_clean, file, offset, "bytes behind the last record");
                }
            }
            see(self, seen)
        })?;
        self.report.log_bytes = end.saturating_sub(self.log_start as u64);
        Ok(end)
    }

    fn missing_files(&mut self, range: Range<u64>) {
        let file = self.config.commit_log_dir.join(format!("{:020}", range.start));
        // Otherwise the file exists, but is not a valid segment.
        if self.report.faults.iter().all(|fault| fault.file != file) {
            self.fault(file, 0, format!("the file is missing; the next one begins at {}", range.end));
        }
        self.damage.push(range);
    }

    fn damaged(&mut self, range: Range<u64>, defect: &str) -> Result<(), StoreError> {
        let (file, offset) = self.log.files().place(range.start);
        let mut what = format!("{} bytes are damaged: {defect}", range.end - range.start);
        if let Some((queues, unidentified)) = &self.recovered_queues {
            what =
                format!("{what} ({})", describe_messages(queues, range.start as i64..range.end as i64, unidentified)?);
        }
        self.fault(file, offset, what);
        Ok(())
    }

    fn list_queues(&mut self) -> Result<(), StoreError> {
        let directory = self.config.root.join("consumequeue");
        let topics = TopicDirectories::load(Arc::clone(self.fs), &self.config.root, &mut self.report.strays)?;
        // Those of lite topics are a copy that the store does not keep up to date.
        for TopicDirectory { topic, name } in
            topics.all().into_iter().filter(|it| !it.topic.starts_with(lite::QUEUE_PREFIX))
        {
            for (number, path) in subdirectories(&**self.fs, &directory.join(&*name), &mut self.report.strays)? {
                let Ok(queue_id) = number.parse::<i32>() else { continue };
                let segment_bytes = self.config.consume_queue_segment_bytes;
                let ListedFiles { files, faults, mut strays } = ListedFiles::of(&**self.fs, &path, segment_bytes)?;
                self.wrong_files(&faults);
                self.report.strays.append(&mut strays);
                let queue = QueueUnits::of(files, path, segment_bytes);
                self.queues.entry(topic.to_string()).or_default().insert(queue_id, queue);
                self.report.queues += 1;
            }
        }
        Ok(())
    }

    fn record(&mut self, record: &MessageRecord<'_>) -> Result<(), StoreError> {
        self.report.records += 1;
        // Inner batches belong to queues of another kind.
        let has_unit = has_queue_offset(record.sys_flag) && record.sys_flag & sys_flag::INNER_BATCH == 0;
        let is_deleted = self.deleted_topics.covers(&record.topic, record.physical_offset);
        if !has_unit || is_deleted || self.is_of_deleted_topic(record)? {
            return Ok(());
        }
        self.unit(record, &record.topic, record.queue_id, record.queue_offset)?;
        for (name, offset) in light_queues(&record.topic, &record.properties) {
            // As recovery does: only those that Apache's store created.
            let is_there = self.queues.get(name).is_some_and(|of_topic| of_topic.contains_key(&0));
            if is_there && !self.deleted_topics.covers(name, record.physical_offset) {
                self.unit(record, name, 0, offset)?;
            }
        }
        Ok(())
    }

    /// Whether a record belongs to a topic that Apache's broker deleted, which it does not record: the record has no
    /// queue, or precedes the queue of the recreated topic.
    fn is_of_deleted_topic(&mut self, record: &MessageRecord<'_>) -> Result<bool, StoreError> {
        let found = self.queues.get_mut(&*record.topic).and_then(|of_topic| of_topic.get_mut(&record.queue_id));
        let Some(queue) = found else { return Ok(self.apache_stopped) };
        let first = queue.first();
        if queue.begins_at.is_none() {
            let begins_at = queue.at(&**self.fs, first)?.map_or(0, |unit| unit.physical_offset);
            let is_first = |bytes: &[u8]| {
                decode_record(bytes, false).is_ok_and(|(begin, _)| {
                    begin.topic == record.topic && begin.queue_id == record.queue_id && begin.queue_offset == first
                })
            };
            let mut reader = self.log.cursor();
            // A unit that is damaged points anywhere.
            let head = record_head(&mut reader, begins_at)?.filter(|_| begins_at > record.physical_offset);
            let size = head.map_or(0, |head| head.size.max(0) as usize);
            let is_there = reader.with_bytes(begins_at as u64, size, is_first)? == Some(true);
            queue.begins_at = Some(if is_there { begins_at } else { 0 });
        }
        Ok(record.queue_offset >= first && queue.begins_at.is_some_and(|at| record.physical_offset < at))
    }

    /// Compares a record with its unit in one of its queues.
    fn unit(
        &mut self,
        record: &MessageRecord<'_>,
        topic: &str,
        queue_id: i32,
        queue_offset: i64,
    ) -> Result<(), StoreError> {
        let found = self.queues.get_mut(topic).and_then(|of_topic| of_topic.remove(&queue_id));
        let mut queue = match found {
            Some(queue) => queue,
            None => {
                let directory = self.config.root.join("consumequeue").join(topic);
                let directory = directory.join(queue_id.to_string());
                QueueUnits::missing(directory, self.config.consume_queue_segment_bytes)
            }
        };
        let mut outcome = Ok(());
        let index = self.index_of(&mut queue, record.physical_offset, queue_offset)?;
        if index != Some(queue_offset) {
            let (file, offset) = self.log.files().place(record.physical_offset as u64);
            let why = match index {
                Some(index) => format!("cannot be: its unit is number {index}"),
                None if queue_offset < queue.next => "was given before".to_owned(),
                None => format!("cannot be: the record before has {}", queue.next - 1),
            };
            self.fault(file, offset, format!("queue offset {queue_offset} of {topic}/{queue_id} {why}"));
        }
        if let Some(index) = index {
            outcome = self.compare(&mut queue, record, index);
            (queue.next, queue.physical_offset) = (index + 1, record.physical_offset);
        }
        match self.queues.get_mut(topic) {
            Some(of_topic) => drop(of_topic.insert(queue_id, queue)),
            None => drop(self.queues.entry(topic.to_owned()).or_default().insert(queue_id, queue)),
        }
        outcome
    }

    /// Index of the unit for a record's queue offset; `None` if that is impossible. No checksum covers the field, so if
    /// it is out of sequence, a unit that points to the record takes precedence.
    fn index_of(
        &self,
        queue: &mut QueueUnits,
        physical_offset: i64,
        queue_offset: i64,
    ) -> Result<Option<i64>, StoreError> {
        if queue_offset == queue.next {
            return Ok(Some(queue_offset));
        }
        if let Some(index) = queue.find(&**self.fs, physical_offset)? {
            return Ok(Some(index));
        }
        let missing = queue_offset - queue.next;
        let room = (physical_offset - queue.physical_offset) / SMALLEST_RECORD_BYTES;
        Ok((0..=room).contains(&missing).then_some(queue_offset))
    }

    fn compare(&mut self, queue: &mut QueueUnits, record: &MessageRecord<'_>, index: i64) -> Result<(), StoreError> {
        self.without_record(queue, index)?;
        let size = i32::try_from(record.total_size).unwrap_or(i32::MAX);
        let tags = TagsCode::of(&record.topic, &record.properties, &self.config.message_delay_levels);
        let tags_code = tags.stored_at(record.store_timestamp);
        let is_its = |unit: Unit| {
            let is_place = unit.physical_offset == record.physical_offset && unit.size == size;
            // No file says which delay levels the broker had.
            let is_due_time = matches!(tags, TagsCode::Delay(_)) && unit.tags_code >= record.store_timestamp;
            is_place && (unit.tags_code == tags_code || is_due_time || is_address(unit.tags_code))
        };
        let unit = queue.at(&**self.fs, index)?;
        if unit.is_some_and(is_its) {
            self.report.units += 1;
            return Ok(());
        }
        let is_repaired = self.is_repaired(queue, index, |unit| unit.is_some_and(is_its))?;
        let Some(unit) = unit else {
            let (file, offset) = queue.place(index);
            let what = format!("no unit for the record at {}", record.physical_offset);
            self.fault_unless_recoverable(is_repaired, file, offset, &what);
            return Ok(());
        };
        if is_repaired {
            self.report.unfinished += 1;
            return Ok(());
        }
        let Unit { physical_offset, size: have, tags_code: tags } = unit;
        let what = format!(
            "unit {index} is ({physical_offset}, {have} bytes, tags {tags}), the record is ({}, {size} bytes, tags {tags_code})",
            record.physical_offset
        );
        let (file, offset) = queue.place(index);
        self.fault(file, offset, what);
        Ok(())
    }

    /// Units before `until` that no record was found for: valid only if they are older than the log.
    fn without_record(&mut self, queue: &mut QueueUnits, until: i64) -> Result<(), StoreError> {
        while queue.next < until {
            if queue.next < queue.first() {
                queue.next = queue.first().min(until);
            } else if let Some(unit) = queue.at(&**self.fs, queue.next)? {
                queue.next += 1;
                self.points_nowhere(queue, queue.next - 1, unit, i64::MAX)?;
            } else {
                // A hole that the next unit reveals.
                queue.next = until;
            }
        }
        Ok(())
    }

    /// A unit without a record: valid only if it is older than the log, or points into damage.
    fn points_nowhere(
        &mut self,
        queue: &mut QueueUnits,
        index: i64,
        unit: Unit,
        log_end: i64,
    ) -> Result<(), StoreError> {
        let is_damaged = self.damage.iter().any(|range| range.contains(&unit.physical_offset.cast_unsigned()));
        if unit == Unit::BLANK || unit.physical_offset < self.log_start || is_damaged {
            return Ok(());
        }
        let (file, offset) = queue.place(index);
        let what = format!("unit {index} points to {}, where no such record is", unit.physical_offset);
        if self.is_repaired(queue, index, |recovered| recovered != Some(unit))? {
            self.report.unfinished += 1;
        } else if unit.physical_offset >= log_end {
            self.fault_unless_recoverable(false, file, offset, &what);
        } else {
            self.fault(file, offset, what);
        }
        Ok(())
    }

    /// Whether recovery would leave a correct unit at this position.
    fn is_repaired(
        &self,
        queue: &mut QueueUnits,
        index: i64,
        is_correct: impl FnOnce(Option<Unit>) -> bool,
    ) -> Result<bool, StoreError> {
        let Some(fs) = &self.recovered else { return Ok(false) };
        Ok(is_correct(queue.recovered(&**fs)?.at(&**fs, index)?))
    }

    /// Checks what follows a queue's last record.
    fn rest_of(&mut self, queue: &mut QueueUnits, log_end: i64) -> Result<(), StoreError> {
        queue.next = queue.next.max(queue.first());
        while let Some(unit) = queue.at(&**self.fs, queue.next)? {
            queue.next += 1;
            self.points_nowhere(queue, queue.next - 1, unit, log_end)?;
        }
        let next = queue.next;
        if let Some((file, offset)) = queue.first_byte_set(&**self.fs, next)? {
            let is_cut = match &self.recovered {
                Some(fs) => queue.recovered(&**fs)?.first_byte_set(&**fs, next)?.is_none(),
                None => false,
            };
            self.fault_unless_recoverable(is_cut, file, offset, "bytes behind the last unit");
        }
        Ok(())
    }

    /// A fault, unless the store was not stopped cleanly and recovery, if it is not refused, takes care of it.
    fn fault_unless_recoverable(&mut self, is_repaired: bool, file: PathBuf, offset: u64, what: &str) {
        let is_refused = !self.report.was_clean && self.recovered.is_none();
        if is_repaired || is_refused {
            self.report.unfinished += 1;
        } else {
            self.fault(file, offset, what.to_owned());
        }
    }

    fn fault(&mut self, file: PathBuf, offset: u64, what: String) {
        self.report.fault_count += 1;
        if self.report.faults.len() < KEPT_FAULTS {
            self.report.faults.push(Fault { file, offset, what });
        }
    }
}
