//! `brokerIdentity`: the id under which the controller knows this directory (`BrokerMetadata`, `TempBrokerMetadata`).

use rocketmq_codec::header::{ApplyBrokerIdRequestHeader, ReplicaGroupHeader};
use rocketmq_codec::request_code::{CONTROLLER_APPLY_BROKER_ID, CONTROLLER_GET_NEXT_BROKER_ID};
use rocketmq_codec::response_code;
use rocketmq_store::config_file::ConfigFile;

use super::api::ControllerApi;
use crate::cluster::calls::{Attempt, parsed, successful};
use crate::cluster::store_identity::{REPLICA_FILE, file, text_of};

/// Replicas that start together apply for the same id. Up to this many get theirs without a pause.
const APPLICATIONS: usize = 8;

/// The stored id, or a new one.
pub(super) async fn load_or_apply(api: &ControllerApi) -> Attempt<i64> {
    for _ in 0..APPLICATIONS {
        if let Some(id) = try_once(api).await? {
            return Ok(*api.stored_id.get_or_init(|| id));
        }
    }
    Err("the controller keeps refusing the broker ids that it offers".into())
}

/// `None` if another broker took the id. The application is stored before it is sent, so that it can be repeated after a crash.
async fn try_once(api: &ControllerApi) -> Attempt<Option<i64>> {
    let (identity, application) = (file(&api.node, REPLICA_FILE), file(&api.node, "brokerIdentity-temp"));
    let ReplicaGroupHeader { cluster_name, broker_name } = api.group();
    let prefix = format!("{cluster_name}#{broker_name}#");
    if let Some((id, _)) = read(&identity, &prefix)? {
        return Ok(Some(id));
    }
    let (id, code) = match read(&application, &prefix)? {
        Some(stored) => stored,
        None => {
            let response = api.ask(CONTROLLER_GET_NEXT_BROKER_ID, &api.group()).await?;
            let id: i64 = parsed(&response, "nextBrokerId").ok_or("the controller offered no broker id")?;
            let core = &api.node.core;
            // The third part tells the controller that this replica's store has the cluster's id.
            let cluster = core.meta.cluster_id.lock().as_ref().map(|id| format!(";{id}")).unwrap_or_default();
            let code = format!("{};{}{cluster}", core.meta.advertised().address(), core.connection_clock.now_ms());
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
        return Ok(None);
    }
    successful(CONTROLLER_APPLY_BROKER_ID, response)?;
    identity.persist(format!("{prefix}{id}").as_bytes())?;
    api.node.fs.remove_file(application.path())?;
    Ok(Some(id))
}

/// The id in a file, and the check code after it.
fn read(file: &ConfigFile, prefix: &str) -> Attempt<Option<(i64, String)>> {
    let Some(text) = text_of(file)? else { return Ok(None) };
    let parse = || {
        let rest = text.strip_prefix(prefix)?;
        let (id, code) = rest.split_once('#').unwrap_or((rest, ""));
        Some((id.parse().ok()?, code.to_owned()))
    };
    let mismatch =
        || format!("{} says {text}, which does not match brokerClusterName and brokerName", file.path().display());
    Ok(Some(parse().ok_or_else(mismatch)?))
}
