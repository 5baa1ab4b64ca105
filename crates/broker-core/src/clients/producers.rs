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
    /// By client id.
    clients: HashMap<String, Owner>,
}

/// Who gets the replies to a client id. A reply names no user, so the id belongs to the first that registers it.
#[derive(Debug)]
struct Owner {
    user: Option<String>,
    /// The newest connection. `None` while a client that has lost it may come back.
    connection: Option<Arc<dyn ClientChannel>>,
    last_update_ms: i64,
}

impl Owner {
    fn of(client: &ClientChannelInfo) -> Self {
        Self {
            user: client.connection.user().map(str::to_owned),
            connection: Some(Arc::clone(&client.connection)),
            last_update_ms: client.last_update_ms,
        }
    }

    fn is_on(&self, connection: &dyn ClientChannel) -> bool {
        self.connection.as_ref().is_some_and(|own| own.id() == connection.id())
    }

    fn note_heartbeat(&mut self, client: &ClientChannelInfo, is_new_connection: bool) {
        let is_same_user = self.user.as_deref() == client.connection.user();
        if self.is_on(&*client.connection) || (is_same_user && (is_new_connection || self.connection.is_none())) {
            *self = Self::of(client);
        }
    }
}

impl Producers {
    /// Removes each client in `left` that is no longer in any group. If the client `may_return`, its user keeps the id
    /// until the id expires.
    fn forget(&mut self, left: &[ClientChannelInfo], may_return: bool) {
        let mut seen = HashSet::new();
        for ClientChannelInfo { client_id, connection, .. } in left {
            if !seen.insert((client_id, connection.id())) {
                continue;
            }
            let is_here = |known: &ClientChannelInfo| known.client_id == *client_id;
            let stays = self.groups.values().any(|channels| channels.get(&connection.id()).is_some_and(is_here));
            let Some(owner) = self.clients.get_mut(client_id).filter(|owner| !stays && owner.is_on(&**connection))
            else {
                continue;
            };
            if may_return && owner.user.is_some() {
                owner.connection = None;
            } else {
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
        match clients.get_mut(&client.client_id) {
            Some(owner) => owner.note_heartbeat(client, !channels.contains_key(&client.connection.id())),
            None => drop(clients.insert(client.client_id.clone(), Owner::of(client))),
        }
        match channels.get_mut(&client.connection.id()) {
            // The channel has the credentials of this heartbeat.
            Some(known) => {
                (known.last_update_ms, known.connection) = (client.last_update_ms, Arc::clone(&client.connection))
            }
            None => drop(channels.insert(client.connection.id(), client.clone())),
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
        producers.forget(left.as_slice(), false);
    }

    /// Removes all producers registered on a connection.
    pub fn disconnected(&self, connection: &dyn ClientChannel) {
        let mut producers = self.producers.lock();
        let mut left = Vec::new();
        producers.groups.retain(|_, channels| {
            left.extend(channels.remove(&connection.id()));
            !channels.is_empty()
        });
        producers.forget(&left, true);
    }

    /// Removes producers without a heartbeat since `oldest_ms` and returns their connections (`#scanNotActiveChannel`).
    pub fn remove_expired(&self, oldest_ms: i64) -> Vec<Arc<dyn ClientChannel>> {
        let mut producers = self.producers.lock();
        let mut left = Vec::new();
        producers.groups.retain(|_, channels| {
            left.extend(channels.extract_if(|_, client| client.last_update_ms < oldest_ms).map(|(_, client)| client));
            !channels.is_empty()
        });
        producers.clients.retain(|_, owner| owner.last_update_ms >= oldest_ms);
        left.into_iter().map(|client| client.connection).collect()
    }

    /// The channel of a client that has a producer (`#findChannel`).
    pub fn find(&self, client_id: &str) -> Option<Arc<dyn ClientChannel>> {
        self.producers.lock().clients.get(client_id)?.connection.clone()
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
