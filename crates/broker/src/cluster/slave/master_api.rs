//! A slave's requests to its master's main port (`BrokerOuterAPI`).

use std::collections::BTreeMap;
use std::time::Duration;

use rocketmq_broker_core::role::slave::Progress;
use rocketmq_codec::body::{ConsumerOffsetSerializeWrapper, KVTable};
use rocketmq_codec::request_code::{
    EXCHANGE_BROKER_HA_INFO, GET_ALL_CONSUMER_OFFSET, GET_ALL_DELAY_OFFSET, GET_BROKER_RUNTIME_INFO,
    GET_TIMER_CHECK_POINT,
};
use rocketmq_codec::{Head, json, response_code};
use rocketmq_remoting::{Client, OwnedCommand};
use serde::de::DeserializeOwned;

use crate::cluster::frames::GREETING;
use crate::cluster::node::{Attempt, Fields, Node, parsed, successful};

const TIMEOUT: Duration = Duration::from_secs(10);

pub(super) struct MasterApi {
    client: Client,
    address: String,
    own_id: String,
    pub(super) ha_address: String,
    /// It is this project's broker, and has the extensions of request 906.
    pub(super) is_native: bool,
    pub(super) authenticates: bool,
}

impl MasterApi {
    /// Asks the master for its replication port.
    pub(super) async fn connect(node: &Node, address: &str, own_id: i64) -> Attempt<Self> {
        let client = node.client(node.access.config().inner_credentials.as_ref());
        let mut api = Self {
            client,
            address: address.to_owned(),
            own_id: own_id.to_string(),
            ha_address: String::new(),
            is_native: false,
            authenticates: false,
        };
        let info = api.ha_info("address").await?;
        crate::cluster::controller::identity::check_master(node, &info)?;
        api.ha_address = parsed(&info, "masterHaAddress").ok_or("it is not the master")?;
        api.is_native = info.ext_field("tablesVersion").is_some();
        api.authenticates = parsed(&info, "authenticationEnabled") == Some(true);
        Ok(api)
    }

    /// Writes the greeting of a link, unless the master does not know greetings or learns nothing from it.
    pub(super) fn greet(&self, out: &mut Vec<u8>, has_handshake: bool) -> Attempt {
        if self.is_native && (self.authenticates || !has_handshake) {
            out.extend_from_slice(GREETING);
            self.client.encode(
                out,
                Head::request(EXCHANGE_BROKER_HA_INFO, 0),
                &Fields(&[("brokerId", &self.own_id)]),
                &[],
            )?;
        }
        Ok(())
    }

    /// Request 906. `part` selects the body of a native master's response.
    pub(super) async fn ha_info(&self, part: &str) -> Attempt<OwnedCommand> {
        successful(
            EXCHANGE_BROKER_HA_INFO,
            self.call(EXCHANGE_BROKER_HA_INFO, &[("brokerId", &self.own_id), ("part", part)]).await?,
        )
    }

    pub(super) async fn table<T: DeserializeOwned>(&self, code: i32) -> Attempt<T> {
        Ok(json::from_slice(&successful(code, self.call(code, &[]).await?)?.body)?)
    }

    pub(super) async fn progress(&self) -> Attempt<Progress> {
        let (offsets, delays, timers, deletions) = tokio::try_join!(
            self.table::<ConsumerOffsetSerializeWrapper>(GET_ALL_CONSUMER_OFFSET),
            self.table(GET_ALL_DELAY_OFFSET),
            self.timers(),
            self.deletions()
        )?;
        // Last, so that it covers everything that the others count as done.
        let info: KVTable = self.table(GET_BROKER_RUNTIME_INFO).await?;
        let position = |key| {
            info.table
                .get(key)
                .and_then(|value| value.parse().ok())
                .ok_or_else(|| format!("its runtime info has no {key}"))
        };
        let (log_start, log_end) = (position("commitLogMinOffset")?, position("commitLogMaxOffset")?);
        Ok(Progress { offsets: offsets.offset_table, delays, timers, deletions, log_start, log_end })
    }

    async fn timers(&self) -> Attempt<Option<Vec<u8>>> {
        let response = self.call(GET_TIMER_CHECK_POINT, &[]).await?;
        // The response of a master with timerWheelEnable=false.
        if response.code == response_code::SYSTEM_ERROR {
            return Ok(None);
        }
        Ok(Some(successful(GET_TIMER_CHECK_POINT, response)?.body))
    }

    async fn deletions(&self) -> Attempt<BTreeMap<String, i64>> {
        Ok(if self.is_native { json::from_slice(&self.ha_info("deletions").await?.body)? } else { BTreeMap::new() })
    }

    async fn call(&self, code: i32, fields: &[(&str, &str)]) -> Attempt<OwnedCommand> {
        Ok(self.client.invoke(&self.address, code, &Fields(fields), &[], TIMEOUT).await?)
    }
}

impl Drop for MasterApi {
    fn drop(&mut self) {
        self.client.close();
    }
}
