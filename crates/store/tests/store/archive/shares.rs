//! A log file that is deleted for its space costs the topic that filled the log, and spares the unread messages of small ones.

use rocketmq_env::DiskSpace;
use rocketmq_store::{ReadOffsets, RemovalCause};

use super::*;

const FILE_BYTES: u64 = 4096;

/// No topic has a retention of its own, and nothing is read.
fn open(fs: &FaultFs, max_log_bytes: Option<u64>) -> World {
    let mut config = config();
    (config.retention.max_log_bytes, config.retention.delete_file_batch_max) = (max_log_bytes, 4);
    let world = World::open_at(fs, config, START_MS);
    world.keep(&[]);
    world.read_up_to(0);
    world
}

impl World {
    /// The readers of `Audit` have finished this many messages of each queue.
    pub(super) fn read_up_to(&self, offset: i64) {
        let others = (0..100).map(|number| format!("Small{number}")).chain(["Plain".to_owned()]);
        let mut offsets: ReadOffsets = others.map(|topic| (topic, BTreeMap::new())).collect();
        offsets.insert("Audit".to_owned(), [(0, offset), (1, offset)].into());
        self.store().set_read_offsets(move || offsets.clone());
    }

    pub(super) fn send(&self, numbers: std::ops::Range<usize>) {
        numbers.for_each(|number| _ = put(self.store(), "Audit", (number % 2) as i32, &body(number)).unwrap());
    }

    /// Fills about so many log files with `Plain`.
    pub(super) fn flood(&self, files: usize) {
        (0..files * 2).for_each(|_| _ = put(self.store(), "Plain", 0, &[b'x'; 1_800]).unwrap());
        self.running.wait_flushed(self.store().max_physical_offset()).unwrap();
    }

    /// A disk of 1 GiB, whatever is deleted.
    pub(super) fn fill_disk(&self, percent: u64) {
        let free_bytes = (100 - percent) * (1 << 30) / 100;
        self.fs.set_disk_space(Some(DiskSpace { total_bytes: 1 << 30, free_bytes, available_bytes: free_bytes }));
    }

    /// The reported losses, which must have this cause.
    pub(super) fn losses(&self, cause: RemovalCause) -> Vec<(String, i64)> {
        let removals = self.store().take_removals().into_iter();
        removals.inspect(|((_, of), _)| assert_eq!(*of, cause)).map(|((topic, _), count)| (topic, count)).collect()
    }

    pub(super) fn flood_losses(&self) -> (String, i64) {
        ("Plain".to_owned(), self.store().min_offset("Plain", 0).unwrap())
    }
}

/// Ten messages of `Audit` in the first file, and a flood behind them that has filled the disk.
fn flooded() -> World {
    let world = open(&FaultFs::new(), None);
    world.send(0..10);
    world.flood(20);
    world.fill_disk(88);
    world
}

#[test]
fn a_full_disk_takes_from_the_flood_and_the_others_stay_until_they_would_have_expired() {
    let world = flooded();
    world.clean();
    assert!(world.store().min_physical_offset() > 0 && world.flood_losses().1 > 0);
    assert_eq!((world.numbers(), world.losses(RemovalCause::DiskFull)), (range(0..10), vec![world.flood_losses()]));
    assert_eq!(world.store().archived_bytes("Plain"), 0);

    world.fill_disk(10);
    world.jump(3 * DAY - 120 * SECOND);
    world.expire();
    assert_eq!(world.numbers(), range(0..10));
    world.jump(120 * SECOND);
    world.expire();
    assert_eq!((world.numbers(), world.files(), world.store().take_removals().len()), (vec![], vec![], 0));
}

#[test]
fn a_topic_is_small_by_the_whole_log_even_if_a_file_holds_nothing_else() {
    let world = open(&FaultFs::new(), None);
    world.send(0..60);
    world.flood(40);
    world.fill_disk(88);
    world.clean();
    assert!(world.store().min_physical_offset() >= 3 * FILE_BYTES as i64);
    assert_eq!(world.numbers(), range(0..60));
}

#[test]
fn messages_that_were_read_make_room_and_a_full_disk_reports_them_too() {
    let world = flooded();
    world.read_up_to(5);
    world.clean();
    assert_eq!(world.losses(RemovalCause::DiskFull), [("Audit".to_owned(), 10), world.flood_losses()]);
    assert!(!world.store().has_archive());
}

#[test]
fn a_size_limit_spares_small_topics_until_they_are_read_and_reports_only_unread_messages() {
    let world = open(&FaultFs::new(), Some(10 * FILE_BYTES));
    world.send(0..10);
    world.read_up_to(4);
    world.flood(20);
    world.clean();
    assert_eq!((world.numbers(), world.losses(RemovalCause::LogTooLarge)), (range(0..10), vec![world.flood_losses()]));

    world.read_up_to(5);
    world.flood(2);
    world.clean();
    assert_eq!((world.numbers(), world.files()), (vec![], vec![]));
    assert!(world.losses(RemovalCause::LogTooLarge).iter().all(|(topic, _)| topic == "Plain"));
}

