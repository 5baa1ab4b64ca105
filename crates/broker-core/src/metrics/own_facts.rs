//! What this broker adds to Apache's [runtime info](super::runtime_info), for `doctor` and the console.

use serde::Serialize;

use super::backup_age::backup_overdue_ms;
use super::holds::notable_backlogs;
use super::schedules::blocked_schedules;
use super::sends::send_obstacle;
use crate::context::Core;
use crate::meta::retention::ignored_attribute;

const NAMED_SCHEDULES: usize = 3;
const NAMED_TOPICS: usize = 10;

/// The entries of the runtime info that only this package's broker has. Counts are since its start.
#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
#[cfg_attr(feature = "typescript", derive(ts_rs::TS), ts(optional_fields))]
pub struct OwnFacts {
    package_version: &'static str,
    bind_address: String,
    outside_address: Option<String>,
    authentication_enabled: bool,
    tls_mode: &'static str,
    memory_bytes: u64,
    /// The replica groups of its node, separated by `;`, if those are several.
    replica_groups: Option<String>,
    /// A JSON list of the names with which the nodes sign.
    node_users: Option<String>,
    /// `disk`, `not_master` or `too_few_replicas`. It is empty while sends are acknowledged, as its description is.
    send_obstacle: &'static str,
    send_obstacle_description: String,
    /// Retries and dead letters, which `msgPutTotalTodayNow` counts too.
    failure_put_total: u64,
    stalled_services: String,
    /// Places of the store whose damage is not repaired.
    damaged_places: usize,
    repaired_places: u64,
    last_damage: String,
    /// Waiting messages that could not be delivered.
    dropped_messages: u64,
    last_drop_reason: String,
    /// Messages that were removed before the end of their retention.
    removed_messages: i64,
    last_removal_reason: String,
    /// The topics with a retention attribute that has no effect.
    ignored_retention: String,
    /// A JSON list of the groups that take much space, keep messages beyond their retention, or are forgotten soon.
    backlogs: Option<String>,
    /// Whether a full disk removes unread messages.
    removes_unread: bool,
    blocked_schedules: usize,
    blocked_schedule_causes: String,
    /// 0 if there has been none.
    last_backup_timestamp: i64,
    backup_overdue_millis: i64,
}

pub(super) fn own_facts(core: &Core) -> OwnFacts {
    let (config, health) = (core.meta.config(), &core.stats.health);
    let (send_obstacle, send_obstacle_description) = send_obstacle(core).unwrap_or_default();
    let services = health.services().into_iter();
    let stalled: Vec<_> = services.filter_map(|(service, stall)| Some(format!("{service}: {}", stall?))).collect();
    let (damage, dropped) = (core.store.damage_counts(), health.dropped());
    let (repaired_places, last_damage) = health.repairs();
    let (removed_messages, last_removal_reason) = health.removed();
    let (blocked, node_users) = (blocked_schedules(core), node_users(core));
    let last_backup_ms = core.meta.last_backup.lock().time_ms;
    OwnFacts {
        package_version: env!("CARGO_PKG_VERSION"),
        bind_address: config.bind_address.to_string(),
        outside_address: core.meta.advertised().outside_address.clone(),
        authentication_enabled: config.security.acl.authentication_enabled,
        tls_mode: config.security.tls.mode.name(),
        memory_bytes: rocketmq_env::memory_bytes().unwrap_or(0),
        replica_groups: config.has_neighbors().then(|| config.placement.groups.join(";")),
        node_users: (!node_users.is_empty()).then(|| serde_json::Value::from(node_users).to_string()),
        send_obstacle,
        send_obstacle_description,
        failure_put_total: core.stats.failures_put(),
        stalled_services: stalled.join("; "),
        damaged_places: damage.waiting + damage.lost,
        repaired_places,
        last_damage,
        dropped_messages: dropped.total,
        last_drop_reason: dropped.last_reason,
        removed_messages,
        last_removal_reason,
        ignored_retention: ignored_retention(core),
        backlogs: notable_backlogs(core),
        removes_unread: config.store.retention.clean_file_forcibly_enable == Some(true),
        blocked_schedules: blocked.len(),
        blocked_schedule_causes: blocked[..blocked.len().min(NAMED_SCHEDULES)].join(", "),
        last_backup_timestamp: last_backup_ms.unwrap_or(0),
        backup_overdue_millis: backup_overdue_ms(core),
    }
}

/// The names with which the nodes sign, which `describe` leaves out. That of the first administrator may be a stored
/// account.
fn node_users(core: &Core) -> Vec<String> {
    let config = core.meta.config();
    let acl = &config.security.acl;
    let Some(signing) = &acl.inner_credentials else { return Vec::new() };
    let administrator = acl.init_user.as_ref().map(|user| &user.access_key);
    let pairs = std::iter::once(signing).chain(signing.also_accept.as_deref());
    pairs.map(|pair| &pair.access_key).filter(|name| Some(*name) != administrator).cloned().collect()
}

fn ignored_retention(core: &Core) -> String {
    let topics = core.meta.topics.all();
    let ignored =
        topics.iter().filter_map(|topic| Some(format!("{} ({})", topic.name(), ignored_attribute(topic.config())?)));
    let mut ignored: Vec<_> = ignored.collect();
    ignored.sort_unstable();
    if ignored.len() > NAMED_TOPICS {
        let more = ignored.split_off(NAMED_TOPICS).len();
        ignored.push(format!("and {more} more"));
    }
    ignored.join(", ")
}
