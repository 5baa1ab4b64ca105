//! Changing settings while the broker runs (`AdminBrokerProcessor#updateBrokerConfig`).

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::Ordering;

use rocketmq_codec::{Refusal, response_code};
use serde::Serialize;

use crate::config::BrokerConfig;
use crate::config::file::as_listed;
use crate::config::settings::SETTINGS;
use crate::context::Core;
use crate::event::BrokerEvent;
use crate::message::parsed_properties::BrokerProperties;
use crate::meta::cluster::{ClusterRecord, ClusterSetting};
use crate::meta::live_config::UpdateError;
use crate::persist::Written;

/// A lower value of these deletes messages. Without a value there is no limit.
const RETENTION: [&str; 2] = ["fileReservedTime", "commitLogMaxBytes"];

/// Where the value of a setting comes from, unless it is the default.
#[derive(Debug, Clone, Copy, Serialize)]
#[serde(rename_all = "camelCase")]
pub enum Source {
    /// It was set for the cluster, or for all replicas of this broker.
    Cluster,
    /// It was set on this broker while it ran.
    Broker,
    /// It is in `broker.conf`, or in the options of the start.
    Start,
}

/// The source of each setting that has one, by key.
pub fn sources(core: &Core) -> BTreeMap<String, Source> {
    let (config, live) = (core.config(), &core.meta.live_config);
    let mut sources: BTreeMap<_, _> = config.given.keys().map(|key| (key.clone(), Source::Start)).collect();
    sources.extend(live.own_keys().into_iter().map(|key| (key, Source::Broker)));
    for (key, setting) in core.meta.cluster.lock().record.settings_of(&config) {
        if live.value(key).as_ref() == Some(&setting.value) {
            sources.insert(key.to_owned(), Source::Cluster);
        }
    }
    // An empty value stands for the default.
    sources.retain(|key, _| live.value(key).is_none_or(|value| !value.is_empty()));
    sources
}

/// Each setting that can be set for all brokers, with its value as it was written, if it is set.
pub fn of_cluster(core: &Core) -> BTreeMap<&'static str, Option<String>> {
    let copy = core.meta.cluster.lock();
    let given =
        |key| copy.record.settings.iter().find(|it| it.key == key && it.broker.is_none()).map(|it| it.given.clone());
    SETTINGS.iter().filter(|it| it.changes_while_running).map(|it| (it.key, given(it.key))).collect()
}

/// Applies lines of a broker.conf, all or none. Calls `then` when they are on disk and the name servers have any
/// changed routes.
pub fn update(core: &Core, text: &str, mut then: Written) -> Result<(), Refusal> {
    let topics_before = core.meta.topics.generation();
    reconfigure(core, core.meta.live_config.update(text).map_err(refusal)?);
    if core.meta.topics.generation() != topics_before {
        then = core.meta.routes.publish_before(then);
    }
    core.meta.live_config.when_written(then);
    Ok(())
}

pub(super) fn refusal(error: UpdateError) -> Refusal {
    let is_forbidden = matches!(error, UpdateError::BlackList);
    let code = if is_forbidden { response_code::NO_PERMISSION } else { response_code::INVALID_PARAMETER };
    Refusal::new(code, error.to_string())
}

/// Applies the settings of the cluster that have changed, as [`update`] would. So whichever was set last counts: the
/// cluster's value, this broker's, or that in `broker.conf`.
pub(super) fn follow(core: &Core, before: &ClusterRecord, after: &ClusterRecord) {
    let (config, live) = (Arc::clone(&core.config()), &core.meta.live_config);
    let (before, after) = (before.settings_of(&config), after.settings_of(&config));
    let own_keys = live.own_keys();
    let mut values = Vec::new();
    for setting in before.values().filter(|it| !after.contains_key(&*it.key) && !own_keys.contains(&it.key)) {
        values.push((setting.key.clone(), None));
    }
    for setting in after.values().filter(|it| before.get(&*it.key) != Some(it)) {
        let key = setting.key.clone();
        if !config.replication.is_learner || !RETENTION.contains(&&*key) {
            values.push((key, Some(setting.value.clone())));
        } else if !own_keys.contains(&key) || !keeps_as_much(&live.value(&key).unwrap_or_default(), setting) {
            values.push((key, retention_of_standby(core, setting)));
        }
    }
    let topics_before = core.meta.topics.generation();
    // One at a time, so that a setting of a later release keeps no other from applying.
    for value in values {
        match live.set(vec![value], true) {
            Ok(configs) => reconfigure(core, configs),
            Err(error) => {
                let text = format!("a setting of the cluster does not apply on this broker; upgrade it: {error}");
                config.events.emit(BrokerEvent::ReplicationProblem { text });
            }
        }
    }
    if core.meta.topics.generation() != topics_before {
        let unrouted = Arc::clone(&core.meta.cluster.unrouted);
        unrouted.fetch_add(1, Ordering::AcqRel);
        core.meta.routes.publish(Some(Box::new(move || _ = unrouted.fetch_sub(1, Ordering::AcqRel))));
    }
}

/// A standby that was started with a longer retention than the keeper has it on purpose, and must not delete what it
/// was meant to keep. `None` stands for that value.
fn retention_of_standby(core: &Core, setting: &ClusterSetting) -> Option<String> {
    let differs = |own: &str| as_listed(&setting.key, own) != as_listed(&setting.key, &setting.instead_of);
    match core.meta.live_config.check(&setting.key, None) {
        Ok((_, own)) if differs(&own) && keeps_as_much(&own, setting) => None,
        _ => Some(setting.value.clone()),
    }
}

fn keeps_as_much(own: &str, setting: &ClusterSetting) -> bool {
    let limit = |text: &str| as_listed(&setting.key, text).parse().unwrap_or(u64::MAX);
    limit(own) >= limit(&setting.value)
}

fn reconfigure(core: &Core, [before, config]: [Arc<BrokerConfig>; 2]) {
    core.meta.topics.reconfigure(&before, &config);
    core.meta.offsets.set_version_step(config.consumer_offset_update_version_step);
    core.broker_properties.store(Arc::new(BrokerProperties::new(
        &config.region_id,
        config.trace_on,
        &config.broker_cluster_name,
    )));
    core.writer.acks.reconfigure(&config);
    if config.timer_congest_num_each_slot > before.timer_congest_num_each_slot {
        // A slot that is still too full is marked again by its next message.
        core.writer.congested_slots.lock().clear();
    }
    core.meta.groups.set_auto_create(config.auto_create_subscription_group);
    core.store.limits().set(&config.store);
    core.store.set_retention(config.store.retention.clone());
    if (before.broker_permission, before.priority_order_asc) != (config.broker_permission, config.priority_order_asc) {
        core.meta.topics.republish_all();
    }
}
