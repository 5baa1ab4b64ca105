use std::path::Path;

use openraft::storage::RaftLogStorage;
use openraft::testing::log::{StoreBuilder, Suite};
use openraft::{RaftLogReader, StorageError, Vote};
use rocketmq_env::FaultFs;
use serde::Serialize;
use serde::de::DeserializeOwned;

use super::*;

const OWNER: Position = Position { id: 0, of: 3 };

fn open(disk: &FaultFs, owner: Position) -> io::Result<Storage> {
    let (fs, directory) = (disk.process(), Path::new("/controller"));
    fs.create_dir_all_durably(directory)?;
    Storage::open(fs, directory, owner, &(Arc::new(drop) as OnEvent))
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
        let storage = open(&disk, OWNER).unwrap();
        disk.power_off_at(disk.calls() + 1 + seed % 20);
        let mut saved = 0;
        while storage.log.try_update(&|log| log.vote = Some(Convert::from_raft(Vote::new(saved + 1, 0)))).is_ok() {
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

/// Reads and writes JSON that the first release with controllers wrote.
fn assert_unchanged<T: Serialize + DeserializeOwned>(json: &str) {
    let expanded = json
        .replace("LOG_ID", r#"{"leader_id":{"term":1,"node_id":2},"index":31}"#)
        .replace("VOTE", r#"{"leader_id":{"term":2,"node_id":0},"committed":true}"#)
        .replace("MEMBERS", r#"{"configs":[[0,1,2]],"nodes":{"0":{},"1":{},"2":{}}}"#);
    assert_eq!(serde_json::to_string(&serde_json::from_str::<T>(&expanded).unwrap()).unwrap(), expanded);
}

const IMAGE: &str = r#"{"meta":{"last_log_id":LOG_ID,"last_membership":{"log_id":LOG_ID,"membership":MEMBERS},"snapshot_id":""},"state":{"groups":{}}}"#;

#[test]
fn the_files_keep_their_released_format() {
    assert_unchanged::<format::Image>(IMAGE);
    for payload in [
        r#""Blank""#,
        r#"{"Membership":MEMBERS}"#,
        r#"{"Normal":{"broker_name":"b","change":{"Register":{"id":2,"address":"a:1"}}}}"#,
    ] {
        assert_unchanged::<format::Log>(&format!(
            r#"{{"owner":{{"id":0,"of":3}},"vote":VOTE,"purged":LOG_ID,"entries":{{"32":{{"log_id":LOG_ID,"payload":{payload}}}}}}}"#
        ));
    }
}

#[test]
fn the_messages_keep_their_released_format() {
    for message in [
        r#"{"PreVote":{"vote":VOTE,"last_log_id":null,"leadership_transfer":false}}"#,
        r#"{"Vote":{"vote":VOTE,"last_log_id":LOG_ID,"leadership_transfer":false}}"#,
        r#"{"Append":{"vote":VOTE,"prev_log_id":LOG_ID,"entries":[{"log_id":LOG_ID,"payload":"Blank"}],"leader_commit":null}}"#,
        &format!(r#"{{"Snapshot":[VOTE,{IMAGE}]}}"#),
    ] {
        assert_unchanged::<format::Envelope>(&format!(r#"{{"to":{{"id":1,"of":3}},"message":{message}}}"#));
    }
    for response in [r#""Success""#, r#""Conflict""#, r#"{"PartialSuccess":LOG_ID}"#, r#"{"HigherVote":VOTE}"#] {
        assert_unchanged::<format::AppendResponse>(response);
    }
    assert_unchanged::<format::VoteResponse>(r#"{"vote":VOTE,"vote_granted":true,"last_log_id":LOG_ID}"#);
    assert_unchanged::<format::SnapshotResponse>(r#"{"vote":VOTE}"#);
}

#[test]
fn a_response_confirms_only_entries_of_its_request() {
    use format::AppendResponse::{Conflict, PartialSuccess, Success};
    let entry = |index| Some(LogId { leader_id: format::LeaderId { term: 1, node_id: 2 }, index });
    assert_eq!(Success.into_raft(entry(4), entry(7)), Some(Ok(entry(7).into_raft())));
    assert_eq!(PartialSuccess(entry(5)).into_raft(entry(4), entry(7)), Some(Ok(entry(5).into_raft())));
    assert_eq!(PartialSuccess(entry(8)).into_raft(entry(4), entry(7)), None);
    assert_eq!(Conflict.into_raft(None, entry(7)), None);
}

#[test]
fn addresses_keep_their_format() {
    assert_unchanged::<format::Membership>(r#"{"configs":[[7]],"nodes":{"7":{"address":"a:1"}}}"#);
    assert_unchanged::<format::Envelope>(
        r#"{"to":{"id":0,"of":0},"message":"Hello","from":{"index":0,"instance":4,"node":[7,"a:1"]},"by_address":true}"#,
    );
    assert_unchanged::<format::Roster>(r#"{"committed":LOG_ID,"nodes":{"7":["a:1",LOG_ID]}}"#);
}

#[test]
fn identities_keep_their_format() {
    assert_unchanged::<format::Log>(
        r#"{"owner":{"id":0,"of":3},"vote":null,"purged":null,"entries":{"1":{"log_id":LOG_ID,"payload":{"Cluster":{"id":"b","former_ids":["a"],"seeds":{"g":7}}}}},"node":9,"cluster":"b","floor":LOG_ID,"created":5}"#,
    );
    assert_unchanged::<format::Envelope>(
        r#"{"to":{"id":1,"of":3},"message":"Hello","cluster":"b","from":{"index":0,"instance":4},"is_cut_off":true}"#,
    );
    assert_unchanged::<format::Greeting>(
        r#"{"node":9,"instance":4,"cluster":"b","voted_for":{"term":1,"node_id":2},"last_log_id":LOG_ID,"store":{"Open":{"broker_name":"g","cluster":null,"was_replica":false,"replica_id":3,"log_end":7}},"reaches_asker":true}"#,
    );
}
