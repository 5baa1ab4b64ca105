//! A slave's requests to its master's main port (`BrokerOuterAPI`).

use std::time::Duration;

use rocketmq_codec::level::{LEVEL_FIELD, Level};
use rocketmq_codec::operation::Operation;
use rocketmq_codec::request_code::EXCHANGE_BROKER_HA_INFO;
use rocketmq_codec::response_code;
use rocketmq_codec::{Head, json};
use rocketmq_remoting::{ByteStream, Client, OwnedCommand};
use serde::de::DeserializeOwned;

use crate::cluster::calls::{Attempt, level_of, parsed, successful};
use crate::cluster::frames::{COMPRESSION_FIELD, GREETING};
use crate::cluster::node::Node;
use crate::fields::Fields;

const TIMEOUT: Duration = Duration::from_secs(10);

pub(super) struct MasterApi {
    pub(super) client: Client,
    pub(super) address: String,
    own_id: String,
    pub(super) ha_address: String,
    /// It is this project's broker: it has the private operations, a change log and an archive, and accepts forwarded
    /// requests.
    pub(super) is_native: bool,
    pub(super) authenticates: bool,
    pub(super) is_keeper: bool,
    /// How many were requested. Locked during each, because the master keeps one for a connection.
    snapshots: tokio::sync::Mutex<u64>,
}

impl MasterApi {
    /// Asks the master for its replication port. Fails if the master is too old, before anything has changed here.
    pub(super) async fn connect(node: &Node, address: &str, own_id: i64) -> Attempt<Self> {
        let client = node.client(node.access.config().inner_credentials.as_ref());
        let mut api = Self {
            client,
            address: address.to_owned(),
            own_id: own_id.to_string(),
            ha_address: String::new(),
            is_native: false,
            authenticates: false,
            is_keeper: false,
            snapshots: 0.into(),
        };
        let level = Level::OWN.to_string();
        let fields = Operation::DescribeMaster.fields(&[("brokerId", &api.own_id), (LEVEL_FIELD, &level)]);
        let info = api.call(EXCHANGE_BROKER_HA_INFO, &fields, &[]).await?;
        if info.code == response_code::NO_PERMISSION {
            node.state.learn_checks(&info, true);
        }
        let info = successful(EXCHANGE_BROKER_HA_INFO, info)?;
        crate::cluster::store_identity::check_master(node, &info)?;
        api.ha_address = parsed(&info, "masterHaAddress").ok_or("it is not the master")?;
        if let Some(level) = level_of(&info) {
            level.check()?;
            api.is_native = true;
        }
        api.authenticates = parsed(&info, "authenticationEnabled") == Some(true);
        api.is_keeper = parsed(&info, "keepsClusterState") == Some(true);
        node.state.learn_checks(&info, api.authenticates);
        Ok(api)
    }

    /// Writes the greeting of a link, unless the master is Apache's or learns nothing from it.
    pub(super) fn greet(&self, node: &Node, stream: &mut ByteStream) -> Attempt {
        let (has_handshake, wants_compression) =
            (node.config.controller_mode, node.core.meta.config().wire_compression);
        let has_news = self.authenticates || !has_handshake || wants_compression;
        if !self.is_native || !has_news {
            return Ok(());
        }
        let mut fields = vec![("brokerId", &*self.own_id)];
        if wants_compression {
            fields.push((COMPRESSION_FIELD, "true"));
            stream.allow_compression();
        }
        stream.output.extend_from_slice(GREETING);
        let head = Head::request(EXCHANGE_BROKER_HA_INFO, 0);
        Ok(self.client.encode(&mut stream.output, head, &Fields(&fields), &[])?)
    }

    /// Only a native master has the operations.
    pub(super) async fn perform(
        &self,
        operation: Operation,
        arguments: &[(&str, &str)],
        body: &[u8],
    ) -> Attempt<OwnedCommand> {
        let fields = operation.fields(&[&[("brokerId", &*self.own_id)], arguments].concat());
        successful(operation.code(), self.call(operation.code(), &fields, body).await?)
    }

    /// What an operation gives in pages.
    pub(super) async fn snapshot<T: DeserializeOwned>(&self, operation: Operation) -> Attempt<T> {
        Ok(serde_json::from_slice(&self.snapshot_bytes(operation, &[]).await?)?)
    }

    pub(super) async fn snapshot_bytes(&self, operation: Operation, body: &[u8]) -> Attempt<Vec<u8>> {
        let mut count = self.snapshots.lock().await;
        *count += 1;
        let (name, mut bytes) = (count.to_string(), Vec::new());
        loop {
            let page =
                self.perform(operation, &[("snapshot", &name), ("from", &bytes.len().to_string())], body).await?;
            bytes.extend_from_slice(&page.body);
            if page.body.is_empty() || parsed(&page, "length").is_none_or(|length: usize| bytes.len() >= length) {
                return Ok(bytes);
            }
        }
    }

    pub(super) async fn table<T: DeserializeOwned>(&self, code: i32) -> Attempt<T> {
        Ok(json::from_slice(&successful(code, self.call(code, &[], &[]).await?)?.body)?)
    }

    pub(super) async fn call(&self, code: i32, fields: &[(&str, &str)], body: &[u8]) -> Attempt<OwnedCommand> {
        Ok(self.client.invoke(&self.address, code, &Fields(fields), body, TIMEOUT).await?)
    }
}

impl Drop for MasterApi {
    fn drop(&mut self) {
        self.client.close();
    }
}
