//! Looks up the routes of topics on the name servers, for clients that do not query them directly.

use std::collections::HashMap;
use std::sync::{Arc, Weak};
use std::time::Duration;

use futures_util::StreamExt;
use futures_util::future::OptionFuture;
use futures_util::stream::FuturesUnordered;
use parking_lot::Mutex;
use rocketmq_broker_core::context::Core;
use rocketmq_codec::body::{MASTER_ID, TopicRouteData};
use rocketmq_codec::header::GetRouteInfoRequestHeader;
use rocketmq_codec::{json, request_code, response_code};
use rocketmq_env::sleep;
use rocketmq_remoting::Client;

/// For each name server. A lookup may need two rounds, and clients wait for 3 s (`RebalanceImpl#QUERY_ASSIGNMENT_TIMEOUT`, and the
/// SDKs).
const TIMEOUT: Duration = Duration::from_secs(1);
/// How long a lookup that has a usable route waits for a better one.
const PATIENCE: Duration = Duration::from_millis(50);

/// How long the route of a topic that nobody asks for is kept. It may be deleted, and on other brokers than this one.
pub(crate) const KEPT_UNUSED: Duration = Duration::from_secs(15 * 60);

/// What one name server knows of a topic.
enum Response {
    Route(TopicRouteData),
    /// It sent a route that cannot be decoded.
    Malformed,
    UnknownTopic,
    /// It refused the request, or did not respond in time.
    Failed,
}

async fn request_route(client: &Client, address: &str, topic: &str) -> Response {
    let header = GetRouteInfoRequestHeader { topic: topic.into(), accept_standard_json_only: Some(true) };
    match client.invoke(address, request_code::GET_ROUTEINFO_BY_TOPIC, &header, &[], TIMEOUT).await {
        Ok(response) if response.code == response_code::SUCCESS => {
            json::from_slice(&response.body).map_or(Response::Malformed, Response::Route)
        }
        Ok(response) if response.code == response_code::TOPIC_NOT_EXIST => Response::UnknownTopic,
        _ => Response::Failed,
    }
}

/// The route from the first name server that has one (`TopicRouteInfoManager#getTopicSubscribeInfo`). They are asked in order and
/// nothing is cached, so that all members of a group get their queues from the same route.
pub(crate) async fn first_route(client: &Client, name_servers: &[String], topic: &str) -> Option<TopicRouteData> {
    for address in name_servers {
        match request_route(client, address, topic).await {
            Response::Route(route) => return Some(route),
            Response::Malformed => return None,
            Response::UnknownTopic | Response::Failed => {}
        }
    }
    None
}

/// Routes that stay available while name servers fail.
pub(crate) struct TopicRoutes {
    /// Its settings have the name servers, which change with the peers.
    core: Arc<Core>,
    /// Weak, because it owns the event loops whose tasks own this.
    client: Weak<Client>,
    /// The latest route of each topic, for when no name server responds, with the uptime at which it was last wanted.
    latest: Mutex<HashMap<String, (Arc<TopicRouteData>, Duration)>>,
}

impl TopicRoutes {
    pub(crate) fn new(core: Arc<Core>, client: Weak<Client>) -> Self {
        Self { core, client, latest: Mutex::default() }
    }

    /// The route of a topic; `None` if it is unknown. All name servers are asked at once, and the route with the most masters wins,
    /// so that one that hangs, is isolated or has just started does not matter.
    pub(crate) async fn lookup(&self, topic: &str) -> Option<Arc<TopicRouteData>> {
        let (client, config) = (self.client.upgrade()?, Arc::clone(&self.core.config()));
        let ask = |address| request_route(&client, address, topic);
        let mut responses: FuturesUnordered<_> = config.namesrv_addrs.iter().map(String::as_str).map(ask).collect();
        let masters = |route: &TopicRouteData| {
            route.broker_datas.iter().filter(|broker| broker.broker_addrs.contains_key(&MASTER_ID)).count()
        };
        let (mut found, mut is_unknown, mut patience) = (None::<TopicRouteData>, false, None);
        loop {
            let response = tokio::select! {
                Some(()) = OptionFuture::from(patience.as_mut()) => break,
                response = responses.next() => response,
            };
            match response {
                None => break,
                Some(Response::Route(route)) => {
                    if masters(&route) == route.broker_datas.len() {
                        patience.get_or_insert_with(|| sleep(self.core.connection_clock(), PATIENCE));
                    }
                    // Of equal ones this is the last, which came first.
                    found =
                        [route].into_iter().chain(found).max_by_key(|each| (masters(each), each.broker_datas.len()));
                }
                Some(other) => is_unknown |= matches!(other, Response::UnknownTopic),
            }
        }
        let (mut latest, now) = (self.latest.lock(), self.core.connection_clock().uptime());
        if let Some(route) = found {
            // Only before the table would grow, so that a lookup does not pass over all topics.
            if latest.len() == latest.capacity() && !latest.contains_key(topic) {
                latest.retain(|_, (_, wanted_at)| now < *wanted_at + KEPT_UNUSED);
            }
            latest.insert(topic.to_owned(), (Arc::new(route), now));
        } else if is_unknown {
            latest.remove(topic);
        }
        let (route, wanted_at) = latest.get_mut(topic)?;
        *wanted_at = now;
        Some(Arc::clone(route))
    }
}
