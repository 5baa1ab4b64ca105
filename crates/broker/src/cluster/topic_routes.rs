//! Looks up the routes of topics on the name servers, for clients that do not query them directly.

use std::collections::HashMap;
use std::sync::{Arc, Weak};
use std::time::Duration;

use futures_util::StreamExt;
use futures_util::stream::FuturesUnordered;
use parking_lot::Mutex;
use rocketmq_codec::body::{MASTER_ID, TopicRouteData};
use rocketmq_codec::header::GetRouteInfoRequestHeader;
use rocketmq_codec::{json, request_code, response_code};
use rocketmq_remoting::Client;

/// A lookup may need two rounds, and SDKs wait for 3 s.
const TIMEOUT: Duration = Duration::from_secs(1);

pub(crate) struct TopicRoutes {
    name_servers: Vec<String>,
    /// Weak, because it owns the event loops whose tasks own this.
    client: Weak<Client>,
    /// The latest route of each topic, for when no name server responds.
    latest: Mutex<HashMap<String, Arc<TopicRouteData>>>,
}

impl TopicRoutes {
    pub(crate) fn new(name_servers: Vec<String>, client: Weak<Client>) -> Self {
        Self { name_servers, client, latest: Mutex::default() }
    }

    /// The route of a topic; `None` if it is unknown. All name servers are asked at once, so that one that hangs or has just
    /// started does not matter. The first route in which every broker has a master wins.
    pub(crate) async fn lookup(&self, topic: &str) -> Option<Arc<TopicRouteData>> {
        let client = self.client.upgrade()?;
        let header = GetRouteInfoRequestHeader { topic: topic.into(), accept_standard_json_only: Some(true) };
        let ask = |address| client.invoke(address, request_code::GET_ROUTEINFO_BY_TOPIC, &header, &[], TIMEOUT);
        let mut responses: FuturesUnordered<_> = self.name_servers.iter().map(String::as_str).map(ask).collect();
        let (mut found, mut is_unknown) = (None, false);
        while let Some(response) = responses.next().await {
            let Ok(response) = response else { continue };
            is_unknown |= response.code == response_code::TOPIC_NOT_EXIST;
            if response.code == response_code::SUCCESS
                && let Ok(route) = json::from_slice::<TopicRouteData>(&response.body)
            {
                let has_masters = route.broker_datas.iter().all(|broker| broker.broker_addrs.contains_key(&MASTER_ID));
                found = Some(Arc::new(route));
                if has_masters {
                    break;
                }
            }
        }
        let mut latest = self.latest.lock();
        if let Some(route) = found {
            latest.insert(topic.to_owned(), route);
        } else if is_unknown {
            latest.remove(topic);
        }
        latest.get(topic).cloned()
    }
}
