//! A master finds out the [level](rocketmq_codec::level) of a slave that announces none, by asking that slave.

use std::collections::BTreeSet;
use std::time::Duration;

use futures_util::StreamExt;
use futures_util::stream::FuturesUnordered;
use parking_lot::Mutex;
use rocketmq_broker_core::config::BrokerConfig;
use rocketmq_broker_core::event::BrokerEvent;
use rocketmq_codec::body::KVTable;
use rocketmq_codec::level::Level;
use rocketmq_codec::request_code::GET_BROKER_RUNTIME_INFO;
use rocketmq_codec::{Refusal, json};
use rocketmq_remoting::Client;

use super::calls::{replicas_by_id_at, successful};
use super::survey::group_at;

/// Short, because the slave's link waits for it.
const TIMEOUT: Duration = Duration::from_millis(750);

/// The addresses of the slaves that are being refused. Such a slave retries for ever, and is reported once.
#[derive(Default)]
pub(crate) struct RefusedSlaves(Mutex<BTreeSet<String>>);

impl RefusedSlaves {
    /// Refuses replica `id` if it is too old. A slave that cannot be asked passes, because one of 0.6.0 has to work
    /// also where its master does not reach it. `nodes` signs for brokers, and `name_servers` for those and for the
    /// controllers.
    pub(crate) async fn check(
        &self,
        config: &BrokerConfig,
        id: i64,
        nodes: &Client,
        name_servers: &Client,
    ) -> Result<(), Refusal> {
        let Some(address) = address_of(config, id, name_servers).await else { return Ok(()) };
        let Some(level) = level_at(nodes, &address).await else { return Ok(()) };
        let Err(cause) = level.check() else {
            self.0.lock().remove(&address);
            return Ok(());
        };
        let text = format!("broker {} refuses its slave at {address}: {cause}", config.broker_name);
        if self.0.lock().insert(address) {
            config.events.emit(BrokerEvent::ReplicationProblem { text: text.clone() });
        }
        Err(Refusal::system_error(text))
    }
}

/// A slave has registered before it learns of its master: with the controllers, or else with a name server.
async fn address_of(config: &BrokerConfig, id: i64, client: &Client) -> Option<String> {
    let (replication, group) = (&config.replication, &config.broker_name);
    let ask = async |server: &String| {
        if !replication.controller_mode {
            return replicas_by_id_at(client, server).await?.remove(group)?.remove(&id);
        }
        let group = group_at(client, server, group).await?;
        let mut replicas = group.in_sync_replicas.into_iter().chain(group.not_in_sync_replicas);
        Some(replicas.find(|replica| replica.broker_id == id)?.broker_address)
    };
    let servers = if replication.controller_mode { &replication.controllers } else { &config.namesrv_addrs };
    let mut responses: FuturesUnordered<_> = servers.iter().map(ask).collect();
    while let Some(response) = responses.next().await {
        if response.is_some() {
            return response;
        }
    }
    None
}

async fn level_at(client: &Client, address: &str) -> Option<Level> {
    let response = client.invoke(address, GET_BROKER_RUNTIME_INFO, &(), &[], TIMEOUT).await.ok()?;
    let info: KVTable = json::from_slice(&successful(GET_BROKER_RUNTIME_INFO, response).ok()?.body).ok()?;
    Some(Level::of_slave(info.table.get("packageVersion").map(String::as_str)))
}
