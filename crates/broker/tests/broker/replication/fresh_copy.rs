//! A replica whose cut tail had an effect that cannot be undone.

use std::path::{Path, PathBuf};

use rocketmq_broker::{rejoin, take_over};
use rocketmq_env::{Fs, OsFs};
use rocketmq_store::{MessageStore, StoreConfig};

use super::failover::pair;
use super::scripted_controller::Controller;
use super::*;

fn clocks() -> Clocks {
    Clocks::same(Arc::new(SystemClock::new()))
}

fn store_at(root: &Path) -> StoreConfig {
    let settings = format!("{COMMON} storePathRootDir={}", root.display()).replace(' ', "\n");
    BrokerConfigFile::parse(&settings).unwrap().config.store
}

fn store() -> StoreConfig {
    store_at(Path::new("/store"))
}

fn old_files(fs: &dyn Fs, parent: &Path) -> Vec<PathBuf> {
    let entries = fs.read_dir(parent).unwrap_or_default();
    entries.into_iter().filter(|entry| entry.is_dir).map(|entry| parent.join(entry.name)).collect()
}

/// The end of the log, and whether the store is being copied afresh.
fn state_of(config: StoreConfig, fs: &Arc<dyn Fs>) -> (i64, bool) {
    let store = MessageStore::open_read_only(config, Arc::clone(fs), clocks().messages).unwrap();
    (store.max_physical_offset(), store.is_copying_afresh())
}

/// Two stopped replicas. The first has confirmed the deletion of `T` alone, so the second still has the topic.
struct Diverged {
    controller: Controller,
    ahead: Arc<FaultFs>,
    behind: Arc<FaultFs>,
    common_end: i64,
}

fn diverge() -> Diverged {
    let (controller, a, b) = pair("haMaxTimeSlaveNotCatchup=600000");
    until("a send works", || a.send("kept") == SUCCESS);
    // The log gets a second file.
    for _ in 0..3 {
        assert_eq!(a.peer().send("Other", 0, &[b'x'; 30_000], "").code, SUCCESS);
    }
    until("the slave has all", || b.end() == a.end());
    let common_end = b.end();
    let behind = b.stop();
    controller.elect(1, &a);
    until("the topic is deleted", || a.call(DELETE_TOPIC_IN_BROKER, &[("topic", "T")]).code == SUCCESS);
    Diverged { controller, ahead: a.stop(), behind, common_end }
}

#[test]
fn a_slave_gets_back_a_topic_whose_deletion_its_master_never_got() {
    let Diverged { controller, ahead, behind, .. } = diverge();
    controller.0.lock().elect(2);
    let b = controller.start(2, behind, "");
    controller.elect(2, &b);
    let kept = b.bodies();
    assert!(!kept.is_empty());
    let a = controller.start(1, ahead, "");
    controller.until_in_sync(&[1, 2]);
    a.until_says("the fresh copy of the master is complete");
    controller.elect(1, &a);
    until("it has the messages", || a.bodies() == kept);
    // Nobody has set its tail aside, so the file with that stays.
    let fs = a.fs.process();
    let folders = old_files(&*fs, Path::new("/store/set-aside"));
    let files = fs.read_dir(&folders[0].join("commitlog")).unwrap();
    let starts: Vec<i64> = files.iter().map(|file| file.name.to_string_lossy().parse().unwrap()).collect();
    assert!(starts.contains(&65_536) && !starts.contains(&0), "{starts:?}");
}

#[test]
fn a_replica_does_not_lead_or_take_over_before_its_copy_is_complete() {
    let Diverged { ahead, common_end, .. } = diverge();
    rejoin(store(), Some(common_end), &ahead.process(), &clocks()).unwrap();
    let controller = Controller::default();
    let a = controller.start(1, ahead, "");
    controller.0.lock().elect(1);
    a.until_says("has not finished a fresh copy");
    assert_ne!(a.send("refused"), SUCCESS);
    let fs = a.stop().process();
    for (name, text) in [("clusterIdentity", "id"), ("brokerIdentity", "C#b#1")] {
        let file = fs.open(&Path::new("/store").join(name), rocketmq_env::OpenMode::CreateTruncate).unwrap();
        file.write_all_at(text.as_bytes(), 0).unwrap();
    }
    let refusal = take_over(store(), Vec::new(), &fs, &clocks()).unwrap_err();
    assert!(refusal.to_string().contains("has not finished a fresh copy"), "{refusal}");
}

