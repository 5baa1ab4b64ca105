//! Which brokers of a route are replica groups on the same nodes. They share their topics, so one of them tells the queues of another
//! that is away, and ordering keys and deduplication ids keep their places.
//! Our client does the same (`ts/route/whole-route.ts`).
//!
//! Each replica registers the names of all groups of its node as filter servers, which every name server passes on in routes.

use rocketmq_broker_core::config::BrokerConfig;
use rocketmq_broker_core::names;
use rocketmq_codec::body::{QueueData, REPLICA_GROUP_SCHEME as SCHEME, TopicRouteData, perm};

/// What a broker adds to its list of filter servers.
pub(super) fn advertisement(config: &BrokerConfig) -> impl Iterator<Item = String> {
    let groups = if config.has_neighbors() { &*config.placement.groups } else { &[] };
    groups.iter().map(|name| format!("{SCHEME}{name}"))
}

/// The groups that all of a broker's replicas name. One that is being added counts only once it is on every node.
fn groups_beside<'r>(route: &'r TopicRouteData, broker_name: &str) -> Vec<&'r str> {
    let named_at = |address: &String| -> Vec<&'r str> {
        let servers = route.filter_server_table.get(address).into_iter().flatten();
        servers.filter_map(|each| each.strip_prefix(SCHEME)).collect()
    };
    let replicas = route.broker_datas.iter().filter(|broker| broker.broker_name == broker_name);
    let lists = replicas.flat_map(|broker| broker.broker_addrs.values()).map(named_at);
    lists.reduce(|common, list| common.into_iter().filter(|name| list.contains(name)).collect()).unwrap_or_default()
}

/// The queues of the groups that the route of a topic lacks, going by the brokers that are `usable`.
pub(crate) fn absent_queues(topic: &str, route: &TopicRouteData, usable: impl Fn(&str) -> bool) -> Vec<QueueData> {
    let mut absent: Vec<QueueData> = Vec::new();
    // Those topics belong to one broker.
    if route.topic_queue_mapping_by_broker.as_ref().is_some_and(|mappings| !mappings.is_empty())
        || topic.starts_with('%')
        || topic.starts_with(names::SYSTEM_TOPIC_PREFIX)
    {
        return absent;
    }
    for data in route.queue_datas.iter().filter(|data| data.perm & perm::WRITE != 0 && usable(&data.broker_name)) {
        let groups = groups_beside(route, &data.broker_name);
        for name in groups.iter().filter(|_| !groups.contains(&topic)) {
            if !route.queue_datas.iter().chain(&absent).any(|known| known.broker_name == *name) {
                absent.push(QueueData { broker_name: (*name).to_owned(), ..data.clone() });
            }
        }
    }
    absent
}

#[cfg(test)]
mod tests {
    use rocketmq_codec::body::BrokerData;

    use super::*;

    /// A route with broker `a` alone, whose replicas name these groups.
    fn absent(topic: &str, replicas: &[&str]) -> Vec<(String, i32)> {
        let mut route = TopicRouteData::default();
        let mut broker = BrokerData { broker_name: "a".into(), ..BrokerData::default() };
        for (id, groups) in (0..).zip(replicas) {
            broker.broker_addrs.insert(id, id.to_string());
            let servers = groups.chars().map(|name| format!("{SCHEME}{name}"));
            route.filter_server_table.insert(id.to_string(), servers.chain(["grpc://x:1".into()]).collect());
        }
        route.broker_datas.push(broker);
        route.queue_datas.push(QueueData {
            broker_name: "a".into(),
            perm: 6,
            write_queue_nums: 4,
            ..Default::default()
        });
        absent_queues(topic, &route, |_| true)
            .into_iter()
            .map(|data| (data.broker_name, data.write_queue_nums))
            .collect()
    }

    #[test]
    fn a_group_that_is_away_has_the_queues_of_its_neighbors() {
        assert_eq!(absent("T", &["abc", "abc"]), [("b".to_owned(), 4), ("c".to_owned(), 4)]);
    }

    #[test]
    fn a_group_counts_once_every_node_has_it() {
        assert_eq!(absent("T", &["abc", "ab"]), [("b".to_owned(), 4)]);
        assert_eq!(absent("T", &["abc", ""]), []);
    }

    #[test]
    fn topics_that_groups_do_not_share_stay_where_they_are() {
        assert_eq!([absent("%DLQ%g", &["abc"]), absent("a", &["abc"])], [[], []]);
    }
}
