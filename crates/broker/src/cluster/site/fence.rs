//! Tells the controllers of the former cluster that it has been taken over, as soon as each can be reached. Then it tells the brokers
//! that they name, because the master of a further set of nodes outlives its controllers.

use std::collections::BTreeSet;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use futures_util::StreamExt;
use futures_util::stream::FuturesUnordered;
use rocketmq_broker_core::error::BrokerError;
use rocketmq_codec::header::CLUSTER_ID_FIELD;
use rocketmq_codec::request_code::CONTROLLER_SUPERSEDE;
use rocketmq_codec::response_code::SYSTEM_BUSY;
use rocketmq_env::{Fs, sleep};
use rocketmq_remoting::Client;
use rocketmq_remoting::task::spawn_blocking;
use rocketmq_store::config_file::ConfigFile;

use super::{TakeOver, file, load};
use crate::cluster::node::{Node, successful};
use crate::fields::Fields;
use crate::tasks::Tasks;

/// Shorter than the time in which nodes that start elect a master.
const INTERVAL: Duration = Duration::from_millis(200);
const TIMEOUT: Duration = Duration::from_secs(1);

/// What a store that has taken over still has to tell.
pub(crate) struct Fence(TakeOver, ConfigFile);

impl Fence {
    /// `None` unless the store in `root` has taken over.
    pub(crate) fn load(fs: &Arc<dyn Fs>, root: &Path) -> Result<Option<Self>, BrokerError> {
        let file = file(fs, root);
        let loaded = load(&file).map_err(|source| BrokerError::ConfigFile { path: file.path().to_owned(), source })?;
        Ok(loaded.map(|take_over| Self(take_over, file)))
    }

    /// Returns its `takeOver.json`.
    pub(crate) fn start(self, node: &Arc<Node>, client: &Arc<Client>, tasks: &Tasks) -> Vec<u8> {
        let Self(take_over, file) = self;
        let bytes = rocketmq_codec::json::to_vec_strict(&take_over);
        tasks.spawn("fence", tell_all(Arc::clone(node), Arc::clone(client), take_over, Arc::new(file)));
        bytes
    }
}

async fn tell_all(node: Arc<Node>, client: Arc<Client>, mut take_over: TakeOver, file: Arc<ConfigFile>) {
    let (cluster_id, controllers) = (take_over.cluster_id.clone(), take_over.controllers.clone());
    let (mut known, tell) = (BTreeSet::new(), |address| tell(&node, &client, address, &cluster_id));
    let mut telling: FuturesUnordered<_> = controllers.iter().cloned().map(tell).collect();
    while let Some((address, brokers)) = telling.next().await {
        if !controllers.contains(&address) {
            continue;
        }
        telling.extend(brokers.into_iter().filter(|broker| known.insert(broker.clone())).map(tell));
        node.inform(format!("{address} no longer serves the former cluster {cluster_id}"));
        take_over.controllers.retain(|other| *other != address);
        let (file, bytes) = (Arc::clone(&file), rocketmq_codec::json::to_vec_strict(&take_over));
        let written = spawn_blocking(move || file.persist(&bytes)).await;
        if let Err(cause) = written.unwrap_or_else(|error| Err(error.into())) {
            node.warn(format!("cannot write takeOver.json, so the next start tells {address} again: {cause}"));
        }
    }
}

/// Returns the address, and those of the brokers that a controller there knows.
async fn tell(node: &Node, client: &Client, address: String, cluster_id: &str) -> (String, Vec<String>) {
    let mut has_warned = false;
    loop {
        let successor = node.core.meta.config().namesrv_addrs.join(";");
        let fields = Fields(&[(CLUSTER_ID_FIELD, cluster_id), ("successor", &successor)]);
        // Without a response it is down, or cut off from this site.
        if let Ok(response) = client.invoke(&address, CONTROLLER_SUPERSEDE, &fields, &[], TIMEOUT).await
            && response.code != SYSTEM_BUSY
        {
            match successful(CONTROLLER_SUPERSEDE, response) {
                Ok(response) => return (address, serde_json::from_slice(&response.body).unwrap_or_default()),
                Err(cause) if !std::mem::replace(&mut has_warned, true) => node.warn(format!(
                    "{address} of the former cluster {cluster_id} runs, and there may be two masters; stop that node ({cause})"
                )),
                Err(_) => {}
            }
        }
        sleep(&node.core.connection_clock, INTERVAL).await;
    }
}
