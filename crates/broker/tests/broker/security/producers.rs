//! What the user of a numbered send changes.

use super::*;
use crate::numbered::{STORED, entry, first, follows, outcome};

#[test]
fn a_user_cannot_fence_the_producer_of_another() {
    let mut secured = Secured::start("");
    let [mut ann, mut bob] = ["ann", "bob"].map(|name| secured.user(name, &["Pub Topic:T"]));
    assert_eq!([ann.attempt(first(1)), bob.attempt(first(9)), ann.attempt(follows(2))], [STORED; 3]);
}

#[test]
fn a_missing_permission_comes_before_the_number() {
    let mut secured = Secured::start("");
    let mut ann = secured.user("ann", &[]);
    assert_eq!(ann.attempt_all(&[entry("T", first(1)), entry("T", follows(2))], outcome), ["16"; 2]);
}

#[test]
fn the_rate_of_a_user_asks_for_a_wait_on_all_topics_and_counts_as_slowing() {
    let mut secured = Secured::start("");
    let mut ann = secured.user("ann", &["Pub Topic:T"]);
    let change = br#"{"limits":{"sendBytesPerSecond":1}}"#;
    assert_succeeds(&secured.root.call(SET_QUOTA, &[("subject", "User:ann")], change));
    for (series, expected) in [(first(1), STORED), (follows(2), "2 quota")] {
        let response = ann.attempt_with(series, &[], &[0; 1_000]);
        assert_eq!(outcome(&response), expected);
        assert_eq!((response.number("userWaitMs"), response.optional("topicWaitMs")), (2_000, None));
    }
    let usage = String::from_utf8(secured.root.call(GET_QUOTAS, &[], &[]).body).unwrap();
    assert!(usage.contains(r#""slowed":1"#), "{usage}");
}
