//! The size of a topic, and the purge that brings it down to a limit.

use super::*;

/// Position and size of each record of `Audit` that a reader gets, oldest first.
fn stored(world: &World) -> Vec<(i64, u64)> {
    let (store, mut found) = (world.store(), Vec::new());
    for queue_id in 0..2 {
        let mut offset = store.min_offset("Audit", queue_id).unwrap();
        while offset < store.max_offset("Audit", queue_id).unwrap() {
            let result = store.get_each("Audit", queue_id, offset, 32, 1 << 20, None, |record| {
                found.push((record.physical_offset(), record.record.len() as u64));
            });
            offset = result.unwrap().next_begin_offset;
        }
    }
    found.sort_unstable();
    found
}

#[track_caller]
fn checked_size(world: &World) -> u64 {
    let size = world.store().topic_size("Audit").unwrap().total();
    assert_eq!(size, stored(world).iter().map(|(_, size)| size).sum::<u64>());
    size
}

fn put_many(world: &World, count: usize, body_bytes: usize) {
    for number in 0..count {
        put(world.store(), "Audit", i32::from(number % 3 == 0), &vec![b'x'; body_bytes + number % 50]).unwrap();
    }
}

#[test]
fn the_size_follows_the_archive_its_gaps_purges_and_expiry() {
    let world = World::open(&FaultFs::new());
    assert_eq!(checked_size(&world), 0);
    let positions = world.fill(0..20);
    let whole = checked_size(&world);
    world.clean();
    assert!(world.store().has_archive() && checked_size(&world) == whole);

    put_many(&world, 100, 0);
    world.running.wait_flushed(world.store().max_physical_offset()).unwrap();
    let before_gap = checked_size(&world);
    world.fs.inject(failing(Operation::Write, 28));
    world.clean();
    assert!(checked_size(&world) < before_gap);
    world.fs.heal();

    world.store().purge("Audit", positions[7]).unwrap();
    let purged = checked_size(&world);
    world.store().lower_cutoffs(&BTreeMap::new()).unwrap();
    assert!(checked_size(&world) > purged);
    world.jump(100 * DAY);
    world.expire();
    assert_eq!(checked_size(&world), 0);
}

#[test]
fn the_size_follows_the_deletion_of_log_files_in_long_queues() {
    let world = World::open(&FaultFs::new());
    world.keep(&[]);
    put_many(&world, 1_200, 0);
    let whole = checked_size(&world);
    world.running.wait_flushed(world.store().max_physical_offset()).unwrap();
    world.clean();
    assert!((1..whole / 10).contains(&checked_size(&world)));
}

#[test]
fn the_size_tells_archived_messages_from_live_ones() {
    let world = World::open(&FaultFs::new());
    world.fill(0..20);
    assert_eq!(world.store().topic_size("Audit").unwrap().archived, 0);
    world.clean();
    let log_start = world.store().min_physical_offset();
    let archived = stored(&world).iter().filter(|(position, _)| *position < log_start).map(|(_, size)| size).sum();
    let size = world.store().topic_size("Audit").unwrap();
    assert_eq!((size.archived, size.live), (archived, checked_size(&world) - archived));
}

#[test]
fn a_message_stops_counting_when_its_retention_ends_and_stays_readable_with_its_file() {
    let world = World::open_at(&FaultFs::new(), small("/store"), START_MS);
    world.keep(&[]);
    let size = || world.store().topic_size("Audit").unwrap().total();
    put_many(&world, 4, 10);
    let older = checked_size(&world);
    world.jump(DAY);
    put_many(&world, 6, 10);
    let whole = checked_size(&world);
    world.jump(2 * DAY - SECOND);
    assert_eq!(size(), whole);
    world.jump(SECOND);
    assert_eq!((size(), stored(&world).len()), (whole - older, 10));

    world.keep(&[("Audit", LONG)]);
    assert_eq!(size(), whole);
    world.keep(&[]);
    world.store().purge("Audit", world.store().position_keeping("Audit", whole - older - 1).unwrap()).unwrap();
    assert_eq!(stored(&world).len(), 5);
    world.jump(DAY);
    assert_eq!(size(), 0);
}

#[test]
fn the_usage_of_a_topic_with_a_tally_is_exact_in_long_queues() {
    let world = World::open(&FaultFs::new());
    for number in 0..3_000 {
        put(world.store(), "Audit", 0, &vec![b'x'; if number % 500 == 100 { 2_000 } else { 1 }]).unwrap();
    }
    assert_eq!(checked_size(&world), world.store().topic_usage("Audit", i64::MAX).unwrap().bytes);
}

#[test]
fn other_messages_at_the_same_offsets_are_counted_again() {
    let world = World::open(&FaultFs::new());
    put_many(&world, 4, 10);
    let end = world.store().max_physical_offset();
    put_many(&world, 4, 10);
    checked_size(&world);
    world.store().truncate(end).unwrap();
    put_many(&world, 4, 200);
    checked_size(&world);
    world.store().delete_topics(&["Audit"]).unwrap();
    put_many(&world, 12, 30);
    checked_size(&world);
}

#[test]
fn a_purge_at_the_position_leaves_the_newest_messages_that_fit() {
    let (world, _) = archived();
    put_many(&world, 1_000, 0);
    let whole = checked_size(&world);
    assert_eq!(world.store().position_keeping("Audit", whole).unwrap(), 0);
    for limit in [whole - 1, whole - 1_000, whole / 2, 5_000, 0] {
        let mut expected = stored(&world);
        while expected.iter().map(|(_, size)| size).sum::<u64>() > limit {
            expected.remove(0);
        }
        world.store().purge("Audit", world.store().position_keeping("Audit", limit).unwrap()).unwrap();
        assert_eq!(stored(&world), expected, "{limit}");
        checked_size(&world);
    }
}

#[test]
fn only_the_first_request_reads_the_whole_topic() {
    let world = World::open(&FaultFs::new());
    put_many(&world, 6_000, 0);
    let world = world.reopen();
    let reads_of = |request: &dyn Fn(&MessageStore)| {
        let before = world.fs.calls_of(Operation::Read);
        request(world.store());
        world.fs.calls_of(Operation::Read) - before
    };
    let measure = |store: &MessageStore| assert!(store.topic_size("Audit").unwrap().total() > 0);
    let first = reads_of(&measure);
    assert!(first >= 600 && reads_of(&measure) == 0, "{first}");
    let trim = reads_of(&|store| {
        let limit = store.topic_size("Audit").unwrap().total() - 1_000;
        store.purge("Audit", store.position_keeping("Audit", limit).unwrap()).unwrap();
        measure(store);
    });
    assert!(trim < first / 2, "{trim} of {first}");
    world.store().forget_topic_size("Audit");
    assert!(reads_of(&measure) > first / 2);
}