#[test]
fn a_topic_that_outgrows_its_share_loses_its_oldest_messages_and_gets_no_gap() {
    let (world, mut lost) = (open(&FaultFs::new(), Some(10 * FILE_BYTES)), 0);
    for round in 0..12 {
        world.send(round * 4..round * 4 + 4);
        world.flood(6);
        world.clean();
        let losses = world.losses(RemovalCause::LogTooLarge);
        lost += losses.iter().filter(|(topic, _)| topic == "Audit").map(|(_, count)| *count as usize).sum::<usize>();
        assert_eq!(world.numbers(), range(lost..round * 4 + 4));
        assert!(world.store().archived_bytes("Audit") <= FILE_BYTES);
    }
    assert!((8..32).contains(&lost), "{lost}");

    world.send(48..200);
    world.flood(12);
    world.clean();
    let left = world.numbers();
    assert_eq!(left, range(200 - left.len()..200));
    assert!(left.len() < 30, "{left:?}");
}

#[test]
fn many_small_topics_share_a_tenth_of_the_log_and_each_loss_is_reported() {
    let world = open(&FaultFs::new(), Some(10 * FILE_BYTES));
    let topics: Vec<_> = (0..100).map(|number| format!("Small{number}")).collect();
    topics.iter().for_each(|topic| _ = put(world.store(), topic, 0, &[b'x'; 300]).unwrap());
    put(world.store(), "Audit", 0, &body(0)).unwrap();
    world.flood(12);
    world.clean();
    let archived: u64 = topics.iter().map(|topic| world.store().archived_bytes(topic)).sum();
    assert!((FILE_BYTES / 2..=FILE_BYTES).contains(&archived), "{archived}");
    let losses: BTreeMap<_, _> = world.losses(RemovalCause::LogTooLarge).into_iter().collect();
    for topic in &topics {
        assert_eq!(read_all(world.store(), topic, 0).len() as i64 + losses.get(topic).unwrap_or(&0), 1, "{topic}");
    }
    assert_eq!(world.numbers(), [0], "the smallest topic is spared, although it came last");
}

#[test]
fn a_flood_with_a_long_retention_makes_room_in_the_archive_before_a_small_topic_does() {
    let world = open(&FaultFs::new(), None);
    world.keep(&[("Plain", LONG)]);
    world.send(0..30);
    world.flood(20);
    world.fill_disk(88);
    (0..2).for_each(|_| world.clean());
    assert_eq!((world.numbers(), world.losses(RemovalCause::DiskFull)), (range(0..30), vec![world.flood_losses()]));
}

/// Lets retention take so many steps on a disk that stays full, and returns what they have cost.
fn losses_after(world: &World, steps: usize) -> Vec<(String, i64)> {
    let retention = RetentionConfig { max_log_bytes: None, delete_file_batch_max: steps, ..config().retention };
    world.store().set_retention(retention);
    world.fill_disk(88);
    world.clean();
    world.losses(RemovalCause::DiskFull)
}

/// 400 messages of `Audit` in the first files or, with `is_archived`, in the archive. They take 11 files.
fn with_audit(is_archived: bool) -> World {
    let world = open(&FaultFs::new(), is_archived.then_some(1));
    world.keep(&[("Audit", LONG)]);
    world.send(0..400);
    world.flood(1);
    world.clean();
    assert_eq!(world.store().has_archive(), is_archived);
    world.store().take_removals();
    world
}

impl World {
    /// The readers of `Audit` have finished all, and those of `Plain` this many messages.
    fn read_flood_up_to(&self, offset: i64) {
        let offsets = [("Audit", [(0, 200), (1, 200)].into()), ("Plain", [(0, offset)].into())];
        let offsets: ReadOffsets = offsets.map(|(topic, offsets)| (topic.to_owned(), offsets)).into();
        self.store().set_read_offsets(move || offsets.clone());
    }
}

#[test]
fn a_flood_that_was_read_goes_before_a_larger_topic_with_a_long_retention_wherever_that_is() {
    for is_archived in [false, true] {
        let world = with_audit(is_archived);
        world.flood(8);
        world.read_flood_up_to(18);
        let losses = losses_after(&world, if is_archived { 4 } else { 14 });
        assert!(losses.len() == 1 && losses[0].0 == "Plain", "{is_archived}: {losses:?}");
        assert_eq!(world.numbers(), range(0..400));
    }
}

