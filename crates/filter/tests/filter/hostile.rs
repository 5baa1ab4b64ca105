//! Expressions that somebody wrote to hurt the broker.

use std::thread;

use rocketmq_filter::Expression;

/// Half of what a thread gets by default.
const STACK_BYTES: usize = 1024 * 1024;

/// Whether it is accepted. If so, it is evaluated, too.
fn survives(text: String) -> bool {
    let job = move || Expression::parse(&text).is_ok_and(|expression| expression.evaluate(|_| Some("1")).is_ok());
    thread::Builder::new().stack_size(STACK_BYTES).spawn(job).unwrap().join().unwrap()
}

#[test]
fn nesting_ends_before_the_stack_does() {
    // The second number is the deepest that is accepted.
    let nested = [
        ("(", 998, "a = 1", ")"),
        ("NOT ", 999, "a", ""),
        ("-", 999, "a IS NULL", ""),
        ("a = 1 OR (", 499, "a = 1", ")"),
        ("a = 2 OR a = 1 AND TRUE = (", 249, "a = 1", ")"),
        ("FALSE = (1 NOT BETWEEN 0 AND -(", 199, "a = 1", "))"),
        ("", 1000, "a", " IS NULL"),
    ];
    for (before, deepest, inner, behind) in nested {
        let text = |levels| [&before.repeat(levels), inner, &behind.repeat(levels)].concat();
        assert!(survives(text(deepest)), "{before}{inner}{behind}");
        assert!(!survives(text(deepest + 1)), "{before}{inner}{behind}");
        assert!(!survives(text(100_000)), "{before}{inner}{behind}");
        assert!(!survives(format!("({}) > 5", text(deepest - 1))), "shown in the refusal: {before}{inner}{behind}");
    }
}

#[test]
fn any_number_of_conditions_may_stand_side_by_side() {
    assert!(survives("a = 2 OR ".repeat(10_000) + "a = 1"));
    assert!(survives("a = 1 AND ".repeat(10_000) + "a = 1"));
}

#[test]
fn what_java_evaluates_and_shows_twice_for_each_level_takes_no_longer_here() {
    let nested = "-(".repeat(90) + "a" + &" BETWEEN 0 AND 1)".repeat(90);
    assert!(survives(nested.clone() + " IS NULL"));
    assert!(Expression::parse(&(nested + " = NULL")).is_err());
}

#[test]
fn refusals_are_short_whatever_is_refused() {
    let (long, digits) = ("x".repeat(1_000_000), "9".repeat(1_000_000));
    for text in [format!("a > '{long}'"), format!("a = '{long}"), format!("({long} {long}"), format!("a > {digits}")] {
        let refusal = Expression::parse(&text).unwrap_err().to_string();
        assert!(refusal.len() < 5_000, "{}", refusal.len());
    }
}

#[test]
fn an_expression_may_be_cut_anywhere() {
    let file = include_str!("../../../testkit/golden/filters.txt");
    let mut accepted = 0;
    for line in file.lines().filter(|line| !line.starts_with("message") && !line.starts_with("because")) {
        let text = line.split_once(' ').unwrap().1;
        accepted += text.char_indices().filter(|(end, _)| Expression::parse(&text[..*end]).is_ok()).count();
    }
    assert!(accepted > 1_000, "{accepted}");
}