#[test]
fn a_rejoin_keeps_the_old_files_wherever_the_power_fails() {
    let Diverged { ahead, common_end, .. } = diverge();
    let (old_end, _) = state_of(store(), &ahead.process());
    let whole = ahead.fork();
    let before = whole.calls();
    rejoin(store(), Some(common_end), &whole.process(), &clocks()).unwrap();
    let calls = whole.calls() - before;
    for call in (0..calls).step_by(calls as usize / 100 + 1) {
        let disk = ahead.fork();
        disk.power_off_at(disk.calls() + call);
        let interrupted = rejoin(store(), Some(common_end), &disk.process(), &clocks());
        disk.power_cut(call);
        disk.heal();
        let fs = disk.process();
        rejoin(store(), Some(common_end), &fs, &clocks()).unwrap();
        assert_eq!(state_of(store(), &fs), (0, true), "at call {call}: {interrupted:?}");
        let folders = old_files(&*fs, Path::new("/store/set-aside"));
        assert_eq!(folders.len(), 1, "at call {call}");
        assert_eq!(state_of(store_at(&folders[0]), &fs), (old_end, false), "at call {call}");
    }
}

#[test]
#[cfg(target_os = "linux")]
fn the_old_files_of_a_log_on_its_own_disk_stay_on_that_disk() {
    use std::os::unix::fs::MetadataExt;

    let Diverged { ahead, common_end, .. } = diverge();
    let root = tempfile::TempDir::new().unwrap();
    let Ok(log) = tempfile::TempDir::new_in("/dev/shm") else { return };
    let device = |path: &Path| std::fs::metadata(path).unwrap().dev();
    if device(root.path()) == device(log.path()) {
        return;
    }
    let memory = ahead.process();
    std::fs::create_dir(root.path().join("config")).unwrap();
    for (from, to) in [("/store/commitlog", log.path()), ("/store/config", &root.path().join("config"))] {
        for file in memory.read_dir(Path::new(from)).unwrap() {
            std::fs::write(to.join(&file.name), memory.read(&Path::new(from).join(&file.name), 1 << 20).unwrap())
                .unwrap();
        }
    }
    let config = StoreConfig { commit_log_dir: log.path().to_owned(), ..store_at(root.path()) };
    let fs: Arc<dyn Fs> = Arc::new(OsFs);
    rejoin(config.clone(), Some(common_end), &fs, &clocks()).unwrap();
    assert_eq!(state_of(config.clone(), &fs), (0, true));
    let kept = StoreConfig { commit_log_dir: old_files(&*fs, log.path()).remove(0), ..config };
    let kept = StoreConfig { root: old_files(&*fs, &root.path().join("set-aside")).remove(0), ..kept };
    assert!(state_of(kept, &fs).0 > common_end);
}

#[test]
fn a_rejoin_copies_afresh_after_a_purge_only_if_files_of_the_log_are_gone() {
    let (_controller, a, _b) = pair("");
    for _ in 0..3 {
        until("a send works", || a.peer().send("T", 0, &[b'x'; 30_000], "").code == SUCCESS);
    }
    let common_end = a.end();
    assert_eq!(a.call(PURGE_TOPIC, &[("topic", "T"), ("before", "4000000000000")]).code, SUCCESS);
    let whole = a.stop();
    let shortened = whole.fork().process();
    shortened.remove_file(Path::new("/store/commitlog/00000000000000000000")).unwrap();
    for (fs, expected) in [(whole.process(), (common_end, false)), (shortened, (0, true))] {
        rejoin(store(), Some(common_end), &fs, &clocks()).unwrap();
        assert_eq!(state_of(store(), &fs), expected);
    }
}