#[test]
fn among_unread_topics_the_largest_loses_its_oldest_messages_wherever_they_are() {
    for (is_archived, flood_files, loser) in
        [(true, 30, "Plain"), (false, 30, "Plain"), (true, 4, "Audit"), (false, 4, "Audit")]
    {
        let world = with_audit(is_archived);
        world.flood(flood_files);
        let losses = losses_after(&world, if loser == "Plain" { 14 } else { 2 });
        assert!(losses.len() == 1 && losses[0].0 == loser, "{is_archived}, {flood_files}: {losses:?}");
        let lost = if loser == "Audit" { losses[0].1 as usize } else { 0 };
        assert_eq!(world.numbers(), range(lost..400));
    }
}

#[test]
fn expired_messages_go_before_those_that_were_read() {
    let world = open(&FaultFs::new(), None);
    world.keep(&[("Plain", Keep::Exactly(SECOND))]);
    world.send(0..100);
    world.read_up_to(50);
    world.flood(20);
    world.jump(SECOND);
    world.expire();
    assert_eq!((losses_after(&world, 10), world.numbers()), (vec![], range(0..100)));
    assert!(world.store().min_physical_offset() >= 10 * FILE_BYTES as i64);
}

#[test]
fn a_queue_that_lags_does_not_keep_the_read_messages_of_the_others() {
    let world = open(&FaultFs::new(), None);
    world.send(0..400);
    world.store().set_read_offsets(|| [("Audit".to_owned(), [(0, 200)].into())].into());
    world.flood(1);
    let losses = losses_after(&world, 4);
    let [read, unread] = [0, 1].map(|queue_id| world.store().min_offset("Audit", queue_id).unwrap());
    assert!(read > 0 && unread == 0, "{read}, {unread}");
    assert_eq!((losses, read_all(world.store(), "Audit", 1).len()), (vec![("Audit".to_owned(), read)], 200));
}

#[test]
fn a_log_file_that_its_owner_keeps_costs_the_archive_only_while_writes_are_refused() {
    let world = with_audit(true);
    world.store().set_retention_guard(|_| Ok(true));
    world.flood(8);
    world.read_flood_up_to(18);
    assert_eq!(losses_after(&world, 4), []);
    world.fill_disk(95);
    world.clean();
    assert_eq!(world.losses(RemovalCause::DiskFull).len(), 1);
}

#[test]
fn a_message_that_waits_for_its_repair_does_not_cost_the_others_of_its_file() {
    let world = flooded();
    world.store().attend_to_damage(Some(Box::new(|| ())));
    let (file, first_body) = (Path::new("/store/commitlog/00000000000000000000"), 90);
    world.fs.corrupt(file, first_body, 1).unwrap();
    world.clean();
    assert_eq!((world.store().min_physical_offset(), world.store().take_removals().len()), (0, 0));

    world.fs.corrupt(file, first_body, 1).unwrap();
    world.clean();
    assert_eq!((world.numbers(), world.losses(RemovalCause::DiskFull)), (range(0..10), vec![world.flood_losses()]));
}

#[test]
fn without_room_for_the_copy_the_log_shrinks_and_the_loss_is_reported() {
    let world = flooded();
    world.fs.inject(failing(Operation::Write, 28));
    world.clean();
    assert_eq!(world.losses(RemovalCause::DiskFull), [("Audit".to_owned(), 10), world.flood_losses()]);
}

#[test]
fn once_the_log_cannot_shrink_a_small_archive_goes_only_if_that_lets_writes_resume() {
    let world = open(&FaultFs::new(), None);
    world.send(0..2);
    world.flood(4);
    world.fill_disk(95);
    (0..3).for_each(|_| world.clean());
    assert!(world.has_one_log_file() && world.store().writable().is_err());
    assert_eq!(world.numbers(), range(0..2));

    let free_bytes = 150_000 - 100;
    world.fs.set_disk_space(Some(DiskSpace { total_bytes: 1_000_000, free_bytes, available_bytes: free_bytes }));
    world.clean();
    assert_eq!(world.losses(RemovalCause::DiskFull), [("Audit".to_owned(), 2), world.flood_losses()]);
}

#[test]
fn wherever_the_power_goes_off_the_unread_messages_of_a_small_topic_stay() {
    let filled = open(&FaultFs::new(), None);
    filled.send(0..10);
    filled.flood(11);
    filled.store().close().unwrap();
    for call in 0.. {
        let fs = filled.fs.fork();
        let world = open(&fs, Some(10 * FILE_BYTES));
        let crash_at = fs.calls() + call;
        fs.power_off_at(crash_at);
        world.clean();
        let is_done = fs.calls() < crash_at;
        fs.power_cut(call);
        drop(world);
        let world = open(&fs, Some(10 * FILE_BYTES));
        world.clean();
        assert!(world.store().min_physical_offset() > 0, "call {call}");
        assert_eq!(world.numbers(), range(0..10), "call {call}");
        if is_done {
            break;
        }
    }
}
