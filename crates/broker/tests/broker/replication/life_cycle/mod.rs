//! Every state that follows from the log, through its whole life cycle. The cases come from the driver's list, so a new state fails
//! here until it has a probe.

mod probes;

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::sync::LazyLock;
use std::time::Duration;

use probes::probe;
use rocketmq_broker_core::meta::progress::{KnownProgress, Progress};
use rocketmq_broker_core::offline::inspect::{rebuild, verify};
use rocketmq_broker_core::role::states::{Listed, STATES};
use rocketmq_env::{Fs, OpenMode, VirtualClock};
use rocketmq_store::{StoreConfig, StoreError};

use super::scripted_controller::Controller;
use super::*;

const SETTINGS: &str = "mappedFileSizeCommitLog=1048576 timerWheelFileEnable=false transactionCheckInterval=1000 \
    transactionCheckMax=100000 syncBrokerMetadataPeriod=10";
const LABELS: [&str; 3] = ["first", "second", "truncated"];
const START_MS: i64 = 1_700_000_000_000;
/// What passes after each write, the window of an id, and the time by which all that waits is due.
const STEP: Duration = Duration::from_secs(600);
const WINDOW: Duration = Duration::from_secs(3_600);
const LATE: Duration = Duration::from_secs(7_200);

struct Scene {
    controller: Controller,
    clock: Arc<VirtualClock>,
}

impl Scene {
    fn at(now_ms: i64, epoch: i64) -> Self {
        let (controller, clock) = (Controller::default(), Arc::new(VirtualClock::new(now_ms)));
        controller.0.lock().clock = Some(clock.clone());
        controller.0.lock().epoch = epoch;
        Self { controller, clock }
    }

    fn master(&self, id: i64, fs: Arc<FaultFs>, settings: &str) -> Replica {
        self.controller.0.lock().elect(id);
        let replica = self.controller.start(id, fs, &format!("{SETTINGS} {settings}"));
        until("it is the master", || replica.call(EXCHANGE_BROKER_HA_INFO, &[]).code == SUCCESS);
        replica
    }

    fn slave(&self, id: i64, fs: Arc<FaultFs>) -> Replica {
        let replica = self.controller.start(id, fs, SETTINGS);
        self.controller.until_in_sync(&[1, 2]);
        replica
    }

    /// The disk of a broker that has written "first".
    fn first_run(&self) -> Arc<FaultFs> {
        let master = self.master(1, Arc::default(), "");
        probes::create_topics(&mut master.peer());
        self.write_and_stop(master, "first")
    }

    fn write_and_stop(&self, master: Replica, label: &str) -> Arc<FaultFs> {
        STATES.iter().for_each(|state| (probe(state.name).write)(&mut master.peer(), label));
        self.clock.advance(STEP);
        let mut peer = master.peer();
        until("what is due has happened", || probes::has_settled(&mut peer, label));
        drop(peer);
        master.stop()
    }

    /// Checks that the states have "first" and "second", and nothing else. Those that `may_repeat` may have more.
    fn check(&self, master: &Replica, case: &str, may_repeat: impl Fn(&Listed) -> bool) {
        let has_all_ids = master.fact("commitLogMinOffset") == 0;
        let mut readers = STATES.each_ref().map(|state| (state, master.peer(), Vec::new()));
        readers.iter_mut().for_each(|(state, peer, seen)| (probe(state.name).read)(peer, seen));
        self.clock.advance(LATE);
        for (state, mut peer, mut seen) in readers {
            let expected = &LABELS[usize::from(state.name == "deduplication" && !has_all_ids)..2];
            until(&format!("{case}: {} has {expected:?}", state.name), || {
                self.clock.advance(Duration::from_secs(1));
                (probe(state.name).read)(&mut peer, &mut seen);
                expected.iter().all(|label| seen.iter().any(|it| it == label))
            });
            seen.sort();
            assert!(may_repeat(state) || seen == expected, "{case}: {} has {seen:?}", state.name);
        }
    }
}

/// A stopped broker whose log has lost the records of "first", and has those of "second".
struct Aged {
    disk: Arc<FaultFs>,
    /// The same disk after "first".
    earlier: FaultFs,
    deleted_at_ms: i64,
}

static AGED: LazyLock<Aged> = LazyLock::new(|| {
    let scene = Scene::at(START_MS, 0);
    let disk = scene.first_run();
    let (earlier, master) = (disk.fork(), scene.master(1, disk, &no_reserved_time()));
    fill_until_indexes_are_written(&master);
    until("the log has lost its start", || {
        scene.clock.advance(Duration::from_secs(10));
        master.fact("commitLogMinOffset") >= 16 << 20
    });
    let deleted_at_ms = scene.clock.now_ms();
    Aged { disk: scene.write_and_stop(master, "second"), earlier, deleted_at_ms }
});

