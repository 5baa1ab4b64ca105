//! `verify` and `rebuild`, and damage to the archive.

use rocketmq_env::VirtualClock;
use rocketmq_store::{RemovalCause, StoreError, VerifyReport, rebuild, verify};

use super::*;

/// The files of a closed store, and the paths of its first object and its first manifest.
fn closed() -> (FaultFs, std::path::PathBuf, std::path::PathBuf) {
    let (world, _) = archived();
    world.store().close().unwrap();
    let first = |end| Path::new("/store/archive").join(world.files().iter().find(|name| name.ends_with(end)).unwrap());
    (world.fs.clone(), first(".records"), first(".manifest"))
}

fn verified(fs: &FaultFs) -> VerifyReport {
    verify(&config(), &fs.process(), |_, _| ()).unwrap()
}

fn rebuilt(fs: &FaultFs) -> World {
    let clock: Arc<dyn Clock> = Arc::new(VirtualClock::new(START_MS));
    assert_eq!(rebuild(&config(), &fs.process(), &clock, |_, _| ()).unwrap().faults, []);
    World::open(fs)
}

#[test]
fn verify_finds_a_flipped_bit_anywhere_in_an_object() {
    let (fs, object, _) = closed();
    let report = verified(&fs);
    assert!(report.archived_records >= 15 && report.faults.is_empty() && report.strays.is_empty(), "{report:?}");
    for offset in (0..fs.metadata(&object).unwrap().len).step_by(7) {
        fs.corrupt(&object, offset, 0x40).unwrap();
        let faults = verified(&fs).faults;
        assert!(!faults.is_empty() && faults.iter().all(|fault| fault.file == object), "byte {offset}: {faults:?}");
        fs.corrupt(&object, offset, 0x40).unwrap();
    }
}

#[test]
fn no_damage_to_an_object_makes_a_read_return_a_wrong_message_or_stall() {
    let (fs, object, _) = closed();
    let world = World::open(&fs);
    for position in (0..fs.metadata(&object).unwrap().len).step_by(3) {
        fs.corrupt(&object, position, 0x40).unwrap();
        let (mut offset, mut count) = (0, 0);
        while offset < 10 {
            let (result, found) = get(world.store(), "Audit", 0, offset);
            assert!(found.iter().all(|(at, read)| *read == body(*at as usize * 2)), "byte {position}");
            assert!(result.next_begin_offset > offset, "byte {position}: {result:?}");
            (offset, count) = (result.next_begin_offset, count + found.len());
        }
        assert!(count >= 9 && world.find("all").len() >= 15, "byte {position}");
        fs.corrupt(&object, position, 0x40).unwrap();
    }
}

#[test]
fn a_rebuild_keeps_the_archive_and_does_not_bring_purged_messages_back() {
    for first in [3, 19] {
        let (world, positions) = archived();
        world.store().purge("Audit", positions[first]).unwrap();
        world.store().close().unwrap();
        let world = rebuilt(&world.fs);
        assert_eq!((world.numbers(), world.find("all")), (range(first..20), positions[first..].to_vec()));
    }
}

#[test]
fn a_queue_that_only_the_archive_has_continues_after_a_rebuild() {
    let (world, _) = archived();
    for _ in 0..10 {
        put(world.store(), "Plain", 0, &[b'x'; 1000]).unwrap();
    }
    world.clean();
    world.store().close().unwrap();
    let world = rebuilt(&world.fs);
    world.store().continue_archived_queues(|_| true).unwrap();
    world.fill(20..22);
    assert_eq!(world.numbers(), range(0..22));
}

#[test]
fn a_damaged_manifest_stops_the_start_until_a_rebuild_restores_it() {
    let (fs, _, manifest) = closed();
    fs.corrupt(&manifest, 20, 1).unwrap();
    assert!(matches!(Lockstep::open(config(), &fs, START_MS), Err(StoreError::DamagedManifest { .. })));
    assert_eq!(verified(&fs).faults[0].file, manifest);
    assert_eq!(rebuilt(&fs).numbers(), range(0..20));
}

