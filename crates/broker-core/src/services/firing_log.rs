//! The firings of schedules as records in the commit log.
//!
//! A firing is appended directly before its message, and counts only if the next record is that message. A log can lose only its end, so
//! wherever a crash or a failover cuts it, a due time has fired exactly if its message is there.

use std::io::{self, Write};
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use rocketmq_codec::message::properties::{self, name};
use rocketmq_codec::message::{MessageRecord, decode_record};
use rocketmq_codec::{Refusal, json};
use rocketmq_env::Fs;
use rocketmq_store::{MessageStore, StoreError};
use serde::{Deserialize, Serialize};

use crate::derived::{DerivedState, Presence};
use crate::error::{Attempt, BrokerError, store_error};
use crate::event::BrokerEvent;
use crate::message::batch::{Batch, InnerMessage};
use crate::message::queue_entries::{first_offset_from, is_before};
use crate::meta::progress::Progress;
use crate::meta::schedules::progress::{Fired, ScheduleProgress};
use crate::names::FIRING_TOPIC;
use crate::persist::checkpoint::{CheckpointFile, Reach};
use crate::persist::follower::Follower;
use crate::pipeline::delivery::CHUNK;
use crate::pipeline::writer::Writer;

pub(crate) const FILE: &str = "config/scheduleProgress.json";
/// In a field that no sender can set, because other brokers let clients write to the topic.
const MARK: i64 = -0x4649_5249_4E47;

/// The body of a record.
#[derive(Debug, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct Firing {
    pub(crate) schedule_id: String,
    pub(crate) message_id: String,
    pub(crate) fired: Fired,
}

impl Firing {
    /// Adds its record. The caller adds the message next.
    pub(crate) fn add_to(&self, batch: &mut Batch, Writer { store, meta, clock, .. }: &Writer) -> Result<(), Refusal> {
        let body = serde_json::to_vec(self).map_err(Refusal::system_error)?;
        let queue = store.queue(FIRING_TOPIC, 0).map_err(store_error)?;
        let record =
            InnerMessage::new(FIRING_TOPIC, &body, String::new(), meta.advertised().store_host, clock.now_ms());
        let record = InnerMessage { prepared_transaction_offset: MARK, ..record };
        batch.push(store, None, &queue, record).map_err(Refusal::system_error)
    }

    /// `None` unless `record` is a firing and `next` its message.
    fn completed(record: &MessageRecord<'_>, next: &MessageRecord<'_>) -> Option<Self> {
        let firing: Self = serde_json::from_slice(record.body).ok()?;
        let is_its_message = properties::get(&next.properties, name::UNIQ_KEY) == Some(firing.message_id.as_str());
        (record.prepared_transaction_offset == MARK && is_its_message).then_some(firing)
    }
}

/// What lies at the position of a firing.
enum Found {
    /// The log ends behind it. On a slave its message may still arrive.
    Open,
    Damaged,
    /// With the end of the record behind it.
    Closed(Option<Firing>, i64),
}

fn read_at(store: &MessageStore, position: i64, bytes: &mut Vec<u8>) -> Result<Found, StoreError> {
    bytes.clear();
    // From the log itself, which still has a message that was purged or whose topic was deleted.
    let read = match store.records_from(position, 2, usize::MAX, bytes) {
        Err(StoreError::NoRecord { .. }) => return Ok(Found::Damaged),
        read => read?,
    };
    let Ok((record, length)) = decode_record(bytes, false) else { return Ok(Found::Damaged) };
    if let Ok((next, _)) = decode_record(bytes.get(length..).unwrap_or_default(), false) {
        return Ok(Found::Closed(Firing::completed(&record, &next), read.next_physical_offset));
    }
    match store.records_from(read.next_physical_offset, 1, usize::MAX, &mut Vec::new()) {
        Err(StoreError::NoRecord { .. }) => Ok(Found::Damaged),
        // One that was appended meanwhile is for the next call.
        read => read.map(|_| Found::Open),
    }
}

/// Adds the firings that `progress` lacks, as far as their messages end by `limit`.
fn read_into(progress: &mut ScheduleProgress, writer: &Writer, limit: i64) -> Result<(), StoreError> {
    let Writer { store, meta, .. } = writer;
    let (mut next, mut bytes) = (first_offset_from(store, FIRING_TOPIC, 0, progress.position)?, Vec::new());
    loop {
        let entries = store.entries(FIRING_TOPIC, 0, next, CHUNK)?;
        let Some(last) = entries.last() else { return Ok(()) };
        next = last.queue_offset + 1;
        for entry in entries {
            let end = entry.physical_offset + i64::from(entry.size);
            if end > limit {
                return Ok(());
            }
            match read_at(store, entry.physical_offset, &mut bytes)? {
                Found::Closed(firing, message_end) if message_end <= limit => {
                    firing.into_iter().for_each(|firing| progress.add(firing.schedule_id, firing.fired));
                }
                Found::Closed(..) | Found::Open => return Ok(()),
                Found::Damaged => {
                    let cause = format!(
                        "the firing at {} of the commit log is damaged, so its due time may fire again; run `store verify`",
                        entry.physical_offset
                    );
                    meta.config().events.emit(BrokerEvent::Repaired { files: "the progress of schedules", cause });
                }
            }
            (progress.position, progress.next_offset) = (end, Some(entry.queue_offset + 1));
        }
    }
}

