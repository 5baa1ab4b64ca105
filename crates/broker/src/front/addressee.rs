//! Refuses messages that are meant for another broker. A client's route may be older than this broker's address.

use rocketmq_codec::Refusal;
use rocketmq_remoting::reply::Handled;

use super::context::Call;

/// The queues of a static topic have such a name in place of a broker's (`MixAll.LOGICAL_QUEUE_MOCK_BROKER_PREFIX`).
const LOGICAL_PREFIX: &str = "__syslo__";

/// `name` is absent from Apache's older clients, and only this package's send `store_id`. Every client retries the
/// refusal, and this package's reads the route again.
#[inline]
pub(super) fn check(call: &Call<'_>, name: Option<&str>, store_id: Option<&str>) -> Handled {
    let front = call.front;
    let is_other = |name: &&str| **name != *front.broker_name && !name.is_empty() && !name.starts_with(LOGICAL_PREFIX);
    if let Some(name) = name.filter(is_other) {
        return Err(refusal(call, &format!("broker {name}")));
    }
    if store_id.is_some() && store_id != front.store_id.get() {
        return Err(refusal(call, "a broker of that name with other data"));
    }
    Ok(())
}

#[cold]
fn refusal(Call { front, .. }: &Call<'_>, wanted: &str) -> Refusal {
    Refusal::not_master(format!(
        "this address belongs to broker {}, and the message is meant for {wanted}, so it was not stored; \
         the client's route is outdated, or the other broker advertises a wrong address",
        front.broker_name
    ))
}
