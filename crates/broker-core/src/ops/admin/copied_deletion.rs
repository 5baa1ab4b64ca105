//! What a replica group does with its messages when another one has deleted their topic.
//!
//! The deletion stays, and takes every message with it, unless the topic has been made again. Then the messages after
//! the position that the deleting master [saw](Seen) may be those of the new topic, and only the earlier ones go.

use std::sync::Arc;

use rocketmq_store::Epoch;

use crate::context::Core;
use crate::meta::versions::{Seen, SeenGroups, Version};
use crate::names::WAITING_TOPICS;

#[derive(Debug, PartialEq, Eq)]
pub(super) enum Verdict {
    /// Delete the topic with all its messages. Sends go on until it has left the table, so if it has been made again,
    /// one for the new topic may still be stored. That is then at or after `spared_from`.
    Delete { spared_from: Option<i64> },
    /// Keep the topic, and drop its messages before this position of the log.
    DropBefore(i64),
    /// Decide later.
    Wait,
}

/// What `core`, which has just deleted a topic, sees of its own group and of the others. A replica that is not among
/// the `sources`, as when its group has no master, has outdated tables. Its log still shows what is older than the
/// deletion.
pub(super) fn see(core: &Arc<Core>, sources: &[Arc<Core>], topic: &str) -> SeenGroups {
    let cluster_id = core.meta.cluster_id.lock().clone();
    let mut groups = SeenGroups::default();
    for each in core.neighbors().iter().chain([core]) {
        let is_source = sources.iter().any(|source| Arc::ptr_eq(source, each));
        if !is_source && *each.meta.cluster_id.lock() != cluster_id {
            continue;
        }
        let Some(seen) = groups.get_mut(each.meta.config().group_index()) else { continue };
        let log_end = each.store.max_physical_offset();
        let epoch = epochs_of(each, log_end).last().map_or(0, |epoch| epoch.number);
        *seen = Some(Seen { epoch, log_end, has_topic: !is_source || each.meta.topics.contains(topic) });
    }
    groups
}

/// For a topic that `core` has in the version `own`, while `source` has the `newest`, with a further deletion.
pub(super) fn judge(core: &Core, topic: &str, own: &Version, source: &Core, newest: &Version) -> Verdict {
    let group = core.meta.config().group_index();
    let seen = newest.seen.get(group).copied().flatten();
    let log_end = core.store.max_physical_offset();
    let position = seen.map_or(0, |seen| position_in(&epochs_of(core, log_end), log_end, seen));
    // Only its record tells for which topic a message waits, so any counts.
    let has_later = [topic].iter().chain(&WAITING_TOPICS).any(|each| core.store.has_messages_after(each, position));
    if !has_later {
        return Verdict::Delete { spared_from: (!newest.is_deleted).then_some(position) };
    }
    let is_made_here = seen.is_some_and(|seen| !seen.has_topic) && own.may_stem_from(group);
    if !newest.is_deleted || is_made_here {
        return Verdict::DropBefore(position);
    }
    // The records that it has yet to copy may make the topic again.
    let master_end = source.writer.replicas.upstream.lock().log_end;
    if !source.meta.is_master() && source.store.max_physical_offset() < master_end {
        return Verdict::Wait;
    }
    Verdict::Delete { spared_from: None }
}

fn epochs_of(core: &Core, log_end: i64) -> Vec<Epoch> {
    core.epochs.as_ref().map(|file| file.up_to(log_end)).unwrap_or_default()
}

/// Up to where a log with these epochs and this end has only records that are older than the sight of it.
fn position_in(epochs: &[Epoch], log_end: i64, seen: Seen) -> i64 {
    // A failover may have replaced the end of what was seen.
    if let Some(next) = epochs.iter().find(|epoch| epoch.number > seen.epoch) {
        return seen.log_end.min(next.start);
    }
    // A restore or a take-over begins the epochs anew, and then the position says nothing.
    let is_same_log = epochs.last().map_or(0, |epoch| epoch.number) == seen.epoch && seen.log_end <= log_end;
    if is_same_log { seen.log_end } else { 0 }
}

#[cfg(test)]
mod tests {
    use std::sync::{Arc, mpsc};
    use std::time::{Duration, Instant};

    use rocketmq_codec::Refusal;
    use rocketmq_codec::body::TopicConfig;
    use rocketmq_env::{Clocks, FaultFs, SystemClock};

    use super::*;
    use crate::config::BrokerConfig;
    use crate::message::batch::{Batch, InnerMessage};
    use crate::meta::routes::RouteUpdates;
    use crate::ops::admin::{delete, removal, topics};
    use crate::persist::Written;
    use crate::role::Runtime;

    const TOPIC: &str = "T";