/// The firings up to the confirm offset, on masters and slaves.
pub(crate) struct Firings {
    writer: Arc<Writer>,
    confirmed: Mutex<ScheduleProgress>,
    written: Mutex<ScheduleProgress>,
    file: CheckpointFile,
}

fn reach_of(&ScheduleProgress { position, .. }: &ScheduleProgress) -> Reach {
    Reach { from: position, to: position, confirmed: position }
}

impl Firings {
    pub(crate) fn open(fs: &Arc<dyn Fs>, writer: Arc<Writer>) -> Result<Self, BrokerError> {
        let (file, loaded) = CheckpointFile::open(fs, &writer.store, FILE, |text, _| {
            let progress: ScheduleProgress = serde_json::from_reader(text)?;
            Ok((progress.clone(), reach_of(&progress)))
        })?;
        let loaded = loaded.unwrap_or_default();
        Ok(Self { confirmed: loaded.clone().into(), written: loaded.into(), file, writer })
    }

    /// How far the schedules have fired by the whole log. For a master, before its first firing.
    pub(crate) fn read_progress(&self) -> Result<ScheduleProgress, Refusal> {
        // The saved position may lie past the end of a log that was truncated. Unless the file is written now, the next
        // start would resume there, and miss the firings that this master appends before it.
        if self.file.saved().is_invalid {
            self.file.save(&self.writer.store, |out| self.write(out)).map_err(Refusal::system_error)?;
        }
        let mut progress = self.confirmed.lock().clone();
        read_into(&mut progress, &self.writer, i64::MAX).map_err(store_error)?;
        Ok(progress)
    }
}

impl DerivedState for Firings {
    fn needs_log_before(&self, Writer { store, .. }: &Writer, position: i64) -> Result<bool, StoreError> {
        is_before(store, FIRING_TOPIC, 0, first_offset_from(store, FIRING_TOPIC, 0, self.file.position())?, position)
    }

    fn loss(&self, writer: &Writer, _: &str, _: Presence) -> Result<Option<&'static str>, StoreError> {
        let next = if self.file.saved().reach.is_some() { self.confirmed.lock().next_offset } else { Some(0) };
        let has_gap = next.unwrap_or(i64::MAX) < writer.store.min_offset(FIRING_TOPIC, 0)?;
        Ok(has_gap.then_some("a schedule that has not fired since the start of the commit log may repeat times"))
    }

    /// Each firing is in the log.
    fn pass_on(&self, _: &Writer) -> Attempt {
        Ok(())
    }

    fn share(&self, _: &Writer, progress: &mut Progress) {
        progress.schedules = Some(self.confirmed.lock().clone());
    }

    fn adopt(&self, writer: &Writer, progress: &mut Progress, _: bool) -> Attempt {
        if let Some(of_master) = progress.schedules.take() {
            self.confirmed.lock().merge(of_master, &writer.meta.schedules.all());
        }
        Ok(())
    }

    fn follower(&self) -> Option<&dyn Follower> {
        Some(self)
    }
}

impl Follower for Firings {
    fn apply(&self) -> Attempt<Duration> {
        let (writer, meta, confirmed) = (&self.writer, &self.writer.meta, &mut *self.confirmed.lock());
        read_into(confirmed, writer, writer.replicas.confirm_offset())?;
        // A slave may not have applied a schedule yet whose firing it has. And a deletion that is not saved can be undone by a crash.
        if let Some(schedules) = meta.is_master().then(|| meta.schedules.all_if_saved()).flatten() {
            confirmed.keep_only(&schedules);
        }
        Ok(Duration::from_millis(meta.config().flush_consumer_offset_interval.max(1)))
    }

    /// Only a log that loses confirmed records gets here. Their times stay fired, because consumers may have seen them.
    fn rewind(&self, end: i64) -> Attempt {
        let confirmed = &mut *self.confirmed.lock();
        if confirmed.position > end {
            (confirmed.position, confirmed.next_offset) = (end, None);
        }
        Ok(())
    }

    fn checkpoint(&self) -> Option<&CheckpointFile> {
        Some(&self.file)
    }

    fn is_due(&self, _: bool) -> bool {
        *self.written.lock() != *self.confirmed.lock()
    }

    fn write(&self, out: &mut dyn Write) -> io::Result<Reach> {
        let written = &mut *self.written.lock();
        written.clone_from(&self.confirmed.lock());
        out.write_all(&json::to_vec_pretty(written)).map(|()| reach_of(written))
    }
}
