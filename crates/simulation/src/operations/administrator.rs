//! Changes a cluster through any of its masters, and knows what was confirmed.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::mpsc;
use std::time::Duration;

use super::access::{self, Access};
use super::messages::{self, Messages};
use super::settings::Settings;
use super::topics::Topics;
use crate::client::{Attempt, Client, until};
use crate::cluster::Cluster;
use crate::faults::CLIENT_HOST;
use crate::kernel::{self, random};
use crate::layout::{Group, Set};
use crate::plan::Plan;
use crate::workloads::create_topic;

#[derive(Clone)]
pub(crate) struct Administrator {
    access: Access,
    settings: Settings,
    topics: Topics,
    messages: Messages,
}

impl Administrator {
    pub(crate) fn new(access: &Access) -> Self {
        let (settings, topics, messages) = Default::default();
        Self { access: access.clone(), settings, topics, messages }
    }

    /// Each set has topics of its own.
    pub(crate) fn set_up(&self, cluster: &Cluster, set: Set) {
        for group in cluster.plan.layout.groups_of(set) {
            for topic in [access::TOPIC, messages::KEPT, messages::DOOMED] {
                until(|| create_topic(&mut cluster.client_of_master(group)?, topic, 1, ""));
            }
        }
    }

    /// Makes changes in a process of its own, for as long as `events` runs.
    pub(super) fn work_during(&mut self, cluster: &mut Cluster, events: impl FnOnce(&mut Cluster)) {
        let plan = cluster.plan;
        let groups = cluster.groups();
        let is_over = Arc::new(AtomicBool::new(false));
        let (finished, result) = mpsc::channel();
        let mut worker = self.clone();
        let has_to_stop = Arc::clone(&is_over);
        kernel::spawn(CLIENT_HOST, "admin", move || {
            while !has_to_stop.load(Ordering::Relaxed) {
                if let Err(cause) = worker.step(plan, random::pick(&groups)) {
                    trace!("fails: {cause}");
                }
                kernel::sleep(random::millis(0..200));
            }
            finished.send(worker).unwrap();
        });
        events(cluster);
        is_over.store(true, Ordering::Relaxed);
        *self = result.recv().unwrap();
    }

    /// Waits until the cluster is well, and demands all that was confirmed.
    pub(super) fn check(&mut self, cluster: &mut Cluster) {
        cluster.settle();
        self.access.check(cluster);
        until(|| self.settings.check(cluster));
        until(|| self.topics.check(cluster));
        until(|| self.messages.check(cluster));
    }

    /// A take-over may lose what was confirmed after the standbys were last known to have everything.
    pub(super) fn doubt_after(&mut self, time: Duration) {
        self.settings.doubt_after(time);
        self.topics.doubt_after(time);
        self.messages.doubt_after(time);
    }

    fn step(&mut self, plan: Plan, group: Group) -> Attempt {
        let mut client = Client::of_group(plan, group);
        match random::number(0..12) {
            0 if self.access.has_spare_users() => self.access.revoke(&mut client),
            1 | 2 => self.settings.change(&mut client),
            3 | 4 => self.topics.create_and_delete(plan, group),
            _ => self.messages.send(&mut client, group),
        }
    }
}
