//! Many tenants wait at the master, which then hands over. Their waits go on and end together, which the group's
//! limits spread.

use std::collections::BTreeSet;
use std::time::Duration;

use rocketmq_codec::message::properties::name;
use serde_json::json;

use super::steps::{await_that, make_master, on_master, others, send_message, start_with};
use crate::cluster::Cluster;
use crate::kernel;
use crate::layout::Layout;
use crate::plan::{MAX_CLOCK_ERROR, Plan};
use crate::workloads::lite::{TOPIC, create, pop};
use crate::workloads::message::Message;

const TENANTS: usize = 24;
const MAX_IN_FLIGHT: usize = 3;
const RATE: usize = 6;
const WAIT: Duration = Duration::from_secs(20);

pub(super) fn run() {
    let mut cluster = start_with(Plan::fixed(Layout::PLAIN), "");
    let hosts = cluster.hosts();
    let master = cluster.await_members(&hosts);
    let names: Vec<_> = (0..=TENANTS).map(|tenant| tenant.to_string()).collect();
    let limits = json!({"+limit.inflight": MAX_IN_FLIGHT.to_string(), "+limit.rate": RATE.to_string()});
    on_master(&cluster, |client| create(client, &names, limits.clone()));
    let send = |cluster: &Cluster, tenant: &str| {
        send_message(cluster, Message::new(TOPIC, &format!("job-{tenant}"), 0).with(name::LITE_TOPIC, tenant));
    };
    names[..TENANTS].iter().for_each(|tenant| send(&cluster, tenant));
    let next = |cluster: &Cluster| on_master(cluster, |client| pop(client, 32, 200));
    let (mut waiting, due) = (BTreeSet::new(), kernel::now() + WAIT);
    while waiting.len() < TENANTS {
        for delivery in next(&cluster) {
            assert!(waiting.insert(delivery.lite_topic), "{} returns while it waits", delivery.name);
            on_master(&cluster, |client| delivery.hand_back(client, (due - kernel::now()).as_millis() as i64));
        }
    }

    send(&cluster, &names[TENANTS]);
    let mut newcomer = Vec::new();
    await_that("a job arrives", || {
        newcomer = next(&cluster);
        Ok(!newcomer.is_empty())
    });
    assert!(newcomer.iter().map(|delivery| delivery.lite_topic).eq([TENANTS]), "only the newcomer runs");
    on_master(&cluster, |client| newcomer[0].acknowledge(client));

    let successor = others(&cluster, master)[0];
    make_master(&mut cluster, successor);
    let earliest = due - MAX_CLOCK_ERROR - Duration::from_millis(2);
    while !waiting.is_empty() {
        let deliveries = next(&cluster);
        assert!(deliveries.len() <= MAX_IN_FLIGHT, "{} names are in flight", deliveries.len());
        for delivery in deliveries {
            assert!(kernel::now() >= earliest, "{} returns while it waits", delivery.name);
            assert!(waiting.remove(&delivery.lite_topic), "{} returns after its ack", delivery.name);
            assert_eq!(delivery.attempts, 1, "the attempts of {}", delivery.name);
            on_master(&cluster, |client| delivery.acknowledge(client));
        }
        let elapsed = kernel::now().saturating_sub(earliest);
        let (started, allowed) = (TENANTS - waiting.len(), RATE * (1 + elapsed.as_secs() as usize));
        assert!(started <= allowed, "{started} jobs have started in {elapsed:?}");
        assert!(elapsed < Duration::from_secs(30), "tenants {waiting:?} are stuck");
    }
}