fn fill_until_indexes_are_written(master: &Replica) {
    (0..17).for_each(|_| assert_eq!(master.send(&"x".repeat(600_000)), SUCCESS));
}

fn no_reserved_time() -> String {
    format!("fileReservedTime=0 deleteWhen={}", Vec::from_iter((0..24).map(|hour| format!("{hour:02}"))).join(";"))
}

fn aged() -> (Scene, Arc<FaultFs>) {
    (Scene::at(AGED.deleted_at_ms + STEP.as_millis() as i64, 2), Arc::new(AGED.disk.fork()))
}

#[test]
fn retention_takes_nothing_that_a_state_needs() {
    let (scene, disk) = aged();
    let master = scene.master(1, disk, "");
    assert_eq!(repairs(&master), [""; 0]);
    scene.check(&master, "retention", |_| false);
}

#[test]
fn an_id_keeps_its_log_file_past_its_age_but_not_past_the_limit_on_size() {
    // With the short step, the test's patience ends before the window does.
    for (settings, step_ms, is_kept) in
        [(&*no_reserved_time(), 10_000, true), ("commitLogMaxBytes=2097152", 300, false)]
    {
        let scene = Scene::at(START_MS, 0);
        let master = scene.master(1, Arc::default(), "");
        probes::create_topics(&mut master.peer());
        (probe("deduplication").write)(&mut master.peer(), "first");
        (0..3).for_each(|_| assert_eq!(master.send(&"x".repeat(600_000)), SUCCESS));
        let master = scene.master(1, master.stop(), settings);
        until("the log has lost its start", || {
            scene.clock.advance(Duration::from_millis(step_ms));
            master.fact("commitLogMinOffset") > 0
        });
        assert_eq!(scene.clock.now_ms() - START_MS >= WINDOW.as_millis() as i64, is_kept, "{settings}");
    }
}

#[test]
fn a_new_replica_has_every_state_on_disk_once_it_is_in_sync() {
    let (scene, disk) = aged();
    let (master, slave) = (scene.master(1, disk, ""), scene.slave(2, Arc::default()));
    slave.fs.kill_process();
    drop((master, slave.server));
    scene.check(&scene.master(2, slave.fs, ""), "new replica", |_| false);
}

#[test]
fn a_slave_that_has_discarded_its_log_copies_only_once_the_controller_knows_that() {
    let scene = Scene::at(START_MS, 0);
    let master = scene.master(1, Arc::default(), &no_reserved_time());
    assert_eq!(master.send("first"), SUCCESS);
    let disk = scene.slave(2, Arc::default()).stop();
    scene.controller.until_in_sync(&[1]);
    (0..3).for_each(|_| assert_eq!(master.send(&"x".repeat(600_000)), SUCCESS));
    until("the log has lost its start", || {
        scene.clock.advance(Duration::from_secs(10));
        master.fact("commitLogMinOffset") > 0
    });
    let state = || scene.controller.0.lock();
    let at_start = state().registrations + 1;
    state().max_registrations = Some(at_start);
    let slave = scene.controller.start(2, disk, SETTINGS);
    slave.until_says("copying the master anew");
    until("it has tried to register several times", || state().registrations > at_start + 5);
    assert_eq!(slave.end(), 0);
    state().max_registrations = None;
    scene.controller.until_in_sync(&[1, 2]);
}

#[test]
fn a_truncation_takes_back_what_its_records_did() {
    let scene = Scene::at(START_MS, 0);
    let one = scene.master(1, scene.first_run(), "");
    let two = scene.slave(2, Arc::default()).stop();
    let one = scene.write_and_stop(scene.master(1, one.stop(), ""), "truncated");
    let two = scene.write_and_stop(scene.master(2, two, ""), "second");
    let (two, one) = (scene.master(2, two, ""), scene.slave(1, one));
    one.until_says("truncated the commit log");
    two.stop();
    scene.controller.elect(1, &one);
    scene.check(&one, "truncation", |_| false);
}

