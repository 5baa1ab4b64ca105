use std::sync::{Arc, mpsc};
use std::time::{Duration, Instant};

use rocketmq_codec::Refusal;
use rocketmq_codec::body::TopicConfig;
use rocketmq_env::{Clocks, FaultFs, SystemClock};

use super::*;
use crate::config::BrokerConfig;
use crate::meta::routes::RouteUpdates;
use crate::ops::admin::{delete, removal, topics};
use crate::persist::Written;
use crate::pipeline::batch::{Batch, InnerMessage};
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

/// `b` has one message of the topic when `a` deletes it, and gets one more before it learns of that and of what `then` does.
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
        removal::remove_topics_before(core, &[TOPIC.to_owned()], spared_from, || (), then);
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
