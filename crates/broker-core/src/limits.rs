//! Limits that keep one request from stalling the broker. `docs/reference/settings.md` lists them.

use rocketmq_codec::{MAX_FRAME_BYTES, Refusal, response_code};

/// Queues of one topic.
pub const MAX_QUEUES_PER_TOPIC: usize = 65_536;
/// Bytes of the topic table as JSON. Name servers, slaves and tools receive it in one frame of at most 16 MiB.
pub const MAX_TOPIC_TABLE_BYTES: usize = 15 * 1024 * 1024;
/// Extra room for retry and dead letter topics, so that consumers keep working when the table is full.
pub const INTERNAL_TOPIC_RESERVE_BYTES: usize = 768 * 1024;
/// Groups and subscriptions in one heartbeat.
pub const MAX_SUBSCRIPTIONS: usize = 65_536;
/// Bytes of a client id, which is copied for each of its groups.
pub const MAX_CLIENT_ID_BYTES: usize = 512;
/// Bytes in which a commit says which later messages are finished too.
pub const MAX_FINISHED_BYTES: usize = 8 * 1024;
/// Topics or groups that one request deletes. Each takes a pass over the tables.
pub const MAX_DELETIONS: usize = 1_024;
/// Bytes of a filter expression.
pub const MAX_FILTER_BYTES: usize = 256 * 1024;
/// `AND` and `OR` operators of an SQL92 expression; each is evaluated for every message.
pub const MAX_FILTER_OPERATORS: usize = 2_048;
/// Tags of one subscription.
pub const MAX_FILTER_TAGS: usize = 16_384;
/// Pops, and changes of an invisible time, with a message that is not acknowledged; each takes about 65 bytes.
pub const MAX_OPEN_CHECKPOINTS: usize = 16 * 1024 * 1024;
/// Lite topics of all parents; each takes about 150 bytes.
pub const MAX_LITE_TOPICS: usize = 20_000_000;
/// Members of one lite group.
pub const MAX_LITE_MEMBERS: usize = 65_536;
/// Schedules of one broker. Their list fits into a frame.
pub const MAX_SCHEDULES: usize = 10_000;
/// Bytes of the body and the properties of a schedule's message.
pub const MAX_SCHEDULE_MESSAGE_BYTES: usize = 16 * 1024;
/// The same for all schedules together. A change rewrites their file.
pub const MAX_SCHEDULE_TABLE_BYTES: usize = 16 * 1024 * 1024;
/// Users and topics with a quota. Their list fits into a frame.
pub const MAX_QUOTAS: usize = 10_000;
/// Messages that a schedule sends at once for times that have passed.
pub const MAX_CATCH_UP: usize = 1_000;
/// A clock that goes back by no more than this is waited for. Such corrections are normal.
pub(crate) const NOTABLE_STEP_MS: i64 = 60_000;
/// Above this many queues a response with an entry for each, of at least 96 bytes, does not fit into a frame.
pub(crate) const MAX_RESPONSE_QUEUES: i64 = (MAX_FRAME_BYTES / 96) as i64;

/// Refuses a `count` of `what` above `limit`.
pub fn check(count: usize, limit: usize, what: impl std::fmt::Display) -> Result<(), Refusal> {
    if count > limit {
        let remark = format!("{count} {what} are above this broker's limit of {limit}");
        return Err(Refusal::new(response_code::INVALID_PARAMETER, remark));
    }
    Ok(())
}

/// Refuses a queue count that is negative or too large.
pub fn check_queues(topic: &str, count: i32) -> Result<(), Refusal> {
    let negative =
        |_| Refusal::new(response_code::INVALID_PARAMETER, "a topic cannot have a negative number of queues");
    check(usize::try_from(count).map_err(negative)?, MAX_QUEUES_PER_TOPIC, format_args!("queues of topic {topic}"))
}

/// The smallest file of the timer log, which is useful only in tests.
pub(crate) const MIN_TIMER_FILE_BYTES: u64 = 1024;
