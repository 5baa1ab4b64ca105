//! What reads see of archived, expired and purged messages.

use rocketmq_codec::message::java_string_hash;
use rocketmq_store::{Boundary, GetStatus, TagFilter};

use super::*;

/// Every kind of read finds exactly the messages from `first` on.
fn assert_readable_from(world: &World, positions: &[i64], first: usize) {
    let store = world.store();
    assert_eq!(world.numbers(), range(first..positions.len()));
    assert_eq!(world.find("all"), positions[first..]);
    for (number, position) in positions.iter().enumerate() {
        let is_kept = number >= first;
        assert_eq!(world.body_at(*position), is_kept.then(|| body(number)), "{number}");
        assert_eq!(world.find(&format!("ID{number}")), Vec::from_iter(is_kept.then_some(*position)));
        let (queue_id, stored_ms) = ((number % 2) as i32, START_MS + 1000 * number as i64);
        let by_time = store.offset_by_time("Audit", queue_id, stored_ms, Boundary::Lower).unwrap();
        assert_eq!(by_time, store.min_offset("Audit", queue_id).unwrap().max(number as i64 / 2));
        assert_eq!(get(store, "Audit", queue_id, number as i64 / 2).0.status == GetStatus::OffsetTooSmall, !is_kept);
    }
    let usage = store.topic_usage("Audit", i64::MAX).unwrap();
    let oldest_ms = (first < positions.len()).then_some(START_MS + 1000 * first as i64);
    assert_eq!((usage.messages as usize, usage.oldest_ms), (positions.len() - first, oldest_ms));
}

#[test]
fn messages_with_a_longer_retention_outlive_their_log_file_for_every_kind_of_read() {
    let (world, positions) = archived();
    assert!(world.store().min_offset("Plain", 0).unwrap() >= 15);
    assert_readable_from(&world, &positions, 0);
    let world = world.reopen();
    assert_readable_from(&world, &positions, 0);
    assert_eq!(put(world.store(), "Audit", 0, b"next").unwrap().0.queue_offset, 10);
    assert!(world.store().take_removals().is_empty());
}

#[test]
fn tags_time_ranges_and_counts_select_archived_messages() {
    let (world, positions) = archived();
    let (filter, mut offset, mut out) = (TagFilter::new([java_string_hash("t1")]), 0, Vec::new());
    while offset < 10 {
        offset = world.store().get("Audit", 0, offset, 1, 1 << 20, Some(&filter), &mut out).unwrap().next_begin_offset;
    }
    assert_eq!(records(&out), [(2, body(4)), (5, body(10)), (8, body(16))]);
    let query = |count, begin, end| world.store().query("Audit", "all", count, begin, end).unwrap().physical_offsets;
    assert_eq!(query(64, START_MS + 2_000, START_MS + 6_000), positions[2..=6]);
    assert_eq!(query(9, 0, i64::MAX), positions[11..]);
    assert_eq!(world.body_at(positions[3] + 1), None);
}

#[test]
fn archived_messages_expire_one_by_one_and_their_files_follow() {
    let (world, positions) = archived();
    let age = Duration::from_millis((world.now_ms() - START_MS) as u64);
    world.jump(90 * DAY - age - Duration::from_millis(1));
    world.expire();
    assert_readable_from(&world, &positions, 0);
    let files = world.files().len();
    world.jump(6 * SECOND + Duration::from_millis(1));
    world.expire();
    assert_readable_from(&world, &positions, 7);
    assert!(world.files().len() < files);
    world.jump(DAY);
    world.expire();
    assert_readable_from(&world, &positions, 20);
    assert_eq!((world.files(), world.store().archived_bytes("Audit")), (vec![], 0));
}

#[test]
fn messages_with_a_shorter_retention_leave_every_read_and_a_longer_one_does_not_bring_them_back() {
    let world = World::open(&FaultFs::new());
    let positions = world.fill(0..20);
    world.keep(&[("Audit", Keep::Exactly(12 * SECOND))]);
    world.expire();
    assert_eq!((world.store().min_physical_offset(), world.store().min_offset("Plain", 0).unwrap()), (0, 0));
    assert_readable_from(&world, &positions, 9);
    let world = world.reopen();
    world.expire();
    assert_readable_from(&world, &positions, 9);
    world.clean();
    assert!(world.has_one_log_file());
    assert_readable_from(&world, &positions, 9);
}

