//! The nodes' own users, and copying the others to a slave.

use ring::hmac::{HMAC_SHA1_FOR_LEGACY_USE_ONLY, Key, sign};
use rocketmq_auth::{Selection, User};
use rocketmq_env::{Fault, Operation};

use super::*;

/// Settings that sign with the first `name:password`, and also accept the second.
fn settings(pairs: &[&str]) -> String {
    let members = |pair: &&str| format!(r#"{{"accessKey":"{}""#, pair.replace(':', r#"","secretKey":""#));
    let json = pairs.iter().map(members).collect::<Vec<_>>().join(r#","alsoAccept":"#) + &"}".repeat(pairs.len());
    format!("{WITH_ROOT}innerClientAuthenticationCredentials={json}")
}

fn node(pairs: &[&str]) -> AccessControl {
    open(&FaultFs::new().process(), &settings(pairs)).unwrap().0
}

fn sign_in(access: &AccessControl, pair: &str) -> Option<Arc<User>> {
    let (name, password) = pair.split_once(':').unwrap();
    let signature = sign(&Key::new(HMAC_SHA1_FOR_LEGACY_USE_ONLY, password.as_bytes()), b"request");
    let signature: String = signature
        .as_ref()
        .iter()
        .flat_map(|byte| [byte >> 4, byte & 15])
        .filter_map(|digit| char::from_digit(digit.into(), 16))
        .collect();
    access.users().authenticate(Some(name), |key| key.verify_hex(b"request", &signature)).ok().cloned()
}

fn names(access: &AccessControl) -> Vec<String> {
    access.users().iter().map(|user| user.name().to_owned()).collect()
}

fn stored(name: &str, password: &str, user_type: &str) -> String {
    format!(r#"{{"users":[{{"username":"{name}","password":"{password}","userType":"{user_type}"}}]}}"#)
}

#[test]
fn a_rotation_ends_the_old_pair_although_an_earlier_release_stored_it() {
    for new in ["nodes:new", "others:new"] {
        let fs = FaultFs::new().process();
        write(&fs, "/config/users.json", stored("nodes", "old", "Super"));
        for pairs in [&["nodes:old", new][..], &[new, "nodes:old"], &[new]] {
            let (access, warnings) = open(&fs, &settings(pairs)).unwrap();
            assert_eq!(warnings, "");
            for pair in ["nodes:old", new, "nodes:wrong"] {
                let user = sign_in(&access, pair);
                assert_eq!(user.is_some(), pairs.contains(&pair), "{pair} at {pairs:?}");
                assert!(user.is_none_or(|user| access.users().reauthenticate(&user).is_ok()));
            }
        }
    }
}

#[test]
fn the_nodes_users_are_listed_but_cannot_be_changed() {
    let access = node(&["shop:one", "next:two"]);
    assert_eq!(names(&access), ["next", "root", "shop"]);
    let root = sign_in(&access, "root:root-secret");
    let disabled = UserInfo { user_status: Some("disable".to_owned()), ..user("shop") };
    for change in
        [Change::DeleteUser("next".to_owned()), Change::UpdateUser(disabled), grant(&["Custom Deny All Topic:A"])]
    {
        assert!(access.apply(&change, root.as_deref()).unwrap_err().to_string().contains("nodes' own user"));
    }
}

#[test]
fn one_name_with_two_passwords_is_reported_and_takes_over_no_account() {
    for (file, inner, valid, invalid, warning) in [
        (stored("app", "x", "Normal"), "root:other", "root:root-secret", "root:other", "different passwords"),
        (stored("root", "changed", "Super"), "root:root-secret", "root:changed", "root:root-secret", "cannot connect"),
        (stored("app", "its-own", "Normal"), "app:other", "app:its-own", "app:other", "cannot connect"),
        (stored("nodes", "old", "Super"), "nodes:new", "nodes:new", "nodes:old", "is replaced"),
    ] {
        let fs = FaultFs::new().process();
        write(&fs, "/config/users.json", file);
        let (access, warnings) = open(&fs, &settings(&[inner])).unwrap();
        assert!(warnings.contains(warning), "{warnings}");
        assert!(sign_in(&access, valid).is_some() && sign_in(&access, invalid).is_none(), "{inner}");
    }
    let error = open(&FaultFs::new().process(), &settings(&["a:1", "b:2", "c:3"])).unwrap_err();
    assert!(error.contains("at most one alsoAccept"));
}

#[test]
fn the_table_is_sealed_for_the_pair_of_the_slave_and_for_no_other_super_user() {
    let master = node(&["nodes:old", "nodes:new"]);
    master.apply(&Change::CreateUser(user("shop")), None).unwrap();
    let all = Selection::After(String::new());
    let exported = |pair| master.export_users(&all, &sign_in(&master, pair).unwrap()).unwrap().sealed;
    let slave = node(&["nodes:new"]);
    assert!(slave.adopt_users(&exported("nodes:old")).is_err());
    assert_eq!([(); 2].map(|()| slave.adopt_users(&exported("nodes:new")).unwrap()), [true, false]);
    assert!(sign_in(&slave, "shop:user-secret").is_some() && sign_in(&slave, "nodes:old").is_none());
    assert!(node(&["root:root-secret"]).adopt_users(&exported("root:root-secret")).is_err());
}

#[test]
fn a_slave_adopts_exactly_the_selected_names_durably() {
    let (master, fs) = (node(&["nodes:x"]), FaultFs::new());
    let slave = open(&fs.process(), &settings(&["nodes:x"])).unwrap().0;
    for (access, name) in [(&master, "new"), (&master, "later"), (&slave, "gone"), (&slave, "kept")] {
        assert_eq!(access.apply(&Change::CreateUser(user(name)), None).unwrap(), name);
    }
    let selection = Selection::Names(["new", "gone", "nodes"].map(str::to_owned).into());
    let exported = master.export_users(&selection, &sign_in(&master, "nodes:x").unwrap()).unwrap();
    assert_eq!([(); 2].map(|()| slave.adopt_users(&exported.sealed).unwrap()), [true, false]);
    fs.power_cut(1);
    assert_eq!(names(&open(&fs.process(), &settings(&["nodes:x"])).unwrap().0), ["kept", "new", "nodes", "root"]);
}

#[test]
fn pages_make_all_users_equal() {
    let (fs, slave) = (FaultFs::new().process(), node(&["nodes:x"]));
    let entry = |n| format!(r#"{{"username":"u{n:04}","password":"{}"}}"#, "p".repeat(1000));
    write(
        &fs,
        "/config/users.json",
        format!(r#"{{"users":[{}]}}"#, (0..1200).map(entry).collect::<Vec<_>>().join(",")),
    );
    let master = open(&fs, &settings(&["nodes:x"])).unwrap().0;
    for name in ["a", "u0500x", "z"] {
        slave.apply(&Change::CreateUser(user(name)), None).unwrap();
    }
    let (mut next, mut pages) = (Some(String::new()), 0);
    while let Some(after) = next {
        let page = master.export_users(&Selection::After(after), &sign_in(&master, "nodes:x").unwrap()).unwrap();
        assert!(page.sealed.len() < 1_100_000 && slave.adopt_users(&page.sealed).unwrap());
        assert_eq!(slave.users().get("z").is_some(), page.next.is_some());
        (next, pages) = (page.next, pages + 1);
    }
    assert_eq!((names(&slave), pages), (names(&master), 2));
}

#[test]
fn a_digest_shows_any_difference_and_an_export_never_undoes_a_later_update() {
    let (master, slave) = (node(&["nodes:old", "nodes:new"]), node(&["nodes:new"]));
    let requester = sign_in(&master, "nodes:new").unwrap();
    let export = || master.export_users(&Selection::After(String::new()), &requester).unwrap().sealed;
    let is_current = || slave.has_digest(&master.digest(&requester).unwrap());
    master.apply(&Change::CreateUser(user("shop")), None).unwrap();
    let (updates, with_shop) = (slave.updates(), export());
    assert!(!is_current());

    // The deletion changes nothing on a slave that has missed the creation.
    master.apply(&Change::DeleteUser("shop".to_owned()), None).unwrap();
    assert!(!slave.adopt_users(&export()).unwrap());
    assert_eq!(slave.adopt_users_unless_updated(&with_shop, updates).unwrap(), None);
    assert!(is_current());

    assert_eq!(slave.adopt_users_unless_updated(&with_shop, slave.updates()).unwrap(), Some(true));
    master.apply(&Change::CreateUser(UserInfo { password: Some("another".into()), ..user("shop") }), None).unwrap();
    assert!(!is_current());
}

#[test]
fn a_revocation_applies_on_a_slave_that_cannot_write_it_and_the_next_copy_is_written() {
    let (master, fs) = (node(&["nodes:old"]), FaultFs::new());
    let start = || open(&fs.process(), &settings(&["nodes:old"])).unwrap().0;
    let (slave, requester) = (start(), sign_in(&master, "nodes:old").unwrap());
    let export = || master.export_users(&Selection::After(String::new()), &requester).unwrap().sealed;
    master.apply(&Change::CreateUser(user("shop")), None).unwrap();
    slave.adopt_users(&export()).unwrap();
    master.apply(&Change::DeleteUser("shop".to_owned()), None).unwrap();
    fs.inject(Fault {
        operation: Operation::Sync,
        path_contains: "users".into(),
        after: 0,
        times: 1,
        os_error: Some(5),
    });
    assert!(slave.adopt_users(&export()).is_err());
    let has_shop = |access: &AccessControl| access.users().get("shop").is_some();
    assert!(!has_shop(&slave) && has_shop(&start()));
    slave.adopt_users(&export()).unwrap();
    assert!(!has_shop(&start()));
}
