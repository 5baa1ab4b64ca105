//! Settings for administrators: 25, 26 (`broker/processor/AdminBrokerProcessor.java`).

use rocketmq_broker_core::metrics::tables;
use rocketmq_broker_core::ops;
use rocketmq_codec::{Refusal, json};
use rocketmq_remoting::reply::{Handled, succeed};

use super::context::Call;
use super::deferred::respond_when_written;

pub(super) fn get_broker_config(Call { core, request, out, .. }: Call<'_>) -> Handled {
    let (settings, version) = tables::settings(core);
    let text: String = settings.iter().map(|(key, value)| format!("{key}={value}\n")).collect();
    let version = String::from_utf8_lossy(&json::to_vec(&version)).into_owned();
    succeed(request, out, |frame| {
        frame.ext_str("version", &version);
        // Not Apache's.
        if request.ext.get("withSources") == Some("true") {
            frame.ext_str("sources", &String::from_utf8_lossy(&json::to_vec(&ops::admin::settings::sources(core))));
            frame.ext_str(
                "ofCluster",
                &String::from_utf8_lossy(&json::to_vec_strict(&ops::admin::settings::of_cluster(core))),
            );
        }
        frame.begin_body().extend_from_slice(text.as_bytes());
    })
}

pub(super) fn update_broker_config(Call { core, connection, request, .. }: Call<'_>) -> Handled {
    let text = std::str::from_utf8(request.body).map_err(Refusal::system_error)?;
    ops::admin::settings::update(core, text, respond_when_written(connection, request))
}
