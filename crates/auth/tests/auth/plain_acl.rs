use super::*;

const SAMPLE: &str = include_str!("../../../../fuzz/seeds/plain_acl/accounts");
const SETTINGS: &str = "aclEnable=true\nrocketmqHome=/home";
const PATH: &str = "/home/conf/plain_acl.yml";

/// The resulting `users.json`.
fn import(file: impl AsRef<[u8]>) -> Result<String, String> {
    let fs = FaultFs::new().process();
    write(&fs, PATH, file);
    open(&fs, SETTINGS)?;
    Ok(rocketmq_auth::read_text(&*fs, Path::new("/config/users.json")).unwrap())
}

#[test]
fn accounts_keep_the_rights_that_they_had_in_acl_1() {
    let fs = FaultFs::new().process();
    write(&fs, PATH, SAMPLE);
    write(&fs, "/home/conf/acl/team/more.yaml", "accounts: [{accessKey: more, secretKey: x}]");
    let (access, warnings) = open(&fs, SETTINGS).unwrap();
    let rights = ["Orders", "Prices", "Payroll", "%RETRY%billing", "%RETRY%other"]
        .map(|topic| (shop_may(&access, Actions::PUB, topic), shop_may(&access, Actions::SUB, topic)));
    assert_eq!(rights, [(true, true), (false, true), (false, false), (false, true), (false, false)]);
    let types: Vec<_> = access.users().iter().filter_map(|user| user.info().user_type).collect();
    assert_eq!(types, ["Normal", "Super", "Normal"]);
    assert!(access.config().authorization_enabled && warnings.contains("line 2: address whitelists"), "{warnings}");
    assert!(import(SAMPLE).unwrap().contains("\"00123456\""));
}

#[test]
fn other_spellings_of_the_file_give_the_same_users() {
    let texts = [
        format!("\u{feff}{}", SAMPLE.replace('\n', "  \r\n")),
        format!("--- !!org.apache.rocketmq.acl.plain.PlainAccessData\n{SAMPLE}dataVersion:\n- {{counter: 1}}\n---\n"),
        SAMPLE.replace("\n  ", "\n").replace("Address:\n", "Address: null\n"),
        SAMPLE.replace("PUB|SUB", "sub | pub # both").replace('=', " = ").replace("true", "Yes"),
        SAMPLE.replace('=', ": "),
        SAMPLE.replace(' ', "\u{a0}").replace("top:\u{a0}", "top: "),
        SAMPLE.replace("\n      - Payroll=DENY\n      - Prices=SUB", " [Payroll=DENY, \"Prices=SUB\"]"),
        SAMPLE.replace("DENY\n      - Prices", "DENY,Prices"),
        SAMPLE
            .replace("defaultTopicPerm: PUB|SUB", "<<: *base")
            .replace("accounts:", "x: &base {defaultTopicPerm: ANY, admin: true}\naccounts:"),
    ];
    let encoded = [
        SAMPLE.encode_utf16().flat_map(u16::to_le_bytes).collect(),
        [b"# \xd5\xcb\xba\xc5\n", SAMPLE.as_bytes()].concat(),
    ];
    for file in texts.map(String::into_bytes).into_iter().chain(encoded) {
        assert_eq!(import(&file), Ok(import(SAMPLE).unwrap()), "{}", String::from_utf8_lossy(&file));
    }
}

#[test]
fn a_mistake_stops_the_start_and_is_named_by_its_line() {
    let aliases: String = (0..40).map(|n| format!("k{n}: &a{} [*a{n}, *a{n}]\n", n + 1)).collect();
    for (file, cause) in [
        (SAMPLE.replace("=DENY", "=DENI"), "line 13: a permission must be"),
        (SAMPLE.replace("=DENY", ""), "line 13: expected name=PERMISSION"),
        (SAMPLE.replace("topicPerms", "topicPerm"), "line 12: unknown key in an account; expected topicPerms"),
        (SAMPLE.replace("- accessKey: operator", "  accessKey: operator"), "line 19: this key is repeated"),
        (SAMPLE.replace(": 00123456", ":00123456"), "malformed YAML"),
        (SAMPLE.replace(": 00123456", ": #00123456"), "line 6: the account has no secretKey"),
        (SAMPLE.replace("    topicPerms", "\0"), "NUL"),
        ("- ".repeat(10_000), "too deeply nested"),
        (format!("k: &a0 x\n{aliases}"), "too large"),
    ] {
        let error = import(file).unwrap_err();
        assert!(error.contains("plain_acl.yml") && error.contains(cause) && !error.contains("123456"), "{error}");
    }
}

#[test]
fn a_deleted_user_is_not_imported_again_and_ignored_edits_are_reported() {
    let fs = FaultFs::new().process();
    write(&fs, PATH, SAMPLE);
    open(&fs, SETTINGS).unwrap();
    let (access, warnings) = open(&fs, SETTINGS).unwrap();
    assert!(!warnings.contains("User:"), "{warnings}");
    access.apply(&Change::DeleteUser("shop".to_owned()), None).unwrap();
    write(&fs, PATH, SAMPLE.replace("operator", "successor"));
    let (access, warnings) = open(&fs, SETTINGS).unwrap();
    assert!(access.users().get("shop").is_none() && access.users().get("successor").is_some());
    assert!(warnings.contains("User:shop differs") && warnings.contains("User:operator is no longer"), "{warnings}");
}
