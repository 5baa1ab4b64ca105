//! Whichever call fails, and wherever the power goes off, no message is lost before its time.

use super::*;

/// The files of a closed store whose log has all of 12 messages.
fn filled() -> (FaultFs, Vec<i64>) {
    let world = World::open(&FaultFs::new());
    let positions = world.fill(0..12);
    world.store().close().unwrap();
    (world.fs.clone(), positions)
}

/// Also that the next round completes the work, and leaves one object and one manifest for each deleted log file.
fn assert_recovers(world: &World, positions: &[i64], context: &str) {
    for _ in 0..2 {
        assert_eq!((world.numbers(), world.find("all")), (range(0..12), positions.to_vec()), "{context}");
        world.clean();
    }
    assert!(world.has_one_log_file(), "{context}: {:?}", world.store().cleaning_failure());
    assert_eq!(world.files().len() as i64, world.store().min_physical_offset() / 4096 * 2, "{context}");
    assert_eq!((world.store().cleaning_failure(), world.store().take_removals().len()), (None, 0), "{context}");
}

#[test]
fn wherever_the_power_goes_off_during_the_copy_every_message_stays() {
    let (filled, positions) = filled();
    let mut interrupted = 0;
    for call in 0.. {
        let mut is_done = false;
        for seed in 0..3 {
            let fs = filled.fork();
            let world = World::open(&fs);
            let crash_at = fs.calls() + call;
            fs.power_off_at(crash_at);
            world.clean();
            is_done = fs.calls() < crash_at;
            interrupted += i32::from(fs.last_call().is_some_and(|(_, path)| path.starts_with("/store/archive")));
            fs.power_cut(call * 3 + seed);
            drop(world);
            assert_recovers(&World::open(&fs), &positions, &format!("call {call}, seed {seed}"));
        }
        if is_done {
            break;
        }
    }
    assert!(interrupted > 20, "{interrupted}");
}

#[test]
fn whichever_call_of_the_copy_fails_every_message_stays() {
    let (filled, positions) = filled();
    use Operation::{CreateDir, Open, Rename, Sync, SyncDir, Write};
    for operation in [CreateDir, Open, Write, Sync, Rename, SyncDir] {
        for after in 0.. {
            let fs = filled.fork();
            let world = World::open(&fs);
            fs.inject(Fault { after, times: 1, ..failing(operation, 5) });
            world.clean();
            if fs.has_failures_left() {
                assert!(after > 0, "no {operation:?} was made");
                break;
            }
            let (context, cut) = (format!("{operation:?} {after}"), fs.fork());
            assert_recovers(&world, &positions, &context);
            cut.power_cut(after);
            assert_recovers(&World::open(&cut), &positions, &context);
        }
    }
}

#[test]
fn a_log_file_whose_messages_cannot_be_copied_is_kept_and_that_is_reported() {
    let (fs, positions) = filled();
    let world = World::open(&fs);
    fs.inject(failing(Operation::Write, 5));
    world.clean();
    world.clean();
    assert_eq!(world.store().min_physical_offset(), 0);
    let failure = world.store().cleaning_failure().unwrap();
    assert!(failure.contains("the commit log file at 0 is kept") && failure.contains("archive"), "{failure}");
    fs.heal();
    assert_recovers(&world, &positions, "healed");
}

#[test]
fn wherever_the_power_goes_off_during_a_purge_later_messages_stay_and_it_can_be_repeated() {
    let (world, _) = archived();
    world.store().close().unwrap();
    let purge = |world: &World| world.store().purge("Audit", world.store().position_at("Audit", START_MS + 9_000)?);
    for call in 0.. {
        let fs = world.fs.fork();
        let purging = World::open(&fs);
        fs.power_off_at(fs.calls() + call + 1);
        let is_purged = purge(&purging).is_ok();
        fs.power_cut(call);
        drop(purging);
        let after = World::open(&fs);
        if !is_purged {
            assert_eq!(
                after.find("all").len(),
                after.store().topic_usage("Audit", i64::MAX).unwrap().messages as usize
            );
            purge(&after).unwrap();
        }
        assert_eq!((after.numbers(), after.store().take_removals().len()), (range(9..20), 0), "call {call}");
        if is_purged {
            assert!(call > 3);
            break;
        }
    }
}
