//! Settings for administrators: 25, 26 (`broker/processor/AdminBrokerProcessor.java`).

use rocketmq_broker_core::ops;
use rocketmq_codec::{Refusal, json};
use rocketmq_remoting::reply::{Handled, succeed};

use super::context::Call;
use super::deferred::respond_when_written;

pub(super) fn get_broker_config(Call { core, request, out, .. }: Call<'_>) -> Handled {
    let mut settings = core.meta.config().settings();
    settings
        .extend(core.meta.config().security.public_settings().into_iter().map(|(key, value)| (key.to_owned(), value)));
    // The effective values, in case of port 0 or no configured host.
    settings.insert("brokerIP1".to_owned(), core.meta.advertised().host.clone());
    settings.insert("listenPort".to_owned(), core.meta.advertised().port.to_string());
    let text: String = settings.iter().map(|(key, value)| format!("{key}={value}\n")).collect();
    let version = String::from_utf8_lossy(&json::to_vec(&core.meta.topics.data_version())).into_owned();
    succeed(request, out, |frame| {
        frame.ext_str("version", &version);
        frame.begin_body().extend_from_slice(text.as_bytes());
    })
}

pub(super) fn update_broker_config(Call { core, connection, request, .. }: Call<'_>) -> Handled {
    let text = std::str::from_utf8(request.body).map_err(Refusal::system_error)?;
    ops::settings::update(core, text, respond_when_written(connection, request))
}
