//! Rebuilds the consume queues and the index from the commit log.
//!
//! This is crash recovery from the log's first record. First the abort file and a checkpoint with no queues and no
//! index are synced. Then the old queues are removed, and startup drops the old index, which the checkpoint no longer
//! covers. If interrupted, the next start completes it.

use std::collections::HashMap;
use std::path::Path;
use std::sync::Arc;

use rocketmq_codec::message::MessageRecord;
use rocketmq_env::{Clock, Fs};
use rocketmq_log::{ListedFiles, sync_failed};

use super::archive::restore_manifests;
use super::queue_units::QueueUnits;
use super::verify::{VerifyReport, verify_log};
use crate::checkpoint::{INDEX_DISCARDED, StoreCheckpoint};
use crate::deletion::DeletedTopics;
use crate::directory::{io_at, lock, write_abort};
use crate::record::has_queue_offset;
use crate::recover::FormerEnd;
use crate::topic_directories::TopicDirectories;
use crate::unit::Unit;
use crate::{MessageStore, StoreConfig, StoreError};

/// Rebuilds the consume queues and the index of a stopped store, and closes it cleanly. Queues with no records left in
/// the log are kept, because they hold the next offset. So is the archive, whose damaged manifests are restored.
/// Damaged records stay in the log, and keep their offsets. `progress` receives the checked and total bytes of the log.
///
/// # Errors
/// [`StoreError::LogFaults`] if a file of the log is missing or invalid, if a start would cut the log although it was
/// closed cleanly, or if Apache's broker deleted and recreated a topic more than once; nothing is changed then. Also
/// the errors of [`MessageStore::open`]; calling it again, or opening the store, resumes the rebuild.
pub fn rebuild(
    config: &StoreConfig,
    fs: &Arc<dyn Fs>,
    clock: &Arc<dyn Clock>,
    progress: impl FnMut(u64, u64),
) -> Result<VerifyReport, StoreError> {
    let root = config.root.as_path();
    let deleted_topics = DeletedTopics::load(Arc::clone(fs), root)?;
    let mut topics: HashMap<String, OfTopic> = HashMap::new();
    let mut log_start = i64::MAX;
    let (report, has_damage) = verify_log(config, fs, progress, |record| {
        log_start =
            log_start.min(record.physical_offset - record.physical_offset % config.commit_log_segment_bytes as i64);
        match topics.get_mut(&*record.topic) {
            // The deletion was recorded by this implementation.
            _ if deleted_topics.covers(&record.topic, record.physical_offset) => {}
            Some(topic) => topic.see(record),
            None => topics.entry(record.topic.to_string()).or_default().see(record),
        }
    })?;
    if let Some(fault) = report.faults.first() {
        let (count, file, offset) = (report.fault_count, fault.file.clone(), fault.offset);
        return Err(StoreError::LogFaults { count, file, offset, what: fault.what.clone() });
    }
    if let Some((topic, at)) = topics.iter().find_map(|(topic, of_topic)| Some((topic, of_topic.unclear_at?))) {
        let what = format!("a queue of {topic} begins for the third time: the topic was deleted more than once");
        return Err(StoreError::LogFaults { count: 1, file: config.commit_log_dir.clone(), offset: at as u64, what });
    }
    let lock = lock(&**fs, root)?;
    // Before the abort file records that this implementation ran here.
    let checkpoint = StoreCheckpoint::open(&**fs, root)?;
    write_abort(&**fs, root)?;
    checkpoint.forget_queues()?;
    checkpoint.index_flushed(INDEX_DISCARDED)?;
    checkpoint.sync()?;
    restore_manifests(fs, root, log_start)?;
    let directories = TopicDirectories::load(Arc::clone(fs), root, &mut Vec::new())?;
    let mut former_ends = Vec::new();
    for (topic, of_topic) in &topics {
        if of_topic.recreated_at > 0 {
            deleted_topics.add(&[topic], of_topic.recreated_at, &[])?;
        }
        for queue_id in of_topic.queues.keys() {
            let directory = root.join("consumequeue").join(&*directories.name_of(topic)?).join(queue_id.to_string());
            if has_damage {
                let last = last_unit(&**fs, &directory, config.consume_queue_segment_bytes)?;
                let end = |(offset, unit)| FormerEnd { topic: topic.into(), queue_id: *queue_id, offset, unit };
                former_ends.extend(last.map(end));
            }
            remove_files(&**fs, &directory, config.consume_queue_segment_bytes)?;
        }
    }
    // Any process that takes the lock before the next line completes the rebuild.
    drop(lock);
    let store = MessageStore::open_with_ends(config.clone(), Arc::clone(fs), Arc::clone(clock), former_ends)?;
    store.continue_archived_queues(|_| true)?;
    store.build_index()?;
    store.close_whole()?;
    Ok(report)
}

/// A topic's queues as inferred from its records. If a queue restarts at offset 0, Apache's broker deleted the topic
/// (which it does not record) and it was recreated. Only records from the first restart on belong to queues.
#[derive(Default)]
struct OfTopic {
    /// Offset of the first record that restarted a queue; 0 if none.
    recreated_at: i64,
    /// Whether each queue restarted, by queue id.
    queues: HashMap<i32, bool>,
    /// Offset of a record that started a queue for the third time, which makes it ambiguous which other queues survive.
    unclear_at: Option<i64>,
}

impl OfTopic {
    fn see(&mut self, record: &MessageRecord<'_>) {
        let is_first = has_queue_offset(record.sys_flag) && record.queue_offset == 0;
        match self.queues.get_mut(&record.queue_id) {
            None => drop(self.queues.insert(record.queue_id, false)),
            Some(began_again) if is_first && *began_again => self.unclear_at = Some(record.physical_offset),
            Some(began_again) if is_first => {
                *began_again = true;
                if self.recreated_at == 0 {
                    self.recreated_at = record.physical_offset;
                }
            }
            Some(_) => {}
        }
    }
}

/// If a queue's last record is damaged, only its last unit may say that there was one.
fn last_unit(fs: &dyn Fs, directory: &Path, segment_bytes: u64) -> Result<Option<(i64, Unit)>, StoreError> {
    let ListedFiles { files, .. } = ListedFiles::of(fs, directory, segment_bytes)?;
    QueueUnits::of(files, directory.to_owned(), segment_bytes).last(fs)
}

/// Removes the entries that are named like a queue's files, and nothing else.
fn remove_files(fs: &dyn Fs, directory: &Path, segment_bytes: u64) -> Result<(), StoreError> {
    let ListedFiles { files, faults, .. } = ListedFiles::of(fs, directory, segment_bytes)?;
    let unnamed =
        faults.iter().map(|fault| fault.place().0).filter(|path| files.iter().all(|(_, file, _)| file != path));
    for path in files.iter().map(|(_, path, _)| path.as_path()).chain(unnamed) {
        fs.remove_file(path).map_err(io_at("remove", path))?;
    }
    if fs.exists(directory).map_err(io_at("stat", directory))? {
        fs.sync_dir(directory).map_err(sync_failed(directory))?;
    }
    Ok(())
}
