//! The other replicas of this broker's group, as sources of what its own store lacks. Their roles do not matter.

use std::collections::BTreeSet;
use std::sync::atomic::Ordering;
use std::time::Duration;

use rocketmq_broker_core::config::BrokerRole;
use rocketmq_broker_core::role::repair::{RepairRequest, Wanted};
use rocketmq_codec::operation::Operation;
use rocketmq_codec::request_code::EXCHANGE_BROKER_HA_INFO;
use rocketmq_codec::response_code;
use rocketmq_remoting::Client;
use rocketmq_store::StoreError;

use super::calls::{Attempt, replicas_at, successful};
use super::node::Node;
use crate::fields::Fields;

const TIMEOUT: Duration = Duration::from_secs(5);

/// For one round of requests.
pub(super) struct Peers<'n> {
    pub(super) node: &'n Node,
    client: Client,
    /// One that does not respond is not asked again.
    addresses: BTreeSet<String>,
    /// No other replica exists.
    is_complete: bool,
}

impl<'n> Peers<'n> {
    /// `known` comes from the controller, and includes those that are down. Without it, the name servers know those that are up.
    pub(super) async fn find(node: &'n Node, known: Option<Vec<String>>) -> Self {
        let (config, client) = (node.core.meta.config(), node.client(node.access.config().inner_credentials.as_ref()));
        let mut addresses: BTreeSet<_> = known.iter().flatten().cloned().collect();
        for name_server in config.namesrv_addrs.iter().filter(|_| known.is_none() && node.config.is_enabled()) {
            addresses.extend(
                replicas_at(&client, name_server, std::slice::from_ref(&config.broker_name)).await.unwrap_or_default(),
            );
        }
        addresses.remove(&node.core.meta.advertised().address());
        // Apache's sample file for a single broker names the role of an asynchronous master.
        let may_be_alone = node.config.fixed_role() == Some(BrokerRole::AsyncMaster)
            && !node.was_linked_since_start.load(Ordering::Relaxed);
        let is_complete = known.is_some() || !node.config.controller_mode && (may_be_alone || !addresses.is_empty());
        Self { node, client, addresses, is_complete }
    }

    pub(super) fn addresses(&self) -> Vec<String> {
        self.addresses.iter().cloned().collect()
    }

    /// Whether no replica is left that might have what the others did not.
    pub(super) fn have_all_responded(&self) -> bool {
        self.is_complete
    }

    /// Takes the outcome of trying one replica, and returns whether that has helped. Fails only if this broker's own store has.
    pub(super) fn settle(&mut self, address: &str, outcome: Attempt<bool>) -> Attempt<bool> {
        match outcome {
            Err(cause) if !cause.is::<StoreError>() => {
                tracing::debug!(address, %cause, "a replica could not be asked for its copy");
                self.addresses.remove(address);
                self.is_complete = false;
                Ok(false)
            }
            outcome => outcome,
        }
    }

    /// The response is empty if the replica has nothing to give, as Apache's broker does.
    pub(super) async fn request(&self, address: &str, wanted: Wanted) -> Attempt<Vec<u8>> {
        let meta = &self.node.core.meta;
        let (broker_name, cluster_id) = (meta.config().broker_name.clone(), meta.cluster_id.lock().clone());
        let body = serde_json::to_vec(&RepairRequest { broker_name, cluster_id, wanted })?;
        let fields = Operation::CopyForRepair.fields(&[]);
        let response = self.client.invoke(address, EXCHANGE_BROKER_HA_INFO, &Fields(&fields), &body, TIMEOUT).await?;
        match response.code {
            response_code::REQUEST_CODE_NOT_SUPPORTED => Ok(Vec::new()),
            _ => Ok(successful(EXCHANGE_BROKER_HA_INFO, response)?.body),
        }
    }
}

impl Drop for Peers<'_> {
    fn drop(&mut self) {
        self.client.close();
    }
}
