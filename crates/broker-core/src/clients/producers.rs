//! Producer groups that are connected (`broker/client/ProducerManager.java`).

use std::collections::{BTreeMap, HashMap, HashSet};
use std::sync::Arc;

use parking_lot::Mutex;
use rocketmq_auth::{Actions, Resource};

use super::channel::{ClientChannel, ClientChannelInfo};

/// The connected producers.
#[derive(Debug, Default)]
struct Producers {
    /// Group to connection id to client.
    groups: HashMap<String, HashMap<u64, ClientChannelInfo>>,
    /// Client id to its newest connection.
    clients: HashMap<String, Arc<dyn ClientChannel>>,
}

impl Producers {
    /// Removes those of the `left` clients that are no longer in any group.
    fn forget(&mut self, left: &[ClientChannelInfo]) {
        let mut seen = HashSet::new();
        for ClientChannelInfo { client_id, connection, .. } in left {
            if !seen.insert((client_id, connection.id())) {
                continue;
            }
            let is_here = |known: &ClientChannelInfo| known.client_id == *client_id;
            let stays = self.groups.values().any(|channels| channels.get(&connection.id()).is_some_and(is_here));
            if !stays && self.clients.get(client_id).is_some_and(|newest| newest.id() == connection.id()) {
                self.clients.remove(client_id);
            }
        }
    }
}

/// Which producers of which group are connected.
#[derive(Debug, Default)]
pub struct ProducerManager {
    producers: Mutex<Producers>,
}

impl ProducerManager {
    /// Adds a producer or refreshes its heartbeat time.
    pub fn register(&self, group: &str, client: &ClientChannelInfo) {
        let mut producers = self.producers.lock();
        let Producers { groups, clients } = &mut *producers;
        let channels = match groups.get_mut(group) {
            Some(channels) => channels,
            None => groups.entry(group.to_owned()).or_default(),
        };
        match channels.get_mut(&client.connection.id()) {
            // The channel has the credentials of this heartbeat.
            Some(known) => {
                (known.last_update_ms, known.connection) = (client.last_update_ms, Arc::clone(&client.connection))
            }
            None => {
                channels.insert(client.connection.id(), client.clone());
                clients.insert(client.client_id.clone(), Arc::clone(&client.connection));
            }
        }
    }

    /// Removes a producer that unregistered.
    pub fn unregister(&self, group: &str, connection: &dyn ClientChannel) {
        let mut producers = self.producers.lock();
        let Some(channels) = producers.groups.get_mut(group) else { return };
        let left = channels.remove(&connection.id());
        if channels.is_empty() {
            producers.groups.remove(group);
        }
        producers.forget(left.as_slice());
    }

    /// Removes all producers registered on a connection.
    pub fn disconnected(&self, connection: &dyn ClientChannel) {
        let mut producers = self.producers.lock();
        let mut left = Vec::new();
        producers.groups.retain(|_, channels| {
            left.extend(channels.remove(&connection.id()));
            !channels.is_empty()
        });
        producers.forget(&left);
    }

    /// Removes producers without a heartbeat since `oldest_ms` and returns their connections (`#scanNotActiveChannel`).
    pub fn remove_expired(&self, oldest_ms: i64) -> Vec<Arc<dyn ClientChannel>> {
        let mut producers = self.producers.lock();
        let mut left = Vec::new();
        producers.groups.retain(|_, channels| {
            left.extend(channels.extract_if(|_, client| client.last_update_ms < oldest_ms).map(|(_, client)| client));
            !channels.is_empty()
        });
        producers.forget(&left);
        left.into_iter().map(|client| client.connection).collect()
    }

    /// The channel of a client that has a producer (`#findChannel`).
    pub fn find(&self, client_id: &str) -> Option<Arc<dyn ClientChannel>> {
        self.producers.lock().clients.get(client_id).cloned()
    }

    /// The producers of a group that may get a transaction check, by connection id. Anyone can name a producer group,
    /// and a check carries the message, so they must have Pub on `topic`.
    pub fn available(&self, group: &str, topic: &str) -> Vec<Arc<dyn ClientChannel>> {
        let producers = self.producers.lock();
        let clients = producers.groups.get(group).into_iter().flat_map(HashMap::values);
        let open = clients.map(|client| &client.connection).filter(|connection| connection.is_open());
        let allowed = open.filter(|connection| connection.authorize(Resource::topic(topic), Actions::PUB).is_ok());
        let mut available: Vec<_> = allowed.cloned().collect();
        available.sort_by_key(|connection| connection.id());
        available
    }

    /// The producers of all groups.
    pub fn all(&self) -> BTreeMap<String, Vec<ClientChannelInfo>> {
        let producers = self.producers.lock();
        producers.groups.iter().map(|(group, channels)| (group.clone(), channels.values().cloned().collect())).collect()
    }

    /// The producers of a group; `None` when none is connected.
    pub fn channels(&self, group: &str) -> Option<Vec<ClientChannelInfo>> {
        self.producers.lock().groups.get(group).map(|channels| channels.values().cloned().collect())
    }
}
