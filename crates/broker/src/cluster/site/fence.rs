//! Tells the controllers of a former cluster that it has been taken over, as soon as each can be reached. Then it tells
//! the brokers that they name, because the master of an additional node set outlives its controllers. Every node does
//! that by the cluster's state, so it does not depend on the one that has taken over.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use futures_util::StreamExt;
use futures_util::future::join_all;
use futures_util::stream::FuturesUnordered;
use rocketmq_broker_core::meta::cluster::TakeOver;
use rocketmq_broker_core::ops::admin::cluster::{ClusterChange, with_record};
use rocketmq_codec::header::CLUSTER_ID_FIELD;
use rocketmq_codec::request_code::CONTROLLER_SUPERSEDE;
use rocketmq_codec::response_code::SYSTEM_BUSY;
use rocketmq_env::sleep;
use rocketmq_remoting::Client;

use crate::cluster::calls::successful;
use crate::cluster::node::Node;
use crate::fields::Fields;

/// Shorter than the time in which nodes that start elect a master.
const INTERVAL: Duration = Duration::from_millis(200);
const TIMEOUT: Duration = Duration::from_secs(1);

/// A controller of a former cluster.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
struct Former {
    cluster_id: String,
    controller: String,
}

fn untold_of(take_over: &TakeOver) -> impl Iterator<Item = Former> {
    let former = |address: &String| Former { cluster_id: take_over.cluster_id.clone(), controller: address.clone() };
    take_over.controllers.iter().map(former)
}

/// A store that was taken out of its site may return to the former cluster, if the take-over was a mistake. So the
/// state counts only in a store that `has_taken_over` itself, or belongs to another cluster.
fn untold(node: &Node, has_taken_over: bool) -> BTreeSet<Former> {
    let own = node.core.meta.cluster_id.lock().clone();
    let is_former = |it: &&TakeOver| own.as_ref().map_or(has_taken_over, |own| *own != it.cluster_id);
    with_record(node.state.first(), |record| record.take_overs.iter().filter(is_former).flat_map(untold_of).collect())
}

/// Makes this store's take-over part of the cluster's state.
pub(crate) async fn record(node: Arc<Node>, take_over: TakeOver) {
    let change = ClusterChange::TakeOver(take_over);
    while let Err(cause) = node.state.submit(&change).await {
        tracing::debug!(%cause, "the take-over is not part of the cluster's state yet");
        sleep(&node.core.connection_clock, INTERVAL).await;
    }
}

/// Tells each controller that the cluster's state lists, until it is dropped.
pub(crate) async fn keep_up(node: Arc<Node>, client: Arc<Client>, has_taken_over: bool) {
    let mut started = BTreeSet::new();
    let mut telling = FuturesUnordered::new();
    loop {
        for former in untold(&node, has_taken_over) {
            if started.insert(former.clone()) {
                telling.push(tell_cluster(&node, &client, former));
            }
        }
        tokio::select! {
            Some(()) = telling.next() => {}
            () = sleep(&node.core.connection_clock, TIMEOUT) => {}
        }
    }
}

async fn tell_cluster(node: &Node, client: &Client, former: Former) {
    let Former { cluster_id, controller } = &former;
    let Some(known) = unless_told(node, &former, brokers_of(node, client, &former)).await else { return };
    let tell_brokers = async |brokers: &[String]| {
        join_all(brokers.iter().map(|broker| tell(node, client, broker, cluster_id))).await;
    };
    let tell_controller = async {
        let Some(mut brokers) = unless_told(node, &former, tell(node, client, controller, cluster_id)).await else {
            return;
        };
        node.inform(format!("{controller} no longer serves the former cluster {cluster_id}"));
        brokers.retain(|broker| !known.contains(broker));
        tokio::join!(record_told(node, &former), tell_brokers(&brokers));
    };
    tokio::join!(tell_controller, tell_brokers(&known));
}

/// Gives `work` up when another node has told that controller.
async fn unless_told<T>(node: &Node, former: &Former, work: impl Future<Output = T>) -> Option<T> {
    let until_told = async {
        while untold(node, true).contains(former) {
            sleep(&node.core.connection_clock, TIMEOUT).await;
        }
    };
    tokio::select! {
        outcome = work => Some(outcome),
        () = until_told => None,
    }
}

async fn record_told(node: &Node, former: &Former) {
    let Former { cluster_id, controller } = former.clone();
    let change = ClusterChange::Notified { cluster_id, controller };
    while node.state.submit(&change).await.is_err() {
        sleep(&node.core.connection_clock, TIMEOUT).await;
    }
}

/// Asks a controller for its brokers without stopping it. The response to the request that stops it has them too, but
/// if that is lost, it cannot be asked again. A controller that refuses this request names none.
async fn brokers_of(node: &Node, client: &Client, former: &Former) -> Vec<String> {
    let fields = Fields(&[(CLUSTER_ID_FIELD, &former.cluster_id)]);
    loop {
        if let Ok(response) = client.invoke(&former.controller, CONTROLLER_SUPERSEDE, &fields, &[], TIMEOUT).await
            && response.code != SYSTEM_BUSY
        {
            return serde_json::from_slice(&response.body).unwrap_or_default();
        }
        sleep(&node.core.connection_clock, INTERVAL).await;
    }
}

/// Returns the addresses of the brokers that a controller there knows.
async fn tell(node: &Node, client: &Client, address: &str, cluster_id: &str) -> Vec<String> {
    let mut has_warned = false;
    loop {
        let successor = node.core.meta.config().namesrv_addrs.join(";");
        let fields = Fields(&[(CLUSTER_ID_FIELD, cluster_id), ("successor", &successor)]);
        // Without a response it is down, or cut off from this site.
        if let Ok(response) = client.invoke(address, CONTROLLER_SUPERSEDE, &fields, &[], TIMEOUT).await
            && response.code != SYSTEM_BUSY
        {
            match successful(CONTROLLER_SUPERSEDE, response) {
                Ok(response) => return serde_json::from_slice(&response.body).unwrap_or_default(),
                Err(cause) if !std::mem::replace(&mut has_warned, true) => node.warn(format!(
                    "{address} of the former cluster {cluster_id} runs, and there may be two masters; stop that node ({cause})"
                )),
                Err(_) => {}
            }
        }
        sleep(&node.core.connection_clock, INTERVAL).await;
    }
}
