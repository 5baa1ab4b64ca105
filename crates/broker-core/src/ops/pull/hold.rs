//! Long polling: a pull that finds nothing waits for its queue (`PullMessageProcessor#executeRequestWhenWakeup`).

use std::sync::atomic::Ordering;
use std::sync::{Arc, Weak};
use std::time::Duration;

use rocketmq_codec::header::pull_sys_flag;
use rocketmq_codec::{Refusal, response_code};

use super::check::Permitted;
use super::{OnPulled, PullRequest, Pulled, accept, read_again, read_queue};
use crate::context::Core;
use crate::ops::backlog::{is_old, overload, read_in_background};
use crate::pipeline::store_error;
use crate::pipeline::waiters::{Interest, NotWaiting, Waiter};

/// How long after its arrival a pull may stream. The next pull commits the group's offset, which should not lag by much more.
const STREAM_TIME: Duration = Duration::from_millis(500);

/// Pulls at most about `max_bytes` into `records`. Returns `None` if the pull is held or read by another thread; the callback that `later` creates gets the result then.
pub fn pull_or_hold(
    core: &Arc<Core>,
    request: PullRequest<'_>,
    max_bytes: usize,
    records: &mut Vec<u8>,
    later: impl FnOnce() -> OnPulled,
) -> Result<Option<Pulled>, Refusal> {
    let accepted = accept(core, &request)?;
    let (fields, channel) = (&request.header, &Arc::clone(&request.channel));
    if accepted.reset.is_none() && is_old(core, &fields.topic, fields.queue_id, fields.queue_offset) {
        read_in_background(core, channel, || {
            let (request, mut respond) = (request.into_owned(), later());
            move |core, records| respond(read_again(core, &request, usize::MAX, records), records)
        })?;
        return Ok(None);
    }
    let pulled = read_queue(core, &request, &accepted, max_bytes, records)?;
    let Permitted { topic, subscription, .. } = accepted.permitted;
    if pulled.code != response_code::PULL_NOT_FOUND || !request.has_flag(pull_sys_flag::SUSPEND) {
        return Ok(Some(pulled));
    }
    let config = core.meta.config();
    let hold_ms =
        if config.long_polling_enable { fields.suspend_timeout_millis } else { config.short_polling_time_mills };
    let now = core.clock.uptime();
    let deadline = now.saturating_add(Duration::from_millis(hold_ms.try_into().unwrap_or_default()));
    let queue = topic.queue(&core.store, fields.queue_id).map_err(store_error)?;
    let interest = Interest {
        channel: Arc::clone(channel),
        group: request.authorized_group(),
        subscription,
        offset: fields.queue_offset,
        deadline,
    };
    // A proxy forwards the flag but only one response. It is not a member of the group.
    let streams = request.has_flag(pull_sys_flag::STREAM)
        && core.meta.is_master()
        && core.clients.consumers.is_member(&fields.consumer_group, &**channel);
    let credit = streams.then(|| Credit { until: now + STREAM_TIME, bytes: core.store.limits().max_transfer_bytes() });
    let request = request.into_owned();
    let held = HeldPull { core: Arc::downgrade(core), request, interest, deadline, credit, respond: later() };
    match core.waiters.wait(&core.store, &queue, Box::new(held)) {
        Ok(()) => Ok(None),
        Err((held, NotWaiting::Arrived)) => read_again(core, &held.request, max_bytes, records).map(Some),
        Err((_, NotWaiting::Full)) => Err(overload("too many pulls are held")),
    }
}

struct HeldPull {
    core: Weak<Core>,
    request: PullRequest<'static>,
    interest: Interest,
    deadline: Duration,
    /// `None` unless it streams.
    credit: Option<Credit>,
    respond: OnPulled,
}

/// What a streaming pull has left, besides the count in its header.
struct Credit {
    until: Duration,
    bytes: usize,
}

impl HeldPull {
    /// Whether the pull stays held after it has delivered these messages. If so, it advances past them.
    fn spend_credit(&mut self, Pulled { code, header, count, .. }: &Pulled, bytes: usize, now: Duration) -> bool {
        let (fields, count) = (&mut self.request.header, i32::try_from(*count).unwrap_or(i32::MAX));
        let Some(credit) = &mut self.credit else { return false };
        let is_at_end = *code == response_code::SUCCESS && header.next_begin_offset == header.max_offset;
        if !is_at_end || count >= fields.max_msg_nums || bytes >= credit.bytes || now >= credit.until {
            return false;
        }
        credit.bytes -= bytes;
        fields.max_msg_nums -= count;
        self.wait_from(header.next_begin_offset);
        true
    }

    fn wait_from(&mut self, offset: i64) {
        self.request.header.queue_offset = offset;
        (self.interest.offset, self.interest.deadline) = (offset, self.deadline);
    }
}

impl Waiter for HeldPull {
    fn interest(&self) -> &Interest {
        &self.interest
    }

    fn wake(mut self: Box<Self>, records: &mut Vec<u8>) {
        let Some(core) = self.core.upgrade().filter(|_| self.interest.channel.is_open()) else { return };
        if let Err(refusal) = self.interest.authorize() {
            return (self.respond)(Err(refusal), &[]);
        }
        let now = core.clock.uptime();
        let result = if self.interest.channel.is_congested() {
            // Tried again by the next scan for expired waiters, not by each arrival.
            (self.interest.offset, self.interest.deadline) = (i64::MAX, now);
            Err(overload("the connection's send buffer is full"))
        } else {
            match read_again(&core, &self.request, usize::MAX, records) {
                // None of the new messages matches the subscription.
                Ok(pulled) if pulled.code == response_code::PULL_RETRY_IMMEDIATELY => {
                    self.wait_from(pulled.header.next_begin_offset);
                    Ok(pulled)
                }
                Ok(pulled) if self.spend_credit(&pulled, records.len(), now) => {
                    (self.respond)(Ok(Pulled { is_partial: true, ..pulled.clone() }), records);
                    Ok(Pulled {
                        code: response_code::PULL_NOT_FOUND,
                        status: "OFFSET_OVERFLOW_ONE",
                        count: 0,
                        ..pulled
                    })
                }
                // The new messages are not confirmed yet.
                Ok(pulled)
                    if pulled.code == response_code::PULL_NOT_FOUND
                        && pulled.header.max_offset > self.interest.offset =>
                {
                    Ok(pulled)
                }
                result => return (self.respond)(result, records),
            }
        };
        let deadline = self.deadline;
        if now < deadline
            && !core.stopping.load(Ordering::Acquire)
            && let Ok(Some(queue)) = core.store.find_queue(&self.request.header.topic, self.request.header.queue_id)
        {
            match core.waiters.wait(&core.store, &queue, self) {
                // A virtual clock may have passed the deadline and stopped while no scan could find this pull.
                Ok(()) if core.clock.uptime() >= deadline => return core.waiters.request_scan(),
                Ok(()) => return,
                Err((held, _)) => self = held,
            }
        }
        (self.respond)(result, &[]);
    }
}
