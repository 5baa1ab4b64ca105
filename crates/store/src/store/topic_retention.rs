//! Retention by topic, and purges.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use super::MessageStore;
use crate::StoreError;
use crate::history::{
    Expiry, ExpiryRound, History, Holds, ReadOffsets, RemovalCause, RetentionRules, TopicSize, TopicUsage,
};

impl MessageStore {
    /// Sets where the topics' own retention comes from. Before a log file is deleted, the messages in it that have not expired by
    /// those rules are copied to the archive. `rules` should return the same map until it changes.
    pub fn set_retention_rules(&self, rules: impl Fn() -> RetentionRules + Send + Sync + 'static) {
        *self.history.rules.write() = Some(Box::new(rules));
    }

    /// Sets where the readers' progress comes from. When space is short, the messages of these topics that are read go
    /// first, and then, if the settings allow it, the oldest of the largest topic; both are
    /// [counted](Self::take_removals). The others are copied to the archive before their log file is deleted, and leave
    /// by [`expire_messages`](Self::expire_messages). `offsets` is called on the housekeeping thread.
    pub fn set_read_offsets(&self, offsets: impl Fn() -> ReadOffsets + Send + Sync + 'static) {
        *self.history.read_offsets.write() = Some(Box::new(offsets));
    }

    /// Sets where the [`Holds`] come from. `holds` is called before each round of expiry and each deletion of a file.
    pub fn set_holds(&self, holds: impl Fn() -> Holds + Send + Sync + 'static) {
        *self.history.holds.write() = Some(Box::new(holds));
    }

    /// Sets what decides which messages and log files have reached their age. It is asked before each step.
    pub fn set_expiry(&self, expiry: impl Fn() -> Expiry + Send + Sync + 'static) {
        *self.history.expiry.write() = Some(Box::new(expiry));
    }

    /// Drops the messages that have reached the end of their topic's own retention. Archived messages of other topics have that of
    /// the log, but stay while their topic is not known to `exist`. Blocks.
    pub fn expire_messages(&self, exists: impl Fn(&str) -> bool) -> Result<(), StoreError> {
        let config = self.background.retention.read().clone();
        // The time first: holds that are older than it could lack a message that has expired by then.
        let (now_ms, log_end) = self.history.expiry().time(&*self.background.clock);
        let holds = self.history.holds(&config);
        let round = ExpiryRound { now_ms, log_end, of_log: config.file_reserved_time, holds };
        self.change_history(|history| history.expire(&*self.background.clock, &round, exists))
    }

    /// The position for [`purge`](Self::purge) that drops the messages of a topic that were stored before a time.
    pub fn position_at(&self, topic: &str, before_ms: i64) -> Result<i64, StoreError> {
        self.dispatcher.catch_up();
        self.while_open(|| self.history.position_at(topic, before_ms))
    }

    /// What a topic holds before a position of the commit log. Blocks.
    pub fn topic_usage(&self, topic: &str, position: i64) -> Result<TopicUsage, StoreError> {
        self.dispatcher.catch_up();
        self.while_open(|| self.history.usage(topic, position))
    }

    /// The bytes of a topic's readable records whose retention has not ended. The first call for a topic reads all its
    /// queue entries, and later ones only what has changed, until it is deleted or
    /// [forgotten](Self::forget_topic_size). Blocks.
    pub fn topic_size(&self, topic: &str) -> Result<TopicSize, StoreError> {
        self.dispatcher.catch_up();
        self.while_open(|| self.history.size(topic, self.counted_from_ms(topic)))
    }

    /// Frees what [`topic_size`](Self::topic_size) keeps for a topic: 32 bytes for every 512 messages.
    pub fn forget_topic_size(&self, topic: &str) {
        self.history.ledger.forget(topic);
    }

    /// The position for [`purge`](Self::purge) that leaves the newest messages of a topic, as many as fit into `bytes`; 0 if all do.
    /// It calls [`topic_size`](Self::topic_size), and reads the queue entries of the others. Blocks.
    pub fn position_keeping(&self, topic: &str, bytes: u64) -> Result<i64, StoreError> {
        self.dispatcher.catch_up();
        self.while_open(|| self.history.position_keeping(topic, self.counted_from_ms(topic), bytes))
    }

    /// The first store timestamp whose retention has not ended. The store's own clock decides that, even while it may
    /// not let anything expire: a message that merely does not count stays readable.
    fn counted_from_ms(&self, topic: &str) -> i64 {
        let of_log = self.background.retention.read().file_reserved_time;
        let time = self.history.rules().get(topic).map_or(of_log, |keep| keep.time(of_log));
        self.history.kept_from_ms(self.background.clock.now_ms(), time)
    }

    /// Durably drops the messages of a topic before a position of the commit log. After a failure it can be repeated.
    pub fn purge(&self, topic: &str, position: i64) -> Result<(), StoreError> {
        self.change_history(|history| {
            history.raise_cutoff(topic, position)?;
            // Retention repeats and reports a failure. On a full disk this makes room for the cutoffs.
            let _ = history.archive.tidy();
            history.cutoffs.save().inspect(|()| self.background.checkpoint.touch())
        })
    }

    /// By topic: the position of the commit log before which its messages have expired or were purged.
    pub fn cutoffs(&self) -> Arc<BTreeMap<String, i64>> {
        self.history.cutoffs.all()
    }

    /// One topic's entry of [`cutoffs`](Self::cutoffs); 0 without one.
    pub fn cutoff(&self, topic: &str) -> i64 {
        self.history.cutoffs.of(topic)
    }

