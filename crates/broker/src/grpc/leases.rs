//! Auto-renew: keeps the messages of a push consumer invisible for as long as it lives (`DefaultReceiptHandleManager.java`).
//!
//! Each renewal changes a message's receipt handle, but the client knows only the first one.

use std::collections::HashMap;

use rocketmq_auth::Resource;
use rocketmq_broker_core::context::Core;
use rocketmq_broker_core::ops::ack::change_invisible_time;
use rocketmq_codec::message::ReceiptHandle;
use smol_str::SmolStr;

use super::caller::Caller;

/// The invisible time of a receive and of each renewal, and so the longest delay after a crash of the broker.
pub(super) const LEASE_MS: i64 = 60_000;
const RENEW_AHEAD_MS: i64 = 20_000;
/// A listener that takes longer is assumed to hang.
const MAX_TOTAL_MS: i64 = 3 * 3_600_000;
/// Unacknowledged messages of one client.
pub(super) const MAX_LEASES: usize = 65_536;

#[derive(Debug)]
struct Lease {
    topic: SmolStr,
    /// The pop time of the client's handle.
    first_pop_time: i64,
    /// The current handle, without the broker's name.
    handle: ReceiptHandle<'static>,
    caller: Caller,
}

/// By group and commit log offset.
#[derive(Debug, Default)]
pub(super) struct Leases(HashMap<(SmolStr, Option<i64>), Lease>);

impl Leases {
    pub(super) fn len(&self) -> usize {
        self.0.len()
    }

    pub(super) fn add(&mut self, group: &SmolStr, topic: &SmolStr, handle: &ReceiptHandle<'_>, caller: &Caller) {
        let handle = ReceiptHandle { broker_name: "", ..*handle };
        let lease = Lease { topic: topic.clone(), first_pop_time: handle.pop_time, handle, caller: caller.clone() };
        self.0.insert((group.clone(), handle.physical_offset), lease);
    }

    /// The current handle for the one that a client has, if its message is leased.
    pub(super) fn current<'a>(&self, group: &SmolStr, first: &ReceiptHandle<'a>) -> Option<ReceiptHandle<'a>> {
        let lease = self.0.get(&(group.clone(), first.physical_offset))?;
        (lease.first_pop_time == first.pop_time)
            .then_some(ReceiptHandle { broker_name: first.broker_name, ..lease.handle })
    }

    pub(super) fn remove(&mut self, group: &SmolStr, first: &ReceiptHandle<'_>) {
        if self.current(group, first).is_some() {
            self.0.remove(&(group.clone(), first.physical_offset));
        }
    }

    /// A renewal that fails is retried by the next call, until the lease has run out and the message is redelivered. So is
    /// the message of a user who has lost the right to acknowledge it.
    pub(super) fn renew(&mut self, core: &Core) {
        let now_ms = core.clock().now_ms();
        self.0.retain(|(group, _), lease| {
            let left_ms = lease.handle.visible_at() - now_ms;
            let may_keep = || {
                [Resource::group(group), Resource::topic(&lease.topic)].iter().all(|each| lease.caller.may_keep(*each))
            };
            if (1..=RENEW_AHEAD_MS).contains(&left_ms) && now_ms - lease.first_pop_time < MAX_TOTAL_MS && may_keep() {
                lease.change(core, group, LEASE_MS, false);
            }
            left_ms > 0
        });
    }

    /// Makes all messages visible. An SDK that has shut down in order has settled those that its listener had, so theirs is no attempt.
    pub(super) fn release_all(&mut self, core: &Core, has_shut_down: bool) {
        let now_ms = core.clock().now_ms();
        for ((group, _), mut lease) in self.0.drain().filter(|(_, lease)| lease.handle.visible_at() > now_ms) {
            lease.change(core, &group, 0, has_shut_down);
        }
    }
}

impl Lease {
    fn change(&mut self, core: &Core, group: &str, invisible_ms: i64, suspend: bool) {
        let config = core.config();
        let handle = ReceiptHandle { broker_name: &config.broker_name, ..self.handle };
        match change_invisible_time(core, group, &self.topic, &handle, invisible_ms, suspend) {
            Ok((changed, _)) => self.handle = ReceiptHandle { broker_name: "", ..changed },
            Err(cause) => tracing::debug!(group, topic = %self.topic, %cause, "an invisible time was not changed"),
        }
    }
}
