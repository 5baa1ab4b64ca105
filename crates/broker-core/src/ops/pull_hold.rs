//! Long polling: a pull that finds nothing waits for its queue (`PullMessageProcessor#executeRequestWhenWakeup`).

use std::sync::atomic::Ordering;
use std::sync::{Arc, Weak};
use std::time::Duration;

use rocketmq_codec::header::pull_sys_flag;
use rocketmq_codec::{Refusal, response_code};

use super::pull::{PullRequest, Pulled, read_queue};
use super::pull_check::Permitted;
use crate::clients::channel::ClientChannel;
use crate::context::Core;
use crate::pipeline::delivery::store_error;
use crate::pipeline::waiters::{Interest, NotWaiting, Waiter};

/// Receives the result of a held pull, and its records.
pub type OnPulled = Box<dyn FnOnce(Result<Pulled, Refusal>, &[u8]) + Send>;

/// Pulls at most about `max_bytes` into `records`. Returns `None` if the pull is held; the callback that `later` creates gets the result then.
pub fn pull_or_hold(
    core: &Arc<Core>,
    channel: &Arc<dyn ClientChannel>,
    request: PullRequest<'_>,
    max_bytes: usize,
    records: &mut Vec<u8>,
    later: impl FnOnce() -> OnPulled,
) -> Result<Option<Pulled>, Refusal> {
    let (pulled, Permitted { topic, subscription, .. }) = read_queue(core, &request, true, max_bytes, records)?;
    if pulled.code != response_code::PULL_NOT_FOUND || !request.has_flag(pull_sys_flag::SUSPEND) {
        return Ok(Some(pulled));
    }
    let (config, asked) = (core.meta.config(), &request.header);
    let hold_ms =
        if config.long_polling_enable { asked.suspend_timeout_millis } else { config.short_polling_time_mills };
    let deadline = core.clock.uptime().saturating_add(Duration::from_millis(hold_ms.try_into().unwrap_or_default()));
    let queue = topic.queue(&core.store, asked.queue_id).map_err(store_error)?;
    let interest = Interest {
        channel: Arc::clone(channel),
        group: (&*asked.consumer_group).into(),
        subscription,
        offset: asked.queue_offset,
        deadline,
    };
    let held =
        HeldPull { core: Arc::downgrade(core), request: request.into_owned(), interest, deadline, respond: later() };
    match core.waiters.wait(&core.store, &queue, Box::new(held)) {
        Ok(()) => Ok(None),
        Err((held, NotWaiting::Arrived)) => Ok(Some(read_queue(core, &held.request, false, max_bytes, records)?.0)),
        Err((_, NotWaiting::Full)) => Err(overload("too many pulls are held")),
    }
}

struct HeldPull {
    core: Weak<Core>,
    request: PullRequest<'static>,
    interest: Interest,
    deadline: Duration,
    respond: OnPulled,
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
            Err(overload("the connection takes no more"))
        } else {
            match read_queue(&core, &self.request, false, usize::MAX, records).map(|(pulled, _)| pulled) {
                // Nothing of what arrived matches the subscription.
                Ok(pulled) if pulled.code == response_code::PULL_RETRY_IMMEDIATELY => {
                    self.request.header.queue_offset = pulled.header.next_begin_offset;
                    (self.interest.offset, self.interest.deadline) = (pulled.header.next_begin_offset, self.deadline);
                    Ok(pulled)
                }
                // What arrived is not confirmed yet.
                Ok(pulled)
                    if pulled.code == response_code::PULL_NOT_FOUND
                        && pulled.header.max_offset > self.interest.offset =>
                {
                    Ok(pulled)
                }
                result => return (self.respond)(result, records),
            }
        };
        if now < self.deadline
            && !core.stopping.load(Ordering::Acquire)
            && let Ok(Some(queue)) = core.store.find_queue(&self.request.header.topic, self.request.header.queue_id)
        {
            match core.waiters.wait(&core.store, &queue, self) {
                Ok(()) => return,
                Err((held, _)) => self = held,
            }
        }
        (self.respond)(result, &[]);
    }
}

fn overload(cause: &str) -> Refusal {
    Refusal::new(response_code::SYSTEM_BUSY, format!("[OVERLOAD]system busy, {cause}"))
}
