//! Pulling (`broker/processor/PullMessageProcessor.java`, `DefaultPullMessageResultHandler.java`).

pub(super) mod check;
mod defer;
pub(super) mod end;
pub mod hold;

use std::borrow::Cow;
use std::sync::Arc;
use std::time::Duration;

use rocketmq_codec::body::MASTER_ID;
use rocketmq_codec::header::{PullMessageRequestHeader, PullMessageResponseHeader, pull_sys_flag};
use rocketmq_codec::{Refusal, response_code};
use rocketmq_store::{GetResult, GetStatus};
use smol_str::SmolStr;

use self::check::{Permitted, check_pull};
use super::forbidden_retries::screen;
use super::quotas::reads::{self, Reader};
use super::spent;
use crate::clients::channel::ClientChannel;
use crate::context::Core;
use crate::error::store_error;
use crate::group::gaps::Gap;
use crate::group::{Moved, QueueOf, ReadFilter, skips};
use crate::names;
use crate::subscription::Subscription;
use crate::waiters::Interest;

/// A pull.
#[derive(Debug)]
pub struct PullRequest<'a> {
    /// Queue, offset, subscription and flags.
    pub header: PullMessageRequestHeader<'a>,
    /// It comes from a lite pull consumer.
    pub is_lite: bool,
    /// False for a reader that needs no permission on the group in its header, and changes nothing.
    pub has_group: bool,
    /// The consumer.
    pub channel: Arc<dyn ClientChannel>,
}

impl PullRequest<'_> {
    pub(super) fn has_flag(&self, flag: i32) -> bool {
        self.header.sys_flag & flag != 0
    }

    /// A pull of at most one byte consumes nothing. With it a consumer asks for resets, and whether the queue still has the last
    /// message that it has read.
    pub(super) fn is_probe(&self) -> bool {
        self.header.max_msg_bytes == Some(1)
    }

    /// Whether its sender shares the queues with other members, one of which reads the group's retries. A reader that
    /// chooses its own queues sends its filter with each pull, and has no generation.
    fn shares_queues(&self) -> bool {
        let is_assigned = self.header.generation.is_some() || !self.has_flag(pull_sys_flag::SUBSCRIPTION);
        self.has_group && !self.is_probe() && is_assigned
    }

    #[inline]
    pub(super) fn reader(&self) -> Option<Reader<'_>> {
        let reader = Reader::of(&*self.channel, &self.header.consumer_group)?;
        Some(if self.is_probe() { reader.probing() } else { reader })
    }

    /// What it waits for if it is held for `hold_ms` from `now`.
    pub(super) fn interest(&self, subscription: Arc<Subscription>, now: Duration, hold_ms: i64) -> Interest {
        let group = if self.has_group { (&*self.header.consumer_group).into() } else { SmolStr::default() };
        let deadline = now.saturating_add(Duration::from_millis(hold_ms.try_into().unwrap_or_default()));
        Interest { channel: Arc::clone(&self.channel), group, subscription, offset: self.header.queue_offset, deadline }
    }

    /// The count that it may get.
    pub(super) fn max_count(&self, core: &Core) -> usize {
        let factor = if self.has_flag(pull_sys_flag::CATCH_UP) { CATCH_UP_FACTOR } else { 1 };
        let count_limit = core.store.limits().max_transfer_count().saturating_mul(factor);
        usize::try_from(self.header.max_msg_nums).unwrap_or_default().min(count_limit)
    }

    fn queue(&self) -> QueueOf<'_> {
        let PullMessageRequestHeader { consumer_group: group, topic, queue_id, generation, .. } = &self.header;
        QueueOf { group, topic, queue_id: *queue_id, generation: *generation }
    }

    pub(super) fn into_owned(self) -> PullRequest<'static> {
        fn own(text: Cow<'_, str>) -> Cow<'static, str> {
            Cow::Owned(text.into_owned())
        }
        let header = self.header;
        PullRequest {
            is_lite: self.is_lite,
            has_group: self.has_group,
            channel: self.channel,
            header: PullMessageRequestHeader {
                consumer_group: own(header.consumer_group),
                topic: own(header.topic),
                lite_topic: header.lite_topic.map(own),
                queue_id: header.queue_id,
                queue_offset: header.queue_offset,
                max_msg_nums: header.max_msg_nums,
                sys_flag: header.sys_flag,
                commit_offset: header.commit_offset,
                suspend_timeout_millis: header.suspend_timeout_millis,
                subscription: header.subscription.map(own),
                sub_version: header.sub_version,
                expression_type: header.expression_type.map(own),
                max_msg_bytes: header.max_msg_bytes,
                request_source: header.request_source,
                proxy_froward_client_id: header.proxy_froward_client_id.map(own),
                generation: header.generation,
                after: header.after,
            },
        }
    }
}

