//! The masters that have left. For ten minutes a client learns of them with the route, so it gives keys and queues the
//! same places as the clients that saw them leave. `Admin` learns of them until an operator retires them, so it does
//! not take the other masters for all.

use std::collections::{BTreeMap, HashMap};
use std::time::Duration;

use rocketmq_codec::body::{AbsentMaster, DepartedMaster, QueueData, RETIRED_AFTER};

use crate::limits;

/// A broker that has lost its master.
#[derive(Debug)]
pub(crate) struct Departure {
    pub(crate) cluster: String,
    pub(crate) since: Duration,
    pub(crate) has_grpc_port: bool,
    pub(crate) is_retired: bool,
    /// By topic, as they were when the master left.
    pub(crate) queues: HashMap<String, QueueData>,
}

impl Departure {
    /// `None` once the master has no place in routes.
    fn absence(&self, now: Duration) -> Option<Duration> {
        Some(now.saturating_sub(self.since)).filter(|absence| *absence < RETIRED_AFTER)
    }
}

/// By broker name.
#[derive(Debug, Default)]
pub(crate) struct Departures(BTreeMap<String, Departure>);

impl Departures {
    pub(crate) fn left(&mut self, broker_name: &str, departure: Departure) {
        self.0.insert(broker_name.to_owned(), departure);
        let count = |departures: &Self| departures.0.values().map(|each| each.queues.len()).sum::<usize>();
        while self.0.len() > limits::MAX_ABSENT_MASTERS || count(self) > limits::MAX_ABSENT_TOPICS {
            let Some((oldest, _)) = self.0.iter().min_by_key(|(_, each)| each.since) else { return };
            self.0.remove(&oldest.clone());
        }
    }

    pub(crate) fn returned(&mut self, broker_name: &str) {
        self.0.remove(broker_name);
    }

    pub(crate) fn delete_topic(&mut self, topic: &str, cluster: Option<&str>) {
        for departure in self.0.values_mut().filter(|each| cluster.is_none_or(|cluster| cluster == each.cluster)) {
            departure.queues.remove(topic);
        }
    }

    /// The entry stays, for the clients that have seen the master themselves. So does its place in routes, because
    /// running producers keep that until its time is up.
    pub(crate) fn retire(&mut self, broker_name: &str) {
        if let Some(departure) = self.0.get_mut(broker_name) {
            departure.is_retired = true;
        }
    }

    /// In the order of their names.
    pub(crate) fn all(&self, topic: Option<&str>, now: Duration) -> Vec<DepartedMaster> {
        let departed_master = |(name, departure): (&String, &Departure)| DepartedMaster {
            absent_ms: now.saturating_sub(departure.since).as_millis() as u64,
            broker_name: name.clone(),
            cluster: departure.cluster.clone(),
            is_retired: departure.is_retired,
            lacks_topic: topic.is_some_and(|topic| !departure.queues.contains_key(topic)),
        };
        self.0.iter().map(departed_master).collect()
    }

    pub(crate) fn names(&self, now: Duration) -> Vec<String> {
        self.0.iter().filter(|(_, departure)| departure.absence(now).is_some()).map(|(name, _)| name.clone()).collect()
    }

    /// Those that had a topic, in the order of their names.
    pub(crate) fn of_topic(&self, topic: &str, now: Duration) -> Vec<AbsentMaster> {
        let absent_master = |departure: &Departure| {
            Some(AbsentMaster {
                absent_ms: departure.absence(now)?.as_millis() as u64,
                has_grpc_port: departure.has_grpc_port,
                queue_data: departure.queues.get(topic)?.clone(),
            })
        };
        self.0.values().filter_map(absent_master).collect()
    }
}
