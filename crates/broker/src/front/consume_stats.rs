//! Consumption progress of groups: 208, 317, 21048 (`AdminBrokerProcessor#getConsumeStats`, `#fetchAllConsumeStatsInBroker`).

use rocketmq_broker_core::context::Core;
use rocketmq_broker_core::limits;
use rocketmq_broker_core::metrics::consume_stats::{limits_of, of_all_groups, of_group, topics_with_lag};
use rocketmq_codec::{Command, Refusal};
use rocketmq_remoting::reply::{Handled, field, succeed_with_json};

use super::context::Call;

pub(super) fn get_consume_stats(Call { core, request, out, .. }: Call<'_>) -> Handled {
    let group = field(request, "consumerGroup")?;
    succeed_with_json(request, out, &of_group(core, group, &topics_for_consume_stats(core, request, group)?)?)
}

/// The same for all groups; only for ordered topics, if requested.
pub(super) fn get_broker_consume_stats(Call { core, request, out, .. }: Call<'_>) -> Handled {
    let is_order = field(request, "isOrder")?.eq_ignore_ascii_case("true");
    succeed_with_json(request, out, &of_all_groups(core, is_order)?)
}

/// The body is `null` for a group without limits, and for one that does not exist.
pub(super) fn get_group_limits(Call { core, request, out, .. }: Call<'_>) -> Handled {
    succeed_with_json(request, out, &limits_of(core, field(request, "consumerGroup")?))
}

/// The topics of `topicList` (separated by `;`), regardless of subscriptions; else `topic`, or all that the group
/// committed on, without those that a connected group does not subscribe to any more.
/// (`#getTopicsForCollectingConsumeStats`)
fn topics_for_consume_stats(core: &Core, request: &Command<'_>, group: &str) -> Result<Vec<String>, Refusal> {
    let given = |name| request.ext.get(name).filter(|value| !value.trim().is_empty());
    if let Some(list) = given("topicList") {
        let topics = list.split(';').filter(|topic| !topic.is_empty());
        limits::check(topics.clone().count(), limits::MAX_SUBSCRIPTIONS, "topics of one group")?;
        return Ok(topics.map(str::to_owned).collect());
    }
    Ok(topics_with_lag(core, group, given("topic")))
}
