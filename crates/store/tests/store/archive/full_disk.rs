//! A full disk wins over a topic's retention, and what it removes is counted.

use rocketmq_env::DiskSpace;
use rocketmq_store::{GetStatus, RemovalCause};

use super::*;

fn assert_missing_are_reported(world: &World) {
    let left = world.numbers().len() as i64;
    assert!(left < 10, "{left}");
    assert_eq!(world.store().take_removals(), [(("Audit".to_owned(), RemovalCause::DiskFull), 20 - left)].into());
}

#[test]
fn a_log_file_is_deleted_although_there_is_no_room_for_the_copy() {
    let world = World::open(&FaultFs::new());
    world.fill(0..20);
    world.fs.inject(failing(Operation::Write, 28));
    world.clean();
    assert!(world.has_one_log_file());
    assert_missing_are_reported(&world);
    assert_eq!(world.files(), [""; 0]);
}

#[test]
fn archived_messages_are_removed_only_when_the_disk_is_above_the_forced_limit() {
    let (world, _) = archived();
    let fill_disk = |percent: u64| {
        let free_bytes = 100 - percent;
        world.fs.set_disk_space(Some(DiskSpace { total_bytes: 100, free_bytes, available_bytes: free_bytes }));
        world.clean();
    };
    fill_disk(84);
    assert_eq!(world.numbers(), range(0..20));
    fill_disk(91);
    assert_missing_are_reported(&world);
}

#[test]
fn a_read_passes_the_gap_that_a_full_disk_has_left_and_says_so() {
    let (world, _) = archived();
    world.fs.inject(failing(Operation::Write, 28));
    world.fill(20..40);
    world.clean();
    let (mut offset, mut read, mut skipped) = (0, 0, 0);
    while offset < 20 {
        let (result, found) = get(world.store(), "Audit", 0, offset);
        assert!(
            found.iter().zip(offset..).all(|((at, read), expected)| *at == expected && *read == body(*at as usize * 2))
        );
        if result.status == GetStatus::MessageWasRemoving {
            skipped += result.next_begin_offset - offset;
        }
        (offset, read) = (result.next_begin_offset, read + found.len() as i64);
    }
    assert!(read >= 8 && skipped >= 8 && read + skipped == 20, "{read} + {skipped}");
}
