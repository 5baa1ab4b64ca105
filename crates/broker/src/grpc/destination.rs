//! The broker and the queue of a message. SDKs leave both to the server.

use std::sync::atomic::{AtomicU32, Ordering};

use rocketmq_codec::message::java_string_hash;
use rocketmq_codec::message::properties::name;
use smol_str::SmolStr;

use super::context::Grpc;
use super::directory::Target;
use super::incoming::ordering_key;
use super::proto::Message;
use super::status::{Outcome, ensure};

/// The brokers that may store the messages of a send, best first. Without a writable one, this broker creates the topic or refuses.
pub(super) fn brokers(grpc: &Grpc, topic: &str, targets: &[Target], messages: &[Message]) -> Outcome<Vec<SmolStr>> {
    if let [] | [_] = targets {
        return Ok(vec![targets.first().map_or(&grpc.broker_name, |target| &target.name).clone()]);
    }
    let groups = messages.iter().filter_map(|message| ordering_key(message.system_properties.as_ref()?));
    let mut owners = groups.filter_map(|group| owner(targets, group));
    if let Some(first) = owners.next() {
        let is_one = owners.all(|other| other == first);
        ensure!(
            is_one,
            MessageCorrupted,
            "these message groups or lite topics of topic {topic} are on different brokers; send them apart"
        );
        return Ok(vec![first.clone()]);
    }
    let ids = messages.iter().filter_map(|message| message.user_properties.get(name::DEDUPLICATION_ID));
    let mut homes = ids.filter_map(|id| {
        // One whose master is away keeps its ids.
        let candidates = targets.iter().filter(|target| target.ordered_queues > 0 && !target.is_overdue());
        candidates.map(|target| &target.name).max_by_key(|name| (affinity(id, name), *name))
    });
    if let Some(first) = homes.next() {
        let is_one = homes.all(|other| other == first);
        ensure!(
            is_one,
            MessageCorrupted,
            "these deduplication ids of topic {topic} belong to different brokers; send the messages apart"
        );
        return Ok(vec![first.clone()]);
    }
    let mut names: Vec<_> =
        targets.iter().filter(|target| target.is_writable).map(|target| target.name.clone()).collect();
    match (next(&grpc.next_brokers, topic) as usize).checked_rem(names.len()) {
        Some(first) => names.rotate_left(first),
        None => names.push(grpc.broker_name.clone()),
    }
    Ok(names)
}

/// The broker of a message group; `None` if there is no queue.
fn owner<'t>(targets: &'t [Target], group: &str) -> Option<&'t SmolStr> {
    let home = owner_among(targets.iter(), group).filter(|home| !home.is_overdue());
    let remaining = targets.iter().filter(|target| !target.is_overdue());
    home.or_else(|| owner_among(remaining, group)).map(|target| &target.name)
}

fn owner_among<'t>(mut targets: impl Iterator<Item = &'t Target> + Clone, group: &str) -> Option<&'t Target> {
    let queues = targets.clone().fold(0i32, |sum, target| sum.saturating_add(target.ordered_queues));
    let mut queue = consistent_hash(java_string_hash(group), queues);
    targets.find(|target| {
        queue -= target.ordered_queues;
        queue < 0
    })
}

/// One of this broker's `count` queues.
pub(super) fn queue(grpc: &Grpc, topic: &str, group: Option<&str>, count: i32) -> i32 {
    match group {
        Some(group) => consistent_hash(java_string_hash(group), count),
        None => (next(&grpc.next_queues, topic) % count.cast_unsigned()).cast_signed(),
    }
}

/// A deduplication id belongs to the broker with the highest value, here and in our client. A new broker so takes only its share.
fn affinity(id: &str, broker_name: &str) -> u32 {
    // The finalizer of MurmurHash3.
    let mix = |mut hash: u32| {
        hash = (hash ^ hash >> 16).wrapping_mul(0x85EB_CA6B);
        hash = (hash ^ hash >> 13).wrapping_mul(0xC2B2_AE35);
        hash ^ hash >> 16
    };
    mix(java_string_hash(id).cast_unsigned() ^ mix(java_string_hash(broker_name).cast_unsigned()))
}

fn next(counters: &[AtomicU32], topic: &str) -> u32 {
    counters[java_string_hash(topic).cast_unsigned() as usize % counters.len()].fetch_add(1, Ordering::Relaxed)
}

/// Jump consistent hashing with the generator of Guava's `Hashing.consistentHash`, so that a message group stays in its queue when
/// this broker replaces Apache's broker and proxy.
fn consistent_hash(hash: i32, buckets: i32) -> i32 {
    let (mut state, mut bucket) = (i64::from(hash).cast_unsigned(), 0);
    loop {
        state = state.wrapping_mul(2_862_933_555_777_941_757).wrapping_add(1);
        let fraction = f64::from(((state >> 33) as i32).wrapping_add(1)) / f64::from(1u32 << 31);
        match (f64::from(bucket + 1) / fraction) as i32 {
            next if (0..buckets).contains(&next) => bucket = next,
            _ => return bucket,
        }
    }
}

#[cfg(test)]
mod tests {
    use rocketmq_codec::body::{AbsentMaster, BrokerData, QueueData, TopicRouteData};

    use super::super::directory::targets_in;
    use super::*;

    /// The route of three brokers, if `b` has been away for this long.
    fn route_without_b(absent_ms: Option<u64>) -> TopicRouteData {
        let mut route = TopicRouteData::default();
        for name in ["a", "b", "c"].map(str::to_owned) {
            let queue_data =
                QueueData { broker_name: name.clone(), perm: 6, write_queue_nums: 4, ..Default::default() };
            if name == "b"
                && let Some(absent_ms) = absent_ms
            {
                route.absent_masters.push(AbsentMaster { absent_ms, has_grpc_port: true, queue_data });
                continue;
            }
            route.queue_datas.push(queue_data);
            route.filter_server_table.insert(name.clone(), vec!["grpc://x:1".to_owned()]);
            let broker_addrs = [(0, name.clone())].into();
            route.broker_datas.push(BrokerData { broker_name: name, broker_addrs, ..Default::default() });
        }
        route
    }

    /// The broker of each of some message groups.
    fn owners_among(targets: &[Target]) -> Vec<SmolStr> {
        (0..60).map(|index| owner(targets, &format!("customer {index}")).unwrap().clone()).collect()
    }

    fn owners(absent_ms: Option<u64>) -> Vec<SmolStr> {
        owners_among(&targets_in("a", "T", &route_without_b(absent_ms), &[]))
    }

    #[test]
    fn a_broker_that_was_back_for_a_moment_is_not_overdue() {
        let before = targets_in("a", "T", &route_without_b(Some(60_000)), &[]);
        let now = targets_in("a", "T", &route_without_b(Some(1_000)), &Vec::from_iter(&*before));
        assert_eq!(owners_among(&now), owners(None));
    }

    #[test]
    fn only_the_message_groups_of_an_overdue_broker_move() {
        let whole = owners(None);
        assert!(whole.iter().any(|name| name == "b"));
        assert_eq!(owners(Some(1_000)), whole);
        for (now, before) in owners(Some(35_000)).iter().zip(&whole) {
            assert!(now != "b" && (now == before || before == "b"), "from {before} to {now}");
        }
    }

    #[test]
    fn message_groups_are_hashed_as_by_guava() {
        let buckets: Vec<_> = (0..12).map(|hash| consistent_hash(hash, 100)).collect();
        assert_eq!(buckets, [0, 55, 62, 8, 45, 59, 86, 97, 82, 59, 73, 37]);
    }
}
