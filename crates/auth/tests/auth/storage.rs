use super::*;

#[test]
fn an_acknowledged_revocation_survives_a_power_cut_at_any_call() {
    let mut acknowledged = 0;
    for (call, seed) in (1..12).flat_map(|call| (0..20).map(move |seed| (call, seed))) {
        let fs = FaultFs::new();
        let access = with_shop(&fs, &["Custom Allow Pub Topic:A", "Custom Allow Pub Topic:B"]);
        fs.power_off_at(fs.calls() + call);
        let is_revoked = access.apply(&revoke("Topic:A"), None).is_ok();
        assert_eq!(shop_may(&access, Actions::PUB, "A"), !is_revoked);
        fs.power_cut(seed);
        let (access, _) = open(&fs.process(), WITH_ROOT).unwrap();
        assert!(
            shop_may(&access, Actions::PUB, "B") && !(is_revoked && shop_may(&access, Actions::PUB, "A")),
            "{call} {seed}"
        );
        acknowledged += usize::from(is_revoked);
    }
    assert!((1..220).contains(&acknowledged));
}

#[test]
fn a_full_disk_refuses_changes_but_not_the_start() {
    let fs = FaultFs::new();
    with_shop(&fs, &["Custom Allow Pub Topic:A"]);
    fs.set_free_bytes(Some(0));
    let (access, _) = open(&fs.process(), WITH_ROOT).unwrap();
    assert!(access.apply(&revoke("Topic:A"), None).unwrap_err().to_string().contains("users.json"));
}

#[test]
fn a_damaged_file_stops_the_start() {
    let good = include_str!("../../../../fuzz/seeds/users/two_users");
    for (text, cause) in [
        (String::new(), "malformed JSON"),
        (good[..150].to_owned(), "line 2"),
        (good.replace("sourceIps", "sourceIPs"), "line 3"),
        (good.replace("\"shop-secret\"", "987654"), "line 2"),
        (good.replace("Allow", "Permit"), "is not a decision"),
        (good.replace("\"root\"", "\"shop\""), "listed twice"),
    ] {
        let fs = FaultFs::new().process();
        write(&fs, "/config/users.json", text);
        let error = open(&fs, WITH_ROOT).unwrap_err();
        assert!(error.contains("users.json") && error.contains(cause), "{error}");
        assert!(!error.contains("-secret") && !error.contains("987654"), "{error}");
    }
}

#[test]
fn the_settings_never_change_a_stored_user_and_unchecked_users_are_reported() {
    let fs = FaultFs::new().process();
    let before = open(&fs, WITH_ROOT).unwrap().0.users();
    let (after, warnings) = open(&fs, &WITH_ROOT.replace("root-secret", "other")).unwrap();
    assert!(
        after.users().reauthenticate(before.get("root").unwrap()).is_ok()
            && warnings.contains("keeps its stored password")
    );
    let (open_broker, warnings) = open(&fs, "").unwrap();
    assert!(warnings.contains("are not checked") && open_broker.apply(&Change::CreateUser(user("new")), None).is_err());
}

#[cfg(unix)]
#[test]
fn only_the_owner_can_read_the_file_also_after_a_careless_restore() {
    use std::os::unix::fs::PermissionsExt;
    let (directory, fs): (_, Arc<dyn Fs>) = (tempfile::tempdir().unwrap(), Arc::new(rocketmq_env::OsFs));
    let path = directory.path().join("users.json");
    for _ in 0..2 {
        let config = SecurityConfig::parse(WITH_ROOT, &mut Vec::new()).unwrap();
        AccessControl::open(config.acl, &fs, directory.path(), &mut Vec::new()).unwrap();
        assert_eq!(path.metadata().unwrap().permissions().mode() & 0o777, 0o600);
        std::fs::set_permissions(&path, PermissionsExt::from_mode(0o644)).unwrap();
    }
}
