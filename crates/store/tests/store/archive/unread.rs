//! By default neither age nor a full disk removes a message that a reader has yet to finish.

use rocketmq_store::{Holds, RemovalCause, StoreError};

use super::*;

/// It has the default retention, and nothing is read.
fn open_with_defaults() -> World {
    let retention = RetentionConfig { delete_when: (0..24).collect(), ..RetentionConfig::default() };
    let world = World::open_at(&FaultFs::new(), StoreConfig { retention, ..config() }, START_MS);
    world.keep(&[]);
    world.read_up_to(0);
    world
}

impl World {
    fn hold_audit(&self, is_held: bool) {
        let holds: Holds = Arc::new(is_held.then(|| ("Audit".to_owned(), 0)).into_iter().collect());
        self.store().set_holds(move || Arc::clone(&holds));
    }
}

#[test]
fn a_full_disk_of_unread_messages_refuses_puts_and_makes_room_once_they_are_read() {
    let world = open_with_defaults();
    world.send(0..10);
    world.flood(20);
    world.fill_disk(91);
    (0..3).for_each(|_| world.clean());
    assert!(matches!(world.store().writable(), Err(StoreError::DiskFull { .. })));
    assert_eq!(world.store().take_removals(), [].into());
    assert!(world.store().min_physical_offset() <= 4_096, "full files of unread messages were moved to the archive");

    let offsets = [("Audit", BTreeMap::new()), ("Plain", [(0, 40)].into())];
    let offsets: BTreeMap<_, _> = offsets.map(|(topic, offsets)| (topic.to_owned(), offsets)).into();
    world.store().set_read_offsets(move || offsets.clone());
    (0..4).for_each(|_| world.clean());
    assert!(world.has_one_log_file());
    assert_eq!((world.numbers(), world.losses(RemovalCause::DiskFull)), (range(0..10), vec![world.flood_losses()]));
}

#[test]
fn held_messages_outlive_their_expired_file_until_the_hold_ends() {
    let world = open_with_defaults();
    world.hold_audit(true);
    world.fill(0..10);
    world.flood(1);
    world.jump(4 * DAY);
    world.clean();
    world.expire();
    assert!(world.has_one_log_file());
    assert_eq!(world.numbers(), range(0..10));
    world.hold_audit(false);
    world.expire();
    assert_eq!((world.numbers(), world.store().take_removals()), (vec![], [].into()));
}

#[test]
fn an_expired_file_stays_while_the_disk_has_no_room_for_its_held_messages() {
    let world = open_with_defaults();
    world.hold_audit(true);
    world.fill(0..10);
    world.flood(1);
    world.fs.inject(failing(Operation::Write, 28));
    world.jump(4 * DAY);
    (0..2).for_each(|_| world.clean());
    assert_eq!((world.numbers(), world.store().min_physical_offset()), (range(0..10), 0));
    assert!(world.store().cleaning_failure().is_some_and(|failure| failure.contains("no room")));
}