/// The result of a pull. Its records are in the caller's buffer.
#[derive(Debug, Clone)]
pub struct Pulled {
    /// The response code.
    pub code: i32,
    /// Apache's name of the status.
    pub status: &'static str,
    /// Offsets and flags.
    pub header: PullMessageResponseHeader,
    /// How many messages were read.
    pub count: usize,
    /// The pull stays held, and gets at least one more result.
    pub is_partial: bool,
}

impl Pulled {
    /// The response to a pull that ends before it has read. Its client repeats it.
    pub(super) fn unread(pull: &PullRequest<'_>, permitted: &Permitted, (min_offset, max_offset): (i64, i64)) -> Self {
        let header = permitted.header(pull.header.queue_offset, min_offset, max_offset);
        Self {
            code: response_code::PULL_RETRY_IMMEDIATELY,
            status: "NO_MATCHED_MESSAGE",
            header,
            count: 0,
            is_partial: false,
        }
    }
}

impl Permitted {
    pub(super) fn header(&self, next_begin_offset: i64, min_offset: i64, max_offset: i64) -> PullMessageResponseHeader {
        PullMessageResponseHeader {
            suggest_which_broker_id: MASTER_ID,
            next_begin_offset,
            min_offset,
            max_offset,
            offset_delta: None,
            topic_sys_flag: Some(self.topic.config().topic_sys_flag),
            group_sys_flag: Some(self.group_sys_flag),
            forbidden_type: None,
            generation: None,
        }
    }
}

/// Receives the results of a pull that had to wait, and their records: any number of partial ones, then the last.
pub type OnPulled = Box<dyn FnMut(Result<Pulled, Refusal>, &[u8]) + Send>;

/// A pull with [`pull_sys_flag::CATCH_UP`] may get this many times the usual count. The limit in bytes stays.
const CATCH_UP_FACTOR: usize = 16;

/// The status of a pull whose reader has to continue elsewhere, whatever the queue has at its offset.
const OFFSET_RESET: &str = "OFFSET_RESET";

/// The status of a pull whose next message waits for another member.
const STOPPED: &str = "MESSAGE_FOR_OTHER_MEMBER";

/// A pull that has passed its checks.
pub(super) struct Accepted {
    pub(super) permitted: Permitted,
    pub(super) reset: Option<Moved>,
}

/// Checks a new pull, and commits its offset. This happens in the order of the connection's requests, wherever the pull is read.
pub(super) fn accept(core: &Core, pull: &PullRequest<'_>) -> Result<Accepted, Refusal> {
    let request = &pull.header;
    let permitted = check_pull(core, pull)?;
    if !pull.has_group {
        return Ok(Accepted { permitted, reset: None });
    }
    let reset = core.groups.reset_for(pull.queue(), Some(request.queue_offset))?;
    if reset.is_none()
        && pull.has_flag(pull_sys_flag::COMMIT_OFFSET)
        && let Some(commit) = request.commit_offset
    {
        core.groups.commit(pull.queue(), commit)?;
    }
    Ok(Accepted { permitted, reset })
}

/// Checks and reads a pull that has waited since it was accepted.
pub(super) fn read_again(
    core: &Core,
    pull: &PullRequest<'_>,
    max_bytes: usize,
    records: &mut Vec<u8>,
) -> Result<Pulled, Refusal> {
    let permitted = check_pull(core, pull)?;
    let reset = if pull.has_group { core.groups.reset_for(pull.queue(), None)? } else { None };
    read_queue(core, pull, &Accepted { permitted, reset }, max_bytes, records)
}

