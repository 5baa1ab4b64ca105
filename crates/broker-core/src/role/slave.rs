//! What a slave copies from its master: the log, tables and progress (`SlaveSynchronize`). All calls block and must not
//! run concurrently.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::Ordering;

use rocketmq_codec::body::{SubscriptionGroupWrapper, TopicConfigSerializeWrapper};
use rocketmq_codec::message::MessageRecord;
use rocketmq_log::with_causes;
use rocketmq_store::StoreError;

use super::Runtime;
use super::reconcile::reconcile_offsets;
use crate::context::Core;
use crate::event::BrokerEvent;
use crate::meta::WritePolicy;
use crate::meta::delay_offsets::DelayOffsets;
use crate::meta::offsets::Offsets;
use crate::meta::request_modes::RequestModeFile;
use crate::names;
use crate::pipeline::routing::destination;
use crate::services::housekeeping::persist_tables;
use crate::services::runner::Attempt;

/// The progress of the master's consumers and services. It applies only once the slave's log has reached `log_end`:
/// before that it would skip messages whose retries or deliveries the slave lacks.
#[derive(Debug)]
pub struct Progress {
    /// Offsets of groups and of the transaction checker, by `topic@group`.
    pub offsets: BTreeMap<String, Offsets>,
    /// Offsets of the delay levels.
    pub delays: DelayOffsets,
    /// The timer checkpoint, if the master has timers.
    pub timers: Option<Vec<u8>>,
    /// Deleted topics, each with the log position of its deletion.
    pub deletions: BTreeMap<String, i64>,
    /// Start of the master's log after the rest was read.
    pub log_start: i64,
    /// Its end.
    pub log_end: i64,
}

impl Runtime {
    /// See [`MessageStore::append_copy`](rocketmq_store::MessageStore::append_copy). Adds to `unknown` the topic and id of each queue
    /// that gets a message, now or after a wait, but is not in the topic table on disk.
    pub fn append_copy(
        &self,
        position: i64,
        bytes: &[u8],
        unknown: &mut BTreeSet<(String, i32)>,
    ) -> Result<usize, StoreError> {
        let mut known = (String::new(), 0);
        self.core
            .store
            .append_copy(position, bytes, |record: &MessageRecord<'_>| {
                let waits = [names::RMQ_SYS_SCHEDULE_TOPIC, names::TIMER_TOPIC, names::TRANS_HALF_TOPIC]
                    .contains(&&*record.topic);
                let (topic, queue_id) = waits
                    .then(|| destination(&record.properties))
                    .flatten()
                    .unwrap_or((&record.topic, record.queue_id));
                if known.0 != topic {
                    topic.clone_into(&mut known.0);
                    let topics = &self.core.meta.topics;
                    known.1 = topics
                        .select(topic)
                        .filter(|topic| topics.is_on_disk(topic))
                        .map_or(0, |topic| topic.config().write_queue_nums);
                }
                if queue_id >= known.1 {
                    unknown.insert((topic.to_owned(), queue_id));
                }
            })
            .inspect_err(|error| self.core.writer.replicas.write_failed(error, bytes.len()))
    }

    /// Lets consumers see what was copied; in controller mode up to the master's confirm offset.
    pub fn show_copied(&self, confirm_offset: Option<i64>) {
        let Core { waiters, store, .. } = &*self.core;
        if let Some(offset) = confirm_offset {
            waiters.set_confirmed(offset.min(store.max_physical_offset()).max(waiters.confirmed()));
            waiters.wake_confirmed();
        }
        waiters.wake_arrived(&mut Vec::new());
    }

    /// Durably truncates the log at `position`, with everything that points past it.
    pub fn truncate(&self, position: i64) -> Result<(), String> {
        let Core { store, meta, waiters, timers, latest_ends, clock, .. } = &*self.core;
        let bytes = store.max_physical_offset() - position;
        if bytes <= 0 {
            return Ok(());
        }
        self.has_foreign_progress.store(true, Ordering::Release);
        waiters.set_confirmed(waiters.confirmed().min(position));
        let cut = || -> Attempt {
            store.truncate(position)?;
            latest_ends.clear();
            timers.iter().try_for_each(|timers| timers.lock().log_truncated())?;
            Ok(reconcile_offsets(store, meta, clock.now_ms())?)
        };
        cut().map_err(|error| with_causes(&*error))?;
        let text =
            format!("truncated the commit log at {position}: the master does not have the {bytes} bytes behind that");
        meta.config().events.emit(BrokerEvent::ReplicationProblem { text });
        Ok(())
    }

    /// Replaces topics, groups and request modes by the master's.
    pub fn adopt_tables(
        &self,
        topics: TopicConfigSerializeWrapper,
        groups: SubscriptionGroupWrapper,
        modes: RequestModeFile,
    ) {
        let meta = &self.core.meta;
        meta.static_topics.replace(topics.topic_queue_mapping_detail_map.unwrap_or_default());
        meta.topics.replace(topics.topic_config_table);
        meta.groups.replace(groups);
        meta.request_modes.replace(modes);
    }

    /// Replaces this broker's progress by the master's. The log must have reached [`Progress::log_end`].
    pub fn adopt_progress(&self, progress: Progress) -> Result<(), String> {
        let Core { store, meta, stats, timers, writer, .. } = &*self.core;
        for (topic, end) in progress.deletions {
            if end > store.min_physical_offset() && !store.is_deleted(&topic, end - 1) {
                store.repeat_deletion(&topic, end).map_err(|error| with_causes(&error))?;
                meta.topics.forget_queues(&topic);
            }
        }
        meta.offsets.replace(progress.offsets);
        *meta.delay_offsets.lock() = progress.delays;
        if let Some(checkpoint) = progress.timers {
            *meta.timer_checkpoint.lock() = checkpoint;
        }
        writer.replicas.upstream.lock().log_start = progress.log_start;
        // Before this slave can be elected, no crash may bring the progress of another history back.
        if self.has_foreign_progress.load(Ordering::Acquire) {
            timers
                .iter()
                .try_for_each(|timers| timers.lock().follow().map(drop))
                .map_err(|error| with_causes(&*error))?;
            if !persist_tables(meta, stats, WritePolicy::Periodic) {
                return Err("the master's offsets cannot be written to config/".to_owned());
            }
            self.has_foreign_progress.store(false, Ordering::Release);
        }
        Ok(())
    }
}
