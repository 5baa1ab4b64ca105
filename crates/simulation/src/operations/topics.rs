//! The deletion of a topic that one replica group has confirmed reaches the others of its set, and stays.

use std::time::Duration;

use rocketmq_codec::request_code::{DELETE_TOPIC_IN_BROKER, GET_ALL_TOPIC_CONFIG};

use crate::client::{Attempt, Client};
use crate::cluster::Cluster;
use crate::kernel::{self, random};
use crate::layout::Group;
use crate::plan::Plan;
use crate::workloads::create_topic;
use crate::workloads::message::Message;

#[derive(Clone)]
struct Deletion {
    topic: String,
    confirmed_at: Duration,
}

#[derive(Clone, Default)]
pub(super) struct Topics {
    deletions: Vec<Deletion>,
    serial: u64,
}

pub(crate) fn delete(client: &mut Client, topic: &str) -> Attempt {
    trace!("deletes the topic {topic}");
    client.call(DELETE_TOPIC_IN_BROKER, &[("topic", &topic)], &[]).map(drop)
}

impl Topics {
    /// Creates a topic on every group of the set, as tools do, and deletes it on this one before they have compared
    /// their versions. A request that fails may take effect at any later time, so its topic is given up.
    pub(super) fn create_and_delete(&mut self, plan: Plan, group: Group) -> Attempt {
        self.serial += 1;
        let topic = format!("Brief{}", self.serial);
        let mut client = Client::of_group(plan, group);
        client.connection()?;
        for each in plan.layout.groups_of(group.set) {
            trace!("creates the topic {topic} on {}", each.name());
            let mut creator = Client::of_group(plan, each);
            create_topic(&mut creator, &topic, 1, "")?;
            // A group keeps the messages that were sent after a deletion, and must not take this one for such.
            if random::one_in(2) {
                Message::new(&topic, &topic, 0).send(&mut creator)?;
            }
        }
        delete(&mut client, &topic)?;
        trace!("{} has confirmed the deletion of {topic}", group.name());
        self.deletions.push(Deletion { topic, confirmed_at: kernel::now() });
        Ok(())
    }

    pub(super) fn check(&self, cluster: &Cluster) -> Attempt {
        for (group, broker) in cluster.brokers() {
            let topics = Client::new(cluster.plan, Some(broker)).call(GET_ALL_TOPIC_CONFIG, &[], &[])?.json();
            let exists = |deletion: &&Deletion| topics["topicConfigTable"][&deletion.topic].is_object();
            if let Some(Deletion { topic, .. }) = self.deletions.iter().find(exists) {
                return Err(format!("{} at {broker} has the deleted topic {topic}", group.name()));
            }
        }
        Ok(())
    }

    pub(super) fn doubt_after(&mut self, time: Duration) {
        self.deletions.retain(|deletion| deletion.confirmed_at <= time);
    }
}