/// Reads once.
pub(super) fn read_queue(
    core: &Core,
    pull: &PullRequest<'_>,
    Accepted { permitted, reset }: &Accepted,
    max_bytes: usize,
    records: &mut Vec<u8>,
) -> Result<Pulled, Refusal> {
    let (request, offsets) = (&pull.header, &core.meta.offsets);
    let (group, topic, queue_id, offset) =
        (&*request.consumer_group, &*request.topic, request.queue_id, request.queue_offset);
    let (max_count, max_bytes) = (pull.max_count(core), max_bytes.min(reads::max_bytes(pull.reader())));
    let filter = ReadFilter::of(&core.store, (group, topic), &permitted.subscription, &permitted.rivals.all);
    let filter = filter.as_ref().map(|filter| filter as _);
    let began_ms = core.clock.now_ms();
    records.clear();
    // After a reset only the bounds of the queue count, and a read past its end takes no file.
    let from = if reset.is_some() { i64::MAX } else { offset };
    let mut result = core
        .store
        .get_before(core.waiters.confirmed(), topic, queue_id, from, max_count, max_bytes, filter, records)
        .map_err(store_error)?;
    let (code, status) = if let Some(reset) = *reset {
        result.next_begin_offset = reset.offset;
        (response_code::PULL_OFFSET_MOVED, OFFSET_RESET)
    } else if offset > result.min_offset && request.after.is_some_and(|after| core.store.is_deleted(topic, after)) {
        records.clear();
        result.next_begin_offset = result.min_offset;
        (response_code::PULL_OFFSET_MOVED, OFFSET_RESET)
    } else {
        spent::hide_removed(core, (group, topic), (records, 0), &mut result)?;
        screen(core, &*pull.channel, (group, topic), (records, 0), &mut result)?;
        let mut is_stopped = false;
        if !pull.is_probe() {
            // First, because a deferred message is not skipped.
            if pull.has_group && permitted.subscription.filter().is_some() {
                skips::count(&permitted.topic, group, queue_id, offset, &result, records);
            }
            is_stopped = defer::screen(core, pull, permitted, records, &mut result)?;
            core.stats.got(permitted.topic.stats(), group, queue_id, &result, began_ms);
            // A group without an offset has missed nothing, except in its own retries.
            let is_own = || names::pull_owner(topic) == Some(group);
            if let Some(gap) = Gap::passed(topic, queue_id, offset, &result)
                && core.meta.is_master()
                && offsets.query(group, topic, queue_id).map_or_else(is_own, |stored| stored <= offset)
            {
                core.groups.gaps.report(group, &gap);
            }
        }
        match outcome(&result, offset) {
            _ if is_stopped && result.next_begin_offset == offset => (response_code::PULL_NOT_FOUND, STOPPED),
            // A slave may lack what the master has, so only the master moves an offset.
            (code, status)
                if (code == response_code::PULL_OFFSET_MOVED || result.is_expired()) && !core.meta.is_master() =>
            {
                result.next_begin_offset = offset;
                (
                    if offset > result.max_offset {
                        response_code::PULL_NOT_FOUND
                    } else {
                        response_code::PULL_RETRY_IMMEDIATELY
                    },
                    status,
                )
            }
            outcome => outcome,
        }
    };
    let header = PullMessageResponseHeader {
        generation: reset.and_then(|reset| reset.generation),
        ..permitted.header(result.next_begin_offset, result.min_offset, result.max_offset)
    };
    reads::charge(core, pull.reader(), records.len());
    Ok(Pulled { code, status, header, count: result.count, is_partial: false })
}

/// Response code and remark of a get (`PullMessageProcessor#composeResponseHeader`).
pub(super) fn outcome(result: &GetResult, requested_offset: i64) -> (i32, &'static str) {
    let moved_unless_zero =
        if requested_offset == 0 { response_code::PULL_NOT_FOUND } else { response_code::PULL_OFFSET_MOVED };
    match result.status {
        GetStatus::Found => (response_code::SUCCESS, "FOUND"),
        GetStatus::NoMatchedMessage => (response_code::PULL_RETRY_IMMEDIATELY, "NO_MATCHED_MESSAGE"),
        _ if result.is_damaged => (response_code::PULL_RETRY_IMMEDIATELY, "MESSAGE_DAMAGED"),
        GetStatus::MessageWasRemoving => (response_code::PULL_RETRY_IMMEDIATELY, "MESSAGE_WAS_REMOVING"),
        GetStatus::OffsetFoundNull => (response_code::PULL_NOT_FOUND, "OFFSET_FOUND_NULL"),
        GetStatus::OffsetOverflowOne => (response_code::PULL_NOT_FOUND, "OFFSET_OVERFLOW_ONE"),
        GetStatus::OffsetOverflowBadly => (response_code::PULL_OFFSET_MOVED, "OFFSET_OVERFLOW_BADLY"),
        GetStatus::OffsetTooSmall => (response_code::PULL_OFFSET_MOVED, "OFFSET_TOO_SMALL"),
        GetStatus::NoMatchedLogicQueue => (moved_unless_zero, "NO_MATCHED_LOGIC_QUEUE"),
        GetStatus::NoMessageInQueue => (moved_unless_zero, "NO_MESSAGE_IN_QUEUE"),
    }
}
