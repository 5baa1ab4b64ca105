use std::time::Duration;

use rocketmq_auth::{AuditKind, AuditLine, AuditLog, ChangeError, Denied};
use rocketmq_env::VirtualClock;

use super::*;

#[test]
fn the_most_specific_matching_rule_decides() {
    let cases: &[(&[&str], bool)] = &[
        (&["Custom Allow Pub Topic:Order", "Custom Allow Pub Topic:Orders2", "Custom Allow Pub Topic:orders"], false),
        (&["Custom Allow Pub Topic:A", "custom allow pub topic:Orders", "Custom Allow Pub Topic:Z"], true),
        (&["Custom Allow Sub,Get Topic:Orders", "Custom Allow All Group:*", "Custom Allow All Cluster:Orders"], false),
        (&["Custom Deny All Topic:Orders*", "Custom Allow Pub Topic:Orders"], true),
        (&["Custom Allow Pub Topic:O*", "Custom Deny Pub Topic:Or*"], false),
        (&["Custom Deny Pub Topic:*", "Custom Allow Pub Topic:O*"], true),
        (&["Custom Deny All *", "Custom Allow Pub Topic:*"], true),
        (&["Custom Deny Pub Topic:Orders", "Custom Allow All Topic:Orders"], false),
        (&["Default Deny Pub Topic:Orders", "Custom Allow Pub *"], true),
        (&["Default Allow Pub Topic:*", "Custom Deny Sub Topic:Orders"], true),
        (&["Custom Allow Pub Topic:Orders ::1 10.1.0.0/16"], true),
        (&["Custom Allow Pub Topic:Orders 10.1.2.4 10.2.0.0/16"], false),
        (&["Custom Allow Pub *", "Custom Deny Pub Topic:Orders 10.1.2.3"], false),
    ];
    for (rules, allowed) in cases {
        assert_eq!(shop_may(&with_shop(&FaultFs::new(), rules), Actions::PUB, "Orders"), *allowed, "{rules:?}");
    }
}

#[test]
fn a_retry_topic_belongs_to_its_group() {
    let access = with_shop(&FaultFs::new(), &["Custom Allow Sub Topic:*", "Custom Allow Sub Group:billing"]);
    assert!(shop_may(&access, Actions::SUB, "%RETRY%billing") && !shop_may(&access, Actions::SUB, "%RETRY%payroll"));
}

#[test]
fn a_rule_replaces_the_one_for_its_resource_and_an_invalid_change_does_nothing() {
    let access = with_shop(&FaultFs::new(), &["Custom Allow Pub Topic:A", "Default Allow Pub Topic:B"]);
    for invalid in [
        "Custom Deny Publish Topic:A",
        "Custom Deny Pub A",
        "Custom Deny Pub Topic:*A",
        "Custom No Pub *",
        "Custom Deny Pub * 10.0.0.*",
    ] {
        assert!(access.apply(&grant(&["Custom Deny All Topic:A", invalid]), None).is_err(), "{invalid}");
    }
    assert!(access.apply(&revoke("Topic:a"), None).is_err() && shop_may(&access, Actions::PUB, "A"));
    access.apply(&grant(&["Custom Allow Sub Topic:A"]), None).unwrap();
    assert!(!shop_may(&access, Actions::PUB, "A") && shop_may(&access, Actions::PUB, "B"));
    access.apply(&revoke("Topic:B"), None).unwrap();
    assert!(shop_may(&access, Actions::SUB, "A") && !shop_may(&access, Actions::PUB, "B"));
}

#[test]
fn only_a_super_user_changes_one_and_the_last_one_stays() {
    let access = with_shop(&FaultFs::new(), &["Custom Allow All *"]);
    let users = access.users();
    let [shop, root] = ["shop", "root"].map(|name| users.get(name).map(|user| &**user));
    let promoted = |name| UserInfo { user_type: Some("Super".to_owned()), ..user(name) };
    let delete_root = Change::DeleteUser("root".to_owned());
    for change in [
        Change::CreateUser(promoted("new")),
        Change::UpdateUser(promoted("shop")),
        Change::UpdateUser(user("root")),
        delete_root.clone(),
    ] {
        assert!(matches!(access.apply(&change, shop), Err(ChangeError::NeedsSuperUser(_))), "{change}");
        assert!(!format!("{change} {change:?} {:?}", **users).contains("-secret"));
    }
    assert!(access.apply(&delete_root, root).unwrap_err().to_string().contains("last enabled super user"));
    access.apply(&Change::UpdateUser(promoted("shop")), root).unwrap();
    access.apply(&delete_root, root).unwrap();
}

#[test]
fn a_stranger_cannot_tell_which_users_exist_or_are_disabled() {
    let access = with_shop(&FaultFs::new(), &["Custom Allow All *"]);
    access
        .apply(&Change::UpdateUser(UserInfo { user_status: Some("disable".to_owned()), ..user("shop") }), None)
        .unwrap();
    let users = access.users();
    let denied = |name, is_signed_right| users.authenticate(Some(name), |_| is_signed_right).unwrap_err();
    assert_eq!(denied("shop", false), Denied::BadCredentials("shop".to_owned()));
    assert_eq!(denied("nobody", true), Denied::BadCredentials("nobody".to_owned()));
    assert_eq!(denied("shop", true), Denied::Disabled("shop".to_owned()));
    let logged = |name| denied(name, false).redacted(|name| users.may_log(name));
    assert_eq!(logged("shop"), Denied::BadCredentials("shop".to_owned()));
    assert_eq!(logged("root-secret"), Denied::BadCredentials("r***".to_owned()));
    assert_eq!(logged("secret-of-the-name-server"), Denied::BadCredentials("sec***".to_owned()));
}

#[test]
fn a_flood_of_refusals_is_counted_and_hides_no_change() {
    let (clock, (sink, lines)) = (Arc::new(VirtualClock::new(0)), std::sync::mpsc::channel());
    let log = AuditLog::new(clock.clone(), move |_, line| sink.send(line.text).unwrap());
    for _ in 0..100 {
        log.record(AuditKind::Refusal, || AuditLine::new("test", "refused".to_owned()));
    }
    assert_eq!(lines.try_iter().count(), 20);
    log.record(AuditKind::Change, || AuditLine::new("test", "a\nb".to_owned()));
    clock.advance(Duration::from_secs(10));
    log.record(AuditKind::Refusal, || AuditLine::new("test", "refused".to_owned()));
    assert_eq!(
        lines.try_iter().collect::<Vec<_>>(),
        [r"a\nb", "refused (80 earlier lines of this kind were suppressed)"]
    );
}
