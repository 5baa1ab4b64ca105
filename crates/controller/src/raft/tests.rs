use std::path::Path;

use openraft::storage::RaftLogStorage;
use openraft::testing::log::{StoreBuilder, Suite};
use openraft::{RaftLogReader, StorageError, Vote};
use rocketmq_env::FaultFs;

use super::*;

const OWNER: Position = Position { id: 0, of: 3 };

fn open(disk: &FaultFs, owner: Position) -> io::Result<Storage> {
    let (fs, directory) = (disk.process(), Path::new("/controller"));
    fs.create_dir_all_durably(directory)?;
    Storage::open(fs, directory, owner)
}

struct OnEmptyDisk;

impl StoreBuilder<Types, Storage, Storage> for OnEmptyDisk {
    async fn build(&self) -> Result<((), Storage, Storage), StorageError<Types>> {
        let storage = open(&FaultFs::new(), OWNER).unwrap();
        Ok(((), storage.clone(), storage))
    }
}

#[tokio::test]
async fn the_storage_passes_the_test_suite_of_openraft() {
    Box::pin(Suite::test_all(OnEmptyDisk)).await.unwrap();
}

#[tokio::test]
async fn a_power_cut_at_any_call_keeps_what_was_saved() {
    for seed in 0..200 {
        let disk = FaultFs::new();
        let mut storage = open(&disk, OWNER).unwrap();
        disk.power_off_at(disk.calls() + 1 + seed % 20);
        let mut saved = 0;
        while storage.save_vote(&Vote::new(saved + 1, 0)).await.is_ok() {
            saved += 1;
        }
        disk.power_cut(seed);
        let term = open(&disk, OWNER).unwrap().read_vote().await.unwrap().map_or(0, |vote| vote.leader_id.term);
        assert!((saved..=saved + 1).contains(&term), "seed {seed}: saved {saved}, read {term}");
    }
}

#[tokio::test]
async fn a_foreign_or_corrupt_log_is_refused() {
    let disk = FaultFs::new();
    open(&disk, OWNER).unwrap().save_vote(&Vote::new(1, 0)).await.unwrap();
    let error = |owner| open(&disk, owner).err().unwrap().to_string();
    assert!(error(Position { id: 1, of: 3 }).contains("belongs to peer 1 of 3"));
    disk.corrupt(Path::new("/controller/log"), 30, 1).unwrap();
    assert!(error(OWNER).contains("log is corrupt"));
}
