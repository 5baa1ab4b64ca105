//! `brokerIdentity`: the id under which the controller knows this directory (`BrokerMetadata`, `TempBrokerMetadata`).

use std::sync::Arc;

use rocketmq_codec::header::{ApplyBrokerIdRequestHeader, ReplicaGroupHeader};
use rocketmq_codec::request_code::{CONTROLLER_APPLY_BROKER_ID, CONTROLLER_GET_NEXT_BROKER_ID};
use rocketmq_codec::response_code;
use rocketmq_store::config_file::ConfigFile;

use super::api::ControllerApi;
use crate::cluster::node::{Attempt, parsed, successful};

/// The stored id, or a new one. The application is stored before it is sent, so that it can be repeated after a crash.
pub(super) async fn load_or_apply(api: &ControllerApi) -> Attempt<i64> {
    let file = |name| ConfigFile::new(Arc::clone(&api.node.fs), api.config.store.root.join(name));
    let (identity, application) = (file("brokerIdentity"), file("brokerIdentity-temp"));
    let ReplicaGroupHeader { cluster_name, broker_name } = api.group();
    let prefix = format!("{cluster_name}#{broker_name}#");
    if let Some((id, _)) = read(&identity, &prefix)? {
        return Ok(id);
    }
    let (id, code) = match read(&application, &prefix)? {
        Some(stored) => stored,
        None => {
            let response = api.ask(CONTROLLER_GET_NEXT_BROKER_ID, &api.group()).await?;
            let id: i64 = parsed(&response, "nextBrokerId").ok_or("the controller offered no broker id")?;
            let code = format!("{};{}", api.node.core.meta.advertised().address(), api.node.core.clock.now_ms());
            application.persist(format!("{prefix}{id}#{code}").as_bytes())?;
            (id, code)
        }
    };
    let header = ApplyBrokerIdRequestHeader {
        cluster_name,
        broker_name,
        applied_broker_id: id,
        register_check_code: code.into(),
    };
    let response = api.call(CONTROLLER_APPLY_BROKER_ID, &header, &[]).await?;
    if response.code == response_code::CONTROLLER_BROKER_ID_INVALID {
        api.node.fs.remove_file(application.path())?;
    }
    successful(CONTROLLER_APPLY_BROKER_ID, response)?;
    identity.persist(format!("{prefix}{id}").as_bytes())?;
    api.node.fs.remove_file(application.path())?;
    Ok(id)
}

/// The id in a file, and the check code after it.
fn read(file: &ConfigFile, prefix: &str) -> Attempt<Option<(i64, String)>> {
    let Some(loaded) = file.load(|bytes| String::from_utf8(bytes.to_vec()))? else { return Ok(None) };
    let text = loaded.value.trim();
    let parse = || {
        let rest = text.strip_prefix(prefix)?;
        let (id, code) = rest.split_once('#').unwrap_or((rest, ""));
        Some((id.parse().ok()?, code.to_owned()))
    };
    let mismatch =
        || format!("{} says {text}, which does not match brokerClusterName and brokerName", file.path().display());
    Ok(Some(parse().ok_or_else(mismatch)?))
}
