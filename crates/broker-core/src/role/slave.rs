//! What a slave copies from its master: the log, tables and progress (`SlaveSynchronize`). All calls block and must not
//! run concurrently.
//!
//! A slave's log is a copy of the master's, byte for byte, and consumers see it up to the master's confirm offset.
//! Before a slave shortens its log it begins a new *run*, from which the controller learns that this is no longer the
//! log that it knows.

use std::collections::{BTreeMap, BTreeSet};

use rocketmq_codec::message::MessageRecord;
use rocketmq_log::with_causes;
use rocketmq_store::{Expiry, Holds, IncomingObject, MessageStore, StoreError};

pub use super::replay::Named;
use super::snapshot::Tables;
use super::{Runtime, expiry, replay};
use crate::context::Core;
use crate::deduplication::marks::may_be_indexed;
use crate::deletion::{Deleted, Offsets};
use crate::message::destination::destination;
use crate::meta::WritePolicy;
use crate::meta::progress::Progress;
use crate::names;
use crate::pipeline::change_log::is_last_word;

/// What was among the records that a slave has appended.
#[derive(Debug, Default)]
pub struct Copied {
    /// Topic and id of each queue that gets a message, now or after a wait, but is not in the topic table on disk.
    pub unknown_queues: BTreeSet<(String, i32)>,
    /// Whether there were records of the change log.
    pub has_changes: bool,
    /// Whether one was the last word of a [planned stop](super::planned_stop).
    pub has_last_word: bool,
}

