//! A replica group keeps every message that it has acknowledged or served, also when it changes sites.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use crate::client::{Attempt, Client};
use crate::cluster::Cluster;
use crate::kernel::{self, random};
use crate::layout::Group;
use crate::workloads::ledger::pull;
use crate::workloads::message::{Message, name_of};

pub(super) const KEPT: &str = "Orders";
/// The first site deletes it when its standbys are cut off, so the second site never learns of that.
pub(super) const DOOMED: &str = "Doomed";

#[derive(Clone, Default)]
pub(super) struct Messages {
    /// By the names of the replica group and the topic: each message, and since when it is required.
    required: BTreeMap<(String, &'static str), BTreeMap<String, Duration>>,
    serial: u64,
}

impl Messages {
    pub(super) fn send(&mut self, client: &mut Client, group: Group) -> Attempt {
        self.serial += 1;
        let topic = random::pick(&[KEPT, DOOMED]);
        let mut message = Message::new(topic, &format!("{topic}-{}", self.serial), 0);
        message.send(client)?;
        self.required.entry((group.name(), topic)).or_default().insert(message.name, kernel::now());
        Ok(())
    }

    pub(super) fn check(&mut self, cluster: &Cluster) -> Attempt {
        for group in cluster.groups() {
            let mut client = cluster.client_of_master(group)?;
            for topic in [KEPT, DOOMED] {
                let found = read_all(&mut client, topic)?;
                let required = self.required.entry((group.name(), topic)).or_default();
                if let Some(name) = required.keys().find(|name| !found.contains(*name)) {
                    return Err(format!("{name} is missing on {}", group.name()));
                }
                for name in found {
                    required.entry(name).or_insert_with(kernel::now);
                }
            }
        }
        Ok(())
    }

    pub(super) fn doubt_after(&mut self, time: Duration) {
        for required in self.required.values_mut() {
            required.retain(|_, since| *since <= time);
        }
    }
}

fn read_all(client: &mut Client, topic: &str) -> Attempt<BTreeSet<String>> {
    let mut found = BTreeSet::new();
    let mut offset = 0;
    loop {
        let response = pull(client, topic, (0, false), offset, 0)?;
        found.extend(response.records().iter().map(name_of));
        let next = response.number("nextBeginOffset");
        if next <= offset {
            return Ok(found);
        }
        offset = next;
    }
}
