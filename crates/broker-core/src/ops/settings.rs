//! Changing settings while the broker runs (`AdminBrokerProcessor#updateBrokerConfig`).

use rocketmq_codec::{Refusal, response_code};

use crate::context::Core;
use crate::meta::live_config::UpdateError;
use crate::persist::Written;

/// Applies lines of a broker.conf, all or none. Calls `then` when they are on disk and a changed permission is published.
pub fn update(core: &Core, text: &str, mut then: Written) -> Result<(), Refusal> {
    let [before, config] = core.meta.live_config.update(text).map_err(|error| {
        let is_forbidden = matches!(error, UpdateError::BlackList);
        let code = if is_forbidden { response_code::NO_PERMISSION } else { response_code::INVALID_PARAMETER };
        Refusal::new(code, error.to_string())
    })?;
    core.meta.topics.set_auto_create(&config);
    core.meta.groups.set_auto_create(config.auto_create_subscription_group);
    core.store.set_retention(config.store.retention.clone());
    if before.broker_permission != config.broker_permission {
        core.meta.topics.republish_all();
        then = core.meta.routes.publish_before(then);
    }
    core.meta.live_config.when_written(then);
    Ok(())
}