    /// The masters of two replica groups in one process.
    fn neighbors() -> [Runtime; 2] {
        let names = ["a", "b"];
        let [a, b] = names.map(|name| {
            let mut config =
                BrokerConfig { broker_name: name.to_owned(), timer_wheel_enable: false, ..BrokerConfig::new("/store") };
            config.placement.groups = names.map(str::to_owned).into();
            config.store.commit_log_segment_bytes = 65_536;
            config.store.consume_queue_segment_bytes = 2_000;
            config.store.max_hash_slot_num = 100;
            config.store.max_index_num = 1_000;
            let clocks = Clocks::same(Arc::new(SystemClock::new()));
            Runtime::open(config, &FaultFs::new().process(), &clocks, RouteUpdates::channel().0).unwrap()
        });
        b.core().join(a.core());
        for runtime in [&a, &b] {
            runtime.start(([127, 0, 0, 1], 1).into()).unwrap();
        }
        [a, b]
    }

    fn change(begin: impl FnOnce(Written) -> Result<(), Refusal>) {
        let (sender, outcome) = mpsc::channel();
        begin(Box::new(move |written| sender.send(written).unwrap())).unwrap();
        outcome.recv().unwrap().unwrap();
    }

    fn create(core: &Arc<Core>) {
        let config = TopicConfig { topic_name: TOPIC.to_owned(), ..TopicConfig::default() };
        change(|then| topics::update(core, vec![config], then));
    }

    fn remove(core: &Arc<Core>) {
        change(|then| delete::topics(core, &[TOPIC.to_owned()], then));
    }

    fn send(Core { store, meta, writer, clock, .. }: &Core) {
        let mut batch = Batch::default();
        let message = InnerMessage::new(TOPIC, b"body", String::new(), meta.advertised().store_host, clock.now_ms());
        batch.push(store, None, &store.queue(TOPIC, 0).unwrap(), message).unwrap();
        writer.append(&mut batch).unwrap();
    }

    fn offsets(core: &Core) -> (i64, i64) {
        core.store.find_queue(TOPIC, 0).unwrap().map_or((0, 0), |queue| core.store.offsets(&queue))
    }

    fn until(what: &str, holds: impl Fn() -> bool) {
        let deadline = Instant::now() + Duration::from_secs(60);
        while !holds() {
            assert!(Instant::now() < deadline, "timed out waiting until {what}");
            std::thread::sleep(Duration::from_millis(5));
        }
    }

    /// `b` has one message of the topic when `a` deletes it, and gets one more before it learns of that and of what
    /// `then` does.
    fn delete_behind_the_back_of(b: &Arc<Core>, a: &Arc<Core>, then: impl FnOnce()) {
        create(a);
        until("b has the topic", || b.meta.topics.contains(TOPIC));
        send(b);
        let _not_copying = b.catalog_lock.lock();
        remove(a);
        then();
        send(b);
    }

    #[test]
    fn a_deletion_takes_the_messages_that_a_group_has_stored_before_it_learned_of_it() {
        let [a, b] = neighbors();
        delete_behind_the_back_of(b.core(), a.core(), || ());
        until("b has deleted it", || !b.core().meta.topics.contains(TOPIC) && offsets(b.core()) == (0, 0));
        assert!(!a.core().meta.topics.contains(TOPIC));
    }

    #[test]
    fn a_topic_that_is_made_again_keeps_its_new_messages_and_none_of_the_old() {
        let [a, b] = neighbors();
        delete_behind_the_back_of(b.core(), a.core(), || create(a.core()));
        until("only the old message is gone", || offsets(b.core()) == (1, 2));
        assert!(b.core().meta.topics.contains(TOPIC));
    }

    #[test]
    fn a_message_that_is_stored_between_the_verdict_and_the_removal_stays() {
        let [a, _b] = neighbors();
        let core = a.core();
        create(core);
        send(core);
        let spared_from = Some(core.store.max_physical_offset());
        send(core);
        change(|then| {
            removal::remove_topics(
                core,
                core.groups.deletion_fence.lock(),
                &[TOPIC.to_owned()],
                spared_from,
                || (),
                then,
            );
            Ok(())
        });
        assert_eq!(offsets(core), (1, 2));
    }

    #[test]
    fn a_position_counts_only_as_far_as_the_log_is_the_one_that_was_seen() {
        let epochs = [Epoch { number: 1, start: 0 }, Epoch { number: 3, start: 100 }];
        let position = |epoch, log_end| position_in(&epochs, 200, Seen { epoch, log_end, has_topic: true });
        assert_eq!([position(1, 80), position(3, 150)], [80, 150]);
        // What followed 100 then was cut off.
        assert_eq!([position(1, 150), position(2, 150)], [100, 100]);
        // It was another log.
        assert_eq!([position(3, 300), position(4, 150)], [0, 0]);
    }
}
