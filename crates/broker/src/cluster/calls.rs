//! What all requests to other servers share: their results, and how to find a group's replicas.

use std::collections::BTreeMap;
use std::error::Error;
use std::str::FromStr;
use std::time::Duration;

use rocketmq_codec::body::ClusterInfo;
use rocketmq_codec::level::Level;
use rocketmq_codec::request_code::GET_BROKER_CLUSTER_INFO;
use rocketmq_codec::response_code;
use rocketmq_remoting::{Client, OwnedCommand};

/// Short, because the machine that has failed often runs a name server.
const LIST_TIMEOUT: Duration = Duration::from_millis(750);

pub(super) type Failure = Box<dyn Error + Send + Sync>;
/// The result of work that is retried if it fails.
pub(super) type Attempt<T = ()> = Result<T, Failure>;

/// The response to `request` if it is a success.
pub(super) fn successful(request: i32, response: OwnedCommand) -> Attempt<OwnedCommand> {
    if response.code == response_code::SUCCESS {
        return Ok(response);
    }
    Err(format!("request {request} was refused with code {}: {}", response.code, response.remark.unwrap_or_default())
        .into())
}

pub(super) fn parsed<T: FromStr>(response: &OwnedCommand, field: &str) -> Option<T> {
    response.ext_field(field)?.parse().ok()
}

/// The level of the broker that a response about a master or the cluster's state is from; `None` for Apache's.
pub(super) fn level_of(response: &OwnedCommand) -> Option<Level> {
    Level::of_response(|name| response.ext_field(name))
}

/// The addresses of the replicas of these groups that are registered with a name server.
pub(super) async fn replicas_at(client: &Client, name_server: &str, groups: &[String]) -> Option<Vec<String>> {
    let mut registered = replicas_by_id_at(client, name_server).await?;
    Some(groups.iter().filter_map(|group| registered.remove(group)).flat_map(BTreeMap::into_values).collect())
}

/// The addresses of all replicas that are registered with a name server, by their group and their id.
pub(super) async fn replicas_by_id_at(
    client: &Client,
    name_server: &str,
) -> Option<BTreeMap<String, BTreeMap<i64, String>>> {
    let response = client.invoke(name_server, GET_BROKER_CLUSTER_INFO, &(), &[], LIST_TIMEOUT).await.ok()?;
    let info: ClusterInfo = rocketmq_codec::json::from_slice(&response.body).ok()?;
    Some(info.broker_addr_table.into_iter().map(|(group, broker)| (group, broker.broker_addrs)).collect())
}