impl Runtime {
    /// See [`MessageStore::append_copy`](rocketmq_store::MessageStore::append_copy).
    pub fn append_copy(&self, position: i64, bytes: &[u8], copied: &mut Copied) -> Result<usize, StoreError> {
        debug_assert!(!self.core.writer.replicas.is_leading(), "a master copies no records from another log");
        let (mut known, may_use_reserve) = ((String::new(), 0), self.may_use_reserve());
        let mut has_marks = false;
        let each = |record: &MessageRecord<'_>| {
            has_marks = has_marks || may_be_indexed(record);
            if record.topic == names::CHANGE_TOPIC {
                copied.has_changes = true;
                copied.has_last_word |= is_last_word(record);
                return true;
            }
            let waits = names::WAITING_TOPICS.contains(&&*record.topic);
            let (topic, queue_id) =
                waits.then(|| destination(&record.properties)).flatten().unwrap_or((&record.topic, record.queue_id));
            if known.0 != topic {
                topic.clone_into(&mut known.0);
                let topics = &self.core.meta.topics;
                known.1 = topics
                    .select(topic)
                    .filter(|topic| topics.is_on_disk(topic))
                    .map_or(0, |topic| topic.config().write_queue_nums);
            }
            if queue_id >= known.1 {
                copied.unknown_queues.insert((topic.to_owned(), queue_id));
            }
            may_use_reserve
        };
        let appended = self.core.store.append_copy(position, bytes, each);
        let appended =
            appended.inspect_err(|error| self.core.writer.replicas.fitness.write_failed(error, bytes.len()))?;
        if !has_marks && appended > 0 {
            self.core.writer.deduplication.copied_unmarked(position..position + appended as i64);
        }
        Ok(appended)
    }

    /// A slave that stopped at its limit would leave the in-sync set, and then not even a deletion could be confirmed. So it uses half
    /// of its reserve while the master's disk fills too, and the rest for what a full master still writes.
    fn may_use_reserve(&self) -> bool {
        match self.core.store.writable() {
            Err(StoreError::DiskFull { used_percent, limit_percent, .. }) => {
                2 * used_percent <= limit_percent + 100 || self.core.writer.replicas.upstream.lock().is_full
            }
            _ => false,
        }
    }

    /// Lets consumers see what was copied; in controller mode up to the master's confirm offset.
    pub fn show_copied(&self, confirm_offset: Option<i64>) {
        let Core { waiters, store, .. } = &*self.core;
        if let Some(offset) = confirm_offset {
            // A new master may know a lower confirm offset than this slave, but what was confirmed stays so.
            let confirmed_here = offset.min(store.max_physical_offset());
            waiters.set_confirmed(confirmed_here.max(waiters.confirmed()));
            waiters.wake_confirmed();
        }
        waiters.wake_arrived(&mut Vec::new());
    }

    /// Applies the new records of the change log, and returns what they only name.
    pub fn apply_changes(&self) -> Result<Named, String> {
        replay::catch_up(&self.core.writer).map_err(|refusal| refusal.remark)
    }

    /// For a slave of Apache's master, whose tables are newer than the change records of the masters before it.
    pub fn skip_changes(&self) {
        self.core.meta.set_change_position(self.core.store.max_physical_offset());
    }

    /// Durably truncates the log at `position`, with everything that points past it.
    ///
    /// That may be before the confirm offset, if no complete replica was left and the controller has elected another.
    pub fn truncate(&self, position: i64) -> Result<(), String> {
        let bytes = self.core.store.max_physical_offset() - position;
        if bytes <= 0 {
            return Ok(());
        }
        let text =
            format!("truncated the commit log at {position}: the master does not have the {bytes} bytes behind that");
        let end = self.core.store.record_boundary(position).map_err(|error| with_causes(&error))?;
        // Its progress may count what is cut off, such as the delivery of a delayed message. If it were elected with
        // that progress, it would never deliver the message. The new run keeps it from counting as complete until it is
        // in sync again, and so has the master's progress.
        if let Some(runs) = &self.core.runs
            && let Err(error) = runs.start_anew()
        {
            // It has taken effect in memory, which is what the controller gets.
            tracing::warn!(cause = %error, "cannot record that this replica is incomplete");
        }
        self.core.writer.replicas.review.notify_one();
        self.shorten_log(end, text, |store| store.truncate(end))
    }

    /// Durably empties a log that ends before the master's starts.
    pub fn discard_log(&self) -> Result<(), String> {
        let end = self.core.store.max_physical_offset();
        self.empty_log(format!(
            "copying the master anew: this log ends at {end}, and retention has deleted what follows that"
        ))
    }

    /// Durably empties the log, and reports `text`.
    pub(super) fn empty_log(&self, text: String) -> Result<(), String> {
        let Core { meta, runs, writer, .. } = &*self.core;
        // The new run is on disk first. If the log were emptied first and the broker then crashed, it could continue
        // its old run, still count as complete, and be elected with an empty log.
        if let Some(runs) = runs {
            runs.start_anew().map_err(|error| with_causes(&error))?;
        }
        // The copy waits for the registration of the new run.
        writer.replicas.review.notify_one();
        let discarded = self.shorten_log(0, text, MessageStore::discard_log);
        for topic in meta.topics.all() {
            meta.topics.forget_queues(topic.name());
        }
        discarded
    }

    fn shorten_log(
        &self,
        end: i64,
        text: String,
        shorten: impl Fn(&MessageStore) -> Result<(), StoreError>,
    ) -> Result<(), String> {
        self.driver.truncate(end, shorten).map_err(|error| with_causes(&*error))?;
        self.report(text);
        self.driver.save_tables(WritePolicy::Periodic)
    }

    /// Replaces topics, groups, request modes, schedules and quotas by the master's. With a change log they are on disk when this returns, because a
    /// replay could not restore them.
    pub fn adopt_tables(&self, tables: Tables) -> Result<(), String> {
        let meta = &self.core.meta;
        let (former_topics, former_groups) = (meta.topics.all(), meta.groups.names());
        meta.static_topics.replace(tables.mappings);
        meta.topics.replace(tables.topics);
        meta.topics.replace_unfinished_deletions(tables.unfinished_deletions);
        meta.groups.set_is_copy(tables.position.is_some());
        meta.groups.replace(tables.groups);
        for topic in former_topics.iter().filter(|topic| !meta.topics.contains(topic.name())) {
            meta.deletions.publish(Deleted::Topic(topic.name()), Offsets::Copied);
        }
        for group in former_groups.iter().filter(|group| meta.groups.get(group).is_none()) {
            meta.deletions.publish(Deleted::Group(group), Offsets::Copied);
        }
        meta.request_modes.replace(tables.modes);
        meta.versions.replace(tables.versions);
        tables.schedules.into_iter().for_each(|schedules| meta.schedules.replace(schedules));
        if let Some((quotas, creators)) = tables.quotas {
            if !meta.config().is_further_group() {
                meta.quotas.replace(quotas);
            }
            meta.creators.replace(creators);
        }
        let Some(position) = tables.position else { return Ok(()) };
        meta.checkpoint.adopt(tables.log_id, position);
        self.driver.save_tables(WritePolicy::OnChange)
    }

    /// Undoes what this broker has dropped by a purge that was never confirmed, or by a retention that the master does not have. It
    /// needs the master's tables.
    pub fn lower_cutoffs(&self, of_master: &BTreeMap<String, i64>) -> Result<(), String> {
        let Core { store, writer, master_expiry, .. } = &*self.core;
        // Or what an earlier master has decided would raise them again.
        *master_expiry.lock() = expiry::NOTHING;
        let own = store.cutoffs();
        // Records in the log are indexed regardless of the cutoff.
        let hidden_before = |parent: &str| {
            let from = store.stored_from(parent).max(of_master.get(parent).copied().unwrap_or(0));
            Some(store.min_physical_offset().min(*own.get(parent)?)).filter(|before| *before > from)
        };
        writer.lite.restoring(hidden_before, || store.lower_cutoffs(of_master)).map_err(|error| with_causes(&*error))
    }

    /// For a slave that copies a log without reaching the master's main port, and so never learns what has expired there.
    pub fn expire_by_own_clock(&self) {
        super::holds::adopt(&self.core, Holds::default(), None);
        *self.core.master_expiry.lock() = Expiry::OwnClock;
    }

    /// Durably adds an object of the master's archive. Its messages of lite topics are indexed afterwards.
    pub fn adopt_object(&self, object: IncomingObject<'_>) -> Result<(), String> {
        let (Core { store, writer, .. }, topic) = (&*self.core, object.topic().to_owned());
        let before = |parent: &str| (parent == topic).then(|| store.min_physical_offset());
        writer.lite.restoring(before, || object.finish()).map_err(|error| with_causes(&*error))
    }

    /// Defers the indexing of adopted objects until the result is dropped, so that the archive is read once for all of them.
    #[must_use]
    pub fn defer_lite_indexing(&self) -> impl Sized {
        self.core.writer.lite.defer_archive()
    }

    /// Replaces this broker's progress by the master's. The log must have reached [`Progress::log_end`].
    pub fn adopt_progress(&self, progress: Progress) -> Result<(), String> {
        self.driver.adopt(progress).map_err(|error| with_causes(&*error))
    }
}