    /// A position of the commit log before which neither the log nor the archive has a record of a topic.
    pub fn stored_from(&self, topic: &str) -> i64 {
        // The log first: what leaves it meanwhile is in the archive by then.
        let log_start = self.min_physical_offset();
        self.history.archive.start_of(topic).map_or(log_start, |archived| archived.min(log_start))
    }

    /// As [`stored_from`](Self::stored_from), for the messages that have not expired and were not purged.
    pub fn readable_from(&self, topic: &str) -> i64 {
        self.stored_from(topic).max(self.history.cutoffs.of(topic))
    }

    /// Raises the cutoffs to another replica's, as far as this log goes.
    pub fn raise_cutoffs(&self, cutoffs: &BTreeMap<String, i64>) -> Result<(), StoreError> {
        let own = self.cutoffs();
        let mut higher = cutoffs.iter().filter(|(topic, position)| own.get(*topic) < Some(position)).peekable();
        // Equal tables are the usual case, and comparing them needs no lookups.
        if *own == *cutoffs || higher.peek().is_none() {
            return Ok(());
        }
        self.change_history(|history| higher.try_for_each(|(topic, position)| history.raise_cutoff(topic, *position)))
    }

    /// Durably lowers the cutoffs to another replica's. Messages that are still in the log become readable again.
    pub fn lower_cutoffs(&self, cutoffs: &BTreeMap<String, i64>) -> Result<(), StoreError> {
        self.change_history(|history| history.lower_cutoffs(cutoffs))
    }

    /// When the messages came out of a backup, in milliseconds since the epoch. Their retention counts from then.
    pub fn restored_ms(&self) -> Option<i64> {
        self.history.cutoffs.restored_ms()
    }

    /// Sets [`restored_ms`](Self::restored_ms), which is saved with the cutoffs.
    pub fn set_restored_ms(&self, time_ms: Option<i64>) {
        self.history.cutoffs.set_restored_ms(time_ms);
    }

    /// The parts of the log that were written while the time was in doubt, oldest first.
    pub fn doubts(&self) -> Vec<crate::Doubt> {
        self.history.cutoffs.doubts.read().clone()
    }

    /// Sets the [`doubts`](Self::doubts), which are saved with the cutoffs.
    pub fn set_doubts(&self, doubts: Vec<crate::Doubt>) {
        self.history.cutoffs.set_doubts(doubts);
    }

    /// The first store timestamp that a retention of `time` keeps at `now_ms`.
    pub fn kept_from_ms(&self, now_ms: i64, time: Duration) -> i64 {
        self.history.kept_from_ms(now_ms, time)
    }

    /// Makes the cutoffs durable.
    pub fn save_cutoffs(&self) -> Result<(), StoreError> {
        self.change_history(|history| history.cutoffs.save())
    }

    /// What is wrong with `config/topicCutoffs.json`, if this store was opened with its previous version.
    pub fn cutoffs_fallback(&self) -> Option<&str> {
        self.history.cutoffs.fallback.as_deref()
    }

    /// The topics with archived messages that no manifest listed when this store was opened. They are served.
    pub fn rescued_topics(&self) -> impl Iterator<Item = &str> {
        self.history.rescued.iter().map(String::as_str)
    }

    /// How many messages of which topic were removed before their retention had ended, since the last call.
    pub fn take_removals(&self) -> BTreeMap<(String, RemovalCause), i64> {
        std::mem::take(&mut self.history.removals.lock())
    }

    /// Bytes of a topic's files in the archive.
    pub fn archived_bytes(&self, topic: &str) -> u64 {
        self.history.archive.catalog().bytes_of(topic)
    }

    /// Whether a read from this offset of a queue would go to the archive. It reads no file.
    pub fn is_archived(&self, topic: &str, queue_id: i32, offset: i64) -> bool {
        self.has_archive()
            && self
                .queues
                .find(topic, queue_id)
                .is_some_and(|queue| offset.max(queue.readable().0) < queue.archive_end())
    }

    /// Whether the archive has any message.
    pub fn has_archive(&self) -> bool {
        self.history.archive.has_objects()
    }

    /// Lets each queue that only the archive still knows continue after its archived messages. A topic that is not known to `exist`
    /// and has no other queue leaves the archive instead; the files that keep its records are returned. Nothing else may write to
    /// the store meanwhile, and it must not be a copy that has yet to catch up.
    pub fn continue_archived_queues(&self, exists: impl Fn(&str) -> bool) -> Result<Vec<PathBuf>, StoreError> {
        let (mut ends, mut detached) = (Vec::new(), Vec::new());
        for topic in self.history.archived_topics() {
            let queues = self.queues.of_topic(&topic);
            if queues.iter().all(|queue| queue.max_offset() == 0) && !exists(&topic) {
                detached.append(&mut self.history.detach(&topic)?);
            }
            let lost = queues.iter().filter(|queue| queue.max_offset() == 0 && queue.archive_end() > 0);
            ends.extend(lost.map(|queue| (topic.clone(), queue.queue_id(), queue.archive_end())));
        }
        self.continue_expired_queues(&ends).map(|()| detached)
    }

    /// Runs `change` while no queue is deleted, the log is not truncated, and the store stays open.
    pub(super) fn change_history<T>(
        &self,
        change: impl FnOnce(&History) -> Result<T, StoreError>,
    ) -> Result<T, StoreError> {
        let _no_deletion = self.deleting.lock();
        // Messages expire after a failed flush too.
        if let Err(error @ (StoreError::Closed | StoreError::ReadOnly)) = self.queues.health.ensure_running() {
            return Err(error);
        }
        self.dispatcher.catch_up();
        change(&self.history)
    }
}
