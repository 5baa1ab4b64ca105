//! Runtime status for administrators: 28, 61, 202, 203, 204, 300, 315, 328, 908, 21056.

use std::collections::BTreeSet;

use rocketmq_broker_core::metrics::lookup::stats_data;
use rocketmq_broker_core::metrics::runtime_info::{as_texts, runtime_info};
use rocketmq_broker_core::metrics::timers::TimerListing;
use rocketmq_broker_core::metrics::{clients, consume_stats, queues, tables, timers};
use rocketmq_broker_core::ops::admin::cluster::check_protected;
use rocketmq_codec::Refusal;
use rocketmq_codec::body::KVTable;
use rocketmq_codec::excerpt;
use rocketmq_codec::level::Level;
use rocketmq_remoting::reply::{Handled, field, succeed_empty, succeed_with_json};
use serde::Serialize;

use super::context::Call;

/// `GroupList.java`.
#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct GroupList {
    group_list: BTreeSet<String>,
}

pub(super) fn get_topic_stats_info(Call { core, request, out, .. }: Call<'_>) -> Handled {
    succeed_with_json(request, out, &queues::topic_stats(core, field(request, "topic")?)?)
}

/// A counter's growth over a minute, an hour and a day (`#ViewBrokerStatsData`).
pub(super) fn view_broker_stats_data(Call { core, request, out, .. }: Call<'_>) -> Handled {
    let (name, key) = (field(request, "statsName")?, field(request, "statsKey")?);
    let data = stats_data(core, name, key);
    let data = data.ok_or_else(|| {
        Refusal::system_error(format_args!(
            "The stats <{name}> <{key}> not exist",
            name = excerpt(name),
            key = excerpt(key)
        ))
    })?;
    succeed_with_json(request, out, &data)
}

/// The number of pending timer messages by topic.
pub(super) fn get_timer_metrics(Call { core, request, out, .. }: Call<'_>) -> Handled {
    succeed_with_json(request, out, &tables::timer_metrics(core)?)
}

/// The timer messages that are due next.
pub(super) fn list_timers(mut call: Call<'_>) -> Handled {
    let (channel, Call { core, request, out, .. }) = (call.channel(), call);
    let number = |name| request.ext.get(name).map_or(Ok(-1), str::parse).map_err(Refusal::system_error);
    let listing = TimerListing {
        search: request.ext.get("search").unwrap_or_default(),
        key: request.ext.get("key"),
        after: (number("afterTime")?, number("afterPosition")?),
        count: field(request, "count")?.parse().map_err(Refusal::system_error)?,
    };
    succeed_with_json(request, out, &timers::next(core, &*channel, &listing)?)
}

pub(super) fn get_consumer_connection_list(Call { core, request, out, .. }: Call<'_>) -> Handled {
    let group = clients::consumer_connections(core, field(request, "consumerGroup")?)?;
    let group = if request.ext.get("withoutMembers") == Some("true") { group.without_members() } else { group };
    succeed_with_json(request, out, &group)
}

pub(super) fn get_producer_connection_list(Call { core, request, out, .. }: Call<'_>) -> Handled {
    succeed_with_json(request, out, &clients::producer_connections(core, field(request, "producerGroup")?)?)
}

pub(super) fn get_all_producer_info(Call { core, request, out, .. }: Call<'_>) -> Handled {
    succeed_with_json(request, out, &clients::all_producers(core))
}

pub(super) fn query_topic_consume_by_who(Call { core, request, out, .. }: Call<'_>) -> Handled {
    let group_list = consume_stats::groups_of(core, field(request, "topic")?);
    succeed_with_json(request, out, &GroupList { group_list })
}

/// The entries of the runtime info that are about the broker's node.
#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
#[cfg_attr(feature = "typescript", derive(ts_rs::TS), ts(optional_fields))]
pub struct NodeFacts {
    #[cfg_attr(feature = "typescript", ts(type = "number"))]
    protocol_level: Level,
    /// The replica group whose users, quotas and settings the node has.
    state_keeper: String,
    /// What the cluster demands of clients, such as `users,tls`.
    cluster_checks: String,
    /// What this node demands of them.
    own_checks: String,
    /// Why the node serves nobody, if it has weaker security settings than its cluster.
    kept_out: Option<String>,
    /// The certificate that expires first.
    certificate_file: Option<String>,
    certificate_expiry_timestamp: Option<i64>,
}

pub(super) fn get_broker_runtime_info(Call { front, core, request, out, .. }: Call<'_>) -> Handled {
    let (cluster_checks, own_checks) = front.state.demanded_checks();
    let first_expiry = front.certificates.expiries().into_iter().min_by_key(|(_, seconds)| *seconds);
    let (certificate_file, expiry_seconds) = first_expiry.unzip();
    let facts = NodeFacts {
        protocol_level: Level::OWN,
        state_keeper: front.state.keeper(),
        cluster_checks: cluster_checks.to_string(),
        own_checks: own_checks.to_string(),
        kept_out: check_protected(core).err().map(|refusal| refusal.remark),
        certificate_file,
        certificate_expiry_timestamp: expiry_seconds.map(|seconds| seconds * 1_000),
    };
    let mut table = runtime_info(core)?;
    table.extend(as_texts(&facts));
    succeed_with_json(request, out, &KVTable { table })
}

/// It is meant for slaves; Apache's master does nothing either.
pub(super) fn reset_master_flush_offset(Call { request, out, .. }: Call<'_>) -> Handled {
    succeed_empty(request, out)
}