/// Otherwise it could be elected with progress that counts the truncated records.
#[test]
fn a_replica_that_truncates_is_not_complete_until_it_has_rejoined() {
    let scene = Scene::at(START_MS, 0);
    let one = scene.master(1, scene.first_run(), "");
    let two = scene.slave(2, Arc::default()).stop();
    let one = scene.write_and_stop(scene.master(1, one.stop(), ""), "truncated");
    let two = scene.write_and_stop(scene.master(2, two, ""), "second");
    let two = scene.master(2, two, "");
    let state = || scene.controller.0.lock();
    let at_start = state().registrations + 1;
    state().max_registrations = Some(at_start);
    let one = scene.controller.start(1, one, SETTINGS);
    one.until_says("truncated the commit log");
    until("it has tried to register a new run", || state().registrations > at_start + 1);
    assert!(one.end() < two.end());
    state().max_registrations = None;
    scene.controller.until_in_sync(&[1, 2]);
}

#[test]
fn a_missing_checkpoint_is_restored_or_its_loss_is_reported() {
    for with_backup in [false, true] {
        damage_each(with_backup, false, |fs, path| fs.remove_file(path).unwrap());
    }
}

#[test]
fn a_table_that_was_written_once_has_a_copy_and_the_loss_of_both_is_reported_once() {
    for file in ["topicCutoffs.json", "deletedTopics.json", "schedules.json", "consumerOffset.json"] {
        let scene = Scene::at(START_MS, 0);
        let master = scene.master(1, Arc::default(), "");
        probes::create_topics(&mut master.peer());
        (probe("firing log").write)(&mut master.peer(), "unfired");
        (probe("tables").write)(&mut master.peer(), "first");
        let disk = master.stop();
        let (fs, path) = (disk.process(), format!("/store/config/{file}"));
        let [own, copy] = [path.clone(), format!("{path}.bak")].map(PathBuf::from);
        if file != "consumerOffset.json" {
            assert_eq!(fs.read(&own, u64::MAX).unwrap(), fs.read(&copy, u64::MAX).unwrap(), "{file}");
        }
        fs.remove_file(&own).and_then(|()| fs.remove_file(&copy)).unwrap();
        let master = scene.master(1, disk, "");
        let reports = repairs(&master);
        assert!(matches!(&reports[..], [only] if only.contains(file) && only.contains(" may ")), "{reports:?}");
        assert_eq!(repairs(&scene.master(1, master.stop(), "")), [""; 0], "{file}");
    }
}

#[test]
fn a_cut_checkpoint_is_restored_or_reported() {
    for with_backup in [false, true] {
        damage_each(with_backup, false, |fs, path| fs.open(path, OpenMode::ReadWrite).unwrap().set_len(9).unwrap());
    }
}

#[test]
fn an_outdated_checkpoint_at_most_repeats_messages() {
    damage_each(true, true, |fs, path| match AGED.earlier.process().read(path, u64::MAX) {
        Ok(bytes) => fs.open(path, OpenMode::CreateTruncate).unwrap().write_all_at(&bytes, 0).unwrap(),
        Err(_) => fs.remove_file(path).unwrap(),
    });
}

#[test]
fn verify_finds_a_damaged_index_and_rebuild_repairs_it() {
    let (scene, disk) = aged();
    // The file with the first id has expired, and the second id is in none yet.
    let master = scene.master(1, disk, "");
    fill_until_indexes_are_written(&master);
    let disk = master.stop();
    let indexes = Vec::from_iter(STATES.iter().filter_map(|state| Some(Path::new("/store").join(state.index?))));
    for index in &indexes {
        let names = disk.read_dir(index).unwrap().into_iter().map(|entry| entry.name.into_string().unwrap());
        let first_run = names.filter(|name| name.parse::<u64>().is_ok()).min().unwrap();
        disk.corrupt(&index.join(first_run), 0, 1).unwrap();
    }
    assert_eq!(faults(&disk.process()), indexes);
    repair(&scene, &disk.process()).unwrap();
    assert!(faults(&disk.process()).is_empty());
    scene.check(&scene.master(1, disk, ""), "rebuild", |_| false);
}