#[test]
fn a_minimum_retention_leaves_messages_to_the_log_and_then_keeps_them_for_its_time() {
    let world = World::open_at(
        &FaultFs::new(),
        StoreConfig { retention: RetentionConfig { delete_when: vec![], ..Default::default() }, ..config() },
        START_MS,
    );
    world.keep(&[("Audit", Keep::AtLeast(14 * DAY))]);
    world.fill(0..20);
    world.jump(20 * DAY);
    world.expire();
    assert_eq!(world.numbers(), range(0..20), "the log still has them");

    let (world, _) = archived();
    world.keep(&[("Audit", Keep::AtLeast(14 * DAY))]);
    world.jump(13 * DAY);
    world.expire();
    assert_eq!(world.numbers(), range(0..20));
    world.jump(DAY);
    world.expire();
    assert_eq!(world.files(), [""; 0]);
}

#[test]
fn a_purge_drops_messages_before_a_time_from_archive_and_log_and_survives_a_power_cut() {
    for first in [5, 19, 20] {
        let (world, positions) = archived();
        let position = world.store().position_at("Audit", START_MS + 1000 * first as i64).unwrap();
        assert_eq!(world.store().topic_usage("Audit", position).unwrap().messages, first as i64);
        world.store().purge("Audit", position).unwrap();
        assert_readable_from(&world, &positions, first);
        let fs = world.fs.clone();
        fs.power_cut(first as u64);
        drop(world);
        let world = World::open(&fs);
        assert_readable_from(&world, &positions, first);
        put(world.store(), "Audit", 0, &body(20)).unwrap();
        assert_eq!(world.numbers(), range(first..21));
    }
}

#[test]
fn a_deletion_is_remembered_only_while_a_record_or_a_copy_from_before_it_is_left() {
    for (archived_topic, is_remembered) in [("Other", false), ("%DLQ%group", true)] {
        let world = World::open(&FaultFs::new());
        world.keep(&[(archived_topic, LONG)]);
        for topic in [archived_topic, "Early"] {
            put(world.store(), topic, 0, b"first").unwrap();
        }
        world.store().delete_topics(&["Early"]).unwrap();
        world.fill(0..20);
        world.clean();
        assert!(world.has_one_log_file() && !world.files().is_empty());
        world.store().delete_topics(&["Plain"]).unwrap();
        assert_eq!(world.store().was_ever_deleted("Early"), is_remembered, "beside {archived_topic}");
        assert!(world.store().was_ever_deleted("Plain"));
    }
}

#[test]
fn the_retries_of_a_deleted_topic_stay_cut_off_beside_a_replica_that_has_forgotten_them() {
    let world = World::open(&FaultFs::new());
    world.fill(0..2);
    let end = world.store().max_physical_offset();
    world.store().delete_topics(&["Plain"]).unwrap();
    let names = ["Plain", "Audit"].map(rocketmq_store::copies_of);
    world.store().raise_cutoffs(&names.iter().map(|name| (name.clone(), end)).collect()).unwrap();
    world.store().lower_cutoffs(&BTreeMap::new()).unwrap();
    assert_eq!(names.map(|name| world.store().cutoff(&name)), [end, 0]);
}

#[test]
fn a_recreated_topic_does_not_see_the_archive_of_the_deleted_one() {
    for can_remove in [true, false] {
        let (world, old) = archived();
        if !can_remove {
            world.fs.inject(failing(Operation::Remove, 5));
        }
        world.store().delete_topics(&["Audit"]).unwrap();
        assert_eq!(world.files().is_empty(), can_remove);
        let positions = world.fill(0..4);
        let check = |world: &World| {
            assert_eq!((world.numbers(), world.find("key-1")), (range(0..4), vec![positions[1]]));
            assert_eq!(world.body_at(old[0]), None);
        };
        check(&world);
        world.fs.heal();
        let world = world.reopen();
        check(&world);
        world.clean();
        check(&world);
    }
}

#[test]
fn a_replica_whose_log_starts_later_gets_the_archive() {
    let (master, positions) = archived();
    let slave = World::open(&FaultFs::new());
    let (start, mut log) = (master.store().min_physical_offset(), Vec::new());
    master.store().read_log(start, 1 << 20, &mut log).unwrap();
    slave.store().append_copy(start, &log, |_| false).unwrap();
    assert!(slave.store().is_archive_incomplete());
    for name in master.store().archived_objects(0..start, usize::MAX) {
        assert!(slave.store().lacks_object(&name));
        let mut object = slave.store().receive_object(master.store().describe_object(&name).unwrap()).unwrap();
        while let Some(position) = object.next_position() {
            object.append(&master.store().read_object(&name, position, 100).unwrap()).unwrap();
        }
        object.finish().unwrap();
        assert!(!slave.store().lacks_object(&name));
    }
    let slave = slave.reopen();
    assert!(slave.store().is_archive_incomplete());
    slave.store().set_archive_incomplete(false).unwrap();
    assert_readable_from(&slave, &positions, 0);
    assert!(!slave.reopen().store().is_archive_incomplete());
}