#[test]
fn the_messages_of_a_missing_object_are_reported() {
    let (fs, object, _) = closed();
    fs.remove_file(&object).unwrap();
    assert_eq!(verified(&fs).faults[0].file, object);
    let world = World::open(&fs);
    let lost = 20 - world.numbers().len() as i64;
    assert_eq!(world.store().take_removals(), [(("Audit".to_owned(), RemovalCause::FileMissing), lost)].into());
}

#[test]
fn the_messages_of_an_archive_whose_files_are_all_missing_are_reported_once() {
    let (fs, ..) = closed();
    let directory = Path::new("/store/archive");
    fs.read_dir(directory).unwrap().iter().for_each(|entry| fs.remove_file(&directory.join(&entry.name)).unwrap());
    let faults = verified(&fs).faults;
    let world = World::open(&fs);
    let lost = 20 - world.numbers().len() as i64;
    assert!(faults.len() == 1 && faults[0].what.ends_with(&format!("{lost} messages of topic Audit")), "{faults:?}");
    assert_eq!(world.store().take_removals(), [(("Audit".to_owned(), RemovalCause::FileMissing), lost)].into());
    world.clean();
    world.store().close().unwrap();
    assert_eq!(verified(&fs).faults, []);
}

#[test]
fn a_missing_manifest_is_written_again_from_its_objects() {
    let (fs, _, manifest) = closed();
    fs.remove_file(&manifest).unwrap();
    let world = World::open(&fs);
    world.clean();
    assert_eq!(world.numbers(), range(0..20));
    assert_eq!(Vec::from_iter(world.store().rescued_topics()), ["Audit"]);
    assert!(fs.exists(&manifest).unwrap());
}

#[test]
fn a_damaged_object_without_its_manifest_is_kept_and_reported() {
    let (fs, object, manifest) = closed();
    fs.remove_file(&manifest).unwrap();
    fs.corrupt(&object, 20, 1).unwrap();
    assert_eq!(verified(&fs).faults[0].file, object);
    let world = World::open(&fs);
    world.clean();
    assert_eq!(world.store().stray_files(), [&*object]);
    world.store().close().unwrap();
    assert_eq!(get(rebuilt(&fs).store(), "Audit", 0, 1).1[0], (1, body(2)));
}

#[test]
fn an_object_that_a_purge_left_behind_brings_no_message_back() {
    let (world, positions) = archived();
    world.fs.inject(failing(Operation::Remove, 5));
    world.store().purge("Audit", positions[19]).unwrap();
    world.store().close().unwrap();
    let fs = world.fs.fork();
    fs.heal();
    for manifest in world.files().iter().filter(|name| name.ends_with(".manifest")) {
        fs.remove_file(&Path::new("/store/archive").join(manifest)).unwrap();
    }
    assert!(world.files().iter().any(|name| name.ends_with(".records")));
    assert_eq!(World::open(&fs).numbers(), range(19..20));
}

#[test]
fn verify_reports_cutoffs_that_would_stop_the_start() {
    let (fs, ..) = closed();
    fs.create_dir_all_durably(Path::new("/store/config")).unwrap();
    for name in ["/store/config/topicCutoffs.json", "/store/config/topicCutoffs.json.bak"] {
        fs.open(Path::new(name), rocketmq_env::OpenMode::CreateTruncate).unwrap().write_all_at(b"{\"topic", 0).unwrap();
    }
    assert!(verified(&fs).faults[0].what.contains("topicCutoffs.json"));
    assert!(Lockstep::open(config(), &fs, START_MS).is_err());
}

#[test]
fn an_unlisted_object_that_no_queue_accounts_for_is_kept_but_not_served() {
    let (source, object, _) = closed();
    let fs = FaultFs::new();
    let world = World::open(&fs);
    for _ in 0..20 {
        put(world.store(), "Plain", 0, &[b'x'; 1000]).unwrap();
    }
    world.clean();
    world.store().close().unwrap();
    fs.create_dir_all_durably(object.parent().unwrap()).unwrap();
    let bytes = source.read(&object, 1 << 20).unwrap();
    fs.open(&object, rocketmq_env::OpenMode::CreateNew).unwrap().write_all_at(&bytes, 0).unwrap();
    let world = World::open(&fs);
    assert_eq!(world.store().archived_bytes("Audit"), 0);
    assert_eq!(world.store().stray_files(), [&*object]);
}
