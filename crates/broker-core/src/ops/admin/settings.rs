//! Changing settings while the broker runs (`AdminBrokerProcessor#updateBrokerConfig`).

use std::sync::Arc;

use rocketmq_codec::{Refusal, response_code};

use crate::context::Core;
use crate::meta::live_config::UpdateError;
use crate::persist::Written;
use crate::pipeline::parsed_properties::BrokerProperties;

/// Applies lines of a broker.conf, all or none. Calls `then` when they are on disk and the name servers have any
/// changed routes.
pub fn update(core: &Core, text: &str, mut then: Written) -> Result<(), Refusal> {
    let [before, config] = core.meta.live_config.update(text).map_err(|error| {
        let is_forbidden = matches!(error, UpdateError::BlackList);
        let code = if is_forbidden { response_code::NO_PERMISSION } else { response_code::INVALID_PARAMETER };
        Refusal::new(code, error.to_string())
    })?;
    let topics_before = core.meta.topics.generation();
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
    if core.meta.topics.generation() != topics_before {
        then = core.meta.routes.publish_before(then);
    }
    core.meta.live_config.when_written(then);
    Ok(())
}
