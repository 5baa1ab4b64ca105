//! Quotas and cluster-wide settings: in the end every broker has the value that was confirmed last.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use rocketmq_codec::request_code::{CHANGE_CLUSTER_STATE, GET_BROKER_CONFIG, GET_QUOTAS};
use serde_json::json;

use crate::client::{Attempt, Client};
use crate::cluster::Cluster;
use crate::kernel::{self, random};
use crate::workloads::quotas;

const SETTING: &str = "fileReservedTime";
/// Above the setting's default, and so many hours that nothing expires.
const FIRST_VALUE: u64 = 1_000;

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Key {
    Setting,
    /// The rate of this topic.
    Quota(String),
}

#[derive(Clone)]
struct Change {
    value: u64,
    /// `None` if it has failed, and so may take effect at any later time, or never.
    confirmed_at: Option<Duration>,
}

#[derive(Clone, Default)]
pub(crate) struct Settings {
    changes: BTreeMap<Key, Vec<Change>>,
    serial: u64,
}

impl Key {
    fn write(&self, client: &mut Client, value: u64) -> Attempt {
        match self {
            Self::Quota(topic) => quotas::set(client, topic, &json!({ "limits": { "sendMessagesPerSecond": value } })),
            Self::Setting => {
                trace!("sets {SETTING} to {value}");
                let body = json!({ "settings": { "values": { SETTING: value.to_string() } } });
                client.call(CHANGE_CLUSTER_STATE, &[], body.to_string().as_bytes()).map(drop)
            }
        }
    }

    fn read(&self, client: &mut Client) -> Attempt<Option<u64>> {
        match self {
            Self::Quota(topic) => {
                let found = client.call(GET_QUOTAS, &[], &[])?.json();
                Ok(found["quotas"][format!("Topic:{topic}")]["limits"]["sendMessagesPerSecond"].as_u64())
            }
            Self::Setting => {
                let response = client.call(GET_BROKER_CONFIG, &[], &[])?;
                let text = String::from_utf8_lossy(&response.0.body);
                Ok(text.lines().find_map(|line| line.strip_prefix(SETTING)?.strip_prefix('=')?.parse().ok()))
            }
        }
    }
}

impl Settings {
    pub(super) fn change(&mut self, client: &mut Client) -> Attempt {
        client.connection()?;
        let key = if random::one_in(3) { Key::Setting } else { Key::Quota(format!("Mark{}", random::number(0..4))) };
        self.set(client, key)
    }

    /// Gives it a value that it has not had.
    pub(crate) fn set(&mut self, client: &mut Client, key: Key) -> Attempt {
        self.serial += 1;
        let value = FIRST_VALUE + self.serial;
        let outcome = key.write(client, value);
        let confirmed_at = outcome.is_ok().then(kernel::now);
        self.changes.entry(key).or_default().push(Change { value, confirmed_at });
        outcome
    }

    pub(crate) fn check(&self, cluster: &Cluster) -> Attempt {
        let mut clients: Vec<_> =
            cluster.brokers().into_iter().map(|(_, broker)| Client::new(cluster.plan, Some(broker))).collect();
        for (key, changes) in &self.changes {
            let Some(last) = changes.iter().rfind(|change| change.confirmed_at.is_some()) else { continue };
            let is_doubtful = |value| changes.iter().any(|it| it.confirmed_at.is_none() && Some(it.value) == value);
            let mut values = BTreeSet::new();
            for client in &mut clients {
                let found = key.read(client)?;
                if found != Some(last.value) && !is_doubtful(found) {
                    return Err(format!("{} has {found:?} for {key:?}, not {}", client.connection()?.to, last.value));
                }
                values.insert(found);
            }
            if values.len() > 1 {
                return Err(format!("the brokers disagree on {key:?}: {values:?}"));
            }
        }
        Ok(())
    }

    pub(super) fn doubt_after(&mut self, time: Duration) {
        for change in self.changes.values_mut().flatten() {
            if change.confirmed_at > Some(time) {
                change.confirmed_at = None;
            }
        }
    }
}
