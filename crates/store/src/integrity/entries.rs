//! The queue entries of the messages in damaged ranges of the log.

use std::ops::Range;
use std::sync::Arc;

use rocketmq_log::LogError;

use super::Unidentified;
use crate::queue::Queue;
use crate::queues::Queues;

/// The most queues that a description names.
const SHOWN_QUEUES: usize = 20;

/// Offsets of a queue.
type Messages = (Arc<Queue>, Range<i64>);

/// The queues that have entries for a range of the log, with their offsets.
pub(crate) fn messages_between(queues: &Queues, range: Range<i64>) -> Result<Vec<Messages>, LogError> {
    let mut found = Vec::new();
    for queue in queues.all().into_iter().filter(|queue| queue.max_physical_offset() > range.start) {
        let (min, max) = queue.offsets();
        let first = queue.first_at_or_behind(range.start, min, max)?;
        let offsets = first..queue.first_at_or_behind(range.end, first, max)?;
        found.extend((!offsets.is_empty()).then_some((queue, offsets)));
    }
    Ok(found)
}

/// Names the messages in a damaged range.
pub(crate) fn describe_messages(
    queues: &Queues,
    range: Range<i64>,
    unidentified: &[Unidentified],
) -> Result<String, LogError> {
    let name = |(queue, Range { start, end }): Messages| {
        let which =
            if end - start == 1 { format!("message {start}") } else { format!("messages {start} to {}", end - 1) };
        format!("{which} in queue {} of topic {}", queue.queue_id(), queue.topic())
    };
    let mut names: Vec<_> = messages_between(queues, range.clone())?.into_iter().map(name).collect();
    if let Some(more) = names.len().checked_sub(SHOWN_QUEUES).filter(|more| *more > 0) {
        names.truncate(SHOWN_QUEUES);
        names.push(format!("messages in {more} more queues"));
    }
    let count: i64 = unidentified.iter().filter(|part| part.overlaps(&range)).map(|part| part.count).sum();
    if count > 0 {
        names.push(format!(
            "up to {count} whose queue is unknown, so each queue without a later message counts that many as damaged"
        ));
    }
    Ok(if names.is_empty() { "no queue has an entry for them".to_owned() } else { names.join(", ") })
}
