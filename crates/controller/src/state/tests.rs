use super::*;

fn grant(id: i64, check_code: &str) -> Change {
    Change::GrantId { cluster: "c".to_owned(), id, check_code: check_code.to_owned() }
}

fn alter(master: i64, in_sync: &[i64], epochs: (i32, i32)) -> Change {
    let based_on = Epochs { master: epochs.0, in_sync: epochs.1 };
    Change::AlterInSync {
        master,
        in_sync: in_sync.iter().copied().collect(),
        based_on,
        is_too_small: in_sync.len() < 2,
    }
}

/// Replicas 1 to 4, of which 1 is the master and 4 is not in sync. The epochs are (1, 2).
pub(crate) fn group() -> Group {
    let grants = (1..=4).map(|id| grant(id, &format!("host:{id};0")));
    let rest = [
        Change::Elect { id: 1, based_on: Epochs::default(), keeps_eligible: true, is_held: Some(false) },
        alter(1, &[1, 2, 3], (1, 1)),
    ];
    grants.chain(rest).try_fold(Group::default(), Group::changed).unwrap()
}

#[test]
fn an_id_is_granted_to_one_broker_and_never_reused() {
    assert_eq!(group().changed(grant(4, "host:4;0")).unwrap().next_id(), 5);
    assert_eq!(group().changed(grant(4, "other:4;0")).unwrap_err().code, CONTROLLER_BROKER_ID_INVALID);
    let smaller = group().changed(Change::Remove { ids: [4].into(), based_on: group().epochs }).unwrap();
    assert_eq!(smaller.changed(grant(4, "other:4;0")).unwrap_err().code, CONTROLLER_BROKER_ID_INVALID);
}

#[test]
fn only_the_current_master_alters_the_current_set() {
    for (change, code) in [
        (alter(2, &[2], (1, 2)), CONTROLLER_INVALID_MASTER),
        (alter(1, &[1], (0, 2)), CONTROLLER_FENCED_MASTER_EPOCH),
        (alter(1, &[1], (1, 1)), CONTROLLER_FENCED_SYNC_STATE_SET_EPOCH),
        (alter(1, &[1, 9], (1, 2)), CONTROLLER_INVALID_REPLICAS),
        (alter(1, &[2, 3], (1, 2)), CONTROLLER_ALTER_SYNC_STATE_SET_FAILED),
    ] {
        assert_eq!(group().changed(change).unwrap_err().code, code);
    }
}

#[test]
fn of_a_concurrent_election_and_shrink_only_the_first_applies() {
    let (elect, shrink) = (
        Change::Elect { id: 3, based_on: group().epochs, keeps_eligible: true, is_held: Some(false) },
        alter(1, &[1, 2], (1, 2)),
    );
    assert!(group().changed(shrink.clone()).unwrap().changed(elect.clone()).is_err());
    let elected = group().changed(elect).unwrap();
    assert_eq!((elected.master, &elected.in_sync, elected.epochs.master), (Some(3), &[3].into(), 2));
    assert!(elected.changed(shrink).is_err());
}

#[test]
fn a_restarted_master_has_to_be_elected_again() {
    let restart = |id| group().changed(Change::Register { id, address: "new:1".to_owned(), runs: Vec::new() }).unwrap();
    assert_eq!((restart(1).master, restart(1).in_sync.len()), (None, 3));
    assert_eq!((restart(2).master, &*restart(2).replicas[&2].address), (Some(1), "new:1"));
}

#[test]
fn replicas_stay_eligible_until_the_master_has_a_set_that_is_large_enough() {
    let shrunk = group().changed(alter(1, &[1, 2], (1, 2))).unwrap().changed(alter(1, &[1], (1, 3))).unwrap();
    assert_eq!(shrunk.eligible, [2].into());
    let elected = shrunk.changed(Change::Elect {
        id: 2,
        based_on: Epochs { master: 1, in_sync: 4 },
        keeps_eligible: true,
        is_held: Some(false),
    });
    assert_eq!(elected.as_ref().unwrap().eligible, [1].into());
    assert_eq!(elected.unwrap().changed(alter(2, &[2, 4], (2, 5))).unwrap().complete().collect::<Vec<_>>(), [2, 4]);
}

#[test]
fn a_replica_whose_log_does_not_continue_its_last_run_is_not_complete() {
    let register = |group: Group, runs: &[u64]| {
        group.changed(Change::Register { id: 2, address: "host:2".to_owned(), runs: runs.to_vec() }).unwrap()
    };
    let running = register(register(group(), &[0, 7]), &[0, 7, 8]);
    assert!(register(running.clone(), &[7, 8, 9]).is_complete(2));
    // After a crash, and from a backup.
    for runs in [&[9][..], &[0, 7, 9]] {
        let restarted = register(running.clone(), runs);
        assert_eq!((restarted.is_complete(2), &restarted.unverified), (false, &[2].into()));
        assert_eq!(register(restarted.clone(), runs).epochs, restarted.epochs);
    }
}

#[test]
fn entries_and_groups_of_the_first_release_keep_their_meaning() {
    let stored = r#"{"cluster":"c","replicas":{"1":{"address":"a","check_code":"a;0"},"2":{"address":"b","check_code":"b;0"}},
        "ids_granted":2,"master":1,"in_sync":[1,2],"epochs":{"master":1,"in_sync":2}}"#;
    let entries = r#"[{"Register":{"id":2,"address":"b"}},{"Elect":{"id":2,"based_on":{"master":1,"in_sync":2}}}]"#;
    let entries: Vec<Change> = serde_json::from_str(entries).unwrap();
    let group = entries.into_iter().try_fold(serde_json::from_str(stored).unwrap(), Group::changed).unwrap();
    assert_eq!((group.complete().collect::<Vec<_>>(), group.epochs), (vec![2], Epochs { master: 2, in_sync: 3 }));
}
