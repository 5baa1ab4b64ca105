//! Queues whose first files are gone although the log still has their messages.

use std::collections::HashMap;
use std::sync::Arc;

use rocketmq_codec::message::{MessageRecord, sys_flag};
use smol_str::SmolStr;

use super::Recovery;
use crate::StoreError;
use crate::integrity::{LogCursor, Piece};
use crate::light::light_queues;
use crate::queue::{Head, Queue};
use crate::record::has_queue_offset;

/// Queues by their number, and what their files begin with.
type OfTopic = HashMap<i32, (Arc<Queue>, Head)>;

/// Queues that may have lost their head.
#[derive(Default)]
struct Suspects {
    queues: HashMap<SmolStr, OfTopic>,
    lost: Vec<Arc<Queue>>,
}

impl Suspects {
    /// Moves the queue of a record to the lost ones if the record lies before what is left of it.
    fn see(&mut self, topic: &str, queue_id: i32, queue_offset: i64, physical_offset: i64) {
        let Some(of_topic) = self.queues.get_mut(topic) else { return };
        let is_lost = of_topic.get(&queue_id).is_some_and(|(_, head)| head.is_behind(queue_offset, physical_offset));
        if is_lost && let Some((queue, _)) = of_topic.remove(&queue_id) {
            self.lost.push(queue);
        }
        if of_topic.is_empty() {
            self.queues.remove(topic);
        }
    }
}

impl Recovery<'_> {
    /// The queues that have lost their first units although the messages are still in the log, which begins at `log_start`.
    ///
    /// If a queue's first unit points at or before the start of the log, retention removed its missing units. For other queues the
    /// log must be read, up to where their first units point. There are few of them: only where a file of a queue and one of the log
    /// end at the same message.
    pub(super) fn lost_heads(&self, log_start: u64) -> Result<Vec<Arc<Queue>>, StoreError> {
        let mut suspects = Suspects::default();
        let mut end = log_start;
        for queue in self.queues.all() {
            if let Some(head) = queue.head()?.filter(|head| head.unit.physical_offset > log_start as i64) {
                end = end.max(head.unit.physical_offset as u64);
                let of_topic = suspects.queues.entry(queue.topic().into()).or_default();
                of_topic.insert(queue.queue_id(), (queue, head));
            }
        }
        let records = self.records();
        let mut checker = records.checker();
        let mut cursor = LogCursor::new(&mut checker, log_start, records.rule(0));
        while cursor.at < end && !suspects.queues.is_empty() {
            if cursor.read(|(record, _)| self.see_record(record, &mut suspects))? == Piece::End {
                break;
            }
        }
        Ok(suspects.lost)
    }

    fn see_record(&self, record: &MessageRecord<'_>, suspects: &mut Suspects) {
        if !has_queue_offset(record.sys_flag) || record.sys_flag & sys_flag::INNER_BATCH != 0 {
            return;
        }
        let place = record.physical_offset;
        let mut see = |topic: &str, queue_id, queue_offset| {
            if !self.deleted_topics.covers(topic, place) {
                suspects.see(topic, queue_id, queue_offset, place);
            }
        };
        see(&record.topic, record.queue_id, record.queue_offset);
        for (name, queue_offset) in light_queues(&record.topic, &record.properties) {
            see(name, 0, queue_offset);
        }
    }
}