#[test]
fn a_slave_gets_only_the_offsets_and_tables_that_have_changed() {
    let master = Scene::at(START_MS, 0).master(1, Arc::default(), "");
    let poll = |body: &[u8]| -> Progress {
        let fields = [("part", "progress"), ("snapshot", "1"), ("from", "0")];
        serde_json::from_slice(&master.peer().call(EXCHANGE_BROKER_HA_INFO, &fields, body).body).unwrap()
    };
    ["kept", "deleted"].iter().for_each(|topic| (probe("tables").write)(&mut master.peer(), topic));
    let mut known = KnownProgress::default();
    known.complete(&mut poll(&[]));
    (probe("tables").write)(&mut master.peer(), "added");
    assert_eq!(master.call(DELETE_TOPIC_IN_BROKER, &[("topic", "deleted")]).code, SUCCESS);
    let mut progress = poll(&serde_json::to_vec(&known.digests()).unwrap());
    let keys = |it: &Progress| Vec::from_iter(it.offsets.committed().into_keys().filter(|key| key.ends_with("@CG")));
    assert_eq!(keys(&progress), ["added@CG"]);
    known.complete(&mut progress);
    assert_eq!(keys(&progress), ["added@CG", "kept@CG"]);
    let (deletions, cutoffs) = (progress.deletions, progress.cutoffs);
    assert!(deletions.contains_key("deleted"));
    let mut progress = poll(&serde_json::to_vec(&known.digests()).unwrap());
    assert!(keys(&progress).is_empty() && progress.deletions.is_empty());
    assert_eq!(progress.cutoffs, Some(Arc::default()));
    known.complete(&mut progress);
    assert_eq!((progress.deletions, progress.cutoffs), (deletions, cutoffs));
}

/// Damages the files of one state at a time, and acts as an operator would: verifies, rebuilds if there are faults, and starts.
fn damage_each(with_backup: bool, may_repeat_silently: bool, damage: impl Fn(&dyn Fs, &Path)) {
    for state in &STATES {
        let ((scene, disk), case) = (aged(), format!("damaged {}, with_backup={with_backup}", state.name));
        let fs = disk.process();
        let files = files_of(state, &*fs, with_backup);
        files.iter().for_each(|path| damage(&*fs, path));
        if !faults(&fs).is_empty() {
            let repaired = repair(&scene, &fs);
            if let Some(file) = faults(&fs).first() {
                assert!(files.contains(file) && file.starts_with("/store/config"), "{case}: {file:?} can be derived");
                continue;
            }
            repaired.unwrap();
        }
        let announced = verify(&store_config(&fs), &fs, |_, _| {}).unwrap().warnings;
        let master = scene.master(1, disk, "");
        let repairs = repairs(&master);
        assert_eq!(announced, repairs, "{case}");
        let is_reported = |file: &&str| repairs.iter().any(|text| text.contains(*file) && text.contains(" may "));
        // No probe works without its topic.
        if is_reported(&"topics.json") {
            continue;
        }
        if is_reported(&"consumerOffset.json") {
            LABELS[..2].iter().for_each(|label| probes::commit(&mut master.peer(), label));
        }
        let is_excused = |file: &&str| is_reported(file) || may_repeat_silently && state.checkpoints.contains(file);
        scene.check(&master, &case, |other| other.checkpoints.iter().any(is_excused));
    }
}

/// Its checkpoints, and the manifests in its directory.
fn files_of(state: &Listed, fs: &dyn Fs, with_backup: bool) -> Vec<PathBuf> {
    let list = |directory: &str, parts: &[&str]| {
        let directory = Path::new("/store").join(directory);
        let names =
            fs.read_dir(&directory).unwrap_or_default().into_iter().map(|entry| entry.name.into_string().unwrap());
        let own = names.filter(|name| {
            parts.iter().any(|it| name.contains(it.trim_start_matches("config/")))
                && (with_backup || !name.ends_with(".bak"))
        });
        Vec::from_iter(own.map(|name| directory.join(name)))
    };
    let files = [list("config", state.checkpoints), list(state.index.unwrap_or(state.name), &["manifest"])].concat();
    // This broker has no users.
    let written = state.checkpoints.iter().filter(|file| **file != "config/creators.json").count();
    assert!(files.len() >= written.max(1), "{} has only written {files:?}", state.name);
    files
}

fn repairs(replica: &Replica) -> Vec<String> {
    let is_repair = |event: &&BrokerEvent| {
        matches!(event, BrokerEvent::Repaired { .. } | BrokerEvent::PreviousVersionLoaded { .. })
    };
    replica.events.lock().iter().filter(is_repair).map(ToString::to_string).collect()
}

fn store_config(fs: &Arc<dyn Fs>) -> StoreConfig {
    let mut config = StoreConfig { max_hash_slot_num: 100, max_index_num: 1_000, ..StoreConfig::new("/store") };
    config.take_file_sizes_from_disk(&**fs).unwrap();
    config
}

fn faults(fs: &Arc<dyn Fs>) -> Vec<PathBuf> {
    verify(&store_config(fs), fs, |_, _| {}).unwrap().faults.into_iter().map(|fault| fault.file).collect()
}

fn repair(scene: &Scene, fs: &Arc<dyn Fs>) -> Result<(), StoreError> {
    rebuild(&store_config(fs), fs, &(scene.clock.clone() as _), |_, _| {}).map(drop)
}
