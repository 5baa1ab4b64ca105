//! Expressions evaluated by Apache's classes, evaluated again. The file comes from `__test__/interop/java/FilterGolden.java`.

use std::collections::HashMap;

use rocketmq_filter::Expression;

const FILE: &str = include_str!("../../../testkit/golden/filters.txt");

/// First word and rest of each line.
fn lines() -> impl Iterator<Item = (&'static str, &'static str)> {
    FILE.split('\n').filter(|line| !line.is_empty() && !line.starts_with('#')).map(|line| line.split_once(' ').unwrap())
}

fn unescaped(text: &str) -> String {
    text.replace("\\\\", "\u{1}").replace("\\n", "\n").replace("\\r", "\r").replace("\\0", "\0").replace('\u{1}', "\\")
}

/// A letter for what an expression says of a message.
fn outcome(expression: &Expression, properties: &HashMap<&'static str, &'static str>) -> char {
    let property = |name: &str| properties.get(name).copied();
    let outcome = expression.evaluate(property);
    assert_eq!(expression.matches(property), outcome == Ok(Some(true)));
    match outcome {
        Ok(Some(true)) => 't',
        Ok(Some(false)) => 'f',
        Ok(None) => 'n',
        Err(_) => 'e',
    }
}

#[test]
fn expressions_say_of_messages_what_apaches_say() {
    let messages: Vec<HashMap<_, _>> = lines()
        .filter(|(kind, _)| *kind == "message")
        .map(|(_, properties)| {
            properties.split_terminator('\u{2}').map(|entry| entry.split_once('\u{1}').unwrap()).collect()
        })
        .collect();
    let evaluated = lines().filter(|(kind, _)| !["message", "refused", "because"].contains(kind));
    let mut pairs = 0;
    let mut wrong = Vec::new();
    for (expected, text) in evaluated {
        let text = unescaped(text);
        let outcomes = match Expression::parse(&text) {
            Ok(expression) => messages.iter().map(|message| outcome(&expression, message)).collect(),
            Err(refused) => refused.to_string(),
        };
        if outcomes != expected {
            wrong.push(format!("{text}\n  here   {outcomes}\n  Apache {expected}"));
        }
        pairs += messages.len();
    }
    assert!(wrong.is_empty(), "{}", wrong.join("\n"));
    assert!(pairs > 50_000, "{pairs}");
}

#[test]
fn expressions_are_refused_with_the_words_of_apache() {
    let mut reasons = lines().filter(|(kind, _)| *kind == "because");
    let mut wrong = Vec::new();
    for (_, text) in lines().filter(|(kind, _)| *kind == "refused") {
        let text = unescaped(text);
        let expected = unescaped(reasons.next().unwrap().1);
        let answer = Expression::parse(&text).map_or_else(|refused| refused.to_string(), |_| "accepted".to_owned());
        if answer != expected {
            wrong.push(format!("{text}\n  here   {answer}\n  Apache {expected}"));
        }
    }
    assert!(wrong.is_empty(), "{}", wrong.join("\n"));
}
